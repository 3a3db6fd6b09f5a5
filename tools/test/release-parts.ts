// The parts of the release tier. They are independent, so they can run at different times.
import { availableParallelism } from "node:os";
import { countsOf, seedOffsetOf } from "../../test/support/scale.ts";
import type { Variables } from "./programs.ts";
import type { Steps } from "./steps.ts";
import {
  checkSources,
  checkUnused,
  fromSource,
  simulate,
  simulationNode,
  testSlow,
  testNewerNodes,
  testProcesses,
} from "./tiers.ts";

/** A named part of the release tier. */
export interface ReleasePart {
  readonly name: string;
  readonly summary: string;
  readonly run: (steps: Steps) => Promise<unknown>;
}

/** Returns steps with the counts of the full tier, which also run the repeats that it omits. */
function atFullScale(steps: Steps): Steps {
  const overrides = steps.environment["KVORUM_TEST_COUNTS"] ?? "";
  return steps.with({ KVORUM_TEST_SCALE: "full", KVORUM_TEST_COUNTS: `repeats=1,${overrides}` });
}

/**
 * Returns steps that run every test server in a different configuration. They use the counts and
 * time limits of the full tier, because the documented limits apply to the default configuration.
 */
function variant(steps: Steps, variables: Variables): Steps {
  return atFullScale(steps).with({ STRICT_TIMES: "0", ...variables });
}

/** The suites that use Kvorum as a client would, and must pass in every configuration. */
const CLIENT_SUITES = ["backup", "clients", "differential", "http", "import", "library", "lua"];

function suites(...more: string[]): string[] {
  return [...CLIENT_SUITES, ...more].map((name) => `test/${name}/`);
}

async function runFull(steps: Steps): Promise<void> {
  await checkSources(steps);
  await checkUnused(steps);
  await steps.test("unit tests", { projects: ["unit"] });
  await testSlow(steps, simulationNode(steps));
  await steps.test("smoke tests", { projects: ["smoke"] });
  await testProcesses(steps);
  // These runs check for differences between runtimes, which higher counts do not help to find.
  await testNewerNodes(atFullScale(steps));
}

async function runDiskEngine(steps: Steps): Promise<void> {
  const onDisk = variant(steps, { KVORUM_TEST_ENGINE: "disk" });
  await onDisk.test("command tests", { args: ["src/commands/"] });
  await testProcesses(onDisk, suites("durability", "faults"));
}

async function runNemesis(steps: Steps): Promise<void> {
  // The profiles import much of the product, which the other parts need not load.
  const { PROFILES } = await import("../../sim/nemesis/profiles.ts");
  let seed = seedOffsetOf(steps.environment);
  for (const [name, { release }] of Object.entries(PROFILES)) {
    for (const sizes of release) {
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
  await steps.test("upgrade tests", { args: ["test/upgrade/"] });
}

async function runRedisSuite(steps: Steps): Promise<void> {
  const source = steps.environment["REDIS_SOURCE"] ?? ".build/redis-source";
  const command = [process.execPath, "test/redis-suite/run.mjs", "--source", source];
  await steps.check("Redis suite", command);
  await steps.check("Redis suite, four shards", [...command, "--shards", "4"]);
  await steps.with({ KVORUM_TEST_ENGINE: "disk" }).check("Redis suite, disk engine", command);
}

/** All parts, in the order in which they run. */
export const RELEASE_PARTS: readonly ReleasePart[] = [
  {
    name: "full",
    summary: "all checks and tests, with strict times and high counts",
    run: runFull,
  },
  {
    name: "simulator",
    summary: "whole clusters under simulated faults",
    run: (steps) => simulate(steps, simulationNode(steps), availableParallelism()),
  },
  {
    name: "disk-engine",
    summary: "the suites on the disk engine, with no cache",
    run: runDiskEngine,
  },
  {
    name: "four-shards",
    summary: "the suites with four shards",
    run: (steps) =>
      testProcesses(variant(steps, { KVORUM_TEST_SHARDS: "4" }), suites("durability", "faults")),
  },
  {
    name: "five-nodes",
    summary: "the client suites with five nodes and four shards",
    run: (steps) =>
      testProcesses(variant(steps, { KVORUM_TEST_NODES: "5", KVORUM_TEST_SHARDS: "4" }), suites()),
  },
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
  { name: "upgrade", summary: "clusters with mixed versions, simulated and real", run: runUpgrade },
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
