// The internal commands that copy whole values between shards, as the records of a snapshot chunk.
// Another one fetches the values of `SORT` patterns. See docs/internals/cross-shard-commands.md.
import { limits } from "../../base/limits/limits.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RecordType } from "../../storage/keyspace.ts";
import { expiringPoolOf } from "../../storage/values.ts";
import { FIRST_KEY, integerArgument, openValue, readKey, removeKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import type { ClassLetter, CommandEvents } from "../events.ts";
import { LongWorkNotice } from "../work.ts";
import { replyBytes } from "./txn-steps.ts";

const FIRST_EXPORTED = 3;
const RECORD_AT = 5;
const FIRST_LOOKED_UP = 2;
/** A value up to this size is cheaper to repeat than to refer to. */
const REPEATED_BYTES_MAX = 64;
/** Exporting this many bytes takes as long as processing one element. */
const EXPORTED_ELEMENT_BYTES = 64;

/** The keyspace notification of a stored value. */
export interface StoredEvent {
  /** Whether the value is modified or replaced, or which key of a rename or copy this is. */
  readonly kind: "changes" | "stores" | "leaves" | "arrives";
  readonly class: ClassLetter;
  readonly name: string;
}

/**
 * The arguments are a bit mask of record types, a budget in bytes, and the keys. For each key, the
 * reply has its type, its number of members, the size of its record, and the record. A key of
 * another type has the size 0, and a record that exceeds the remaining budget is null.
 */
export const exportValuesCommand: DataCommand = internalCommand("transactions", {
  name: "kvorum.export-values",
  since: "0.5.0",
  arity: -4,
  flags: ["readonly"],
  keys: { first: FIRST_EXPORTED, last: -1, step: 1 },
  summary: "Internal: returns the values of keys for a command with keys in several shards.",
  complexity: "O(N) for N bytes returned",
  costsByValue: true,
  apply: exportValues,
});

/**
 * The arguments are a key, the three fields of a {@link StoredEvent}, and the record of that key in
 * the selected database. An empty record removes the key.
 */
export const storeValueCommand: DataCommand = internalCommand("transactions", {
  name: "kvorum.store-value",
  since: "0.5.0",
  arity: RECORD_AT + 1,
  flags: ["write"],
  keys: FIRST_KEY,
  summary: "Internal: stores the result of a command with keys in several shards.",
  complexity: "O(N) for N bytes in the value",
  events: { class: (args) => storedEventOf(args).class, name: (args) => storedEventOf(args).name },
  feed: "storesValue",
  blind: true,
  apply(context, args, reply) {
    if (args.length(RECORD_AT) === 0) removeKey(context, args, 1);
    else context.keyspace.txnKeys.load(args.bytesAt(RECORD_AT));
    if (context.events) emitStoredEvent(context.events, storedEventOf(args));
    reply.ok();
  },
});

/**
 * The arguments are a hash field, which is empty for strings, and the keys. For each key, the reply
 * has its value, null, or the index of an earlier element with the same value. If the reply is
 * full, the remaining keys get a status, and must be requested again.
 */
export const lookUpCommand: DataCommand = internalCommand("transactions", {
  name: "kvorum.look-up",
  since: "0.5.0",
  arity: -3,
  flags: ["readonly"],
  keys: { first: FIRST_LOOKED_UP, last: -1, step: 1 },
  summary: "Internal: returns the strings or hash fields that a pattern of SORT refers to.",
  complexity: "O(N) for N keys",
  costsByValue: true,
  apply: lookUp,
});

/** Decodes the event in the arguments of {@link storeValueCommand}. */
export function storedEventOf(args: Args): StoredEvent {
  return { kind: args.text(2), class: args.text(3), name: args.text(4) } as StoredEvent;
}

function emitStoredEvent(events: CommandEvents, event: StoredEvent): void {
  if (event.kind === "changes") events.modified(1);
  else if (event.kind === "stores") events.stored(1);
  else if (event.kind === "arrives") events.received(1);
  else events.emit(1, event.class, event.name);
}

function exportValues(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const { keyspace, database } = context;
  const types = integerArgument(args, 1);
  let budget = integerArgument(args, 2);
  const notice = new LongWorkNotice(() => context.onLongWork?.());
  reply.array(args.count - FIRST_EXPORTED);
  for (let index = FIRST_EXPORTED; index < args.count; index++) {
    const ref = readKey(context, args, index);
    const type = ref === 0 ? RecordType.none : keyspace.typeOf(ref);
    const isWanted = ref !== 0 && (types & (1 << type)) !== 0;
    const pool = isWanted ? expiringPoolOf(keyspace, type) : null;
    reply.array(4);
    reply.integer(type);
    reply.integer(pool ? openValue(pool, context, args, index, ref).count : 0);
    const record = isWanted ? keyspace.txnKeys.recordOf(database, args.bytesAt(index)) : null;
    reply.integer(record?.bytes ?? 0);
    if (record === null || record.bytes > budget) reply.nil();
    else {
      budget -= record.bytes;
      notice.add(record.bytes / EXPORTED_ELEMENT_BYTES);
      replyBytes(reply, record.write());
    }
  }
}

function lookUp(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const { keyspace } = context;
  const type = args.length(1) === 0 ? RecordType.string : RecordType.hash;
  const sent = new Map<string, number>();
  let [index, sentBytes] = [FIRST_LOOKED_UP, 0];
  const send = (bytes: Uint8Array, view: DataView, offset: number, length: number): void => {
    if (length > REPEATED_BYTES_MAX) sent.set(args.text(index), index - FIRST_LOOKED_UP);
    sentBytes += length;
    reply.bulk(bytes, view, offset, length);
  };
  reply.array(args.count - FIRST_LOOKED_UP);
  for (; index < args.count && sentBytes <= limits.txnEvaluationBytesMax; index++) {
    const ref = readKey(context, args, index);
    const earlier = sent.size > 0 ? sent.get(args.text(index)) : undefined;
    if (earlier !== undefined) reply.integer(earlier);
    else if (ref === 0 || keyspace.typeOf(ref) !== type) reply.nil();
    else if (type === RecordType.string)
      send(
        keyspace.bytesOf(ref),
        keyspace.viewOf(ref),
        keyspace.valueOffsetOf(ref),
        keyspace.valueLengthOf(ref),
      );
    else {
      const hash = openValue(keyspace.hashes, context, args, index, ref);
      if (hash.find(args.bytes, args.view, args.offset(1), args.length(1)))
        send(hash.bytes, hash.view, hash.valueOffset, hash.valueLength);
      else reply.nil();
    }
  }
  for (; index < args.count; index++) reply.simple("MORE");
}
