// Changes of hashes whose fields may expire. No condition is left to a copy: it may still have
// fields that have expired here.
import { openValue } from "../../commands/arguments.ts";
import {
  type FieldOptions,
  FIRST_FIELD,
  parseExpireOptions,
  parseFieldExpiry,
  parseTimedOptions,
} from "../../commands/hashes/field-options.ts";
import { findField } from "../../commands/hashes/open-hash.ts";
import { invariant } from "../../base/invariant.ts";
import { KEEP_EXPIRY, NO_EXPIRY } from "../../keyspace/keyspace.ts";
import type { HashValue } from "../../keyspace/values.ts";
import type { Args } from "../../resp/args.ts";
import { EVENT } from "./change-format.ts";
import type { RuleKind } from "./rule-kinds.ts";
import type { WriteChanges } from "./write-changes.ts";

/** HGETDEL. */
export const takesFields: RuleKind = {
  tell(changes, args, event) {
    changes.begin(event, "HDEL", args).arguments(args, FIRST_FIELD);
    changes.out.end();
  },
};

/** The number that has come out; HSET takes away an expiry that the field keeps here. */
export const countsInField: RuleKind = {
  tell(changes, args, event) {
    const hash = openHash(changes, args);
    findField(hash, args, 2);
    const out = changes.begin(event, "HSET", args);
    out.argument(args, 2);
    out.range(hash.bytes, hash.view, hash.valueOffset, hash.valueLength);
    out.end();
    if (hash.expireAt !== NO_EXPIRY) tellExpiry(changes, args, [2], hash.expireAt);
  },
};

/** HEXPIRE and its forms. */
export function expiresFields(unitMs: number, isRelative: boolean): RuleKind {
  return {
    tell(changes, args) {
      const baseMs = isRelative ? changes.context.nowMs : 0;
      // At the very beginning of time is not never.
      const expireAtMs = Math.max(1, taken(parseFieldExpiry(args, 2, unitMs, baseMs, "")));
      tellTimed(changes, args, fieldsOf(taken(parseExpireOptions(args)), 1), expireAtMs);
    },
  };
}

/** HPERSIST has a part of the words of HGETEX. */
export const timesFields: RuleKind = {
  tell(changes, args) {
    const options = taken(parseTimedOptions(args, "hgetex", changes.context.nowMs));
    tellTimed(changes, args, fieldsOf(options, 1), options.expireAtMs);
  },
};

/** HSETEX, in commands that Redis 7.4 has. */
export const setsFields: RuleKind = {
  tell(changes, args, event) {
    const options = taken(parseTimedOptions(args, "hsetex", changes.context.nowMs));
    const { first, count, expireAtMs } = options;
    if (!isOver(expireAtMs, changes)) {
      changes.begin(event, "HSET", args).arguments(args, first, first + 2 * count);
      changes.out.end();
    }
    if (expireAtMs === KEEP_EXPIRY) tellKept(changes, args, fieldsOf(options, 2));
    else if (expireAtMs !== NO_EXPIRY) tellTimed(changes, args, fieldsOf(options, 2), expireAtMs);
  },
};

function taken<Parsed>(parsed: Parsed | string): Parsed {
  invariant(typeof parsed !== "string", "a command that has changed a hash had right arguments");
  return parsed;
}

/** By the keyspace's clock, as the commands judge it: in a cluster that follows that is at 0. */
function isOver(expireAtMs: number, { context }: WriteChanges): boolean {
  return expireAtMs > NO_EXPIRY && expireAtMs <= context.keyspace.nowMs;
}

/** The arguments that are fields. */
function fieldsOf({ first, count }: FieldOptions, step: number): number[] {
  return Array.from({ length: count }, (_, place) => first + place * step);
}

function openHash(changes: WriteChanges, args: Args): HashValue {
  const { context } = changes;
  return openValue(context.keyspace.hashes, context, args, 1, changes.peek(args));
}

/** Those of some fields that have got an expiry, or none; that have gone, if its time is over. */
function tellTimed(changes: WriteChanges, args: Args, named: number[], expireAtMs: number): void {
  const hash = openHash(changes, args);
  if (isOver(expireAtMs, changes)) {
    const out = changes.begin(EVENT.hdel, "HDEL", args);
    for (const index of named) if (!findField(hash, args, index)) out.argument(args, index);
    out.end();
    return;
  }
  const hasIt = (index: number): boolean =>
    findField(hash, args, index) && hash.expireAt === expireAtMs;
  tellExpiry(changes, args, named.filter(hasIt), expireAtMs);
}

/** The expiries that fields have kept. */
function tellKept(changes: WriteChanges, args: Args, named: number[]): void {
  const hash = openHash(changes, args);
  for (const index of named) {
    findField(hash, args, index);
    if (hash.expireAt !== NO_EXPIRY) tellExpiry(changes, args, [index], hash.expireAt);
  }
}

function tellExpiry(changes: WriteChanges, args: Args, fields: number[], expireAtMs: number): void {
  const { out } = changes;
  if (expireAtMs === NO_EXPIRY) changes.begin(EVENT.hpersist, "HPERSIST", args);
  else changes.begin(EVENT.hexpire, "HPEXPIREAT", args).text(`${expireAtMs}`);
  out.text("FIELDS");
  out.text(`${fields.length}`);
  for (const index of fields) out.argument(args, index);
  out.end();
}
