// Scripts on their way to the leader: operations of a batch that never get into the log. The leader
// runs them and writes their effects in their place: `replica/scripts/`.
import { InvariantError } from "../../base/invariant.ts";
import type { DataCommand, KeySpecification } from "../command.ts";
import { internalCommand } from "../define.ts";
import { CommandId } from "../ids.ts";
import { BORROWED_KEYS } from "./loan-format.ts";

/** What holds for a script, one letter each. */
export const ScriptFlag = {
  onlyReads: "r",
  /** It may write although memory is full. */
  ignoresFullMemory: "m",
} as const;

const common = {
  flags: ["write"],
  complexity: "That of the script",
  apply(): void {
    throw new InvariantError("scripts run at the leader, and never from the log");
  },
} as const;

/**
 * A script. Arguments: whose rights it has (empty: all); what it is (letters of {@link ScriptFlag},
 * a colon, and the name of the function when its source is a library); its source; the number of
 * keys, the keys, and further arguments.
 */
export const scriptCommand: DataCommand = internalCommand("scripting", {
  ...common,
  name: "kvorum.script",
  arity: -5,
  summary: "Internal: runs a script.",
});

/** The keys that a script declares. Its record has none: it may use others. */
export const SCRIPT_KEYS: KeySpecification = { first: 0, last: 0, step: 0, countAt: 4 };

/** As `execCommand`, with scripts among its steps. */
export const scriptedExecCommand: DataCommand = internalCommand("scripting", {
  ...common,
  name: "kvorum.scripted-exec",
  arity: -2,
  summary: "Internal: applies a transaction with scripts in it.",
});

/** As `stampedOnceCommand`, with a script or a transaction with scripts as its operation. */
export const scriptedOnceCommand: DataCommand = internalCommand("scripting", {
  ...common,
  name: "kvorum.scripted-once",
  arity: 4,
  summary: "Internal: runs a script unless one with this token has run.",
});

/** As `borrowCommand`, with an operation that is one of these. */
export const scriptedBorrowCommand: DataCommand = internalCommand("scripting", {
  ...common,
  name: "kvorum.scripted-borrow",
  arity: -5,
  keys: BORROWED_KEYS,
  summary: "Internal: runs a script on keys of several shards.",
});

/**
 * Scripts that a connection has sent one behind the other. Each argument is one, as an operation.
 *
 * As many run as there is time for, at least the first, up to one that was ended. The reply is an
 * array of theirs, each in a string.
 */
export const scriptPipelineCommand: DataCommand = internalCommand("scripting", {
  ...common,
  name: "kvorum.script-pipeline",
  arity: -2,
  summary: "Internal: runs scripts, one behind the other.",
});

/** All of them. */
export const scriptCommands: readonly DataCommand[] = [
  scriptCommand,
  scriptedExecCommand,
  scriptedOnceCommand,
  scriptedBorrowCommand,
  scriptPipelineCommand,
];

/**
 * The id of the command that an operation is. One that holds a script travels under another number,
 * its *mark*, by which all nodes see that the leader has to run it first.
 */
export function unmarked(commandId: number): number {
  if (commandId === CommandId.scriptedExec) return CommandId.exec;
  if (commandId === CommandId.scriptedOnce) return CommandId.stampedOnce;
  return commandId === CommandId.scriptedBorrow ? CommandId.borrow : commandId;
}

/** Whether an operation is for the leader to run, from its command's id. */
export function isScripted(commandId: number): boolean {
  if (commandId === CommandId.scriptedBorrow || commandId === CommandId.scriptPipeline) return true;
  return commandId >= CommandId.script && commandId <= CommandId.scriptedOnce;
}
