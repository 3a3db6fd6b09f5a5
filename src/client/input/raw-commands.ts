// Checks the commands that an application passes to `db.command` and `db.batch`.
import { DbError } from "../../base/errors.ts";
import { isBytes, type Word } from "../../resp/values.ts";
import type { BatchOptions } from "../database.ts";
import type { Command } from "../link.ts";
import { aBoolean, anArray, checked } from "./checks.ts";
import { checkOptions } from "./options.ts";
import { sealed } from "./words.ts";

/** Commands that change connection state. They are rejected, because the connection is shared. */
const CONNECTION_STATE_COMMANDS: ReadonlySet<string> = new Set([
  "AUTH",
  "CLIENT ATOMIC",
  "CLIENT REPLY",
  "DISCARD",
  "EXEC",
  "HELLO",
  "MONITOR",
  "MULTI",
  "PSUBSCRIBE",
  "PUNSUBSCRIBE",
  "QUIT",
  "RESET",
  "SELECT",
  "SSUBSCRIBE",
  "SUBSCRIBE",
  "SUNSUBSCRIBE",
  "UNSUBSCRIBE",
  "UNWATCH",
  "WATCH",
]);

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
  return Array.from(checked("a batch", given, anArray), checkedCommand);
}

function requireShareable([name, first]: Command): void {
  if (typeof name !== "string" || name === "") {
    throw new DbError("BAD_COMMAND", "a command must start with its name, as a non-empty string");
  }
  const command = name.toUpperCase();
  const whole = command === "CLIENT" ? `CLIENT ${String(first).toUpperCase()}` : command;
  if (!CONNECTION_STATE_COMMANDS.has(whole)) return;
  throw new DbError(
    "BAD_COMMAND",
    `${whole} is not allowed because it changes the state of a shared connection. Use ` +
      "transaction(), batch(), subscribe() or a Redis client instead",
  );
}
