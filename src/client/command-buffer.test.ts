// Tests that buffered commands reach the socket unchanged, in order and in one write.
import { Writable } from "node:stream";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { propertyRuns } from "../../test/support/scale.ts";
import { encodeCommand } from "../resp/command-encoder.ts";
import { CommandBuffer } from "./command-buffer.ts";

/** Returns a buffer whose socket keeps the chunks of each write without copying them. */
function recorded(): { buffer: CommandBuffer; writes: Buffer[][] } {
  const writes: Buffer[][] = [];
  const socket = new Writable({
    writev(chunks, done) {
      writes.push(chunks.map(({ chunk }) => chunk as Buffer));
      done();
    },
  });
  return { buffer: new CommandBuffer(socket as never), writes };
}

const lengths = fc.oneof(fc.nat(40), fc.nat(9000), fc.constantFrom(8192, 8193, 70_000));
const words = fc.oneof(
  fc.string({ unit: "binary" }),
  fc.tuple(fc.constantFrom("x", "é", "\u0100", "\ud800"), lengths).map(([a, n]) => a.repeat(n)),
  lengths.map((length) => Buffer.alloc(length, "bytes")),
);

test("the commands of one microtask are encoded exactly, and written together", async () => {
  const groups = fc.array(fc.array(fc.array(words), { minLength: 1 }));
  const property = fc.asyncProperty(groups, async (all) => {
    const { buffer, writes } = recorded();
    for (const commands of all) {
      for (const args of commands) buffer.add(args);
      await Promise.resolve();
    }
    const expected = all.map((commands) => Buffer.concat(commands.map(encodeCommand)));
    expect(writes.map((chunks, at) => Buffer.concat(chunks).equals(expected[at]!))).toEqual(
      all.map(() => true),
    );
  });
  await fc.assert(property, propertyRuns(20));
});

test.each([10, 100_000])("the caller may reuse %i bytes before they are written", (length) => {
  const { buffer, writes } = recorded();
  const value = Buffer.alloc(length, "a");
  const expected = encodeCommand(["ECHO", value]);
  buffer.add(["ECHO", value]);
  value.fill("b");
  buffer.flush();
  expect(Buffer.concat(writes.flat()).equals(expected)).toBe(true);
});
