// Finds the keys of a client's command or transaction, and whether they span hash slots.
import { limits } from "../../../base/limits/limits.ts";
import { NO_SLOT, slotOf } from "../../../base/slot.ts";
import {
  encodedUsesUndeclaredKeys,
  usesUndeclaredKeys,
  visitSlotsOfEncoded,
} from "../../../commands/internal/operation-keys.ts";
import { visitKeys } from "../../../commands/table.ts";
import type { Args } from "../../../resp/args.ts";
import { argsFrom } from "../../../resp/args-builder.ts";
import { type CommandEntry, ONCE_ARGUMENTS } from "../../core/command-entry.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { OpenTransaction, WatchedKeys } from "../../core/transaction-state.ts";

/**
 * Returns the command that has the keys, which for KV.ONCE is the wrapped one. Its entry is null if
 * it is unknown or incomplete.
 */
export function keyedCommandOf(
  server: RespServer,
  outer: CommandEntry | null,
  line: Args,
): { readonly entry: CommandEntry | null; readonly args: Args } {
  const isWrapped = outer?.isOnce === true && line.count > ONCE_ARGUMENTS;
  const args = isWrapped ? argsFrom(line, ONCE_ARGUMENTS) : line;
  const entry = isWrapped ? (server.findCommand(args) ?? null) : outer;
  return { entry: entry !== null && args.count >= entry.argumentsMin ? entry : null, args };
}

/** Returns the slot of the key in an argument. */
export function slotAt(args: Args, index: number): number {
  return slotOf(args.view, args.offsets[index]!, args.lengths[index]!);
}

/** Whether a command with keys has them in several slots, or derives more keys from a pattern. */
export function commandSpansSlots({ data, description }: CommandEntry, args: Args): boolean {
  let first = 0;
  let slot: number = NO_SLOT;
  const isInFirstSlot = (index: number): boolean => {
    // Many commands have only one key, whose slot does not matter.
    if ((first ||= index) === index) return true;
    if (slot === NO_SLOT) slot = slotAt(args, first);
    return slotAt(args, index) === slot;
  };
  if (visitKeys(description.keys, args, isInFirstSlot) !== 0) return true;
  return data !== null && usesUndeclaredKeys(data, args);
}

/** Returns the first keys of a command. They are valid as long as its arguments. */
export function keysOfCommand({ description }: CommandEntry, args: Args): Uint8Array[] {
  const keys: Uint8Array[] = [];
  visitKeys(description.keys, args, (at) => keys.push(args.bytesAt(at)) < limits.sampledKeysMax);
  return keys;
}

/** Returns the first keys of a transaction, including watched ones. */
export function keysOfTransaction(
  { operations: { bytes, view }, starts }: OpenTransaction,
  watched: WatchedKeys | null,
): Uint8Array[] {
  const keys: Uint8Array[] = [];
  const add = (from: Uint8Array, at: number, length: number): boolean =>
    keys.push(from.subarray(at, at + length)) < limits.sampledKeysMax;
  const hasRoom = starts.every((start) =>
    visitSlotsOfEncoded(bytes, view, start, (_, at, length) => add(bytes, at, length)),
  );
  if (hasRoom) watched?.visit((at, length) => add(watched.list.bytes, at, length));
  return keys;
}

/** Whether the commands and watched keys of a transaction use several slots. */
export function transactionSpansSlots(
  { operations: { bytes, view }, starts }: OpenTransaction,
  watched: WatchedKeys | null,
): boolean {
  const isSame = sameSlotCheck();
  const spans = (at: number): boolean =>
    !visitSlotsOfEncoded(bytes, view, at, isSame) || encodedUsesUndeclaredKeys(bytes, view, at);
  if (starts.some(spans)) return true;
  return watched?.visit((at, length) => isSame(slotOf(watched.list.view, at, length))) === false;
}

/** Returns a function that tells whether a slot equals the first one that it was given. */
function sameSlotCheck(): (slot: number) => boolean {
  let first: number = NO_SLOT;
  return (slot) => {
    if (first === NO_SLOT) first = slot;
    return slot === first;
  };
}
