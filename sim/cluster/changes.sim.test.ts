// Tests the change feed from a client's view: its retention setting, its commands, and permissions.
import { afterEach, describe, expect, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import type { PlainValue } from "./testing/cluster-fixture.ts";

afterEach(() => changeLimits({}));

/** Returns the commands and the last ID in a reply to XREAD. */
function entriesOf(reply: PlainValue): { commands: PlainValue[]; last: string } {
  const entries = (reply as [string, [string, string[]][]][])[0]![1];
  const commands = entries.map(([, fields]) => fields[fields.indexOf("command") + 1]!);
  return { commands, last: entries.at(-1)![0] };
}

/** Formats each event in a reply to KV.CHANGES as a line. */
function linesOf(reply: PlainValue): string[] {
  return (reply as PlainValue[][]).map(([, event, , , command, , more]) =>
    [event, ...((command ?? []) as string[]), ...(more === "1" ? ["+"] : [])].join(" "),
  );
}

describe.each([
  [1, 1],
  [3, 3],
])("%i nodes, %i shards", (nodes, shards) => {
  test("XREAD blocks on a pattern, resumes by ID, and sees acknowledged writes", async () => {
    const site = await ChangeFeedFixture.withRetention(nodes, shards);
    const name = "__changes@0__:user:?";
    const waiting = site.client().call("XREAD", "BLOCK", "0", "STREAMS", name, "$");
    await site.advance(200);
    await site.send("SET", "user:10", "other");
    await site.send("INCR", "user:1");
    const first = entriesOf(await site.reply(waiting));
    expect(first.commands).toEqual(['["SET","user:1","1","KEEPTTL"]']);
    expect(await site.send("XREAD", "STREAMS", name, first.last)).toBeNull();
    expect(await site.send("XREAD", "BLOCK", "10", "STREAMS", name, first.last)).toBeNull();
    await site.send("DEL", "user:1");
    const second = entriesOf(await site.send("XREAD", "STREAMS", name, first.last));
    expect(second.commands).toEqual(['["DEL","user:1"]']);
    const [, oldest, , newest] = (await site.send("XINFO", "STREAM", name)) as string[];
    expect(entriesOf(await site.send("XREAD", "COUNT", "1", "STREAMS", name, oldest!))).toEqual(
      first,
    );
    expect(await site.send("XREAD", "STREAMS", name, newest!)).toBeNull();
  });

  test("reports a flush once and in order; a swap restarts the initial snapshot", async () => {
    const site = await ChangeFeedFixture.withRetention(nodes, shards);
    const client = site.client();
    let from = ((await site.reply(client.call("KV.CHANGES"))) as string[][])[0]![0]!;
    const rest = async (...words: string[]): Promise<string[]> => {
      const reply = await site.reply(client.call("KV.CHANGES", "FROM", from, ...words));
      from = (reply as string[][]).at(-1)?.[0] ?? from;
      return linesOf(reply).length === 0 ? [] : [...linesOf(reply), ...(await rest(...words))];
    };
    await site.send("SET", "a", "1");
    await site.send("FLUSHDB");
    await site.send("SET", "b", "2");
    expect(await rest()).toEqual(["set SET a 1", "flushdb FLUSHDB", "set SET b 2"]);
    await site.send("MOVE", "b", "1");
    await site.send("SWAPDB", "0", "1");
    const lines = await rest("COPY");
    expect(lines.slice(1)).toEqual(["reset", "copy SET b 2", "copied"]);
  });
});

test("a reader gets only permitted keys, and is unblocked if it loses permission", async () => {
  const site = await ChangeFeedFixture.withRetention(1);
  await site.send("ACL", "SETUSER", "ann", "on", "nopass", "%R~{t}ann:*", "+@read", "+multi");
  const ann = site.client("ann");
  await site.send("MSET", "{t}ann:1", "a", "{t}bob:1", "b", "{t}ann:2", "c", "{t}bob:2", "d");
  const reply = await site.reply(ann.call("KV.CHANGES", "FROM", "0"));
  expect(linesOf(reply)).toEqual(["set SET {t}ann:1 a +", "set SET {t}ann:2 c"]);
  const { commands, last } = entriesOf(
    await site.reply(ann.call("XREAD", "STREAMS", "__changes@0__:*", "0")),
  );
  expect(commands).toHaveLength(2);
  const waiting = ann.call("XREAD", "BLOCK", "0", "STREAMS", "__changes@0__:*", last);
  await site.advance(100);
  await site.send("ACL", "SETUSER", "ann", "-xread");
  expect(await site.reply(waiting)).toMatch(/^NOPERM/);
});

test("neither a feed name nor a selector for other commands exposes other keys", async () => {
  const site = await ChangeFeedFixture.withRetention(1);
  const rules = ["on", "nopass", "+@all", "~pub:*", "(+exists ~secret*)"];
  await site.send("ACL", "SETUSER", "ann", ...rules);
  await site.send("MSET", "pub:1", "a", "secret:1", "b", "secret:2", "c");
  const ann = site.client("ann");
  const streams = ["STREAMS", "secret", "__changes@0__:*"];
  const once = ["KV.ONCE", "t", "XREADGROUP", "GROUP", "g", "c", ...streams, ">", ">"];
  expect(await site.reply(ann.call(...once))).toMatch(/^NOPERM/);
  expect(await site.reply(ann.call("XREAD", ...streams, "0", "0"))).toMatch(/^NOPERM/);
  const lines = linesOf(await site.reply(ann.call("KV.CHANGES", "FROM", "0")));
  expect(lines).toEqual(["set SET pub:1 a"]);
  // Events that were prepared for one user must not reach the connection's next user.
  const both = site.client();
  let from = "0";
  for (let left = 2; left > 0; left--) {
    const words = ["KV.CHANGES", "COPY", "PREFIX", "secret", "COUNT", "1", "FROM", from];
    from = ((await site.reply(both.call(...words))) as string[][])[0]![0]!;
  }
  await site.reply(both.call("AUTH", "ann", "any"));
  const rest = both.call("KV.CHANGES", "COPY", "PREFIX", "secret", "FROM", from);
  expect(linesOf(await site.reply(rest))).toEqual(["copied"]);
});

test("invalid requests are rejected with a specific error", async () => {
  const site = await ChangeFeedFixture.withRetention(1);
  const name = "__changes@0__:*";
  expect(await site.send("XREAD", "STREAMS", name, "s", "0", "0")).toMatch(/separate XREAD/);
  expect(await site.send("XREAD", "STREAMS", "__changes@16__:*", "0")).toMatch(
    /invalid change feed name/,
  );
  expect(await site.send("XREAD", "STREAMS", name, "x")).toMatch(/Invalid stream ID/);
  expect(await site.send("XREADGROUP", "GROUP", "g", "c", "STREAMS", name, ">")).toMatch(
    /consumer/,
  );
  expect(await site.send("XREAD", "STREAMS", name, "5-0")).toMatch(/^TOOOLD changes before \d+-/);
  expect(await site.send("KV.CHANGES", "FROM", "yesterday")).toMatch(/invalid change ID/);
  expect(await site.send("KV.CHANGES", "COUNT", "0")).toMatch(/^ERR value is not an integer/);
  for (const wrong of ["1kb", "5m", "1gb 2gb", "0h", "yes"]) {
    expect(await site.send("CONFIG", "SET", "changefeed-retention", wrong)).toMatch(/"4gb 24h"/);
  }
  await site.send("CONFIG", "SET", "changefeed-retention", "no");
  expect(await site.send("KV.CHANGES")).toMatch(/^NOFEED .*CONFIG SET changefeed-retention/);
  await site.advance(100);
  const { environment, options } = site.fleet.leader!.server!.cluster.node;
  expect(await site.world.settle(environment.disk.list(`${options.directory}/kept`))).toEqual([]);
});

test("a request for many changes gets each once, in replies of bounded size", async () => {
  changeLimits({ feedFetchBytes: 2_000, feedReplyBytes: 10_000 });
  const site = await ChangeFeedFixture.withRetention(3, 3);
  const keys = Array.from({ length: 100 }, (_, at) => `key:${at}`);
  const start = ((await site.send("KV.CHANGES")) as string[][])[0]![0]!;
  for (const key of keys) await site.send("SET", key, "x".repeat(500));
  for (const [first, ...words] of [[start], ["0", "COPY"]]) {
    const client = site.client();
    const replies: string[][][] = [];
    for (let from = first!; replies.at(-1)?.length !== 0;) {
      const asked = client.call("KV.CHANGES", "FROM", from, "COUNT", "10000", ...words);
      replies.push((await site.reply(asked)) as string[][]);
      from = replies.at(-1)!.at(-1)?.[0] ?? from;
    }
    const told = replies.map((events) => events.flatMap(([, , , key]) => key ?? []));
    expect(told.flat().toSorted()).toEqual(keys.toSorted());
    // A reply may exceed the limit by one response from each shard.
    const longest = Math.max(...told.map(({ length }) => length));
    expect(longest).toBeGreaterThanOrEqual(19);
    expect(longest).toBeLessThanOrEqual(20 + 3 * 4);
  }
});
