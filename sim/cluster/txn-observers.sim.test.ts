// Tests what the change feed, client-side caches and blocked clients see of cross-shard
// transactions. The keys `b`, `c` and `a` are in three different shards.
import { beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { injectedBugs } from "../../src/base/injected-bugs.ts";
import { changeLimits } from "../../src/base/limits/limits.ts";
import type { FeedEvent } from "../../src/cluster/changefeed/feed-types.ts";
import { isFinalizeStep } from "../../src/commands/internal/proposal-checks.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { sleep } from "../../src/platform/clock.ts";
import { DirectKeyspace } from "../../src/replica/changefeed/testing/mirror.ts";
import { MigrationOrder } from "../../src/replica/notifications/migration-order.ts";
import type { LocalClient } from "../../src/server/local-client.ts";
import { dataOf } from "../run/cluster-data.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { plain, type PlainValue } from "./testing/cluster-fixture.ts";

const ALL = { database: null, prefix: new Uint8Array(0) };
let site: ChangeFeedFixture;

beforeAll(async () => {
  await loadScripts();
  site = await ChangeFeedFixture.withRetention(1, 3);
});

const nodeOf = () => site.fleet.leader!.server!.cluster.node;

function start(lines: string, client: LocalClient = site.client()): Promise<PlainValue[]> {
  const commands = lines.split("; ").map((line) => line.split(" "));
  return client.callAll(commands).then((replies) => replies.map(plain));
}

const send = (lines: string, client?: LocalClient) => site.run(start(lines, client));

/** Keeps the locks of committed transactions for some time. */
function delayParts(ms: number): void {
  const { logs } = nodeOf().transactions;
  const run = logs.run.bind(logs);
  const spy = vi.spyOn(logs, "run").mockImplementation(async (shard, command, ...rest) => {
    if (isFinalizeStep(command.id)) await sleep(site.process.scheduler, ms);
    return run(shard, command, ...rest);
  });
  onTestFinished(() => spy.mockRestore());
}

/** Starts an initial snapshot. The function catches up, checks the copy, and returns the events. */
async function openMirror(): Promise<() => Promise<string[]>> {
  const reader = nodeOf().changeFeed.open(ALL, { from: null, copy: true });
  const mirror = new DirectKeyspace();
  onTestFinished(() => reader.close());
  await site.run(reader.next(1, 0));
  return async () => {
    const events: FeedEvent[] = [];
    for (let count = -1; count < events.length;) {
      count = events.length;
      events.push(...(await site.run(reader.next(100, 0))));
    }
    const changes = events.filter(({ command }) => command !== null);
    mirror.replay(0, changes);
    await site.advance(200);
    expect(mirror.describe(0).toSorted()).toEqual([...dataOf(site.fleet, 0)!.values()].toSorted());
    return changes.map(({ event }) => event);
  };
}

test.each([
  ["FLUSHALL", "flushall"],
  ["FLUSHDB", "flushdb"],
  ["SWAPDB 0 1", "swapdb"],
  ["SWAPDB 0 1; RPUSH c 5; FLUSHDB; SWAPDB 1 2", "swapdb flushdb swapdb"],
  ["SWAPDB 0 99; SWAPDB 1 1; FLUSHALL NOW", ""],
  ["EVAL redis.call('rpush','b',6);redis.call('flushdb');redis.call('rpush','a',7) 0", "flushdb"],
])("the feed has %s once, before the other changes of its transaction", async (middle, events) => {
  await send("FLUSHALL; RPUSH a 1; RPUSH b 1; SELECT 1; RPUSH c 1");
  const catchUp = await openMirror();
  await catchUp();
  delayParts(50);
  await send(
    `MULTI; RPUSH a 2; RPUSH b 2; SELECT 1; RPUSH c 2; SELECT 0; ${middle}; RPUSH b 3; EXEC`,
  );
  expect((await catchUp()).join(" ")).toMatch(new RegExp(`^${events}( ?rpush)+$`));
});

test.each([
  ["MULTI; SET a 1; SET b 1; SET c 1; SET {a}x 1; EXEC", {}],
  ["MSET a 1 b 1 c 1 {a}x 1", {}],
  ["MSET a 1 b 1 c 1 {a}x 1", { feedWaitingBytesMax: 1, feedFetchBytes: 1 }],
])("the feed has %s whole and at its commit, from any ID, with %o", async (write, changed) => {
  const read = async (from: string, prefix = ""): Promise<FeedEvent[]> => {
    const filter = { database: 0, prefix: Buffer.from(prefix) };
    const reader = nodeOf().changeFeed.open(filter, { from, copy: false });
    const events: FeedEvent[] = [];
    for (let count = -1; count < events.length;) {
      count = events.length;
      events.push(...(await site.run(reader.next(1, 0))));
    }
    reader.close();
    return events.filter(({ key }) => key !== null);
  };
  const namesOf = (events: FeedEvent[]): string =>
    events.map(({ key, more }) => `${Buffer.from(key!).toString()}${more ? "+" : ";"}`).join("");
  await send("FLUSHALL");
  const from = await site.run(nodeOf().changeFeed.now());
  delayParts(50);
  await send(write);
  for (const key of "defg") await send(`SET ${key} 1`);
  await send("SET b 2");
  changeLimits(changed);
  onTestFinished(() => changeLimits({}));
  const events = await read(from);
  expect(namesOf(events)).toMatch(/^(([abc]|\{a\}x)\+){3}([abc]|\{a\}x);d;e;f;g;b;$/);
  for (const [at, { id }] of events.entries()) expect(await read(id)).toEqual(events.slice(at + 1));
  for (const key of ["a", "c", "{a}x"]) {
    const own = events.find((event) => Buffer.from(key).equals(event.key!));
    expect(await read(from, key)).toEqual([{ ...own, more: false }]);
  }
  injectedBugs.feedDividesTxns = true;
  onTestFinished(() => void (injectedBugs.feedDividesTxns = false));
  expect(namesOf(await read(from))).not.toBe(namesOf(events));
});

test("an initial snapshot has the keys that expire between a lock and its part", async () => {
  await send("FLUSHALL; RPUSH a 1; HSET b f 1 g 1");
  const catchUp = await openMirror();
  delayParts(300);
  await send("PEXPIRE a 50");
  await send("HPEXPIRE b 50 FIELDS 1 f");
  const replies = await send("MULTI; PERSIST a; HPERSIST b FIELDS 1 f; EXEC");
  expect(replies.at(-1)).toEqual(["1", ["1"]]);
  await site.advance(100);
  // These writes advance the clocks of both shards.
  for (const key of ["d", "f"]) await send(`SET ${key} 1`);
  await catchUp();
});

test.each([
  "MSET a 1 b 1",
  "SET a 1; SET b 1; SET a 2; SET b 2",
  "MULTI; INCR a; INCR b; EXEC",
  "EVAL redis.call('incr','a');redis.call('incr','b') 1 a",
])("with NOLOOP, %s invalidates only the keys of other clients", async (writes) => {
  await send("FLUSHALL");
  const [clients, heard] = [[site.client(), site.client()], [] as string[]];
  for (const [at, client] of clients.entries()) {
    onTestFinished(() => client.close());
    await send("HELLO 3; CLIENT TRACKING ON NOLOOP; MULTI; GET a; GET b; INCR c; EXEC", client);
    client.onPush = (push) => heard.push([at, plain(push)].flat(2).join(" "));
  }
  await send(writes, clients[0]);
  await site.advance(50);
  expect(heard.splice(0).toSorted()).toEqual(["1 invalidate a", "1 invalidate b"]);
  await send(writes, clients[1]);
  await site.advance(50);
  expect(heard.toSorted()).toEqual(["0 invalidate a", "0 invalidate b"]);
});

test.each([
  ["MSET a new b new", ["b"]],
  ["FLUSHALL", null],
])("a stale read between the commit of %s and its part is invalidated", async (write, keys) => {
  await send("SET b old");
  const [client, heard] = [site.client(), [] as PlainValue[]];
  onTestFinished(() => client.close());
  delayParts(50);
  await send(write);
  await send("HELLO 3; CLIENT TRACKING ON; KV.CONSISTENCY stale", client);
  client.onPush = (push) => heard.push(plain(push));
  expect(await send("GET b", client)).toEqual(["old"]);
  await site.advance(100);
  expect(heard).toEqual([["invalidate", keys]]);
});

test("a part wakes blocked clients", async () => {
  await send("FLUSHALL");
  const waiting = Promise.all([start("BLPOP a c 0"), start("BLPOP b 0")]);
  await site.advance(50);
  delayParts(50);
  await send("MULTI; RPUSH c 1; RPUSH b 2; EXEC");
  expect((await site.run(waiting)).flat(2)).toEqual(["c", "1", "b", "2"]);
});

test("the owner of each key emits the notifications of a blind write", async () => {
  await send("FLUSHALL; RPUSH b 1; CONFIG SET notify-keyspace-events K$c");
  const [subscriber, heard] = [site.client(), [] as PlainValue[]];
  subscriber.onPush = (push) => heard.push((plain(push) as string[]).at(-1)!);
  void subscriber.callAll([
    ["HELLO", "3"],
    ["SUBSCRIBE", "__keyspace@0__:b"],
  ]);
  await site.advance(50);
  heard.length = 0;
  // The reply waits only a second for the parts.
  delayParts(1_050);
  await send("MSET a 1 b 1");
  expect(heard).toEqual([]);
  await send("INCR b");
  await site.advance(50);
  expect(heard).toEqual(["type_changed", "set", "incrby"]);
});

test("both shards of a migration mark their notifications with the same lock", async () => {
  const { map } = nodeOf().router;
  const [source, target] = [map.ownerOf(0), map.ownerOf(16_383)];
  await send("CONFIG SET notify-keyspace-events K$");
  const add = vi.spyOn(MigrationOrder.prototype, "add");
  onTestFinished(() => add.mockRestore());
  await send(`KV.SHARD MOVE ${target} 0-0`);
  await site.until(() => map.ownerOf(0) === target);
  const { key } = add.mock.calls[0]![0];
  expect(add.mock.calls).toMatchObject([
    [{ name: "slots-leaving" }, source],
    [{ name: "slots-arriving", key }, target],
  ]);
});
