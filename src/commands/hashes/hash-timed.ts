// Commands that read or set fields together with their expiry: HGETEX, HSETEX.
import { NO_EXPIRY } from "../../keyspace/keyspace.ts";
import type { HashValue } from "../../keyspace/values.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { type FieldOptions, IF_ALL_EXIST, parseTimedOptions } from "./field-options.ts";
import { expireField } from "./hash-expiry.ts";
import { findField, openHash, putField, replyFieldValue, setFieldExpiry } from "./open-hash.ts";

const TIMES =
  "EX seconds:integer | PX milliseconds:integer | EXAT unix-time-seconds:unix-time | " +
  "PXAT unix-time-milliseconds:unix-time";

/** Commands that read or set fields together with their expiry. */
export const hashTimedCommands: readonly DataCommand[] = defineCommands("hash", [
  {
    name: "hgetex",
    flags: ["write", "fast"],
    keyAccess: ["RW access update"],
    summary: "The values of fields, whose expiry is set or taken away.",
    syntax: `key [expiration=${TIMES} | PERSIST] FIELDS numfields:integer field [field ...]`,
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
      `key [condition=FNX|FXX] [expiration=${TIMES} | KEEPTTL] ` +
      "FIELDS numfields:integer field value [field value ...]",
    since: "8.0.0",
    complexity: "O(N) in the fields given",
    apply: hsetex,
  },
]);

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
  const isOver = expireAtMs > 0 && expireAtMs <= context.nowMs;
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
