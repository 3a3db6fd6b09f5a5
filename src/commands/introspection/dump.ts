// DUMP: a value as bytes that RESTORE takes, here and in Redis.
import { RecordType, type Ref } from "../../keyspace/keyspace.ts";
import type { HashedValue } from "../../keyspace/values.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand } from "../define.ts";
import { SYNTAX_ERROR, TOO_LONG } from "../errors.ts";
import { writeHash } from "./dump-hash.ts";
import { listpackEntryBytes } from "./listpack-writer.ts";
import { PayloadWriter } from "./payload-writer.ts";
import { type DumpReader, NODE_PACKED, RDB_VERSION_WRITTEN, RdbType } from "./rdb-format.ts";
import { writeStream } from "./stream-writer.ts";

/** Bytes of a listpack's elements from which a list goes on in another one. */
const NODE_BYTES_MAX = 8192;

/** DUMP. */
export const dumpCommand: DataCommand = defineCommand("generic", {
  name: "dump",
  flags: ["readonly"],
  tips: ["nondeterministic_output"],
  summary: "The value of a key in Redis's own format, for RESTORE; null when there is no key.",
  syntax: "key [FOR REDIS7|VALKEY9]",
  since: "2.6.0",
  complexity: "O(N) in the bytes of the value",
  costsByValue: true,
  apply: dump,
});

/** Null: the words behind the key are not in order. */
function readerOf(args: Args): DumpReader | null {
  if (args.count === 2) return "any";
  if (args.count !== 4 || !args.is(2, "FOR")) return null;
  if (args.is(3, "REDIS7")) return "redis7";
  return args.is(3, "VALKEY9") ? "valkey9" : null;
}

function dump(context: CommandContext, args: Args, reply: Reply): void {
  const reader = readerOf(args);
  if (reader === null) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const ref = readKey(context, args, 1);
  if (ref === 0) {
    reply.nil();
    return;
  }
  const out = new PayloadWriter();
  const isStream = context.keyspace.typeOf(ref) === RecordType.stream;
  const write = isStream ? writeStream : writeValue;
  out.end(write(context, args, ref, out, reader));
  if (out.isFull) reply.error(TOO_LONG);
  else reply.bulk(out.bytes, out.view, 0, out.byteCount);
}

/** Returns the version of the format that the value needs. */
function writeValue(
  context: CommandContext,
  args: Args,
  ref: Ref,
  out: PayloadWriter,
  reader: DumpReader,
): number {
  const { keyspace } = context;
  switch (keyspace.typeOf(ref)) {
    case RecordType.list:
      writeList(context, args, ref, out);
      break;
    case RecordType.set: {
      const set = keyspace.sets.get(0);
      writeNamed(context, args, ref, out, RdbType.set, set, () =>
        out.string(set.bytes, set.view, set.memberOffset, set.memberLength),
      );
      break;
    }
    case RecordType.hash: {
      const hash = keyspace.hashes.get(0);
      hash.open(context.database, args.bytes, args.view, args.offset(1), args.length(1), ref);
      return writeHash(hash, out, reader);
    }
    case RecordType.zset: {
      const sortedSet = keyspace.sortedSets.get(0);
      writeNamed(context, args, ref, out, RdbType.sortedSet, sortedSet, () => {
        const { bytes, view, memberOffset, memberLength } = sortedSet;
        out.string(bytes, view, memberOffset, memberLength);
        out.double(sortedSet.score);
      });
      break;
    }
    default: {
      const bytes = keyspace.bytesOf(ref);
      out.byte(RdbType.string);
      out.string(
        bytes,
        keyspace.viewOf(ref),
        keyspace.valueOffsetOf(ref),
        keyspace.valueLengthOf(ref),
      );
    }
  }
  return RDB_VERSION_WRITTEN;
}

function writeList(context: CommandContext, args: Args, ref: Ref, out: PayloadWriter): void {
  const list = context.keyspace.lists.get(0);
  list.open(context.database, args.bytes, args.view, args.offset(1), args.length(1), ref);
  out.byte(RdbType.list);
  const nodesAt = out.lateCount();
  let nodes = 0;
  for (let more = list.first(); more && !out.isFull; more = list.next()) {
    const { bytes, elementLength, elementOffset, view } = list;
    const size = listpackEntryBytes(bytes, elementOffset, elementLength);
    if (nodes === 0 || out.packBytes + size > NODE_BYTES_MAX) {
      if (nodes > 0) out.endPack();
      out.byte(NODE_PACKED);
      out.beginPack();
      nodes++;
    }
    out.packed(bytes, view, elementOffset, elementLength);
  }
  out.endPack();
  out.setLateCount(nodesAt, nodes);
}

/** Writes a value whose elements have names, each by `write`. */
function writeNamed(
  context: CommandContext,
  args: Args,
  ref: Ref,
  out: PayloadWriter,
  type: number,
  value: HashedValue,
  write: () => void,
): void {
  value.open(context.database, args.bytes, args.view, args.offset(1), args.length(1), ref);
  out.byte(type);
  out.count(value.count);
  for (let more = value.first(); more && !out.isFull; more = value.next()) write();
}
