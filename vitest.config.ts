// Assigns each test file to a project by its path. docs/internals/testing.md lists their tiers.
import { availableParallelism } from "node:os";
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

/** `freePort` has this many port ranges. */
const PORT_RANGES = 3;
/** If every server is a cluster, parallel files starve each other and cause elections. */
const PROCESS_FILES_AT_ONCE = Number(process.env["KVORUM_TEST_NODES"] ?? 1) > 1 ? 1 : PORT_RANGES;
/** This limit only ends tests that hang. Assertions on time use `timeLimit`. */
const HANG_MS = 600_000;

const COMMON = {
  // Loading the sources again for each file would take a third of the time.
  isolate: false,
  // The summary repeats only the message of a failure, so the message must show the values.
  chaiConfig: { truncateThreshold: 2_000 },
  expect: { poll: { timeout: 60_000 } },
  testTimeout: HANG_MS,
  hookTimeout: HANG_MS,
};

/** Node loads these tests itself, which is faster than vitest's runner but rules out `vi.mock`. */
const COMPUTING = {
  ...COMMON,
  setupFiles: ["test/support/unit-setup.ts"],
  execArgv: [...V8_FLAGS],
  experimental: { viteModuleRunner: false, nodeLoader: false },
  // By default one core stays idle, which is half of a small machine.
  maxWorkers: availableParallelism(),
};

const WITH_PROCESSES = {
  ...COMMON,
  setupFiles: ["test/support/process-setup.ts"],
  maxWorkers: PROCESS_FILES_AT_ONCE,
};

const PROJECTS = [
  { ...COMPUTING, name: "unit", include: [`${IN_PROCESS}/**/*.test.ts`], exclude: [SLOW, SCALED] },
  { ...COMPUTING, name: "scaled", include: [`${IN_PROCESS}/${SCALED}`] },
  {
    ...COMPUTING,
    name: "slow",
    include: [`${IN_PROCESS}/${SLOW}`, `test/upgrade/${SLOW}`],
    execArgv: [...LONG_RUN_FLAGS],
  },
  { ...WITH_PROCESSES, name: "smoke", include: [SMOKE], sequence: { groupOrder: 1 } },
  {
    ...WITH_PROCESSES,
    name: "process",
    include: ["test/**/*.test.ts"],
    exclude: [`${IN_PROCESS}/**`, SLOW, SMOKE, TIMED, RELEASE],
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
