// Tests the encoding of snapshot sections, and parsing them with arbitrary chunking and corruption.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { META } from "../testing/sample-state.ts";
import {
  encodeEnd,
  encodeMeta,
  magicOf,
  makeSection,
  Section,
  SectionParser,
} from "./snapshot-file.ts";

const STREAM: Buffer = Buffer.concat([
  magicOf(1),
  encodeMeta(META),
  makeSection(Section.sessions, new Uint8Array(16)),
  makeSection(Section.keyspace, Buffer.from("chunk")),
  encodeEnd(3),
]);

/** Returns the kinds of the parsed sections, and whether the end section was reached. */
function parse(pieces: readonly Uint8Array[]): { kinds: number[]; complete: boolean } {
  const kinds: number[] = [];
  const parser = new SectionParser({ onSection: (kind) => kinds.push(kind) });
  for (const piece of pieces) parser.add(piece);
  return { kinds, complete: parser.complete };
}

describe("snapshot sections", () => {
  test("match the golden bytes", () => {
    const section = makeSection(Section.keyspace, Buffer.from("chunk"));
    expect(Buffer.from(section).toString("hex")).toBe("03000000050000003ec82fb56368756e6b");
    expect(Buffer.from(magicOf(1)).toString("hex")).toBe("4b56534e41500002");
    expect(Buffer.from(magicOf(2)).toString("hex")).toBe("4b56534e41500004");
  });

  test("are parsed the same however the stream is chunked", async () => {
    const cuts = fc.array(fc.nat(STREAM.length), { maxLength: 6 });
    await fc.assert(
      fc.property(cuts, (places) => {
        const sorted = [0, ...places.toSorted((left, right) => left - right), STREAM.length];
        const pieces = sorted.slice(1).map((end, at) => STREAM.subarray(sorted[at], end));
        expect(parse(pieces)).toEqual({ kinds: [1, 2, 3], complete: true });
      }),
    );
  });

  test("are incomplete or rejected as corrupt if any bit is flipped", () => {
    for (let bit = 0; bit < STREAM.length * 8; bit++) {
      const corrupt = Buffer.from(STREAM);
      corrupt[bit >> 3]! ^= 1 << (bit & 7);
      const outcome = attempt(corrupt);
      expect(["incomplete", "SNAPSHOT_CORRUPT"], `bit ${bit}`).toContain(outcome);
    }
  });

  test("are rejected with the format number if the format is unsupported", () => {
    for (const version of [1, 3]) {
      const other = Buffer.from(STREAM);
      other[7] = version;
      expect(() => parse([other])).toThrow(
        `unsupported format ${version} (this release reads 2 and 4)`,
      );
    }
  });

  test("are corrupt if they follow the end section, or if its count is wrong", () => {
    expect(attempt(Buffer.concat([STREAM, makeSection(3, new Uint8Array(0))]))).toBe(
      "SNAPSHOT_CORRUPT",
    );
    expect(attempt(Buffer.concat([magicOf(1), encodeEnd(1)]))).toBe("SNAPSHOT_CORRUPT");
    expect(attempt(STREAM.subarray(0, STREAM.length - 1))).toBe("incomplete");
  });
});

function attempt(stream: Uint8Array): string {
  try {
    return parse([stream]).complete ? "complete" : "incomplete";
  } catch (error) {
    return (error as { code?: string }).code ?? String(error);
  }
}
