// A short run of `npm run sim:upgrade`.
import { expect, test } from "vitest";
import { NoTranscript } from "../run/transcript.ts";
import { EARLIER, loadEarlierCode } from "./earlier-code.ts";
import { GoingOver } from "./going-over.ts";

test(`machines of ${EARLIER} go over under transactions, moves and faults`, async ({ skip }) => {
  const earlier = await loadEarlierCode();
  skip(earlier === null, `the history of this clone does not reach back to ${EARLIER}`);
  const plan = { seed: 1, minutes: 0.1, calmSeconds: 3 };
  const report = await new GoingOver(plan, earlier!, new NoTranscript()).play();
  expect(report.findings).toEqual([]);
  expect(report.answered).toBeGreaterThan(100);
  expect(report.moves).toBeGreaterThan(0);
});
