// Change feed rules for hashes, sets and sorted sets, whose elements can expire. The recorded
// commands are unconditional, because a target database may still have elements that have expired
// here.
import { invariant } from "../../base/invariant.ts";
import { openValue } from "../../commands/arguments.ts";
import { HGETEX, EXPIRING_HASHES } from "../../commands/hashes/hash-expiry.ts";
import { EXPIRING_SETS } from "../../commands/sets/set-expiry.ts";
import {
  type ElementOptions,
  FIRST_ELEMENT,
  parseElementExpiry,
  parseExpireOptions,
  parseTimedOptions,
} from "../../commands/element-expiry/element-options.ts";
import { findElement, type ExpiringFamily } from "../../commands/element-expiry/expiry-commands.ts";
import { KEEP_EXPIRY, NO_EXPIRY } from "../../storage/keyspace.ts";
import type { ExpiringValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import { EVENT } from "./change-format.ts";
import type { ChangeRuleKind } from "./rule-kinds.ts";
import type { WriteChanges } from "./write-changes.ts";

/** By type letter, the commands that set and remove elements. They are also the event names. */
const PUTS = { h: "hset", s: "sadd", z: "zadd" } as const;
const REMOVALS = { h: "hdel", s: "srem", z: "zrem" } as const;

/** Records `HGETDEL` as `HDEL`. */
export const getDeleteFields: ChangeRuleKind = {
  record(changes, args, event) {
    changes.begin(event, "HDEL", args).arguments(args, FIRST_ELEMENT);
    changes.out.end();
  },
};

/**
 * Records the result of an increment as `HSET`. That clears the field's TTL, so the TTL is recorded
 * too.
 */
export const incrementsField: ChangeRuleKind = {
  record(changes, args, event) {
    const hash = open(EXPIRING_HASHES, changes, args);
    findElement(hash, args, 2);
    const out = changes.begin(event, "HSET", args);
    out.argument(args, 2);
    out.range(hash.bytes, hash.view, hash.valueOffset, hash.valueLength);
    out.end();
    if (hash.expireAt !== NO_EXPIRY)
      recordExpiry(EXPIRING_HASHES, changes, args, [2], hash.expireAt);
  },
};

/** Returns the rule for `HEXPIRE` and its variants. */
export function expiresElements(
  family: ExpiringFamily,
  unitMs: number,
  isRelative: boolean,
): ChangeRuleKind {
  return {
    record(changes, args) {
      const baseMs = isRelative ? changes.context.nowMs : 0;
      // Use at least 1, because 0 would mean that the element has no TTL.
      const expireAtMs = Math.max(1, assertParsed(parseElementExpiry(args, 2, unitMs, baseMs, "")));
      const named = nameIndexesOf(
        assertParsed(parseExpireOptions(args, family.setter.words)),
        1,
        0,
      );
      recordTtlResult(family, changes, args, named, expireAtMs);
    },
  };
}

/**
 * Returns the rule for `HGETEX`, and for commands like `HPERSIST`, which have a subset of its
 * syntax.
 */
export function updatesElementTtls(family: ExpiringFamily): ChangeRuleKind {
  const form = { ...HGETEX, words: family.setter.words };
  return {
    record(changes, args) {
      const options = assertParsed(parseTimedOptions(args, form, changes.context));
      recordTtlResult(family, changes, args, nameIndexesOf(options, 1, 0), options.expireAtMs);
    },
  };
}

/**
 * Returns the rule for `HSETEX` and similar commands. `HSETEX` is recorded as commands of Redis
 * 7.4.
 */
export function setsElements(family: ExpiringFamily): ChangeRuleKind {
  const { letter, nameAt, setter } = family;
  return {
    record(changes, args, event) {
      const options = assertParsed(parseTimedOptions(args, setter, changes.context));
      const { first, count, expireAtMs } = options;
      const named = nameIndexesOf(options, setter.parts, nameAt);
      if (!hasPassed(expireAtMs, changes)) {
        const out = changes.begin(event, PUTS[letter].toUpperCase(), args);
        out.arguments(args, first, first + setter.parts * count);
        out.end();
      }
      // `HSET` clears TTLs, but `SADD` and `ZADD` keep them.
      const isHash = family === EXPIRING_HASHES;
      if (expireAtMs === KEEP_EXPIRY) {
        if (isHash) recordKeptTtls(changes, args, named);
      } else if (
        expireAtMs !== NO_EXPIRY ||
        (!isHash && open(family, changes, args).isExpiryEnabled)
      ) {
        recordTtlResult(family, changes, args, named, expireAtMs);
      }
    },
  };
}

/** The rule for `SMOVE`. */
export const movesMember: ChangeRuleKind = {
  before: (changes, args) => changes.countOf(args, 2),
  record(changes, args, event, before) {
    changes.begin(EVENT.srem, "SREM", args).argument(args, 3);
    changes.out.end();
    changes.recordRemoved(EVENT.del);
    receivesMember.record(changes, args, event, before);
  },
};

/** The rule for the destination of `SMOVE`, which may have had the member with a different TTL. */
export const receivesMember: ChangeRuleKind = {
  before: (changes, args) => changes.countOf(args, 2),
  record(changes, args, _event, before) {
    const target = open(EXPIRING_SETS, changes, args, 2);
    const isNew = target.count > before;
    if (isNew) {
      changes.begin(EVENT.sadd, "SADD", args, 2).argument(args, 3);
      changes.out.end();
    }
    if (!target.isExpiryEnabled || !changes.isWritten(args, 2)) return;
    findElement(target, args, 3);
    const { expireAt } = target;
    if (!isNew || expireAt !== NO_EXPIRY)
      recordExpiry(EXPIRING_SETS, changes, args, [3], expireAt, 2);
  },
};

function assertParsed<Parsed>(parsed: Parsed | string): Parsed {
  invariant(typeof parsed !== "string", "a command that has changed a value has valid arguments");
  return parsed;
}

/**
 * Whether an expiration time has passed by the keyspace's clock, which is the one that commands
 * use. That clock is at 0 on a standby cluster, which replicates from another cluster.
 */
function hasPassed(expireAtMs: number, { context }: WriteChanges): boolean {
  return expireAtMs > NO_EXPIRY && expireAtMs <= context.keyspace.nowMs;
}

/** Returns the indexes of the arguments that are field or member names. */
function nameIndexesOf({ first, count }: ElementOptions, step: number, nameAt: number): number[] {
  return Array.from({ length: count }, (_, place) => first + place * step + nameAt);
}

function open<Value extends ExpiringValue>(
  { poolOf }: ExpiringFamily<Value>,
  changes: WriteChanges,
  args: Args,
  key = 1,
): Value {
  const { context } = changes;
  return openValue(poolOf(context.keyspace), context, args, key, changes.peek(args, key));
}

/** Records which of the named elements got the given TTL, or were removed because it has passed. */
function recordTtlResult(
  family: ExpiringFamily,
  changes: WriteChanges,
  args: Args,
  named: number[],
  expireAtMs: number,
): void {
  const value = open(family, changes, args);
  if (hasPassed(expireAtMs, changes)) {
    const removal = REMOVALS[family.letter];
    const out = changes.begin(EVENT[removal], removal.toUpperCase(), args);
    for (const index of named) if (!findElement(value, args, index)) out.argument(args, index);
    out.end();
    return;
  }
  const hasIt = (index: number): boolean =>
    findElement(value, args, index) && value.expireAt === expireAtMs;
  recordExpiry(family, changes, args, named.filter(hasIt), expireAtMs);
}

/** Records the TTLs that the named fields kept because of `KEEPTTL`. */
function recordKeptTtls(changes: WriteChanges, args: Args, named: number[]): void {
  const hash = open(EXPIRING_HASHES, changes, args);
  for (const index of named) {
    findElement(hash, args, index);
    const { expireAt } = hash;
    if (expireAt !== NO_EXPIRY) recordExpiry(EXPIRING_HASHES, changes, args, [index], expireAt);
  }
}

function recordExpiry(
  { letter, setter }: ExpiringFamily,
  changes: WriteChanges,
  args: Args,
  named: number[],
  expireAtMs: number,
  key = 1,
): void {
  const isPersist = expireAtMs === NO_EXPIRY;
  const event = EVENT[`${letter}${isPersist ? "persist" : "expire"}`];
  const name = letter.toUpperCase() + (isPersist ? "PERSIST" : "PEXPIREAT");
  const out = changes.begin(event, name, args, key);
  if (!isPersist) out.text(`${expireAtMs}`);
  out.text(setter.words.keyword);
  out.text(`${named.length}`);
  for (const index of named) out.argument(args, index);
  out.end();
}
