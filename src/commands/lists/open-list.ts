// Helpers that the list commands share, to open a key's list and to push, pop and compare elements.
import { equalBytes } from "../../base/bytes.ts";
import { RecordType, type Ref } from "../../storage/keyspace.ts";
import type { ListValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, readKey, rejectWrongType } from "../arguments.ts";
import type { CommandContext } from "../command.ts";

/** An end of a list, as given by LEFT or RIGHT. */
export type ListEnd = "left" | "right";

/**
 * Opens the list of the key in an argument for writing. A missing key is opened as an empty list.
 *
 * @returns The list, which is valid until the next one is opened. If the key has another type,
 *   replies with WRONGTYPE and returns undefined.
 */
export function openList(
  context: CommandContext,
  args: Args,
  index: number,
  reply: ReplyWriter,
): ListValue | undefined {
  return openRecord(context, args, index, findKey(context, args, index), reply);
}

/** Like {@link openList}, but for reads: it counts a keyspace hit or miss. */
export function readList(
  context: CommandContext,
  args: Args,
  index: number,
  reply: ReplyWriter,
): ListValue | undefined {
  return openRecord(context, args, index, readKey(context, args, index), reply);
}

function openRecord(
  context: CommandContext,
  args: Args,
  index: number,
  ref: Ref,
  reply: ReplyWriter,
): ListValue | undefined {
  if (rejectWrongType(context, ref, reply, RecordType.list)) return undefined;
  const list = context.keyspace.lists.get(0);
  list.open(context.database, args.bytes, args.view, args.offset(index), args.length(index), ref);
  return list;
}

/** Parses LEFT or RIGHT. Returns undefined for any other argument. */
export function endArgument(args: Args, index: number): ListEnd | undefined {
  if (args.is(index, "LEFT")) return "left";
  return args.is(index, "RIGHT") ? "right" : undefined;
}

/** Inserts a copy of a byte range at one end of a list. */
export function push(
  list: ListValue,
  end: ListEnd,
  bytes: Uint8Array,
  view: DataView,
  offset: number,
  length: number,
): void {
  if (end === "left") list.first();
  else list.seekEnd();
  list.insert(bytes, view, offset, length);
}

/** Moves the cursor to the element at one end. Returns false if the list is empty. */
export function seekEndElement(list: ListValue, end: ListEnd): boolean {
  return end === "left" ? list.first() : list.last();
}

/** Removes `count` elements from one end and replies with each. The list must contain that many. */
export function popElements(
  { keyspace }: CommandContext,
  list: ListValue,
  end: ListEnd,
  count: number,
  reply: ReplyWriter,
): void {
  // The memory that the disk engine charges depends on the moments at which leaves are merged.
  const together = count > 1 && keyspace.disk === null;
  for (let left = count; left > 0; left--) {
    if (!together || left === count) seekEndElement(list, end);
    else if (end === "left") list.next();
    else list.previous();
    replyElement(list, reply);
    if (!together) list.remove();
  }
  if (together) list.removeRange(end === "left" ? 0 : list.count - count, count);
}

/** Replies with the current element. */
export function replyElement(list: ListValue, reply: ReplyWriter): void {
  reply.bulk(list.bytes, list.view, list.elementOffset, list.elementLength);
}

/** Whether the current element equals an argument. */
export function equalsArgument(list: ListValue, args: Args, index: number): boolean {
  const length = args.length(index);
  if (list.elementLength !== length) return false;
  return equalBytes(list.bytes, list.elementOffset, args.bytes, args.offset(index), length);
}

/**
 * Resolves the inclusive end of a range. The result is less than the start if the range is empty.
 */
export function rangeTo(stop: number, count: number): number {
  return Math.min(count - 1, stop < 0 ? count + stop : stop);
}
