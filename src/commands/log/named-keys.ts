// All keys that an operation names, with those of the operations in it and those under WATCH: which
// shards it concerns.
import { viewOf } from "../../base/bytes.ts";
import { Args } from "../../resp/args.ts";
import { integerArgument } from "../arguments.ts";
import type { DataCommand } from "../command.ts";
import { CommandId } from "../ids.ts";
import { visitKeys } from "../table.ts";
import { appliedCommands } from "./applied-commands.ts";
import { SCRIPT_KEY, SCRIPT_KEYS_AT, stepsFrom } from "./first-slot.ts";
import { isQuestion, STAMP_BYTES, STAMP_SLOT_BYTES } from "./once.ts";
import { readsAllKeys } from "./operation-slots.ts";
import { decodeOperation, operationCommandId } from "./operation.ts";
import { visitWatched } from "./transaction.ts";

/** The token of a write that runs once. */
export interface NamedToken {
  readonly name: Uint8Array;
  /** The slot with which it moves; null: with none. */
  readonly slot: number | null;
}

/** What an operation concerns. */
export interface NamedKeys {
  /** Each once, in memory of their own. */
  readonly keys: readonly Uint8Array[];
  readonly token: NamedToken | null;
  /** It empties or swaps databases, or asks for a token. */
  readonly isWhole: boolean;
  /** One of its steps walks through all keys, or counts them. */
  readonly readsAll: boolean;
  /** Nothing in it can write. */
  readonly onlyReads: boolean;
}

const WHOLE: ReadonlySet<number> = new Set([
  CommandId.flushall,
  CommandId.flushdb,
  CommandId.swapdb,
]);

/** Looks through an operation with its arguments. O(keys). */
export function namedKeys(command: DataCommand, args: Args): NamedKeys {
  const found = new Finder();
  found.visit(command, args);
  const { keys, token, isWhole, readsAll, onlyReads } = found;
  return { keys: [...keys.values()], token, isWhole, readsAll, onlyReads };
}

class Finder {
  readonly keys = new Map<string, Uint8Array>();
  token: NamedToken | null = null;
  isWhole = false;
  readsAll = false;
  onlyReads = true;

  visit(command: DataCommand, args: Args): void {
    const { id } = command;
    this.isWhole ||= WHOLE.has(id);
    this.readsAll ||= readsAllKeys(id);
    if (id !== CommandId.exec) this.onlyReads &&= !command.flags.includes("write");
    visitKeys(command.keys, args, (index) => this.#add(args.look(index)));
    if (id === CommandId.script) this.#visitScript(args);
    if (id === CommandId.exec || id === CommandId.scriptedExec) {
      visitWatched(args, (keyAt, length) => {
        return this.#add(args.bytes.subarray(keyAt, keyAt + length));
      });
    }
    if (id === CommandId.stampedOnce || id === CommandId.scriptedOnce) this.#noteToken(args);
    const from = stepsFrom(id);
    for (let index = from; index > 0 && index < args.count; index++) {
      this.#visitStep(args, args.offset(index));
    }
  }

  #visitStep({ bytes, view }: Args, at: number): void {
    const step = new Args(8);
    decodeOperation(bytes, view, at, step);
    const command = appliedCommands.byId(operationCommandId(view, at));
    if (command !== undefined) this.visit(command, step);
  }

  #visitScript(args: Args): void {
    const end = SCRIPT_KEY + integerArgument(args, SCRIPT_KEYS_AT);
    for (let index = SCRIPT_KEY; index < end; index++) this.#add(args.look(index));
  }

  #noteToken(args: Args): void {
    const stamp = args.look(2);
    const hasSlot = stamp.length >= STAMP_BYTES + STAMP_SLOT_BYTES;
    const slot = hasSlot ? viewOf(stamp).getUint16(STAMP_BYTES, true) : null;
    this.token = { name: Uint8Array.from(args.look(1)), slot };
    // It is answered, and becomes void, wherever it may be known one day.
    this.isWhole ||= isQuestion(stamp);
  }

  #add(key: Uint8Array): true {
    const name = Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1");
    if (!this.keys.has(name)) this.keys.set(name, Uint8Array.from(key));
    return true;
  }
}
