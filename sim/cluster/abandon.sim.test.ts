// Nodes are lost permanently under load, and an operator abandons the shards without a quorum.
import { afterEach, describe, expect, test } from "vitest";
import { type Failpoint, failpoints } from "../../src/base/failpoints.ts";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { SLOT_COUNT, slotOfKey } from "../../src/base/slot.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { counterViolations, ownershipViolations } from "../checkers/abandoned-shard.ts";
import type { Machine } from "./machine.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";
import { plain } from "./testing/cluster-fixture.ts";
import { repeats } from "../../test/support/scale.ts";

const KEYS = Array.from({ length: 48 }, (_, at) => `counter:${at}`);
const nodeOf = (machine: Machine) => machine.server!.cluster.node;
const idOf = (machine: Machine) => nodeOf(machine).identity.nodeId;

afterEach(() => {
  failpoints.reached = null;
  changeLimits({});
});

async function start(nodes: number, copies: number, engine: "memory" | "disk" = "memory") {
  const site = await MonitoredFixture.of(nodes, { onDisk: engine === "disk" ? "all" : "none" });
  await site.command("CONFIG SET balance off");
  await site.reshard(4, copies);
  await site.world.advance(5_000);
  return site;
}

function machineOf(site: MonitoredFixture, id: number): Machine {
  return site.fleet.serving.find((machine) => idOf(machine) === id)!;
}

function keyIn(site: MonitoredFixture, shard: number): string {
  const { map } = nodeOf(site.leader).router;
  return KEYS.find((key) => map.ownerOf(slotOfKey(Buffer.from(key))) === shard)!;
}

async function recovered(site: MonitoredFixture): Promise<void> {
  await site.waitFor(() => {
    if (site.fleet.leader === null || nodeOf(site.leader).shardSet.plan.recovery) return false;
    return site.shardingReport.shards.every((it) => it.leaderId !== 0 && it.comingSlots === 0);
  });
  await site.world.advance(3_000);
  const slots = new Map<number, Iterable<number>>();
  for (const machine of site.fleet.serving) {
    for (const { id, replica } of nodeOf(machine).shards.values()) {
      const { ownership } = replica.keyspace;
      if (!replica.serving) continue;
      slots.set(id, ownership.slots);
      expect(ownership.hasLocks).toBe(false);
    }
  }
  expect(ownershipViolations(slots, SLOT_COUNT).slice(0, 5)).toEqual([]);
}

/** Increments pairs of counters in transactions, most of which span two shards. */
function startWriters(site: MonitoredFixture, at: Machine, random: SimRandom) {
  const [acknowledged, sent] = [new Map<string, number>(), new Map<string, number>()];
  const add = (counts: Map<string, number>, keys: string[]) => {
    for (const key of keys) counts.set(key, (counts.get(key) ?? 0) + 1);
  };
  const state = { isRunning: true };
  const writers = [0, 1, 2, 3].map(async (writer) => {
    const own = KEYS.filter((_, index) => index % 4 === writer);
    const client = site.clientAt(at);
    while (state.isRunning) {
      const keys = [...new Set([0, 1].map(() => own[random.between(0, own.length - 1)]!))];
      add(sent, keys);
      const commands = [["MULTI"], ...keys.map((key) => ["INCR", key]), ["EXEC"]];
      if ("items" in (await client.callAll(commands)).at(-1)!) add(acknowledged, keys);
    }
    client.close();
  });
  const stop = () => {
    state.isRunning = false;
    return site.run(Promise.all(writers));
  };
  return { acknowledged, sent, stop };
}

const STEPS: Failpoint[] = [
  "recovery.orphans.found",
  "recovery.slots.adopted",
  "recovery.slots.complete",
];

describe.each([
  { engine: "memory", keeps: false, sample: "recovery.orphans.found" },
  { engine: "memory", keeps: true, sample: "recovery.slots.complete" },
  { engine: "disk", keeps: true, sample: "recovery.slots.adopted" },
] as const)("with engine $engine and KEEP $keeps", ({ engine, keeps, sample }) => {
  const steps = [sample, ...repeats(...STEPS.filter((step) => step !== sample))];

  test.each(steps)("the shards recover from a power cut at %s", async (step) => {
    const random = new SimRandom(STEPS.indexOf(step) + (keeps ? 10 : 20));
    const site = await start(5, 3, engine);
    const [first, second] = site.shardingReport.shards[1]!.voterIds.map((id) =>
      machineOf(site, id),
    );
    const down = [first!, second!];
    const downIds = down.map(idOf);
    const entry = site.fleet.serving.find((machine) => !down.includes(machine))!;
    const lost = site.shardingReport.shards.filter(
      ({ id, voterIds }) => id > 1 && downIds.every((node) => voterIds.includes(node)),
    );
    const isLost = (shard: number) => lost.some(({ id }) => id === shard);
    const ownerOf = (key: string) => nodeOf(entry).router.map.ownerOf(slotOfKey(Buffer.from(key)));
    const exposed = new Set(KEYS.filter((key) => isLost(ownerOf(key))));
    const writers = startWriters(site, entry, random);
    await site.world.advance(300);
    const replicated = new Map(writers.acknowledged);
    await site.world.advance(100);
    // Slots are migrating in both directions when the nodes fail.
    await site.command("KV.SHARD MOVE 2 0-999", entry);
    await site.command(
      `KV.SHARD MOVE 1 ${lost[0]!.slots[0]![0]}-${lost[0]!.slots[0]![0] + 999}`,
      entry,
    );
    const migrating = new Set(KEYS.filter((key) => slotOfKey(Buffer.from(key)) < 1_000));
    await site.world.advance(random.between(0, 120));
    for (const machine of down) machine.kill();
    await writers.stop();
    await site.world.advance(5_000);

    let cuts = 0;
    failpoints.reached = (name) => {
      if (name === step) cuts++;
    };
    for (const { id, voterIds } of lost) {
      const survivor = machineOf(
        site,
        voterIds.find((node) => !downIds.includes(node))!,
      );
      await site.command(`KV.SHARD ABANDON ${id}${keeps ? " KEEP" : ""}`, survivor);
    }
    await site.until(() => cuts > 0);
    const survivors = site.fleet.serving;
    for (const machine of survivors) machine.powerCut();
    for (const machine of survivors) machine.start();
    await recovered(site);

    const values = (await site.sendTo(entry, "MGET", ...KEYS)) as (string | null)[];
    const counters = KEYS.map((key, at) => {
      const mayLose = exposed.has(key) || migrating.has(key);
      const kept = keeps ? replicated.get(key) : 0;
      const durable = (mayLose ? kept : writers.acknowledged.get(key)) ?? 0;
      return { key, durable, possible: writers.sent.get(key) ?? 0, found: Number(values[at]) };
    });
    expect([...exposed].every((key) => replicated.has(key)) && exposed.size > 0).toBe(true);
    expect(counterViolations(counters)).toEqual([]);
    expect(await site.sendTo(entry, "MSET", ...KEYS.flatMap((key) => [key, "new"]))).toBe("OK");
    expect(await site.sendTo(entry, "DBSIZE")).toBe("48");
    expect(lost.some(({ id }) => survivors.some((it) => nodeOf(it).shards.has(id)))).toBe(false);
  });
});

test.each([...repeats("memory"), "disk"] as const)(
  "a lock whose release was lost is not revived from a stale replica (%s engine)",
  async (engine) => {
    const site = await start(5, 3, engine);
    const { id, voterIds, leaderId } = site.shardingReport.shards[1]!;
    const leader = machineOf(site, leaderId);
    const [survivor, other] = voterIds
      .filter((voter) => voter !== leaderId)
      .map((voter) => machineOf(site, voter));
    const tag = `{${keyIn(site, id)}}`;
    const [plainLock, aheadLock, counter] = [`${tag}plain`, `${tag}ahead`, `${tag}counter`];
    const lock = async (at: Machine, key: string, owner: string, ...more: string[]) =>
      Number(await site.sendTo(at, "KV.LOCK", key, owner, "600000", ...more));
    const nowMs = Math.floor(site.world.clock.wallMs());
    await site.sendTo(leader, "SET", `${tag}text`, `${nowMs} not a lock`, "EX", "600");
    await site.sendTo(leader, "SET", counter, `${nowMs + 3_600_000}`);
    await site.world.advance(10);
    const old = [
      [plainLock, await lock(leader, plainLock, "ann")],
      [aheadLock, await lock(leader, aheadLock, "ann", "COUNTER", counter)],
    ] as const;
    await site.world.advance(2_000);
    survivor!.kill();
    await site.world.advance(3_000);
    const lost = new Map<string, number>();
    for (const [key] of old) {
      expect(await site.sendTo(leader, "KV.UNLOCK", key, "ann")).toBe("1");
      lost.set(key, await lock(leader, key, "bob"));
    }
    const down = [leaderId, idOf(other!)];
    for (const machine of [leader, other!]) machine.kill();
    survivor!.start();
    await site.world.advance(10_000);
    for (const shard of site.shardingReport.shards) {
      if (shard.id === 1 || !down.every((node) => shard.voterIds.includes(node))) continue;
      await site.command(`KV.SHARD ABANDON ${shard.id}${shard.id === id ? " KEEP" : ""}`, survivor);
    }
    await recovered(site);

    expect(await site.sendTo(survivor!, "GET", `${tag}text`)).toBe(`${nowMs} not a lock`);
    for (const [key, token] of old) {
      expect(await site.sendTo(survivor!, "KV.FENCE", key, `${token}`)).toMatch(/^LOCK_LOST/);
      expect(await lock(survivor!, key, "cy")).toBeGreaterThan(lost.get(key)!);
    }
    expect(site.lines).toContain("held locks are not recovered");
  },
);

test("the tokens that status queries have used up are recovered from a replica", async () => {
  changeLimits({ queryTokenPageBytes: 300 });
  const site = await start(5, 3);
  const { id, voterIds } = site.shardingReport.shards[1]!;
  const [survivor, key] = [machineOf(site, voterIds[0]!), keyIn(site, id)];
  const commitAll = async (...writes: string[][]) => {
    const commands = KEYS.flatMap((token) =>
      [["MULTI"]].concat(writes, [["KV.ONCE", token, "EXEC"]]),
    );
    return plain((await site.run(site.clientAt(survivor).callAll(commands))).at(-1)!);
  };
  expect(await commitAll()).toEqual([]);
  await site.world.advance(1_000);
  const down = voterIds.slice(1);
  for (const node of down) machineOf(site, node).kill();
  await site.world.advance(10_000);
  for (const shard of site.shardingReport.shards) {
    if (shard.id === 1 || !down.every((node) => shard.voterIds.includes(node))) continue;
    await site.command(`KV.SHARD ABANDON ${shard.id}${shard.id === id ? " KEEP" : ""}`, survivor);
  }
  await recovered(site);
  expect(await commitAll(["INCR", key])).toEqual([]);
  expect(await site.sendTo(survivor, "GET", key)).toBe(null);
});

test("the only replica of an abandoned shard serves nothing when its node returns", async () => {
  const site = await start(3, 1);
  const { id, voterIds } = site.shardingReport.shards.find((it) => it.id > 1)!;
  const [old, key] = [machineOf(site, voterIds[0]!), keyIn(site, id)];
  const lost = site.shardingReport.shards.filter(
    (it) => it.id > 1 && it.voterIds[0] === voterIds[0],
  );
  await site.command(`SET ${key} old`);
  const token = Number(await site.sendTo(site.leader, "KV.LOCK", `{${key}}lock`, "ann", "600000"));
  old.kill();
  await site.world.advance(6_000);
  for (const shard of lost) await site.command(`KV.SHARD ABANDON ${shard.id}`);
  await recovered(site);
  expect(await site.sendTo(site.leader, "GET", key)).toBe(null);
  const next = Number(await site.sendTo(site.leader, "KV.LOCK", `{${key}}lock`, "bob", "600000"));
  expect(next).toBeGreaterThan(token);
  await site.command(`SET ${key} new`);

  // The node cannot learn the new plan while it is isolated.
  for (const { name } of site.fleet.serving) site.world.fabric.cut(old.name, name);
  for (const { name } of site.fleet.serving) site.world.fabric.cut(name, old.name);
  old.start();
  await site.waitFor(() => old.server !== null);
  await site.world.advance(3_000);
  expect(await site.sendTo(old, "GET", key)).toMatch(/^CLUSTERDOWN/);
  expect(await site.sendTo(old, "SET", key, "stale")).toMatch(/^CLUSTERDOWN/);
  site.world.fabric.healAll();
  await site.waitFor(() => !nodeOf(old).shards.has(id));
  expect(await site.sendTo(old, "GET", key)).toBe("new");
});

test("the change feed reports a gap, and the lost node can be removed", async () => {
  const site = await start(3, 1);
  await site.command("CONFIG SET changefeed-retention 10mb");
  await site.world.advance(1_000);
  const { voterIds } = site.shardingReport.shards.find((it) => it.id > 1)!;
  const lost = site.shardingReport.shards.filter(
    (it) => it.id > 1 && it.voterIds[0] === voterIds[0],
  );
  const [[position]] = (await site.sendTo(site.leader, "KV.CHANGES")) as [[string]];
  machineOf(site, voterIds[0]!).kill();
  await site.world.advance(6_000);
  for (const shard of lost) await site.command(`KV.SHARD ABANDON ${shard.id}`);
  await recovered(site);
  expect(await site.sendTo(site.leader, "KV.CHANGES", "FROM", position)).toMatch(/^TOOOLD/);
  expect(await site.sendTo(site.leader, "KV.SHARD", "ABANDON", `${lost[0]!.id}`)).toBe(
    `ERR shard ${lost[0]!.id} is already abandoned`,
  );
  const { membership } = site.leader.server!.cluster;
  const name = site.leader
    .server!.resp.node.report.nodes()
    .find((it) => it.id === voterIds[0])!.name;
  await site.command(`CLUSTER FORGET ${name}`);
  await site.waitFor(() => membership.memberList.members.length === 2);
});

test("the gap after a recovery follows all entries while timestamps are paused", async () => {
  const site = await start(3, 1);
  const { voterIds } = site.shardingReport.shards.find((it) => it.id > 1)!;
  const lost = site.shardingReport.shards.filter(
    (it) => it.id > 1 && it.voterIds[0] === voterIds[0],
  );
  machineOf(site, voterIds[0]!).kill();
  await site.world.advance(6_000);
  const { replicas, shards } = nodeOf(site.leader);
  replicas.hlc.observe(site.world.clock.wallMs() + 3_600_000);
  let lastEntryMs = Infinity;
  failpoints.reached = (name) => {
    if (name === "recovery.slots.complete") lastEntryMs = replicas.hlc.latestMs;
  };
  for (const shard of lost) await site.command(`KV.SHARD ABANDON ${shard.id}`);
  await recovered(site);
  // A reader can have passed the whole millisecond of the last entry.
  expect(new Map(shards.plan.ended).get(0)).toBeGreaterThan(lastEntryMs);
});

test("rejects a shard with a quorum, the system shard and a missing replica", async () => {
  const site = await start(3, 1);
  const ask = async (line: string, at = site.leader) =>
    plain(await site.run(site.clientAt(at).call("KV.SHARD", "ABANDON", ...line.split(" "))));
  expect(await ask("2")).toMatch(/^ERR shard 2 is not lost/);
  expect(await ask("1")).toMatch(/^ERR the system shard cannot be abandoned/);
  expect(await ask("9")).toBe("ERR there is no shard 9");
  expect(await ask("2 NOW")).toBe("ERR syntax error");
  machineOf(site, site.shardingReport.shards[1]!.voterIds[0]!).kill();
  await site.world.advance(6_000);
  expect(await ask("2 KEEP")).toMatch(/has no usable replica of shard 2$/);
  expect(await ask("2 DRYRUN")).toMatch(/4096 slots go to the new shard 5 without any keys/);
  expect(site.shardingReport.shards.map(({ id }) => id)).toEqual([1, 2, 3, 4]);
});

test("all nodes restart while a cross-shard transaction locks the system shard", async () => {
  const site = await start(3, 3);
  // The key of the system data must hash to a slot that the transaction locks in the system shard.
  await site.command(`KV.SHARD MOVE 1 ${slotOfKey(Buffer.from("shared"))}`);
  await site.world.advance(5_000);
  await site.command("MSET a 1 b 2 c 3");
  const machines = site.fleet.serving;
  const isLocked = (machine: Machine) => nodeOf(machine).system.replica.keyspace.ownership.hasLocks;
  await site.until(() => !machines.some(isLocked));
  void site.clientAt(machines[0]!).call("FLUSHALL");
  await site.world.runUntil(() => machines.some(isLocked), 1_000);
  expect(machines.some(isLocked)).toBe(true);
  for (const machine of machines) machine.powerCut();
  for (const machine of machines) machine.start();
  await site.world.advance(30_000);
  expect(await site.sendTo(machines[0]!, "MSET", "a", "4", "b", "5", "c", "6")).toBe("OK");
});
