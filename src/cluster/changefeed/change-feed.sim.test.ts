// Tests on simulated clusters that the change feed delivers each change once and in order, on any
// node.
import { afterEach, assert, describe, expect, test, vi } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { reshardedPlan, withoutShard, withSplit } from "../rebalance/shard-plan.ts";
import { ShardedCluster, MACHINES } from "../testing/sharded-cluster.ts";
import type { ChangeReader } from "./change-reader.ts";
import type { FeedEvent } from "./feed-types.ts";
import { parseChangeId } from "./position.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

const MUCH = { bytesMax: 2 ** 30, ageMsMax: Infinity };
const SMALL = { feedBlockBytes: 256, feedFileBytesMax: 1024, feedFetchBytes: 200 };

afterEach(() => {
  changeLimits({});
  injectedBugs.migrationInSameMs =
    injectedBugs.feedIgnoresOrder =
    injectedBugs.feedSkipsRemovedShard =
    injectedBugs.feedSnapshotOmitsDeletes =
      false;
});

function textOf({ event, command }: FeedEvent): string {
  return command?.map((word) => Buffer.from(word).toString()).join(" ") ?? event;
}

class FeedFixture {
  readonly cluster: ShardedCluster;
  /** All writes so far, in the form in which the feed delivers them. */
  readonly written: string[] = [];

  private constructor(cluster: ShardedCluster) {
    this.cluster = cluster;
  }

  static async of(shards: number, keep = MUCH, seed = 1): Promise<FeedFixture> {
    const fixture = new FeedFixture(await ShardedCluster.of(seed, shards));
    for (const number of MACHINES) fixture.turnOn(number, keep);
    return fixture;
  }

  turnOn(number: number, keep = MUCH): void {
    const node = this.cluster.nodeOf(number);
    node.policy.mayMigrate = true;
    node.retainedChanges.configure(keep);
  }

  async restart(number: number, keep = MUCH): Promise<void> {
    this.cluster.boot(number);
    await this.cluster.until("it is up", () => this.cluster.machine(number).node !== null);
    this.turnOn(number, keep);
  }

  settle<T>(promise: Promise<T>): Promise<T> {
    return this.cluster.world.settle(promise, 200_000);
  }

  async pass(ms: number): Promise<void> {
    await this.cluster.world.runUntil(() => false, ms);
  }

  async write(count: number, at = 1, keys = 40): Promise<void> {
    for (let left = count; left > 0; left--) {
      const words = ["SET", `k${this.written.length % keys}`, `v${this.written.length}`];
      assert.equal(await this.cluster.run(at, ...words), "+OK\r\n");
      this.written.push(words.join(" "));
    }
  }

  now(at = 1): Promise<string> {
    return this.settle(this.cluster.nodeOf(at).changeFeed.now());
  }

  open(at: number, from: string | null, copy = false, prefix = ""): ChangeReader {
    const filter = { database: 0, prefix: Buffer.from(prefix) };
    return this.cluster.nodeOf(at).changeFeed.open(filter, { from, copy });
  }

  /** Reads until the reader has caught up, and omits position events. */
  async read(reader: ChangeReader): Promise<FeedEvent[]> {
    const all: FeedEvent[] = [];
    for (;;) {
      const events = await this.settle(reader.next(7, 0));
      if (events.length === 0) return all.filter(({ event }) => event !== "position");
      all.push(...events);
    }
  }

  /** Checks that the feed has all writes, and those of each key in order. */
  async expectAll(at: number, from: string): Promise<FeedEvent[]> {
    const events = await this.read(this.open(at, from));
    const byKey = (lines: string[]): string[] =>
      lines.toSorted((left, right) => left.split(" ")[1]!.localeCompare(right.split(" ")[1]!));
    assert.deepEqual(byKey(events.map(textOf)), byKey(this.written));
    return events;
  }
}

describe.each([1, 3])("with %i shards", (shards) => {
  test("all nodes deliver the same changes and IDs, and can resume after any ID", async () => {
    changeLimits(SMALL);
    const fixture = await FeedFixture.of(shards);
    const from = await fixture.now();
    await fixture.write(100);
    const events = await fixture.expectAll(1, from);
    expect(await fixture.read(fixture.open(2, from))).toEqual(events);
    expect(await fixture.read(fixture.open(3, "0"))).toEqual(events);
    for (const at of [0, 13, 57, 99]) {
      expect(await fixture.read(fixture.open(3, events[at]!.id))).toEqual(events.slice(at + 1));
    }
  });

  test("a waiting reader gets position events, and only its prefix wakes it", async () => {
    const fixture = await FeedFixture.of(shards);
    const reader = fixture.open(2, null, false, "user:");
    const [start] = await fixture.settle(reader.next(10, Infinity));
    const waiting = reader.next(10, Infinity);
    await fixture.write(20);
    const [quiet] = await fixture.settle(waiting);
    expect([start!.event, quiet!.event]).toEqual(["position", "position"]);
    const next = reader.next(10, Infinity);
    await fixture.pass(100);
    await fixture.cluster.run(1, "SET", "user:1", "ann");
    const sinceMs = fixture.cluster.world.clock.monotonicMs();
    expect((await fixture.settle(next)).map(textOf)).toEqual(["SET user:1 ann"]);
    expect(fixture.cluster.world.clock.monotonicMs() - sinceMs).toBeLessThan(30);
  });

  test("snapshots and power failures of all nodes lose and duplicate no change", async () => {
    changeLimits(SMALL);
    const fixture = await FeedFixture.of(shards);
    const from = await fixture.now();
    for (let round = 0; round < 3; round++) {
      await fixture.write(30);
      if (round > 0) await fixture.settle(fixture.cluster.nodeOf(round).saveSnapshot());
      await fixture.write(15);
      for (const number of MACHINES) fixture.cluster.powerCut(number);
      for (const number of MACHINES) await fixture.restart(number);
      await fixture.pass(4_000);
    }
    const events = await fixture.expectAll(1, from);
    fixture.cluster.kill(1);
    await fixture.pass(4_000);
    expect(await fixture.read(fixture.open(2, from))).toEqual(events);
  });

  test("an expired position fails with the oldest ID, or restarts with a snapshot", async () => {
    const fixture = await FeedFixture.of(shards, { bytesMax: 4_000, ageMsMax: Infinity });
    const from = await fixture.now();
    await fixture.write(300);
    expect(fixture.cluster.nodeOf(1).retainedChanges.bytes).toBeLessThanOrEqual(4_000);
    const tooOld = await fixture.read(fixture.open(1, from)).catch((error: unknown) => error);
    expect(tooOld).toMatchObject({ code: "TOO_OLD" });
    const { oldest } = (tooOld as { facts: { oldest: string } }).facts;
    const rest = (await fixture.read(fixture.open(2, oldest))).map(textOf);
    expect(rest.length).toBeGreaterThan(5);
    expect(rest.toSorted()).toEqual(fixture.written.slice(-rest.length).toSorted());
    const copy = (await fixture.read(fixture.open(3, from, true))).map(textOf);
    expect([copy[0], copy.at(-1)]).toEqual(["reset", "copied"]);
    expect(copy.slice(1, -1).toSorted()).toEqual(fixture.written.slice(-40).toSorted());
  });

  test("an initial snapshot that is resumed across nodes during writes is complete", async () => {
    changeLimits({ ...SMALL, feedSnapshotKeysMax: 3 });
    const fixture = await FeedFixture.of(shards);
    await fixture.write(40);
    const data = new Map<string, string>();
    const seen: string[] = [];
    let from: string | null = null;
    for (let round = 0; !seen.includes("copied"); round++) {
      const events: FeedEvent[] = await fixture.settle(
        fixture.open(1 + (round % 3), from, true).next(4, 1_000),
      );
      for (const event of events)
        data.set(String(event.key && Buffer.from(event.key)), textOf(event));
      seen.push(...events.map(({ event }) => event));
      from = events.at(-1)?.id ?? from;
      await fixture.write(2);
    }
    for (const event of await fixture.read(fixture.open(1, from, true))) {
      data.set(Buffer.from(event.key!).toString(), textOf(event));
    }
    data.delete("null");
    expect([...data.values()].toSorted()).toEqual(fixture.written.slice(-40).toSorted());
    expect(seen.filter((event) => event === "reset")).toHaveLength(1);
    expect(seen).toContain("set");
  });
});

test("a node that installed a snapshot reads the missing changes from other nodes", async () => {
  const fixture = await FeedFixture.of(1);
  const from = await fixture.now();
  const away = MACHINES.find((number) => number !== fixture.cluster.leader())!;
  const leader = fixture.cluster.leader();
  await fixture.write(10, leader);
  fixture.cluster.kill(away);
  await fixture.write(30, leader);
  const { raft } = internalsOf(fixture.cluster.replicaAt(leader, 1));
  await fixture.settle(fixture.cluster.nodeOf(leader).saveSnapshot());
  raft.compact(raft.appliedIndex);
  fixture.cluster.nodeOf(leader).replicas.log.readEntries = async () => null;
  await fixture.restart(away);
  await fixture.cluster.until("it has it", () =>
    fixture.cluster.machine(away).hasLogged("snapshot installed"),
  );
  await fixture.write(10, leader);
  const events = await fixture.expectAll(away, from);
  const history = fixture.cluster.nodeOf(away).retainedChanges.histories.get(1)!;
  const wanted = { filter: { database: 0, prefix: Buffer.alloc(0) }, bytesMax: 100 };
  expect(
    await fixture.settle(history.read(parseChangeId(events[25]!.id).position, wanted)),
  ).toBeNull();
});

describe("shards that are added and removed while the timestamp does not advance", () => {
  async function run(): Promise<void> {
    // The order of a key's changes must not depend on the answers of other nodes.
    injectedBugs.feedIgnoresOrder = true;
    const fixture = await FeedFixture.of(1);
    const { cluster } = fixture;
    // Simulate a clock that was an hour ahead.
    cluster.nodeOf(1).replicas.hlc.observe(cluster.world.clock.wallMs() + 3_600_000);
    const from = await fixture.now();
    await fixture.write(40);
    await cluster.changePlan((plan) => reshardedPlan(plan, 3, MACHINES));
    await cluster.until("divided", () => cluster.slotsAt(1, 3) > 5_000);
    await fixture.write(40);
    await cluster.changePlan((plan) => withoutShard(plan, 3)!);
    await cluster.until("gone", () => MACHINES.every((at) => !cluster.nodeOf(at).shards.has(3)));
    await fixture.write(40);
    await fixture.expectAll(2, from);
    cluster.powerCut(3);
    await fixture.restart(3);
    await fixture.pass(4_000);
    await fixture.expectAll(3, from);
  }

  test("preserve the order of each key's changes", async () => {
    await expect(run()).resolves.toBeUndefined();
  });

  test.each([
    ["migrationInSameMs", "reordered"],
    ["feedSkipsRemovedShard", "incomplete"],
  ] as const)("expose the injected bug %s", async (bug, fault) => {
    injectedBugs[bug] = true;
    const failure: unknown = await run().catch((error: unknown) => error);
    expect(failure).toMatchObject({ actual: expect.any(Array), expected: expect.any(Array) });
    const { actual, expected } = failure as Record<"actual" | "expected", string[]>;
    expect(expected).toEqual(expect.arrayContaining(actual));
    const isComplete = expected.every((change) => actual.includes(change));
    expect(isComplete ? "reordered" : "incomplete").toBe(fault);
  });
});

describe("writes to several shards arrive in the order of their replies", () => {
  /** Each node leads a shard, and the clocks differ. */
  async function setUp(): Promise<{ fixture: FeedFixture; from: string }> {
    const fixture = await FeedFixture.of(3);
    const { cluster } = fixture;
    for (const at of MACHINES) cluster.world.host(`n${at}`).wallSkewMs = 150 * at;
    for (const at of MACHINES) cluster.replicaAt(at, at).elections.campaign();
    await fixture.pass(3_000);
    return { fixture, from: await fixture.now() };
  }

  test.each([false, true])("from different nodes, unless it is ignored: %s", async (isIgnored) => {
    const { fixture, from } = await setUp();
    injectedBugs.feedIgnoresOrder = isIgnored;
    for (let count = 0; count < 60; count++) await fixture.write(1, 1 + (count % 3));
    const lines = (await fixture.expectAll(2, from)).map(textOf);
    expect(lines.join() === fixture.written.join()).toBe(!isIgnored);
  });

  test("while a node is down, which delays no write", async () => {
    const { fixture, from } = await setUp();
    const { clock } = fixture.cluster.world;
    await fixture.write(10, 3);
    fixture.cluster.powerCut(3);
    await fixture.pass(5_000);
    const startMs = clock.monotonicMs();
    for (let count = 0; count < 40; count++) await fixture.write(1, 1 + (count % 2));
    expect(clock.monotonicMs() - startMs).toBeLessThan(40 * 20);
    expect((await fixture.expectAll(2, from)).map(textOf)).toEqual(fixture.written);
  });

  test("from the first write after most nodes were down", async () => {
    const { fixture } = await setUp();
    const { cluster } = fixture;
    const warnings = (): number =>
      cluster
        .machine(1)
        .lines.filter(({ message }) => message === "change feed order depends on clocks").length;
    const key = cluster.keyIn(1);
    for (const at of [2, 3]) cluster.powerCut(at);
    await cluster.run(1, "SET", key, "1");
    await fixture.pass(3_000);
    expect(warnings()).toBe(1);
    for (const at of [2, 3]) await fixture.restart(at);
    await fixture.pass(5_000);
    await cluster.transferLeadership(1, 1);
    expect(await cluster.run(1, "SET", key, "2")).toBe("+OK\r\n");
    expect(warnings()).toBe(1);
  });
});

test("removed shards that are no longer listed stop only the readers that need them", async () => {
  const fixture = await FeedFixture.of(1);
  const forgetUntil = (timeMs: number) =>
    fixture.cluster.changePlan((plan) => ({ ...plan, ended: [[0, timeMs]] }));
  await forgetUntil(1);
  const reader = fixture.open(1, await fixture.now());
  await fixture.write(1);
  await fixture.pass(100);
  await fixture.write(1);
  const [first] = await fixture.read(reader);
  await forgetUntil(Number.parseInt(first!.id));
  await fixture.write(1);
  expect((await fixture.read(reader)).map(textOf)).toEqual(fixture.written.slice(2));
  // Such a shard may have had later changes in the same millisecond.
  await expect(fixture.read(fixture.open(1, first!.id))).rejects.toThrow(/^TOOOLD /);
});

test("a reader can start while the timestamp stays at that of a forgotten shard", async () => {
  const fixture = await FeedFixture.of(1);
  const { cluster } = fixture;
  const timeMs = Math.floor(cluster.world.clock.wallMs()) + 3_600_000;
  cluster.nodeOf(1).replicas.hlc.observe(timeMs);
  await fixture.write(1);
  await cluster.changePlan((plan) => ({ ...plan, ended: [[0, timeMs]] }));
  const reader = fixture.open(1, await fixture.now());
  await fixture.write(1);
  expect((await fixture.read(reader)).map(textOf)).toEqual(fixture.written.slice(1));
});

test("a shard that was split off keeps the start of its changes across restarts", async () => {
  const keep = { ...MUCH, ageMsMax: 3_600_000 };
  const fixture = await FeedFixture.of(1, keep);
  const { cluster } = fixture;
  await fixture.write(1);
  const from = await fixture.now();
  fixture.written.length = 0;
  await fixture.write(20);
  await cluster.changePlan((plan) => withSplit(plan, 1, [[[0, 8191]]]));
  await fixture.pass(8_000);
  await fixture.write(20);
  for (let round = 0; round < 2; round++) {
    for (const number of MACHINES) cluster.kill(number);
    for (const number of MACHINES) await fixture.restart(number, keep);
    await fixture.pass(4_000);
  }
  expect(await fixture.expectAll(1, from)).toHaveLength(40);
});

test.each([2, 3])(
  "delivers each flush on node %i once while the cluster is being sharded",
  async (at) => {
    const fixture = await FeedFixture.of(1, MUCH, at);
    const { cluster } = fixture;
    const from = await fixture.now();
    const client = cluster.client(at);
    let flushes = 0;
    const flush = async (): Promise<void> => {
      for (; flushes < 30; flushes++) {
        const replies = await Promise.all([client.run("SET", "a", "1"), client.run("FLUSHDB")]);
        expect(replies).toEqual(["+OK\r\n", "+OK\r\n"]);
      }
    };
    const flushing = flush();
    await cluster.changePlan((plan) => reshardedPlan(plan, 2, MACHINES));
    await fixture.settle(flushing);
    const told = (await fixture.read(fixture.open(1, from))).map(textOf);
    expect(told).toEqual(Array.from({ length: flushes }, () => ["SET a 1", "FLUSHDB"]).flat());
  },
);

test("deletes a corrupt file, and reads its changes from another node", async () => {
  changeLimits(SMALL);
  const fixture = await FeedFixture.of(1);
  const from = await fixture.now();
  await fixture.write(100);
  const { environment, retainedChanges } = fixture.cluster.nodeOf(1);
  const file = await fixture.settle(
    environment.disk.open(retainedChanges.histories.get(1)!.files.files[1]!.path, {
      mode: "write",
    }),
  );
  await fixture.settle(new Promise((done) => file.write(Buffer.from("xx"), 0, 2, 100, done)));
  await fixture.expectAll(1, from);
  expect(fixture.cluster.machine(1).hasLogged("retained changes dropped")).toBe(true);
});

describe("changes that exceed the write buffer", () => {
  const FEW = { ...SMALL, feedUnwrittenBytesMax: 2_000, feedRetentionPauseMs: 1_000 };

  test("are dropped by a node with a slow disk, but its readers miss none", async () => {
    changeLimits(FEW);
    const fixture = await FeedFixture.of(1);
    const from = await fixture.now();
    const disk = fixture.cluster.world.host(fixture.cluster.machine(1).name).storage;
    const usual = disk.pickLatencyMs.bind(disk);
    const latency = vi.spyOn(disk, "pickLatencyMs");
    latency.mockImplementation((path) => (path.includes("/kept/") ? 500 : usual(path)));
    const reader = fixture.open(1, from);
    await fixture.write(10);
    const early = await fixture.read(reader);
    await fixture.write(90);
    const said = MACHINES.map((at) =>
      fixture.cluster.machine(at).hasLogged("retained changes dropped"),
    );
    expect(said).toEqual([true, false, false]);
    expect([...early, ...(await fixture.read(reader))].map(textOf)).toEqual(fixture.written);
    latency.mockRestore();
    await fixture.pass(10_000);
    await fixture.write(100);
    await fixture.expectAll(1, from);
    expect(fixture.cluster.nodeOf(1).retainedChanges.bytes).toBeGreaterThan(
      FEW.feedUnwrittenBytesMax,
    );
  });

  test.each([1, 3])("cause TOO_OLD if all nodes drop them, with %i shards", async (shards) => {
    changeLimits(FEW);
    const fixture = await FeedFixture.of(shards);
    const from = await fixture.now();
    await fixture.write(5);
    const waiting = fixture.open(2, await fixture.now(), false, "long").next(1, Infinity);
    const refusal = waiting.catch((error: unknown) => error);
    expect(await fixture.cluster.run(1, "SET", "long", "x".repeat(3_000))).toBe("+OK\r\n");
    expect(await fixture.settle(refusal)).toMatchObject({ code: "TOO_OLD" });
    await expect(fixture.read(fixture.open(1, from))).rejects.toMatchObject({ code: "TOO_OLD" });
    const copying = fixture.open(3, from, true, "long");
    expect((await fixture.read(copying)).map(({ event }) => event)).toEqual([
      "reset",
      "copy",
      "copied",
    ]);
    await fixture.cluster.run(1, "DEL", "long");
    expect((await fixture.read(copying)).map(textOf)).toEqual(["DEL long"]);
  });
});

test("waits a limited time for the only node that has the older changes", async () => {
  changeLimits({ feedUnavailableMsMax: 10_000, feedStallMsMax: 2_000, feedRetentionPauseMs: 200 });
  const fixture = await FeedFixture.of(1);
  const from = await fixture.now();
  await fixture.write(10);
  await fixture.settle(fixture.cluster.nodeOf(3).saveSnapshot());
  for (const at of [1, 2])
    fixture.cluster.nodeOf(at).retainedChanges.histories.get(1)!.discardAll("a test");
  await fixture.pass(1_000);
  await fixture.write(10);
  fixture.cluster.kill(3);
  await fixture.pass(4_000);
  await expect(fixture.read(fixture.open(1, from))).rejects.toThrow(/^TRYAGAIN /);
  await fixture.pass(6_000);
  await expect(fixture.read(fixture.open(1, from))).rejects.toMatchObject({ code: "TOO_OLD" });
  await fixture.restart(3);
  await fixture.pass(4_000);
  await fixture.expectAll(1, from);
});

test.each([false, true])(
  "delivers a deletion during an interrupted initial snapshot (injected bug: %s)",
  async (hasBug) => {
    injectedBugs.feedSnapshotOmitsDeletes = hasBug;
    const fixture = await FeedFixture.of(1);
    await fixture.write(10);
    // The reader has processed a key, but has not stored the ID of that event.
    const first = fixture.open(1, null, true);
    const [reset] = await fixture.settle(first.next(1, 0));
    const key = Buffer.from((await fixture.settle(first.next(1, 0)))[0]!.key!).toString();
    await fixture.cluster.run(1, "DEL", key);
    await fixture.pass(200);
    const rest = (await fixture.read(fixture.open(2, reset!.id, true))).map(textOf);
    expect(rest.includes(`DEL ${key}`)).toBe(!hasBug);
  },
);

test("closes full files even if only snapshots end their blocks", async () => {
  const fixture = await FeedFixture.of(1, { bytesMax: 4_000, ageMsMax: Infinity });
  for (let round = 0; round < 30; round++) {
    await fixture.write(3);
    await fixture.settle(fixture.cluster.nodeOf(1).saveSnapshot());
  }
  expect(fixture.cluster.nodeOf(1).retainedChanges.bytes).toBeLessThanOrEqual(4_000);
});

test("deletes a file that grew under a higher limit, without further writes", async () => {
  changeLimits({ feedBlockBytes: 256 });
  const fixture = await FeedFixture.of(1);
  await fixture.write(100);
  fixture.turnOn(1, { bytesMax: 4_000, ageMsMax: Infinity });
  expect(fixture.cluster.nodeOf(1).retainedChanges.bytes).toBeLessThanOrEqual(4_000);
});

test("rounds the timeout of a waiting reader up to whole milliseconds", async () => {
  const fixture = await FeedFixture.of(1);
  const reader = fixture.open(1, await fixture.now());
  const wait = vi.spyOn(fixture.cluster.nodeOf(1).applyWaiters, "wait");
  expect(await fixture.settle(reader.next(1, 20))).toEqual([]);
  expect(wait.mock.calls.map(([, ms]) => ms % 1)).toEqual(wait.mock.calls.map(() => 0));
  expect(await fixture.settle(reader.next(1, 0.001))).toEqual([]);
  expect(wait.mock.lastCall![1]).toBe(1);
});

test("retries a reply until the requesting node is connected", async () => {
  const fixture = await FeedFixture.of(1);
  await fixture.write(2);
  const asked = fixture.cluster.nodeOf(2);
  vi.spyOn(asked.transport, "send").mockReturnValue(false);
  const answer = fixture.cluster
    .nodeOf(1)
    .changeFeed.sources.remote.stretches(asked.identity.nodeId, 1);
  await fixture.pass(50);
  vi.restoreAllMocks();
  expect(await fixture.settle(answer)).toHaveLength(1);
});

test("reports an unresponsive shard even while another shard makes progress", async () => {
  const fixture = await FeedFixture.of(3);
  const from = await fixture.now();
  for (const number of MACHINES) {
    const history = fixture.cluster.nodeOf(number).retainedChanges.histories.get(2)!;
    history.discardAll("a test");
    history.pausedUntilMs = Infinity;
  }
  const waiting = fixture.open(1, from, false, "other").next(1, 100);
  await expect(fixture.settle(waiting)).rejects.toThrow(/^TRYAGAIN /);
});

test("concurrent requests for the current position share a few entries", async () => {
  const fixture = await FeedFixture.of(3);
  const before = fixture.cluster.replicaAt(1, 2).appliedIndex;
  const { changeFeed } = fixture.cluster.nodeOf(1);
  const asking: Promise<string>[] = [];
  for (let count = 0; count < 50; count++) {
    asking.push(changeFeed.now());
    await fixture.pass(0.05);
  }
  await fixture.settle(Promise.all(asking));
  expect(fixture.cluster.replicaAt(1, 2).appliedIndex - before).toBeLessThanOrEqual(6);
});

test("a node that receives the retention setting late does not report NOFEED", async () => {
  const fixture = await FeedFixture.of(1);
  const from = await fixture.now();
  await fixture.write(3);
  const { retainedChanges } = fixture.cluster.nodeOf(2);
  retainedChanges.configure(null);
  const reading = fixture.open(2, from).next(5, 1_000);
  retainedChanges.configure(MUCH);
  expect((await fixture.settle(reading)).map(textOf)).toEqual(fixture.written);
});

test("deletes changes that exceed the age limit", async () => {
  const fixture = await FeedFixture.of(1, { bytesMax: 2 ** 30, ageMsMax: 8_000 });
  const from = await fixture.now();
  await fixture.write(5);
  await fixture.pass(6_000);
  await fixture.expectAll(1, from);
  await fixture.pass(4_000);
  await expect(fixture.read(fixture.open(1, from))).rejects.toMatchObject({ code: "TOO_OLD" });
});

test("fails with TRYAGAIN without a quorum, and with TOOOLD for another cluster's ID", async () => {
  const fixture = await FeedFixture.of(1);
  const from = await fixture.now();
  const foreign = fixture.read(fixture.open(1, from.replace(/@.*/, "@abcdef")));
  await expect(foreign).rejects.toThrow(/^TOOOLD .* belongs to another cluster$/);
  const reader = fixture.open(1, from);
  fixture.cluster.kill(2);
  fixture.cluster.kill(3);
  const waits = async (): Promise<void> => {
    for (;;) await reader.next(1, Infinity);
  };
  await expect(fixture.settle(waits())).rejects.toThrow(/^TRYAGAIN /);
});
