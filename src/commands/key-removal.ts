// Identifies the commands that may remove their keys. With the disk engine, these need the whole
// hash table leaf of each key, whereas other commands need only the key's record.
import type { Args } from "../resp/args.ts";
import type { KeyRequirements } from "./command.ts";
import { dataCommands } from "./table.ts";

/** The writes that never remove a key. One that is not listed only uses more of the cache. */
const KEEPING_WRITES = `append bitfield decr decrby geoadd getset hincrby hincrbyfloat hmset hset
  hsetnx incr incrby incrbyfloat linsert lpush lpushx lset mset msetnx persist pfadd psetex rpush
  rpushx sadd set setbit setex setnx setrange xack xadd zadd zincrby`.split(/\s+/);

/** The writes that remove a key only if they are given a time that has passed. */
const TIMED_WRITES: ReadonlyMap<string, (args: Args) => boolean> = new Map([
  ["expire", lacksPositiveTime],
  ["pexpire", lacksPositiveTime],
  ["getex", hasAbsoluteTime],
]);

/** By command ID, a test of whether arguments may remove a key. Absent if all of them may. */
const RULES: ((args: Args) => boolean)[] = [];
const WRITES = new Set<number | undefined>();
for (const { id, name, flags } of dataCommands) {
  if (flags.includes("write")) WRITES.add(id);
  const keeps = !flags.includes("write") || KEEPING_WRITES.includes(name);
  const rule = keeps ? never : TIMED_WRITES.get(name);
  if (rule !== undefined) RULES[id] = rule;
}

/** Whether a command may remove one of its keys. */
export function mayRemoveKeys({ id }: KeyRequirements, args: Args): boolean {
  return id !== undefined && (RULES[id]?.(args) ?? true);
}

/** Whether a command may change one of its keys. */
export function mayChangeKeys({ id }: KeyRequirements): boolean {
  return WRITES.has(id);
}

/** Like {@link mayRemoveKeys}, but for prefetching, which does not decode the arguments. */
export function isLikelyRemoving(id: number): boolean {
  return RULES[id] === undefined;
}

function never(): boolean {
  return false;
}

function lacksPositiveTime(args: Args): boolean {
  return args.count < 3 || args.bytes[args.offset(2)]! <= "0".charCodeAt(0);
}

function hasAbsoluteTime(args: Args): boolean {
  for (let at = 2; at < args.count; at++)
    if (args.is(at, "EXAT") || args.is(at, "PXAT")) return true;
  return false;
}
