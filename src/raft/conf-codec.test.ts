// Tests the encoding of configuration entries: golden bytes, round trips and corrupt input.
import { limits } from "../base/limits/limits.ts";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { DbError } from "../base/errors.ts";
import { corrupt } from "../base/testing/corrupt.ts";
import { EMPTY_CONF } from "./conf-change.ts";
import { decodeConf, encodeConf } from "./conf-codec.ts";
import type { ConfState } from "./types.ts";
import { propertyRuns } from "../../test/support/scale.ts";

const JOINT: ConfState = {
  voters: [3, 200],
  votersOutgoing: [1, 3],
  learners: [7],
  learnersNext: [1],
  autoLeave: true,
};
const GOLDEN = "0101 02 03 c801 02 01 03 01 07 01 01 02 abcd".replaceAll(" ", "");

function hex(text: string): Uint8Array {
  return Uint8Array.from(Buffer.from(text.replaceAll(" ", ""), "hex"));
}

function codeOf(act: () => unknown): string {
  try {
    act();
  } catch (error) {
    if (error instanceof DbError) return error.code;
    throw error;
  }
  return "none";
}

describe("configuration entries", () => {
  test("have the format described in docs/internals/raft-config-format.md", () => {
    expect(Buffer.from(encodeConf(JOINT, hex("abcd"))).toString("hex")).toBe(GOLDEN);
    expect(decodeConf(hex(GOLDEN))).toEqual({ conf: JOINT, context: hex("abcd") });
  });

  test("survive a round trip", async () => {
    const id = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER });
    const ids = fc.uniqueArray(id, { minLength: 4, maxLength: 20 });
    await fc.assert(
      fc.property(ids, fc.nat(3), fc.uint8Array({ maxLength: 300 }), (all, cut, context) => {
        const sorted = all.toSorted((left, right) => left - right);
        const conf: ConfState = {
          ...EMPTY_CONF,
          voters: sorted.slice(cut),
          learners: sorted.slice(0, cut),
        };
        const record = decodeConf(encodeConf(conf, context));
        expect(record.conf).toEqual(conf);
        expect(Buffer.compare(record.context, context)).toBe(0);
      }),
    );
  });

  test.each([
    { name: "empty input", bytes: "" },
    { name: "only a version", bytes: "01" },
    { name: "an unknown version", bytes: "0200 0101 00 00 00 00" },
    { name: "unknown flags", bytes: "0102 0101 00 00 00 00" },
    { name: "a truncated list", bytes: "0100 0201" },
    { name: "a count above the member limit", bytes: "0100 81 08" },
    { name: "node ID 0", bytes: "0100 0100 00 00 00 00" },
    { name: "a node ID above 2^53 - 1", bytes: "0100 01 8080808080808010 00 00 00 00" },
    { name: "an overlong number", bytes: "0100 01 808080808080808080808001 00 00 00 00" },
    { name: "a number not in its shortest form", bytes: "0100 01 8100 00 00 00 00" },
    { name: "unsorted node IDs", bytes: "0100 02 0201 00 00 00 00" },
    { name: "a learner that is also a voter", bytes: "0100 0101 00 0101 00 00" },
    { name: "autoLeave outside a joint configuration", bytes: "0101 0101 00 00 00 00" },
    { name: "a truncated context", bytes: "0100 0101 00 00 00 02 ab" },
    { name: "bytes after the context", bytes: "0100 0101 00 00 00 01 abcd" },
  ])("are rejected if corrupt: $name", ({ bytes }) => {
    expect(codeOf(() => decodeConf(hex(bytes)))).toBe("RAFT_CONF_DAMAGED");
  });

  test("decode or throw RAFT_CONF_DAMAGED for random bytes", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        expect(["none", "RAFT_CONF_DAMAGED"]).toContain(codeOf(() => decodeConf(bytes)));
      }),
      propertyRuns(2000),
    );
  });

  test("decode or throw RAFT_CONF_DAMAGED if any one byte is changed", () => {
    const good = hex(GOLDEN);
    for (let at = 0; at < good.length; at++) {
      for (let value = 0; value < 256; value++) {
        const bad = good.slice();
        bad[at] = value;
        expect(["none", "RAFT_CONF_DAMAGED"]).toContain(codeOf(() => decodeConf(bad)));
      }
    }
  });

  test("throw RAFT_CONF_DAMAGED or re-encode to the same bytes after any corruption", async () => {
    const long = { ...EMPTY_CONF, voters: [1, 2, 300], learners: [7, 2 ** 40] };
    const right = fc.constantFrom(hex(GOLDEN), encodeConf(long, Buffer.from("context")));
    let taken = 0;
    await fc.assert(
      fc.property(corrupt(right), (bytes) => {
        if (codeOf(() => decodeConf(bytes)) === "RAFT_CONF_DAMAGED") return;
        const { conf, context } = decodeConf(bytes);
        expect(Buffer.compare(encodeConf(conf, context), bytes)).toBe(0);
        taken++;
      }),
      propertyRuns(5_000, 24),
    );
    expect(taken).toBeGreaterThan(100);
  });

  test("cannot be encoded from an invalid configuration or an oversized context", () => {
    const nobody = new Uint8Array(0);
    expect(codeOf(() => encodeConf({ ...EMPTY_CONF, voters: [2, 1] }, nobody))).toBe(
      "RAFT_CONF_INVALID",
    );
    const long = new Uint8Array(limits.confContextBytesMax + 1);
    expect(codeOf(() => encodeConf(EMPTY_CONF, long))).toBe("RAFT_CONF_INVALID");
  });
});
