// Tests that the list of failpoints matches their uses in the source code.
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { FAILPOINTS } from "./failpoints.ts";

const PRODUCT = new URL("../", import.meta.url);
const REACHED = /failpoints\.reached\?\.\(\s*"([^"]*)"/g;

/** Returns the concatenated source files outside src/base. */
function productText(): string {
  return readdirSync(PRODUCT, { recursive: true, encoding: "utf8" })
    .map((name) => name.replaceAll("\\", "/"))
    .filter((name) => name.endsWith(".ts") && !name.startsWith("base/"))
    .map((name) => readFileSync(new URL(name, PRODUCT), "utf8"))
    .join("\n");
}

test("every failpoint is used in exactly one place in the source", () => {
  const names = Array.from(productText().matchAll(REACHED), (match) => match[1]!);
  expect(names.toSorted()).toEqual(FAILPOINTS.toSorted());
});
