// Tests that the worst case of each kind of payload fits into a message between nodes.
import { afterEach, describe, expect, test } from "vitest";
import { KIB, MIB } from "./limit.ts";
import { changeLimits, limits } from "./limits.ts";

/** A generous bound on the headers of an entry, its operations and the message. */
const HEADERS_BYTES = 16 * KIB;

afterEach(() => changeLimits({}));

describe.each([576 * MIB, 80 * MIB, 8 * MIB, 1 * MIB])("with messages of %i bytes", (most) => {
  test("Raft log entries fit", () => {
    changeLimits({ messageBytesMax: most });
    const { messageBytesMax, operationBytesMax } = limits;
    // A batch that is not full accepts one more operation.
    expect(limits.batchBytesMax + operationBytesMax + HEADERS_BYTES).toBeLessThan(messageBytesMax);
    // The effects of a script follow the other operations of the entry.
    const scripted = limits.scriptedEntryBytesMax + limits.scriptEffectsBytesMax;
    expect(scripted + HEADERS_BYTES).toBeLessThan(messageBytesMax);
    expect(limits.entryMessageBytesMax).toBeLessThan(messageBytesMax / 2);
  });

  test("a value fits into an operation together with the data of participant shards", () => {
    changeLimits({ messageBytesMax: most });
    const { valueBytesMax, txnPrepareBytesMax, operationBytesMax } = limits;
    expect(valueBytesMax + 64 * KIB + 2 * txnPrepareBytesMax + HEADERS_BYTES).toBeLessThan(
      operationBytesMax,
    );
    expect(valueBytesMax).toBeGreaterThan(most / 2);
  });

  test("reply parts fit", () => {
    changeLimits({ messageBytesMax: most });
    expect(limits.replyChunkBytes).toBeLessThan(most / 2);
  });
});

test("values can be as large as in Redis, and transactions fit into an operation", () => {
  expect(limits.valueBytesMax).toBe(512 * MIB);
  expect(limits.transactionBytesMax).toBeLessThan(limits.operationBytesMax);
});
