// Compares the linear matcher with a test of each position.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Substring } from "./substring.ts";

test("counts the positions at which the part starts", async () => {
  const text = (maxLength: number) => fc.string({ unit: fc.constantFrom("a", "b"), maxLength });
  const property = fc.property(text(30), text(5), (whole, part) => {
    const starts = Array.from({ length: whole.length + 1 }, (_, at) => whole.startsWith(part, at));
    const bytes = Buffer.from(`a${whole}a`);
    const count = new Substring(Buffer.from(part)).countIn(bytes, 1, bytes.length - 1);
    expect(count).toBe(starts.filter(Boolean).length);
  });
  await fc.assert(property, { seed: 1, numRuns: 500 });
});
