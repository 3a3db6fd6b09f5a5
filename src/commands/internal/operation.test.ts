// Tests the encoding of operations in log entries: golden bytes, round trips and corruption.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { corrupt } from "../../base/testing/corrupt.ts";
import { Args } from "../../resp/args.ts";
import {
  decodeOperation,
  encodeOperation,
  encodeWithOrigin,
  OPERATION_ORIGIN,
  OPERATION_RESP3,
  OperationBuffer,
  type OperationOrigin,
  operationCommandId,
  operationDatabase,
  operationFlags,
  readOrigin,
} from "./operation.ts";
import { argsOf, type TestArgument } from "../testing/command-tester.ts";
import { propertyRuns } from "../../../test/support/scale.ts";

const ORIGIN: OperationOrigin = {
  session: 0x1_0000_0002,
  sequence: 7,
  acknowledged: 5,
  protocol: 3,
};

function encode(command: number, database: number, given: readonly TestArgument[]): Uint8Array {
  const buffer = new OperationBuffer();
  encodeOperation(buffer, command, database, 0, argsOf(given));
  return Uint8Array.from(buffer.bytes.subarray(0, buffer.length));
}

function encodeFrom(words: readonly TestArgument[], origin: OperationOrigin | null): Uint8Array {
  const plain = encode(2, 3, words);
  const buffer = new OperationBuffer();
  encodeWithOrigin(buffer, plain, viewOf(plain), 0, plain.length, origin);
  return Uint8Array.from(buffer.bytes.subarray(0, buffer.length));
}

/** Removes the spaces between groups of hexadecimal digits. */
function hex(groups: string): string {
  return groups.replaceAll(" ", "");
}

function textsOf(args: Args): string[] {
  return Array.from({ length: args.count - 1 }, (_, place) => args.text(place + 1));
}

describe("operations in log entries", () => {
  // These bytes are stored on disk, so a change here is a new format. The layout is in
  // docs/internals/entry-format.md.
  test("SET a xyz in database 3 has a fixed encoding", () => {
    const bytes = encode(2, 3, ["a", "xyz"]);
    expect(Buffer.from(bytes).toString("hex")).toBe(
      hex("18000000 0200 03 00 02000000 01000000 61 03000000 78797a"),
    );
  });

  test("an operation with an origin has a fixed encoding", () => {
    const bytes = encodeFrom(["a", "xyz"], ORIGIN);
    expect(Buffer.from(bytes).toString("hex")).toBe(
      hex(
        "30000000 0200 03 03 000020000000f041 0000000000001c40 0000000000001440 " +
          "02000000 01000000 61 03000000 78797a",
      ),
    );
  });

  test("decodes the command, database, flags, origin and arguments", () => {
    const bytes = encodeFrom(["a", "xyz"], ORIGIN);
    const view = viewOf(bytes);
    const args = new Args(1);
    expect(decodeOperation(bytes, view, 0, args)).toBe(bytes.length);
    expect(operationCommandId(view, 0)).toBe(2);
    expect(operationDatabase(bytes, 0)).toBe(3);
    expect(operationFlags(bytes, 0)).toBe(OPERATION_ORIGIN | OPERATION_RESP3);
    const origin: OperationOrigin = { session: 0, sequence: 0, acknowledged: 0, protocol: 0 };
    readOrigin(bytes, view, 0, origin);
    expect(origin).toEqual(ORIGIN);
    expect(args.length(0)).toBe(0);
    expect(textsOf(args)).toEqual(["a", "xyz"]);
  });

  test("an operation that has an origin keeps it", () => {
    const bytes = encodeFrom(["a"], ORIGIN);
    const buffer = new OperationBuffer();
    const other = { ...ORIGIN, sequence: 99 };
    encodeWithOrigin(buffer, bytes, viewOf(bytes), 0, bytes.length, other);
    expect(buffer.bytes.subarray(0, buffer.length).equals(bytes)).toBe(true);
    expect(encodeFrom(["a"], null)).toEqual(encode(2, 3, ["a"]));
  });

  test("round-trips any sequence of operations", async () => {
    const word = fc.uint8Array({ maxLength: 300 });
    const operation = fc.record({
      command: fc.integer({ min: 1, max: 65535 }),
      database: fc.integer({ min: 0, max: 15 }),
      words: fc.array(word, { maxLength: 70 }),
    });
    await fc.assert(
      fc.property(fc.array(operation, { maxLength: 6 }), (operations) => {
        const buffer = new OperationBuffer();
        for (const { command, database, words: given } of operations) {
          encodeOperation(buffer, command, database, 0, argsOf(given));
        }
        const bytes = Uint8Array.from(buffer.bytes.subarray(0, buffer.length));
        const view = viewOf(bytes);
        const args = new Args();
        let at = 0;
        for (const { command, database, words: given } of operations) {
          expect(operationCommandId(view, at)).toBe(command);
          expect(operationDatabase(bytes, at)).toBe(database);
          at = decodeOperation(bytes, view, at, args);
          expect(args.count).toBe(given.length + 1);
          given.forEach((bytesGiven, place) => {
            expect(Buffer.compare(args.bytesAt(place + 1), bytesGiven)).toBe(0);
          });
        }
        expect(at).toBe(bytes.length);
      }),
    );
  });
});

describe("corrupt operations", () => {
  const whole = encodeFrom(["key", "value", ""], ORIGIN);

  /**
   * Decodes the operation at offset 0, checks that all ranges are in bounds, and returns the
   * outcome.
   */
  function attempt(bytes: Uint8Array): string {
    const args = new Args();
    let next = 0;
    try {
      next = decodeOperation(bytes, viewOf(bytes), 0, args);
    } catch (error) {
      return error instanceof DbError ? error.code : String(error);
    }
    for (let index = 0; index < args.count; index++) {
      if (args.offset(index) + args.length(index) > next) return "outside";
    }
    return next <= bytes.length ? "taken" : "outside";
  }

  test("rejects an operation that is truncated at any byte", () => {
    expect(attempt(whole)).toBe("taken");
    for (let length = 0; length < whole.length; length++) {
      expect(attempt(whole.slice(0, length)), `cut to ${length}`).toBe("BAD_ENTRY");
    }
  });

  test.each([
    ["a length of 0", 0, 0],
    ["a length shorter than the header", 0, 11],
    ["a length that is one byte too long", 0, whole.length + 1],
    ["the maximum length", 0, 0xffffffff],
    ["too many arguments", 32, 4],
    ["too few arguments", 32, 2],
    ["no arguments", 32, 0],
    ["the maximum argument count", 32, 0xffffffff],
    ["an argument that is one byte too long", 36, 4],
    ["an argument of the maximum length", 36, 0xffffffff],
  ])("rejects %s", (_name, at, value) => {
    const bytes = Uint8Array.from(whole);
    viewOf(bytes).setUint32(at, value, true);
    expect(attempt(bytes)).toBe("BAD_ENTRY");
  });

  test("rejects a database number above that of the system database", () => {
    const bytes = Uint8Array.from(whole);
    bytes[6] = 17;
    expect(attempt(bytes)).toBe("BAD_ENTRY");
  });

  test("random corruption is rejected or harmless", async () => {
    const right = fc.constantFrom(
      whole,
      encode(5, 1, ["k", "x".repeat(300), ""]),
      encode(2, 0, []),
    );
    await fc.assert(
      fc.property(corrupt(right), (bytes) => {
        expect(["taken", "BAD_ENTRY"]).toContain(attempt(bytes));
      }),
      propertyRuns(5_000, 25),
    );
  });

  test("random bytes are rejected or harmless", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 80 }), (bytes) => {
        expect(["taken", "BAD_ENTRY"]).toContain(attempt(bytes));
      }),
    );
  });
});
