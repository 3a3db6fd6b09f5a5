// Tests which cross-shard pipelines of different connections are batched, and that they stay
// independent.
import { afterEach, expect, test, vi } from "vitest";
import { type Failpoint, failpoints } from "../../base/failpoints.ts";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { latin1 } from "../../base/bytes.ts";
import { CommandId } from "../../commands/ids.ts";
import { loadScripts } from "../../lua/loaded-engine.ts";
import { sleep } from "../../platform/clock.ts";
import { waitFailure } from "../../replica/outcome.ts";
import { callOf } from "../../replica/cross-shard/rules/testing/rule-tester.ts";
import { encodeCall } from "../../replica/cross-shard/sharded-data.ts";
import { bulk } from "../../resp/testing/encoding.ts";
import { ShardedCluster, MACHINES } from "../testing/sharded-cluster.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

type Lines = readonly (readonly string[])[];

const TXN_BYTES = 8_000;
const OK = "+OK\r\n";
const reached = new Map<Failpoint, number>();

afterEach(() => {
  failpoints.reached = null;
  changeLimits({});
});

/** Returns a cluster in which each machine leads the shard with its number. */
async function shardedCluster(): Promise<ShardedCluster> {
  const cluster = await ShardedCluster.of(5);
  for (const number of MACHINES) {
    await cluster.transferLeadership(number, number);
  }
  changeLimits({ txnPrepareBytesMax: TXN_BYTES });
  failpoints.reached = (name) => reached.set(name, (reached.get(name) ?? 0) + 1);
  return cluster;
}

/** Returns nine keys that cycle through the shards. Each `number` gives different keys. */
function keysOf(cluster: ShardedCluster, number: number): string[] {
  return Array.from({ length: 9 }, (_, at) =>
    cluster.keyIn((at % 3) + 1, number * 1000 + at * 100),
  );
}

/** Sends the pipelines concurrently, each on its own connection to the first machine. */
function send(cluster: ShardedCluster, ...pipelines: Lines[]): Promise<string[][]> {
  reached.clear();
  const sent = pipelines.map((lines) => {
    const client = cluster.client(1);
    return Promise.all(lines.map((line) => client.run(...line)));
  });
  return cluster.world.settle(Promise.all(sent));
}

const gets = (keys: readonly string[]): Lines => keys.map((key) => ["get", key]);

test("batches the pipelines of many connections, and gives each its own replies", async () => {
  const cluster = await shardedCluster();
  const all = Array.from({ length: 20 }, (_, number) => keysOf(cluster, number));
  const written = await send(cluster, ...all.map((keys) => keys.map((key) => ["set", key, key])));
  expect(new Set(written.flat())).toEqual(new Set([OK]));
  expect(reached.get("txn.committed")).toBeLessThanOrEqual(2);
  // Participants are finalized after the replies have been sent.
  const restMs = cluster.world.nowMs + 1_000;
  await cluster.until("all steps are over", () => cluster.world.nowMs > restMs);
  const read = await send(cluster, ...all.map(gets));
  expect(read).toEqual(all.map((keys) => keys.map(bulk)));
  // Each of the two remote leaders gets two requests.
  expect(reached.get("forward.received")).toBe(4);
  expect(reached.has("txn.prepared")).toBe(false);
});

test("retries a read whose key changes or expires before it is validated", async () => {
  const cluster = await shardedCluster();
  const keys = keysOf(cluster, 0);
  const [changing, other] = [keys[3]!, keysOf(cluster, 1)];
  await send(cluster, [["set", changing, "old"]]);
  cluster.world.fabric.delayMs = { min: 20, max: 20 };
  // The local leader reads immediately, and validates after the other leaders have replied.
  await send(cluster, [["set", changing, "brief", "px", "60"]]);
  const [expired, untouched] = await send(cluster, gets(keys), gets(other));
  expect([expired![3], reached.get("sessionQueue.pipeline.changed")]).toEqual(["$-1\r\n", 1]);
  expect(untouched).toHaveLength(9);
  await cluster.run(1, "set", changing, "old");
  const writing = cluster.client(1).run("set", changing, "new");
  const reading = send(cluster, gets(keys));
  expect([(await reading)[0]![3], await writing]).toEqual([bulk("new"), OK]);
});

test("blind writes do not transfer the old values, however large they are", async () => {
  const cluster = await shardedCluster();
  const keys = keysOf(cluster, 0);
  const large = "x".repeat(TXN_BYTES + 1);
  await cluster.run(2, "set", keys[1]!, large);
  const [replies] = await send(
    cluster,
    keys.map((key, at) => (at === 4 ? ["del", key] : ["set", key, "short", "ex", "100"])),
  );
  expect(replies).toEqual(keys.map((_, at) => (at === 4 ? ":0\r\n" : OK)));
  expect([reached.get("txn.prepared"), reached.has("sessionQueue.pipeline.split")]).toEqual([
    1,
    false,
  ]);
  expect(await cluster.run(1, "get", keys[1]!)).toBe(bulk("short"));
});

test("a write that reads the old value receives it", async () => {
  const cluster = await shardedCluster();
  const keys = keysOf(cluster, 0);
  await cluster.run(2, "set", keys[4]!, "old");
  const lines = keys.map((key, at) => ["set", key, "new"].concat(at === 4 ? ["get"] : []));
  expect((await send(cluster, lines))[0]![4]).toBe(bulk("old"));
});

test("one connection's oversized keys do not split up the pipelines of others", async () => {
  const cluster = await shardedCluster();
  const [heavy, light] = [keysOf(cluster, 0), keysOf(cluster, 1)];
  await cluster.run(2, "set", heavy[1]!, "x".repeat(TXN_BYTES + 1));
  const raises = [heavy, light].map((keys) => keys.map((key) => ["incr", key]));
  const [first, second] = await send(cluster, ...raises);
  expect(first!.map((reply) => reply[0]).join("")).toBe(":-:::::::");
  expect(new Set(second)).toEqual(new Set([":1\r\n"]));
  expect([
    reached.get("sessionQueue.pipeline.batched"),
    reached.get("sessionQueue.pipeline.split"),
  ]).toEqual([1, undefined]);
  const read = await send(cluster, gets(heavy), gets(light));
  expect(read[0]![1]!.length).toBeGreaterThan(TXN_BYTES);
  expect(new Set(read[1])).toEqual(new Set([bulk("1")]));
});

test.each([1, 2, 3])("a pipeline does not log a large value of shard %i", async (shard) => {
  const cluster = await shardedCluster();
  changeLimits({});
  const keys = keysOf(cluster, 0);
  const large = keys[shard + 2]!;
  await cluster.run(1, "hset", large, "large", "x".repeat(100_000));
  const logBytes = (): number =>
    [...cluster.nodeOf(3).shards.values()].reduce(
      (sum, { replica }) => sum + internalsOf(replica).raft.logBytes,
      0,
    );
  const client = cluster.client(1);
  const increment = async (expected: number): Promise<void> => {
    reached.clear();
    const replies = Promise.all(keys.map((key) => client.run("hincrby", key, "count", "1")));
    expect(await cluster.world.settle(replies)).toEqual(keys.map(() => `:${expected}\r\n`));
  };
  await cluster.world.advance(100);
  const before = logBytes();
  await increment(1);
  expect(reached.has("sessionQueue.pipeline.split")).toBe(false);
  expect(logBytes() - before).toBeLessThan(5_000);
});

/** Lets the participants finalize, which happens after the replies have been sent. */
const rest = (cluster: ShardedCluster): Promise<unknown> => cluster.world.advance(1_000);

test("reads of several shards share one round, unless one of their keys was written", async () => {
  const cluster = await shardedCluster();
  const all = Array.from({ length: 20 }, (_, number) => keysOf(cluster, number));
  const expected = all.map((keys) => [`*9\r\n${keys.map(bulk).join("")}`]);
  const read = (): Promise<string[][]> => send(cluster, ...all.map((keys) => [["mget", ...keys]]));
  await send(cluster, ...all.map((keys) => keys.map((key) => ["set", key, key])));
  await rest(cluster);
  expect(await read()).toEqual(expected);
  for (const key of keysOf(cluster, 50)) await cluster.run(1, "set", key, "unrelated");
  expect(await read()).toEqual(expected);
  expect([reached.get("forward.received"), reached.has("reads.validated")]).toEqual([2, false]);
  await cluster.run(1, "set", all[7]![1]!, all[7]![1]!);
  expect(await read()).toEqual(expected);
  expect([reached.get("forward.received"), reached.has("reads.validated")]).toEqual([4, true]);
});

test.each([
  ["set", "new"],
  ["del", null],
])("one round does not return a later %s without an earlier one", async (command, value) => {
  const cluster = await shardedCluster();
  const [near, far] = [cluster.keyIn(1), cluster.keyIn(2)];
  for (const key of [near, far]) await cluster.run(1, "set", key, "old");
  await send(cluster, [["mget", near, far]]);
  cluster.world.fabric.delayMs = { min: 0, max: 0 };
  // The local shard replies at once. The other one replies after both writes.
  const { logs } = cluster.nodeOf(1).transactions;
  const run = logs.run.bind(logs);
  const { promise: written, resolve } = Promise.withResolvers<void>();
  logs.run = async (shard, ...step) => {
    if (shard === 2) await written;
    return run(shard, ...step);
  };
  const reading = cluster.client(1).run("mget", near, far);
  await cluster.world.advance(10);
  for (const key of [near, far]) await cluster.run(3, command, key, ...(value ? [value] : []));
  resolve();
  const each = value === null ? "$-1\r\n" : bulk(value);
  expect(await cluster.world.settle(reading)).toBe(`*2\r\n${each}${each}`);
});

test("batches reads of whole collections, and runs a long one alone", async () => {
  const cluster = await shardedCluster();
  const keys = keysOf(cluster, 0);
  for (const key of keys) await cluster.run(1, "rpush", key, key);
  const ranges = keys.map((key) => ["lrange", key, "0", "-1"]);
  const expected = keys.map((key) => `*1\r\n${bulk(key)}`);
  expect(await send(cluster, ranges, ranges)).toEqual([expected, expected]);
  expect(reached.get("forward.received")).toBe(4);
  changeLimits({ longReadKeys: 500 });
  await cluster.run(1, "rpush", keys[4]!, ...Array<string>(999).fill("long"));
  expected[4] = `*1000\r\n${bulk(keys[4]!)}${bulk("long").repeat(999)}`;
  expect(await send(cluster, ranges)).toEqual([expected]);
  expect(reached.get("sessionQueue.pipeline.split")).toBe(1);
});

test("conflicting commands with several keys run in order in one transaction", async () => {
  const cluster = await shardedCluster();
  changeLimits({});
  const [from, to] = [cluster.keyIn(1), cluster.keyIn(2)];
  const jobs = Array.from({ length: 40 }, (_, at) => `${at}`);
  await cluster.run(1, "rpush", from, ...jobs);
  const moves = Array.from({ length: 4 }, () => ["lmove", from, to, "left", "right"]);
  const replies = await send(cluster, ...Array.from({ length: 10 }, () => moves));
  expect(replies.flat()).toEqual(jobs.map(bulk));
  expect(reached.get("txn.committed")).toBe(1);
});

/** Returns a script command in the form that sessions submit. */
function script(source: string, ...keys: string[]): string[] {
  return ["kvorum.script", "", ":", source, `${keys.length}`, ...keys];
}

const COUNT_BOTH = "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])";

test("scripts and transactions of many connections share one transaction", async () => {
  await loadScripts();
  const cluster = await shardedCluster();
  const keys = [cluster.keyIn(1), cluster.keyIn(2)];
  const exec = ["exec", "", ...keys.map((key) => latin1(encodeCall(callOf(`incr ${key}`))))];
  const lines = [
    script(COUNT_BOTH, ...keys),
    exec,
    script("return redis.call('no')", ...keys),
    exec,
  ];
  const replies = await send(cluster, lines, lines, lines);
  expect(replies.map((own) => own.map((reply) => reply.replace(/^-.*/su, "error")))).toEqual(
    [1, 4, 7].map((n) => [
      `:${n}\r\n`,
      `*2\r\n${`:${n + 1}\r\n`.repeat(2)}`,
      "error",
      `*2\r\n${`:${n + 2}\r\n`.repeat(2)}`,
    ]),
  );
  expect(reached.get("txn.committed")).toBe(1);
});

test("an aborted operation leaves the rest of its batch to run once and in order", async () => {
  await loadScripts();
  const cluster = await shardedCluster();
  changeLimits({ scriptEffectsBytesMax: 4_096 });
  const [own, other] = [0, 1].map((number) => keysOf(cluster, number).slice(0, 2));
  const huge = script("redis.call('set', KEYS[1], string.rep('x', 9000))", ...own!);
  const counts = (keys: string[]): Lines => [1, 2, 3, 4].map(() => script(COUNT_BOTH, ...keys));
  const replies = await send(cluster, [...counts(own!), huge, ...counts(own!)], counts(other!));
  const numbers = (...all: number[]): string[] => all.map((number) => `:${number}\r\n`);
  expect(replies).toEqual([
    [...numbers(1, 2, 3, 4), expect.stringMatching(/^-ERR .*no effect/u), ...numbers(5, 6, 7, 8)],
    numbers(1, 2, 3, 4),
  ]);
});

test("a coordinator without memory does not reject a script of another shard", async () => {
  await loadScripts();
  const cluster = await shardedCluster();
  const { scripts } = cluster.replicaAt(2, 2);
  const value = { ...scripts.services, writeRejection: () => "OOM" };
  Object.defineProperty(scripts, "services", { value });
  const count = (shard: number): string[] =>
    script("return redis.call('incr', KEYS[1])", cluster.keyIn(shard));
  const [replies] = await send(cluster, [1, 2, 1, 2].map(count));
  expect(replies!.map((reply) => reply.slice(0, 4))).toEqual([":1\r\n", "-OOM", ":2\r\n", "-OOM"]);
});

/** Runs callers that each send `count` writes, one after another. Returns the number of commits. */
async function commitsOf(
  cluster: ShardedCluster,
  clients: ReturnType<ShardedCluster["client"]>[],
  count: number,
): Promise<number> {
  reached.clear();
  const { scheduler } = cluster.nodeOf(1).environment;
  const callers = clients.map(async (client, number) => {
    const [from, to] = [cluster.keyIn(1, number * 100), cluster.keyIn(2, number * 100)];
    await sleep(scheduler, number / 10);
    for (let sent = 0; sent < count; sent++) {
      expect(await client.run("mset", from, `${sent}`, to, `${sent}`)).toBe(OK);
      // A client's next command arrives in a later iteration than its reply has left.
      await sleep(scheduler, 0.2);
    }
  });
  await cluster.world.settle(Promise.all(callers));
  return reached.get("txn.committed")!;
}

test("single writes of concurrent connections share transactions", async () => {
  const cluster = await shardedCluster();
  const clients = Array.from({ length: 20 }, () => cluster.client(1));
  expect(await commitsOf(cluster, clients, 10)).toBeLessThanOrEqual(12);
  await rest(cluster);
  expect(await commitsOf(cluster, [clients[0]!], 10)).toBe(10);
  expect(reached.has("txn.locked")).toBe(false);
});

test("an outage fails batched single writes as soon as a write that is alone", async () => {
  const cluster = await shardedCluster();
  const lines = [["rpoplpush", cluster.keyIn(2), cluster.keyIn(3)]];
  for (const number of [2, 3]) cluster.kill(number);
  await send(cluster, lines);
  const failureMs = async (count: number): Promise<number> => {
    const startMs = cluster.world.nowMs;
    const replies = await send(cluster, ...Array.from({ length: count }, () => lines));
    expect(replies.flat()).toEqual(Array(count).fill(expect.stringMatching(/^-CLUSTERDOWN/u)));
    return cluster.world.nowMs - startMs;
  };
  expect(await failureMs(10)).toBeLessThan((await failureMs(1)) + 500);
});

test("batched writes wait only once for a participant without a quorum", async () => {
  const cluster = await shardedCluster();
  const { logs } = cluster.nodeOf(2).transactions;
  const run = logs.run.bind(logs);
  const { scheduler } = cluster.nodeOf(2).environment;
  logs.run = async (shard, command, args) => {
    if (shard !== 1 || command.id !== CommandId.lockTxn) return run(shard, command, args);
    await sleep(scheduler, limits.lockedMsMax);
    return waitFailure("shard", false);
  };
  const moves = [0, 100, 200].map((from) => [
    ["rpoplpush", cluster.keyIn(1, from), cluster.keyIn(2, from)],
  ]);
  const startMs = cluster.world.nowMs;
  const replies = await send(cluster, ...moves);
  expect(replies.flat()).toEqual(Array(3).fill(expect.stringMatching(/^-CLUSTERDOWN/u)));
  expect(cluster.world.nowMs - startMs).toBeLessThan(limits.lockedMsMax + 1_000);
});

test("a session that turns on NOLOOP is not taken for the writer of a whole batch", async () => {
  const cluster = await shardedCluster();
  const run = vi.spyOn(cluster.nodeOf(1).transactions.gateway, "run");
  const clients = [0, 1, 2].map(() => cluster.client(1));
  const replies = clients.map((client) =>
    client.run("smove", cluster.keyIn(1), cluster.keyIn(2), "a"),
  );
  const { pipelines } = cluster.nodeOf(1).router;
  const join = pipelines.run.bind(pipelines);
  pipelines.run = (pipeline) => {
    const ended = join(pipeline);
    pipeline.operations[0]!.target.noLoop = true;
    return ended;
  };
  await cluster.world.settle(Promise.all(replies));
  expect(run.mock.calls.map(([{ writers }]) => writers)).toEqual([undefined, undefined]);
});

test("the callers of one connection do not alternate between two transactions", async () => {
  const cluster = await shardedCluster();
  const clients = Array(20).fill(cluster.client(1));
  expect(await commitsOf(cluster, clients, 10)).toBeLessThanOrEqual(12);
});

test("a batch does not wait for a long lock that only one of its writes needs", async () => {
  const cluster = await shardedCluster();
  const [locked, free] = [0, 1].map((number) => keysOf(cluster, number).slice(0, 2));
  const { logs } = cluster.nodeOf(3).transactions;
  const run = logs.run.bind(logs);
  const { promise: released, resolve } = Promise.withResolvers<void>();
  logs.run = async (shard, command, args) => {
    if (command.id === CommandId.commitParts) await released;
    return run(shard, command, args);
  };
  const holding = cluster.client(3).run("msetnx", locked![0]!, "1", cluster.keyIn(3), "1");
  await cluster.world.advance(100);
  const client = cluster.client(1);
  const counts = (keys: string[]): Lines => [1, 0, 1, 0, 1, 0].map((at) => ["incr", keys[at]!]);
  const numbers = (...all: number[]): string[] => all.map((number) => `:${number}\r\n`);
  const waiting = Promise.all(counts(locked!).map((line) => client.run(...line)));
  const startMs = cluster.world.nowMs;
  expect(await send(cluster, counts(free!))).toEqual([numbers(1, 1, 2, 2, 3, 3)]);
  expect(reached.get("sessionQueue.pipeline.batched")).toBe(1);
  expect(cluster.world.nowMs - startMs).toBeLessThan(2 * limits.txnReservationMsMax);
  resolve();
  expect(await cluster.world.settle(Promise.all([holding, waiting]))).toEqual([
    ":1\r\n",
    numbers(1, 2, 2, 3, 3, 4),
  ]);
});

test("a request contains each source once, and sources of equal length stay apart", async () => {
  await loadScripts();
  const cluster = await shardedCluster();
  const keys = [cluster.keyIn(1), cluster.keyIn(2)];
  const order = [1, 1, 1, 2, 2, 2, 1, 1];
  const lines = order.map((digit) => [
    ...script(`${COUNT_BOTH} .. ARGV[1] .. ${digit} --${"x".repeat(5_000)}`, ...keys),
    "-",
  ]);
  const run = vi.spyOn(cluster.nodeOf(1).transactions.logs, "run");
  const [replies] = await send(cluster, lines);
  expect(replies).toEqual(order.map((digit, at) => bulk(`${at + 1}-${digit}`)));
  const [, , request] = run.mock.calls.find(([, { id }]) => id === CommandId.transact)!;
  expect(Math.floor(request.bytes.length / 5_000)).toBe(3);
});

test("a batch ends before the order of its notifications would be lost", async () => {
  const cluster = await shardedCluster();
  changeLimits({ txnEventRanksMax: 5 });
  for (const number of MACHINES) {
    const { notifications } = cluster.nodeOf(number).transactions.logs;
    Object.defineProperty(notifications, "hasEvents", { value: true });
  }
  const keys = [cluster.keyIn(1), cluster.keyIn(2)];
  const exec = ["exec", "", ...keys.map((key) => latin1(encodeCall(callOf(`incr ${key}`))))];
  const [replies] = await send(cluster, [exec, exec, exec, exec]);
  expect(replies).toEqual([1, 2, 3, 4].map((n) => `*2\r\n${`:${n}\r\n`.repeat(2)}`));
  expect(reached.get("txn.committed")).toBe(2);
});

test("small transactions do not keep overtaking one that needs all their slots", async () => {
  const cluster = await shardedCluster();
  const { scheduler } = cluster.nodeOf(1).environment;
  cluster.world.fabric.delayMs = { min: 2, max: 2 };
  const pairs = [0, 100].map((from) => [cluster.keyIn(1, from), cluster.keyIn(3, from)]);
  const state = { isRunning: true };
  const rivals = pairs.map(async (keys, at) => {
    const client = cluster.client(2 + at);
    await sleep(scheduler, 7 * at);
    while (state.isRunning) await client.run("msetnx", keys[0]!, "1", keys[1]!, "1");
  });
  await cluster.world.advance(100);
  const startMs = cluster.world.nowMs;
  const all = pairs.flat().flatMap((key) => [key, "2"]);
  expect(await cluster.run(1, "msetnx", ...all)).toBe(":0\r\n");
  expect(cluster.world.nowMs - startMs).toBeLessThan(limits.txnGroupWaitMsMax / 2);
  state.isRunning = false;
  await cluster.world.settle(Promise.all(rivals));
});
