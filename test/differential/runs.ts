// Generates random runs of commands, sends them to Kvorum and to a real redis-server, and compares
// the results.
import * as fc from "fast-check";
import type { RedisServer } from "../support/redis-server.ts";
import { type OpenConnection, runSteps } from "./run-steps.ts";
import { step } from "./steps.ts";
import { counts, seedFor } from "../support/scale.ts";

/** The number of commands in a single-node differential test. */
export const COMMANDS: number = counts.differentialCommands;
const SEED = seedFor(1);
const STEPS_MAX = 250;
const RUNS_AT_ONCE = 10;
/** A command rate that even a slow host reaches. */
const COMMANDS_PER_SECOND_MIN = 100;
/** The maximum fraction of runs that may end early. */
export const ENDED_EARLY_MAX: number = 0.2;

/**
 * This many runs may always end early, even in a small sample, because timing depends on the host's
 * load.
 */
const ENDED_EARLY_ALLOWANCE = 2;

/** Returns the test timeout in milliseconds for this number of commands. */
export function timeoutFor(commands: number): number {
  return 600_000 + (commands / COMMANDS_PER_SECOND_MIN) * 1000;
}

/**
 * Executes random runs until `commands` commands have been sent. Fails at the first difference.
 *
 * @returns The fraction of runs that ended early without a result, not counting the first
 *   `ENDED_EARLY_ALLOWANCE`.
 */
export async function compareRandomRuns(
  commands: number,
  openKvorum: OpenConnection,
  redis: RedisServer,
): Promise<number> {
  const total = { sent: 0, runs: 0, endedEarly: 0 };
  let hasFailed = false;
  /** Shrinking can outlast the test, whose timeout would then hide the difference. */
  const showFirst = (error: unknown): never => {
    if (!hasFailed) console.error("The first difference, before shrinking:", error);
    hasFailed = true;
    throw error;
  };
  const run = fc.property(
    fc.array(step, { maxLength: STEPS_MAX, size: "max" }),
    fc.constantFrom<2 | 3>(2, 3),
    async (steps, protocol) => {
      const result = await runSteps(steps, protocol, openKvorum, () => redis.connect()).catch(
        showFirst,
      );
      total.sent += result.sent;
      total.runs++;
      if (result.endedEarly) total.endedEarly++;
    },
  );
  for (let seed = SEED; total.sent < commands; seed++) {
    await fc.assert(run, {
      seed,
      numRuns: RUNS_AT_ONCE,
      endOnFailure: process.env["KVORUM_DIFF_SHRINK"] === "no",
    });
  }
  return Math.max(0, total.endedEarly - ENDED_EARLY_ALLOWANCE) / total.runs;
}
