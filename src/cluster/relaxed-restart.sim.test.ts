// Tests crashes with `--fsync everysec` or `no`: an acknowledged write that survives on any node
// must not be lost. Where it is informative, a scenario also runs without the election rule for
// possibly incomplete logs (decision 0009).
import { describe, expect, test } from "vitest";
import { invariant } from "../base/invariant.ts";
import type { WalSync } from "../wal/wal-types.ts";
import type { NodeOptions } from "./node-environment.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const SEEDS = Array.from({ length: 12 }, (_, at) => at + 1);
const UNTRUSTED_TEXT = "until it has caught up";
const TRUSTED_TEXT = "log is complete: this node's vote counts again";
/** Long enough for several elections. */
const LONG_MS = 6_000;

type Crash = "powerCut" | "kill";

/** A scenario on a cluster of three voters. */
class Scenario {
  readonly cluster: SimCluster;
  readonly #node: Partial<NodeOptions>;
  leader = 0;
  /** The follower that acknowledges a write together with the leader, and then crashes. */
  witness = 0;
  /** The follower that is partitioned, and so misses the write. */
  other = 0;
  /** The node IDs by machine number. */
  readonly ids = new Map<number, number>();

  constructor(seed: number, sync: WalSync) {
    this.cluster = new SimCluster(seed);
    this.#node = { sync };
  }

  async begin(): Promise<void> {
    const { cluster } = this;
    await cluster.form(3, 3, this.#node);
    await cluster.untilConverged();
    this.leader = await cluster.untilLeader();
    [this.witness, this.other] = [1, 2, 3].filter((number) => number !== this.leader) as [
      number,
      number,
    ];
    for (const number of [1, 2, 3]) {
      this.ids.set(number, cluster.machine(number).node!.node.identity.nodeId);
    }
    // Lets the earlier elections settle before anything is written, so that term and vote are
    // synced.
    await cluster.world.advance(2_000);
  }

  cut(left: number, right: number): void {
    this.cluster.world.fabric.cut(`n${left}`, `n${right}`);
  }

  heal(left: number, right: number): void {
    this.cluster.world.fabric.heal(`n${left}`, `n${right}`);
  }

  boot(number: number, acceptLoss = false): void {
    this.cluster.boot(number, { node: { ...this.#node, acceptLoss } });
  }

  hasLogged(number: number, text: string): boolean {
    const { lines } = this.cluster.machine(number);
    return lines.some(({ message, fields }) =>
      [message, fields.effect].some((part) => String(part).includes(text)),
    );
  }

  /**
   * Commits a write on only the leader and the witness, and crashes the witness. After a restart,
   * the witness can reach only the node that missed the write.
   */
  async loseWitness(crash: Crash): Promise<void> {
    const { cluster, leader, witness, other } = this;
    this.cut(leader, other);
    this.cut(witness, other);
    const reply = await cluster.run(leader, "set", "key", "value");
    invariant(reply === "+OK\r\n", "the leader and the witness acknowledge the write");
    cluster[crash](witness);
    this.cut(leader, witness);
    this.heal(witness, other);
  }
}

describe("a node that restarts without entries that it acknowledged", () => {
  /** Runs the scenario, and returns its outcome. `without` disables the election rule. */
  async function runScenario(
    seed: number,
    sync: WalSync,
    crash: Crash,
    without: boolean,
  ): Promise<{ kept: boolean; replaced: boolean; equal: boolean; doubted: boolean }> {
    const scenario = new Scenario(seed, sync);
    await scenario.begin();
    await scenario.loseWitness(crash);
    const { cluster, witness } = scenario;
    scenario.boot(witness, without);
    await cluster.world.advance(LONG_MS);
    const replaced = cluster.machine(witness).node!.node.system.replica.leader !== 0;
    cluster.world.fabric.healAll();
    await cluster.untilLeader();
    await cluster.untilConverged();
    const equal = new Set(cluster.digests()).size === 1;
    const doubted = scenario.hasLogged(witness, UNTRUSTED_TEXT);
    if (doubted) await cluster.until("trust", () => scenario.hasLogged(witness, TRUSTED_TEXT));
    const reply = await cluster.run(await cluster.untilLeader(), "get", "key");
    return { kept: reply === "$5\r\nvalue\r\n", replaced, equal, doubted };
  }

  test.each([
    { sync: "everysec", crash: "powerCut" },
    { sync: "no", crash: "powerCut" },
    { sync: "no", crash: "kill" },
  ] as const)(
    "elects no leader that may be missing them: --fsync $sync, $crash",
    async ({ sync, crash }) => {
      const withRule = [];
      const without = [];
      for (const seed of SEEDS) {
        withRule.push(await runScenario(seed, sync, crash, false));
        without.push(await runScenario(seed, sync, crash, true));
      }
      const right = { kept: true, replaced: false, equal: true, doubted: true };
      expect(withRule).toEqual(SEEDS.map(() => right));
      // Without the rule, the same scenario loses the write, unless it happened to reach the disk.
      expect(without.filter(({ kept }) => !kept).length).toBeGreaterThanOrEqual(SEEDS.length / 4);
    },
  );

  test("is trusted immediately after a process crash with --fsync everysec", async () => {
    const scenario = new Scenario(1, "everysec");
    await scenario.begin();
    await scenario.loseWitness("kill");
    const { cluster, leader, witness } = scenario;
    scenario.boot(witness);
    expect(await cluster.untilLeader(leader)).not.toBe(0);
    expect(scenario.hasLogged(witness, UNTRUSTED_TEXT)).toBe(false);
    cluster.world.fabric.healAll();
    await cluster.untilConverged();
    expect(await cluster.run(witness, "get", "key")).toBe("$5\r\nvalue\r\n");
  });

  test("is trusted after a clean shutdown with --fsync no", async () => {
    const scenario = new Scenario(2, "no");
    await scenario.begin();
    const { cluster, witness } = scenario;
    await cluster.world.settle(cluster.machine(witness).node!.close());
    cluster.powerCut(witness);
    scenario.boot(witness);
    await cluster.until("the node", () => cluster.machine(witness).node !== null);
    expect(scenario.hasLogged(witness, UNTRUSTED_TEXT)).toBe(false);
  });

  test("stays untrusted across further restarts until it has caught up", async () => {
    const scenario = new Scenario(3, "everysec");
    await scenario.begin();
    await scenario.loseWitness("powerCut");
    const { cluster, witness, other } = scenario;
    scenario.boot(witness);
    await cluster.until("the node", () => cluster.machine(witness).node !== null);
    cluster.kill(witness);
    cluster.machine(witness).lines.length = 0;
    scenario.boot(witness);
    await cluster.world.advance(LONG_MS);
    expect(scenario.hasLogged(witness, UNTRUSTED_TEXT)).toBe(true);
    expect(cluster.machine(other).node!.node.system.replica.leader).toBe(0);
    cluster.world.fabric.healAll();
    await cluster.until("trust", () => scenario.hasLogged(witness, TRUSTED_TEXT));
    await cluster.world.advance(100);
    cluster.kill(witness);
    cluster.machine(witness).lines.length = 0;
    scenario.boot(witness);
    await cluster.until("the node", () => cluster.machine(witness).node !== null);
    expect(scenario.hasLogged(witness, UNTRUSTED_TEXT)).toBe(false);
  });
});

describe("a membership change", () => {
  test.each(SEEDS)(
    "is synced before it takes effect, even with --fsync no, seed %i",
    async (seed) => {
      const cluster = new SimCluster(seed);
      const node = { sync: "no" } as const;
      await cluster.form(3, 3, node);
      const leader = cluster.leader();
      cluster.powerCut(leader);
      cluster.boot(leader, { node });
      await cluster.until("the node", () => cluster.machine(leader).node !== null);
      await cluster.world.advance(5_000);
      await cluster.untilConverged();
      for (const number of [1, 2, 3]) expect(cluster.voters(number)).toHaveLength(3);
    },
  );
});

describe("nodes that all lose power at the same time with --fsync everysec", () => {
  async function allDown(seed: number): Promise<Scenario> {
    const scenario = new Scenario(seed, "everysec");
    await scenario.begin();
    const { cluster, leader } = scenario;
    await cluster.run(leader, "set", "old", "value");
    await cluster.world.advance(1_200);
    await cluster.run(leader, "set", "new", "value");
    for (const number of [1, 2, 3]) cluster.powerCut(number);
    return scenario;
  }

  test.each(SEEDS)(
    "elect the most up-to-date log when all of them are back, seed %i",
    async (seed) => {
      const scenario = await allDown(seed);
      const { cluster } = scenario;
      for (const number of [1, 2, 3]) scenario.boot(number);
      await cluster.untilLeader();
      for (const number of [1, 2, 3]) expect(scenario.hasLogged(number, UNTRUSTED_TEXT)).toBe(true);
      // A write that is a second old is on every disk. The newer write may be lost.
      expect(await cluster.run(1, "get", "old")).toBe("$5\r\nvalue\r\n");
      await cluster.until("trust", () =>
        [1, 2, 3].every((number) => scenario.hasLogged(number, TRUSTED_TEXT)),
      );
      expect(await cluster.run(2, "set", "after", "value")).toBe("+OK\r\n");
      await cluster.untilConverged();
      expect(new Set(cluster.digests()).size).toBe(1);
    },
  );

  test("wait for a missing node until they are started with --accept-loss", async () => {
    const scenario = await allDown(7);
    const { cluster } = scenario;
    for (const number of [1, 2]) scenario.boot(number);
    await cluster.world.advance(20_000);
    expect(cluster.leader()).toBe(0);
    const missing = scenario.ids.get(3);
    const hasLogged = cluster
      .machine(1)
      .lines.find(({ message }) => message.startsWith("no leader"));
    expect(hasLogged).toMatchObject({ level: "warn", fields: { missing: `${missing}` } });
    for (const number of [1, 2]) {
      cluster.kill(number);
      scenario.boot(number, true);
    }
    await cluster.untilLeader();
    expect(await cluster.run(1, "get", "old")).toBe("$5\r\nvalue\r\n");
  });

  test("do not wait in a single-node cluster", async () => {
    const cluster = new SimCluster(1);
    const node = { sync: "everysec" } as const;
    cluster.boot(1, { node });
    await cluster.untilLeader();
    await cluster.run(1, "set", "old", "value");
    await cluster.world.advance(1_200);
    cluster.powerCut(1);
    cluster.boot(1, { node });
    await cluster.untilLeader();
    expect(await cluster.run(1, "get", "old")).toBe("$5\r\nvalue\r\n");
  });
});
