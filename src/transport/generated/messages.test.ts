// Tests that the committed code matches what the current schema generates.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { generateMessages } from "../../../proto/generate.ts";

test("the generated messages match the schema (to update: node proto/generate.ts)", () => {
  const committed = readFileSync(new URL("messages.ts", import.meta.url), "utf8");
  expect(committed).toBe(generateMessages());
});
