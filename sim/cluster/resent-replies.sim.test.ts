// Tests the replies to forwarded writes that are resent when a shard has no room for long replies.
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { slotOfKey } from "../../src/base/slot.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { ForwardReceiver } from "../../src/replica/forwarding/forward-receiver.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { plain, type PlainValue } from "./testing/cluster-fixture.ts";

const LONG = "x".repeat(1_000);
const SHORT = "y".repeat(200);
const UNCERTAIN = expect.stringMatching(/^UNCERTAIN /);
const COUNTS = Array.from({ length: 90 }, (_, at) => at);

beforeEach(async () => {
  await loadScripts();
  changeLimits({ longRepliesBytesMax: 256 });
});

afterEach(() => {
  changeLimits({});
  vi.restoreAllMocks();
});

/** Returns one hash tag in each shard, and a function that loses the responses to a pipeline. */
async function start(shards: number) {
  const site = await ChangeFeedFixture.withRetention(3, shards, "no");
  const { machines } = site.fleet;
  const { map } = machines[0]!.server!.cluster.node.router;
  const names = Array.from({ length: 50 }, (_, at) => `{${at}}`);
  const tags = map.owners.map((id) =>
    names.find((name) => map.ownerOf(slotOfKey(Buffer.from(name))) === id)!,
  );
  const follower = machines.find(({ server }) =>
    [...server!.cluster.node.shards.values()].every(({ replica }) => !replica.isLeader),
  )!;
  const followerId = follower.server!.cluster.node.identity.nodeId;
  // A node sends whole pipelines only after the leader has answered it.
  for (const tag of tags) await site.sendTo(follower, "DEL", tag);
  const resend = async (commands: string[][], takesOver = false): Promise<PlainValue[]> => {
    // Very short responses still arrive, so that the steps of a transaction can proceed.
    let lost = 0;
    const respond = Reflect.get(ForwardReceiver.prototype, "respond");
    const spy = vi.spyOn(ForwardReceiver.prototype, "respond").mockImplementation(function (
      this: ForwardReceiver,
      session,
      request,
      response,
    ) {
      const isLost = response.kind === "done" && response.reply.length > SHORT.length;
      if (isLost && session.from === followerId) lost++;
      else respond.call(this, session, request, response);
    });
    const replies = site.clientAt(follower).callAll(commands);
    await site.until(() => lost > 0);
    await site.advance(100);
    spy.mockRestore();
    const { replica } = site.fleet.leader!.server!.cluster.node.system;
    if (takesOver) replica.transferLeadership(followerId, "operator");
    else for (const { name } of machines) site.world.fabric.resetConnections(name, follower.name);
    return (await site.run(replies)).map(plain);
  };
  return { site, tags, resend };
}

test("a write whose long reply was not stored is uncertain, and runs once", async () => {
  const { site, resend } = await start(1);
  await site.send("RPUSH", "list", SHORT, LONG, SHORT, "last");
  const pop = ["LPOP", "list"];
  expect(await resend([pop, pop, pop])).toEqual([SHORT, UNCERTAIN, SHORT]);
  expect(await site.send("LRANGE", "list", "0", "-1")).toEqual(["last"]);
});

test.each([
  ["GET", /^CLUSTERDOWN /],
  ["GETDEL", /^UNCERTAIN /],
])("a new leader retries an atomic transaction with %s, which gets %s", async (name, error) => {
  const { site, resend } = await start(1);
  await site.send("SET", "key", LONG);
  const replies = await resend([["MULTI", "ATOMIC"], [name, "key"], ["EXEC"]], true);
  expect(replies).toEqual(["OK", "QUEUED", expect.stringMatching(error)]);
});

test("a token recovers a reply that the table did not store", async () => {
  const { site, resend } = await start(1);
  await site.send("SET", "key", LONG);
  const once = ["KV.ONCE", "token", "GETDEL", "key"];
  expect(await resend([once])).toEqual([UNCERTAIN]);
  expect(await site.send(...once)).toBe(LONG);
});

test("a cross-shard pipeline keeps its short replies beside a long one", async () => {
  const { site, tags, resend } = await start(2);
  await site.send("SET", `${tags[0]}long`, LONG);
  const increments = COUNTS.map((at) => ["INCR", tags[at % 2]!]);
  const replies = await resend([...increments, ["GETDEL", `${tags[0]}long`]]);
  expect(replies).toEqual([...COUNTS.map((at) => `${(at >> 1) + 1}`), UNCERTAIN]);
  expect(await site.send("MGET", ...tags)).toEqual(["45", "45"]);
});

test("a cross-shard pipeline of blind writes keeps its replies", async () => {
  const { tags, resend } = await start(2);
  const replies = await resend(COUNTS.map((at) => ["SET", `${tags[at % 2]}${at}`, "1"]));
  expect(replies).toEqual(COUNTS.map(() => "OK"));
});

test.each([1, 2])("pipelined scripts in %i shards keep their short replies", async (shards) => {
  const { site, tags: all, resend } = await start(2);
  const tags = all.slice(0, shards);
  const source = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return ARGV[1]";
  // The first script may be sent alone.
  const results = ["1", SHORT, SHORT, LONG, SHORT];
  const call = ["EVAL", source, `${shards}`, ...tags];
  const replies = await resend(results.map((each) => call.concat(each)));
  expect(replies).toEqual(["1", SHORT, SHORT, UNCERTAIN, SHORT]);
  expect(await site.send("MGET", ...tags)).toEqual(tags.map(() => "5"));
});
