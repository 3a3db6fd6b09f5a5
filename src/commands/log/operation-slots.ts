// The slots of all keys that an operation names, whatever stands inside it: where it may run, and
// for whom it has to wait.
import { slotOf } from "../../base/slot.ts";
import { Args } from "../../resp/args.ts";
import { integerArgument } from "../arguments.ts";
import type { DataCommand } from "../command.ts";
import { CommandId } from "../ids.ts";
import { visitKeys } from "../table.ts";
import { appliedCommands } from "./applied-commands.ts";
import { SCRIPT_KEY, SCRIPT_KEYS_AT, stepsFrom } from "./first-slot.ts";
import { isQuestion } from "./once.ts";
import { decodeOperation, operationCommandId } from "./operation.ts";
import { visitWatched } from "./transaction.ts";

/** Gets a slot, perhaps one that it had before; returns false to stop. */
export type SlotVisitor = (slot: number) => boolean;

/** Reads that concern all keys of a shard, and name none. */
const READ_ALL_KEYS: ReadonlySet<number> = new Set([
  CommandId.countKeys,
  CommandId.dbsize,
  CommandId.keys,
  CommandId.randomkey,
  CommandId.scan,
]);
const STAR = 0x2a;
/** Those, and what empties or swaps databases. */
const OF_ALL_KEYS: ReadonlySet<number> = new Set([
  ...READ_ALL_KEYS,
  CommandId.flushall,
  CommandId.flushdb,
  CommandId.swapdb,
]);

export function readsAllKeys(commandId: number): boolean {
  return READ_ALL_KEYS.has(commandId);
}

/**
 * Whether a command, or one of those in it, concerns keys that it does not name and that may be in
 * any shard. Of scripts nobody knows.
 */
export function isOfOtherKeys({ id }: DataCommand, args: Args): boolean {
  // Whoever asks for a token does not say with which key it was used.
  if (id === CommandId.stampedOnce && isQuestion(args.look(2))) return true;
  return OF_ALL_KEYS.has(id) || (hasArguments(id) && isOfOthers(id, args));
}

/** Whether the arguments tell. */
function hasArguments(id: number): boolean {
  return id === CommandId.sort || id === CommandId.sortRo || stepsFrom(id) > 0;
}

function isOfOthers(id: number, args: Args): boolean {
  const { bytes, view, count } = args;
  const from = stepsFrom(id);
  if (from === 0) return hasPattern(args);
  for (let index = from; index < count; index++) {
    const at = args.offset(index);
    const step = operationCommandId(view, at);
    if (OF_ALL_KEYS.has(step)) return true;
    if (!hasArguments(step)) continue;
    const inner = new Args(8);
    decodeOperation(bytes, view, at, inner);
    if (isOfOthers(step, inner)) return true;
  }
  return false;
}

/** `BY weight_*`, `GET object_*`: names of keys, made of elements. */
function hasPattern(args: Args): boolean {
  for (let index = 3; index < args.count; index++) {
    const isPattern = args.is(index - 1, "BY") || args.is(index - 1, "GET");
    if (isPattern && args.look(index).includes(STAR)) return true;
  }
  return false;
}

/** Visits the slots of an operation with its arguments; false: the visitor stopped. */
export function visitSlots(command: DataCommand, args: Args, visit: SlotVisitor): boolean {
  const { id, keys } = command;
  const visitKey = (index: number): boolean =>
    visit(slotOf(args.view, args.offset(index), args.length(index)));
  const from = stepsFrom(id);
  if (from > 0) return visitSteps(id, args, from, visit);
  if (id !== CommandId.script) return visitKeys(keys, args, visitKey) === 0;
  const end = SCRIPT_KEY + integerArgument(args, SCRIPT_KEYS_AT);
  for (let index = SCRIPT_KEY; index < end; index++) if (!visitKey(index)) return false;
  return true;
}

/** Arguments by how deep an operation stands in others: each look would need new ones. */
const spare: Args[] = [];
let depth = 0;

/** The same for an encoded operation. */
export function visitSlotsOfEncoded(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  visit: SlotVisitor,
): boolean {
  const args = (spare[depth] ??= new Args(8));
  decodeOperation(bytes, view, at, args);
  const command = appliedCommands.byId(operationCommandId(view, at));
  if (command === undefined) return true;
  depth++;
  try {
    return visitSlots(command, args, visit);
  } finally {
    depth--;
  }
}

function visitSteps(id: number, args: Args, from: number, visit: SlotVisitor): boolean {
  const isExec = id === CommandId.exec || id === CommandId.scriptedExec;
  if (isExec) {
    const isDone = visitWatched(args, (keyAt, keyLength) =>
      visit(slotOf(args.view, keyAt, keyLength)),
    );
    if (!isDone) return false;
  }
  for (let index = from; index < args.count; index++) {
    if (!visitSlotsOfEncoded(args.bytes, args.view, args.offset(index), visit)) return false;
  }
  return true;
}
