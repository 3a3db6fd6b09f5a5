// Tests that no write waits longer than one election during a shard split. The simulator measures
// the protocol alone, because computation takes no time in it.
import { afterEach, expect, test } from "vitest";
import { type Failpoint, FAILPOINTS, failpoints } from "../../../base/failpoints.ts";
import { defaultNodeOptions, TICK_MS } from "../../node-environment.ts";
import { MACHINES } from "../../testing/sharded-cluster.ts";
import { SplitCluster } from "../../testing/split-cluster.ts";

/** The time for the votes and the first entry of a leader that campaigns without a timeout. */
const CAMPAIGN_MS = 150;
/** Replicas that have lost their leader campaign after one to two election timeouts. */
const ELECTION_MS = 2 * defaultNodeOptions.electionTicks * TICK_MS + CAMPAIGN_MS;
const WRITE_EVERY_MS = 10;

afterEach(() => {
  failpoints.reached = null;
});

/**
 * Splits the shard while clients of the given machines write at a fixed rate, and returns the
 * longest time that a write took. Every write must succeed, and be applied once.
 */
async function longestWriteMs(cluster: SplitCluster, machines: readonly number[]): Promise<number> {
  const { world } = cluster;
  const writes: Promise<[reply: string, tookMs: number]>[] = [];
  let isWriting = true;
  const write = (): void => {
    if (!isWriting) return;
    const startedMs = world.nowMs;
    const client = cluster.client(machines[writes.length % machines.length]!);
    const reply = client.run("INCR", `counter${writes.length}`);
    writes.push(reply.then((text) => [text, world.nowMs - startedMs]));
    world.schedule(WRITE_EVERY_MS, write);
  };
  write();
  await cluster.split();
  await cluster.untilSplit(machines);
  await world.advance(100);
  isWriting = false;
  const results = await world.settle(Promise.all(writes));
  expect(new Set(results.map(([reply]) => reply))).toEqual(new Set([":1\r\n"]));
  return Math.max(...results.map(([, tookMs]) => tookMs));
}

function othersThan(number: number): number[] {
  return MACHINES.filter((each) => each !== number);
}

test("without faults, a write waits only for a campaign", async () => {
  const cluster = await SplitCluster.filled(1, "disk");
  expect(await longestWriteMs(cluster, MACHINES)).toBeLessThan(CAMPAIGN_MS);
});

test("with a replica down, a write waits only for a campaign", async () => {
  const cluster = await SplitCluster.filled(2, "disk");
  const down = othersThan(cluster.leader())[0]!;
  cluster.kill(down);
  expect(await longestWriteMs(cluster, othersThan(down))).toBeLessThan(CAMPAIGN_MS);
});

/** Only the leader proposes a split, and it does so when it no longer needs to pause before it. */
const ONLY_AT: Partial<Record<Failpoint, string>> = {
  "split.proposed": "leader",
  "split.paused": "follower",
};
const CRASHES = FAILPOINTS.filter((step) => step.startsWith("split.")).flatMap((step) =>
  ["leader", "follower"].flatMap((role) =>
    (ONLY_AT[step] ?? role) === role ? { step, role } : [],
  ),
);

test.each(CRASHES)(
  "with the $role killed at $step, a write waits for at most one election",
  async ({ step, role }) => {
    const cluster = await SplitCluster.filled(3, "disk");
    const victim = role === "leader" ? cluster.leader() : othersThan(cluster.leader())[0]!;
    const host = cluster.world.host(`n${victim}`);
    // A follower pauses at the split if it is slow to create its empty replicas.
    if (step === "split.paused") host.storage.latencyMs = { min: 50, max: 50 };
    failpoints.reached = (name) => {
      if (name === step && cluster.world.running?.host === host) cluster.kill(victim);
    };
    const longestMs = await longestWriteMs(cluster, othersThan(victim));
    await cluster.until("the node is killed", () => host.process === null);
    expect(longestMs).toBeLessThan(role === "leader" ? ELECTION_MS : CAMPAIGN_MS);
  },
);
