// Commands for the TTL of set members: SEXPIRE, STTL, SPERSIST and their variants, and SADDEX.
import { RecordType, type Ref } from "../../storage/keyspace.ts";
import type { SetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { EXPIRY_SYNTAX } from "../keys/expiry.ts";
import { MEMBER_KEYWORDS, parseTimedOptions } from "../element-expiry/element-options.ts";
import {
  changeExpiry,
  expiryRows,
  namesSyntax,
  putElements,
  type ExpiringFamily,
} from "../element-expiry/expiry-commands.ts";
import { addMember, openSet, openSetAt } from "./open-set.ts";

/** Describes sets to the shared code for expiring elements. */
export const EXPIRING_SETS: ExpiringFamily<SetValue> = {
  type: RecordType.set,
  poolOf: ({ sets }) => sets,
  letter: "s",
  title: "set",
  setter: { name: "saddex", words: MEMBER_KEYWORDS, sets: true, parts: 1 },
  nameAt: 0,
  row: {
    since: "8.12.0",
    complexity: "O(N) for N members given",
  },
};

export const setExpiryCommands: readonly DataCommand[] = defineCommands("set", [
  ...expiryRows(EXPIRING_SETS, 420),
  {
    ...EXPIRING_SETS.row,
    name: "saddex",
    id: 429,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW update"],
    summary:
      "Adds members with a TTL to a set, either all or none. Returns 1 if anything changed, or 0 " +
      "if not.",
    syntax:
      `key [condition=MNX|MXX] [expiration=${EXPIRY_SYNTAX} | KEEPTTL] ` +
      namesSyntax(EXPIRING_SETS),
    events: { class: "s", name: "sadd" },
    feed: "setsElements",
    replay: { kind: "expiryOption", optionsAt: 2, elementArgs: 1 },
    redisReplica: "resync",
    blind: false,
    memory: [],
    apply: saddex,
  },
]);

function saddex(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const options = parseTimedOptions(args, EXPIRING_SETS.setter, context);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  const set = openSet(context, args, reply);
  if (set === null) return;
  reply.integer(
    putElements(EXPIRING_SETS, context, args, set, options, putMember) === true ? 1 : 0,
  );
}

/**
 * Adds the member in an argument if it is missing, and sets its TTL. Returns true if either
 * changed.
 */
function putMember(set: SetValue, args: Args, index: number, expireAtMs: number): boolean {
  const isNew = addMember(set, args, index);
  return changeExpiry(set, expireAtMs) || isNew;
}

/** Adds the member of `SMOVE` to its destination, whose record is `ref`. */
export function addMovedMember(
  context: CommandContext,
  args: Args,
  ref: Ref,
  expireAtMs: number,
): void {
  const set = openSetAt(context, 0, args, 2, ref);
  const isNew = addMember(set, args, 3);
  changeExpiry(set, expireAtMs);
  if (isNew) context.events?.modified(2);
}
