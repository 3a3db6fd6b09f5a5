// A short run of `npm run sim:upgrade`.
import { expect, test } from "vitest";
import { missingHistory } from "../../test/support/releases.ts";
import { NoTranscript } from "../run/transcript.ts";
import { LEGACY_RELEASES, loadLegacyCode } from "./legacy-code.ts";
import { RollingUpgrade } from "./rolling-upgrade.ts";
import { repeats } from "../../test/support/scale.ts";

const SOURCE_RELEASES = [
  LEGACY_RELEASES[0]!,
  ...repeats(...LEGACY_RELEASES.slice(1, -1)),
  LEGACY_RELEASES.at(-1)!,
];

test.for(SOURCE_RELEASES)(
  "upgrades from %s under transactions, migrations and faults",
  async (from, { skip }) => {
    const earlier = await loadLegacyCode(from);
    skip(earlier === null, missingHistory(from));
    const plan = { from, seed: 1, minutes: 0.1, calmSeconds: 3 };
    const report = await new RollingUpgrade(plan, earlier!, new NoTranscript()).run();
    expect(report.findings).toEqual([]);
    expect(report.answered).toBeGreaterThan(100);
    expect(report.moves).toBeGreaterThan(0);
  },
);
