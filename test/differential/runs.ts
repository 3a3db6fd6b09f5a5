// Random runs of commands on Kvorum and on a real redis-server, judged together.
import * as fc from "fast-check";
import type { RedisServer } from "../support/redis-server.ts";
import { type Open, play } from "./play.ts";
import { step } from "./steps.ts";
import { counts, seedFor } from "../support/scale.ts";

/** Commands of a run of the tests on one node. */
export const COMMANDS: number = counts.differentialCommands;
const SEED = seedFor(1);
const STEPS_MAX = 250;
const RUNS_AT_ONCE = 10;
/** Commands a second that even a slow machine reaches. */
const COMMANDS_PER_SECOND_MIN = 100;
/** Share of runs that may end early. */
export const ENDED_EARLY_MAX: number = 0.2;

/** Runs that may end early however few there are: what is timed depends on the machine's load. */
const ENDED_BY_CHANCE = 2;

/** How long so many commands may take, ms. */
export function timeoutFor(commands: number): number {
  return 600_000 + (commands / COMMANDS_PER_SECOND_MIN) * 1000;
}

/**
 * Plays random runs until so many commands were sent; fails at the first difference.
 *
 * @returns The share of runs that ended early, undecided, beyond those that do so by chance.
 */
export async function playRuns(
  commands: number,
  openKvorum: Open,
  redis: RedisServer,
): Promise<number> {
  const total = { sent: 0, runs: 0, endedEarly: 0 };
  const run = fc.asyncProperty(
    fc.array(step, { maxLength: STEPS_MAX, size: "max" }),
    fc.constantFrom<2 | 3>(2, 3),
    async (steps, protocol) => {
      const result = await play(steps, protocol, openKvorum, () => redis.connect());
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
  return Math.max(0, total.endedEarly - ENDED_BY_CHANCE) / total.runs;
}
