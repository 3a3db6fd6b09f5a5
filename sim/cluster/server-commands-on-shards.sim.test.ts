// Tests that server commands keep their meaning on every node of a sharded cluster: on the leader
// of a key, on a follower, and on a node without a replica.
import { beforeAll, expect, test } from "vitest";
import { slotOfKey } from "../../src/base/slot.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import type { Machine } from "./machine.ts";
import { plain, type PlainValue } from "./testing/cluster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

let site: MonitoredFixture;
let machines: readonly Machine[];
/** A key that one node has no replica of. */
let key: string;

function hasReplica({ server }: Machine, name: string): boolean {
  return server!.resp.backend.hasReplica(slotOfKey(Buffer.from(name)));
}

function leadsKey({ server }: Machine): boolean {
  return server!.resp.node.report.leaderAt(slotOfKey(Buffer.from(key)))!.isSelf;
}

function connect(machine: Machine): (line: string) => Promise<PlainValue> {
  const client = site.clientAt(machine);
  return async (line) => plain(await site.run(client.call(...line.split(" "))));
}

beforeAll(async () => {
  await loadScripts();
  site = await MonitoredFixture.of(4, { onDisk: "none" });
  ({ machines } = site.fleet);
  await site.reshard(4, 3);
  await site.advance(15_000);
  const names = Array.from({ length: 50 }, (_, at) => `key${at}`);
  key = names.find((name) => machines.some((machine) => !hasReplica(machine, name)))!;
});

test("WAIT and WAITAOF reach connected_slaves after a script, as Redisson requires", async () => {
  expect(await site.sendTo(site.leader, "INFO", "replication")).toContain("connected_slaves:2\r");
  for (const send of machines.map(connect)) {
    await send(`EVAL return(redis.call('INCR',KEYS[1])) 1 ${key}`);
    const startMs = site.world.nowMs;
    expect(await send("WAIT 2 1000")).toBe("2");
    expect(await send("WAITAOF 1 2 1000")).toEqual(["1", "2"]);
    expect(site.world.nowMs - startMs).toBeLessThan(100);
    expect(await send("WAIT 3 100")).toBe("2");
  }
});

test("WAIT counts a replica only when it has the write", async () => {
  const stalled = machines.find(
    (machine) => hasReplica(machine, key) && !leadsKey(machine) && machine !== site.leader,
  )!;
  const clients = machines.filter((machine) => machine !== stalled).map(connect);
  stalled.host.suspend();
  for (const send of clients) {
    await send(`SET ${key} 1`);
    expect(await send("WAIT 2 50")).toBe("1");
  }
  site.process.scheduler.after(50, () => stalled.host.resume());
  for (const send of clients) expect(await send("WAIT 2 0")).toBe("2");
});

test("commands that inspect a key find it from every node", async () => {
  const leader = connect(machines.find(leadsKey)!);
  await leader("SELECT 3");
  await leader(`SET ${key} hello`);
  await site.advance(500);
  for (const send of machines.map(connect)) {
    await send("SELECT 3");
    expect(await send(`DEBUG OBJECT ${key}`)).toContain("encoding:embstr serializedlength:5 ");
    expect(await send(`DEBUG OBJECT {${key}}missing`)).toBe("ERR no such key");
    for (const line of ["OBJECT ENCODING", "OBJECT REFCOUNT", "MEMORY USAGE", "DUMP"]) {
      expect(await send(`${line} ${key}`)).toBe(await leader(`${line} ${key}`));
    }
  }
});

test("DEBUG OBJECT does not call a key missing if it cannot ask the leader", async () => {
  const send = connect(machines.find((machine) => !hasReplica(machine, key))!);
  await send("MULTI");
  await send(`DEBUG OBJECT ${key}`);
  expect(await send("EXEC")).toEqual([expect.stringContaining("outside MULTI")]);
  const { host } = machines.find(leadsKey)!;
  host.suspend();
  expect(await send(`DEBUG OBJECT ${key}`)).toMatch(/^TRYAGAIN /);
  host.resume();
  await site.advance(15_000);
});

test("KV.EXPLAIN names the key's leader on every node", async () => {
  const { nodeId } = machines.find(leadsKey)!.server!.resp.node.identity;
  for (const send of machines.map(connect)) {
    for (const line of [`GET ${key}`, `SET ${key} 1`]) {
      expect(String(await send(`KV.EXPLAIN ${line}`))).toContain(`,leader,${nodeId},`);
    }
  }
});

test("the leader's slow log has the commands that other nodes forward", async () => {
  const leader = connect(machines.find(leadsKey)!);
  await leader("CONFIG SET slowlog-log-slower-than 0");
  for (const machine of machines.filter((each) => !leadsKey(each))) {
    const client = `${machine.name}:7000,node-${machine.server!.resp.node.identity.nodeId}`;
    for (const words of [
      ["append", key, "x"],
      ["getrange", key, "0", "1"],
    ]) {
      await site.sendTo(machine, ...words);
      expect(String(await leader("SLOWLOG GET 1"))).toContain(`${words.join()},${client}`);
    }
  }
});

test("clients that block on several shards are served in order, or can be unblocked", async () => {
  const queues = ["{a}q", "{b}q", "{c}q", `{${key}}q`];
  for (const machine of machines) {
    const [ids, replies] = [new Array<PlainValue>(), new Array<Promise<PlainValue>>()];
    for (let count = 0; count < 4; count++) {
      const client = site.clientAt(machine);
      ids.push(plain(await site.run(client.call("CLIENT", "ID"))));
      replies.push(client.call("BLPOP", ...queues, "0").then(plain));
      await site.advance(300);
    }
    expect(await site.sendTo(machine, "CLIENT", "UNBLOCK", String(ids[1]))).toBe("1");
    await site.sendTo(site.leader, "RPUSH", queues[3]!, "1", "2", "3");
    const popped = (await site.run(Promise.all(replies))).map((reply) =>
      Array.isArray(reply) ? reply[1] : reply,
    );
    expect(popped).toEqual(["1", null, "2", "3"]);
  }
});
