// The slot of the first key that an operation names: where it is sent, and with which slot its
// reply has to move.
import { NO_SLOT, slotOf } from "../../base/slot.ts";
import { Args } from "../../resp/args.ts";
import { integerArgument } from "../arguments.ts";
import type { DataCommand } from "../command.ts";
import { CommandId } from "../ids.ts";
import { countedKeys, keysBehind } from "../table.ts";
import { appliedCommands } from "./applied-commands.ts";
import { decodeOperation, operationCommandId } from "./operation.ts";

/** By command: the first argument that is an operation by itself. */
const STEPS_FROM: ReadonlyMap<number, number> = new Map([
  [CommandId.exec, 2],
  [CommandId.scriptedExec, 2],
  [CommandId.once, 2],
  [CommandId.stampedOnce, 3],
  [CommandId.scriptedOnce, 3],
  [CommandId.effects, 3],
  [CommandId.scriptPipeline, 1],
]);
/** Of a script: how many keys it names, and the first of them. */
export const SCRIPT_KEYS_AT = 4;
export const SCRIPT_KEY = 5;

/** The first argument of a command that is an operation by itself; 0: none is. */
export function stepsFrom(commandId: number): number {
  return STEPS_FROM.get(commandId) ?? 0;
}

/** For an operation with its arguments. O(length of the key), for most. */
export function firstSlotOf(command: DataCommand, args: Args): number {
  const key = firstKeyOf(command, args);
  if (key > 0) return slotOf(args.view, args.offset(key), args.length(key));
  const from = STEPS_FROM.get(command.id);
  return from === undefined ? NO_SLOT : firstOfSteps(args, from);
}

/** The same for an encoded one, at the start of its bytes. */
export function firstSlotOfEncoded(bytes: Uint8Array, view: DataView, at = 0): number {
  const args = new Args(8);
  decodeOperation(bytes, view, at, args);
  const command = appliedCommands.byId(operationCommandId(view, at));
  return command === undefined ? NO_SLOT : firstSlotOf(command, args);
}

function firstOfSteps(args: Args, from: number): number {
  for (let index = from; index < args.count; index++) {
    const slot = firstSlotOfEncoded(args.bytes, args.view, args.offset(index));
    if (slot !== NO_SLOT) return slot;
  }
  return NO_SLOT;
}

/** The argument that is the first key; 0 when there is none. */
function firstKeyOf({ id, keys }: DataCommand, args: Args): number {
  const { first, countAt, countStep = 1, keyword } = keys;
  if (first > 0) return first < args.count ? first : 0;
  if (countAt !== undefined) return countedKeys(args, countAt, countStep) > 0 ? countAt + 1 : 0;
  if (keyword !== undefined) return keysBehind(args, keyword.word, keyword.from);
  const isScript = id === CommandId.script && integerArgument(args, SCRIPT_KEYS_AT) > 0;
  return isScript ? SCRIPT_KEY : 0;
}
