// Tests the parsing of the command line of `npm run large`.
import { expect, test } from "vitest";
import { readOptions } from "./options.ts";

test("--acts accepts only the names of scenarios", () => {
  const actsOf = (names: string) => readOptions(["--gb", "0.001", "--acts", names]).acts;
  expect(actsOf("away,lost")).toEqual(["away", "lost"]);
  expect(() => actsOf("away,lots")).toThrow(/^--acts: lots .* away, lost, /);
});
