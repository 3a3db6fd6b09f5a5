// The parts of the release tier. They are independent, so they can run at different times.
import { availableParallelism } from "node:os";
import { countsOf, scaleOf, seedOffsetOf } from "../../test/support/scale.ts";
import type { Variables } from "./programs.ts";
import type { Steps } from "./steps.ts";
import { testsWithServers } from "./server-tests.ts";
import {
  checkSources,
  checkUnused,
  fromSource,
  simulate,
  testSlow,
  testProcesses,
} from "./tiers.ts";

/** A named part of the release tier. */
export interface ReleasePart {
  readonly name: string;
  readonly summary: string;
  readonly run: (steps: Steps) => Promise<unknown>;
}

function isNightly(steps: Steps): boolean {
  return scaleOf(steps.environment) === "nightly";
}

/** Returns steps with the counts of the full tier. Nightly ones also run the repeats. */
function atFullScale(steps: Steps): Steps {
  const overrides = steps.environment["KVORUM_TEST_COUNTS"] ?? "";
  const counts = `repeats=${Number(isNightly(steps))},${overrides}`;
  return steps.with({ KVORUM_TEST_SCALE: "full", KVORUM_TEST_COUNTS: counts });
}

/** The suites that use Kvorum as a client would, and must pass in every configuration. */
const CLIENT_SUITES = "backup/ clients/ differential/ http/ import/ library/ lua/";
const FAULT_SUITES = "durability/ faults/";

/**
 * Runs tests with every server in a different configuration. They use the counts and time limits of
 * the full tier, because the documented limits apply to the default configuration.
 *
 * @param release The starts of the paths in test/ on which the configuration has the most effect.
 * @param nightly The starts of all paths that must pass in it.
 */
function testVariant(
  steps: Steps,
  variables: Variables,
  release: string,
  nightly: string,
): Promise<void> {
  const files = testsWithServers((isNightly(steps) ? nightly : release).split(" "));
  return testProcesses(atFullScale(steps).with({ STRICT_TIMES: "0", ...variables }), files);
}

async function runFull(steps: Steps): Promise<void> {
  await checkSources(steps);
  await checkUnused(steps);
  await steps.test("unit tests", { projects: ["unit"] });
  await testSlow(steps);
  await steps.test("smoke tests", { projects: ["smoke"] });
  await testProcesses(steps);
}

async function runDiskEngine(steps: Steps): Promise<void> {
  const onDisk = { KVORUM_TEST_ENGINE: "disk" };
  await atFullScale(steps)
    .with(onDisk)
    .test("command tests", { args: ["src/commands/"] });
  const release = "backup/backup differential/ durability/ import/import lua/";
  await testVariant(steps, onDisk, release, `${CLIENT_SUITES} ${FAULT_SUITES}`);
}

function runFourShards(steps: Steps): Promise<void> {
  const release = "backup/backup clients/ faults/leader-kill http/ import/import library/ lua/";
  const nightly = `${CLIENT_SUITES} ${FAULT_SUITES}`;
  return testVariant(steps, { KVORUM_TEST_SHARDS: "4" }, release, nightly);
}

function runFiveNodes(steps: Steps): Promise<void> {
  const release =
    "clients/blocking clients/ioredis differential/differential differential/key-events " +
    "http/changes library/locks library/search lua/atomic lua/long-scripts";
  const variables = { KVORUM_TEST_NODES: "5", KVORUM_TEST_SHARDS: "4" };
  return testVariant(steps, variables, release, CLIENT_SUITES);
}

async function runNemesis(steps: Steps): Promise<void> {
  // The profiles import much of the product, which the other parts need not load.
  const { PROFILES } = await import("../../sim/nemesis/profiles.ts");
  let seed = seedOffsetOf(steps.environment);
  for (const [name, { release, nightly }] of Object.entries(PROFILES)) {
    for (const sizes of isNightly(steps) ? nightly : [release]) {
      const flags = `--profile ${name} ${sizes} --seed ${seed++}`;
      await steps.check(`nemesis ${flags}`, fromSource("sim/nemesis/main.ts", ...flags.split(" ")));
    }
  }
}

async function runUpgrade(steps: Steps): Promise<void> {
  const first = 1 + seedOffsetOf(steps.environment);
  for (let seed = first; seed < first + countsOf(steps.environment).mixedVersionSeeds; seed++) {
    const command = fromSource("sim/upgrade/main.ts", "--seed", `${seed}`);
    await steps.check(`mixed versions, seed ${seed}`, command);
  }
}

async function runRedisSuite(steps: Steps): Promise<void> {
  const source = steps.environment["REDIS_SOURCE"] ?? ".build/redis-source";
  const command = [process.execPath, "test/redis-suite/run.mjs", "--source", source];
  const onDisk = steps.with({ KVORUM_TEST_ENGINE: "disk" });
  // The suite often waits, so its configurations run side by side, each on its own ports.
  await Promise.all([
    steps.check("Redis suite", [...command, "--port", "12000"]),
    steps.check("Redis suite, four shards", [...command, "--port", "13000", "--shards", "4"]),
    onDisk.check("Redis suite, disk engine", [...command, "--port", "19000"]),
  ]);
}

/** All parts, in the order in which they run. */
export const RELEASE_PARTS: readonly ReleasePart[] = [
  {
    name: "full",
    summary: "all checks and tests, with strict times and all repeats",
    run: runFull,
  },
  {
    name: "simulator",
    summary: "whole clusters under simulated faults",
    run: (steps) => simulate(steps, availableParallelism()),
  },
  {
    name: "disk-engine",
    summary: "the suites on the disk engine, with no cache",
    run: runDiskEngine,
  },
  { name: "four-shards", summary: "the suites with four shards", run: runFourShards },
  { name: "five-nodes", summary: "the suites with five nodes and four shards", run: runFiveNodes },
  {
    name: "job-queues",
    summary: "job queues in a growing cluster, and other languages; needs .ci/install --release",
    run: (steps) =>
      steps.test("job queues", {
        projects: ["release"],
        args: ["--exclude=test/{image,runtimes}/**"],
      }),
  },
  {
    name: "wine",
    summary: "the package under Windows's Node.js; needs .ci/install --release",
    run: (steps) => steps.test("Wine", { projects: ["release"], args: ["test/runtimes/"] }),
  },
  { name: "nemesis", summary: "every profile of real processes under faults", run: runNemesis },
  { name: "upgrade", summary: "simulated clusters with mixed versions", run: runUpgrade },
  {
    name: "redis-suite",
    summary: "Redis's own tests; needs .ci/install --release",
    run: runRedisSuite,
  },
  {
    name: "package",
    summary: "builds and uses the npm archive",
    run: (steps) => steps.check("npm archive", [process.execPath, "tools/package.mjs"]),
  },
  {
    name: "image",
    summary: "the container image in a chroot; needs root and .ci/install --release",
    run: (steps) => steps.test("image", { projects: ["release"], args: ["test/image/"] }),
  },
];
