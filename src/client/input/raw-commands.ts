// Checks the commands that an application passes to `db.command`, `db.batch` and `tx.write`.
import { DbError } from "../../base/errors.ts";
import { isBytes, type Word } from "../../resp/values.ts";
import { nameOf } from "../command-keys.ts";
import type { BatchOptions } from "../database.ts";
import type { Command } from "../link.ts";
import { aBoolean, anArray, checked } from "./checks.ts";
import { checkOptions } from "./options.ts";
import { sealed } from "./words.ts";

const USE_TRANSACTION = "transaction() or batch()";
const USE_SUBSCRIBE = "subscribe()";
const USE_OPTION = "the URL or the options of connect()";
const USE_CLIENT = "a Redis client";

/** What to use instead of each command that would change a connection that other calls share. */
const ALTERNATIVES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    [USE_TRANSACTION]: "CLIENT ATOMIC,DISCARD,EXEC,KV.EXPECT,KV.PREVIEW,MULTI,UNWATCH,WATCH",
    [USE_SUBSCRIBE]: "PSUBSCRIBE,PUNSUBSCRIBE,SUBSCRIBE,UNSUBSCRIBE",
    [USE_OPTION]: "AUTH,CLIENT CACHING,CLIENT TRACKING,KV.CONSISTENCY,READONLY,READWRITE,SELECT",
    [USE_CLIENT]:
      "CLIENT REPLY,CLIENT SETINFO,HELLO,KV.IMPORT READ,KV.IMPORT WRITE,MONITOR,PSYNC,QUIT," +
      "REPLCONF,RESET,SSUBSCRIBE,SUNSUBSCRIBE,SYNC",
  }).flatMap(([advice, names]) => names.split(",").map((name) => [name, advice] as const)),
);

/** Returns a checked copy of a command. @throws DbError `BAD_CALL` or `BAD_COMMAND` */
export function checkedCommand(given: Command): Command {
  const command: Word[] = [...checked("a command", given, anArray)];
  // The name may be bytes, as in `Change.commandBytes`.
  if (isBytes(command[0])) command[0] = Buffer.from(command[0]).toString();
  requireShareable(command);
  return sealed(command);
}

/** Checks a whole batch before any of it is sent, because it can be sent in parts. */
export function checkedBatch(given: readonly Command[], options: BatchOptions): Command[] {
  checkOptions("db.batch", options, { atomic: aBoolean });
  return [...checked("a batch", given, anArray)].map(checkedCommand);
}

function requireShareable(command: Command): void {
  const [given, first] = command;
  if (typeof given !== "string" || given === "")
    throw new DbError("BAD_COMMAND", "a command must start with its name, as a non-empty string");
  const name = nameOf(given);
  // Inside MULTI, this form of EXEC would end the transaction.
  const isExec = name === "KV.ONCE" && nameOf(command[2]) === "EXEC";
  const isContainer = name === "CLIENT" || name === "KV.IMPORT";
  const whole = isContainer ? `${name} ${nameOf(first)}` : isExec ? "EXEC" : name;
  const advice = ALTERNATIVES.get(whole);
  if (advice === undefined || (name === "KV.CONSISTENCY" && first === undefined)) return;
  throw new DbError(
    "BAD_COMMAND",
    `${whole} is not allowed because it changes the state of a shared connection. Use ${advice}`,
  );
}
