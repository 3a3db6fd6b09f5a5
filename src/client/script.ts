// `db.script`: wraps a Lua script as a function. It is called with EVALSHA, and with EVAL if the
// node does not have the script cached.
import { DbError } from "../base/errors.ts";
import { sha1Hex } from "../lua/sha1.ts";
import { type Command, type DatabaseLink, RetryPolicy } from "./link.ts";
import { rejectionCodeOf, type Reply, type ReplyOrError, type Word } from "../resp/values.ts";
import type { OrderedLink } from "./order/ordered-link.ts";
import { limitArguments, requireNoSurplus } from "./input/argument-limits.ts";
import { aBoolean, aFunction, anything, aString, checked, someStrings } from "./input/checks.ts";
import { checkOptions } from "./input/options.ts";
import { sealed } from "./input/words.ts";

/** A key that is passed to a script, as text or bytes. */
type ScriptKey = string | Uint8Array;

/** Options of `Database.script`. */
export interface ScriptOptions<Keys extends string, Args extends string, Result> {
  /** Names for `KEYS[1]`, `KEYS[2]` and so on. Default: the single name `keys`. */
  readonly keys?: readonly Keys[];
  /** Names for `ARGV[1]`, `ARGV[2]` and so on. Default: the single name `args`. */
  readonly args?: readonly Args[];
  /**
   * Converts or validates the reply, for example `Number` or a schema's `parse`. If it throws, the
   * call rejects. By default, the reply is returned unchanged.
   */
  readonly reply?: (reply: Reply) => Result;
  /**
   * Runs the script as read-only (`EVAL_RO`). It is then retried like any other read, and a write
   * in it fails. Default: false.
   */
  readonly readOnly?: boolean;
}

/** The keys and arguments of a script, by name. An array expands to several of them. */
export type ScriptInput<Keys extends string, Args extends string> = {
  readonly [name in Keys]: ScriptKey | readonly ScriptKey[];
} & { readonly [name in Args]: Word | readonly Word[] };

/** A Lua script as a function. Create it with `Database.script`. */
export interface Script<Keys extends string, Args extends string, Result> {
  /**
   * Runs the script, and resolves with its result.
   *
   * @throws DbError `BAD_CALL` if a key or argument is missing, or the script's error.
   */
  (input: ScriptInput<Keys, Args>): Promise<Result>;
  /** Runs the script exactly once per idempotency token. See `Database.once`. */
  once(token: string, input: ScriptInput<Keys, Args>): Promise<Result>;
  /**
   * Returns the call as a command, for `Database.batch` or a transaction's `read` and `write`.
   * @example
   * await db.transaction(async (tx) => tx.write(...sell.command({ stock: "apples", pieces: 1 })));
   */
  command(input: ScriptInput<Keys, Args>): readonly Word[];
}

type NamedScriptValues = Readonly<Record<string, Word | readonly Word[]>>;

/** See `Database.script`. */
export function scriptOf<Keys extends string, Args extends string, Result>(
  link: OrderedLink,
  source: string,
  options: ScriptOptions<Keys, Args, Result>,
): Script<Keys, Args, Result> {
  checked("the source of a script", source, aString);
  checkOptions("db.script", options, {
    keys: someStrings,
    args: someStrings,
    reply: aFunction,
    readOnly: aBoolean,
  });
  const { keys = ["keys"], args = ["args"], readOnly = false } = options;
  const decode = options.reply ?? ((reply: Reply): Result => reply as Result);
  const digest = sha1Hex(Buffer.from(source));
  const suffix = readOnly ? "_RO" : "";
  const inputChecks = Object.fromEntries([...keys, ...args].map((name) => [name, anything]));
  // A JavaScript caller may omit the input. The default makes the error name the missing field.
  const scriptArgsOf = (input: NamedScriptValues = {}): Command => {
    checkOptions("the input of the script", input, inputChecks);
    const words: Word[] = [0];
    for (const name of keys) addValues(words, input, name);
    words[0] = words.length - 1;
    for (const name of args) addValues(words, input, name);
    return words;
  };
  const retry = readOnly ? RetryPolicy.idempotent : RetryPolicy.ifNotRun;
  const send = async (command: Command, policy: RetryPolicy): Promise<Result> =>
    decode((await link.call(command, policy, false)) as Reply);
  // This form sends the source. A transaction cannot recover from NOSCRIPT, and after a retry with
  // a token, NOSCRIPT would hide that an earlier attempt may have run.
  const command = (input: NamedScriptValues): Command => [
    `EVAL${suffix}`,
    source,
    ...scriptArgsOf(input),
  ];
  const run = async (input: NamedScriptValues, ...surplus: unknown[]): Promise<Result> => {
    requireNoSurplus("a script", 1, input, ...surplus);
    if (link.writeRetries !== undefined && !readOnly) return send(command(input), retry);
    const scriptArgs = sealed(scriptArgsOf(input));
    const withSource = [`EVAL${suffix}`, source, ...scriptArgs];
    // In a pipeline with other calls, a retry after NOSCRIPT would lose its place.
    const byDigest = (inner: DatabaseLink): Promise<ReplyOrError> =>
      inner
        .call([`EVALSHA${suffix}`, digest, ...scriptArgs], retry, false)
        .catch((error: unknown) => {
          if (rejectionCodeOf(error) !== "NOSCRIPT") throw error;
          return inner.call(withSource, retry, false);
        });
    const reply = await link.call(withSource, retry, false, { mayMiss: false, run: byDigest });
    return decode(reply as Reply);
  };
  const once = async (token: string, input: NamedScriptValues): Promise<Result> =>
    send(["KV.ONCE", token, ...command(input)], RetryPolicy.token);
  return Object.assign(
    run,
    limitArguments("script", { once, command }, { once: 2 }, { command: 1 }),
  );
}

function addValues(words: Word[], input: NamedScriptValues, name: string): void {
  const value = input[name];
  if (value === undefined)
    throw new DbError(
      "BAD_CALL",
      `the script was called without ${name}, one of its named keys or arguments`,
    );
  for (const word of isList(value) ? value : [value]) words.push(word);
}

function isList(value: Word | readonly Word[]): value is readonly Word[] {
  return Array.isArray(value);
}
