// Helpers that the sorted set and geo commands share, to open a key's sorted set or to store a
// result as one.
import { RecordType, type Ref } from "../../storage/keyspace.ts";
import type { SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, readKey, rejectWrongType, clearDestination } from "../arguments.ts";
import type { CommandContext, LongReadSpec } from "../command.ts";
import { longLookups } from "../long-elements.ts";
import type { ScoredMemberList } from "./scored-member-list.ts";

/**
 * Opens the sorted set of the key in an argument for reading, and counts a keyspace hit or miss.
 *
 * @returns The set, which is empty if the key is missing. If the key has another type, replies with
 *   WRONGTYPE and returns undefined.
 */
export function readSortedSet(
  context: CommandContext,
  args: Args,
  index: number,
  reply: ReplyWriter,
): SortedSetValue | undefined {
  return openChecked(context, args, index, readKey(context, args, index), reply);
}

/** Like {@link readSortedSet}, but for writes: it does not count a hit or miss. */
export function editSortedSet(
  context: CommandContext,
  args: Args,
  index: number,
  reply: ReplyWriter,
): SortedSetValue | undefined {
  return openChecked(context, args, index, findKey(context, args, index), reply);
}

/**
 * Opens a sorted set without checking its type. `ref` is the key's record, or 0 if it is missing.
 */
export function openSortedSet(
  context: CommandContext,
  args: Args,
  index: number,
  ref: Ref,
): SortedSetValue {
  const set = context.keyspace.sortedSets.get(0);
  const { bytes, view } = args;
  set.open(context.database, bytes, view, args.offset(index), args.length(index), ref);
  return set;
}

function openChecked(
  context: CommandContext,
  args: Args,
  index: number,
  ref: Ref,
  reply: ReplyWriter,
): SortedSetValue | undefined {
  if (rejectWrongType(context, ref, reply, RecordType.zset)) return undefined;
  return openSortedSet(context, args, index, ref);
}

/** Moves the cursor to the member in an argument. Returns false if there is no such member. */
export function findMember(set: SortedSetValue, args: Args, index: number): boolean {
  return set.find(args.bytes, args.view, args.offset(index), args.length(index));
}

/**
 * Describes the long form of a read that replies once per given member. That form yields between
 * batches of members.
 */
export function longMembers(
  replyOne: (score: number, reply: ReplyWriter) => void,
  replyNone: (reply: ReplyWriter) => void,
): LongReadSpec {
  return longLookups({
    type: RecordType.zset,
    poolOf: ({ sortedSets }) => sortedSets,
    replyFor(set, args, index, reply) {
      if (findMember(set, args, index)) replyOne(set.score, reply);
      else replyNone(reply);
      return 0;
    },
  });
}

/**
 * Replaces the key in an argument with a sorted set of `members` that has no TTL. If the list is
 * empty, the key is deleted.
 */
export function storeMembers(
  context: CommandContext,
  args: Args,
  index: number,
  members: ScoredMemberList,
): void {
  clearDestination(context, args, index, members.count);
  const { bytes, view, count } = members;
  if (count === 0) return context.events?.stored(index);
  const set = openSortedSet(context, args, index, 0);
  if (set.sortNames(members, 0, 1)) set.build(members.scores);
  else {
    for (let place = 0; place < count; place++)
      set.put(members.score(place), bytes, view, members.offset(place), members.length(place));
  }
  context.events?.stored(index);
}
