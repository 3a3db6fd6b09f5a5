// A buffer of members that were copied out of sets. It holds the result of a multi-key command
// until that is returned or stored. A hash index finds the members of a list by their bytes.
import { copyBytes, equalBytes, viewOf } from "../../base/bytes.ts";
import type { NameList } from "../../storage/collections/tree-nodes.ts";
import { briefWords } from "../sorting/merge-sort.ts";

const INITIAL_BYTES = 4096;
const INITIAL_COUNT = 256;
/** `clear` releases buffers that have grown beyond this size. */
const KEPT_BYTES_MAX: number = 1024 * 1024;
/** An index for more members grows as needed, because most of them may be duplicates. */
const EXPECTED_MAX = 65_535;

/**
 * A list of members whose bytes are stored contiguously.
 *
 * @example
 * for (let more = set.first(); more; more = set.next()) {
 *   list.append(set.bytes, set.view, set.memberOffset, set.memberLength);
 * }
 */
export class MemberList {
  count = 0;
  bytes: Uint8Array = new Uint8Array(INITIAL_BYTES);
  view: DataView = viewOf(this.bytes);
  /** The end offset of each member in `bytes`. */
  #ends = new Uint32Array(INITIAL_COUNT);

  offset(index: number): number {
    return index === 0 ? 0 : this.#ends[index - 1]!;
  }

  length(index: number): number {
    return this.#ends[index]! - this.offset(index);
  }

  /** Removes all members, and makes space for `neededBytes`. */
  clear(neededBytes = 0): void {
    this.count = 0;
    if (this.bytes.length > KEPT_BYTES_MAX || this.bytes.length < neededBytes)
      this.#setBytes(new Uint8Array(Math.max(INITIAL_BYTES, neededBytes)));
    if (this.#ends.byteLength > KEPT_BYTES_MAX) this.#ends = new Uint32Array(INITIAL_COUNT);
  }

  append(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    const at = this.offset(this.count);
    if (at + length > this.bytes.length) {
      const larger = new Uint8Array(Math.max(at + length, this.bytes.length * 2));
      larger.set(this.bytes.subarray(0, at));
      this.#setBytes(larger);
    }
    copyBytes(bytes, view, offset, this.bytes, this.view, at, length);
    if (this.count === this.#ends.length) this.#ends = doubled(this.#ends);
    this.#ends[this.count++] = at + length;
  }

  #setBytes(bytes: Uint8Array): void {
    this.bytes = bytes;
    this.view = viewOf(bytes);
  }
}

function doubled(numbers: Uint32Array): Uint32Array<ArrayBuffer> {
  const larger = new Uint32Array(numbers.length * 2);
  larger.set(numbers);
  return larger;
}

/**
 * An open-addressing hash table that maps members to their positions in a list.
 *
 * @example
 * if (index.findOrAdd(hash, bytes, offset, length) < 0) list.append(bytes, view, offset, length);
 */
export class MemberIndex {
  readonly #list: NameList;
  readonly #multiplier: number;
  /** A slot holds a position plus one, or 0 if it is free. The table is at most half full. */
  #slots: Uint32Array;
  #hashes: Uint32Array;

  /**
   * @param list The list to index, which must be empty.
   * @param expected The number of members to allocate space for at once.
   * @param seed A secret random number, so that clients cannot craft runs of occupied slots.
   */
  constructor(list: NameList, expected: number, seed: number) {
    this.#list = list;
    this.#multiplier = seed | 1;
    this.#hashes = briefWords(2 << (31 - Math.clz32(Math.min(expected + 1, EXPECTED_MAX))));
    this.#slots = briefWords(2 * this.#hashes.length).fill(0);
  }

  /**
   * Returns the position of a member, or -1 if it is missing. The caller must then append it.
   *
   * @param hash An unsigned keyed hash of the member.
   */
  findOrAdd(hash: number, bytes: Uint8Array, offset: number, length: number): number {
    const list = this.#list;
    if (list.count === this.#hashes.length) this.#grow();
    const slots = this.#slots;
    let slot = this.#firstSlotOf(hash);
    for (; slots[slot] !== 0; slot = (slot + 1) & (slots.length - 1)) {
      const position = slots[slot]! - 1;
      if (this.#hashes[position] !== hash || list.length(position) !== length) continue;
      if (equalBytes(list.bytes, list.offset(position), bytes, offset, length)) return position;
    }
    slots[slot] = list.count + 1;
    this.#hashes[list.count] = hash;
    return -1;
  }

  #firstSlotOf(hash: number): number {
    return Math.imul(hash, this.#multiplier) >>> (Math.clz32(this.#slots.length) + 1);
  }

  #grow(): void {
    this.#hashes = doubled(this.#hashes);
    const slots = (this.#slots = new Uint32Array(2 * this.#hashes.length));
    for (let position = 0; position < this.#list.count; position++) {
      let slot = this.#firstSlotOf(this.#hashes[position]!);
      while (slots[slot] !== 0) slot = (slot + 1) & (slots.length - 1);
      slots[slot] = position + 1;
    }
  }
}
