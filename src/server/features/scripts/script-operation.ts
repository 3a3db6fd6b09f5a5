// Converts a call of a script or function into the operation that is sent to the leader.
import { integerArgument } from "../../../commands/arguments.ts";
import { NOT_AN_INTEGER } from "../../../commands/errors.ts";
import { scriptCommand, ScriptFlag } from "../../../commands/internal/script.ts";
import type { Args } from "../../../resp/args.ts";
import { ArgsBuilder } from "../../../resp/args-builder.ts";
import type { SessionOperation } from "../../core/feature.ts";
import { runAdminOperation } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import { type ScriptTemplates, TEMPLATE_SOURCE_AT } from "./script-templates.ts";

const BAD_KEY_COUNT = "ERR Bad number of keys provided";
const TOO_MANY_KEYS = "ERR Number of keys can't be greater than number of args";
const NEGATIVE_KEYS = "ERR Number of keys can't be negative";
/** The error for a script that may write in an `_RO` command. */
export const MAY_WRITE = "ERR Can not execute a script with write flag using *_ro command.";

/** The syntax of the arguments after the script or function name. */
export const SCRIPT_SYNTAX = "numkeys:integer [key [key ...]] [arg [arg ...]]";

/** The names of the flags that scripts and functions declare. */
export const NO_WRITES = "no-writes";
const ALLOW_OOM = "allow-oom";
/** A Kvorum-specific flag: the script's writes are rolled back if it fails. */
const ATOMIC = "atomic";

/** The flags and the function name of a call, with which {@link scriptOperation} encodes it. */
export interface CallKind {
  /** Argument 2 of {@link scriptCommand}. */
  readonly text: string;
  /** The same for a connection in which all scripts are atomic. */
  readonly atomicText: string;
  readonly isReadOnly: boolean;
  readonly isFunction: boolean;
}

/**
 * @param declared The flags that the script or function declares.
 * @param origin Further letters of {@link ScriptFlag}.
 * @param name The function to call, or empty for a script.
 */
export function callKindOf(
  declared: readonly string[],
  onlyReads: boolean,
  origin: string,
  name = "",
): CallKind {
  const isReadOnly = onlyReads || declared.includes(NO_WRITES);
  const declaresAtomic = declared.includes(ATOMIC);
  let flags = isReadOnly ? ScriptFlag.onlyReads : "";
  if (declared.includes(ALLOW_OOM)) flags += ScriptFlag.ignoresFullMemory;
  if (declaresAtomic) flags += ScriptFlag.isAtomic;
  const text = `${flags}${origin}:${name}`;
  const atomicText = declaresAtomic ? text : `${flags}${origin}${ScriptFlag.isAtomic}:${name}`;
  return { text, atomicText, isReadOnly, isFunction: name !== "" };
}

/** Implements `SCRIPT KILL` and `FUNCTION KILL`. Any node accepts them, and the leader acts. */
export function kill(session: Session, isFunction: boolean): void {
  runAdminOperation(session, "", () => session.server.node.killScript(isFunction));
}

/** The reused argument buffer of the most recent operation. */
const argsBuilder = new ArgsBuilder();

/**
 * Builds the operation for `EVAL script numkeys ...` or a variant, or returns an error reply. The
 * operation is valid only until the next call.
 *
 * @param source The script, or the library of the function.
 * @param templates Pass them if `source` is cached and never changes, so that it is not copied.
 */
export function scriptOperation(
  { state }: Session,
  args: Args,
  source: Uint8Array,
  { text, atomicText, isReadOnly, isFunction }: CallKind,
  templates: ScriptTemplates | null = null,
): SessionOperation | string {
  const keys = integerArgument(args, 2);
  if (Number.isNaN(keys)) return isFunction ? BAD_KEY_COUNT : NOT_AN_INTEGER;
  if (keys > args.count - 3) return TOO_MANY_KEYS;
  if (keys < 0) return NEGATIVE_KEYS;
  state.hasSentScripts = true;
  const user = state.isUnlimited || state.user.isUnlimited ? "" : state.user.name;
  const kind = state.isAtomic ? atomicText : text;
  const headBytes = user.length + kind.length;
  const { span } = args;
  const template = templates?.find(source, headBytes, span) ?? null;
  const builder = template ?? argsBuilder;
  const at = template === null ? 0 : TEMPLATE_SOURCE_AT - headBytes;
  builder.begin(args.count + 2, headBytes + source.length + span, at);
  builder.addText(user);
  builder.addText(kind);
  if (template === null) builder.addBytes(source);
  else builder.addInPlace(source.length);
  builder.addArguments(args, 2);
  return { command: scriptCommand, args: builder.args, isReadOnly };
}
