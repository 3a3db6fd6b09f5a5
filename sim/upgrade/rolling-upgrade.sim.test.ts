// A short run of `npm run sim:upgrade`.
import { expect, test } from "vitest";
import { missingHistory, PREVIOUS_RELEASE } from "../../test/support/releases.ts";
import { NoTranscript } from "../run/transcript.ts";
import { loadPreviousCode } from "./previous-code.ts";
import { RollingUpgrade } from "./rolling-upgrade.ts";

test("the previous release upgrades under transactions, migrations and faults", async ({
  skip,
}) => {
  const previous = await loadPreviousCode();
  skip(previous === null, missingHistory(PREVIOUS_RELEASE));
  const plan = { seed: 1, minutes: 0.1, calmSeconds: 3 };
  const report = await new RollingUpgrade(plan, previous!, new NoTranscript()).run();
  expect(report.findings).toEqual([]);
  expect(report.answered).toBeGreaterThan(100);
  expect(report.moves).toBeGreaterThan(0);
});
