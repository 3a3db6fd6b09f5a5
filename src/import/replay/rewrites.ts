// Rewrites source commands before they are replayed: it defers their expiration times (see
// `deferred-expiries.ts`), and replaces the stream options that only a Redis replica accepts.
import type { DataCommand } from "../../commands/command.ts";
import { familyOf } from "../../commands/element-expiry/expiring-families.ts";
import { FOOTER_BYTES } from "../../commands/rdb/rdb-format.ts";
import { EXPIRY_MS_MAX, resolveExpiry } from "../../commands/keys/expiry.ts";
import type { TimeUnit } from "../../commands/rules.ts";
import { contentIid } from "../../commands/streams/content-iid.ts";
import { dataCommands } from "../../commands/table.ts";
import type { Args } from "../../resp/args.ts";
import type { CommandBuffer } from "../command-buffer.ts";
import { payloadOf } from "../files/payload.ts";
import type { CommandArg } from "../server-link.ts";
import { hasTimedFields, deferExpiry, withDeferredFields } from "./deferred-expiries.ts";

/** What has been seen of expiration times. It is stored in the journal, so the names are fixed. */
export interface ExpiryFlags {
  /** Whether any expiration time has been deferred. */
  hasExpiries: boolean;
  /** Whether any fields or members have expiration times. */
  hasTimedFields: boolean;
  /** Whether any TTLs were relative, as Redis before 7.0 sends them, and so expire too late. */
  hasLateExpiries: boolean;
}

/** Adds one replacement command to `out`. Returns false if the original is to be sent unchanged. */
export type CommandRewrite = (args: Args, out: CommandBuffer, flags: ExpiryFlags) => boolean;

const EX: TimeUnit = { ms: 1000, isRelative: true };
const PX: TimeUnit = { ms: 1, isRelative: true };
const EXAT: TimeUnit = { ms: 1000, isRelative: false };
const PXAT: TimeUnit = { ms: 1, isRelative: false };

/**
 * A script that adds an entry and records its IDMP producer, because XADD does not accept a
 * producer together with an explicit ID. ARGV has the producer, the name, the entry's argument
 * count, the entry and the trimming options.
 */
const ADD_NAMED = `local last = 3 + ARGV[3]
local id = redis.call('XADD', KEYS[1], unpack(ARGV, 4, last))
redis.call('XIDMPRECORD', KEYS[1], ARGV[1], ARGV[2], id)
if #ARGV > last + 1 then redis.call('XTRIM', KEYS[1], unpack(ARGV, last + 1)) end`;
/** The limit for Lua's `unpack`. A longer entry is added without its producer name. */
const SCRIPT_ARGS_MAX = 7_000;

/**
 * Returns the deferred time for an argument. An invalid number stays invalid, so Kvorum rejects it.
 */
function deferredTimeAt(args: Args, index: number, unit: TimeUnit, flags: ExpiryFlags): string {
  flags.hasExpiries = true;
  flags.hasLateExpiries ||= unit.isRelative;
  const timeMs = resolveExpiry(args, index, unit.ms, unit.isRelative ? Date.now() : 0);
  return String(deferExpiry(Math.max(1, Math.min(EXPIRY_MS_MAX, timeMs))));
}

function unitAt(args: Args, index: number): TimeUnit | null {
  if (args.is(index, "PXAT")) return PXAT;
  if (args.is(index, "EX")) return EX;
  if (args.is(index, "PX")) return PX;
  return args.is(index, "EXAT") ? EXAT : null;
}

function copy(args: Args, out: CommandBuffer, from: number, end: number): void {
  for (let at = from; at < end; at++) out.argument(args, at);
}

function argsBetween(args: Args, from: number, end: number = args.count): CommandArg[] {
  return Array.from({ length: Math.max(0, end - from) }, (_, at) => args.bytesAt(from + at));
}

function beginsElements(args: Args, index: number): boolean {
  return args.is(index, "FIELDS") || args.is(index, "MEMBERS");
}

/**
 * Returns the rewrite for a command that may have an expiration among its options, before or after
 * any fields or members.
 *
 * @param elementArgs The number of arguments of each field or member; 0 if the command has none.
 */
function withOption(firstOption: (args: Args) => number, elementArgs = 0): CommandRewrite {
  const hasElements = elementArgs > 0;
  return (args, out, flags) => {
    for (let at = firstOption(args); at + 1 < args.count; at++) {
      if (hasElements && beginsElements(args, at)) {
        at += 1 + elementArgs * Math.max(0, Math.floor(Number(args.text(at + 1))));
        continue;
      }
      const unit = unitAt(args, at);
      // Skip the operand of a condition such as IFEQ, because it could look like an option.
      if (unit === null && args.text(at).toUpperCase().startsWith("IF")) at++;
      if (unit === null) continue;
      flags.hasTimedFields ||= hasElements;
      copy(args, out.begin(args.count), 0, at);
      out.arg("PXAT").arg(deferredTimeAt(args, at + 1, unit, flags));
      copy(args, out, at + 2, args.count);
      return true;
    }
    return false;
  };
}

/** Drops conditions such as GT, because the source replicates the command only if they were met. */
function expire(unit: TimeUnit): CommandRewrite {
  return (args, out, flags) => {
    if (args.count < 3) return false;
    out
      .begin(3)
      .arg("PEXPIREAT")
      .argument(args, 1)
      .arg(deferredTimeAt(args, 2, unit, flags));
    return true;
  };
}

function expireElements(command: DataCommand, unit: TimeUnit): CommandRewrite {
  const write = `${familyOf(command).letter.toUpperCase()}PEXPIREAT`;
  return (args, out, flags) => {
    if (args.count < 3) return false;
    flags.hasTimedFields = true;
    out
      .begin(args.count)
      .arg(write)
      .argument(args, 1)
      .arg(deferredTimeAt(args, 2, unit, flags));
    copy(args, out, 3, args.count);
    return true;
  };
}

function setExpiring(unit: TimeUnit): CommandRewrite {
  return (args, out, flags) => {
    if (args.count !== 4) return false;
    out.begin(5).arg("SET").argument(args, 1).argument(args, 3);
    out.arg("PXAT").arg(deferredTimeAt(args, 2, unit, flags));
    return true;
  };
}

const restore: CommandRewrite = (args, out, flags) => {
  if (args.count < 4 || args.length(3) <= FOOTER_BYTES) return false;
  let isAbsolute = false;
  for (let at = 4; at < args.count; at++) isAbsolute ||= args.is(at, "ABSTTL");
  const time = args.is(2, "0") ? "0" : deferredTimeAt(args, 2, isAbsolute ? PXAT : PX, flags);
  let payload = args.bytesAt(3);
  const end = payload.length - FOOTER_BYTES;
  const version = args.view.getUint16(args.offset(3) + end, true);
  if (hasTimedFields(payload[0]!, version)) {
    flags.hasExpiries = flags.hasTimedFields = true;
    payload = withDeferredFields(payload.subarray(0, end), version) ?? payload;
  } else if (payload.subarray(end + 2).every((byte) => byte === 0)) {
    // Redis 8.10 replicates HIMPORT SET as a RESTORE without a checksum.
    payload = payloadOf(payload[0]!, payload.subarray(1, end), version);
  }
  out.add("RESTORE", args.bytesAt(1), time, payload, "ABSTTL", "REPLACE");
  return true;
};

/** The options of an XADD or XTRIM, as a source replicates them. */
interface StreamOptions {
  /** The trimming options, without those that have no effect because the source trims exactly. */
  readonly trimming: CommandArg[];
  /** The index of the IDMP or IDMPAUTO argument, or 0 if there is none. */
  readonly producerAt: number;
  /** The index of the first argument after the options. */
  readonly end: number;
}

/** Returns null if the command has no options, which is the common case. */
function streamOptionsOf(args: Args): StreamOptions | null {
  if (args.count < 3 || args.bytes[args.offset(2)]! <= 0x39) return null;
  const trimming: CommandArg[] = [];
  let [isApproximate, producerAt, at] = [false, 0, 2];
  for (let length = 1; at < args.count; at += length) {
    const isTrim = args.is(at, "MAXLEN") || args.is(at, "MINID");
    const isLimit = args.is(at, "LIMIT");
    const isRefPolicy = args.is(at, "DELREF") || args.is(at, "ACKED");
    isApproximate ||= isTrim && args.is(at + 1, "~");
    if (isTrim) length = args.is(at + 1, "~") || args.is(at + 1, "=") ? 3 : 2;
    else if (isLimit) length = 2;
    else if (args.is(at, "IDMPAUTO")) [producerAt, length] = [at, 2];
    else if (args.is(at, "IDMP")) [producerAt, length] = [at, 3];
    else if (isRefPolicy || args.is(at, "KEEPREF") || args.is(at, "NOMKSTREAM")) length = 1;
    else break;
    if (isTrim || isRefPolicy || (isLimit && isApproximate))
      trimming.push(...argsBetween(args, at, Math.min(args.count, at + length)));
  }
  return { trimming, producerAt, end: at };
}

/** Whether an XADD was a duplicate at the source, which added nothing and assigned no ID. */
export function isDuplicateXadd(args: Args): boolean {
  const { producerAt = 0, end = 0 } = streamOptionsOf(args) ?? {};
  return producerAt !== 0 && end < args.count && args.is(end, "*");
}

const trim: CommandRewrite = (args, out) => {
  const options = streamOptionsOf(args);
  if (options === null) return false;
  const { trimming, producerAt, end } = options;
  const entry = argsBetween(args, end);
  if (producerAt === 0 || entry.length === 0 || entry.length > SCRIPT_ARGS_MAX) {
    out.addArgs([...argsBetween(args, 0, 2), ...trimming, ...entry]);
    return true;
  }
  const name = args.is(producerAt, "IDMP")
    ? args.bytesAt(producerAt + 2)
    : contentIid(args, end + 1);
  const head = ["EVAL", ADD_NAMED, "1", args.bytesAt(1), args.bytesAt(producerAt + 1), name];
  out.addArgs([...head, String(entry.length), ...entry, ...trimming]);
  return true;
};

function rewriteOf(command: DataCommand): CommandRewrite | null {
  const { replay = "unchanged" } = command;
  if (replay === "unchanged") return null;
  if (replay === "restores") return restore;
  if (replay === "trims") return trim;
  if (replay === "expiryOptionAfterPairs")
    return withOption((args) => 2 + 2 * Math.max(0, Number(args.text(1))));
  switch (replay.kind) {
    case "expiryOption":
      return withOption(() => replay.optionsAt, replay.elementArgs);
    case "expiresKey":
      return expire(replay.unit);
    case "expiresElements":
      return expireElements(command, replay.unit);
    case "setsExpiring":
      return setExpiring(replay.unit);
  }
}

/** The rewrites by lowercase command name. Null if the command is replayed unchanged. */
export const rewrites: ReadonlyMap<string, CommandRewrite | null> = new Map([
  ...dataCommands.map((command) => [command.name, rewriteOf(command)] as const),
  ["restore-asking", restore],
]);

/** Returns the deferred expiration time of a SET in Unix ms, 0 for none, or null for KEEPTTL. */
export function expiryOfSet(args: Args, flags: ExpiryFlags): number | null {
  for (let at = 3; at < args.count; at++) {
    if (args.is(at, "KEEPTTL")) return null;
    const unit = at + 1 < args.count ? unitAt(args, at) : null;
    if (unit !== null) return Number(deferredTimeAt(args, at + 1, unit, flags));
  }
  return 0;
}
