// Tests the exchange between a script thread and the event loop within one thread. The thread's
// side would block, so the loop's side runs inside the wakeup callback.
import { expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { Args } from "../../resp/args.ts";
import { EXCHANGE_BYTES, LoopSide, MessageBytes, ThreadSide } from "./exchange.ts";
import { kindOf, protocolOf, ThreadRequest, readArgs, writeArgs } from "./messages.ts";
import { argsOf } from "../../resp/args-builder.ts";

test.each([0, 1, 100, 262_143, 262_144, 262_145, 1_000_000])(
  "sends %i bytes in both directions",
  (size) => {
    const memory = new SharedArrayBuffer(EXCHANGE_BYTES);
    const loop = new LoopSide(memory);
    const text = Buffer.alloc(size, "0123456789");
    const seen: string[] = [];
    const answer = (): void => {
      if (loop.receive()) {
        const args = new Args();
        readArgs(loop.received, args);
        seen.push(`${kindOf(loop.received)} ${protocolOf(loop.received)} ${args.text(0)}`);
        const back = Buffer.from(args.bytesAt(1));
        loop.respond(back, viewOf(back), back.length);
      }
      // Makes the thread call this function again for the next chunk.
      loop.sleep();
    };
    const thread = new ThreadSide(memory, answer);
    const question = new MessageBytes();
    for (let round = 0; round < 3; round++) {
      writeArgs(question, ThreadRequest.call, 3, argsOf([Buffer.from("GET"), text]));
      expect(loop.sleep()).toBe(true);
      thread.request(question);
      const { bytes, length } = thread.received;
      expect(text.equals(bytes.subarray(0, length))).toBe(true);
    }
    expect(seen).toEqual(Array.from({ length: 3 }, () => "1 3 GET"));
  },
);

test("receives consecutive long requests into one buffer of their size", () => {
  const memory = new SharedArrayBuffer(EXCHANGE_BYTES);
  const loop = new LoopSide(memory);
  const buffers = new Set<Buffer>();
  const thread = new ThreadSide(memory, () => {
    const isPartial = loop.hasPartialRequest;
    expect(loop.receive()).toBe(!isPartial);
    buffers.add(loop.received.bytes);
    if (!isPartial) loop.respond(loop.received.bytes, loop.received.view, 0);
    loop.sleep();
  });
  const question = new MessageBytes();
  writeArgs(question, ThreadRequest.call, 2, argsOf([Buffer.alloc(3_000_000)]));
  loop.sleep();
  for (let round = 0; round < 3; round++) thread.request(question);
  expect([...buffers].map(({ length }) => length)).toEqual([question.length]);
});
