// Tests that rewritten chunks declare constants, and that variables stay live across chunks.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { makeBindingsConstant } from "./constant-bindings.mjs";

const CHUNKS = {
  "state.mjs": `var STEP = 2;
var table = { size: 0 };
var count = 0;
var swapped = "a";
var last = "";
function advance() {
  count += STEP;
  table.size++;
  ({ swapped } = { swapped: "b" });
  for (last of ["x", "y"]);
}
export { STEP, table, count, swapped, last, advance };`,
  "relay.mjs": `import { count } from "./state.mjs";
export { count as relayed };`,
  "main.mjs": `import { STEP, table, swapped, last, advance as step } from "./state.mjs";
import { relayed } from "./relay.mjs";
step();
console.log(STEP, table.size, relayed, swapped, last);`,
};

test("makes only names that are never assigned constant", () => {
  const directory = mkdtempSync(join(tmpdir(), "kvorum-bindings-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  for (const [name, text] of Object.entries(CHUNKS)) writeFileSync(join(directory, name), text);
  const [state, , main] = Object.keys(CHUNKS).map((name) => join(directory, name));
  makeBindingsConstant(Object.keys(CHUNKS).map((name) => join(directory, name)));
  const declared = readFileSync(state!, "utf8").match(/^(const|var) \w+(?= )/gm);
  expect(declared).toEqual(["const STEP", "const table", "var count", "var swapped", "var last"]);
  expect(readFileSync(main!, "utf8")).toContain("const STEP = STEP$in;");
  expect(execFileSync(process.execPath, [main!], { encoding: "utf8" })).toBe("2 1 2 b y\n");
});

test("declares the names of a list one by one, unless that could change their values", () => {
  const directory = mkdtempSync(join(tmpdir(), "kvorum-bindings-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, "lists.mjs");
  const source = `const box = { n: 1 };
let [{ n }, a] = [box, 2], [b, c] = [
  (0, 3),
  (() => { const [x, y] = [2, 2]; return x * y; })(),
];
const [{ n: late }, d] = [box, ++box.n];
const [e = 5, ...f] = [undefined, 6];
const [g, h] = [...[7], 8];
console.log(n, a, b, c, late, d, e, f[0], g, h);`;
  writeFileSync(file, source);
  makeBindingsConstant([file]);
  const text = readFileSync(file, "utf8");
  expect(text).toContain("let { n } = box, a = 2,");
  expect(text).toContain("const x = 2, y = 2;");
  expect(text.split("\n")).toHaveLength(source.split("\n").length);
  expect(execFileSync(process.execPath, [file], { encoding: "utf8" })).toBe(
    "1 2 3 4 2 2 5 6 7 8\n",
  );
});
