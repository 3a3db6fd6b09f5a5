// A scenario that checks availability while one node is sick: it must lose its leaderships, and the
// clients of a healthy node must be served again.
import { HEARTBEAT_MS } from "../../src/cluster/heartbeats.ts";
import { AILMENTS } from "../faults/sickness.ts";
import { allSucceeded } from "../workloads/client.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { ScenarioContext } from "./scenario-context.ts";

const HEALING_MS = 20_000;
const CHECKED_MS = 10_000;
const PAUSE_MS = 100;
/** It allows for a leadership transfer between the healthy nodes. */
const LATENCY_MS_MAX = 3_000;

/** Makes a leader sick, and writes to every shard through another node. */
export async function sickNode(context: ScenarioContext): Promise<void> {
  // A link that is slow before its first measurement looks like one to a distant region.
  await context.advance(3 * HEARTBEAT_MS);
  const { fleet, run, shards } = context;
  const { world } = fleet;
  if (shards.some(({ replica }) => internalsOf(replica).raft.conf.voters.length < 3)) return;
  const { id } = internalsOf(context.pick(shards).replica).raft;
  const sick = fleet.serving.find(({ server }) => server!.cluster.node.identity.nodeId === id)!;
  const client = context.client(context.pick(fleet.serving.filter((each) => each !== sick)));
  const keys = [...context.keys("sick").values()];
  const [name, ailment] = context.pick(Object.entries(AILMENTS));
  const healedMs = world.nowMs + HEALING_MS;
  const problems = new Set<string>();
  const write = async (): Promise<void> => {
    for (let at = 0; world.nowMs < healedMs + CHECKED_MS - LATENCY_MS_MAX; at++) {
      const sentMs = world.nowMs;
      const isDone =
        (await client.ensureConnected()) &&
        allSucceeded(await client.send(["SET", keys[at % keys.length]!, `${at}`]));
      if (sentMs > healedMs && !isDone) problems.add("a write failed");
      if (world.nowMs - Math.max(sentMs, healedMs) > LATENCY_MS_MAX) problems.add("a write waited");
      const { all } = sick.server?.cluster.node.replicas ?? { all: [] };
      // A node that hangs in a blocking call cannot learn that it has been replaced.
      const isCurrent = (replica: (typeof all)[number]): boolean =>
        context.shards.every(
          (each) =>
            each.id !== replica.options.shard ||
            internalsOf(each.replica).raft.term <= internalsOf(replica).raft.term,
        );
      if (sentMs > healedMs && all.some((each) => each.isLeader && isCurrent(each)))
        problems.add("it still leads");
      await client.sleep(PAUSE_MS);
    }
  };
  run.log(`${name} on ${sick.name}`);
  const cure = ailment(fleet, sick, HEALING_MS + CHECKED_MS);
  const writing = write();
  await context.advance(HEALING_MS + CHECKED_MS);
  cure();
  await context.expectReply(writing);
  client.disconnect();
  for (const problem of problems)
    run.reportFinding("one sick node causes no outage", `${name} on ${sick.name}: ${problem}`);
}
