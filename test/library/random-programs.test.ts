// Checks random programs of library calls under faults, embedded and on a cluster, and that they
// reveal the library's injected bugs.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { injectBug } from "../../src/base/testing/inject-bug.ts";
import { LIBRARY_BUGS } from "../../src/base/testing/injected-bug-groups.ts";
import { connect, type Database, open } from "../../src/index.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { counts, seedOffsetOf } from "../support/scale.ts";
import { ensureShards } from "../support/sharded-mode.ts";
import { RandomPrograms } from "./random-programs.ts";

const ROUNDS = 20;
const lab = new Lab();
let lastSeed = seedOffsetOf(process.env);
afterAll(() => lab.close());

const FAULTS = [
  ["SCRIPT", "FLUSH"],
  ["CLIENT", "PAUSE", 10, "WRITE"],
  ["CLIENT", "KILL", "TYPE", "normal"],
];

/** Runs programs with new seeds. `first` is one more fault, which comes early in each run. */
async function expectValid(dbs: Database[], send, first = async () => {}): Promise<void> {
  for (let left = counts.libraryPrograms; left > 0; left--) {
    const seed = ++lastSeed;
    const random = new SimRandom(seed);
    const disturb = async (isOver: () => boolean): Promise<void> => {
      await pause(random.between(0, 200));
      await first();
      while (!isOver()) {
        // A fault can also hit the command that causes the next one.
        await Promise.allSettled([send(FAULTS[random.uint32() % FAULTS.length])]);
        await pause(random.between(10, 200));
      }
    };
    const programs = new RandomPrograms(dbs, seed);
    expect({ seed, findings: await programs.run(ROUNDS, disturb) }).toEqual({ seed, findings: [] });
    const succeeded = programs.history.filter(({ outcome }) => outcome === "ok");
    expect(succeeded.length).toBeGreaterThan(programs.history.length / 2);
  }
}

test.each(["memory", "disk"])("an embedded database that splits: %s engine", async (engine) => {
  await using db = await open(lab.freshDirectory("embedded"), { engine });
  const send = (command) => db.command(...command);
  await expectValid([db], send);
  await expectValid([db], send, () => db.command("KV.SHARD", "SPLIT", 1));
  expect((await db.command("KV.SHARD", "LIST")).length).toBeGreaterThan(1);
});

describe("a cluster whose nodes are killed", () => {
  let cluster: ProcessCluster;
  beforeAll(async () => {
    cluster = await ProcessCluster.start(lab);
  });

  test.each([1, 3])("with %i shards", async (shards) => {
    await ensureShards(cluster.nodes[0]!.port, shards);
    const addresses = cluster.nodes.map(({ port }) => `127.0.0.1:${port}`);
    await using plain = await connect(`kvorum://${addresses.join()}`);
    await using retrying = await connect(`kvorum://${addresses.toReversed().join()}`, {
      retryWrites: true,
    });
    let turn = 0;
    const send = (command) => cluster.send(turn++ % 3, ...command.map(String));
    await expectValid([plain, retrying], send, async () => {
      const leader = await cluster.leader();
      await cluster.kill(leader);
      await cluster.restart(leader);
    });
    expect(await cluster.shards(0)).toHaveLength(shards);
  });
});

const RULES = {
  readsNotValidated: /^(internal|G-single|G2)/,
  ownWritesNotRead: /^internal$/,
  cancelledCallClosesSession: /^cancelling loses nothing$/,
};

test.each(LIBRARY_BUGS)("the programs reveal the injected bug %s", async (bug) => {
  await using db = await open(lab.freshDirectory("embedded"));
  injectBug(bug);
  const rules: string[] = [];
  for (let left = 20; left > 0 && rules.length === 0; left--) {
    const findings = await new RandomPrograms([db], ++lastSeed).run(ROUNDS).catch((error) => {
      // Without validation, the error of an outdated attempt escapes, and ends the run unchecked.
      if (bug === "readsNotValidated" && /ID specified in XADD/.test(error.message)) return [];
      throw error;
    });
    rules.push(...findings.map(({ rule }) => rule));
  }
  expect(rules).toContainEqual(expect.stringMatching(RULES[bug]));
});
