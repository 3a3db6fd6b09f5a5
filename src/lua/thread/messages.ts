// The messages between a script thread and the event loop. Each has a kind and a list of arguments.
import { copyBytes } from "../../base/bytes.ts";
import type { Args } from "../../resp/args.ts";
import type { MessageBytes } from "./exchange.ts";

/** The kinds of requests that the thread sends. */
export const ThreadRequest = {
  /**
   * Carries the result of the finished job, or nothing in the thread's first request. The response
   * is the next job.
   */
  next: 0,
  /** Runs a command for the script. The response is the command's reply. */
  call: 1,
  /** Implements `redis.acl_check_cmd`. The response is one byte from {@link AclResult}. */
  mayRun: 2,
  /** Implements `redis.log`, with the level and the text. The response is empty. */
  log: 3,
} as const;

/** The kinds of responses to `next`, which specify what the thread does with the source. */
export const ThreadTask = {
  run: 0,
  /** Only compiles the source. The result is JSON: null or an error text. */
  check: 1,
  /**
   * Loads the source as a library. The result is JSON: its name and functions, or an error text.
   */
  describe: 2,
} as const;

/** The responses to `mayRun`. */
export const AclResult = { no: 0, yes: 1, unknown: 2 } as const;

/**
 * The argument positions in a job for the thread. The script's keys, followed by its other
 * arguments, start at `firstKey`. `functionName` is empty for a plain script.
 */
export const JobField = { source: 0, functionName: 1, keyCount: 2, seed: 3, firstKey: 4 } as const;

// The layout is the kind, the reply's RESP version and the argument count, then each argument's
// length, then their bytes.
const PROTOCOL_AT = 1;
const COUNT_AT = 4;
const HEADER_BYTES = 8;

/** Encodes a message with its arguments. */
export function writeArgs(into: MessageBytes, kind: number, protocol: number, args: Args): void {
  const { count } = args;
  into.clear();
  into.add(HEADER_BYTES + count * 4);
  into.bytes[0] = kind;
  into.bytes[PROTOCOL_AT] = protocol;
  into.view.setUint32(COUNT_AT, count, true);
  for (let index = 0; index < count; index++) {
    const length = args.length(index);
    into.view.setUint32(HEADER_BYTES + index * 4, length, true);
    const at = into.add(length);
    copyBytes(args.bytes, args.view, args.offset(index), into.bytes, into.view, at, length);
  }
}

/** Returns the kind of an encoded message. */
export function kindOf({ bytes }: MessageBytes): number {
  return bytes[0]!;
}

/** Returns the RESP version in which the reply must be written. */
export function protocolOf({ bytes }: MessageBytes): number {
  return bytes[PROTOCOL_AT]!;
}

/** Points `args` at a message's arguments, which are valid until the next message arrives. */
export function readArgs({ bytes, view }: MessageBytes, args: Args): void {
  const count = view.getUint32(COUNT_AT, true);
  args.setMemory(bytes, view);
  args.reserve(count);
  args.count = count;
  let at = HEADER_BYTES + count * 4;
  for (let index = 0; index < count; index++) {
    const length = view.getUint32(HEADER_BYTES + index * 4, true);
    args.offsets[index] = at;
    args.lengths[index] = length;
    at += length;
  }
}
