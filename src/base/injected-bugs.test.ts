// Tests that the injected bugs are disabled, and that production code cannot enable them.
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { injectedBugs } from "./injected-bugs.ts";

const PRODUCT = new URL("../", import.meta.url);
const NAMES = Object.keys(injectedBugs);

/** Returns the concatenated source files outside src/base, without tests and test helpers. */
function productText(): string {
  return readdirSync(PRODUCT, { recursive: true, encoding: "utf8" })
    .map((name) => name.replaceAll("\\", "/"))
    .filter((name) => name.endsWith(".ts") && !/\.test\.ts$|^base\/|\/testing\//.test(name))
    .map((name) => readFileSync(new URL(name, PRODUCT), "utf8"))
    .join("\n");
}

test("no bug is enabled by default", () => {
  for (const isOn of Object.values(injectedBugs)) expect(isOn).toBe(false);
});

test("production code reads every flag in exactly one place", () => {
  const names = Array.from(productText().matchAll(/injectedBugs\.(\w+)/g), (match) => match[1]!);
  expect(names.toSorted()).toEqual(NAMES.toSorted());
});

test("production code only reads the flags", () => {
  const text = productText().replaceAll(
    /import \{ injectedBugs \} from "(?:\.\.\/)+base\/injected-bugs\.ts";/g,
    "",
  );
  expect(text).not.toMatch(/injectedBugs(?!\.\w+\b)|injectedBugs\.\w+\s*=[^=]/);
});
