// Splits a line into command arguments.
import { splitWords } from "../../base/split-words.ts";

/** Like {@link splitWords}, for text or bytes. */
export function splitArgs(line: string | Buffer, rejectsReturns = false): Buffer[] | null {
  const bytes = typeof line === "string" ? Buffer.from(line) : line;
  const words = splitWords(bytes.toString("latin1"), rejectsReturns);
  return words?.map((word) => Buffer.from(word, "latin1")) ?? null;
}
