// Redis stores a small set of integers sorted, and applications rely on that order. Kvorum stores
// every set in hash order, so commands sort the members of such a set when they read it.
import type { SetValue } from "../../storage/values.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext } from "../command.ts";
import {
  NUMBER_BYTES,
  NUMBER_VIEW,
  parseInt64,
  parseRoundedInteger,
  writeAscii,
  writeInteger,
} from "../integers.ts";
import { commandSupports } from "../../base/features.ts";
import { MemberList } from "./member-list.ts";
import { replyMember } from "./open-set.ts";

/** Redis's default for `set-max-intset-entries`. */
export const INTEGER_SET_COUNT_MAX = 512;

const numbers = new Float64Array(INTEGER_SET_COUNT_MAX);
const members = new MemberList();

function isSortCandidate(context: CommandContext, count: number): boolean {
  return count > 1 && count <= INTEGER_SET_COUNT_MAX && commandSupports(context, "redis8");
}

/** Whether a set may be a small set of integers. It reads at most the first member. */
export function mayBeAscending(set: SetValue): boolean {
  if (set.count > INTEGER_SET_COUNT_MAX || !set.first()) return false;
  return !Number.isNaN(parseRoundedInteger(set.bytes, set.memberOffset, set.memberLength));
}

/**
 * Returns the members of a small set of integers in ascending order, valid until the next call.
 * Returns null for other sets, for sets with fewer than two members, and in Raft log entries from
 * before `redis8`. It stops reading at the first member that is not an integer.
 */
export function ascendingMembers(context: CommandContext, set: SetValue): MemberList | null {
  if (!isSortCandidate(context, set.count)) return null;
  members.clear();
  for (let more = set.first(); more; more = set.next()) {
    const { bytes, view, memberOffset, memberLength } = set;
    numbers[members.count] = parseRoundedInteger(bytes, memberOffset, memberLength);
    if (Number.isNaN(numbers[members.count])) return null;
    members.append(bytes, view, memberOffset, memberLength);
  }
  rewriteAscending(members);
  return members;
}

/** Sorts the result of a set operation, under the same conditions as {@link ascendingMembers}. */
export function sortIntegers(context: CommandContext, list: MemberList): void {
  if (!isSortCandidate(context, list.count)) return;
  for (let index = 0; index < list.count; index++) {
    numbers[index] = parseRoundedInteger(list.bytes, list.offset(index), list.length(index));
    if (Number.isNaN(numbers[index])) return;
  }
  rewriteAscending(list);
}

/**
 * Sorts a list of integers whose values are in `numbers`, by refilling it with the sorted values.
 * The texts stay the same, because an integer has only one valid text.
 */
function rewriteAscending(list: MemberList): void {
  const sorted = numbers.subarray(0, list.count).sort();
  if (Number.isSafeInteger(sorted[0]) && Number.isSafeInteger(sorted.at(-1))) {
    list.clear();
    for (const number of sorted)
      list.append(NUMBER_BYTES, NUMBER_VIEW, 0, writeInteger(NUMBER_BYTES, number));
    return;
  }
  const exact = new BigInt64Array(list.count).map((_zero, index) =>
    parseInt64(list.bytes, list.offset(index), list.length(index))!,
  );
  list.clear();
  for (const number of exact.sort())
    list.append(NUMBER_BYTES, NUMBER_VIEW, 0, writeAscii(NUMBER_BYTES, `${number}`));
}

/** Writes all members of a set to the reply. The caller must have written the reply's length. */
export function replyMembers(context: CommandContext, set: SetValue, reply: ReplyWriter): void {
  const list = ascendingMembers(context, set);
  if (list !== null) replyList(list, reply);
  else for (let more = set.first(); more; more = set.next()) replyMember(set, reply);
}

/** Writes all members of a list to the reply. The caller must have written the reply's length. */
export function replyList(list: MemberList, reply: ReplyWriter): void {
  for (let index = 0; index < list.count; index++) {
    reply.bulk(list.bytes, list.view, list.offset(index), list.length(index));
  }
}
