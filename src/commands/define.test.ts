// Tests the fields that are derived from a command's row: the arity and keys from its syntax, and
// the ID from its name.
import { describe, expect, it } from "vitest";
import { defineCommand, derivedFrom, internalCommand } from "./define.ts";

const ROW = { flags: [], summary: "", since: "1.0.0" } as const;
const NONE = { first: 0, last: 0, step: 0 };

describe("fields derived from a row", () => {
  it.each([
    ["a", "", 1, NONE],
    ["a", "key value", 3, { first: 1, last: 1, step: 1 }],
    ["a|b", "key [COUNT count:integer [ANY]]", -3, { first: 2, last: 2, step: 1 }],
    ["a", "AND|OR to:key key [key ...]", -4, { first: 2, last: -1, step: 1 }],
    ["a", "key value [key value ...]", -3, { first: 1, last: -1, step: 2 }],
    ["a", "key [key ...] timeout:double", -3, { first: 1, last: -2, step: 1 }],
    ["a", "to:key [key [key ...]]", -2, { first: 1, last: -1, step: 1 }],
    ["a", "numkeys:integer key value [key value ...]", -4, { ...NONE, countAt: 1, countStep: 2 }],
    ["a", "script numkeys:integer [key [key ...]] [arg [arg ...]]", -3, { ...NONE, countAt: 2 }],
    ["a", "(AT x y | NAME name) (unit=M|KM)", -4, NONE],
    ["a", "ID id | NAME name", 3, NONE],
    ["a", "word [key]", -2, NONE],
  ])("%s %s", (name, syntax, arity, keys) => {
    expect(derivedFrom({ ...ROW, name, syntax })).toEqual({ arity, keys, complexity: "O(1)" });
  });

  it("rejects a command with several keys and no cross-shard rule", () => {
    const row = { ...ROW, name: "new", id: 1, syntax: "key to:key", apply: (): void => {} };
    expect(() => defineCommand("string", row)).toThrow("cross-shard rule");
  });

  it("rejects an internal command without an ID, and a syntax with an unclosed bracket", () => {
    const row = { ...ROW, apply: (): void => {} };
    expect(() => internalCommand("string", { ...row, name: "new", arity: 1 })).toThrow("ids.ts");
    expect(() => defineCommand("string", { ...row, name: "get", id: 1, syntax: "[a" })).toThrow(
      "closed",
    );
  });
});
