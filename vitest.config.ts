// Assigns each test file to a project by its path. CONTRIBUTING.md says which tier runs which.
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
import { defineConfig, type ViteUserConfig } from "vitest/config";
import { LONG_RUN_FLAGS, V8_FLAGS } from "./sim/run/v8-flags.ts";
import { LongFirstSequencer } from "./tools/test/sequencer.ts";

/** The directories whose tests run inside the test process. All others start real processes. */
const IN_PROCESS = "{bench,proto,sim,src,tools,test/conformance,test/raft,test/redis-suite}";
const SLOW = "**/*.{sim,slow}.test.ts";
const SCALED = "**/*.scaled.test.ts";
const TIMED = "test/**/*.timed.test.ts";
const RELEASE = "test/**/*.release.test.ts";
const SMOKE = "test/smoke/**/*.test.ts";
/**
 * Tests of real processes that mostly compute, such as those that convert and compare much data.
 * CI runs them on a faster version of Node.js.
 */
const BULK = [
  "test/backup/{export,restore-keys}.test.ts",
  "test/cluster/engines.test.ts",
  "test/{corruption,upgrade}/data-directory.test.ts",
  "test/differential/pipelines.test.ts",
  "test/docs/examples.test.ts",
  "test/import/{files,follow}.test.ts",
  "test/paths/{edits,paths}.test.ts",
  "test/sim/command.test.ts",
  "test/upgrade/features.test.ts",
];

/** `freePort` has this many port ranges. */
const PORT_RANGES = 3;
/** If every server is a cluster, parallel files starve each other and cause elections. */
const PROCESS_FILES_AT_ONCE = Number(process.env["KVORUM_TEST_NODES"] ?? 1) > 1 ? 1 : PORT_RANGES;
/** This limit only ends tests that hang. Assertions on time use `timeLimit`. */
const HANG_MS = 600_000;

const LATE_OPTIMISER = fileURLToPath(new URL("test/support/late-optimizer.cjs", import.meta.url));
/** Short-lived servers use less CPU time if V8 optimizes later. Strict runs use V8's defaults. */
const SHORT_LIVED =
  process.env["STRICT_TIMES"] === "1"
    ? {}
    : {
        NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} --require ${JSON.stringify(LATE_OPTIMISER)}`,
      };

const COMMON = {
  // Loading the sources again for each file would take a third of the time.
  isolate: false,
  // The summary repeats only the message of a failure, so the message must show the values.
  chaiConfig: { truncateThreshold: 2_000 },
  expect: { poll: { timeout: 60_000 } },
  testTimeout: HANG_MS,
  hookTimeout: HANG_MS,
};

const STRIP_TYPES = ["--import", "./tools/strip-types.mjs"];

/** Node loads these tests itself, which is faster than vitest's runner but rules out `vi.mock`. */
const COMPUTING = {
  ...COMMON,
  setupFiles: ["test/support/unit-setup.ts"],
  execArgv: [...V8_FLAGS, ...STRIP_TYPES],
  experimental: { viteModuleRunner: false, nodeLoader: false },
  // By default one core stays idle, which is half of a small machine.
  maxWorkers: availableParallelism(),
};

const WITH_PROCESSES = { ...COMMON, maxWorkers: PROCESS_FILES_AT_ONCE, env: SHORT_LIVED };

const PROJECTS = [
  { ...COMPUTING, name: "unit", include: [`${IN_PROCESS}/**/*.test.ts`], exclude: [SLOW, SCALED] },
  { ...COMPUTING, name: "scaled", include: [`${IN_PROCESS}/${SCALED}`] },
  {
    ...COMPUTING,
    name: "slow",
    include: [`${IN_PROCESS}/${SLOW}`, `test/upgrade/${SLOW}`],
    execArgv: [...LONG_RUN_FLAGS, ...STRIP_TYPES],
  },
  { ...WITH_PROCESSES, name: "smoke", include: [SMOKE], sequence: { groupOrder: 1 } },
  { ...WITH_PROCESSES, name: "bulk", include: BULK, sequence: { groupOrder: 2 } },
  {
    ...WITH_PROCESSES,
    name: "process",
    include: ["test/**/*.test.ts"],
    exclude: [`${IN_PROCESS}/**`, SLOW, SMOKE, TIMED, RELEASE, ...BULK],
    sequence: { groupOrder: 2 },
  },
  {
    ...COMMON,
    name: "timed",
    include: [TIMED],
    fileParallelism: false,
    sequence: { groupOrder: 3 },
  },
  {
    ...COMMON,
    name: "release",
    include: [RELEASE],
    fileParallelism: false,
    sequence: { groupOrder: 4 },
  },
];

const config: ViteUserConfig = defineConfig({
  test: {
    projects: PROJECTS.map((test) => ({ test })),
    sequence: { sequencer: LongFirstSequencer },
  },
});
export default config;
