// The DUMP command, which serializes a value in the RDB format that RESTORE accepts in Kvorum and
// in Redis.
import { limits } from "../../base/limits/limits.ts";
import { NO_EXPIRY, RecordType, type Ref } from "../../storage/keyspace.ts";
import type { HashValue, SetValue, SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { openValue, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand } from "../define.ts";
import { SYNTAX_ERROR, TOO_LONG } from "../errors.ts";
import { Int64 } from "../streams/int64.ts";
import { withDelayed } from "./delayed-payload.ts";
import { writeJson } from "./json-payload.ts";
import { ENTRY_OVERHEAD_MAX, isAmbiguousString, listpackEntryBytes } from "./listpack-writer.ts";
import { PayloadWriter, runAllSteps, type WriteSteps } from "./payload-writer.ts";
import {
  type DumpTarget,
  NODE_PACKED,
  NODE_PLAIN,
  RDB_VERSION_VALKEY,
  RDB_VERSION_WRITTEN,
  RdbHashType,
  RdbKvorumType,
  RdbType,
} from "./rdb-format.ts";
import { writeStream } from "./stream-writer.ts";

/** The maximum bytes of elements in one listpack node of a list. */
const NODE_BYTES_MAX = 8192;
/** The buffer that every DUMP reuses. */
const payload = new PayloadWriter();

export const dumpCommand: DataCommand = defineCommand("generic", {
  name: "dump",
  id: 132,
  flags: ["readonly"],
  tips: ["nondeterministic_output"],
  summary:
    "Serializes a value in the Redis format that RESTORE reads. Returns null for a missing key.",
  syntax: "key [FOR REDIS7|VALKEY9]",
  since: "2.6.0",
  complexity: "O(N) for N bytes in the value",
  costsByValue: true,
  memory: ["collects"],
  apply: dump,
});

/** Parses the FOR option. Returns null on a syntax error. */
function targetOf(args: Args): DumpTarget | null {
  if (args.count === 2) return "any";
  if (args.count !== 4 || !args.is(2, "FOR")) return null;
  if (args.is(3, "REDIS7")) return "redis7";
  return args.is(3, "VALKEY9") ? "valkey9" : null;
}

function dump(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const target = targetOf(args);
  if (target === null) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const ref = readKey(context, args, 1);
  if (ref === 0) {
    reply.nil();
    return;
  }
  const out = payload;
  // A command that was interrupted to wait for a page has left bytes in the buffer.
  out.clear(limits.stringBytesMax);
  out.end(
    target === "any"
      ? writeLossless(context, args, ref, out)
      : writeRdbValue(context, args, ref, out, target),
  );
  if (out.isFull) reply.error(TOO_LONG);
  else reply.bulk(out.bytes, out.view, 0, out.byteCount);
  out.clear(0);
}

/** Like {@link writeRdbValue}, but includes the delayed stream entries that only Kvorum has. */
export function writeLossless(
  context: CommandContext,
  args: Args,
  ref: Ref,
  out: PayloadWriter,
): number {
  return withDelayed(context, args, ref, out, () => writeRdbValue(context, args, ref, out, "any"));
}

/** Writes the type and value of the key in argument 1. Returns the RDB version for the payload. */
export function writeRdbValue(
  context: CommandContext,
  args: Args,
  ref: Ref,
  out: PayloadWriter,
  target: DumpTarget,
): number {
  return runAllSteps(rdbValueSteps(context, args, ref, out, target));
}

/** Like {@link writeRdbValue}, in steps. Nothing else may use the keyspace between them. */
export function* rdbValueSteps(
  context: CommandContext,
  args: Args,
  ref: Ref,
  out: PayloadWriter,
  target: DumpTarget,
): WriteSteps<number> {
  const { keyspace } = context;
  switch (keyspace.typeOf(ref)) {
    case RecordType.list:
      yield* writeList(context, args, ref, out);
      break;
    case RecordType.set:
      yield* writeMembers(openValue(keyspace.sets, context, args, 1, ref), out, target);
      break;
    case RecordType.stream:
      return yield* writeStream(context, args, ref, out, target);
    case RecordType.json:
      writeJson(context, args, ref, out);
      break;
    case RecordType.hash:
      return yield* writeHash(openValue(keyspace.hashes, context, args, 1, ref), out, target);
    case RecordType.zset:
      yield* writeMembers(openValue(keyspace.sortedSets, context, args, 1, ref), out, target);
      break;
    default: {
      const [bytes, view] = [keyspace.bytesOf(ref), keyspace.viewOf(ref)];
      out.byte(RdbType.string);
      out.string(bytes, view, keyspace.valueOffsetOf(ref), keyspace.valueLengthOf(ref));
    }
  }
  return RDB_VERSION_WRITTEN;
}

function* writeList(context: CommandContext, args: Args, ref: Ref, out: PayloadWriter): WriteSteps {
  const list = openValue(context.keyspace.lists, context, args, 1, ref);
  out.byte(RdbType.list);
  const nodesAt = out.lateCount();
  let [nodes, isPacking] = [0, false];
  for (let more = list.first(); more && !out.isFull; more = list.next()) {
    const { bytes, elementLength, elementOffset, view } = list;
    const left = isPacking ? NODE_BYTES_MAX - out.packBytes : 0;
    const mayEnd = elementLength + ENTRY_OVERHEAD_MAX > left;
    if (mayEnd && listpackEntryBytes(bytes, elementOffset, elementLength) > left) {
      if (isPacking) out.endPack();
      // All releases of Redis read a plain node, but they disagree on a listpack with this string.
      isPacking = !isAmbiguousString(elementLength);
      out.byte(isPacking ? NODE_PACKED : NODE_PLAIN);
      if (isPacking) out.beginPack();
      nodes++;
    }
    if (isPacking) out.packed(bytes, view, elementOffset, elementLength);
    else out.string(bytes, view, elementOffset, elementLength);
    const skipped = isPacking ? out.packShortStrings(list.entryCursor, NODE_BYTES_MAX) : 0;
    if (out.endsStep(elementLength + skipped)) yield;
  }
  if (isPacking) out.endPack();
  out.setLateCount(nodesAt, nodes);
}

/** Writes a set or sorted set. Member expiration times are omitted for Redis 7 and Valkey 9. */
function* writeMembers(
  set: SetValue | SortedSetValue,
  out: PayloadWriter,
  target: DumpTarget,
): WriteSteps {
  const isSorted = "score" in set;
  const hasTimes = target !== "redis7" && target !== "valkey9" && set.hasExpiries;
  if (hasTimes) out.byte(isSorted ? RdbKvorumType.timedSortedSet : RdbKvorumType.timedSet);
  else out.byte(isSorted ? RdbType.sortedSet : RdbType.set);
  out.count(set.count);
  for (let more = set.first(); more && !out.isFull; more = set.next()) {
    out.string(set.bytes, set.view, set.memberOffset, set.memberLength);
    if (hasTimes) out.milliseconds(set.expireAt === NO_EXPIRY ? -1 : set.expireAt);
    if (isSorted) out.double(set.score);
    if (out.endsStep(set.memberLength)) yield;
  }
}

/**
 * Writes an open hash in the oldest encoding that can represent it, and returns the RDB version for
 * the payload. Field expiration times are omitted for Redis 7.0, which does not support them.
 */
function* writeHash(hash: HashValue, out: PayloadWriter, target: DumpTarget): WriteSteps<number> {
  hash.hideExpired();
  const distance = new Int64();
  let first = Infinity;
  // Stop scanning as soon as it is clear that the hash does not fit in the payload.
  for (let more = hash.first(), { spaceLeft } = out; more && spaceLeft >= 0; more = hash.next()) {
    if (hash.expireAt !== NO_EXPIRY) first = Math.min(first, hash.expireAt);
    spaceLeft -= 2 + hash.fieldLength + hash.valueLength;
    if (out.endsStep(hash.fieldLength + hash.valueLength)) yield;
  }
  const hasTimes = first !== Infinity && target !== "redis7";
  const isForValkey = hasTimes && target === "valkey9";
  const hasOffsets = hasTimes && !isForValkey;
  if (isForValkey) out.byte(RdbHashType.timedOfValkey);
  else out.byte(hasTimes ? RdbHashType.timed : RdbHashType.plain);
  if (hasOffsets) out.milliseconds(first);
  out.count(hash.count);
  for (let more = hash.first(); more && !out.isFull; more = hash.next()) {
    if (hasOffsets) {
      // The offset from the earliest expiration time, plus 1 because 0 means no expiration.
      distance.setNumber(hash.expireAt === NO_EXPIRY ? 0 : hash.expireAt - first + 1);
      out.integer(distance);
    }
    out.string(hash.bytes, hash.view, hash.fieldOffset, hash.fieldLength);
    out.string(hash.bytes, hash.view, hash.valueOffset, hash.valueLength);
    if (isForValkey) out.milliseconds(hash.expireAt === NO_EXPIRY ? -1 : hash.expireAt);
    if (out.endsStep(hash.fieldLength + hash.valueLength)) yield;
  }
  return isForValkey ? RDB_VERSION_VALKEY : RDB_VERSION_WRITTEN;
}
