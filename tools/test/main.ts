// The command line of the test runner: `TIER [ARGUMENT ...]`. All steps of a tier run even if one
// fails, and the last line of the output is "N passed, N failed".
import { countsOf, seedOffsetOf } from "../../test/support/scale.ts";
import { stopProgramsOnExit } from "./programs.ts";
import { releaseTier } from "./release.ts";
import { Steps } from "./steps.ts";
import { Tally } from "./tally.ts";
import { build, fullTier, quickTier } from "./tiers.ts";

/** Runs a tier and returns the exit code. */
export async function main([tier, ...args]: readonly string[]): Promise<number> {
  try {
    if (tier !== "quick" && tier !== "full" && tier !== "release") {
      throw new Error("The first argument must be quick, full or release.");
    }
    // Reject bad settings here, and not once in every test file.
    countsOf(process.env);
    seedOffsetOf(process.env);
  } catch (error) {
    console.error((error as Error).message);
    return 2;
  }
  stopProgramsOnExit();
  if (tier === "release") return releaseTier(args);
  const tally = new Tally();
  const steps = new Steps(tally, { KVORUM_TEST_SCALE: process.env["KVORUM_TEST_SCALE"] ?? tier });
  if (await build(steps)) {
    // Arguments go to vitest, and select files from all tiers.
    if (args.length > 0) await steps.test("tests", { args });
    else await (tier === "quick" ? quickTier(steps) : fullTier(steps));
  }
  console.log(tally.summary());
  return tally.totals.failed === 0 ? 0 : 1;
}
