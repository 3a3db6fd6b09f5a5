// Converts a call of a script or function into the operation that is sent to the leader.
import { integerArgument } from "../../../commands/arguments.ts";
import { NOT_AN_INTEGER } from "../../../commands/errors.ts";
import { scriptCommand, ScriptFlag } from "../../../commands/internal/script.ts";
import { UPGRADE_REQUIRED } from "../../../base/features.ts";
import type { Args } from "../../../resp/args.ts";
import { ArgsBuilder } from "../../../resp/args-builder.ts";
import type { SessionOperation } from "../../core/command-entry.ts";
import { runAdminOperation } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import { type ScriptTemplates, TEMPLATE_SOURCE_AT } from "./script-templates.ts";

const BAD_KEY_COUNT = "ERR Bad number of keys provided";
const TOO_MANY_KEYS = "ERR Number of keys can't be greater than number of args";
const NEGATIVE_KEYS = "ERR Number of keys can't be negative";
/** The error for a script that may write in an `_RO` command. */
export const MAY_WRITE = "ERR Can not execute a script with write flag using *_ro command.";
const LEVEL_TOO_LOW =
  "ERR scripts require a higher feature level (see level in INFO). Finish upgrading all nodes " +
  "first";

/** The syntax of the arguments after the script or function name. */
export const SCRIPT_SYNTAX = "numkeys:integer [key [key ...]] [arg [arg ...]]";

/** The names of the flags that scripts and functions declare. */
export const NO_WRITES = "no-writes";
const ALLOW_OOM = "allow-oom";
/** A Kvorum-specific flag: the script's writes are rolled back if it fails. */
export const ATOMIC = "atomic";

/** Converts the flags that a script or function declares to letters for {@link scriptOperation}. */
export function flagsOf(declared: readonly string[], onlyReads: boolean): string {
  const mayWrite = !onlyReads && !declared.includes(NO_WRITES);
  let flags = mayWrite ? "" : ScriptFlag.onlyReads;
  if (declared.includes(ALLOW_OOM)) flags += ScriptFlag.ignoresFullMemory;
  return declared.includes(ATOMIC) ? flags + ScriptFlag.isAtomic : flags;
}

/** Implements `SCRIPT KILL` and `FUNCTION KILL`. Any node accepts them, and the leader acts. */
export function kill(session: Session, isFunction: boolean): void {
  runAdminOperation(session, "", async () => {
    await session.server.node.killScript(isFunction);
  });
}

/** The reused argument buffer of the most recent operation. */
const argsBuilder = new ArgsBuilder();

/**
 * Builds the operation for `EVAL script numkeys ...` or a variant, or returns an error reply. The
 * operation is valid only until the next call.
 *
 * @param flags The flag letters from {@link flagsOf}.
 * @param name The function to call in the library `source`, or empty if `source` is a script.
 * @param templates Pass them if `source` is cached and never changes, so that it is not copied.
 */
export function scriptOperation(
  { server, state }: Session,
  args: Args,
  source: Uint8Array,
  flags: string,
  name = "",
  templates: ScriptTemplates | null = null,
): SessionOperation | string {
  if (!server.level.supports("scripts")) return LEVEL_TOO_LOW;
  // Below feature level 10 (see docs/internals/feature-levels.md), the leader may run a release
  // that would ignore the flag.
  const declaresAtomic = flags.includes(ScriptFlag.isAtomic);
  if (declaresAtomic && !server.level.supports("atomicTxns")) return UPGRADE_REQUIRED;
  const keys = integerArgument(args, 2);
  if (Number.isNaN(keys)) return name === "" ? NOT_AN_INTEGER : BAD_KEY_COUNT;
  if (keys > args.count - 3) return TOO_MANY_KEYS;
  if (keys < 0) return NEGATIVE_KEYS;
  state.hasSentScripts = true;
  const user = state.user.isUnlimited ? "" : state.user.name;
  const kind = `${flags}${state.isAtomic && !declaresAtomic ? ScriptFlag.isAtomic : ""}:${name}`;
  const headBytes = user.length + kind.length;
  const template = templates?.find(source, headBytes, args.span) ?? null;
  const builder = template ?? argsBuilder;
  const at = template === null ? 0 : TEMPLATE_SOURCE_AT - headBytes;
  builder.begin(headBytes + source.length + args.span, at);
  builder.addText("");
  builder.addText(user);
  builder.addText(kind);
  if (template === null) builder.addBytes(source);
  else builder.addInPlace(source.length);
  for (let index = 2; index < args.count; index++) builder.addArgument(args, index);
  const isReadOnly = flags.includes(ScriptFlag.onlyReads);
  return { command: scriptCommand, args: builder.args, isReadOnly };
}
