// Tests how builds and failures of search indexes affect health, readiness and leadership.
import { afterEach, expect, test, vi } from "vitest";
import { ShardIndexes } from "../../src/cluster/search/shard-indexes.ts";
import { statusReport } from "../../src/server/report/state-report.ts";
import type { Machine } from "./machine.ts";
import { plain } from "./testing/cluster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const realStep: ShardIndexes["step"] = Reflect.get(ShardIndexes.prototype, "step");
const nodeOf = ({ server }: Machine) => server!.cluster.node;
const buildsAt = ({ server }: Machine) => server!.resp.services.indexHealth!.builds();
const CREATE = "FT.CREATE books PREFIX 1 b: SCHEMA year NUMERIC";

afterEach(() => vi.restoreAllMocks());

/** Starts a cluster with a document. The machines in `paused` do not index. */
async function start(nodes: number) {
  const site = await MonitoredFixture.of(nodes, { onDisk: "none", maxMemoryPolicy: "noeviction" });
  const { machines } = site.fleet;
  const paused = new Set<Machine>();
  vi.spyOn(ShardIndexes.prototype, "step").mockImplementation(function (this: ShardIndexes, ms) {
    const owner = machines.find((each) => each.server && nodeOf(each).system.indexes === this);
    return owner === undefined || paused.has(owner) ? "blocked" : realStep.call(this, ms);
  });
  await site.command("HSET b:1 year 1965");
  const restart = async (machine: Machine): Promise<void> => {
    paused.add(machine);
    machine.kill();
    machine.start();
    await site.waitFor(() => machine.server !== null && buildsAt(machine) !== null);
    await site.advance(4_000);
  };
  return { site, machines, paused, restart };
}

test("a rebuilding node is unready, is not chosen as the leader, and hands over", async () => {
  const { site, machines, paused, restart } = await start(3);
  await site.command(CREATE);
  const building = machines.find((each) => each !== site.leader)!;
  await restart(building);
  expect(buildsAt(building)).toEqual({ count: 1, percent: 0, isBehind: true });
  for (let turn = 0; turn < 2; turn++) {
    const { cluster } = site.leader.server!;
    expect(await site.run(cluster.handOver(2_000))).toBe(true);
    expect(cluster.node.system.replica.leader).not.toBe(nodeOf(building).identity.nodeId);
    await site.advance(2_000);
  }
  const { replica } = nodeOf(building).system;
  const { term } = replica;
  nodeOf(site.leader).system.replica.transferLeadership(replica.nodeId, "operator");
  await site.advance(1_000);
  expect([replica.term, replica.isLeader]).toEqual([term + 2, false]);
  paused.clear();
  await site.waitFor(() => statusReport(site.leader.server!.resp).problems.length === 0);
  expect(buildsAt(building)).toBeNull();
});

test("a new index makes no node unready, and moves the leader only to a ready node", async () => {
  const { site, machines, paused } = await start(3);
  for (const each of machines) paused.add(each);
  const { leader } = site;
  await site.command(CREATE);
  await site.advance(5_000);
  expect(site.leader).toBe(leader);
  const first = machines.find((each) => each !== leader)!;
  paused.delete(first);
  await site.waitFor(() => nodeOf(first).system.replica.serving);
  expect([...paused].map((each) => buildsAt(each)!.isBehind)).toEqual([false, false]);
});

test("a lone node is ready and serves other commands while it rebuilds", async () => {
  const { site, restart } = await start(1);
  await site.command(CREATE);
  await restart(site.leader);
  expect(buildsAt(site.leader)!.isBehind).toBe(false);
  expect(await site.sendTo(site.leader, "HGET", "b:1", "year")).toBe("1965");
});

test("a failure's key and cause are shown only to users who may list them", async () => {
  const { site, machines } = await start(3);
  await site.command(CREATE);
  await site.command("HSET b:secret\u2028 year soon");
  await site.advance(2_000);
  const follower = machines.find((each) => each !== site.leader)!;
  const reportFor = async (rules: string): Promise<string> => {
    await site.command(`ACL SETUSER ann reset on >pw ${rules}`);
    const client = site.clientAt(follower);
    await site.run(client.call("AUTH", "ann", "pw"));
    return String(plain(await site.run(client.call("INFO", "REPORT"))));
  };
  expect(await reportFor("+@all %R~b:*")).toMatch(
    /1 document on node \d, such as \\"b:secret \\" in the index books \(Invalid numeric value/,
  );
  for (const rules of ["+@all ~c:*", "+@all -@search ~*"]) {
    const report = await reportFor(rules);
    expect(report).toContain("index-failures");
    expect(report).not.toMatch(/secret|books/);
  }
});
