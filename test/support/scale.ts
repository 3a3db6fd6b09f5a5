// How much work the randomized and repeated tests do. `KVORUM_TEST_SCALE` selects a column of the
// table below, and `KVORUM_TEST_COUNTS=name=value,...` overrides single rows.

const SCALES = ["quick", "full", "release", "nightly"] as const;

/** The amount of work that matches a test tier. */
export type Scale = (typeof SCALES)[number];

/** A missing `quick` or `release` means the count of the full tier. */
interface Row {
  readonly quick?: number;
  readonly full: number;
  readonly release?: number;
  readonly nightly: number;
}

const TABLE = {
  /** Whether the cases that tests mark with `repeats` run: 1 or 0. */
  repeats: { full: 0, release: 1, nightly: 1 },
  /** Whether the seeds that tests mark with `moreSeeds` run: 1 or 0. */
  moreSeeds: { full: 0, nightly: 1 },

  // Simulated time.
  /** Long and short runs of the simulator. */
  simulatorSeeds: { quick: 1, full: 5, release: 20, nightly: 40 },
  shortSimulatorSeeds: { quick: 10, full: 100, release: 500, nightly: 1_000 },
  /** Short runs that are repeated in reverse order, and must have the same digests. */
  replayedSeeds: { quick: 0, full: 20, nightly: 40 },
  raftSchedules: { quick: 30, full: 150, nightly: 5_000 },
  raftScheduleSteps: { full: 8_000, nightly: 8_000 },
  /** Multiplies the seeds of the simulated cluster tests that use `seedsFrom`. */
  clusterSeedFactor: { full: 1, nightly: 5 },
  simulatedPowerCuts: { full: 100, nightly: 400 },
  walCrashSeeds: { full: 150, nightly: 300 },
  lockWaiters: { full: 200, nightly: 1_000 },
  /** Runs of `npm run sim:upgrade`, each with five simulated minutes of mixed versions. */
  mixedVersionSeeds: { full: 1, nightly: 3 },

  // Random input, in process.
  /** Multiplies the number of runs of every property test. */
  propertyRunFactor: { full: 1, nightly: 10 },
  snapshotFormatRounds: { quick: 400, full: 1_000, nightly: 20_000 },
  /** The distance in bytes between flipped bits, so a smaller number means more work. */
  valueBitFlipStride: { full: 17, nightly: 5 },
  walBitFlipStride: { full: 631, nightly: 211 },
  lockModelCommands: { full: 1_000, nightly: 10_000 },
  rateLimitModelCommands: { full: 1_000, nightly: 10_000 },
  memberExpiryModelCommands: { full: 600, nightly: 10_000 },
  changeFeedEntries: { full: 6_000, nightly: 9_000 },
  crossShardRuleRounds: { full: 12, nightly: 300 },

  // Comparisons with Redis and Kvrocks.
  differentialCommands: { full: 10_000, nightly: 80_000 },
  differentialStreamCommands: { full: 2_000, nightly: 10_000 },
  differentialJsonCommands: { full: 1_500, nightly: 10_000 },
  differentialMemberExpiryCommands: { full: 1_000, nightly: 10_000 },
  differentialEventCommands: { full: 300, nightly: 3_000 },

  // Real processes.
  alignedStarts: { full: 15, nightly: 500 },
  /** The keys that a node loads while clients reconnect to it. */
  restartKeys: { full: 100_000, release: 1_000_000, nightly: 1_000_000 },
  serverKills: { full: 5, nightly: 50 },
  /** Leader kills under `retryWrites`, each during 1,000 increments. */
  retriedWriteKills: { full: 2, nightly: 10 },
  /** Random programs of library calls on each kind of database, each with its own faults. */
  libraryPrograms: { full: 2, release: 5, nightly: 40 },
  leaderKills: { full: 3, nightly: 20 },
  searchLeaderKills: { full: 2, nightly: 20 },
  leaseRounds: { full: 3, nightly: 6 },
  realPowerCuts: { full: 5, nightly: 50 },
  backupsUnderFaults: { full: 2, nightly: 6 },
  slowFeedReaderMib: { full: 64, nightly: 256 },
  pipelineRounds: { full: 15, nightly: 60 },
  randomHttpRequests: { full: 500, nightly: 5_000 },
  largeReplyRounds: { full: 2, nightly: 4 },
  /** The backlog of each job queue while its cluster grows. The full tier does not run this. */
  queueBacklogMb: { full: 100, nightly: 100 },
} as const;

/** The name of a row of the table. */
export type CountName = keyof typeof TABLE;

/** The variables of a process, such as `process.env`. */
type Environment = Readonly<Record<string, string | undefined>>;

/** The scale that an environment selects. The default is "full". */
export function scaleOf(environment: Environment): Scale {
  const name = environment["KVORUM_TEST_SCALE"] ?? "full";
  const scale = SCALES.find((each) => each === name);
  if (scale !== undefined) return scale;
  throw new Error(`KVORUM_TEST_SCALE must be one of ${SCALES.join(", ")}, not "${name}"`);
}

/** All counts for an environment. */
export function countsOf(environment: Environment): Readonly<Record<CountName, number>> {
  const scale = scaleOf(environment);
  const rows = Object.entries<Row>(TABLE);
  const values = new Map(rows.map(([name, row]) => [name, row[scale] ?? row.full]));
  for (const pair of (environment["KVORUM_TEST_COUNTS"] ?? "").split(",").filter(Boolean)) {
    const [, name = "", value] = /^(\w+)=(\d+)$/.exec(pair) ?? [];
    if (!values.has(name)) {
      const names = [...values.keys()].join(", ");
      throw new Error(`KVORUM_TEST_COUNTS takes NAME=NUMBER, not "${pair}". Names: ${names}`);
    }
    values.set(name, Number(value));
  }
  return Object.fromEntries(values) as Record<CountName, number>;
}

/** The number that `KVORUM_TEST_SEED` adds to every seed. The default is 0. */
export function seedOffsetOf(environment: Environment): number {
  const text = environment["KVORUM_TEST_SEED"] ?? "0";
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw new Error(`KVORUM_TEST_SEED must be a number with at most nine digits, not "${text}"`);
}

/** The scale of this process. */
export const scale: Scale = scaleOf(process.env);

/** The counts of this process. */
export const counts: Readonly<Record<CountName, number>> = countsOf(process.env);

/**
 * Returns the cases in the release tier and nightly runs, and none otherwise. Use it for further
 * engines, layouts or releases of a scenario that every tier runs at least once.
 */
export function repeats<const Cases extends unknown[]>(...cases: Cases): Cases[number][] {
  return counts.repeats > 0 ? cases : [];
}

/** Returns the seeds in nightly runs, and none otherwise. */
export function moreSeeds(...seeds: number[]): number[] {
  return counts.moreSeeds > 0 ? seeds : [];
}

const seedOffset = seedOffsetOf(process.env);

/**
 * The seed to use in place of a test's own. It is the same in every run of the quick and full
 * tiers, so that a change fails only for its own faults. The others set a random offset.
 */
export function seedFor(own: number): number {
  return own + seedOffset;
}

/** Consecutive seeds for a test that runs once for each. Those after `kept` run nightly. */
export function seedsFrom(first: number, count: number, kept: number = count): number[] {
  const length = (counts.moreSeeds > 0 ? count : kept) * counts.clusterSeedFactor;
  return Array.from({ length }, (_, at) => seedFor(first + at));
}

/** The parameters of a fast-check property that has `runs` runs in the full tier. */
export function propertyRuns(runs: number, seed: number = 1): { numRuns: number; seed: number } {
  return { numRuns: runs * counts.propertyRunFactor, seed: seedFor(seed) };
}
