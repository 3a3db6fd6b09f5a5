// Commands on the expiry of fields: HEXPIRE and HTTL with their forms, HPERSIST, HGETEX, HSETEX.
import { NO_EXPIRY } from "../../keyspace/keyspace.ts";
import type { HashValue } from "../../keyspace/values.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { type DataRow, defineCommands } from "../define.ts";
import { allowsExpiry, EXPIRY_SYNTAX } from "../keys/expiry.ts";
import {
  announceFields,
  type FieldOptions,
  FIRST_FIELD,
  IF_ALL_EXIST,
  parseExpireOptions,
  parseFieldExpiry,
  parseTimedOptions,
} from "./field-options.ts";
import {
  findField,
  openHash,
  putField,
  readHash,
  replyFieldValue,
  setFieldExpiry,
} from "./open-hash.ts";

/** What is replied for a field. */
const NO_FIELD = -2;
const NO_EXPIRY_SET = -1;
const CONDITION_NOT_MET = 0;
const DONE = 1;
const EXPIRED_AT_ONCE = 2;

const FIELDS = "FIELDS numfields:integer field [field ...]";

export const hashExpiryCommands: readonly DataCommand[] = defineCommands("hash", [
  expireCommand("hexpire", 1000, true),
  expireCommand("hpexpire", 1, true),
  expireCommand("hexpireat", 1000, false),
  expireCommand("hpexpireat", 1, false),
  ttlCommand("httl", 1000, true),
  ttlCommand("hpttl", 1, true),
  ttlCommand("hexpiretime", 1000, false),
  ttlCommand("hpexpiretime", 1, false),
  {
    name: "hpersist",
    flags: ["write", "fast"],
    keyAccess: ["RW update"],
    summary: "Takes away the expiry of fields: 1 for each that had one, -1 if not, -2 if missing.",
    syntax: `key ${FIELDS}`,
    since: "7.4.0",
    complexity: "O(N) in the fields given",
    apply: hpersist,
  },
  {
    name: "hgetex",
    flags: ["write", "fast"],
    keyAccess: ["RW access update"],
    summary: "The values of fields, whose expiry is set or taken away.",
    syntax: `key [expiration=${EXPIRY_SYNTAX} | PERSIST] ${FIELDS}`,
    since: "8.0.0",
    complexity: "O(N) in the fields given",
    apply: hgetex,
  },
  {
    name: "hsetex",
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW update"],
    summary: "Sets fields of a hash with an expiry, all or none: 1 if they were set, else 0.",
    syntax:
      `key [condition=FNX|FXX] [expiration=${EXPIRY_SYNTAX} | KEEPTTL] ` +
      "FIELDS numfields:integer field value [field value ...]",
    since: "8.0.0",
    complexity: "O(N) in the fields given",
    apply: hsetex,
  },
]);

function expireCommand(name: string, unitMs: number, isRelative: boolean): DataRow {
  const unit = unitMs === 1 ? "milliseconds" : "seconds";
  const time = isRelative ? `${unit}:integer` : `unix-time-${unit}:unix-time`;
  return {
    name,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW update"],
    summary: isRelative
      ? `Lets fields of a hash expire after some ${unit}.`
      : `Lets fields of a hash expire at a Unix time in ${unit}.`,
    syntax: `key ${time} [condition=NX|XX|GT|LT] ${FIELDS}`,
    since: "7.4.0",
    complexity: "O(N) in the fields given",
    apply: (context, args, reply) => hexpire(context, args, reply, name, unitMs, isRelative),
  };
}

function ttlCommand(name: string, unitMs: number, isRelative: boolean): DataRow {
  const unit = unitMs === 1 ? "milliseconds" : "seconds";
  return {
    name,
    flags: ["readonly", "fast"],
    summary: isRelative
      ? `Time that fields have left, in ${unit}; -1 without expiry, -2 without field.`
      : `Unix time in ${unit} at which fields expire; -1 without expiry, -2 without field.`,
    syntax: `key ${FIELDS}`,
    since: "7.4.0",
    complexity: "O(N) in the fields given",
    apply: (context, args, reply) => {
      httl(context, args, reply, unitMs, isRelative ? context.nowMs : 0);
    },
  };
}

function hexpire(
  context: CommandContext,
  args: Args,
  reply: Reply,
  name: string,
  unitMs: number,
  isRelative: boolean,
): void {
  const hash = openHash(context, args, reply);
  if (hash === null) return;
  const baseMs = isRelative ? context.nowMs : 0;
  const expireAt = parseFieldExpiry(args, 2, unitMs, baseMs, name);
  if (typeof expireAt === "string") {
    reply.error(expireAt);
    return;
  }
  const options = parseExpireOptions(args);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  const { first, count, condition } = options;
  reply.array(count);
  for (let index = first; index < first + count; index++) {
    if (!findField(hash, args, index)) reply.integer(NO_FIELD);
    else if (!allowsExpiry(condition, hash.expireAt, expireAt)) reply.integer(CONDITION_NOT_MET);
    else reply.integer(expireField(context, hash, args, index, expireAt) ? DONE : EXPIRED_AT_ONCE);
  }
}

/**
 * Gives the current field, named by an argument, an expiry; or removes it, and says false, when
 * that time has come.
 */
function expireField(
  context: CommandContext,
  hash: HashValue,
  args: Args,
  index: number,
  expireAtMs: number,
): boolean {
  if (expireAtMs <= context.keyspace.nowMs) {
    hash.remove();
    return false;
  }
  setFieldExpiry(hash, args, index, expireAtMs);
  return true;
}

function httl(
  context: CommandContext,
  args: Args,
  reply: Reply,
  unitMs: number,
  baseMs: number,
): void {
  const hash = readHash(context, args, reply);
  if (hash === null || !announceFields(args, reply)) return;
  for (let index = FIRST_FIELD; index < args.count; index++) {
    if (!findField(hash, args, index)) reply.integer(NO_FIELD);
    else if (hash.expireAt === NO_EXPIRY) reply.integer(NO_EXPIRY_SET);
    else reply.integer(Math.ceil((hash.expireAt - baseMs) / unitMs));
  }
}

function hpersist(context: CommandContext, args: Args, reply: Reply): void {
  const hash = openHash(context, args, reply);
  if (hash === null || !announceFields(args, reply)) return;
  for (let index = FIRST_FIELD; index < args.count; index++) {
    if (!findField(hash, args, index)) reply.integer(NO_FIELD);
    else if (hash.expireAt === NO_EXPIRY) reply.integer(NO_EXPIRY_SET);
    else {
      setFieldExpiry(hash, args, index, NO_EXPIRY);
      reply.integer(DONE);
    }
  }
}

function hgetex(context: CommandContext, args: Args, reply: Reply): void {
  const hash = openHash(context, args, reply);
  if (hash === null) return;
  const options = parseTimedOptions(args, "hgetex", context.nowMs);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  const { first, count, hasExpiry, expireAtMs } = options;
  reply.array(count);
  for (let index = first; index < first + count; index++) {
    if (!findField(hash, args, index)) {
      reply.nil();
      continue;
    }
    replyFieldValue(hash, reply);
    if (!hasExpiry) continue;
    if (expireAtMs !== NO_EXPIRY) expireField(context, hash, args, index, expireAtMs);
    else if (hash.expireAt !== NO_EXPIRY) setFieldExpiry(hash, args, index, NO_EXPIRY);
  }
}

function hsetex(context: CommandContext, args: Args, reply: Reply): void {
  const options = parseTimedOptions(args, "hsetex", context.nowMs);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  const hash = openHash(context, args, reply);
  if (hash === null) return;
  if (!meetsCondition(hash, args, options)) {
    reply.integer(0);
    return;
  }
  const { first, count, expireAtMs } = options;
  // A time that has passed: what is set would be gone at once.
  const isOver = expireAtMs > 0 && expireAtMs <= context.keyspace.nowMs;
  for (let index = first; index < first + count * 2; index += 2) {
    if (!isOver) putField(hash, args, index, index + 1, expireAtMs);
    else if (findField(hash, args, index)) hash.remove();
  }
  reply.integer(1);
}

function meetsCondition(hash: HashValue, args: Args, options: FieldOptions): boolean {
  const { first, count, condition } = options;
  if (condition === 0) return true;
  const wanted = condition === IF_ALL_EXIST;
  for (let index = first; index < first + count * 2; index += 2) {
    if (findField(hash, args, index) !== wanted) return false;
  }
  return true;
}
