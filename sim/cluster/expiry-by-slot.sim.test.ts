// Keys that a full log removes by slot expire like any others, for all replicas and all observers.
import { expect, onTestFinished, test, vi } from "vitest";
import { LogSpace } from "../../src/cluster/resources/log-space.ts";
import { CLIENT_PORT } from "./server.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { type PlainValue, plain } from "./testing/cluster-fixture.ts";

type Change = [id: string, fields: string[]];

const VALUE = "v".repeat(1024);
/** More keys share a slot than one step of the removal takes. */
const KEYS = Array.from({ length: 700 }, (_, at) => (at < 600 ? `{tag}${at}` : `key${at}`));

test("both engines, notifications, the change feed and a standby see the removals", async () => {
  const knobs = { onDisk: "half", smallCacheBytes: 64 * 1024 } as const;
  const site = await ChangeFeedFixture.withRetention(3, 1, "100mb", 1, knobs);
  const nodes = site.fleet.machines.map(({ server }) => server!.cluster.node);
  const inMemory = nodes.find(({ system }) => system.values === null)!;
  nodes[0]!.system.replica.transferLeadership(inMemory.identity.nodeId, "diskFull");
  await site.until(() => inMemory.system.replica.serving);
  const standby = await site.addCluster(1);
  await standby.send("KV.FOLLOW", "START", `${site.fleet.names[0]}:${CLIENT_PORT}`);
  await site.send("CONFIG", "SET", "notify-keyspace-events", "Ex");
  const [subscriber, heard] = [site.client(), [] as PlainValue[]];
  void subscriber.callAll([
    ["HELLO", "3"],
    ["PSUBSCRIBE", "__keyevent@*__:expired"],
  ]);
  await site.run(
    site
      .client()
      .callAll([
        ...KEYS.map((key) => ["SET", key, VALUE, "EX", "10"]),
        ["SET", "later", "1", "EX", "999"],
        ["SELECT", "5"],
        ["SET", "other", "1", "EX", "10"],
        ["HSETEX", "hash", "EX", "10", "FIELDS", "1", "field", "1"],
      ]),
  );
  subscriber.onPush = (push) => heard.push((plain(push) as string[]).at(-1)!);
  await standby.poll("it follows", async () => (await standby.send("DBSIZE")) === "701");
  await site.advance(3_000);
  expect(nodes[0]!.system.replica.keyspace.store.tableGrowth.coldLeaves).toBeGreaterThan(0);
  const fullMs = Math.floor(site.world.clock.wallMs());
  const spy = vi.spyOn(LogSpace.prototype, "bytesFor");
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation((voters) => (voters.length === 1 ? Infinity : 0));

  await site.advance(15_000);
  const keyspaces = nodes.map(({ system }) => system.replica.keyspace);
  for (const keyspace of keyspaces) expect([keyspace.size(0), keyspace.size(5)]).toEqual([1, 0]);
  expect(new Set(keyspaces.map((keyspace) => keyspace.digest(true))).size).toBe(1);
  expect(new Set(heard)).toEqual(new Set([...KEYS, "other"]));
  expect(await standby.send("DBSIZE")).toBe("1");
  spy.mockRestore();
  const feeds: PlainValue[][] = [];
  for (const machine of site.fleet.machines) {
    const feed: Change[] = [];
    for (;;) {
      const id = feed.at(-1)?.[0] ?? `${fullMs}`;
      const page = await site.sendTo(machine, "XREAD", "STREAMS", "__changes@0__:*", id);
      if (page === null) break;
      feed.push(...(page as [string, Change[]][])[0]![1]);
    }
    feeds.push(feed.filter(([, fields]) => fields[1] === "expired"));
  }
  for (const feed of feeds) expect(feed).toEqual(feeds[0]);
  expect(feeds[0]).toHaveLength(KEYS.length);
});
