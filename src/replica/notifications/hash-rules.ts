// The keyspace notification rules for hash commands, including the fields that each event lists. As
// in Redis, a field that is named twice is listed once for each time that it is affected.
import { HGETEX, EXPIRING_HASHES } from "../../commands/hashes/hash-expiry.ts";
import { allowsExpiry } from "../../commands/keys/expiry.ts";
import {
  FIELD_KEYWORDS,
  FIRST_ELEMENT,
  parseElementExpiry,
  parseExpireOptions,
  parseTimedOptions,
} from "../../commands/element-expiry/element-options.ts";
import { findElement } from "../../commands/element-expiry/expiry-commands.ts";
import { NO_EXPIRY, RecordType } from "../../storage/keyspace.ts";
import { at, changes, type EventRule, hasChanged, updatesElementTtls } from "./rule-kinds.ts";
import type { FindFields } from "./observed-fields.ts";
import { elements, openTimed, type ObservedKey } from "./observed-key.ts";

/** Stands for the expiration time of a field that does not exist. */
const MISSING = -Infinity;

/** Maps a field's expiration time before a command to the one after it. Null means unaffected. */
type FieldTransition = (expireAt: number) => number | null;

const removal: FieldTransition = () => MISSING;
const persistence: FieldTransition = (expireAt) => (expireAt === NO_EXPIRY ? null : NO_EXPIRY);

function expiry({ context }: ObservedKey, atMs: number, condition = 0): FieldTransition {
  const after = atMs > context.keyspace.nowMs ? atMs : MISSING;
  return (expireAt) => (allowsExpiry(condition, expireAt, atMs) ? after : null);
}

function indexes(first: number, count: number, step = 1): number[] {
  return Array.from({ length: count }, (_, place) => first + place * step);
}

/** Returns the argument indexes of those fields that `step` affects. */
function touched(key: ObservedKey, first: number, count: number, step: FieldTransition): number[] {
  if (key.was !== "live" || key.type !== RecordType.hash) return [];
  const { args } = key;
  const hash = openTimed(key.context.keyspace, key.database, args, key.index)!;
  const changed = new Map<string, number>();
  return indexes(first, count).filter((index) => {
    const name = Buffer.from(args.bytesAt(index)).toString("latin1");
    const before = changed.get(name) ?? (findElement(hash, args, index) ? hash.expireAt : MISSING);
    const after = before === MISSING ? null : step(before);
    if (after !== null) changed.set(name, after);
    return after !== null;
  });
}

/** Finds the affected fields of a command whose arguments from index `first` on are all fields. */
function fieldsFrom(first: number, step: FieldTransition): FindFields {
  return (key) => touched(key, first, key.args.count - first, step);
}

function changesFields(name: string, fields: FindFields): EventRule {
  return { ...changes("h", name), fields };
}

/** The rule for commands whose arguments after the key are fields and their values. */
export const setsPairs: EventRule = changesFields("hset", ({ args }) =>
  indexes(2, (args.count - 2) >> 1, 2),
);

/** Returns the rule for `HEXPIRE` or one of its variants. */
export function expiresFields(unitMs: number, isRelative: boolean): EventRule {
  const fields: FindFields = (key) => {
    const atMs = parseElementExpiry(key.args, 2, unitMs, isRelative ? key.context.nowMs : 0, "");
    const options = parseExpireOptions(key.args, FIELD_KEYWORDS);
    if (typeof atMs === "string" || typeof options === "string") return [];
    return touched(key, options.first, options.count, expiry(key, atMs, options.condition));
  };
  return { ...updatesElementTtls("h", "hexpire"), fields };
}

/** The rule for `HGETEX`. */
export const getsFields: EventRule = {
  name: "hexpire",
  keys: at(1, elements),
  fields(key) {
    const options = parseTimedOptions(key.args, HGETEX, key.context);
    if (typeof options === "string" || !options.hasExpiry) return [];
    const { first, count, expireAtMs: atMs } = options;
    return touched(key, first, count, atMs === NO_EXPIRY ? persistence : expiry(key, atMs));
  },
  emit(events, [key], hasWritten, args) {
    const options = parseTimedOptions(args, HGETEX, key!.context);
    if (typeof options === "string" || !hasChanged(key!, hasWritten)) return;
    const name = options.expireAtMs === NO_EXPIRY ? "hpersist" : "hexpire";
    events.emitWrite(key!, "h", key!.growth < 0 ? "hdel" : name);
  },
};

/**
 * The rule for `HSETEX`. Fields are set, and may get a TTL, or be deleted if it has already passed.
 */
export const setsFields: EventRule = {
  name: "hset",
  keys: at(1),
  fields({ args, context }) {
    const options = parseTimedOptions(args, EXPIRING_HASHES.setter, context);
    return typeof options === "string" ? [] : indexes(options.first, options.count, 2);
  },
  emit(events, [key], hasWritten, args) {
    const { context } = key!;
    const options = parseTimedOptions(args, EXPIRING_HASHES.setter, context);
    if (typeof options === "string" || !hasChanged(key!, hasWritten)) return;
    events.emitIfSwept(key!);
    events.emitIfNew(key!);
    events.emit(key!, "h", "hset");
    if (options.expireAtMs <= NO_EXPIRY) return;
    events.emitWrite(key!, "h", options.expireAtMs > context.keyspace.nowMs ? "hexpire" : "hdel");
  },
};

/** Returns the rule for a command that changes the field after its key. */
export function changesField(name: string): EventRule {
  return changesFields(name, () => [2]);
}

/** Returns the rule for a command that removes the fields from argument `first` on. */
export function removesFields(first: number): EventRule {
  return changesFields("hdel", fieldsFrom(first, removal));
}

/** The rule for `HPERSIST`. */
export const persistsFields: EventRule = changesFields(
  "hpersist",
  fieldsFrom(FIRST_ELEMENT, persistence),
);
