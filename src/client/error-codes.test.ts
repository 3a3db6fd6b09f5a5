// Tests the check of error codes, and keeps their type in step with the manual.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { hasErrorCode } from "./error-codes.ts";

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), "utf8");

test("the type ErrorCode has every code of docs/reference/errors.md", () => {
  const source = read("error-codes.ts");
  const codes = read("../../docs/reference/errors.md").match(/(?<=^\| `)[A-Z][A-Z\d_]+/gm)!;
  expect(codes.filter((code) => !source.includes(`| "${code}"`))).toEqual([]);
});

test.each([null, "EBUSY", Object.assign(new Error("busy"), { code: "EBUSY" })])(
  "%s is not a DbError",
  (value) => expect(hasErrorCode(value, "EBUSY")).toBe(false),
);
