// The cores that a process may use, by the files of control groups.
import { expect, test } from "vitest";
import { usableCores } from "./cores.ts";

test.each([
  ["", 64],
  ["max 100000\n", 64],
  ["150000 100000\n", 2],
  ["20000 100000\n", 1],
  ["9900000 100000\n", 64],
])("of 64 cores a quota of %j leaves %i", (quota, cores) => {
  expect(usableCores(64, quota)).toBe(cores);
});
