// Kvorum-specific commands for the TTL of sorted set members: ZEXPIRE, ZTTL, ZPERSIST and their
// variants, and ZADDEX.
import { RecordType } from "../../storage/keyspace.ts";
import type { SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_A_FLOAT } from "../errors.ts";
import { EXPIRY_SYNTAX } from "../keys/expiry.ts";
import { MEMBER_KEYWORDS, parseTimedOptions } from "../element-expiry/element-options.ts";
import {
  changeExpiry,
  expiryRows,
  putElements,
  type ExpiringFamily,
} from "../element-expiry/expiry-commands.ts";
import { editSortedSet, findMember } from "./open-sorted-set.ts";
import { scoreArgument } from "./scores.ts";

/** Describes sorted sets to the shared code for expiring elements. */
export const EXPIRING_SORTED_SETS: ExpiringFamily<SortedSetValue> = {
  type: RecordType.zset,
  poolOf: ({ sortedSets }) => sortedSets,
  letter: "z",
  title: "sorted set",
  setter: { name: "zaddex", words: MEMBER_KEYWORDS, sets: true, parts: 2 },
  nameAt: 1,
  row: {
    since: "0.3.0",
    complexity: "O(log N) per member, with N members in the set",
  },
};

export const memberExpiryCommands: readonly DataCommand[] = defineCommands("sorted-set", [
  ...expiryRows(EXPIRING_SORTED_SETS, 486),
  {
    ...EXPIRING_SORTED_SETS.row,
    name: "zaddex",
    id: 495,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW update"],
    summary:
      "Sets the scores and TTL of members, either all or none. Returns 1 if anything changed, or " +
      "0 if not.",
    syntax:
      `key [condition=MNX|MXX] [expiration=${EXPIRY_SYNTAX} | KEEPTTL] ` +
      "MEMBERS nummembers:integer score:double member [score:double member ...]",
    events: { class: "z", name: "zadd" },
    feed: "setsElements",
    replay: { kind: "expiryOption", optionsAt: 2, elementArgs: 2 },
    redisReplica: "resync",
    blind: false,
    memory: [],
    apply: zaddex,
  },
]);

function zaddex(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const options = parseTimedOptions(args, EXPIRING_SORTED_SETS.setter, context);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  for (let place = 0; place < options.count; place++) {
    if (!Number.isNaN(scoreArgument(args, options.first + 2 * place))) continue;
    reply.error(NOT_A_FLOAT);
    return;
  }
  const set = editSortedSet(context, args, 1, reply);
  if (set === undefined) return;
  const hasChanged = putElements(EXPIRING_SORTED_SETS, context, args, set, options, putScored);
  reply.integer(hasChanged === true ? 1 : 0);
}

function putScored(set: SortedSetValue, args: Args, index: number, expireAtMs: number): boolean {
  const score = scoreArgument(args, index);
  const isChanged = !findMember(set, args, index + 1) || set.score !== score;
  if (isChanged) set.putFound(score);
  return changeExpiry(set, expireAtMs) || isChanged;
}
