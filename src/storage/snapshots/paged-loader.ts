// Builds the trees of a collection from a `paged` snapshot item, which may arrive in pieces. Every
// leaf becomes a page. The format is in docs/internals/snapshot-format.md.
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { encodedSize, EntryCursor, type EntryFormat } from "../collections/entry-cursor.ts";
import { PAGE_START_BYTES } from "../collections/page-handles.ts";
import { leadingWord, ORDER_BIT } from "../collections/search-key.ts";
import { CHILDREN_MAX } from "../collections/tree-editor.ts";
import { treeFormatOf } from "../collections/tree-formats.ts";
import { CHILD_COUNT, CHILD_REF, CHILD_WORD1, CHILD_WORDS } from "../collections/tree-nodes.ts";
import {
  COUNT_BYTES,
  extraBytesOf,
  lastRootOf,
  type RootIndex,
  writeRoot,
} from "../collections/tree-roots.ts";
import { wordAt } from "../disk/value-log.ts";
import { RecordType, type Ref } from "../keyspace.ts";
import type { KeyspaceStore } from "../store.ts";
import { PAGE_LOCATION_BYTES, PAGE_SIZES_BYTES, PagePart } from "./format.ts";
import { type Parser, StreamParser } from "./stream-parser.ts";

export class PagedLoader {
  readonly #store: KeyspaceStore;
  readonly #ref: Ref;
  readonly #isInsertionOrdered: boolean;
  readonly #reject: () => never;
  readonly #parser: StreamParser;
  /** The pages whose contents have arrived and have not been taken for writing. */
  #unwritten: number[] = [];

  /**
   * @param ref The record, with its header filled in and a value length of `treeValueBytes`.
   * @param reject Called if the bytes are malformed.
   */
  constructor(store: KeyspaceStore, ref: Ref, isInsertionOrdered: boolean, reject: () => never) {
    this.#store = store;
    this.#ref = ref;
    this.#isInsertionOrdered = isInsertionOrdered;
    this.#reject = reject;
    this.#parser = new StreamParser(this.#parse());
  }

  /** Adds the next bytes, and returns whether the record is complete. */
  add(bytes: Uint8Array): boolean {
    if (!this.#parser.add(bytes)) this.#reject();
    return this.#parser.isDone;
  }

  /** Returns the pages that have arrived since the last call, for the caller to write. */
  makePages(): number[] {
    return this.#unwritten.splice(0);
  }

  *#parse(): Parser<void> {
    const { arena } = this.#store;
    const ref = this.#ref;
    const type = arena.typeOf(ref);
    const head = yield arena.keyLength(ref) + COUNT_BYTES + extraBytesOf(type);
    arena.bytes[ref >>> 16]!.set(head, arena.keyOffset(ref));
    const count = wordAt(head, arena.keyLength(ref));
    for (let index = 0; index <= lastRootOf(arena.kindOf(ref)); index++) {
      const found = yield* this.#parseTree(index as RootIndex);
      const hasAll = index === 0 || (index === 1 && type === RecordType.zset);
      const countMax = hasAll || arena.hasExpiringElements(ref) ? count : 0;
      if (count === 0 || found > countMax || (hasAll && found < count)) this.#reject();
    }
    arena.setTree(ref, true);
  }

  /** Loads one tree into the record, and returns the number of its entries. */
  *#parseTree(index: RootIndex): Parser<number> {
    const { arena, nodes } = this.#store;
    const format = treeFormatOf(arena.typeOf(this.#ref), index);
    const first = new EntryCursor(format);
    /** The slots of the children of one level, in the layout of an inner node. */
    let slots: number[] = [];
    let [count, bytes] = [0, 0];
    for (let part = (yield 1)[0]!; part !== PagePart.endOfTree; part = (yield 1)[0]!) {
      const handle = yield* this.#parsePage(part, format);
      nodes.handles.readStart(handle, first);
      for (const from of [0, 4]) {
        const { view, keyAt, keyLength } = first;
        slots.push(format.hasKeys ? leadingWord(view, keyAt, keyLength, from) : ORDER_BIT);
      }
      slots.push(handle, nodes.count(handle));
      count += nodes.count(handle);
      bytes += nodes.usedBytes(handle);
    }
    let height = 0;
    for (; slots.length > CHILD_WORDS; height++) slots = this.#parentsOf(slots);
    const isInsertionOrdered = index === 0 && this.#isInsertionOrdered;
    const root = slots[CHILD_REF] ?? 0;
    writeRoot(arena, this.#ref, index, { root, height, bytes, isInsertionOrdered, isPaged: true });
    return count;
  }

  *#parsePage(part: number, format: EntryFormat): Parser<number> {
    const { nodes } = this.#store;
    const sizes = yield PAGE_SIZES_BYTES;
    const [count, bytes] = [wordAt(sizes, 0), wordAt(sizes, 4)];
    if (count === 0 || count > bytes || bytes > limits.valueEntryBytesMax) this.#reject();
    if (part === PagePart.contents) {
      const contents = yield bytes;
      if (countEntries(format, contents) !== count) this.#reject();
      const handle = nodes.makePage(nodes.allocateLeaf(contents, count));
      this.#unwritten.push(handle);
      return handle;
    }
    if (part !== PagePart.stored) this.#reject();
    const stored = yield PAGE_LOCATION_BYTES + PAGE_START_BYTES;
    const view = viewOf(stored);
    const [file, offset, length] = [0, 4, 8].map((at) => view.getUint32(at, true));
    if (file === 0) this.#reject();
    const handle = nodes.allocateHandle(stored.subarray(PAGE_LOCATION_BYTES), bytes, count);
    const location = { file: file!, offset: offset!, length: length! };
    nodes.handles.setStored(handle, location, view.getUint32(12, true));
    return handle;
  }

  /** Creates the inner nodes above some children, and returns their own slots. */
  #parentsOf(slots: readonly number[]): number[] {
    const parents: number[] = [];
    for (let from = 0; from < slots.length; from += CHILDREN_MAX * CHILD_WORDS) {
      const words = Int32Array.from(slots.slice(from, from + CHILDREN_MAX * CHILD_WORDS));
      let count = 0;
      for (let at = CHILD_COUNT; at < words.length; at += CHILD_WORDS) count += words[at]!;
      const node = this.#store.nodes.allocateLeaf(new Uint8Array(words.buffer), 0);
      parents.push(words[0]!, words[CHILD_WORD1]!, node, count);
    }
    return parents;
  }
}

/** Returns the number of entries in a page, or -1 if the last one is incomplete. */
function countEntries(format: EntryFormat, contents: Uint8Array): number {
  let count = 0;
  for (let at = 0; at < contents.length; count++) {
    const size = encodedSize(format, contents, at, contents.length);
    if (size === 0 || at + size > contents.length) return -1;
    at += size;
  }
  return count;
}
