// A buffer of members and scores that a command copies out of the keyspace to build its result.
import { compareBytes, copyBytes, viewOf } from "../../base/bytes.ts";
import { sortIndexes } from "../sorting/merge-sort.ts";

const MEMBERS_MIN = 256;
const BYTES_MIN = 4096;
/** `clear` releases buffers that have grown beyond these sizes. */
const BYTES_KEPT_MAX: number = 1024 * 1024;
const MEMBERS_KEPT_MAX = 65536;

/**
 * A list of members with scores, in insertion order until `sort` is called. Only one command at a
 * time may use a list.
 */
export class ScoredMemberList {
  count = 0;
  bytes: Uint8Array = new Uint8Array(BYTES_MIN);
  view: DataView = viewOf(this.bytes);
  #used = 0;
  scores: Float64Array = new Float64Array(MEMBERS_MIN);
  #offsets = new Float64Array(MEMBERS_MIN);
  #lengths = new Uint32Array(MEMBERS_MIN);

  /** Removes all members, and releases large buffers. */
  clear(): void {
    this.count = 0;
    this.#used = 0;
    if (this.bytes.length > BYTES_KEPT_MAX) this.#growBytes(BYTES_MIN);
    if (this.scores.length > MEMBERS_KEPT_MAX) this.#growMembers(MEMBERS_MIN);
  }

  /** Appends a copy of a member. The first `prefixBytes` are kept before it, as no part of it. */
  add(
    score: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
    prefixBytes = 0,
  ): void {
    if (this.count === this.scores.length) this.#growMembers(Math.max(MEMBERS_MIN, this.count * 2));
    if (this.#used + length > this.bytes.length) this.#growBytes((this.#used + length) * 2);
    copyBytes(bytes, view, offset, this.bytes, this.view, this.#used, length);
    this.scores[this.count] = score;
    this.#offsets[this.count] = this.#used + prefixBytes;
    this.#lengths[this.count] = length - prefixBytes;
    this.#used += length;
    this.count++;
  }

  score(position: number): number {
    return this.scores[position]!;
  }

  /** Returns the offset of a member in `bytes`. */
  offset(position: number): number {
    return this.#offsets[position]!;
  }

  length(position: number): number {
    return this.#lengths[position]!;
  }

  /** Overwrites the member at position `to` with the one at position `from`. */
  move(from: number, to: number): void {
    this.scores[to] = this.scores[from]!;
    this.#offsets[to] = this.#offsets[from]!;
    this.#lengths[to] = this.#lengths[from]!;
  }

  /** Sorts the list in sorted set order: by score, and then by bytes. */
  sort(): void {
    const { bytes, count } = this;
    const [scores, offsets, lengths] = [this.scores, this.#offsets, this.#lengths];
    const order = sortIndexes(count, (left, right) => {
      const difference = scores[left]! - scores[right]!;
      // The difference of two equal infinities is NaN.
      if (difference !== 0 && difference === difference) return difference < 0 ? -1 : 1;
      const [at, otherAt] = [offsets[left]!, offsets[right]!];
      return compareBytes(bytes, at, lengths[left]!, bytes, otherAt, lengths[right]!);
    });
    // Move the members along the cycles of the order, which needs no second list.
    for (let start = 0; start < count; start++) {
      const [score, offset, length] = [scores[start]!, offsets[start]!, lengths[start]!];
      let at = start;
      for (let from = order[at]!; from !== start; at = from, from = order[at]!) {
        this.move(from, at);
        order[at] = at;
      }
      order[at] = at;
      [scores[at], offsets[at], lengths[at]] = [score, offset, length];
    }
  }

  #growMembers(capacity: number): void {
    const [scores, offsets, lengths] = [this.scores, this.#offsets, this.#lengths];
    this.scores = new Float64Array(capacity);
    this.#offsets = new Float64Array(capacity);
    this.#lengths = new Uint32Array(capacity);
    this.scores.set(scores.subarray(0, this.count));
    this.#offsets.set(offsets.subarray(0, this.count));
    this.#lengths.set(lengths.subarray(0, this.count));
  }

  #growBytes(capacity: number): void {
    const { bytes } = this;
    this.bytes = new Uint8Array(capacity);
    this.view = viewOf(this.bytes);
    this.bytes.set(bytes.subarray(0, this.#used));
  }
}
