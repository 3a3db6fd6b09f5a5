// Tests the command line of the nemesis, including the lines with which the release tier runs it.
import { expect, test } from "vitest";
import { parseOptions } from "./options.ts";
import { PROFILES } from "./profiles.ts";

function parse(line: string): NonNullable<ReturnType<typeof parseOptions>> {
  return parseOptions(line.split(" "))!;
}

test.each(Object.entries(PROFILES))(
  "the release and nightly runs of %s are valid",
  (name, profile) => {
    for (const flags of [profile.release, ...profile.nightly]) {
      expect(parse(`--profile ${name} ${flags}`).map((run) => run.profile)).toEqual([profile]);
    }
  },
);

test("options override the defaults of a profile, and the printed flags repeat a run", () => {
  const [, second] = parse("--profile disk --rounds 2 --seed 7 --minutes 0.5");
  expect(second!.settings).toMatchObject({ seed: 8, seconds: 30, megabytes: 20_000, shards: 1 });
  expect(parse(second!.flags)).toEqual([second]);
});

test("workers limit the default profiles to those that support them", () => {
  const names = parse("--workers 2").map(({ flags }) => flags.split(" ")[1]);
  expect(names).toEqual(["none", "kill", "growth"]);
});

test.each([
  ["--profile tide", "--profile must be one of"],
  ["--profile pause --workers 2", "does not support --workers"],
  ["--engine tape", "--engine must be one of"],
  ["--shards 1.5", "--shards"],
  ["--seed x", "--seed"],
  ["--seconds 5 --minutes 2", "--seconds cannot be used with --minutes"],
  ["--profile kill --dir data", "--dir requires the profile disk"],
])("%s is rejected", (line, message) => {
  expect(() => parse(line)).toThrow(message);
});
