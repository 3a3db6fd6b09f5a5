// Ensures that no argument is changed or ignored. Node.js decodes arguments as UTF-8 and replaces
// all other bytes, so these are read again, and carried through the parser as lone surrogates.
import { isUtf8 } from "node:buffer";
import { existsSync, readFileSync } from "node:fs";
import { type Command, InvalidArgumentError } from "commander";
import { DbError } from "../base/errors.ts";

/** The heading of the connection flags in the help. */
export const CONNECT_GROUP = "Connection:";
const COMMAND_LINE = "/proc/self/cmdline";
/** What a decoder puts in place of invalid bytes. */
export const REPLACEMENT = "\uFFFD";
/** Added to a byte above 127, this gives a lone surrogate, which no decoded text contains. */
const ESCAPE_BASE = 0xdc00;
const ESCAPED_BYTE = /\p{Surrogate}/u;

/** Returns the program's arguments. @throws DbError `BAD_CONFIG` if their bytes are lost. */
export function programArguments(): string[] {
  const texts = process.argv.slice(2);
  if (!texts.some((text) => text.includes(REPLACEMENT))) return texts;
  const line = existsSync(COMMAND_LINE) ? readFileSync(COMMAND_LINE, "latin1") : "";
  const originals = line.split("\0").slice(-texts.length - 1, -1);
  return texts.map((text, at) => {
    const bytes = Buffer.from(originals[at] ?? "", "latin1");
    if (bytes.toString() !== text) {
      const advice = "pass binary data to kvorum cli on standard input";
      throw new DbError("BAD_CONFIG", `an argument is not valid UTF-8: ${advice}`);
    }
    if (isUtf8(bytes)) return text;
    return Array.from(bytes, (byte) =>
      String.fromCodePoint(byte < 0x80 ? byte : ESCAPE_BASE + byte),
    ).join("");
  });
}

/** Parses an argument that is a key or a value, and so may have any bytes. */
export function readBytes(text: string): Buffer {
  // The lower byte of an escape is the original byte.
  return Buffer.from(text, ESCAPED_BYTE.test(text) ? "latin1" : "utf8");
}

/** Like `readBytes`, for a variadic argument. */
export function collectBytes(text: string, earlier: Buffer[] = []): Buffer[] {
  earlier.push(readBytes(text));
  return earlier;
}

/** Parses the value of a flag or an argument. */
export type NumberParser = (text: string) => number;

/** Returns a parser for numbers in a format and a range. Others fail with `message`. */
export function numberParser(
  message: string,
  format: RegExp = /^\d+$/,
  min: number = -Infinity,
  max: number = Infinity,
): NumberParser {
  return (text) => {
    if (format.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
    throw new InvalidArgumentError(message);
  };
}

/** Rejects invalid UTF-8 in the arguments that are used as text, such as paths and passwords. */
export function requireText(command: Command): void {
  const given = [
    ...command.options.map((each) => [each.flags, command.getOptionValue(each.attributeName())]),
    ...command.registeredArguments.map((each, at) => [each.name(), command.processedArgs[at]]),
  ] as [string, unknown][];
  for (const [name, value] of given) {
    if ([value].flat().some((each) => typeof each === "string" && ESCAPED_BYTE.test(each)))
      throw new DbError("BAD_CONFIG", `the value of ${name} is not valid UTF-8`);
  }
}

/**
 * Rejects flags that would have no effect. Unlike commander's `conflicts`, it accepts a value from
 * the environment.
 *
 * @param when Completes the message, as in `with --to`.
 */
export function rejectFlags(command: Command, flags: readonly string[], when: string): void {
  const given = command.options
    .filter((option) => command.getOptionValueSource(option.attributeName()) === "cli")
    .map(({ long, short }) => (long ?? short)!)
    .find((flag) => flags.includes(flag));
  if (given !== undefined) throw new DbError("BAD_CONFIG", `${given} has no effect ${when}`);
}

/**
 * Rejects a second value for a flag, because the parser would keep only the last. Scripts commonly
 * override settings and connection flags in that way, so those may be repeated.
 */
export function rejectRepeats(command: Command): void {
  if (command.options.some(({ long }) => long === "--config")) return;
  for (const subcommand of command.commands) rejectRepeats(subcommand);
  for (const option of command.options) {
    if (!option.required || option.variadic || option.helpGroupHeading === CONNECT_GROUP) continue;
    let count = 0;
    command.on(`option:${option.name()}`, () => {
      if (++count > 1) command.error(`error: option '${option.flags}' may be given only once`);
    });
  }
}
