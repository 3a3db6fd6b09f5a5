// Tests long reads through every node, during writes and leader changes. Each read must see one
// consistent state that includes all writes acknowledged before it.
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { limits } from "../base/limits/limits.ts";
import { appliedCommands } from "../commands/internal/applied-commands.ts";
import { type ShardPlan, withNewShards, withSlotsAt } from "./rebalance/shard-plan.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const SEEDS = [1, 2, 3];
const MACHINES = [1, 2, 3];
const FILLERS = 9000;
const ROUNDS = 8;

function fillers(): string[] {
  return Array.from({ length: FILLERS }, (_, key) => `filler:${key}`);
}

/** Returns the elements of a RESP array reply. */
function elementsOf(reply: string): string[] {
  return reply
    .split("\r\n")
    .filter((line, place) => place > 0 && !line.startsWith("$") && line !== "");
}

/**
 * A client that keeps writing pairs of keys atomically. One pair always has equal values, and the
 * keys of the other pair either both exist or both do not.
 */
class PairWriter {
  written = 0;
  stopped = false;

  async run(cluster: SimCluster): Promise<void> {
    for (let number = 1; !this.stopped; number++) {
      const client = cluster.client(MACHINES[number % MACHINES.length]!);
      const value = String(number);
      const replies = await Promise.all([
        client.run("MSET", "pair:left", value, "pair:right", value),
        client.run(...(number % 2 === 0 ? ["DEL"] : ["MSET"]), ...both(number)),
      ]);
      if (!replies.some((reply) => reply.startsWith("-"))) this.written = number;
      await new Promise<void>((resolve) => {
        cluster.world.schedule(1, resolve);
      });
    }
  }
}

function both(number: number): string[] {
  return number % 2 === 0 ? ["both:a", "both:b"] : ["both:a", "1", "both:b", "1"];
}

describe("long reads", () => {
  test.each(SEEDS)("see one state that includes all acknowledged writes, seed %i", async (seed) => {
    const cluster = new SimCluster(seed);
    cluster.iterationMs = 0.7;
    await cluster.form(3, 3);
    const { world } = cluster;
    const keys = fillers();
    for (let at = 0; at < FILLERS; at += 3000) {
      const pairs = keys.slice(at, at + 3000).flatMap((key) => [key, "v"]);
      expect(await cluster.run(cluster.leader(), "MSET", ...pairs)).toBe("+OK\r\n");
    }
    const pairs = new PairWriter();
    const writing = pairs.run(cluster);
    const faults: string[] = [];
    let answered = 0;
    const read = async (number: number): Promise<void> => {
      const before = pairs.written;
      const many = await cluster.client(number).run("MGET", "pair:left", ...keys, "pair:right");
      const found = await cluster.client(number).run("KEYS", "*");
      for (const reply of [many, found]) if (!reply.startsWith("-")) answered++;
      if (!many.startsWith("-")) {
        const values = elementsOf(many);
        const [left, right] = [Number(values[0]), Number(values.at(-1))];
        if (left !== right || left < before) faults.push(`${before}: ${left} ${right}`);
        if (values.length !== FILLERS + 2) faults.push(`${values.length} values`);
      }
      if (!found.startsWith("-")) {
        const names = elementsOf(found);
        const pair = names.filter((name) => name.startsWith("both:"));
        if (pair.length === 1) faults.push(`only ${pair[0]}`);
        if (names.length !== FILLERS + 2 + pair.length) faults.push(`${names.length} keys`);
      }
    };
    await world.advance(50);
    for (let round = 0; round < ROUNDS; round++) {
      const reads = Promise.all(MACHINES.map(read));
      if (round % 2 === 1) {
        const leader = cluster.machine(await cluster.untilLeader());
        await world.settle(leader.node!.handOver(2_000));
      }
      await world.settle(reads, 30_000);
      await world.advance(100);
    }
    pairs.stopped = true;
    await world.settle(writing, 30_000);
    expect(faults).toEqual([]);
    expect(answered).toBe(2 * ROUNDS * MACHINES.length);
    await cluster.untilConverged();
    expect(new Set(cluster.digests()).size).toBe(1);
  });
});

describe("a read that runs longer than the forwarding timeout", () => {
  /** Each step takes one event loop iteration of 1 ms. */
  const STEPS = 20_000;
  const read = appliedCommands.byName("keys")!.long!;
  const begin = read.begin.bind(read);
  let begun: number;
  let steps: number;

  beforeEach(() => {
    [begun, steps] = [0, 0];
    vi.spyOn(read, "begin").mockImplementation((context, args) => {
      begun++;
      const own = begin(context, args);
      const step = own.step.bind(own);
      let idle = STEPS;
      own.step = (reply) => {
        steps++;
        return idle-- > 0 || step(reply);
      };
      return own;
    });
  });
  afterEach(() => vi.restoreAllMocks());

  async function filled(): Promise<SimCluster> {
    const cluster = new SimCluster(1);
    cluster.iterationMs = 1;
    await cluster.form(3, 3);
    for (let at = 0; at < FILLERS; at += 3000) {
      const pairs = fillers()
        .slice(at, at + 3000)
        .flatMap((key) => [key, "v"]);
      expect(await cluster.run(cluster.leader(), "MSET", ...pairs)).toBe("+OK\r\n");
    }
    return cluster;
  }

  test("succeeds through every node, and starts only once per client", async () => {
    const cluster = await filled();
    const sinceMs = cluster.world.nowMs;
    const replies = MACHINES.map((number) => cluster.client(number).run("KEYS", "filler:77"));
    await cluster.world.advance(3_000);
    // A read that is resent after a reconnect is already running, and must not start again.
    for (let resets = 0; resets < 8; resets++) cluster.world.fabric.resetOne();
    const all = await cluster.world.settle(Promise.all(replies), 120_000);
    expect(all).toEqual(MACHINES.map(() => "*1\r\n$9\r\nfiller:77\r\n"));
    expect(cluster.world.nowMs - sinceMs).toBeGreaterThan(2 * limits.forwardReplyMsMax);
    expect(begun).toBe(MACHINES.length);
  });

  test("across shards does not time out the commands pipelined after it", async () => {
    const cluster = await filled();
    const nodes = MACHINES.map((number) => cluster.machine(number).node!.node);
    for (const { policy } of nodes) policy.mayMigrate = true;
    const withSecond = (plan: ShardPlan): ShardPlan =>
      withSlotsAt(withNewShards(plan, 1, MACHINES), 2, [[0, 9]])!;
    await cluster.world.settle(nodes[0]!.sharding.change(withSecond));
    await cluster.until("it is divided", () => nodes.every(({ router }) => router.isSharded));
    await cluster.world.advance(500);
    const sinceMs = cluster.world.nowMs;
    const client = cluster.client(2);
    const replies = [client.run("KEYS", "filler:77"), client.run("GET", "filler:77")];
    expect(await cluster.world.settle(Promise.all(replies), 120_000)).toEqual([
      "*1\r\n$9\r\nfiller:77\r\n",
      "$1\r\nv\r\n",
    ]);
    expect(cluster.world.nowMs - sinceMs).toBeGreaterThan(2 * limits.forwardReplyMsMax);
  });

  test("is canceled on the leader when its client disconnects", async () => {
    const cluster = await filled();
    const client = cluster.client(MACHINES.find((number) => number !== cluster.leader())!);
    void client.run("KEYS", "filler:77");
    await cluster.world.advance(2_000);
    client.isClosed = true;
    await cluster.world.advance(200);
    const before = steps;
    await cluster.world.advance(2_000);
    expect([begun, steps - before]).toEqual([1, 0]);
  });
});
