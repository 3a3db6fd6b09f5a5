// The encoder for keys, values and all other arguments of commands. Every path to a node uses it,
// so a value is either stored as it was given or rejected.
import { DbError } from "../../base/errors.ts";
import { isBytes, type Word } from "../../resp/values.ts";
import type { Command } from "../link.ts";
import { kindOf } from "./checks.ts";

/**
 * Returns the text or the bytes to send for an argument.
 *
 * @throws DbError `BAD_CALL` if neither would represent it.
 */
export function encodeWord(word: unknown): string | Uint8Array {
  if (typeof word === "string") {
    if (word.isWellFormed()) return word;
  } else if (typeof word === "number") {
    // `String` would round the digits of a large integer, or write it with an exponent.
    if (Number.isInteger(word) && !Number.isSafeInteger(word)) return String(BigInt(word));
    if (!Number.isNaN(word)) return String(word);
  } else if (typeof word === "bigint") return String(word);
  else if (isBytes(word)) return word;
  throw new DbError(
    "BAD_CALL",
    `keys and values must be strings, numbers or bytes, not ${kindOf(word)}${adviceFor(word)}`,
  );
}

/** The bytes that {@link sealed} has copied, which the application cannot change. */
const copies = new WeakSet<Uint8Array>();

/**
 * Prepares a command that is not encoded at once. It checks the arguments now, and replaces bytes
 * in place by copies, because the application may reuse its buffers.
 *
 * @throws DbError `BAD_CALL`
 */
export function sealed(command: Command): Command {
  for (let at = 0; at < command.length; at++) {
    const word = command[at];
    const encoded = encodeWord(word);
    if (typeof encoded === "string" || copies.has(encoded)) continue;
    copies.add(((command as Word[])[at] = Buffer.from(encoded)));
  }
  return command;
}

function adviceFor(word: unknown): string {
  if (typeof word === "string") return ". It may have been cut inside a character";
  if (ArrayBuffer.isView(word)) return ". Pass a Uint8Array, or use vectorBytes for a vector";
  return "";
}
