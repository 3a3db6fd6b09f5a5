// Encodes, reads and writes the pieces of a JSON document. A piece is one entry of the key's
// ordered map. It contains either compact JSON text, or a branch whose children are separate
// pieces. See docs/internals/json-format.md.
import { Buffer } from "node:buffer";
import { limits } from "../../base/limits/limits.ts";
import type { JsonValue } from "../../storage/values.ts";
import { type JsonBudget, tooLarge } from "./budget.ts";

/** The name of a member (escaped, without quotes), or the position of an array element. */
export type ChildName = string | number;

/** An array or object whose children are stored as separate pieces. */
export interface JsonBranch {
  readonly isArray: boolean;
  /** IDs start at 1. They are reused only after the document's root has been replaced. */
  readonly id: number;
  readonly size: number;
  /** For an array, the position of its first element. For an object, the next member's order. */
  readonly edge: number;
}

const OBJECT_TAG = "\x01";
const ARRAY_TAG = "\x02";
const ZERO_HEAD = 0x80;
/** The size of the two length prefixes of a map entry, if both lengths are small. */
const ENTRY_HEAD_BYTES = 2;
/**
 * The work charged for a lookup that finds nothing. A successful one is charged for what it reads.
 */
const SEARCH_ELEMENTS = 3;
/** With at least this many changes, sorting them first saves time. */
const BULK_CHANGES = 4;
/** Up to this length, copying an element costs less than making a string of it. */
const SHORT_ELEMENT_BYTES = 64;
const COMMA = 0x2c;

/** Encodes an integer so that byte order equals numeric order: a length byte, then the digits. */
export function packInteger(value: number): string {
  if (value > 0 && value < 256) return String.fromCharCode(ZERO_HEAD + 1, value);
  const isNegative = value < 0;
  let digits = "";
  for (let rest = isNegative ? -1 - value : value; rest > 0; rest = Math.floor(rest / 256)) {
    digits = String.fromCharCode(isNegative ? 255 - (rest % 256) : rest % 256) + digits;
  }
  const head = isNegative ? ZERO_HEAD - 1 - digits.length : ZERO_HEAD + digits.length;
  return String.fromCharCode(head) + digits;
}

/** Returns the offset after the packed integer that starts at `from`. */
export function endOfPacked(bytes: string, from: number): number {
  const head = bytes.charCodeAt(from);
  return from + (head < ZERO_HEAD ? ZERO_HEAD - head : head - ZERO_HEAD + 1);
}

/** Decodes the packed integer that starts at `from`. */
export function unpackInteger(bytes: string, from: number): number {
  const isNegative = bytes.charCodeAt(from) < ZERO_HEAD;
  let value = 0;
  for (let at = from + 1, end = endOfPacked(bytes, from); at < end; at++) {
    value = value * 256 + (isNegative ? 255 - bytes.charCodeAt(at) : bytes.charCodeAt(at));
  }
  return isNegative ? -1 - value : value;
}

export const ROOT_KEY: string = packInteger(0);

/** Returns the map key of a child of the branch `id`. */
export function keyOf(id: number, name: ChildName): string {
  return packInteger(id) + (typeof name === "number" ? packInteger(name) : name);
}

/** Encodes a branch as the content of a piece, which takes the place of its JSON text. */
export function contentOf({ isArray, id, size, edge }: JsonBranch): string {
  return (
    (isArray ? ARRAY_TAG : OBJECT_TAG) + packInteger(id) + packInteger(size) + packInteger(edge)
  );
}

/** Decodes a branch, or returns null if the content is JSON text. */
export function branchOf(content: string): JsonBranch | null {
  const tag = content[0];
  if (tag !== ARRAY_TAG && tag !== OBJECT_TAG) return null;
  const sizeAt = endOfPacked(content, 1);
  return {
    isArray: tag === ARRAY_TAG,
    id: unpackInteger(content, 1),
    size: unpackInteger(content, sizeAt),
    edge: unpackInteger(content, endOfPacked(content, sizeAt)),
  };
}

/** The stored form of one JSON value. */
export interface Piece {
  readonly name: ChildName;
  /** The sort order of an object member. For the root, it is the next branch ID. */
  readonly order: number;
  /** Compact JSON text, or an encoded branch. */
  readonly content: string;
}

/** Encodes a piece as the value of its map entry. */
export function entryOf({ name, order, content }: Piece): string {
  return typeof name === "number" ? content : packInteger(order) + content;
}

/** Compares the members of an object by their place in the document. */
export function byOrder(left: Piece, right: Piece): number {
  return left.order - right.order;
}

function pieceOf(name: ChildName, entry: string): Piece {
  if (typeof name === "number") return { name, order: 0, content: entry };
  return { name, order: unpackInteger(entry, 0), content: entry.slice(endOfPacked(entry, 0)) };
}

/** The stored pieces of one document, and the pending changes to them. */
export class Pieces {
  readonly #map: JsonValue;
  readonly #budget: JsonBudget;
  /** Map keys with their new values. Null deletes the key. */
  readonly #changes: (readonly [string, string | null])[] = [];
  /** True if all stored pieces are deleted before the changes are written. */
  isReplaced = false;

  /** @param map Must be open on the document's key whenever a method is called. */
  constructor(map: JsonValue, budget: JsonBudget) {
    this.#map = map;
    this.#budget = budget;
  }

  /** Looks up a child of the branch `id`. The root has ID 0 and the empty name. */
  find(id: number, name: ChildName): Piece | null {
    if (this.#map.seek(keyOf(id, name))) return pieceOf(name, this.#entry());
    this.#budget.surcharge(SEARCH_ELEMENTS);
    return null;
  }

  /** Returns all children of a branch, in document order. */
  childrenOf(branch: JsonBranch): Piece[] {
    const children: Piece[] = [];
    this.readChildren(branch, children, Infinity);
    return branch.isArray ? children : children.sort(byOrder);
  }

  /** Appends up to `count` further children in key order, and returns whether more are left. */
  readChildren({ id, isArray, edge }: JsonBranch, children: Piece[], count: number): boolean {
    const map = this.#map;
    const prefix = packInteger(id);
    const last = children.at(-1);
    if (map.seek(last === undefined ? prefix : keyOf(id, last.name)) && last !== undefined)
      map.next();
    for (let left = count; !map.isAtEnd && map.hasPrefix(prefix); map.next()) {
      if (left-- === 0) return true;
      const name = isArray ? edge + children.length : map.keyFrom(prefix.length);
      if (typeof name === "string") this.#budget.surcharge(name.length >>> 8);
      children.push(pieceOf(name, this.#entry()));
    }
    return false;
  }

  /** Returns the compact JSON text of a piece's content, including all descendants. */
  textOf(content: string): string {
    const branch = branchOf(content);
    if (branch === null) return content;
    // V8 concatenates without copying, so each byte is copied once, however deeply it is nested.
    let [text, separator] = [branch.isArray ? "[" : "{", ""];
    for (const child of this.childrenOf(branch)) {
      text +=
        (branch.isArray ? separator : `${separator}"${child.name}":`) + this.textOf(child.content);
      separator = ",";
    }
    return text + (branch.isArray ? "]" : "}");
  }

  /**
   * Like `textOf` for a long array of short elements, such as a vector, but creates no string for
   * each. Returns null for any other content.
   */
  shortElementsOf(content: string): Uint8Array | null {
    const branch = branchOf(content);
    if (branch?.isArray !== true || branch.size === 0) return null;
    const map = this.#map;
    let text = Buffer.allocUnsafe(limits.jsonPieceBytesMax);
    let end = 0;
    map.seek(packInteger(branch.id));
    for (let left = branch.size; left > 0; left--, map.next()) {
      if (map.valueLength > SHORT_ELEMENT_BYTES) return null;
      this.#budget.spend(1);
      const needed = end + map.valueLength + 2;
      if (needed > text.length) text = Buffer.concat([text], 2 * needed);
      text[end++] = COMMA;
      const start = end;
      end = map.copyValue(text, start);
      if (text[start]! <= ARRAY_TAG.charCodeAt(0)) return null;
    }
    text.write("[");
    text.write("]", end);
    return text.subarray(0, end + 1);
  }

  /** @param entry The new value, or null to delete the key. */
  change(key: string, entry: string | null): void {
    this.#budget.spend(1);
    this.#changes.push([key, entry]);
  }

  /** Queues the deletion of a branch's descendants. `droppedIds` has the IDs already handled. */
  drop(branch: JsonBranch, droppedIds: Set<number>): void {
    if (droppedIds.has(branch.id)) return;
    droppedIds.add(branch.id);
    for (const { name, content } of this.childrenOf(branch)) {
      this.change(keyOf(branch.id, name), null);
      const inner = branchOf(content);
      if (inner !== null) this.drop(inner, droppedIds);
    }
  }

  /** Throws if the pending changes would make the document too large. */
  requireWithinLimits(): void {
    const map = this.#map;
    let [count, bytes] = this.isReplaced ? [0, 0] : [map.count, map.entryBytes];
    const fits = (): boolean => count <= limits.jsonPiecesMax && bytes <= limits.jsonBytesMax;
    for (const [key, entry] of this.#changes) {
      if (entry === null) continue;
      count++;
      bytes += ENTRY_HEAD_BYTES + key.length + entry.length;
    }
    if (fits()) return;
    // Looking up the entries that the changes replace is only worthwhile near the limit.
    for (const [key] of this.isReplaced ? [] : this.#changes) {
      if (!map.seek(key)) continue;
      count--;
      bytes -= ENTRY_HEAD_BYTES + key.length + map.value.length;
    }
    // The byte count is approximate, so a change that adds nothing is never rejected.
    if (!fits() && (count > map.count || bytes > map.entryBytes)) throw tooLarge();
  }

  get hasChanges(): boolean {
    return this.#changes.length > 0;
  }

  /** Writes the pending changes. This cannot fail. */
  write(): void {
    const map = this.#map;
    if (this.isReplaced) map.clear();
    const changes = this.#changes;
    // New branches have the highest IDs, so in key order their pieces can be appended.
    const isBulk = changes.length >= BULK_CHANGES;
    if (isBulk) changes.sort((a, b) => (a[0] < b[0] ? -1 : Number(a[0] > b[0])));
    let greatest = isBulk && map.last() ? map.keyFrom(0) : "";
    const added: (readonly [string, string])[] = [];
    for (const change of changes) {
      const [key, entry] = change;
      if (isBulk && entry !== null && key > greatest) {
        added.push(change as readonly [string, string]);
        greatest = key;
        continue;
      }
      // A key can be changed twice, and the later change must prevail.
      if (added.length > 0) map.appendAll(added.splice(0));
      if (entry !== null) map.put(key, entry);
      else if (map.seek(key)) map.remove();
    }
    map.appendAll(added);
  }

  #entry(): string {
    const { value } = this.#map;
    // The value is copied in bulk, which is much faster than scanning each byte.
    this.#budget.scan(value.length >>> 4);
    return value;
  }
}
