// Tests a simulated node with Redis replicas that are unresponsive, disconnect, or resync
// repeatedly.
import { afterEach, expect, test, vi } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { PinnedCut } from "../../src/cluster/backup/pinned-cut.ts";
import type { Connection } from "../../src/platform/network.ts";
import { CLIENT_PORT } from "./server.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { holdFinalSteps } from "./testing/held-steps.ts";

afterEach(() => changeLimits({}));

/** A fake Redis replica that implements just enough of the replication protocol. */
class FakeRedisReplica {
  received = "";
  isClosed = false;
  connection!: Connection;
  readonly #site: ChangeFeedFixture;

  private constructor(site: ChangeFeedFixture) {
    this.#site = site;
  }

  /**
   * @param port The replica's listening port, by which a node distinguishes replicas on one host.
   */
  static async requestSync(
    site: ChangeFeedFixture,
    port: number,
    command = "PSYNC ? -1",
  ): Promise<FakeRedisReplica> {
    const replica = new FakeRedisReplica(site);
    const connecting = site.world.network("redis").connect("n1", CLIENT_PORT, 1_000, () => ({
      onData(bytes, _view, length) {
        replica.received += Buffer.from(bytes.subarray(0, length)).toString("latin1");
      },
      onDrain() {},
      onClose: () => void (replica.isClosed = true),
    }));
    replica.connection = await site.world.settle(connecting);
    replica.send(`REPLCONF capa eof${port === 0 ? "" : ` listening-port ${port}`}`);
    replica.send(command);
    return replica;
  }

  send(line: string): void {
    this.connection.write(Buffer.from(`${line}\r\n`));
  }

  /** Waits until the received data matches `pattern`. Returns the elapsed time in ms. */
  receives(pattern: RegExp): Promise<number> {
    return this.#site.poll(`${pattern} comes`, async () => pattern.test(this.received));
  }

  hasFile(): Promise<number> {
    return this.receives(/\$EOF:(\w{40})\r\nREDIS.*\1/s);
  }

  async goOnline(): Promise<this> {
    await this.hasFile();
    this.send("REPLCONF ACK 0");
    await this.receives(/PING/);
    return this;
  }

  /** Disconnects, and returns the PSYNC command with which the replica can resume. */
  async disconnect(): Promise<string> {
    this.connection.destroy();
    await this.#site.advance(20);
    return `PSYNC ${/(?:FULLRESYNC|CONTINUE) (\w+)/.exec(this.received)![1]} 1`;
  }
}

test("a replica that stalls during the RDB transfer is dropped, and the next starts", async () => {
  changeLimits({ redisReplicaUnresponsiveMsMax: 3_000 });
  const site = await ChangeFeedFixture.withRetention(1);
  for (let at = 0; at < 8; at++) await site.send("SETRANGE", `long:${at}`, "500000", "x");
  const stuck = await FakeRedisReplica.requestSync(site, 0, "SYNC");
  stuck.connection.pause();
  await site.advance(100);
  const next = await FakeRedisReplica.requestSync(site, 1);
  for (let second = 0; second < 2; second++) {
    // Sending acknowledgments does not count as progress in reading the file.
    stuck.send("REPLCONF ACK 0");
    await site.advance(1_000);
  }
  expect(await site.replicationField("redis_replica0")).toContain("state=send_bulk");
  // A waiting replica receives keepalive newlines.
  expect(next.received).toMatch(/^\+OK\r\n\n+$/);
  expect(await next.receives(/FULLRESYNC/)).toBeLessThan(2_500);
  await next.goOnline();
  expect([
    await site.replicationField("redis_replica0"),
    await site.replicationField("redis_replica1"),
  ]).toEqual([expect.stringContaining("port=1,state=online"), ""]);
});

test("unresponsive replicas are dropped and can resume; a responsive one stays", async () => {
  changeLimits({ redisReplicaUnresponsiveMsMax: 3_000 });
  const site = await ChangeFeedFixture.withRetention(1);
  const loading = await FakeRedisReplica.requestSync(site, 1);
  const silent = await (await FakeRedisReplica.requestSync(site, 2)).goOnline();
  const alive = await (await FakeRedisReplica.requestSync(site, 3)).goOnline();
  const closed: string[] = [];
  for (let second = 0; second < 6; second++) {
    alive.send("REPLCONF ACK 0");
    await site.advance(1_000);
    closed.push([loading, silent, alive].map(({ isClosed }) => Number(isClosed)).join(""));
  }
  expect([closed[1], closed[5]]).toEqual(["000", "110"]);
  await site.send("SET", "missed", "1");
  await (
    await FakeRedisReplica.requestSync(site, 2, await silent.disconnect())
  ).receives(/CONTINUE.*missed/s);
});

test("repeated full resyncs back off up to a limit, without delaying other replicas", async () => {
  // The backoff must not count toward the replica's inactivity timeout.
  changeLimits({ redisReplicaPauseMsMax: 3_000, redisReplicaUnresponsiveMsMax: 1_500 });
  const site = await ChangeFeedFixture.withRetention(1);
  const secondsFor = async (port: number): Promise<number> => {
    const replica = await FakeRedisReplica.requestSync(site, port);
    const waitedMs = await replica.hasFile();
    await replica.goOnline();
    await replica.disconnect();
    return Math.round(waitedMs / 1_000);
  };
  const seconds: number[] = [];
  while (seconds.length < 6) seconds.push(await secondsFor(1));
  expect(seconds).toEqual([0, 0, 1, 2, 3, 3]);
  await FakeRedisReplica.requestSync(site, 1);
  expect(await secondsFor(2)).toBe(0);
  await site.advance(20_000);
  expect(await secondsFor(1)).toBe(0);
});

test("if too many replicas are disconnected, the first to leave needs a full resync", async () => {
  changeLimits({ redisReplicasOfflineMax: 2 });
  const site = await ChangeFeedFixture.withRetention(1);
  const replicas: FakeRedisReplica[] = [];
  for (const port of [1, 2, 3, 4])
    replicas.push(await (await FakeRedisReplica.requestSync(site, port)).goOnline());
  const commands: string[] = [];
  for (const at of [2, 1, 3]) commands[at] = await replicas[at]!.disconnect();
  await site.send("SET", "missed", "1");
  const answers: string[] = [];
  const comeBack = async (at: number): Promise<void> => {
    const back = await FakeRedisReplica.requestSync(site, at + 1, commands[at]);
    await back.receives(/missed/);
    answers[at] = /FULLRESYNC|CONTINUE/.exec(back.received)![0];
  };
  for (const at of [2, 1, 3]) await comeBack(at);
  // This replica connected first, and stayed connected throughout.
  commands[0] = await replicas[0]!.disconnect();
  await comeBack(0);
  expect(answers).toEqual(["CONTINUE", "CONTINUE", "FULLRESYNC", "CONTINUE"]);
});

test("a replica whose full resync outlasts the retention gets all later changes", async () => {
  const site = await ChangeFeedFixture.withRetention(1, 1, "16kb");
  const replica = await FakeRedisReplica.requestSync(site, 1);
  await replica.hasFile();
  for (let at = 0; at < 100; at++) await site.send("SET", `key:${at}`, "x".repeat(900));
  await site.advance(1_000);
  replica.send("REPLCONF ACK 0");
  await site.advance(1_000);
  expect([replica.isClosed, replica.received.match(/key:\d+/g)?.length]).toEqual([false, 100]);
  const { retainedChanges } = site.fleet.machines[0]!.server!.cluster.node;
  expect(retainedChanges.bytes).toBeLessThanOrEqual(16_384);
});

test.each(["none", "all"] as const)(
  "a part that runs after the cut is sent exactly once (on disk: %s)",
  async (onDisk) => {
    changeLimits({ pagedValueBytesMin: 4_096, pageBytesMax: 1_024, changeValueBytesMax: 8_192 });
    const site = await ChangeFeedFixture.withRetention(1, 2, "1mb", 1, { onDisk });
    const old = Array.from({ length: 300 }, (_, at) => `old${at}`.padEnd(60, "x"));
    await site.send("RPUSH", "b", ...old, "popped");
    // The next fencing token of this lock does not follow from the clock.
    await site.send("SET", "{c}count", `${Math.floor(site.world.clock.wallMs()) + 3_600_000}`);
    await site.send("KV.LOCK", "c", "ben", "1", "COUNTER", "{c}count");
    await site.send("SET", "{b}other", "intact");
    await site.advance(3_000);
    const held = holdFinalSteps((shard) => shard === 1);
    const lines = [
      "MULTI",
      "RPOP b",
      "RPUSH b pending",
      "KV.LOCK c ann 9000",
      "RPUSH a early",
      "EXEC",
    ];
    // A full resync first waits for earlier parts, so commit just before its cut.
    const create = vi.spyOn(PinnedCut, "create").mockImplementation(async (...parameters) => {
      create.mockRestore();
      await site.client().callAll(lines.map((line) => line.split(" ")));
      return PinnedCut.create(...parameters);
    });
    const replica = await FakeRedisReplica.requestSync(site, 1);
    await replica.hasFile();
    const file = await FakeRedisReplica.requestSync(site, 0, "SYNC");
    await file.hasFile();
    held.release();
    await replica.goOnline();
    const later = [["MULTI"], ["SET", "a", "1"], ["SET", "b", "2"], ["EXEC"]];
    await site.run(site.client().callAll(later));
    await replica.receives(/EXEC/);
    expect(replica.received.match(/^(MULTI|EXEC|SET|RPUSH|RPOP)\b/gm)).toEqual(
      "MULTI SET SET EXEC".split(" "),
    );
    const words = [/old\d+x/g, /intact/g, /pending/g, / ann/g, /early/g, /popped/g];
    const countsOf = ({ received }: FakeRedisReplica) =>
      words.map((word) => received.match(word)?.length ?? 0);
    expect(countsOf(file)).toEqual([300, 1, 1, 1, 1, 0]);
    expect(countsOf(replica)).toEqual(countsOf(file));
  },
);

test.each([
  ["HEXPIRE b 1000 FIELDS 1 f", "0012"],
  ["HGETEX b EX 1000 FIELDS 1 f", "0012"],
  ["HSETEX a EX 1000 FIELDS 1 f v;RENAME a b", "0012"],
  ["HSET b g v", "0011"],
])("SYNC chooses its format for a pending part with %s", async (lines, version) => {
  const site = await ChangeFeedFixture.withRetention(1, 2, "1mb");
  await site.send("HSET", "b", "f", "v");
  const held = holdFinalSteps((shard) => shard === 1);
  const commands = `MULTI;${lines};INCR {a}count;EXEC`.split(";").map((line) => line.split(" "));
  await site.world.settle(site.client().callAll(commands));
  const file = await FakeRedisReplica.requestSync(site, 0, "SYNC");
  await site.advance(500);
  held.release();
  expect(file.received).toMatch(new RegExp(`EOF:(\\w{40})\r\nREDIS${version}.*\\1`, "s"));
});
