// Tests the messages, notifications and slow log entries of cross-shard operations on several
// nodes. The keys `b`, `c` and `a` are in three different shards.
import { afterEach, beforeAll, expect, test, vi } from "vitest";
import { CommandId } from "../../src/commands/ids.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { sleep } from "../../src/platform/clock.ts";
import { TxnRun } from "../../src/replica/cross-shard/txn-run.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { Machine } from "./machine.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { plain, type PlainValue } from "./testing/cluster-fixture.ts";

let site: ChangeFeedFixture;

beforeAll(async () => {
  await loadScripts();
  site = await ChangeFeedFixture.withRetention(3, 3);
});
afterEach(() => void vi.restoreAllMocks());

const nodeOf = ({ server }: Machine) => server!.cluster.node;
const coordinator = () =>
  site.fleet.serving.find((machine) => nodeOf(machine).shards.get(3)?.replica.isLeader === true)!;
const gateway = () => site.fleet.serving.find((machine) => machine !== coordinator())!;

async function send(lines: string, machine = gateway(), at = site): Promise<PlainValue> {
  const client = at.clientAt(machine);
  const replies = await at.run(client.callAll(lines.split("; ").map((line) => line.split(" "))));
  client.close();
  return plain(replies.at(-1)!);
}

/** Collects the channel and the data of each message. */
async function subscribe(machine: Machine, at = site): Promise<string[][]> {
  const [client, heard] = [at.clientAt(machine), [] as string[][]];
  await at.run(client.call("HELLO", "3"));
  void client.call("PSUBSCRIBE", "*");
  await at.advance(50);
  client.onPush = (push) => heard.push((plain(push) as string[]).slice(2));
  return heard;
}

async function messagesOf(lines: string, machine = gateway(), at = site): Promise<string[][]> {
  const heard = await subscribe(machine, at);
  await send(lines, machine, at);
  await at.advance(200);
  return heard;
}

test.each([
  ["incr", 0],
  ["get", 0],
  // The transaction record is gone by then.
  ["incr", 3_000],
])("a script with %s publishes once if its commit is resent after %i ms", async (name, ms) => {
  const { logs } = nodeOf(coordinator()).transactions;
  const run = logs.run.bind(logs);
  let resent = 0;
  vi.spyOn(logs, "run").mockImplementation(async (...step) => {
    if (step[1].id !== CommandId.commitParts) return run(...step);
    await run(...step);
    await sleep(site.process.scheduler, ms);
    resent++;
    return run(...step);
  });
  const script = `redis.call('${name}','b');redis.call('publish','news','1')`;
  expect(await messagesOf(`EVAL ${script} 2 a b`)).toEqual([["news", "1"]]);
  expect(await messagesOf(`MULTI; INCR a; INCR b; PUBLISH news 2; EXEC`)).toEqual([["news", "2"]]);
  expect(resent).toBe(2);
});

test("a deposed coordinator does not publish for a commit that is rejected", async () => {
  const [deposed, next] = [nodeOf(coordinator()), gateway()];
  const { logs } = deposed.transactions;
  const run = logs.run.bind(logs);
  vi.spyOn(logs, "run").mockImplementation(async (...step) => {
    if (step[1].id !== CommandId.commitParts) return run(...step);
    internalsOf(deposed.shards.get(3)!.replica).raft.transferLeadership(
      nodeOf(next).identity.nodeId,
    );
    await sleep(site.process.scheduler, 200);
    return run(...step);
  });
  expect(await messagesOf("EVAL redis.call('publish','news','1') 2 a b")).toEqual([["news", "1"]]);
  expect(coordinator() === next).toBe(true);
});

test.each([
  ["MULTI; INCR a; INCR b; EXEC", "exec"],
  ["MSET a 1 b 2", "mset"],
  ["RENAME a b", "rename"],
])("%s is only in the slow log of its coordinator", async (lines, name) => {
  const { serving } = site.fleet;
  for (const machine of serving)
    await send("CONFIG SET slowlog-log-slower-than 0; SLOWLOG RESET", machine);
  await send(lines);
  for (const machine of serving) {
    const entries = (await send("SLOWLOG GET", machine)) as string[][][];
    expect(entries.filter((entry) => entry[3]![0] === name).map((entry) => entry[5])).toEqual(
      machine === coordinator() ? [`node-${nodeOf(gateway()).identity.nodeId}`] : [],
    );
  }
});

test("the events of RENAME stay in order if a leader fails between its parts", async () => {
  const own = await ChangeFeedFixture.withRetention(3, 3);
  const leaderOf = (shard: number) =>
    own.fleet.serving.find((machine) => nodeOf(machine).shards.get(shard)!.replica.isLeader)!;
  await own.until(() => new Set([1, 2, 3].map(leaderOf).filter(Boolean)).size === 3);
  const [other, failing, writer] = [leaderOf(1), leaderOf(2), leaderOf(3)];
  await send("SET c 1; CONFIG SET notify-keyspace-events KAn", writer, own);
  const heard = [await subscribe(other, own), await subscribe(writer, own)];
  const { logs } = nodeOf(writer).transactions;
  const run = logs.run.bind(logs);
  vi.spyOn(logs, "run").mockImplementation((...step) => {
    if (step[1].id === CommandId.runPart && own.fleet.serving.includes(failing)) failing.kill();
    return run(...step);
  });
  await send("RENAME c a; INCR a", writer, own);
  expect(leaderOf(2) === failing).toBe(false);
  await own.advance(5_000);
  for (const each of heard)
    expect(each.map(([, event]) => event)).toEqual(["new", "rename_from", "rename_to", "incrby"]);
});

test("a node whose replica lags at a split keeps the order of a key's events", async () => {
  const [lagging, writer] = [gateway(), coordinator()];
  const { raft } = internalsOf(nodeOf(lagging).shards.get(3)!.replica);
  await send("CONFIG SET notify-keyspace-events K$");
  const heard = await subscribe(lagging);
  const lag = vi.spyOn(raft, "step").mockImplementation(() => {});
  await send("SET a 1; KV.SHARD SPLIT 3 SLOTS 15000-16000", writer);
  await site.until(() => (nodeOf(lagging).shards.get(4)?.replica.appliedIndex ?? 0) > 0);
  await send("INCR a", writer);
  await site.advance(2_500);
  lag.mockRestore();
  await site.until(() => heard.length === 2);
  expect(heard.map(([, event]) => event)).toEqual(["set", "incrby"]);
});

test("a node without a replica gets all events of a key in order at a split", async () => {
  const { sharding } = nodeOf(site.fleet.leader!);
  expect(await site.run(sharding.change((plan) => ({ ...plan, copies: 1 })))).toBeNull();
  const others = () => site.fleet.serving.filter((machine) => !nodeOf(machine).shards.has(4));
  await site.until(() => others().length === 2);
  const writer = site.fleet.serving.find((machine) => nodeOf(machine).shards.has(4))!;
  const { keyRelay } = nodeOf(others()[0]!);
  const onUpdate = keyRelay.onUpdate.bind(keyRelay);
  await site.advance(500);
  const heard = await subscribe(others()[0]!);
  const lag = vi.spyOn(keyRelay, "onUpdate").mockImplementation((from, update) => {
    if (update.shard !== 4) onUpdate(from, update);
  });
  await send("SET a 1; KV.SHARD SPLIT 4 SLOTS 15400-15500", writer);
  await site.until(() => nodeOf(writer).router.map.ownerOf(15_495) === 5);
  await send("INCR a", writer);
  await site.advance(1_000);
  await send("APPEND a 1", writer);
  await site.advance(100);
  lag.mockRestore();
  await site.advance(1_500);
  expect(heard.map(([, event]) => event)).toEqual(["set", "incrby", "append"]);
});

// Each shard has one replica by now, so coordinators have to guess replies.
test("an operation has the events of one shard in their order, including keymiss", async () => {
  await site.until(() => site.fleet.serving.filter((it) => nodeOf(it).shards.has(2)).length === 1);
  const single = await ChangeFeedFixture.withRetention(1, 1, "no");
  const eventsOf = async (lines: string, at: ChangeFeedFixture, machine: Machine) => {
    await send("FLUSHALL; SADD c 1; CONFIG SET notify-keyspace-events KAm", machine, at);
    const heard = await messagesOf(lines, machine, at);
    // Separate reads run concurrently.
    if (lines.startsWith("GET")) heard.sort(([left], [right]) => left!.localeCompare(right!));
    return [lines, heard.join(" ")];
  };
  for (const lines of [
    "MULTI; GET a; SET a 1; DEL a; MGET a b a; SET b 1; GETDEL a; EXEC",
    "MULTI; GET a; SORT_RO c BY w*; GET b; EXEC",
    "MULTI; GET a; GET b; EXEC",
    "GET a; GET b; GET a",
    "MULTI; SISMEMBER c 2; SISMEMBER b 2; SISMEMBER c 3; SET a 1; EXEC",
    "MSET a 1 b 2 a 3 c 4",
    "RENAME c a",
    "MULTI; RPUSH a 1; LMOVE a b LEFT LEFT; DEL c b; EXEC",
    "LMPOP 2 a b LEFT",
    "ZUNIONSTORE a 3 a b c",
    "XREAD STREAMS a c b 0 0 0",
    "EVAL redis.call('get','b');redis.call('copy','a','b') 2 a b",
    "MULTI; GET a; EVAL redis.call('incr','b') 1 b; EXEC",
  ]) {
    const expected = await eventsOf(lines, single, single.fleet.leader!);
    expect.soft(await eventsOf(lines, site, gateway())).toEqual(expected);
  }
});

test("the runs of a transaction do not grow with its keymiss events", async () => {
  const keys = ["a", "b", "c"].flatMap((tag) =>
    Array.from({ length: 40 }, (_, at) => `{${tag}}${at}`),
  );
  const existing = keys.filter((_, at) => at % 2 === 0);
  await send(`CONFIG SET notify-keyspace-events Km; MSET ${existing.join(" 1 ")} 1`);
  const verify = vi.spyOn(TxnRun.prototype, "verify");
  expect(await messagesOf(`MULTI; GET ${keys.join("; GET ")}; SET a 1; EXEC`)).toHaveLength(60);
  expect(verify.mock.calls.length).toBeLessThan(4);
});
