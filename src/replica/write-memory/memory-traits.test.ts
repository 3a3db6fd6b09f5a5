// Tests that a write which its command rejects for its offset does not count as needing memory.
import { expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { dataCommands } from "../../commands/table.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { paddedLengthOf } from "./memory-traits.ts";

const MAX = limits.stringBytesMax;

test.each([
  [`setrange k ${MAX - 5} world`, MAX - 5],
  [`setrange k ${MAX - 4} world`, 0],
  [`setbit k ${8 * MAX - 8} 1`, MAX - 1],
  [`setbit k ${8 * MAX} 1`, 0],
  [`bitfield k set u8 #${MAX - 1} 1`, MAX - 1],
  [`bitfield k set u8 #${MAX} 1`, 0],
])("%s pads to %d bytes", (line, length) => {
  const words = line.split(" ");
  const command = dataCommands.find(({ name }) => name === words[0])!;
  expect(paddedLengthOf(command, argsOf(words))).toBe(length);
});
