// The byte layout of a search request to a shard's leader, and of its reply. Numbers are
// little-endian. See docs/internals/search.md.
import { limits } from "../../base/limits/limits.ts";
import { ByteReader, pack } from "../../base/byte-cursor.ts";
import { bufferOf } from "../../base/bytes.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";

const NEEDS_QUORUM = 1;
const WANTS_PROGRESS = 2;
const WANTS_COUNT = 4;
const STATUSES = ["answered", "failed", "retry", "counted"] as const;

/** What the gateway asks of one shard. */
export interface ShardRequest {
  /** The index definition as JSON. */
  readonly definition: string;
  readonly body: Uint8Array;
  readonly needsQuorum: boolean;
  /** The answer is the {@link BuildProgress} of the index, and the body is ignored. */
  readonly wantsProgress: boolean;
  readonly timeLeftMs: number;
  /** If present, the answer has a count, and ends this hold. It may be `NO_HOLD`. */
  readonly hold?: number | undefined;
}

/** Ascending ranges of hash slots. Each has two numbers: its first slot, and the one after it. */
export type SlotRanges = readonly number[];

/** `retry` means that the leader or the state has changed, and `failed` is final. */
export type ShardReply =
  | {
      readonly status: "answered";
      readonly slots: SlotRanges;
      readonly answer: Uint8Array;
      /** The result of `takeKeyCount` at the instant of the answer. */
      readonly count?: string | undefined;
    }
  | { readonly status: "failed"; readonly error: string }
  | { readonly status: "retry" };

export const RETRY: ShardReply = { status: "retry" };

/** Encodes the arguments of `searchCommand`. */
export function searchArguments(request: ShardRequest): Args {
  const { needsQuorum, wantsProgress, timeLeftMs, hold } = request;
  const flags =
    (needsQuorum ? NEEDS_QUORUM : 0) |
    (wantsProgress ? WANTS_PROGRESS : 0) |
    (hold === undefined ? 0 : WANTS_COUNT);
  const header = pack((out) => {
    out.u8(flags).u32(Math.max(0, Math.ceil(timeLeftMs)));
    if (hold !== undefined) out.f64(hold);
  });
  return argsOfParts([header, Buffer.from(request.definition), request.body]);
}

/** Decodes {@link searchArguments}. The body shares the memory of `args`. */
export function readShardRequest(args: Args): ShardRequest {
  const header = new ByteReader(args.bytes, args.offset(1));
  const flags = header.u8();
  return {
    definition: Buffer.from(args.bytesAt(2)).toString(),
    body: args.bytesAt(3),
    needsQuorum: (flags & NEEDS_QUORUM) !== 0,
    wantsProgress: (flags & WANTS_PROGRESS) !== 0,
    timeLeftMs: header.u32(),
    hold: (flags & WANTS_COUNT) === 0 ? undefined : header.f64(),
  };
}

/** Returns the parts of an encoded reply, so that a long answer need not be copied. */
export function packShardReply(reply: ShardReply): Buffer[] {
  const { slots, count } = reply.status === "answered" ? reply : { slots: [], count: undefined };
  const header = pack((out) => {
    out.u8(STATUSES.indexOf(count === undefined ? reply.status : "counted")).u16(slots.length / 2);
    for (const slot of slots) out.u16(slot);
    if (count !== undefined) out.sized(Buffer.from(count));
  });
  if (reply.status === "retry") return [header];
  if (reply.status === "failed") return [header, Buffer.from(reply.error)];
  return [header, bufferOf(reply.answer)];
}

/** Decodes the joined parts of {@link packShardReply}. */
export function readShardReply(bytes: Uint8Array): ShardReply {
  const input = new ByteReader(bytes);
  const [status, rangeCount] = [STATUSES[input.u8()]!, input.u16()];
  const slots = input.list(rangeCount * 2, () => input.u16());
  if (status === "retry") return RETRY;
  if (status === "failed") return { status, error: Buffer.from(input.rest()).toString() };
  const count = status === "counted" ? Buffer.from(input.sized()).toString() : undefined;
  return { status: "answered", slots, count, answer: input.rest() };
}

/** How much of an index is built, from 0 to 1, and why its build was abandoned, if it was. */
export interface BuildProgress {
  readonly fraction: number;
  readonly error: string | null;
}

/** Encodes the answer to a request with `wantsProgress`. */
export function packProgress({ fraction, error }: BuildProgress): Uint8Array {
  return pack((out) => out.f64(fraction).bytes(Buffer.from(error ?? "")));
}

/** Decodes {@link packProgress}. */
export function readProgress(answer: Uint8Array): BuildProgress {
  const input = new ByteReader(answer);
  return { fraction: input.f64(), error: Buffer.from(input.rest()).toString() || null };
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

/** Returns the error at the deadline. Repeating a query that has mostly run would not help. */
export function timeoutError(ranMs: number, awaited: string): string {
  return ranMs > limits.searchMsMax / 2
    ? `ERR the query took longer than the limit of ${limits.searchMsMax} ms`
    : `TRYAGAIN the query timed out after waiting for ${awaited}`;
}
