// Tests that an acknowledged change of users, scripts or functions holds on every node that serves.
import { beforeAll, describe, expect, test, vi } from "vitest";
import { limits } from "../../src/base/limits/limits.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { sha1Hex } from "../../src/lua/sha1.ts";
import type { Session } from "../../src/server/core/session.ts";
import type { Machine } from "./machine.ts";
import { plain } from "./testing/cluster-fixture.ts";
import { isKeyInRanges } from "./testing/disaster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

beforeAll(loadScripts);

const SHA = sha1Hex(Buffer.from("return 'loaded'"));
const load = (result: string): string[] => [
  ...["FUNCTION", "LOAD", "REPLACE"],
  `#!lua name=lib\nredis.register_function('f', function() return '${result}' end)`,
];

/** Each change, a command that depends on it, and that command's reply afterward. */
const CHANGES: [change: string[], call: string, reply: RegExp][] = [
  [load("first"), "FCALL f 0", /^first$/],
  [load("second"), "FCALL f 0", /^second$/],
  [["FUNCTION", "DELETE", "lib"], "FCALL f 0", /^ERR Function not found/],
  [load("third"), "FCALL f 0", /^third$/],
  [["FUNCTION", "FLUSH"], "FCALL f 0", /^ERR Function not found/],
  [["SCRIPT", "LOAD", "return 'loaded'"], `EVALSHA ${SHA} 0`, /^loaded$/],
  [["SCRIPT", "FLUSH"], `EVALSHA ${SHA} 0`, /^NOSCRIPT/],
  [load("fourth"), "KV.ONCE a FCALL f 0", /^fourth$/],
  [load("fifth"), "KV.ONCE b FCALL f 0", /^fifth$/],
  [["SCRIPT", "LOAD", "return 'loaded'"], `KV.ONCE c EVALSHA ${SHA} 0`, /^loaded$/],
  [["ACL", "SETUSER", "default", ">pw", "-set"], "SET k v", /^NOPERM/],
  [["ACL", "SETUSER", "default", "+set"], "SET k v", /^OK$/],
];

function followersOf(site: MonitoredFixture): Machine[] {
  return site.fleet.serving.filter((machine) => machine !== site.leader);
}

function isolate(site: MonitoredFixture, machines: readonly Machine[]): void {
  const names = machines.map(({ name }) => name);
  site.world.fabric.partition(
    names,
    site.fleet.names.filter((name) => !names.includes(name)),
  );
}

describe.each([3, 6])("with %i nodes", (nodes) => {
  test.each<[string, (site: MonitoredFixture, victim: Machine) => void]>([
    ["is healthy", () => {}],
    ["lags", (site, { name }) => site.world.fabric.clog(site.leader.name, name, 400)],
    [
      "was cut off from the leader",
      (site, { name }) => site.world.fabric.cut(site.leader.name, name),
    ],
    ["was cut off from all nodes", (site, victim) => isolate(site, [victim])],
    ["was paused", (_, { host }) => host.process!.pause()],
  ])("each change holds on a node that %s", async (_, disturb) => {
    const site = await MonitoredFixture.of(nodes);
    for (const [at, [change, call, reply]] of CHANGES.entries()) {
      const followers = followersOf(site);
      const [origin, victim] = [at % 2 === 0 ? site.leader : followers[0]!, followers.at(-1)!];
      const client = site.clientAt(victim);
      disturb(site, victim);
      expect(await site.pipeline([change], origin)).toBe(1);
      const called = client.call(...call.split(" "));
      victim.host.process!.resume();
      site.world.fabric.healAll();
      expect(plain(await site.run(called))).toMatch(reply);
      await site.advance(1_500);
    }
  });
});

test("a new user can log in on a lagging node, and a deleted one cannot", async () => {
  const site = await MonitoredFixture.of(3);
  const [origin, victim] = followersOf(site) as [Machine, Machine];
  for (const [change, reply] of [
    ["SETUSER ann on >pw", /^OK/],
    ["DELUSER ann", /^WRONGPASS/],
  ] as const) {
    site.world.fabric.clog(site.leader.name, victim.name, 800);
    await site.command(`ACL ${change}`, origin);
    expect(await site.sendTo(victim, "AUTH", "ann", "pw")).toMatch(reply);
  }
});

test.each(["EXEC", "KV.ONCE t EXEC"])(
  "%s of a flush drops an index that a node lacks",
  async (line) => {
    const site = await MonitoredFixture.of(3);
    const [origin, victim] = followersOf(site) as [Machine, Machine];
    const client = site.clientAt(victim);
    await site.run(client.callAll([["MULTI"], ["FLUSHALL"]]));
    site.world.fabric.clog(site.leader.name, victim.name, 400);
    await site.command("FT.CREATE idx SCHEMA t TEXT", origin);
    expect(plain(await site.run(client.call(...line.split(" "))))).toEqual(["OK"]);
    await site.advance(1_000);
    expect(await site.sendTo(site.leader, "FT._LIST")).toEqual([]);
  },
);

test("a node that is down delays changes only until its lease has ended", async () => {
  const site = await MonitoredFixture.of(3);
  followersOf(site)[0]!.kill();
  for (const msMax of [limits.accessLeaseMs + 200, 100]) {
    const startMs = site.world.nowMs;
    await site.command("ACL SETUSER ann");
    expect(site.world.nowMs - startMs).toBeLessThan(msMax);
  }
});

test("a node without a lease fails a pipeline after one wait, and serves stale reads", async () => {
  const site = await MonitoredFixture.of(3);
  await site.command("SET k v");
  await site.advance(500);
  const victim = followersOf(site)[0]!;
  isolate(site, [victim]);
  await site.advance(limits.accessLeaseMs);
  const [client, startMs] = [site.clientAt(victim), site.world.nowMs];
  const lines = ["GET k", "GET k", "MULTI", "DEL k", "EXEC", "KV.CONSISTENCY stale", "GET k"];
  const replies = await site.run(client.callAll(lines.map((line) => line.split(" "))));
  const down = expect.stringMatching(/^CLUSTERDOWN/);
  expect(replies.map(plain)).toEqual([down, down, "OK", "QUEUED", down, "OK", "v"]);
  expect(site.world.nowMs - startMs).toBeLessThan(limits.noQuorumMsMax + 200);
  site.world.fabric.healAll();
  await site.advance(3_000);
  expect(plain(await site.run(client.call("DEL", "k")))).toBe("1");
});

test.each([0, 60])("a node without a lease serves its users for %i more seconds", async (grace) => {
  const site = await MonitoredFixture.of(3);
  await site.command("SET k v");
  await site.command("ACL SETUSER ann on >pw ~* &* +@all");
  await site.command(`CONFIG SET acl-offline-grace ${grace}`);
  await site.advance(500);
  const victim = followersOf(site)[0]!;
  const [reader, subscriber, anonymous] = [0, 1, 2].map(() => site.clientAt(victim));
  for (const client of [reader!, subscriber!]) await site.run(client.call("AUTH", "ann", "pw"));
  await site.run(reader!.call("KV.CONSISTENCY", "stale"));
  for (const client of [subscriber!, anonymous!]) await site.run(client.call("SUBSCRIBE", "news"));
  const ask = async (line: string) => plain(await site.run(reader!.call(...line.split(" "))));
  isolate(site, [victim]);
  await site.command("ACL DELUSER ann");
  const served = await ask("GET k");
  await site.advance(2 * limits.leaderlessMsMax);
  expect([served === "v", subscriber!.open]).toEqual([grace > 0, grace > 0]);
  await site.advance(grace * 1_000);
  for (const line of ["GET k", "PUBLISH news forged", "SLOWLOG GET", "KV.CHANGES 0"])
    expect([line, await ask(line)]).toEqual([line, expect.stringMatching(/^CLUSTERDOWN/)]);
  expect([subscriber!.open, anonymous!.open]).toEqual([false, true]);
  // An operator can still log in, and diagnose the node.
  expect(await ask("AUTH ann pw")).toBe("OK");
  expect(await ask("CLUSTER INFO")).toMatch(/cluster_state/);
});

test.each([
  [load("second"), /^second,1$/],
  [["FUNCTION", "FLUSH"], /^EXECABORT .*Function not found/],
])("EXEC on a lagging node uses the current functions (%#)", async (change, reply) => {
  const site = await MonitoredFixture.of(3);
  const [origin, victim] = followersOf(site) as [Machine, Machine];
  await site.pipeline([load("first")], origin);
  const client = site.clientAt(victim);
  await site.run(client.callAll([["MULTI"], ["FCALL", "f", "0"], ["INCR", "n"]]));
  site.world.fabric.clog(site.leader.name, victim.name, 400);
  await site.pipeline([change], origin);
  expect(String(plain(await site.run(client.call("EXEC"))))).toMatch(reply);
});

test("a shard serves without the system shard, so a change it misses is uncertain", async () => {
  const site = await MonitoredFixture.of(5);
  await site.reshard(5, 3);
  const shard = site.leader.server!.cluster.node.shardSet.plan.shards.at(-1)!;
  const minority = followersOf(site)
    .filter(({ server }) => shard.nodes!.includes(server!.cluster.node.identity.nodeId))
    .slice(0, 2);
  isolate(site, minority);
  await site.advance(3 * limits.accessLeaseMs);
  const key = Array.from({ length: 100 }, (_, at) => `k${at}`).find((name) =>
    isKeyInRanges(shard.slots, name),
  )!;
  for (const machine of minority) expect(await site.sendTo(machine, "SET", key, "v")).toBe("OK");
  expect(await site.sendTo(site.leader, "ACL", "SETUSER", "ann")).toMatch(/^UNCERTAIN/);
  expect(await site.sendTo(site.leader, "SCRIPT", "LOAD", "return 'loaded'")).toBe(SHA);
});

test("a change holds on a node whose lease was passed on by a lagging node", async () => {
  const site = await MonitoredFixture.of(5);
  const [relay, victim] = followersOf(site) as [Machine, Machine];
  const { fabric } = site.world;
  for (const name of site.fleet.names) {
    if (name !== relay.name && name !== victim.name) fabric.cut(name, victim.name);
  }
  await site.advance(2 * limits.accessLeaseMs);
  const lease = victim.server!.cluster.node.peers.accessLease;
  expect(lease.isCurrent(false)).toBe(true);
  fabric.cut(relay.name, victim.name);
  fabric.cut(relay.name, site.leader.name);
  await site.command("ACL SETUSER ann", followersOf(site).at(-1));
  expect(lease.isCurrent(false)).toBe(false);
});

test("a lagging leader does not run a forwarded script with revoked permissions", async () => {
  const site = await MonitoredFixture.of(3);
  await site.reshard(3, 3);
  await site.command("ACL SETUSER ann on >pw ~* +@all -del");
  await site.advance(10_000);
  const [origin, victim] = followersOf(site) as [Machine, Machine];
  const { shards, shardSet } = victim.server!.cluster.node;
  const { slots } = shardSet.plan.shards.find(({ id }) => shards.get(id)!.replica.serving)!;
  const key = Array.from({ length: 100 }, (_, at) => `k${at}`).find((name) =>
    isKeyInRanges(slots, name),
  )!;
  const client = site.clientAt(origin);
  await site.run(client.call("AUTH", "ann", "pw"));
  for (const [rule, reply] of [
    ["-set", /can't run this command/],
    ["+set", /^OK$/],
  ] as const) {
    site.world.fabric.clog(site.leader.name, victim.name, 400);
    await site.command(`ACL SETUSER ann ${rule}`, origin);
    const called = client.call("EVAL", "return redis.call('SET', KEYS[1], 1)", "1", key);
    expect(plain(await site.run(called))).toMatch(reply);
    await site.advance(1_000);
  }
});

test("a node that knows of a change of users and cannot apply it reveals no data", async () => {
  const site = await MonitoredFixture.of(3);
  await site.reshard(3, 3);
  await site.command("ACL SETUSER ann on >pw ~* &* +@all");
  await site.advance(10_000);
  const [origin, victim] = followersOf(site) as [Machine, Machine];
  const { shards, shardSet } = origin.server!.cluster.node;
  const { slots } = shardSet.plan.shards.find(({ id }) => shards.get(id)!.replica.serving)!;
  const key = Array.from({ length: 100 }, (_, at) => `k${at}`).find((name) =>
    isKeyInRanges(slots, name),
  )!;
  const clients = [site.clientAt(victim), site.clientAt(victim), site.clientAt(victim)] as const;
  const [reader, subscriber, tracker] = clients;
  for (const client of clients) await site.run(client.call("AUTH", "ann", "pw"));
  await site.run(tracker.call("HELLO", "3"));
  expect(plain(await site.run(tracker.call("CLIENT", "TRACKING", "ON", "BCAST")))).toBe("OK");
  await site.run(reader.call("KV.CONSISTENCY", "stale"));
  await site.run(subscriber.call("SUBSCRIBE", "news"));
  const sessions = (): Session[] => [...victim.server!.resp.sessions.values()];
  const hasSubscriber = (): boolean => sessions().some(({ state }) => state.isSubscribed);
  expect(hasSubscriber()).toBe(true);

  // The node still receives the writes of the other shard, but not those of the system shard.
  site.world.fabric.cut(site.leader.name, victim.name);
  await site.command("ACL DELUSER ann", origin);
  await site.command(`SET ${key} secret`, origin);
  await site.advance(limits.leaderlessMsMax + 200);
  expect(victim.server!.cluster.node.peers.accessLease.isBehind(false)).toBe(true);
  for (const lines of [[`GET ${key}`], ["MULTI", `GET ${key}`, "EXEC"], ["PUBLISH news forged"]]) {
    const replies = await site.run(reader.callAll(lines.map((line) => line.split(" "))));
    expect(plain(replies.at(-1)!)).toMatch(/^CLUSTERDOWN/);
  }
  expect([hasSubscriber(), tracker.open]).toEqual([false, false]);
  expect(await site.sendTo(victim, "CLUSTER", "INFO")).toMatch(/cluster_state/);
  site.world.fabric.healAll();
  await site.advance(3_000);
  expect(await site.sendTo(victim, "GET", key)).toBe("secret");
});

test("a lagging node that keeps applying changes of users keeps its subscribers", async () => {
  const site = await MonitoredFixture.of(3);
  await site.advance(10_000);
  const [, victim] = followersOf(site) as [Machine, Machine];
  const subscriber = site.clientAt(victim);
  await site.run(subscriber.call("SUBSCRIBE", "news"));
  const { accessLease } = victim.server!.cluster.node.peers;
  // The node has always heard of the next change before it has applied one.
  const isBehind = vi.spyOn(accessLease, "isBehind").mockReturnValue(true);
  const isCurrent = vi.spyOn(accessLease, "isCurrent").mockReturnValue(false);
  for (let user = 0; user < 10; user++) {
    await site.sendTo(site.leader, "ACL", "SETUSER", `user${user}`);
    await site.advance(limits.leaderlessMsMax / 4);
  }
  expect(subscriber.open).toBe(true);
  await site.advance(2 * limits.leaderlessMsMax);
  expect(subscriber.open).toBe(false);
  for (const spy of [isBehind, isCurrent]) spy.mockRestore();
});
