// Tests values that an import copies page by page, because they are large or have an unknown DUMP
// format. Nothing may be lost. Both servers are Kvorum, which supports all types and field
// expiration.
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { differenceOf } from "../../src/import/compare-key.ts";
import { copyKey } from "../../src/import/copy-key.ts";
import { StagingKey } from "../../src/import/staging-key.ts";
import { ServerLink, ServerRejection, type CommandArg } from "../../src/import/server-link.ts";
import type { ImportContext } from "../../src/import/context.ts";
import { itemsOf, textOf } from "../../src/resp/reply-reader.ts";
import { fieldsOf } from "../../src/client/replies.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { Argument } from "../support/resp-connection.ts";

/** A claimed key size that is large enough to force copying in pages. */
const HUGE = 2 ** 40;
const FUTURE_MS = 4_000_000_000_000;

const lab = new Lab();
let context: ImportContext;
let sourcePort: number;

function linkTo(port: number): ServerLink {
  return new ServerLink(
    "Kvorum",
    { host: "127.0.0.1", port, password: "", user: "", tls: null },
    0,
  );
}

beforeAll(async () => {
  const servers = await Promise.all([KvorumServer.start(lab), KvorumServer.start(lab)]);
  sourcePort = servers[0].port;
  const [source, target] = servers.map(({ port }) => linkTo(port));
  const onWait = (reason: string): void => expect.fail(reason);
  context = {
    source: source!,
    target: target!,
    signal: new AbortController().signal,
    onWait,
    onPage: () => {},
  };
});

afterAll(async () => {
  context.source.close();
  context.target.close();
  await lab.close();
});

/** Runs commands on the source. */
async function runOnSource(...commands: readonly Argument[][]): Promise<void> {
  for (const command of commands) await context.source.call(...command.map(String));
}

/**
 * Copies a key in pages and compares the result. Returns the difference, or null if there is none.
 */
async function copyAndCompare(name: string): Promise<string | null> {
  const key = Buffer.from(name);
  expect(await copyKey(context, key, HUGE, false)).toEqual({ kind: "copied" });
  return differenceOf(context, key, HUGE);
}

const elements = Array.from({ length: 5 }, (_, at) => `element ${at}`);

test("copies strings, including an empty one", async () => {
  await runOnSource(["SET", "string", "x".repeat(100)], ["SET", "empty", ""]);
  await runOnSource(["SET", "timed", "x", "PXAT", FUTURE_MS]);
  for (const key of ["string", "empty", "timed"]) expect(await copyAndCompare(key)).toBeNull();
  expect(await context.target.call("PEXPIRETIME", "timed")).toMatchObject({
    text: String(FUTURE_MS),
  });
  expect(await context.target.call("PEXPIRETIME", "string")).toMatchObject({ text: "-1" });
  await runOnSource(
    ["APPEND", "empty", "no more"],
    ["PERSIST", "timed"],
    ["APPEND", "string", "y"],
  );
  expect(await differenceOf(context, Buffer.from("empty"), 0)).toBe(
    "the string value is different",
  );
  expect(await differenceOf(context, Buffer.from("string"), 0)).toBe(
    "the string value is different",
  );
  expect(await differenceOf(context, Buffer.from("timed"), 0)).toBe(
    "the expiration time is different",
  );
});

test("copies lists, sets and sorted sets", async () => {
  const scores = ["-inf", "0.1", "1e300", "3", "inf"];
  await runOnSource(["RPUSH", "list", ...elements, ...elements], ["SADD", "set", ...elements]);
  await runOnSource(["ZADD", "zset", ...elements.flatMap((member, at) => [scores[at]!, member])]);
  for (const key of ["list", "set", "zset"]) expect(await copyAndCompare(key)).toBeNull();
  await runOnSource(
    ["LSET", "list", 9, "else"],
    ["SREM", "set", elements[0]!],
    ["SADD", "set", "else"],
  );
  await runOnSource(["ZINCRBY", "zset", 1, elements[3]!]);
  expect(await differenceOf(context, Buffer.from("list"), 0)).toBe("the list value is different");
  expect(await differenceOf(context, Buffer.from("set"), 0)).toBe("the set value is different");
  expect(await differenceOf(context, Buffer.from("zset"), 0)).toBe("the zset value is different");
});

test("copies hashes with expiring fields", async () => {
  await runOnSource(["HSET", "hash", ...elements.flatMap((field) => [field, ""])]);
  await runOnSource(["HPEXPIREAT", "hash", FUTURE_MS, "FIELDS", 2, elements[1]!, elements[3]!]);
  expect(await copyAndCompare("hash")).toBeNull();
  const times = await context.target.call(
    "HPEXPIRETIME",
    "hash",
    "FIELDS",
    "2",
    ...elements.slice(0, 2),
  );
  expect(times).toMatchObject({ items: [{ text: "-1" }, { text: String(FUTURE_MS) }] });
  await runOnSource(["HPERSIST", "hash", "FIELDS", 1, elements[1]!]);
  expect(await differenceOf(context, Buffer.from("hash"), 0)).toBe("the hash value is different");
});

test("copies streams with groups, consumers and pending entries", async () => {
  const ids = elements.map((_, at) => `${at + 1}-1`);
  await runOnSource(...ids.map((id) => ["XADD", "stream", id, "field", id, "field", "again"]));
  await runOnSource(["XGROUP", "CREATE", "stream", "group", "0"], ["XDEL", "stream", "5-1"]);
  await runOnSource(["XREADGROUP", "GROUP", "group", "ann", "COUNT", 2, "STREAMS", "stream", ">"]);
  await runOnSource(["XREADGROUP", "GROUP", "group", "bob", "COUNT", 1, "STREAMS", "stream", ">"]);
  await runOnSource(
    ["XACK", "stream", "group", "1-1"],
    ["XGROUP", "CREATE", "none", "g", "$", "MKSTREAM"],
  );
  expect(await copyAndCompare("stream")).toBeNull();
  expect(await copyAndCompare("none")).toBeNull();
  const pending = await context.target.call("XPENDING", "stream", "group", "-", "+", "9", "bob");
  expect(pending).toMatchObject({ items: [{ items: [{}, {}, {}, { text: "1" }] }] });
  const [left, right] = await Promise.all(
    [context.source, context.target].map((link) => link.call("XINFO", "STREAM", "stream")),
  );
  // Redis 7.0 does not report producers.
  expect(Object.fromEntries(fieldsOf(right!))).toMatchObject(Object.fromEntries(fieldsOf(left!)));
  await runOnSource(["XACK", "stream", "group", "2-1"]);
  expect(await differenceOf(context, Buffer.from("stream"), 0)).toBe(
    "the consumer groups are different",
  );
});

/** Calls `before` before each command that `link` sends during the current test. */
function intercept(
  link: ServerLink,
  before: (words: readonly CommandArg[]) => Promise<void> | void,
): void {
  const send = link.send.bind(link);
  const spy = vi.spyOn(link, "send").mockImplementation(async (words) => {
    await before(words);
    return send(words);
  });
  onTestFinished(() => spy.mockRestore());
}

const idsOf = async (link: ServerLink, ...words: string[]): Promise<string[]> =>
  itemsOf(await link.call(...words)).map((entry) => textOf(itemsOf(entry)[0]));

test("a stream keeps its producers and the order of retries and delayed entries", async () => {
  const { source, target } = context;
  await runOnSource(["XGROUP", "CREATE", "jobs", "g", 0, "MKSTREAM"]);
  await runOnSource(...["1-1", "2-1", "3-1"].map((id) => ["XADD", "jobs", id, "f", "v"]));
  await runOnSource(["XREADGROUP", "GROUP", "g", "ann", "STREAMS", "jobs", ">"]);
  await runOnSource(["XNACK", "jobs", "g", "FAIL", "IDS", 2, "3-1", "1-1"]);
  await runOnSource(["XNACK", "jobs", "g", "FAIL", "IDS", 1, "2-1", "AT", FUTURE_MS]);
  const order = ["XADD", "jobs", "IDMP", "shop", "order", "*", "f", "v"];
  const orderId = textOf(await source.call(...order));
  await runOnSource(["XDEL", "jobs", orderId]);
  await runOnSource(
    ...[1, 0, 0].map((ms) => ["XADD", "jobs", "AT", FUTURE_MS + ms, "*", "f", "v"]),
  );
  expect(await copyAndCompare("jobs")).toBeNull();
  expect(textOf(await target.call(...order))).toBe(orderId);
  const next = await target.call("XADD", "jobs", "AT", String(FUTURE_MS), "*", "f", "v");
  expect(textOf(next)).toBe(`${FUTURE_MS}-4000000`);
  const read = await target.call(..."XREADGROUP GROUP g bob CLAIM 0 STREAMS jobs >".split(" "));
  const claimed = itemsOf(itemsOf(itemsOf(read)[0])[1]);
  expect(claimed.map((entry) => textOf(itemsOf(entry)[0]))).toEqual(["3-1", "1-1"]);
});

test("delayed entries that the source releases during the copy are not lost", async () => {
  const { source, target } = context;
  const ids = [1, 2, 3, 4].map((at) => `${FUTURE_MS}-${at}000000`);
  await runOnSource(...ids.map(() => ["XADD", "due", "AT", FUTURE_MS, "*", "f", "v"]));
  const waiting = [...ids];
  intercept(source, async ([name, , start]) => {
    if (name !== "XDELAYED" || start === undefined) return;
    for (const id of waiting.splice(0, waiting.length === 4 ? 2 : 1)) {
      await source.call("XADD", "due", id, "f", "v");
    }
  });
  expect(await copyKey(context, Buffer.from("due"), HUGE, false)).toEqual({ kind: "copied" });
  expect(await idsOf(target, "XDELAYED", "due", "-", "+")).toEqual(ids);
});

test("copies a stream with the greatest possible IDs", async () => {
  const most = 2n ** 64n - 1n;
  await runOnSource(
    ...[`1-${most}`, `${most}-${most}`].map((id) => ["XADD", "greatest", id, "f", "v"]),
  );
  expect(await copyAndCompare("greatest")).toBeNull();
});

test("producer names that cannot be listed are copied by DUMP", async () => {
  const key = Buffer.from("earlier");
  await runOnSource(["XADD", "earlier", "IDMP", "shop", "order", "*", "f", "v"]);
  await context.target.call("SET", key, "old");
  // Like Redis, this source has no Kvorum section in INFO.
  const source = linkTo(sourcePort);
  onTestFinished(() => source.close());
  const send = source.send.bind(source);
  source.send = (words) => send(words[0] === "INFO" ? ["INFO", "server"] : words);
  expect(await copyKey({ ...context, source }, key, 9 * 2 ** 20, false)).toEqual({
    kind: "copied",
  });
  const facts = fieldsOf(await context.target.call("XINFO", "STREAM", key));
  expect(textOf(facts.get("iids-tracked"))).toBe("1");
});

test("the comparison finds a producer name that only the target has", async () => {
  const id = textOf(await context.source.call("XADD", "named", "*", "f", "v"));
  expect(await copyAndCompare("named")).toBeNull();
  await context.target.call("XIDMPRECORD", "named", "shop", "order", id);
  expect(await differenceOf(context, Buffer.from("named"), 0)).toMatch(/^producer names/);
});

test("a field that expires between two reads does not become permanent", async () => {
  await runOnSource(["HSET", "brief", "stays", 1, "goes", 2]);
  intercept(context.source, async ([name]) => {
    if (name === "HPEXPIRETIME") await runOnSource(["HDEL", "brief", "goes"]);
  });
  expect(await copyAndCompare("brief")).toBeNull();
});

test("a key with unreadable field TTLs is neither copied nor reported as equal", async () => {
  const key = Buffer.from("secret");
  await runOnSource(
    ["HSET", "secret", "a", 1],
    ["HPEXPIREAT", "secret", FUTURE_MS, "FIELDS", 1, "a"],
  );
  await context.target.call("HSET", key, "a", "1");
  intercept(context.source, ([name]) => {
    if (name === "HPEXPIRETIME") throw new ServerRejection("Redis", "NOPERM no permission");
  });
  expect(await copyKey(context, key, HUGE, false)).toMatchObject({ kind: "failed" });
  expect(await differenceOf(context, key, 0)).toMatch(/^cannot be compared: .*NOPERM/);
});

test.each([
  ['{"price":19.90,"rate":1e-07,"a":[1]}', '{"a":[1],"rate":1e-7,"price":19.9}', null],
  ["[1,2]", "[2,1]", "the ReJSON-RL value is different"],
  ['{"a":1}', '{"a":1,"b":null}', "the ReJSON-RL value is different"],
  ["9007199254740993", "9007199254740992", "the ReJSON-RL value is different"],
])("JSON is compared by value: %s and %s", async (left, right, difference) => {
  await runOnSource(["JSON.SET", "document", "$", left]);
  await context.target.call("JSON.SET", "document", "$", right);
  expect(await differenceOf(context, Buffer.from("document"), 0)).toBe(difference);
});

test("a sparse and a dense HyperLogLog with the same registers are equal", async () => {
  await runOnSource(["PFADD", "visitors", ...elements]);
  await context.target.call("PFADD", "visitors", ...elements);
  await context.target.call("PFDEBUG", "TODENSE", "visitors");
  expect(await differenceOf(context, Buffer.from("visitors"), 0)).toBeNull();
  await runOnSource(["PFADD", "visitors", "another"]);
  expect(await differenceOf(context, Buffer.from("visitors"), 0)).toBe(
    "the string value is different",
  );
});

test("a lock is copied, but never over one with a greater fencing token", async () => {
  const { source, target } = context;
  const key = Buffer.from("lock");
  const old = textOf(await source.call("KV.LOCK", key, "ann", "600000"));
  expect(await copyKey(context, key, 0, false)).toEqual({ kind: "copied" });
  expect(textOf(await target.call("KV.FENCE", key, old))).toBe("OK");
  await target.call("KV.UNLOCK", key, "ann");
  const current = textOf(await target.call("KV.LOCK", key, "bob", "600000"));
  expect(await copyKey(context, key, 0, false)).toMatchObject({ kind: "failed" });
  expect(textOf(await target.call("KV.FENCE", key, current))).toBe("OK");
});

test.each<[string, number, string, Argument[]]>([
  ["RPUSH", 2, "lost list", ["RPUSH", "lost list", ...elements]],
  ["XADD", 1, "lost stream", ["XADD", "lost stream", "1-1", "a", 1]],
  ["SETRANGE", 1, "lost string", ["SETRANGE", "lost string", 17 << 20, "x"]],
  ["RENAME", 1, "lost at last", ["SET", "lost at last", 1]],
])(
  "a temporary key that is evicted before %s %i is not published",
  async (word, times, name, command) => {
    const { target } = context;
    const key = Buffer.from(name);
    await runOnSource(command);
    await target.call("SET", key, "old");
    const send = target.send.bind(target);
    let seen = 0;
    const spy = vi.spyOn(target, "send").mockImplementation(async (words) => {
      if (words[0] === word && ++seen === times)
        await send(["DEL", new StagingKey(target, key).name]);
      return send(words);
    });
    onTestFinished(() => spy.mockRestore());
    expect(await copyKey(context, key, HUGE, false)).toMatchObject({ kind: "failed" });
    expect(await target.call("GET", key)).toMatchObject({ bytes: Buffer.from("old") });
  },
);

test("keeps an existing key if requested", async () => {
  await runOnSource(["SET", "kept", "new"]);
  await context.target.call("SET", "kept", "old");
  expect(await copyKey(context, Buffer.from("kept"), HUGE, true)).toEqual({ kind: "kept" });
  expect(await copyKey(context, Buffer.from("nothing"), HUGE, true)).toEqual({ kind: "gone" });
  expect(await context.target.call("GET", "kept")).toMatchObject({ bytes: Buffer.from("old") });
  // No temporary key is left behind.
  expect(await context.target.call("KEYS", "kvorum-import:*")).toMatchObject({ items: [] });
});
