// Tests that the fast path of the JSON encoder gives the same text and errors as the general one.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { propertyRuns } from "../../../test/support/scale.ts";
import { encodeJson } from "./json-text.ts";

function outcomeOf(value: unknown): string {
  try {
    return encodeJson(value);
  } catch (error) {
    return String(error);
  }
}

test("a value is encoded alike with toJSON, which selects the general path", async () => {
  const values = fc.oneof(
    fc.jsonValue({ stringUnit: "binary" }),
    fc.anything({ withBigInt: true, withMap: true, withSparseArray: true, withTypedArray: true }),
  );
  const property = fc.asyncProperty(values, async (value) => {
    expect(outcomeOf([value])).toBe(outcomeOf({ toJSON: () => [value] }));
  });
  await fc.assert(property, propertyRuns(300));
});

test("a getter cannot replace its value after the check", () => {
  const numbers = [1, Number.NaN];
  const inner = {
    get number(): unknown {
      return numbers.shift();
    },
  };
  expect(encodeJson({ list: [inner] })).toBe('{"list":[{"number":1}]}');
});
