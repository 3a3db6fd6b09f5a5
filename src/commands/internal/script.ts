// The operations that carry scripts to the leader. They are never logged: the leader runs them, and
// logs their effects instead. See docs/internals/scripts.md.
import type { Args } from "../../resp/args.ts";
import { invariant } from "../../base/invariant.ts";
import type { DataCommand, KeySpecification } from "../command.ts";
import { internalCommand } from "../define.ts";
import { CommandId } from "../ids.ts";

/** The options of a script, each encoded as one letter. */
export const ScriptFlag = {
  onlyReads: "r",
  /** The script may write even if memory is full. */
  ignoresFullMemory: "m",
  /** If the script fails, its writes are rolled back. */
  isAtomic: "a",
  /** The client sent a digest. Only statistics use this. */
  isBySha: "s",
} as const;

const KIND_INDEX = 2;
const COLON = 0x3a;

/** Whether the arguments of {@link scriptCommand} have one of the letters of {@link ScriptFlag}. */
export function hasScriptFlag({ bytes, offsets, lengths }: Args, flag: string): boolean {
  const letter = flag.charCodeAt(0);
  const end = offsets[KIND_INDEX]! + lengths[KIND_INDEX]!;
  for (let at = offsets[KIND_INDEX]!; at < end && bytes[at] !== COLON; at++) {
    if (bytes[at] === letter) return true;
  }
  return false;
}

/** Returns the function name in the arguments of {@link scriptCommand}, or "" for a script. */
export function functionNameOf({ bytes, offsets, lengths }: Args): string {
  const end = offsets[KIND_INDEX]! + lengths[KIND_INDEX]!;
  let at = offsets[KIND_INDEX]!;
  while (at < end && bytes[at] !== COLON) at++;
  let name = "";
  while (++at < end) name += String.fromCharCode(bytes[at]!);
  return name;
}

/**
 * Runs a script. The arguments are the user whose permissions apply (empty for no restrictions);
 * the letters of {@link ScriptFlag}, a colon, and the function name if the source is a library; the
 * source; the number of keys; the keys; and the script's other arguments.
 */
export const scriptCommand: DataCommand = internalCommand("scripting", {
  name: "kvorum.script",
  since: "0.2.0",
  arity: -5,
  flags: ["write"],
  summary: "Internal: runs a script.",
  complexity: "That of the script",
  apply: byRecorder(CommandId.script),
});

/** The index of the source in the arguments of {@link scriptCommand}. */
export const SOURCE_INDEX = 3;
/** The size of the seeds in argument 2 of the logged effects. The slot of the reply may follow. */
export const SEEDS_BYTES = 8;

/**
 * The keys that a script declares. {@link scriptCommand} specifies none, because a script may use
 * other keys too.
 */
export const SCRIPT_KEYS: KeySpecification = { first: 0, last: 0, step: 0, countAt: 4 };

/**
 * Runs consecutive scripts of one connection. Each argument is one script operation. In a request
 * for a cross-shard transaction, it can also have commands and transactions of many connections.
 *
 * At least the first script runs. The others run while there is time, and until one is terminated.
 * The reply is an array of their replies, each wrapped in a string.
 */
export const scriptPipelineCommand: DataCommand = internalCommand("scripting", {
  name: "kvorum.script-pipeline",
  since: "0.2.0",
  arity: -2,
  flags: ["write"],
  summary: "Internal: runs several scripts in order.",
  complexity: "That of the scripts",
  apply: byRecorder(CommandId.scriptPipeline),
});

/**
 * Maps the ID of a scripted variant to the ID of its base command, and any other ID to itself. An
 * operation that contains a script is sent under a scripted ID, which shows that the leader must
 * run it first. An atomic transaction is treated the same way, with or without scripts.
 */
export function unscripted(commandId: number): number {
  if (commandId === CommandId.scriptedExec) return CommandId.exec;
  if (commandId === CommandId.atomicExec) return CommandId.exec;
  return commandId === CommandId.scriptedOnce ? CommandId.stampedOnce : commandId;
}

/** Defines the scripted variant of a command. */
export function scripted(command: DataCommand, name: string, since = "0.2.0"): DataCommand {
  const record = internalCommand("scripting", { ...command, name, group: "scripting", since });
  invariant(unscripted(record.id) === command.id, "a scripted ID maps back to its base command");
  return { ...record, apply: byRecorder(record.id) };
}

/**
 * Whether the leader must run an operation with this command ID before logging it, as it does a
 * script.
 */
export function isScripted(commandId: number): boolean {
  if (commandId === CommandId.script || commandId === CommandId.scriptPipeline) return true;
  return unscripted(commandId) !== commandId;
}

function byRecorder(commandId: number): DataCommand["apply"] {
  return (context, args, reply) => {
    invariant(!!context.scripts, "scripts run on the leader, and never from the log");
    context.scripts.run(commandId, context, args, reply);
  };
}

/** Receives each data command that a script runs. */
export type ScriptCallObserver = (command: DataCommand, args: Args, database: number) => void;
