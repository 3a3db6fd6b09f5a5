// Tests the outcomes of scripts, transactions and writes with tokens that depend on several nodes,
// a full disk or a split. test/paths/wrappers.test.ts has the table of all wrappers.
import { beforeAll, expect, test, vi } from "vitest";
import { reshardedPlan, withSplit } from "../../src/cluster/rebalance/shard-plan.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { ClusterFixture, plain } from "./testing/cluster-fixture.ts";

const POP = "redis.call('LPOP','a')";
const PUSH = "redis.call('RPUSH','b',1)";

beforeAll(() => loadScripts());

/** Returns a function that sends commands to a follower, if there is one, and joins the replies. */
function connectTo(site: ClusterFixture): (...lines: string[]) => Promise<string> {
  const { machines, leader } = site.fleet;
  const client = site.clientAt(machines.find((machine) => machine !== leader) ?? leader!);
  return async (...lines) => {
    const replies = await site.run(client.callAll(lines.map((line) => line.split(" "))));
    return replies.map(plain).map(String).join(" ");
  };
}

async function setMaxMemory(site: ClusterFixture, bytes: number): Promise<void> {
  for (const machine of site.fleet.machines)
    await site.sendTo(machine, "CONFIG", "SET", "maxmemory", `${bytes}`);
  await site.advance(2_000);
}

test.each([1, 3])("forwarded writes at maxmemory, with %i shards", async (shards) => {
  const site = await ClusterFixture.of(3, { onDisk: "none" });
  const { sharding, system } = site.fleet.leader!.server!.cluster.node;
  await site.run(
    sharding.change((plan) => reshardedPlan(plan, shards, system.replica.conf.voters)),
  );
  await site.advance(10_000);
  const ask = connectTo(site);
  await ask("RPUSH a 1 2 3 4 5");
  await setMaxMemory(site, 1);
  expect(await ask("MULTI", "LPOP a", "EXEC", "KV.ONCE t LPOP a")).toBe("OK QUEUED 1 2");
  expect(await ask(`EVAL ${POP}${PUSH} 2 a b`)).toBe("null");
  expect(await ask("MULTI", "LPOP a", `EVAL ${PUSH} 1 b`, "EXEC")).toBe("OK QUEUED QUEUED 4,");
  // A write of an earlier script in a pipeline does not count.
  expect(await ask(`EVAL ${POP} 2 a b`, `EVAL ${PUSH} 2 a b`)).toMatch(/^null OOM /);
  const withToken = `KV.ONCE u EVAL ${PUSH} 2 a b`;
  expect(await ask(withToken)).toMatch(/^OOM /);
  await setMaxMemory(site, 0);
  expect(await ask(withToken, withToken, "LLEN a", "LLEN b")).toBe("null null 0 3");
});

test("wrapped writes are rejected on a full disk, and no script is half applied", async () => {
  const site = await ClusterFixture.of(3, { onDisk: "all" });
  const ask = connectTo(site);
  await ask("RPUSH a 1 2");
  for (const { server } of site.fleet.machines)
    vi.spyOn(server!.cluster.node.diskSpace, "isFull", "get").mockReturnValue(true);
  expect(await ask("RPUSH b 1")).toMatch(/^MISCONF /);
  expect(await ask("KV.ONCE t RPUSH b 1")).toMatch(/^MISCONF /);
  expect(await ask("MULTI", "RPUSH b 1", `EVAL ${POP} 0`, "EXEC")).toMatch(/ MISCONF /);
  expect(await ask(`EVAL ${POP}${PUSH} 0`)).toMatch(/^MISCONF /);
  expect(await ask(`EVAL ${POP}redis.pcall('RPUSH','b',1) 0`)).toMatch(/^MISCONF /);
  expect(await ask("LLEN a", "LLEN b", "MULTI", "LPOP a", "EXEC")).toBe("2 0 OK QUEUED 1");
});

test("a token outlives a split if the dead-letter key is named streams", async () => {
  const site = await ClusterFixture.of(1);
  const ask = connectTo(site);
  const { node } = site.fleet.leader!.server!.cluster;
  await ask("XADD {streams} 1-1 f v", "XADD {streams} 2-1 f v", "XGROUP CREATE {streams} g 0");
  const options = "COUNT 1 CLAIM 600000 TRIES 3 DEADLETTER streams";
  const read = `KV.ONCE t XREADGROUP GROUP g c ${options} STREAMS {streams} >`;
  const first = await ask(read);
  expect(first).toContain("1-1");
  const slot = Number(await ask("CLUSTER KEYSLOT streams"));
  await site.run(node.sharding.change((plan) => withSplit(plan, 1, [[[slot, slot]]])));
  await site.until(() => node.shards.get(2)?.replica.serving === true);
  expect(await ask(read)).toBe(first);
});

test.each(["-eval", "-rpush", "resetkeys"])("a queued script obeys a later %s", async (rule) => {
  const site = await ClusterFixture.of(1);
  const [admin, ask] = [connectTo(site), connectTo(site)];
  await admin("ACL SETUSER ann on >pw +@all ~* &*");
  await ask("AUTH ann pw", "MULTI", `EVAL ${PUSH} 0`);
  await admin(`ACL SETUSER ann ${rule}`);
  expect(await ask("EXEC")).toMatch(/^NOPERM /);
  expect(await admin("LLEN b")).toBe("0");
});

test.each(["EXEC", "KV.ONCE t EXEC"])("session commands run only if %s commits", async (exec) => {
  const site = await ClusterFixture.of(3);
  const ask = connectTo(site);
  const changes = ["CLIENT SETNAME new", "CONFIG SET slowlog-max-len 7", "KV.CONSISTENCY quorum"];
  const reads = ["CLIENT GETNAME", "CONFIG GET slowlog-max-len", "KV.CONSISTENCY"];
  const transaction = ["MULTI", "INCR n", ...changes, "GET n", "CLIENT GETNAME", exec];
  const before = await ask(...reads);
  expect(await ask("WATCH w", "INCR w", ...transaction)).toMatch(/QUEUED null$/);
  expect(await ask(...reads)).toBe(before);
  const committed = await ask("WATCH w", ...transaction, ...reads);
  expect(committed).toContain("QUEUED 1,OK,OK,OK,1,new new slowlog-max-len,7 quorum");
});

test("a transaction cannot change the settings that affect its writes", async () => {
  const ask = connectTo(await ClusterFixture.of(1));
  for (const setting of ["maxmemory 1", "command-work-max 0", "notify-keyspace-events KA"]) {
    const replies = await ask("MULTI", `CONFIG SET ${setting}`, "SET k v", "EXEC");
    expect(replies).toMatch(/CONFIG SET failed.*inside a transaction.*,OK$/);
  }
});
