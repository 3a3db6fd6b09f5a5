// Tests the messages, notifications and slow log entries of cross-shard operations on several
// nodes. The keys `b`, `c` and `a` are in three different shards.
import { afterEach, beforeAll, expect, test, vi } from "vitest";
import { CommandId } from "../../src/commands/ids.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { sleep } from "../../src/platform/clock.ts";
import type { Machine } from "./machine.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { plain, type PlainValue } from "./testing/cluster-fixture.ts";

let site: ChangeFeedFixture;

beforeAll(async () => {
  await loadScripts();
  site = await ChangeFeedFixture.withRetention(3, 3, "no");
});
afterEach(() => void vi.restoreAllMocks());

const nodeOf = ({ server }: Machine) => server!.cluster.node;
const coordinator = () =>
  site.fleet.serving.find((machine) => nodeOf(machine).shards.get(3)!.replica.isLeader)!;
const gateway = () => site.fleet.serving.find((machine) => machine !== coordinator())!;

async function send(lines: string, machine = gateway(), at = site): Promise<PlainValue> {
  const client = at.clientAt(machine);
  const replies = await at.run(client.callAll(lines.split("; ").map((line) => line.split(" "))));
  client.close();
  return plain(replies.at(-1)!);
}

/** Returns the channel and the data of each message that arrives while commands run. */
async function messagesOf(lines: string, machine = gateway(), at = site): Promise<string[][]> {
  const [client, heard] = [at.clientAt(machine), [] as string[][]];
  await at.run(client.call("HELLO", "3"));
  void client.call("PSUBSCRIBE", "*");
  await at.advance(50);
  client.onPush = (push) => heard.push((plain(push) as string[]).slice(2));
  await send(lines, machine, at);
  await at.advance(200);
  client.onPush = () => {};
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
    deposed.shards.get(3)!.replica.raft.transferLeadership(nodeOf(next).identity.nodeId);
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
