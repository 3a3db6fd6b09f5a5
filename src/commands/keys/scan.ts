// The commands that iterate over a database: SCAN and KEYS.
import { SLOT_COUNT } from "../../base/slot.ts";
import { type KeySpan, NO_EXPIRY, type Ref, type ScanPosition } from "../../storage/keyspace.ts";
import type { Keyspace } from "../../storage/keyspace-interface.ts";
import { ALL_SLOTS_TXN_LOCK } from "../../storage/ownership.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, replyKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { BAD_CURSOR, NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { globMatches, isMatchAll } from "../glob.ts";
import { SCAN_WORK_MAX, longKeys, patternWorkOf } from "../long-reads.ts";
import {
  commandSupports,
  entrySupports,
  LATEST_SEMANTICS,
  UPGRADE_REQUIRED,
} from "../../base/features.ts";
import { TYPE_NAMES } from "./keys.ts";
import { USAGE_SAMPLES } from "./object.ts";
import { HASH_RANGE, decodeScanCursor } from "../../base/scan-cursor.ts";

const DEFAULT_COUNT = 10;
const UINT64_MAX: bigint = 2n ** 64n - 1n;
/**
 * A longer cursor is rejected without parsing. A 64-bit number has 20 digits, and the rest allows
 * for leading zeros.
 */
const CURSOR_BYTES_MAX = 64;
/** A cursor with up to this many digits is always exact as a number. */
const SAFE_DIGITS = 15;
/**
 * The type filter that matches all keys. Other values are record types, or -1 for an unknown type
 * name.
 */
const ANY_TYPE = 0;
const REFS_KEPT_MAX = 65536;
/** Matching this many bytes of a key against a pattern counts as one key of work. */
const KEY_BYTES = 1024;

export const scanCommands: readonly DataCommand[] = defineCommands("generic", [
  {
    name: "keys",
    id: 120,
    flags: ["readonly"],
    tips: ["request_policy:all_shards", "nondeterministic_output_order"],
    categories: ["dangerous"],
    summary: "Returns every key that matches a glob pattern. Use SCAN to get them in batches.",
    syntax: "pattern:pattern",
    since: "1.0.0",
    complexity: "O(N) for N keys in the database",
    crossShard: "listsKeys",
    apply: keys,
    long: longKeys,
  },
  {
    name: "scan",
    id: 121,
    flags: ["readonly"],
    tips: ["nondeterministic_output", "request_policy:special"],
    summary:
      "Iterates over the selected database with a cursor, returning one batch of keys per call.",
    syntax:
      "cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [TYPE type] [WITHTYPE] " +
      "[WITHUSAGE]",
    since: "2.8.0",
    complexity: "O(1) per call with the default COUNT, O(N) for a full iteration",
    crossShard: "scansKeys",
    apply: scan,
    spanOf,
  },
]);

/** One pass over keys, with its filters. All commands reuse a single instance. */
class KeyWalk {
  readonly position: ScanPosition = { slot: 0, hash: 0, endSlot: SLOT_COUNT };
  refs: Uint32Array = new Uint32Array(64);
  found = 0;
  /** The number of keys that may still be examined. */
  budget = 0;
  type = ANY_TYPE;
  /** Whether the reply has each key's type after its name. */
  withType = false;
  /** Whether the same string continues with the key's size and TTL. */
  withUsage = false;
  /** The index of the pattern argument, or 0 if there is none. */
  patternIndex = 0;
  #args: Args | null = null;
  #keyspace: Keyspace | null = null;

  readonly #visit = (ref: Ref): boolean => {
    const keyspace = this.#keyspace!;
    const length = this.patternIndex === 0 ? 0 : keyspace.keyLengthOf(ref);
    if (this.#passes(ref, length, keyspace, this.#args!)) this.#add(ref);
    this.budget -= matchCostOf(length);
    return this.budget > 0;
  };

  reset(slot: number, hash: number, budget: number): void {
    this.position.slot = slot;
    this.position.hash = hash;
    this.position.endSlot = SLOT_COUNT;
    this.budget = budget;
    this.found = 0;
    this.type = ANY_TYPE;
    this.withType = this.withUsage = false;
    this.patternIndex = 0;
  }

  /** Uses an argument as the pattern. A single `*` counts as no pattern. */
  setPattern(args: Args, index: number): void {
    const all = isMatchAll(args.bytes, args.offset(index), args.length(index));
    this.patternIndex = all ? 0 : index;
  }

  run(context: CommandContext, args: Args, skipsCorrupt = false): void {
    this.#args = args;
    this.#keyspace = context.keyspace;
    context.keyspace.walk(context.database, this.position, this.#visit, skipsCorrupt);
    this.#args = null;
    this.#keyspace = null;
  }

  /** Replies with the keys that were found, and releases the list if it has grown large. */
  replyKeys({ keyspace, nowMs }: CommandContext, reply: ReplyWriter): void {
    reply.array(this.withType ? 2 * this.found : this.found);
    for (let index = 0; index < this.found; index++) {
      const ref = this.refs[index]!;
      replyKey(keyspace, ref, reply);
      if (!this.withType) continue;
      const type = TYPE_NAMES[keyspace.typeOf(ref)]!;
      reply.bulkText(this.withUsage ? `${type} ${usageOf(keyspace, ref, nowMs)}` : type);
    }
    if (this.refs.length > REFS_KEPT_MAX) this.refs = new Uint32Array(64);
  }

  #passes(ref: Ref, length: number, keyspace: Keyspace, args: Args): boolean {
    if (this.type !== ANY_TYPE && keyspace.typeOf(ref) !== this.type) return false;
    if (this.patternIndex === 0) return true;
    const [at, size] = [args.offset(this.patternIndex), args.length(this.patternIndex)];
    const keyAt = keyspace.keyOffsetOf(ref);
    return globMatches(args.bytes, at, size, keyspace.bytesOf(ref), keyAt, length);
  }

  #add(ref: Ref): void {
    if (this.found === this.refs.length) {
      const larger = new Uint32Array(this.found * 2);
      larger.set(this.refs);
      this.refs = larger;
    }
    this.refs[this.found++] = ref;
  }
}

const walk: KeyWalk = new KeyWalk();

/** Returns what `MEMORY USAGE` and `PTTL` would, but does not load a value that is on disk. */
function usageOf(keyspace: Keyspace, ref: Ref, nowMs: number): string {
  const atMs = keyspace.expireAtOf(ref);
  const ttlMs = atMs === NO_EXPIRY ? -1 : Math.max(0, atMs - nowMs);
  return `${keyspace.bytesOfKey(ref, USAGE_SAMPLES, true)} ${ttlMs}`;
}

/** Runs `KEYS` with the pattern in argument 1. */
export function keys(context: CommandContext, args: Args, reply: ReplyWriter): void {
  walk.reset(0, 0, Infinity);
  walk.setPattern(args, 1);
  walk.run(context, args);
  walk.replyKeys(context, reply);
}

/**
 * Configures the shared walk from the arguments of `SCAN`. Returns an error message, or undefined
 * on success.
 */
function beginScan(args: Args, allowsWithType = true): string | undefined {
  const cursor = parseCursor(args, 1);
  if (Number.isNaN(cursor)) return BAD_CURSOR;
  const { position } = decodeScanCursor(cursor);
  const slot = Math.min(SLOT_COUNT, Math.floor(position / HASH_RANGE));
  walk.reset(slot, slot === SLOT_COUNT ? 0 : position % HASH_RANGE, DEFAULT_COUNT);
  const error = parseScanOptions(args, allowsWithType);
  const patternWork = walk.patternIndex === 0 ? 1 : patternWorkOf(args.length(walk.patternIndex));
  // SCAN does not yield to other commands, so its work is capped regardless of COUNT.
  walk.budget = Math.min(walk.budget, Math.ceil(SCAN_WORK_MAX / patternWork));
  return error;
}

/** A long key counts as several keys, because the pattern is compared with each of its bytes. */
function matchCostOf(keyLength: number): number {
  return ((keyLength / KEY_BYTES) | 0) + 1;
}

/** Returns the budget of a `SCAN` call and what a key costs of it, or an error message. */
export function scanBudgetOf(
  args: Args,
): { readonly budget: number; readonly costOf: (keyLength: number) => number } | string {
  const error = beginScan(args);
  return error ?? { budget: walk.budget, costOf: walk.patternIndex === 0 ? () => 1 : matchCostOf };
}

/** Whether a `SCAN` call is valid and has a string after each key, which starts with its type. */
export function isScanWithType(args: Args): boolean {
  return beginScan(args) === undefined && walk.withType;
}

/** Whether a `SCAN` call is valid and has the option `WITHUSAGE`. */
export function isScanWithUsage(args: Args): boolean {
  return beginScan(args) === undefined && walk.withUsage;
}

/** Returns the index of the pattern of a `SCAN` call, or 0 if it has none or is invalid. */
export function scanPatternAt(args: Args): number {
  return beginScan(args) === undefined ? walk.patternIndex : 0;
}

/** Returns the slot at which a `SCAN` call starts, or `SLOT_COUNT` if it reads no keys. */
export function scanSlotOf(args: Args): number {
  return spanOf(args)?.slot ?? SLOT_COUNT;
}

function spanOf(args: Args): KeySpan | null {
  // Include one more key, because its position is the cursor in the reply.
  if (beginScan(args) !== undefined) return null;
  return { slot: walk.position.slot, hash: walk.position.hash, keys: walk.budget + 1 };
}

/**
 * A new option is rejected while a member may run an earlier release. That member would
 * store a different reply for an entry, and would take types for keys when it merges pages.
 */
function supports(
  { index, semantics, cluster }: CommandContext,
  option: "scanWithType" | "scanWithUsage",
): boolean {
  const version = index > 0 ? semantics : (cluster?.semantics ?? LATEST_SEMANTICS);
  return entrySupports(version, option);
}

/** In log entries of release 0.1.0, a cursor has only digits. COMPAT(data 0.1.0) */
export function isLegacyBadCursor(context: CommandContext, args: Args, index: number): boolean {
  return !commandSupports(context, "limitedWork") && /\D/.test(args.text(index));
}

function scan(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const error = isLegacyBadCursor(context, args, 1)
    ? BAD_CURSOR
    : beginScan(args, supports(context, "scanWithType"));
  if (error !== undefined) return reply.error(error);
  if (walk.withUsage && !supports(context, "scanWithUsage"))
    return reply.error(context.index > 0 ? SYNTAX_ERROR : UPGRADE_REQUIRED);
  const { position } = walk;
  const { ownership } = context.keyspace;
  // A page ends before a locked slot, so that the slot gate need only check the cursor's slot. A
  // logged scan runs without locks, and under a lock of all slots, only its owner can scan.
  if (context.index === 0 && ownership.lockOf(ALL_SLOTS_TXN_LOCK) === undefined)
    position.endSlot = ownership.lockedAfter(position.slot);
  if (position.slot < SLOT_COUNT) walk.run(context, args, true);
  const ended = position.slot >= SLOT_COUNT;
  reply.array(2);
  reply.bulkText(ended ? "0" : String(position.slot * HASH_RANGE + position.hash));
  walk.replyKeys(context, reply);
}

/**
 * Parses the options from argument 2 on into the shared walk. Returns an error message, or
 * undefined on success.
 */
function parseScanOptions(args: Args, allowsWithType: boolean): string | undefined {
  for (let index = 2; index < args.count; index++) {
    const isUsage = args.is(index, "WITHUSAGE");
    if (allowsWithType && (isUsage || args.is(index, "WITHTYPE"))) {
      walk.withType = true;
      walk.withUsage ||= isUsage;
      continue;
    }
    if (index + 1 === args.count) return SYNTAX_ERROR;
    if (args.is(index, "COUNT")) {
      const count = integerArgument(args, ++index);
      if (Number.isNaN(count)) return NOT_AN_INTEGER;
      if (count < 1) return SYNTAX_ERROR;
      walk.budget = count;
    } else if (args.is(index, "MATCH")) {
      walk.setPattern(args, ++index);
    } else if (args.is(index, "TYPE")) {
      walk.type = typeArgument(args, ++index);
    } else {
      return SYNTAX_ERROR;
    }
  }
  return undefined;
}

const TYPE_KEYWORDS: readonly string[] = TYPE_NAMES.map((name) => name.toUpperCase());

function typeArgument(args: Args, index: number): number {
  for (let type = 1; type < TYPE_KEYWORDS.length; type++) {
    if (args.is(index, TYPE_KEYWORDS[type]!)) return type;
  }
  return -1;
}

/**
 * The bytes `+` and `-`. Redis parses cursors as C does, so a negative cursor counts back from
 * 2^64.
 */
const SIGNS: ReadonlySet<number> = new Set([0x2b, 0x2d]);

function signedCursor(text: string): number {
  const digits = text.slice(1);
  if (digits.length > CURSOR_BYTES_MAX || !/^\d+$/.test(digits)) return NaN;
  const exact = BigInt(digits);
  if (exact > UINT64_MAX) return NaN;
  return Number(text.startsWith("-") ? BigInt.asUintN(64, -exact) : exact);
}

/**
 * Parses a cursor, which is an unsigned 64-bit decimal number. As in Redis, an empty string means
 * 0.
 *
 * @returns The number, rounded beyond 2^53 (no scan returns such a cursor), or NaN if it is
 *   invalid.
 */
export function parseCursor(args: Args, index: number): number {
  const offset = args.offset(index);
  // As in Redis, a zero byte ends the number.
  let length = 0;
  while (length < args.length(index) && args.bytes[offset + length] !== 0) length++;
  if (length > 1 && SIGNS.has(args.bytes[offset]!)) {
    return signedCursor(args.text(index).slice(0, length));
  }
  if (length > CURSOR_BYTES_MAX) return NaN;
  let value = 0;
  for (let at = offset; at < offset + length; at++) {
    const byte = args.bytes[at]!;
    if (byte < 0x30 || byte > 0x39) return NaN;
    value = value * 10 + (byte - 0x30);
  }
  if (length <= SAFE_DIGITS) return value;
  const exact = BigInt(args.text(index).slice(0, length));
  return exact > UINT64_MAX ? NaN : Number(exact);
}
