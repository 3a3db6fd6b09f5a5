// Tests that a pipelined read takes effect before the later writes of its connection, wherever a
// fault interrupts the pipeline, and that this costs no additional commits.
import { describe, expect, test } from "vitest";
import { injectBug } from "../base/testing/inject-bug.ts";
import type { Replica } from "../replica/replica.ts";
import { internalsOf } from "../replica/testing/internals.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const MACHINES = [1, 2, 3];
const PAIRS = 50;

async function formed(nodes: number): Promise<SimCluster> {
  const cluster = new SimCluster(5);
  await cluster.form(nodes, nodes);
  await cluster.world.advance(500);
  // A node pipelines its operations once the leader has answered one.
  for (const number of MACHINES.slice(0, nodes)) await cluster.run(number, "SET", "first", "1");
  return cluster;
}

function replicaOf(cluster: SimCluster, number: number): Replica {
  return cluster.machine(number).node!.node.system.replica;
}

function followerOf(cluster: SimCluster): number {
  return (cluster.leader() % 3) + 1;
}

/** Returns a function that sends commands on one connection, and resolves to their last lines. */
function connect(cluster: SimCluster, number: number): (...lines: string[]) => Promise<string[]> {
  const client = cluster.client(number);
  const run = async (line: string): Promise<string> =>
    (await client.run(...line.split(" "))).trim().split("\r\n").at(-1)!;
  return (...lines) => Promise.all(lines.map(run));
}

/** Kills the leader when it has logged what a follower forwarded, but has not answered it. */
async function loseAnswers(lines: readonly string[]): Promise<string[]> {
  const cluster = await formed(3);
  const [leader, follower] = [cluster.leader(), followerOf(cluster)];
  const { raft } = internalsOf(replicaOf(cluster, 6 - leader - follower));
  const { lastIndex } = raft;
  const replies = connect(cluster, follower)(...lines);
  await cluster.until("the entry is replicated", () => raft.lastIndex > lastIndex);
  cluster.kill(leader);
  return cluster.world.settle(replies, 10_000);
}

describe("a forwarded read whose answer is lost", () => {
  test.each([
    ["RPUSH k job", "LRANGE k 0 -1", "DEL k", "job"],
    ["SADD k job", "SUNION k other", "DEL k", "job"],
    ["SADD k job", "DBSIZE", "DEL k", ":2"],
    ["SADD k job", "EXISTS other", "RENAMENX k other", ":0"],
  ])("keeps its place in %s, %s, %s", async (first, read, last, reply) => {
    expect(await loseAnswers([first, read, last])).toEqual([":1", reply, ":1"]);
  });

  test("sees the later write with resentReadSeesLaterWrite", async () => {
    injectBug("resentReadSeesLaterWrite");
    const replies = await loseAnswers(["RPUSH k job", "LRANGE k 0 -1", "DEL k"]);
    expect(replies).toEqual([":1", "*0", ":1"]);
  });
});

test.each([true, false])(
  "a deposed leader answers a read before a write that commits later (after a write: %s)",
  async (followsWrite) => {
    const cluster = await formed(3);
    const { world } = cluster;
    const leader = cluster.leader();
    const { raft, lease } = internalsOf(replicaOf(cluster, leader));
    const others = MACHINES.filter((number) => number !== leader);
    const send = connect(cluster, leader);
    const first = send("INCR k");
    if (!followsWrite) await world.settle(first);
    const { commitIndex } = raft;
    if (followsWrite) await cluster.until("it is proposed", () => raft.lastIndex > commitIndex);
    // From here on, the leader sends its entries but learns of no acknowledgment.
    const step = raft.step.bind(raft);
    raft.step = (message) => (message.term > raft.term ? step(message) : undefined);
    lease.reset();
    const replies = send("GET k", "INCR k");
    await cluster.until("it is deposed", () => !replicaOf(cluster, leader).isLeader);
    raft.step = step;
    for (const other of others) expect(replicaOf(cluster, other).lastIndex).toBe(raft.lastIndex);
    expect(await world.settle(replies, 10_000)).toEqual(["1", ":2"]);
  },
);

test("a follower forwards although its clock is beyond the new leader's upper bound", async () => {
  const cluster = await formed(3);
  await cluster.run(1, "SET", "k", "v");
  const old = cluster.leader();
  await cluster.untilConverged();
  for (const number of MACHINES) {
    const { clock, raft } = internalsOf(replicaOf(cluster, number));
    clock.lags = () => raft.leader !== raft.id;
  }
  await cluster.world.settle(cluster.machine(old).node!.handOver(2_000));
  await cluster.untilConverged();
  const replies = connect(cluster, old)("GET k");
  expect(await cluster.world.settle(replies, 20)).toEqual(["v"]);
});

describe.each(["one node", "the leader", "a follower"])("a mixed pipeline on %s", (place) => {
  test("needs one commit, whatever its keys", async () => {
    const cluster = await formed(place === "one node" ? 1 : 3);
    const send = connect(cluster, place === "a follower" ? followerOf(cluster) : cluster.leader());
    const { raft } = internalsOf(replicaOf(cluster, cluster.leader()));
    for (const pair of [
      ["GET a#", "INCR b#"],
      ["GET k", "INCR k"],
      ["HGETALL h#", "DEL h#"],
    ]) {
      const lines = Array.from({ length: PAIRS }, (_, at) =>
        pair.map((line) => line.replace("#", `${at}`)),
      );
      const { lastIndex } = raft;
      await cluster.world.settle(send(...lines.flat()));
      expect([pair, raft.lastIndex - lastIndex]).toEqual([pair, 1]);
    }
  });
});

test("a later write does not change a read's result", async () => {
  const cluster = await formed(3);
  const send = connect(cluster, followerOf(cluster));
  await cluster.world.settle(send('JSON.SET k $ {"@id":1}', "SADD s 100 9 20 3"));
  for (const [read, reply] of [
    ["JSON.GET k $.@id", "[1]"],
    ["SMEMBERS s", "100"],
  ] as const)
    expect(await cluster.world.settle(send(read, "SET a 1"))).toEqual([reply, "+OK"]);
});
