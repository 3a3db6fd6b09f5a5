// The profiles of the nemesis. docs/internals/nemesis.md describes them.
import { join } from "node:path";
import { COMPRESSIONS } from "../../src/base/compression.ts";
import type { ClusterOptions } from "../../test/support/process-cluster.ts";
import type { NemesisContext, Task } from "./context.ts";
import { CLOCK_FAULTS } from "./faults/clocks.ts";
import { CORRUPTION } from "./faults/corruption.ts";
import { BIT_FLIPS, FULL_DISK } from "./faults/disk.ts";
import { fault, type FaultSchedule } from "./faults/fault.ts";
import { PAIR_PARTITIONS, PARTITIONS } from "./faults/network.ts";
import { runOutages } from "./faults/outages.ts";
import {
  kill,
  killAndWait,
  KILLS,
  pauseNodes,
  PAUSES,
  RESTARTS,
  save,
} from "./faults/processes.ts";
import { GROWTH, runScalingCycles } from "./faults/scaling.ts";
import { RESHARDING } from "./faults/shards.ts";
import { SICKNESS } from "./faults/sickness.ts";
import { SLOW_DISK_OPTIONS } from "../../test/support/slow-disks.ts";
import type { Settings } from "./options.ts";
import { ContinuousBackup } from "./workloads/backup.ts";
import { History } from "./workloads/history.ts";
import { Ledger } from "./workloads/ledger.ts";
import { MemoryBound } from "./workloads/memory.ts";
import { FeedMirror } from "./workloads/mirror.ts";
import { segmentedWorkloads, standardWorkloads } from "./workloads/pool.ts";
import { hasRedis, redisComparison } from "./workloads/redis.ts";
import { Values } from "./workloads/values.ts";

export interface Profile {
  readonly summary: string;
  /** The duration and the sizes, where they differ from the defaults of the options. */
  readonly defaults: Partial<Settings>;
  readonly cluster: (settings: Settings) => ClusterOptions;
  /** Creates the workloads and checkers. */
  readonly tasks: (context: NemesisContext) => Task[];
  readonly faults: readonly FaultSchedule[];
  /** Replaces the default schedule that changes the shards of a sharded cluster. */
  readonly resharding?: FaultSchedule;
  /** Performs the operator's steps. The faults last until it returns, instead of a fixed time. */
  readonly operator?: (context: NemesisContext) => Promise<void>;
  /** The time within which a retried command must succeed, and the healed cluster must settle. */
  readonly stallMs: number;
  /** Whether to compare the snapshots of all nodes at the end, which copies their data. */
  readonly comparesSnapshots: boolean;
  /** Network, disk and signal faults need servers that are a single process. */
  readonly supportsWorkers?: boolean;
  /** Returns false, and prints why, if a program that the profile needs is missing. */
  readonly isAvailable?: () => boolean;
  /** The flags of its run in the release tier. They suit a host with two cores. */
  readonly release: string;
  /** The flags of each nightly run. */
  readonly nightly: readonly string[];
}

/** Returns the flags for a node's engine. With "mixed", only the second node uses memory. */
function engineFlags({ engine, memory }: Settings, index: number): string[] {
  const isDisk = engine === "disk" || (engine === "mixed" && index % 3 !== 1);
  return isDisk ? ["--engine", "disk", "--maxmemory", `${memory * 256}kb`] : [];
}

/** A short run of the standard workloads on three nodes. */
function standard(summary: string, faults: readonly FaultSchedule[]): Profile {
  return {
    summary,
    defaults: {},
    cluster: (settings) => ({
      hasProxies: settings.workers === 1,
      flags: (index) => engineFlags(settings, index),
    }),
    tasks: (context) => [standardWorkloads(context, "heavy")],
    faults,
    stallMs: 60_000,
    comparesSnapshots: true,
    release: "--shards 1",
    nightly: ["--shards 1", "--shards 4"],
  };
}

const STANDARD_PROFILES: Readonly<Record<string, Profile>> = {
  none: { ...standard("no faults", []), defaults: { seconds: 10 }, supportsWorkers: true },
  kill: { ...standard("kill -9 of one node or all", [KILLS]), supportsWorkers: true },
  pause: standard("SIGSTOP of one node or all", [PAUSES]),
  partition: standard("dropped, delayed and truncated peer traffic", [PARTITIONS]),
  clock: standard("clocks that jump and drift", [CLOCK_FAULTS]),
  corruption: standard("corrupt logs and snapshots on one node", [CORRUPTION]),
  restart: standard("graceful restarts and snapshots", [RESTARTS]),
  growth: {
    ...standard("nodes join and leave, under kills", [GROWTH, KILLS]),
    supportsWorkers: true,
    release: "--shards 4",
  },
  all: {
    ...standard("the faults from kill to restart, concurrently", [
      KILLS,
      PAUSES,
      PARTITIONS,
      CLOCK_FAULTS,
      CORRUPTION,
      RESTARTS,
    ]),
    release: "--shards 4",
  },
};

const scale: Profile = {
  summary: "grows and shrinks under kills; checks the change feed and restores of a backup",
  defaults: { seconds: 1_200, engine: "disk" },
  cluster: (settings) => ({
    flags: (index) => [
      ...engineFlags(settings, index),
      ...["--capacity", "100gb", "--host-label", `host-${index}`],
    ],
  }),
  tasks: (context) => {
    const history = new History();
    // Short values are stored in the leaves of the hash table, and long ones in the value log.
    const values = { lengths: [100, 1_000, 1_000, 9_900], clients: 1, perSecond: 10, history };
    return [
      new Values(context, values),
      new Ledger(context, history),
      new ContinuousBackup(context, history),
      new FeedMirror(context, history),
      standardWorkloads(context, "light"),
    ];
  },
  faults: [
    {
      faults: [
        fault("kill", 7, killAndWait, "one", [0, 5_000]),
        fault("kill two", 3, killAndWait, "two", [0, 5_000]),
      ],
      gapMs: [1_000, 20_000],
    },
  ],
  operator: runScalingCycles,
  stallMs: 600_000,
  comparesSnapshots: true,
  release: "--minutes 1 --megabytes 20",
  nightly: ["--minutes 15", "--minutes 3 --engine memory --megabytes 20"],
};

const long: Profile = {
  ...standard("a light load under short faults, and two outages of a third of the run each", [
    {
      faults: [
        fault("kill", 1, kill, "one", [200, 5_000]),
        fault("pause", 1, pauseNodes, "one", [200, 5_000]),
      ],
      gapMs: [12_000, 32_000],
    },
    { faults: PAIR_PARTITIONS, gapMs: [10_000, 26_000] },
  ]),
  defaults: { seconds: 3_600, shards: 6 },
  tasks: (context) => [segmentedWorkloads(context)],
  resharding: { ...RESHARDING, gapMs: [6_000, 18_000] },
  operator: runOutages,
  stallMs: 300_000,
  release: "--minutes 2",
  nightly: ["--minutes 10"],
};

const disk: Profile = {
  summary: "far more data than memory, under kills, bit flips and full disks",
  defaults: { seconds: 3_600, engine: "disk", megabytes: 20_000, memory: 512 },
  cluster: ({ dir, cgroup, ...settings }) => ({
    flags: (index) => [...engineFlags(settings, index), "--compression", COMPRESSIONS[index]!],
    ...(dir !== undefined && { data: (index) => join(dir, `${index + 1}`, "data") }),
    ...(cgroup !== undefined && {
      wrapper: (index) => [
        ...["sh", "-c", 'echo $$ > "$0" && exec "$@"'],
        join(cgroup, `${index + 1}`, "cgroup.procs"),
      ],
    }),
  }),
  tasks: (context) => [
    new MemoryBound(context),
    new Values(context, { lengths: [100, 100, 1_000, 46_800], clients: 8, perSecond: 400 }),
  ],
  faults: [
    {
      faults: [BIT_FLIPS, fault("kill", 1, killAndWait, "one", [0, 10_000]), FULL_DISK],
      gapMs: [20_000, 50_000],
      takesTurns: true,
    },
  ],
  stallMs: 180_000,
  comparesSnapshots: false,
  release: "--minutes 2 --megabytes 600",
  nightly: ["--minutes 5 --megabytes 1500"],
};

const redis: Profile = {
  summary: "compares the replies of a sharded cluster with those of Redis 8.8",
  defaults: { seconds: 120, engine: "mixed", shards: 4, memory: 16 },
  cluster: (settings) => ({ flags: (index) => engineFlags(settings, index) }),
  tasks: (context) => [redisComparison(context)],
  faults: [
    {
      faults: [
        fault("kill the leader", 2, killAndWait, "leader", [0, 2_000]),
        fault("kill", 2, killAndWait, "one", [0, 2_000]),
        fault("snapshot", 1, save, "one"),
      ],
      gapMs: [2_000, 10_000],
      takesTurns: true,
    },
  ],
  resharding: { ...RESHARDING, gapMs: [1_000, 4_000] },
  stallMs: 120_000,
  comparesSnapshots: true,
  isAvailable: hasRedis,
  release: "--minutes 1",
  nightly: ["--minutes 5"],
};

const gray: Profile = {
  ...standard("a leader with a hung or slow disk, a starved CPU or bad links", [SICKNESS]),
  defaults: { seconds: 150 },
  cluster: (settings) => ({
    hasProxies: true,
    nodeOptions: SLOW_DISK_OPTIONS,
    flags: (index) => engineFlags(settings, index),
  }),
  tasks: (context) => [standardWorkloads(context, "light")],
};

export const PROFILES: Readonly<Record<string, Profile>> = {
  ...STANDARD_PROFILES,
  scale,
  long,
  disk,
  redis,
  gray,
};

/** The profiles that run if none is named. */
export const DEFAULT_PROFILES: readonly string[] = Object.keys(STANDARD_PROFILES);
