// Tests that the leader measures replication lag in bytes and time, and reports it to its
// followers.
import { expect, test } from "vitest";
import { combineLags, isLagExcessive, type MemberLag } from "./member-lags.ts";
import { SimCluster } from "../testing/sim-cluster.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

/** Returns the lag of node `nodeId` as machine `at` sees it. */
function lagSeen(cluster: SimCluster, at: number, nodeId: number): MemberLag | undefined {
  const { heartbeats, system } = cluster.machine(at).node!.node;
  return heartbeats.lagsFrom(system.replica.leader).find((lag) => lag.nodeId === nodeId);
}

test("adds the bytes of several shards, and omits a member that is unknown in one", () => {
  const first = [
    { nodeId: 2, bytes: 10, ms: 5 },
    { nodeId: 3, bytes: 1, ms: 1 },
  ];
  expect(combineLags([first])).toBe(first);
  expect(combineLags([first, [{ nodeId: 2, bytes: 7, ms: 9 }]])).toEqual([
    { nodeId: 2, bytes: 17, ms: 9 },
  ]);
});

test("measures the size and age of thousands of writes in a few entries", async () => {
  const cluster = new SimCluster(61);
  await cluster.form(3, 3);
  const leader = cluster.leader();
  const [gone, witness] = [1, 2, 3].filter((each) => each !== leader) as [number, number];
  const nodeId = cluster.machine(gone).node!.node.identity.nodeId;
  await cluster.untilConverged();
  await cluster.world.advance(1_500);
  expect(lagSeen(cluster, witness, nodeId)).toEqual({ nodeId, bytes: 0, ms: 0 });
  cluster.kill(gone);
  const { raft } = internalsOf(cluster.machine(leader).node!.node.system.replica);
  const { lastIndex } = raft;
  const client = cluster.client(leader);
  const value = "x".repeat(10_000);
  const writes = Array.from({ length: 1_000 }, (_, at) => client.run("SET", `k${at}`, value));
  await cluster.world.settle(Promise.all(writes), 60_000);
  await cluster.world.advance(5_000);
  expect(raft.lastIndex - lastIndex).toBeLessThan(100);
  for (const at of [leader, witness]) {
    const lag = lagSeen(cluster, at, nodeId)!;
    expect(lag.bytes).toBeGreaterThan(10_000_000);
    expect(lag.bytes).toBeLessThan(10_500_000);
    expect(lag.ms).toBeGreaterThanOrEqual(4_000);
    expect(lag.ms).toBeLessThan(7_000);
  }
  cluster.boot(gone);
  await cluster.until("it is back", () => cluster.machine(gone).node !== null);
  await cluster.untilConverged();
  await cluster.world.advance(1_500);
  expect(lagSeen(cluster, witness, nodeId)).toEqual({ nodeId, bytes: 0, ms: 0 });
});

test("measures the lag in an idle shard from the write, not from the next tick", async () => {
  const cluster = new SimCluster(62);
  await cluster.form(3, 3);
  await cluster.untilConverged();
  await cluster.world.advance(5_000);
  const leader = cluster.leader();
  const gone = leader === 1 ? 2 : 1;
  const { nodeId } = cluster.machine(gone).node!.node.identity;
  cluster.kill(gone);
  await cluster.world.settle(cluster.client(leader).run("SET", "k", "v"));
  await cluster.world.advance(300);
  const lags = cluster.machine(leader).node!.node.system.lags.list();
  expect(lags.find((lag) => lag.nodeId === nodeId)!.ms).toBeGreaterThanOrEqual(300);
});

test.each([
  { name: "a small and recent lag", bytes: 100_000, ms: 30, expected: false },
  { name: "a large but recent lag", bytes: 100_000_000, ms: 30, expected: true },
  { name: "a small but old lag", bytes: 100, ms: 10_000, expected: true },
])("$name is excessive: $expected", ({ bytes, ms, expected }) => {
  expect(isLagExcessive({ bytes, ms })).toBe(expected);
});
