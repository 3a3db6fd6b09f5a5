// PFADD, PFCOUNT and PFMERGE, and the table of all HyperLogLog commands.
import { Buffer } from "node:buffer";
import type { Ref } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { editString } from "../strings/string-edit.ts";
import { rejectExcessiveWork } from "../work.ts";
import { RegisterSet } from "./hll-count.ts";
import { debugCommands } from "./hll-debug.ts";
import {
  DENSE_BYTES,
  denseOffsetOf,
  denseRegister,
  ENCODING_DENSE,
  HEADER_BYTES,
  markStale,
  setDenseRegister,
  storedCountHigh,
  storedCountLow,
} from "./hll-format.ts";
import { HyperLogLog, SET_CHANGED, SET_CORRUPT } from "./hyper-log-log.ts";
import { RegisterUpdate } from "./murmur-hash.ts";
import {
  CORRUPT,
  encodingOfRecord,
  loadRecord,
  rejectNonHyperLogLog,
  storeHyperLogLog,
} from "./open-hll.ts";

/** The number of elements that merging one HyperLogLog counts as, toward a command's work limit. */
const MERGE_ELEMENTS = 50;

export const hyperLogLogCommands: readonly DataCommand[] = defineCommands("hyperloglog", [
  {
    name: "pfadd",
    id: 61,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW insert"],
    summary: "Adds elements to a HyperLogLog. Returns 1 if its estimate may have changed.",
    syntax: "key [element [element ...]]",
    since: "2.8.9",
    complexity: "O(1) per element",
    events: { class: "$", name: "pfadd" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: pfadd,
  },
  {
    name: "pfcount",
    id: 62,
    flags: ["readonly"],
    keyAccess: ["RW access"],
    summary: "Estimates how many distinct elements were added to one or more HyperLogLogs.",
    syntax: "key [key ...]",
    since: "2.8.9",
    complexity: "O(N) for N keys, each with 16384 registers",
    costsByValue: true,
    crossShard: { gathers: ["string"] },
    apply: pfcount,
  },
  {
    name: "pfmerge",
    id: 63,
    flags: ["write", "denyoom"],
    keyAccess: ["RW access insert", "RO access"],
    summary: "Merges the source HyperLogLogs into the destination HyperLogLog.",
    syntax: "destkey:key [sourcekey:key [sourcekey:key ...]]",
    since: "2.8.9",
    complexity: "O(N) for N keys, each with 16384 registers",
    costsByValue: true,
    events: { class: "$", name: "pfadd" },
    feed: "stores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["copiesLargest"],
    crossShard: { gathers: ["string"], merges: true },
    apply: pfmerge,
  },
]).concat(debugCommands);

const TWO_32 = 0x1_0000_0000;
/** What Redis returns on x86-64 for an estimate that is infinite or does not fit in 63 bits. */
const NO_ESTIMATE = "-9223372036854775808";

const update = new RegisterUpdate();
const edited = new HyperLogLog();
const registers = new RegisterSet();

function pfadd(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = findKey(context, args, 1);
  if (rejectNonHyperLogLog(context, ref, reply)) return;
  if (ref !== 0 && encodingOfRecord(context, ref) === ENCODING_DENSE) {
    reply.integer(addDense(context, args, ref) ? 1 : 0);
    context.events?.modified(1);
    return;
  }
  let isChanged = ref === 0;
  let isValid = loadRecord(context, ref, edited);
  for (let index = 2; index < args.count && isValid; index++) {
    update.compute(args.view, args.offset(index), args.length(index));
    const result = edited.set(update.index, update.value);
    if (result === SET_CHANGED) isChanged = true;
    isValid = result !== SET_CORRUPT;
  }
  if (!isValid) {
    reply.error(CORRUPT);
    return;
  }
  if (isChanged) {
    markStale(edited.bytes, 0);
    storeHyperLogLog(context, args, 1, ref, edited);
    context.events?.modified(1);
  }
  reply.integer(isChanged ? 1 : 0);
}

/** Adds the elements to a dense value in place. Returns whether a register changed. */
function addDense(context: CommandContext, args: Args, found: Ref): boolean {
  const { keyspace } = context;
  let ref = found;
  let isChanged = false;
  for (let index = 2; index < args.count; index++) {
    update.compute(args.view, args.offset(index), args.length(index));
    const at = keyspace.valueOffsetOf(ref);
    if (update.value <= denseRegister(keyspace.bytesOf(ref), at, update.index)) continue;
    if (!isChanged) ref = editString(context, args, ref, 0);
    isChanged = true;
    const bytes = keyspace.bytesToChange(ref, denseOffsetOf(update.index), 2);
    setDenseRegister(bytes, keyspace.valueOffsetOf(ref), update.index, update.value);
  }
  if (isChanged)
    markStale(keyspace.bytesToChange(ref, 0, HEADER_BYTES), keyspace.valueOffsetOf(ref));
  return isChanged;
}

function pfcount(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (rejectExcessiveWork(context, (args.count - 1) * MERGE_ELEMENTS, reply)) return;
  if (args.count === 2) return countOne(context, args, reply);
  registers.clear();
  for (let index = 1; index < args.count; index++) {
    const ref = readKey(context, args, index);
    if (rejectNonHyperLogLog(context, ref, reply)) return;
    if (ref !== 0 && !mergeRecord(context, ref, reply)) return;
  }
  replyEstimate(registers.estimate(), reply);
}

/**
 * Copies of recently counted values with their estimates, by the hash of the key. An estimate is
 * used only for the same bytes, so it cannot be stale. The copies take at most 3 MiB.
 */
const counted: { bytes: Buffer; length: number; estimate: number }[] = [];
const COUNTED_MAX = 255;

function countOne(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = readKey(context, args, 1);
  if (ref === 0) return reply.integer(0);
  if (rejectNonHyperLogLog(context, ref, reply) || replyStoredCount(context, ref, reply)) return;
  const { keyspace } = context;
  const bytes = keyspace.bytesOf(ref);
  const at = keyspace.valueOffsetOf(ref);
  const length = keyspace.valueLengthOf(ref);
  update.compute(args.view, args.offset(1), args.length(1));
  const last = (counted[update.index % COUNTED_MAX] ??= {
    bytes: Buffer.alloc(DENSE_BYTES),
    length: 0,
    estimate: 0,
  });
  if (last.length === length && last.bytes.compare(bytes, at, at + length, 0, length) === 0)
    return replyEstimate(last.estimate, reply);
  registers.clear();
  if (!mergeRecord(context, ref, reply)) return;
  const estimate = registers.estimate();
  replyEstimate(estimate, reply);
  if (length > DENSE_BYTES) return;
  last.bytes.set(bytes.subarray(at, at + length));
  last.length = length;
  last.estimate = estimate;
}

function replyEstimate(estimate: number, reply: ReplyWriter): void {
  if (Number.isSafeInteger(estimate)) reply.integer(estimate);
  else reply.integerText(estimate < 2 ** 63 ? String(BigInt(estimate)) : NO_ESTIMATE);
}

/**
 * Replies with the cached cardinality of a value. Returns false without replying if it is stale.
 */
function replyStoredCount({ keyspace }: CommandContext, ref: Ref, reply: ReplyWriter): boolean {
  const view = keyspace.viewOf(ref);
  const high = storedCountHigh(view, keyspace.valueOffsetOf(ref));
  if (high < 0) return false;
  const low = storedCountLow(view, keyspace.valueOffsetOf(ref));
  const count = high * TWO_32 + low;
  if (Number.isSafeInteger(count)) reply.integer(count);
  else reply.integerText(String((BigInt(high) << 32n) + BigInt(low)));
  return true;
}

function pfmerge(context: CommandContext, args: Args, reply: ReplyWriter): void {
  let isDense = false;
  if (rejectExcessiveWork(context, (args.count - 1) * MERGE_ELEMENTS, reply)) return;
  registers.clear();
  for (let index = 1; index < args.count; index++) {
    const ref = readKey(context, args, index);
    if (rejectNonHyperLogLog(context, ref, reply)) return;
    if (ref === 0) continue;
    isDense ||= encodingOfRecord(context, ref) === ENCODING_DENSE;
    if (!mergeRecord(context, ref, reply)) return;
  }
  const target = findKey(context, args, 1);
  if (!loadRecord(context, target, edited) || (isDense && !edited.toDense())) {
    reply.error(CORRUPT);
    return;
  }
  registers.copyTo(edited);
  markStale(edited.bytes, 0);
  storeHyperLogLog(context, args, 1, target, edited);
  context.events?.modified(1);
  reply.ok();
}

/**
 * Merges a record into `registers`. If the record is corrupt, replies with an error and returns
 * false.
 */
function mergeRecord({ keyspace }: CommandContext, ref: Ref, reply: ReplyWriter): boolean {
  const at = keyspace.valueOffsetOf(ref);
  if (registers.merge(keyspace.bytesOf(ref), at, keyspace.valueLengthOf(ref))) return true;
  reply.error(CORRUPT);
  return false;
}
