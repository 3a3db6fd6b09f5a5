// Passes the run times of operations to the command histograms, SLOWLOG and LATENCY, under the
// names that clients use.
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import {
  functionNameOf,
  hasScriptFlag,
  ScriptFlag,
  SOURCE_INDEX,
  unscripted,
} from "../../commands/internal/script.ts";
import { sha1Hex } from "../../lua/sha1.ts";
import type { Args } from "../../resp/args.ts";
import { argsOf, argumentsOf } from "../../resp/args-builder.ts";
import type { CommandEntry } from "./command-entry.ts";
import type { CommandTable } from "../../commands/table.ts";

/** Returns the command under which an operation counts, or undefined if it is internal. */
export function timedEntryOf(
  commands: CommandTable<CommandEntry>,
  command: DataCommand,
  args: Args,
): CommandEntry | undefined {
  if (command.id === CommandId.effects) return undefined;
  if (command.id === CommandId.script) return commands.byName(commandNameOf(args));
  return commands.byName(unscripted(command.id) === CommandId.exec ? "exec" : command.name);
}

/** Converts the arguments of a script to those of its command, and returns others unchanged. */
export function clientArgsOf(command: DataCommand, args: Args, source?: Uint8Array): Args {
  if (command.id !== CommandId.script) return args;
  const text = source ?? args.bytesAt(SOURCE_INDEX);
  const called = commandNameOf(args) === "evalsha" ? sha1Hex(text) : functionNameOf(args) || text;
  return argsOf(["", called, ...argumentsOf(args, SOURCE_INDEX + 1)]);
}

function commandNameOf(script: Args): string {
  if (functionNameOf(script) !== "") return "fcall";
  return hasScriptFlag(script, ScriptFlag.isBySha) ? "evalsha" : "eval";
}
