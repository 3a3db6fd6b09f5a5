// A write that does not fit on the disk gets an error, and blocks neither reads nor other writes.
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { RetryPolicy } from "../../src/client/link.ts";
import { ShardMaintenance } from "../../src/cluster/maintenance/shard-maintenance.ts";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { NodeLink } from "../../src/embedded/node-link.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { repeats } from "../../test/support/scale.ts";
import { ClusterFixture, plain } from "./testing/cluster-fixture.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
const REPLY_MS_MAX = 5_000;
const NO_SPACE = /MISCONF the (write-ahead log )?disk/;
const RESENT = "UNCERTAIN the current leader rejected the write";
const SCRIPT = "return redis.call('SET', KEYS[1], string.rep('x', ARGV[1]))";

const WRITES = {
  SET: (key: string, bytes: number) => ["SET", key, "x".repeat(bytes)],
  EVAL: (key: string, bytes: number) => ["EVAL", SCRIPT, "1", key, `${bytes}`],
  MSET: (key: string, bytes: number) => [
    "MSET",
    ...["", "a", "b", "c"].flatMap((end) => [key + end, "x".repeat(bytes / 4)]),
  ],
};

class SmallDisks extends ClusterFixture {
  static async start(nodes: number, shards: number, onDisk: "all" | "none"): Promise<SmallDisks> {
    await loadScripts();
    const site = new SmallDisks({ onDisk, snapshotLogBytes: 512 * KIB });
    for (let left = nodes; left > 0; left--) site.fleet.add().host.storage.limitBytes = 64 * MIB;
    await site.fleet.form(nodes, false);
    await site.world.advance(1_000);
    const { sharding, system } = site.fleet.leader!.server!.cluster.node;
    await site.run(
      sharding.change((plan) => reshardedPlan(plan, shards, system.replica.conf.voters)),
    );
    await site.world.advance(shards > 1 ? 10_000 : 1_000);
    return site;
  }

  async leaveFree(bytes: number, machines = this.fleet.machines): Promise<void> {
    for (const { host } of machines) host.storage.limitBytes = host.storage.usedBytes + bytes;
    await this.world.advance(2_500);
  }

  /** Sends the commands at once, each on its own connection. */
  sendAll(commands: string[][]): Promise<string[]> {
    const { serving } = this.fleet;
    const replies = commands.map(async (words, at) => {
      const client = this.clientAt(serving[at % serving.length]!);
      const reply = plain(await client.call(...words));
      client.close();
      return String(reply);
    });
    return this.world.settle(Promise.all(replies), REPLY_MS_MAX);
  }

  async send(...words: string[]): Promise<string> {
    return (await this.sendAll([words]))[0]!;
  }
}

describe.each([
  { nodes: 1, shards: 3, onDisk: "none" },
  ...repeats(
    { nodes: 1, shards: 1, onDisk: "none" },
    { nodes: 3, shards: 1, onDisk: "none" },
    { nodes: 3, shards: 3, onDisk: "none" },
    { nodes: 1, shards: 3, onDisk: "all" },
    { nodes: 3, shards: 3, onDisk: "all" },
  ),
] as const)("$nodes nodes, $shards shards, $onDisk on disk", ({ nodes, shards, onDisk }) => {
  describe.each(Object.entries(WRITES))("%s", (_name, write) => {
    test("is rejected if it is larger than the free space", async () => {
      const site = await SmallDisks.start(nodes, shards, onDisk);
      await site.leaveFree(3 * MIB);
      expect(await site.sendAll([write("small", 8 * KIB), write("large", 6 * MIB)])).toEqual([
        "OK",
        expect.stringMatching(NO_SPACE),
      ]);
      expect(await site.send("EXISTS", "small", "large")).toBe("1");
      await site.leaveFree(64 * MIB);
      expect(await site.send(...write("large", 6 * MIB))).toBe("OK");
    });

    test.each([1, 40])("of %i clients is answered while it fills the disk", async (clients) => {
      const site = await SmallDisks.start(nodes, shards, onDisk);
      await site.leaveFree(3 * MIB);
      const written: string[] = [];
      for (let round = 0, failedRounds = 0; failedRounds < 3; round++) {
        const keys = Array.from({ length: clients }, (_, at) => `${round}:${at}`);
        const replies = await site.sendAll(keys.map((key) => write(key, 48 * KIB)));
        written.push(...keys.filter((_key, at) => replies[at] === "OK"));
        const errors = replies.filter((reply) => reply !== "OK");
        if (errors.length === 0) continue;
        // A full leader transfers leadership, and its successor may reject the resent writes.
        const certain = errors.filter((error) => nodes === 1 || !error.startsWith(RESENT));
        expect(certain.filter((error) => !NO_SPACE.test(error))).toEqual([]);
        const rejected = keys.filter((_key, at) => NO_SPACE.test(replies[at]!));
        expect(await site.send("EXISTS", "none", ...rejected)).toBe("0");
        if (!replies.includes("OK")) failedRounds++;
        await site.world.advance(1_500);
      }
      expect(await site.send("EXISTS", ...written)).toBe(`${written.length}`);
      await site.leaveFree(64 * MIB);
      expect(await site.send(...write("again", 48 * KIB))).toBe("OK");
    });
  });
});

test("a cross-shard write is rejected if its commit fits, but its parts do not", async () => {
  const site = await SmallDisks.start(1, 3, "none");
  await site.leaveFree(12 * MIB);
  const pairs = Array.from({ length: 32 }, (_, at) => [`key${at}`, "x".repeat(280 * KIB)]);
  expect(await site.send("MSET", ...pairs.flat())).toMatch(NO_SPACE);
  expect(await site.send("DBSIZE")).toBe("0");
});

test.each([
  { words: WRITES.EVAL("key", 1) },
  { words: ["XINFO", "CONSUMERS", "stream", "group"] },
  { words: ["MGET", "a", "b", "c", "d"] },
  { words: ["GET", "a"] },
  { words: ["SCRIPT", "LOAD", `return ROUND --${"x".repeat(4 * KIB)}`] },
  { words: ["ACL", "SETUSER", "appROUND", `~${"x".repeat(4 * KIB)}`] },
])("repeating $words.0 on a full disk leaves space for FLUSHALL", async ({ words }) => {
  const site = await SmallDisks.start(1, 3, "none");
  await site.send("XGROUP", "CREATE", "stream", "group", "$", "MKSTREAM");
  await site.send("SET", "a", "1", "EX", "9999");
  // The snapshots of this much data do not fit, so the WAL stays full.
  for (let key = 0; key < 40; key++) await site.send(...WRITES.SET(`old${key}`, 100 * KIB));
  await site.world.advance(5_000);
  for (let round = 0, key = 0; round < 8; round++) {
    await site.leaveFree(0);
    while ((await site.send(...WRITES.SET(`${key}`, 4 * KIB))) === "OK") key++;
  }
  const { wal } = site.fleet.leader!.server!.cluster.node;
  for (let left = 300; left > 0; left--) {
    await site.send(...words.map((word) => word.replace("ROUND", `${left}`)));
    await site.world.advance(1_000);
    expect(wal.hasReserveSpace).toBe(true);
  }
  expect(await site.send("SET", "a", "2")).toMatch(NO_SPACE);
  expect(await site.send("GET", "a")).toBe("1");
  expect(await site.send("FLUSHALL")).toBe("OK");
});

test.each([1, 3])("overwrites leave space for the snapshots of %i shards", async (shards) => {
  const site = await SmallDisks.start(1, shards, "none");
  const writes = Array.from({ length: 400 }, (_, key) => WRITES.SET(`${key}`, 7 * KIB));
  await site.sendAll(writes);
  await site.world.advance(5_000);
  await site.leaveFree(14 * MIB);
  // The writes outrun the snapshots.
  const spy = vi.spyOn(ShardMaintenance.prototype, "saveInBackground").mockReturnValue();
  onTestFinished(() => spy.mockRestore());
  for (let at = 0; (await site.send(...writes[at % writes.length]!)) === "OK"; at++)
    await site.world.advance(2);
  spy.mockRestore();
  await site.world.advance(5_000);
  expect(new Set(await site.sendAll(writes))).toEqual(new Set(["OK"]));
});

test("a write that fits on a quorum without the leader is accepted", async () => {
  const site = await SmallDisks.start(3, 1, "none");
  const leader = site.fleet.leader!;
  await site.leaveFree(MIB, [leader]);
  expect(await site.sendTo(leader, ...WRITES.SET("large", 4 * MIB))).toBe("OK");
});

test("a write that fits only on the leader is rejected", async () => {
  const site = await SmallDisks.start(3, 1, "none");
  const followers = site.fleet.machines.filter((machine) => machine !== site.fleet.leader);
  await site.leaveFree(MIB, followers);
  expect(await site.send(...WRITES.SET("large", 4 * MIB))).toMatch(NO_SPACE);
  expect(await site.send("SET", "small", "1")).toBe("OK");
});

test("a needed follower declines a write that would block its log", async () => {
  const site = await SmallDisks.start(3, 1, "none");
  const leader = site.fleet.leader!;
  const [full, other] = site.fleet.machines.filter((machine) => machine !== leader);
  await site.leaveFree(256 * MIB);
  await site.leaveFree(MIB, [full!]);
  const { wal } = full!.server!.cluster.node;
  // The leader still counts on the space of the follower that has just failed.
  other!.kill();
  const reply = site.clientAt(leader).call(...WRITES.SET("large", 24 * MIB));
  await site.world.advance(4_000);
  expect(wal.isBlocked).toBe(false);
  other!.start();
  expect(String(plain(await site.run(reply)))).toBe("OK");
  await site.world.advance(2_000);
  expect(await site.sendTo(site.fleet.leader!, "FLUSHALL")).toBe("OK");
  await site.world.advance(15_000);
  expect(await site.sendTo(full!, "SET", "small", "1")).toBe("OK");
  expect(full!.server!.cluster.node.logSpace.isDeclining).toBe(false);
  expect(wal.isBlocked).toBe(false);
});

test.each([
  { shards: 1, clients: 1, kib: 2_000 },
  ...repeats(
    { shards: 1, clients: 1, kib: 7 },
    { shards: 1, clients: 40, kib: 50 },
    { shards: 3, clients: 1, kib: 1_000 },
    { shards: 3, clients: 40, kib: 50 },
  ),
])(
  "only the followers' disks fill between two heartbeats: %j",
  async ({ shards, clients, kib }) => {
    const site = await SmallDisks.start(3, shards, "none");
    const followers = site.fleet.machines.filter((machine) => machine !== site.fleet.leader);
    await site.leaveFree(8192 * MIB);
    await site.leaveFree(6 * MIB, followers);
    const written: string[] = [];
    for (let round = 0, failedRounds = 0; failedRounds < 3; round++) {
      const keys = Array.from({ length: clients }, (_, at) => `${round}:${at}`);
      const replies = await site.sendAll(keys.map((key) => WRITES.SET(key, kib * KIB)));
      written.push(...keys.filter((_key, at) => replies[at] === "OK"));
      expect(replies.filter((reply) => reply !== "OK" && !NO_SPACE.test(reply))).toEqual([]);
      if (!replies.includes("OK")) failedRounds++;
    }
    expect(await site.send("DBSIZE")).toBe(`${written.length}`);
    // A full node rejects writes to its shards until it has transferred their leadership.
    await site.world.advance(1_500);
    expect(await site.send("FLUSHALL")).toBe("OK");
  },
);

test("overwrites may exceed the followers' free space between two heartbeats", async () => {
  const site = await SmallDisks.start(3, 1, "none");
  await site.leaveFree(8 * MIB);
  const startMs = site.world.nowMs;
  for (let left = 100; left > 0; left--)
    expect(await site.send(...WRITES.SET("key", 256 * KIB))).toBe("OK");
  expect(site.world.nowMs - startMs).toBeLessThan(2_000);
});

test("the reserve completes a write whose space another program has just taken", async () => {
  const site = await SmallDisks.start(1, 1, "none");
  const { storage } = site.fleet.leader!.host;
  storage.limitBytes = storage.usedBytes;
  expect(await site.send(...WRITES.SET("large", MIB))).toBe("OK");
  expect(await site.send("STRLEN", "large")).toBe(`${MIB}`);
});

test("an embedded write fails in time if another program has taken its space", async () => {
  const site = await SmallDisks.start(1, 1, "none");
  const { host, server } = site.fleet.leader!;
  const { resp, cluster } = server!;
  const sessionId = cluster.node.replicas.identities.allocate("embeddedProgram");
  const link = new NodeLink(resp, resp.random, sessionId, async () => {});
  resp.cron.stop();
  link.watchStalls();
  host.storage.limitBytes = host.storage.usedBytes;
  const reply = link
    .call(WRITES.SET("large", 8 * MIB), RetryPolicy.idempotent, false)
    .catch(String);
  expect(await site.world.settle(reply, 16_000)).toMatch(/UNCERTAIN .* stalled/);
  await site.world.settle(link.close(), 1);
  await site.leaveFree(64 * MIB);
  expect(await site.send("EXISTS", "large")).toBe("1");
  expect(link.isQuiet).toBe(true);
});

test("a command of which only the first changes fit has an uncertain outcome", async () => {
  const site = await SmallDisks.start(1, 1, "none");
  await site.send("ACL", "SETUSER", "first");
  await site.send("ACL", "SETUSER", "second", `~${"x".repeat(16 * KIB)}`);
  const spy = vi.spyOn(site.fleet.leader!.server!.cluster.node.logSpace, "bytesFor");
  spy.mockReturnValue(0);
  expect(await site.send("ACL", "DELUSER", "second", "first")).toMatch(/^MISCONF/);
  expect(await site.send("ACL", "DELUSER", "first", "second")).toMatch(/^UNCERTAIN a part/);
  expect(await site.send("ACL", "USERS")).toBe("default,second");
});
