// The RESTORE command, which creates a key from a DUMP payload of Kvorum or Redis. Payloads are
// untrusted, so the whole payload is validated before anything changes.
import { compareBytes } from "../../base/bytes.ts";
import { NO_EXPIRY, RecordType } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, integerArgument, openValue, removeKey, setKeyExpiry } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { EXPIRY_MS_MAX, resolveExpiry } from "../keys/expiry.ts";
import { errorFor } from "../../old-data/commands/error-texts.ts";
import { entrySupports, LATEST_SEMANTICS, UPGRADE_REQUIRED } from "../../base/features.ts";
import { MemberList } from "../sets/member-list.ts";
import { sortIndexes } from "../sorting/merge-sort.ts";
import { crc64 } from "./crc64.ts";
import { RDB_TYPE_DELAYING } from "./delayed-payload.ts";
import { ElementReader } from "./element-reader.ts";
import { isJsonPayload, jsonBytesOf, restoreJson } from "./json-payload.ts";
import {
  FOOTER_BYTES,
  foreignTypeOf,
  isKvorumRdbType,
  isRdbStream,
  isRdbVersionSupported,
} from "./rdb-format.ts";
import { RdbReader } from "./rdb-reader.ts";
import { StreamBuilder } from "./stream-builder.ts";
import { type StreamVisitor, StreamReader } from "./stream-reader.ts";

const BUSY_KEY = "BUSYKEY Target key name already exists.";
const BAD_TTL = "ERR Invalid TTL value, must be >= 0";
const BAD_IDLE_TIME = "ERR Invalid IDLETIME value, must be >= 0";
const BAD_FREQUENCY = "ERR Invalid FREQ value, must be >= 0 and <= 255";
const BAD_FOOTER = "ERR DUMP payload version or checksum are wrong";
const BAD_FORMAT = "ERR Bad data format";

const KEY = 1;
const TTL = 2;
const PAYLOAD = 3;
const FREQUENCY_MAX = 255;

export const restoreCommand: DataCommand = defineCommand("generic", {
  name: "restore",
  id: 133,
  flags: ["write", "denyoom"],
  keyAccess: ["OW update"],
  categories: ["dangerous"],
  summary: "Creates a key from a payload that DUMP returned.",
  syntax:
    "key ttl:integer serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds:integer] " +
    "[FREQ frequency:integer]",
  since: "2.6.0",
  complexity: "O(N log N) for N elements, plus O(B) for B bytes",
  costsByValue: true,
  memoryNeeded: estimateRestoredBytes,
  events: { class: "g", name: "restore" },
  feed: "stores",
  replay: "restores",
  redisReplica: "send",
  blind: false,
  memory: ["stores"],
  apply: restore,
});

/**
 * Estimates the restored size, which can exceed that of the payload because of compression and
 * shared stream fields.
 */
function estimateRestoredBytes(args: Args): number {
  if (args.count <= PAYLOAD || args.length(PAYLOAD) < FOOTER_BYTES) return 0;
  if (isJsonPayload(bodyOf(args))) return jsonBytesOf(bodyOf(args));
  if (isStream(args, LATEST_SEMANTICS)) {
    const rdb = new RdbReader();
    openStreamReader(args, rdb);
    const reader = new StreamReader(rdb, rdb.byte(), null);
    reader.read();
    // Each idempotent ID is stored under three map keys.
    return reader.entryBytes + 3 * reader.producerBytes;
  }
  const reader = new ElementReader();
  openElements(args, reader);
  let bytes = 0;
  while (reader.next()) bytes += reader.name.length + reader.value.length;
  return bytes;
}

/** The REPLACE and ABSTTL options. */
interface RestoreOptions {
  replaces: boolean;
  isAbsolute: boolean;
}

function restore(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const options = restoreOptions(args);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  const { replaces, isAbsolute } = options;
  if (!replaces && findKey(context, args, KEY) !== 0) {
    reply.error(BUSY_KEY);
    return;
  }
  const expireAtMs = expiryOf(args, isAbsolute ? 0 : context.nowMs);
  if (typeof expireAtMs === "string") {
    reply.error(expireAtMs);
    return;
  }
  const { semantics } = context;
  if (isJsonPayload(args.bytesAt(PAYLOAD), semantics)) {
    const jsonError =
      footerError(context, args) ?? restoreJson(context, args, bodyOf(args), expireAtMs);
    if (jsonError !== null) return reply.error(errorFor(context, jsonError));
    context.events?.received(KEY);
    return reply.ok();
  }
  const reader = new ElementReader(semantics);
  const error = footerError(context, args) ?? valueError(context, args, reader);
  if (error !== null) {
    reply.error(error);
    return;
  }
  if (expireAtMs !== NO_EXPIRY && expireAtMs <= context.keyspace.nowMs)
    removeKey(context, args, KEY);
  else if (isStream(args, semantics)) putStream(context, args, expireAtMs);
  else {
    openElements(args, reader);
    putValue(context, args, reader, expireAtMs);
  }
  context.events?.received(KEY);
  reply.ok();
}

function restoreOptions(args: Args): RestoreOptions | string {
  const options: RestoreOptions = { replaces: false, isAbsolute: false };
  let hint = "";
  for (let at = PAYLOAD + 1; at < args.count; at++) {
    const isLast = at + 1 === args.count;
    if (args.is(at, "REPLACE")) options.replaces = true;
    else if (args.is(at, "ABSTTL")) options.isAbsolute = true;
    else if (args.is(at, "IDLETIME") && !isLast && hint !== "FREQ") {
      const seconds = integerArgument(args, ++at);
      if (Number.isNaN(seconds)) return NOT_AN_INTEGER;
      if (seconds < 0) return BAD_IDLE_TIME;
      hint = "IDLETIME";
    } else if (args.is(at, "FREQ") && !isLast && hint !== "IDLETIME") {
      const frequency = integerArgument(args, ++at);
      if (Number.isNaN(frequency)) return NOT_AN_INTEGER;
      if (frequency < 0 || frequency > FREQUENCY_MAX) return BAD_FREQUENCY;
      hint = "FREQ";
    } else return SYNTAX_ERROR;
  }
  return options;
}

/** Returns Unix ms, `NO_EXPIRY` or an error. The time is clamped to `EXPIRY_MS_MAX`. */
function expiryOf(args: Args, baseMs: number): number | string {
  const amount = integerArgument(args, TTL);
  if (Number.isNaN(amount)) return NOT_AN_INTEGER;
  if (amount < 0) return BAD_TTL;
  if (amount === 0) return NO_EXPIRY;
  return Math.min(EXPIRY_MS_MAX, resolveExpiry(args, TTL, 1, baseMs));
}

/** Returns an error if the version or the checksum is wrong, or else null. */
function footerError({ semantics }: CommandContext, args: Args): string | null {
  const length = args.length(PAYLOAD);
  if (length < FOOTER_BYTES) return BAD_FOOTER;
  const { bytes, view } = args;
  const offset = args.offset(PAYLOAD);
  const footerAt = offset + length - FOOTER_BYTES;
  if (!isRdbVersionSupported(versionOf(args), semantics)) return BAD_FOOTER;
  const { high, low } = crc64(bytes, offset, length - FOOTER_BYTES + 2);
  const isValid =
    view.getInt32(footerAt + 2, true) === low && view.getInt32(footerAt + 6, true) === high;
  return isValid ? null : BAD_FOOTER;
}

/** Reads the whole value. Returns an error if it is invalid, or else null. */
function valueError(
  { semantics }: CommandContext,
  args: Args,
  reader: ElementReader,
): string | null {
  if (hasDelayed(args) && !entrySupports(semantics, "queuesAndLocks")) return UPGRADE_REQUIRED;
  if (isStream(args, semantics)) return readStream(args, null, semantics) ? null : BAD_FORMAT;
  if (entrySupports(semantics, "redis8Payloads")) {
    const { buffer, byteOffset } = args.bytes;
    const length = args.length(PAYLOAD) - FOOTER_BYTES;
    const value = new DataView(buffer, byteOffset + args.offset(PAYLOAD), length);
    const foreign = length > 0 ? foreignTypeOf(value) : null;
    if (foreign !== null) return `${BAD_FORMAT}: Kvorum has no values of type ${foreign}`;
  }
  const type = args.bytes[args.offset(PAYLOAD)];
  if (!entrySupports(semantics, "queuesAndLocks") && isKvorumRdbType(type)) return BAD_FORMAT;
  openElements(args, reader);
  const { record, isDistinct } = reader;
  const hasNames = record !== RecordType.string && record !== RecordType.list && !isDistinct;
  const names = new MemberList();
  const { name } = reader;
  while (reader.next()) if (hasNames) names.append(name.bytes, name.view, name.offset, name.length);
  return reader.isCorrupt || hasDuplicates(names) ? BAD_FORMAT : null;
}

/** Whether a name occurs twice. It sorts, because crafted names could collide in a hash table. */
function hasDuplicates(names: MemberList): boolean {
  const { bytes } = names;
  const compare = (left: number, right: number): number => {
    const at = names.offsetOf(left);
    const otherAt = names.offsetOf(right);
    return compareBytes(bytes, at, names.lengthOf(left), bytes, otherAt, names.lengthOf(right));
  };
  const order = sortIndexes(names.count, compare);
  return order.some((place, at) => at > 0 && compare(order[at - 1]!, place) === 0);
}

/** Returns the offset at which the footer starts. */
function endOf(args: Args): number {
  return args.offset(PAYLOAD) + args.length(PAYLOAD) - FOOTER_BYTES;
}

/** The payload without its footer. */
function bodyOf(args: Args): Uint8Array {
  return args.bytesAt(PAYLOAD).subarray(0, -FOOTER_BYTES);
}

function versionOf(args: Args): number {
  return args.view.getUint16(endOf(args), true);
}

function openElements(args: Args, reader: ElementReader): void {
  reader.open(args.bytes, args.view, args.offset(PAYLOAD), endOf(args), versionOf(args));
}

function openStreamReader(args: Args, reader: RdbReader): void {
  reader.open(args.bytes, args.view, args.offset(PAYLOAD), endOf(args));
}

function isStream(args: Args, semantics: number): boolean {
  const typeAt = args.offset(PAYLOAD) + (hasDelayed(args) ? 1 : 0);
  return isRdbStream(args.bytes[typeAt], versionOf(args), semantics);
}

function hasDelayed(args: Args): boolean {
  return args.bytes[args.offset(PAYLOAD)] === RDB_TYPE_DELAYING;
}

/** Reads the stream and passes its contents to the visitor. Returns false if it is invalid. */
function readStream(args: Args, visitor: StreamVisitor | null, semantics: number): boolean {
  const reader = new RdbReader();
  openStreamReader(args, reader);
  return new StreamReader(reader, reader.byte(), visitor, semantics).read();
}

function putStream(context: CommandContext, args: Args, expireAtMs: number): void {
  removeKey(context, args, KEY);
  readStream(args, new StreamBuilder(context, args, KEY), context.semantics);
  if (expireAtMs !== NO_EXPIRY) setKeyExpiry(context, args, expireAtMs);
}

/**
 * Replaces the key's value with the value in a payload.
 *
 * @param reader Positioned before the first element of a value without duplicate names.
 * @param expireAtMs Unix ms or `NO_EXPIRY`.
 */
function putValue(
  context: CommandContext,
  args: Args,
  reader: ElementReader,
  expireAtMs: number,
): void {
  if (reader.record !== RecordType.string) {
    removeKey(context, args, KEY);
    putElements(context, args, reader);
    if (expireAtMs !== NO_EXPIRY) setKeyExpiry(context, args, expireAtMs);
    return;
  }
  reader.next();
  const { name } = reader;
  context.keyspace.putString(
    context.database,
    args.bytes,
    args.view,
    args.offset(KEY),
    args.length(KEY),
    name.bytes,
    name.view,
    name.offset,
    name.length,
    expireAtMs,
  );
}

function putElements(context: CommandContext, args: Args, reader: ElementReader): void {
  const { keyspace } = context;
  const { name, value } = reader;
  if (reader.record === RecordType.list) {
    const list = openValue(keyspace.lists, context, args, KEY, 0);
    while (reader.next()) {
      list.seekEnd();
      list.insert(name.bytes, name.view, name.offset, name.length);
    }
  } else if (reader.record === RecordType.set) {
    const set = openValue(keyspace.sets, context, args, KEY, 0);
    while (nextLive(context, reader)) {
      set.add(name.bytes, name.view, name.offset, name.length);
      if (reader.expireAt !== NO_EXPIRY) set.setExpiry(reader.expireAt);
    }
  } else if (reader.record === RecordType.hash) {
    const hash = openValue(keyspace.hashes, context, args, KEY, 0);
    while (nextLive(context, reader)) {
      hash.put(
        name.bytes,
        name.view,
        name.offset,
        name.length,
        value.bytes,
        value.view,
        value.offset,
        value.length,
        reader.expireAt,
      );
    }
  } else {
    const sortedSet = openValue(keyspace.sortedSets, context, args, KEY, 0);
    while (nextLive(context, reader)) {
      sortedSet.put(reader.score, name.bytes, name.view, name.offset, name.length);
      if (reader.expireAt !== NO_EXPIRY) sortedSet.setExpiry(reader.expireAt);
    }
  }
}

/** Reads the next element that has not expired. */
function nextLive({ keyspace }: CommandContext, reader: ElementReader): boolean {
  while (reader.next()) {
    if (reader.expireAt === NO_EXPIRY || reader.expireAt > keyspace.nowMs) return true;
  }
  return false;
}
