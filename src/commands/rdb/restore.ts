// The RESTORE command, which creates a key from a DUMP payload of Kvorum or Redis. Payloads are
// untrusted, so the whole payload is validated before anything changes.
import { compareBytes, copyBytes, viewOf } from "../../base/bytes.ts";
import { NO_EXPIRY, RecordType } from "../../storage/keyspace.ts";
import { varintBytes, writeVarint } from "../../storage/collections/entry-cursor.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import {
  findKey,
  integerArgument,
  openValue,
  removeKey,
  setKeyExpiry,
  storeBytes,
} from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { OperationBuffer } from "../internal/operation.ts";
import { EXPIRY_MS_MAX, resolveExpiry } from "../keys/expiry.ts";
import { errorFor } from "../../old-data/commands/error-texts.ts";
import { entrySupports, LATEST_SEMANTICS, UPGRADE_REQUIRED } from "../../base/features.ts";
import { MemberList } from "../sets/member-list.ts";
import { ScoredMemberList } from "../sorted-sets/scored-member-list.ts";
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
  RdbForeignType,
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
const FOREIGN_TYPES: ReadonlySet<unknown> = new Set(Object.values(RdbForeignType));
/** A collection with more bytes than this is not copied, and is built one element at a time. */
const COPIED_BYTES_MAX = 2 * 1024 * 1024;

/** The elements of the current payload, or none. The value of a hash field follows its name. */
const elements = new ScoredMemberList();
/** The elements of a list instead, as a list stores them. */
const listRun = new OperationBuffer();
const streamBuilder = new StreamBuilder();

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
  if (typeof options === "string") return reply.error(options);
  const { replaces, isAbsolute } = options;
  if (!replaces && findKey(context, args, KEY) !== 0) return reply.error(BUSY_KEY);
  const expireAtMs = expiryOf(args, isAbsolute ? 0 : context.nowMs);
  if (typeof expireAtMs === "string") return reply.error(expireAtMs);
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
  if (error !== null) return reply.error(error);
  if (expireAtMs !== NO_EXPIRY && expireAtMs <= context.keyspace.nowMs)
    removeKey(context, args, KEY);
  else if (isStream(args, semantics)) putStream(context, args, expireAtMs);
  else putValue(context, args, reader, expireAtMs);
  clearCopies();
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
  { keyspace, semantics }: CommandContext,
  args: Args,
  reader: ElementReader,
): string | null {
  clearCopies();
  if (hasDelayed(args) && !entrySupports(semantics, "queuesAndLocks")) return UPGRADE_REQUIRED;
  if (isStream(args, semantics)) return readStream(args, null, semantics) ? null : BAD_FORMAT;
  const type = args.bytes[args.offset(PAYLOAD)];
  if (!entrySupports(semantics, "queuesAndLocks") && isKvorumRdbType(type)) return BAD_FORMAT;
  openElements(args, reader);
  if (FOREIGN_TYPES.has(type) && entrySupports(semantics, "redis8Payloads")) {
    const foreign =
      args.length(PAYLOAD) > FOOTER_BYTES ? foreignTypeOf(viewOf(bodyOf(args))) : null;
    if (foreign !== null) return `${BAD_FORMAT}: Kvorum has no values of type ${foreign}`;
  }
  const { record, isDistinct } = reader;
  const isList = record === RecordType.list;
  const hasNames = record !== RecordType.string && !isList && !isDistinct;
  if (record !== RecordType.string && keyspace.disk === null) {
    const step = record === RecordType.hash ? 2 : 1;
    if (
      isList
        ? copyList(reader)
        : copyElements(reader, step) && keyspace.sets.get(0).sortNames(elements, 0, step)
    )
      return null;
    clearCopies();
    openElements(args, reader);
  }
  const names = hasNames ? new MemberList() : null;
  const { name } = reader;
  while (reader.next()) names?.append(name.bytes, name.view, name.offset, name.length);
  return reader.isCorrupt || (names !== null && hasDuplicates(names)) ? BAD_FORMAT : null;
}

function clearCopies(): void {
  elements.clear();
  listRun.recycle();
}

/** Like {@link copyElements}, for `listRun`. */
function copyList(reader: ElementReader): boolean {
  const { name } = reader;
  while (reader.next()) {
    const { length } = name;
    if (listRun.length + length > COPIED_BYTES_MAX) return false;
    const start = listRun.reserve(varintBytes(length) + length);
    const at = writeVarint(listRun.bytes, start, length);
    copyBytes(name.bytes, name.view, name.offset, listRun.bytes, listRun.view, at, length);
    listRun.length = at + length;
  }
  return !reader.isCorrupt;
}

/** Reads a collection into `elements`. Returns whether it is well-formed and suits `build`. */
function copyElements(reader: ElementReader, step: number): boolean {
  const { name, value } = reader;
  for (let bytes = 0; reader.next();) {
    bytes += 1 + name.length + value.length;
    if (bytes > COPIED_BYTES_MAX || reader.expireAt !== NO_EXPIRY) return false;
    elements.add(reader.score, name.bytes, name.view, name.offset, name.length);
    if (step === 2) elements.add(0, value.bytes, value.view, value.offset, value.length);
  }
  return !reader.isCorrupt;
}

/** Whether a name occurs twice. It sorts, because crafted names could collide in a hash table. */
function hasDuplicates(names: MemberList): boolean {
  const { bytes } = names;
  const compare = (left: number, right: number): number => {
    const at = names.offset(left);
    const otherAt = names.offset(right);
    return compareBytes(bytes, at, names.length(left), bytes, otherAt, names.length(right));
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
  streamBuilder.begin(context, args, KEY, context.keyspace.disk === null ? COPIED_BYTES_MAX : 0);
  readStream(args, streamBuilder, context.semantics);
  if (expireAtMs !== NO_EXPIRY) setKeyExpiry(context, args, expireAtMs);
}

/**
 * Replaces the key's value with the value in a payload.
 *
 * @param reader Has validated the value.
 * @param expireAtMs Unix ms or `NO_EXPIRY`.
 */
function putValue(
  context: CommandContext,
  args: Args,
  reader: ElementReader,
  expireAtMs: number,
): void {
  if (elements.count + listRun.length === 0) openElements(args, reader);
  if (reader.record !== RecordType.string) {
    removeKey(context, args, KEY);
    putElements(context, args, reader);
    if (expireAtMs !== NO_EXPIRY) setKeyExpiry(context, args, expireAtMs);
    return;
  }
  reader.next();
  const { name } = reader;
  storeBytes(context, args, KEY, name.bytes, name.view, name.length, expireAtMs, name.offset);
}

function putElements(context: CommandContext, args: Args, reader: ElementReader): void {
  const { keyspace } = context;
  const { name, value } = reader;
  if (reader.record === RecordType.list) {
    const list = openValue(keyspace.lists, context, args, KEY, 0);
    if (listRun.length > 0)
      return list.load(listRun.bytes.subarray(0, listRun.length), reader.count);
    while (reader.next()) {
      list.seekEnd();
      list.insert(name.bytes, name.view, name.offset, name.length);
    }
  } else if (reader.record === RecordType.set) {
    const set = openValue(keyspace.sets, context, args, KEY, 0);
    if (elements.count > 0) return set.build();
    while (nextLive(context, reader)) {
      set.add(name.bytes, name.view, name.offset, name.length);
      if (reader.expireAt !== NO_EXPIRY) set.setExpiry(reader.expireAt);
    }
  } else if (reader.record === RecordType.hash) {
    const hash = openValue(keyspace.hashes, context, args, KEY, 0);
    if (elements.count > 0) return hash.build();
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
    if (elements.count > 0) return sortedSet.build(elements.scores);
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
