// Runs a list of commands and compares their replies with the expected ones, for table-driven
// tests.
import { isDeepStrictEqual } from "node:util";
import { expect, test } from "vitest";
import type { CommandTester, TestArgument } from "./command-tester.ts";
import { ErrorText, type Recorded, SimpleText } from "./reply-recorder.ts";

export const SYNTAX = "-ERR syntax error";
export const NOT_INTEGER = "-ERR value is not an integer or out of range";
export const WRONG_TYPE = "-WRONGTYPE Operation against a key holding the wrong kind of value";

/**
 * A command and its expected reply. The command is an array of arguments, or a line that is split
 * at spaces, with `""` for an empty argument. In the reply, `"+TEXT"` is a simple string and
 * `"-TEXT"` is an error, if a letter follows the sign.
 */
export type CommandCase = readonly [command: string | readonly TestArgument[], reply: Recorded];

/** A reply that differs from the expected one. */
export interface ReplyMismatch {
  readonly command: string;
  readonly wanted: Recorded;
  readonly got: Recorded;
}

/** Runs the lines in order, and returns the replies that differ from the expected ones. */
export function runLines(tester: CommandTester, lines: readonly CommandCase[]): ReplyMismatch[] {
  const mismatches: ReplyMismatch[] = [];
  for (const [command, reply] of lines) {
    const words = typeof command === "string" ? splitWords(command) : command;
    const [name, ...rest] = words;
    const wanted = expand(reply);
    const got = tester.run(String(name).toLowerCase(), ...rest);
    if (isDeepStrictEqual(got, wanted)) continue;
    mismatches.push({ command: words.join(" ").slice(0, 200), wanted, got });
  }
  return mismatches;
}

/** Returns a function that defines one test for each named list of lines. */
export function caseRunner(tester: () => CommandTester) {
  return (cases: Readonly<Record<string, CommandCase[]>>): void => {
    test.each(Object.entries(cases))("%s", (_name, lines) =>
      expect(runLines(tester(), lines)).toEqual([]),
    );
  };
}

/** Returns an error reply with this text. */
export function failure(text: string): ErrorText {
  return new ErrorText(text);
}

function splitWords(line: string): TestArgument[] {
  return line.split(" ").map((word) => (word === '""' ? "" : word));
}

function expand(reply: Recorded): Recorded {
  if (typeof reply !== "string") return reply;
  if (/^\+[A-Za-z]/.test(reply)) return new SimpleText(reply.slice(1));
  return /^-[A-Z]/.test(reply) ? new ErrorText(reply.slice(1)) : reply;
}
