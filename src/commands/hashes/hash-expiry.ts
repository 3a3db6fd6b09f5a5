// Commands for the TTL of hash fields: the HEXPIRE family, whose code is shared with sets and
// sorted sets, as well as HGETEX and HSETEX.
import { NO_EXPIRY, RecordType } from "../../storage/keyspace.ts";
import type { HashValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { EXPIRY_SYNTAX } from "../keys/expiry.ts";
import {
  FIELD_KEYWORDS,
  parseTimedOptions,
  type ExpiryCommandSpec,
} from "../element-expiry/element-options.ts";
import {
  changeExpiry,
  expireFound,
  expiryEventOf,
  expiryRows,
  namesSyntax,
  putElements,
  type ExpiringFamily,
} from "../element-expiry/expiry-commands.ts";
import { findField, openHash, putField, replyFieldValue } from "./open-hash.ts";

/** Describes hashes to the shared code for expiring elements. */
export const EXPIRING_HASHES: ExpiringFamily<HashValue> = {
  type: RecordType.hash,
  poolOf: ({ hashes }) => hashes,
  letter: "h",
  title: "hash",
  setter: { name: "hsetex", words: FIELD_KEYWORDS, sets: true, hasKeyCondition: true, parts: 2 },
  nameAt: 0,
  row: { since: "7.4.0", complexity: "O(N) for N fields given" },
};

/** The argument syntax of HGETEX. */
export const HGETEX: ExpiryCommandSpec = {
  name: "hgetex",
  words: FIELD_KEYWORDS,
  sets: false,
  parts: 1,
};

export const hashExpiryCommands: readonly DataCommand[] = defineCommands("hash", [
  ...expiryRows(EXPIRING_HASHES, 377),
  {
    name: "hgetex",
    id: 386,
    flags: ["write", "fast"],
    keyAccess: ["RW access update"],
    summary: "Returns the values of hash fields, and can set or remove their TTL.",
    syntax: `key [expiration=${EXPIRY_SYNTAX} | PERSIST] ${namesSyntax(EXPIRING_HASHES)}`,
    since: "8.0.0",
    complexity: "O(N) for N fields given",
    events: { class: "h", name: "hexpire" },
    feed: "updatesElementTtls",
    replay: { kind: "expiryOption", optionsAt: 2, elementArgs: 1 },
    redisReplica: "resync",
    blind: false,
    memory: ["returnsValue"],
    apply: hgetex,
  },
  {
    name: "hsetex",
    id: 387,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW update"],
    summary: "Sets hash fields and their TTL. Returns 1 if all fields were set, or 0 if none was.",
    syntax:
      "key [key-condition=NX|XX] [condition=FNX|FXX] " +
      `[expiration=${EXPIRY_SYNTAX} | KEEPTTL] ` +
      "FIELDS numfields:integer field value [field value ...]",
    since: "8.0.0",
    complexity: "O(N) for N fields given",
    events: { class: "h", name: "hset" },
    feed: "setsElements",
    replay: { kind: "expiryOption", optionsAt: 2, elementArgs: 2 },
    redisReplica: "resync",
    blind: false,
    memory: [],
    apply: hsetex,
  },
]);

function hgetex(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = openHash(context, args, reply);
  if (hash === null) return;
  const options = parseTimedOptions(args, HGETEX, context);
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
    if (expireAtMs !== NO_EXPIRY) expireFound(context, hash, expireAtMs);
    else if (!changeExpiry(hash, NO_EXPIRY)) continue;
    context.events?.addField(index);
  }
  context.events?.modified(
    1,
    expireAtMs === NO_EXPIRY ? "hpersist" : expiryEventOf(EXPIRING_HASHES, context, expireAtMs),
  );
}

function hsetex(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const options = parseTimedOptions(args, EXPIRING_HASHES.setter, context);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  const hash = openHash(context, args, reply);
  if (hash === null) return;
  const isSet = putElements(EXPIRING_HASHES, context, args, hash, options, putPair) !== null;
  reply.integer(isSet ? 1 : 0);
}

function putPair(hash: HashValue, args: Args, index: number, expireAtMs: number): boolean {
  putField(hash, args, index, index + 1, expireAtMs);
  return true;
}
