// The byte layout of a search request to a shard's leader, and of its reply. Numbers are
// little-endian. See docs/internals/search.md.
import { viewOf } from "../../base/bytes.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";

const HEADER_BYTES = 5;
const NEEDS_QUORUM = 1;
const WANTS_PROGRESS = 2;
const REPLY_HEADER_BYTES = 3;
const RANGE_BYTES = 4;
const FRACTION_BYTES = 8;
const STATUSES = ["answered", "failed", "retry"] as const;

/** What the gateway asks of one shard. */
export interface ShardRequest {
  /** The index definition as JSON. */
  readonly definition: string;
  readonly body: Uint8Array;
  readonly needsQuorum: boolean;
  /** The answer is the {@link BuildProgress} of the index, and the body is ignored. */
  readonly wantsProgress: boolean;
  readonly timeLeftMs: number;
}

/** Ascending ranges of hash slots. Each has two numbers: its first slot, and the one after it. */
export type SlotRanges = readonly number[];

/** `retry` means that the leader or the state has changed, and `failed` is final. */
export type ShardReply =
  | { readonly status: "answered"; readonly slots: SlotRanges; readonly answer: Uint8Array }
  | { readonly status: "failed"; readonly error: string }
  | { readonly status: "retry" };

export const RETRY: ShardReply = { status: "retry" };

/** Encodes the arguments of `searchCommand`. */
export function searchArguments(request: ShardRequest): Args {
  const header = Buffer.alloc(HEADER_BYTES);
  header[0] =
    (request.needsQuorum ? NEEDS_QUORUM : 0) | (request.wantsProgress ? WANTS_PROGRESS : 0);
  header.writeUInt32LE(Math.max(0, Math.ceil(request.timeLeftMs)), 1);
  return argsOfParts([header, Buffer.from(request.definition), request.body]);
}

/** Decodes {@link searchArguments}. The body shares the memory of `args`. */
export function readShardRequest(args: Args): ShardRequest {
  const flags = args.bytes[args.offset(1)]!;
  return {
    definition: Buffer.from(args.bytesAt(2)).toString(),
    body: args.bytesAt(3),
    needsQuorum: (flags & NEEDS_QUORUM) !== 0,
    wantsProgress: (flags & WANTS_PROGRESS) !== 0,
    timeLeftMs: args.view.getUint32(args.offset(1) + 1, true),
  };
}

/** Returns the parts of an encoded reply, so that a long answer need not be copied. */
export function packShardReply(reply: ShardReply): Buffer[] {
  const slots = reply.status === "answered" ? reply.slots : [];
  const header = Buffer.alloc(REPLY_HEADER_BYTES + (slots.length / 2) * RANGE_BYTES);
  header[0] = STATUSES.indexOf(reply.status);
  header.writeUInt16LE(slots.length / 2, 1);
  slots.forEach((slot, at) => header.writeUInt16LE(slot, REPLY_HEADER_BYTES + at * 2));
  if (reply.status === "retry") return [header];
  if (reply.status === "failed") return [header, Buffer.from(reply.error)];
  const { buffer, byteOffset, length } = reply.answer;
  return [header, Buffer.from(buffer, byteOffset, length)];
}

/** Decodes the joined parts of {@link packShardReply}. */
export function readShardReply(bytes: Uint8Array): ShardReply {
  const view = viewOf(bytes);
  const status = STATUSES[bytes[0]!]!;
  const ranges = view.getUint16(1, true);
  const rest = bytes.subarray(REPLY_HEADER_BYTES + ranges * RANGE_BYTES);
  if (status === "retry") return RETRY;
  if (status === "failed") return { status, error: Buffer.from(rest).toString() };
  const slotAt = (_: unknown, at: number): number =>
    view.getUint16(REPLY_HEADER_BYTES + at * 2, true);
  return { status, slots: Array.from({ length: ranges * 2 }, slotAt), answer: rest };
}

/** How much of an index is built, from 0 to 1, and why its build was abandoned, if it was. */
export interface BuildProgress {
  readonly fraction: number;
  readonly error: string | null;
}

/** Encodes the answer to a request with `wantsProgress`. */
export function packProgress({ fraction, error }: BuildProgress): Uint8Array {
  const header = Buffer.alloc(FRACTION_BYTES);
  header.writeDoubleLE(fraction);
  return Buffer.concat([header, Buffer.from(error ?? "")]);
}

/** Decodes {@link packProgress}. */
export function readProgress(answer: Uint8Array): BuildProgress {
  const error = Buffer.from(answer.subarray(FRACTION_BYTES)).toString() || null;
  return { fraction: viewOf(answer).getFloat64(0, true), error };
}

/** Converts ascending slots to ranges. */
export function rangesOf(slots: Uint16Array): SlotRanges {
  const ranges: number[] = [];
  for (const slot of slots) {
    if (ranges.at(-1) === slot) ranges[ranges.length - 1]!++;
    else ranges.push(slot, slot + 1);
  }
  return ranges;
}

/** Whether each hash slot is in exactly one of the ranges. */
export function coversEachSlotOnce(shards: readonly SlotRanges[]): boolean {
  const ends = new Map<number, number>();
  let count = 0;
  for (const ranges of shards) {
    count += ranges.length / 2;
    for (let at = 0; at < ranges.length; at += 2) ends.set(ranges[at]!, ranges[at + 1]!);
  }
  let slot: number | undefined = 0;
  for (; count > 0 && slot !== undefined; count--) slot = ends.get(slot);
  return slot === SLOT_COUNT;
}
