// Produces the bytes of a `paged` snapshot item, which has all trees of a collection leaf by leaf.
// The record must be pinned. The format is in docs/internals/snapshot-format.md.
import { Buffer } from "node:buffer";
import { EntryCursor } from "../collections/entry-cursor.ts";
import { LeafCursor } from "../collections/leaf-cursor.ts";
import { PAGE_START_BYTES } from "../collections/page-handles.ts";
import {
  COUNT_BYTES,
  extraBytesOf,
  lastRootOf,
  readRoot,
  type RootIndex,
} from "../collections/tree-roots.ts";
import { Tree } from "../collections/tree.ts";
import { positionOfRecord } from "../disk/leaf-walk.ts";
import type { Ref } from "../keyspace.ts";
import type { KeyspaceStore } from "../store.ts";
import { PAGE_LOCATION_BYTES, PAGE_SIZES_BYTES, PagePart } from "./format.ts";

const PART_HEAD_BYTES = 1 + PAGE_SIZES_BYTES;
const STORED_PART_BYTES = PART_HEAD_BYTES + PAGE_LOCATION_BYTES + PAGE_START_BYTES;
/** With this many bytes of a page left to copy, the next chunk needs no other page. */
const LONG_REST_BYTES = 512 * 1024;

export class PagedWriter {
  /** Whether all bytes have been read. */
  isDone = false;
  readonly #store: KeyspaceStore;
  readonly #isLocal: boolean;
  readonly #trees: Tree[] = [];
  readonly #parts: Generator<Uint8Array, void>;
  /** The rest of the current part. */
  #rest: Uint8Array;
  /** The current tree, and the index of the first entry that has not been taken from it. */
  #tree = 0;
  #index = 0;

  /** @param isLocal Whether pages that are in the value log are written as their locations. */
  constructor(store: KeyspaceStore, ref: Ref, isLocal: boolean) {
    const { arena, nodes } = store;
    this.#store = store;
    this.#isLocal = isLocal;
    const position = positionOfRecord(store, ref);
    for (let index = 0; index <= lastRootOf(arena.kindOf(ref)); index++) {
      const tree = new Tree(arena, nodes, new EntryCursor({ hasKeys: false, hasValues: false }));
      readRoot(arena, ref, index as RootIndex, tree);
      tree.isDetached = true;
      tree.positionOf = () => position;
      this.#trees.push(tree);
    }
    const end = arena.valueOffset(ref) + COUNT_BYTES + extraBytesOf(arena.typeOf(ref));
    this.#rest = Buffer.from(arena.bytes[ref >>> 16]!.subarray(arena.keyOffset(ref), end));
    this.#parts = this.#eachPart();
  }

  /** Loads the pages that the next reads need. Returns null if they are in memory. */
  readAhead(): Promise<void> | null {
    if (this.#isLocal || this.isDone || this.#rest.length >= LONG_REST_BYTES) return null;
    return this.#store.residency!.pager.readFrom(this.#trees[this.#tree]!, this.#index, 1);
  }

  /** Copies the next bytes, at most `length`, and returns their number. */
  read(target: Uint8Array, offset: number, length: number): number {
    const tree = this.#tree;
    let done = 0;
    // The pages of the next tree have not been read ahead.
    while (done < length && !this.isDone && (this.#isLocal || this.#tree === tree)) {
      const count = Math.min(length - done, this.#rest.length);
      target.set(this.#rest.subarray(0, count), offset + done);
      done += count;
      this.#rest = this.#rest.subarray(count);
      if (this.#rest.length > 0) break;
      const next = this.#parts.next();
      if (next.done === true) this.isDone = true;
      else this.#rest = next.value;
    }
    return done;
  }

  /** Yields parts that stay valid across commands. */
  *#eachPart(): Generator<Uint8Array, void> {
    const { nodes } = this.#store;
    const cursor = new LeafCursor(this.#store);
    const head = Buffer.alloc(STORED_PART_BYTES);
    for (const [number, tree] of this.#trees.entries()) {
      let isAtLeaf = cursor.open(tree.root, tree.height, 0);
      for (; isAtLeaf; isAtLeaf = cursor.step()) {
        const { leaf } = cursor;
        const isPage = nodes.isHandle(leaf);
        const isStored = this.#isLocal && isPage && nodes.handles.fileOf(leaf) !== 0;
        head[0] = isStored ? PagePart.stored : PagePart.contents;
        head.writeUInt32LE(nodes.count(leaf), 1);
        head.writeUInt32LE(nodes.usedBytes(leaf), 5);
        this.#index = cursor.index + nodes.count(leaf);
        if (isStored) {
          const { file, offset, length, checksum } = nodes.handles.storedOf(leaf);
          head.writeUInt32LE(file, PART_HEAD_BYTES);
          head.writeUInt32LE(offset, PART_HEAD_BYTES + 4);
          head.writeUInt32LE(length, PART_HEAD_BYTES + 8);
          head.writeUInt32LE(checksum, PART_HEAD_BYTES + 12);
          head.set(nodes.handles.startOf(leaf), PART_HEAD_BYTES + PAGE_LOCATION_BYTES);
          yield head;
          continue;
        }
        const { entries } = tree;
        if (isPage) nodes.source!.open(leaf, entries, tree);
        const contents = isPage
          ? entries.bytes.subarray(entries.from, entries.to)
          : nodes.bodyOf(leaf);
        yield head.subarray(0, PART_HEAD_BYTES);
        yield contents;
      }
      this.#tree = Math.min(number + 1, this.#trees.length - 1);
      this.#index = 0;
      yield Uint8Array.of(PagePart.endOfTree);
    }
  }
}
