// Tests that a command gives the same JSON whether it writes it directly, or its reply is converted
// from RESP, as with an idempotency token.
import { afterAll, beforeAll, expect, test } from "vitest";
import { changeLimits, limits } from "../base/limits/limits.ts";
import { ReplyReader } from "../resp/reply-reader.ts";
import { EncodedReply } from "../resp/shared-bulk.ts";
import { LocalClient, OWNER } from "../server/local-client.ts";
import { jsonOf, jsonWriters } from "./json-responses.ts";
import { jsonBytes } from "./json-values.ts";
import { HttpTester } from "./testing/http-tester.ts";

const FILLS = ["a", '"', "\\", "\n", "\0", "\x7f", "é", "😀", "\u2028", Buffer.of(0xff, 0x22)];
const STRINGS = [0, 1, 2, 3, 4, 255, 256, 257, 70_000].flatMap((size) =>
  FILLS.map((fill) => Buffer.alloc(size, fill)),
);
// Each byte is tried at each place of a word.
for (let at = 0; at < 1024; at++)
  STRINGS.push(Buffer.from("plain!#~").fill(at >> 2, at % 4, (at % 4) + 1));
const WRITES = [
  ["RPUSH", "list", ...STRINGS.map(jsonBytes)],
  ["HSET", "hash", "b", "1", "__proto__", "2", "7", "3"],
  ["HSET", "binary", { base64: "/w==" }, "1"],
  ["ZADD", "zset", "1", "a", "2.5", "b", "inf", "c", "1e300", "d"],
  ["HSET", "named", "base64", "YQ=="],
  ["JSON.SET", "document", "$", '{"a":[1]}'],
  ["SADD", "set", "a"],
  ["XADD", "stream", "1-1", "f", "1", "f", "2"],
  ["SET", "ones", { base64: "f/////////8=" }],
];
const READS = [
  ...["LRANGE list 0 -1", "LRANGE none 0 -1", "GET none", "GET list", "TYPE list", "LLEN list"],
  ...["HGETALL hash", "HGETALL binary", "HGETALL none", "ZRANGE zset 0 -1 WITHSCORES"],
  ...["ZSCORE zset a", "SMEMBERS set", "XRANGE stream - +", "BITFIELD_RO ones GET i64 0"],
].map((line) => line.split(" "));

let http: HttpTester;
beforeAll(async () => {
  http = await HttpTester.start();
  await post("/v1/batch", { commands: WRITES });
});
afterAll(() => http.close());

async function post(path: string, json: unknown, encoding?: string, token?: string) {
  const headers = {
    ...(!path.includes("v1") && { authorization: "Bearer any" }),
    ...(token && { "idempotency-key": token }),
    ...(encoding && { "upstash-encoding": encoding }),
  };
  const init = { method: "POST", body: JSON.stringify(json), headers };
  const response = await http.request(path, init);
  return http.runUntil(response.json());
}

function converted(resp: string): unknown {
  const reader = new ReplyReader();
  reader.push(Buffer.from(resp.replaceAll(" ", "\r\n") + "\r\n"));
  return jsonOf(reader.next()!);
}

test("a read writes JSON, and not RESP", async () => {
  const options = { remote: "", user: OWNER, sharesInput: true, encoder: jsonWriters.utf8 };
  const client = new LocalClient(http.tester.server, options);
  const reply = await http.runUntil(client.call("SMEMBERS", "set"));
  const commands = [["MULTI"], ["HGET", "hash", "b"], ["GET", "set"], ["GET", "none"], ["EXEC"]];
  const { items } = (await http.runUntil(client.callAll(commands))).at(-1);
  client.close();
  const texts = [reply, ...items].map((each) => each instanceof EncodedReply && String(each.bytes));
  expect(texts).toEqual(['{"result":["a"]}', '{"result":"1"}', false, '{"result":null}']);
});

test("so do a write, a read that waits for it, and a transaction that writes", async () => {
  const options = { remote: "", user: OWNER, sharesInput: true, encoder: jsonWriters.utf8 };
  const client = new LocalClient(http.tester.server, options);
  const lines = [
    "RPUSH q a b c",
    "LPOP q 1",
    "LRANGE q 0 -1",
    "MULTI",
    "RPOP q 2",
    "DEL q",
    "EXEC",
  ];
  const replies = await http.runUntil(client.callAll(lines.map((line) => line.split(" "))));
  client.close();
  const texts = [...replies.slice(0, 3), ...replies.at(-1).items].map((each) =>
    each instanceof EncodedReply ? String(each.bytes) : each.text,
  );
  expect(texts).toEqual([
    "3",
    '{"result":["a"]}',
    '{"result":["b","c"]}',
    '{"result":["c","b"]}',
    "0",
  ]);
});

test("a read with an idempotency token runs again", async () => {
  const read = () => post("/v1/command", { command: ["GET", "again"] }, "", "read");
  expect(await read()).toEqual({ type: "null", value: null });
  await post("/v1/command", { command: ["SET", "again", "1"] });
  expect(await read()).toEqual({ type: "string", value: "1" });
});

test("strings of all kinds are exact", async () => {
  const command = ["LRANGE", "list", 0, -1];
  const value = STRINGS.map(jsonBytes);
  expect(await post("/v1/command", { command })).toEqual({ type: "array", value });
  expect(await post("/upstash", command)).toEqual({ result: value });
  expect(await post("/upstash", command, "base64")).toEqual({
    result: STRINGS.map((bytes) => bytes.toString("base64")),
  });
});

test("a batch and a transaction have the same results", async () => {
  const batch = await post("/v1/batch", { commands: READS });
  expect(batch).toEqual(await post("/v1/transaction", { commands: READS }));
  const withWrite = [...READS, ["DEL", "none"]];
  const { results } = await post("/v1/transaction", { commands: withWrite });
  expect(results.slice(0, -1)).toEqual(batch.results);
  expect(await post("/v1/transaction", { commands: withWrite }, "", "token")).toEqual({ results });
  expect(batch.results.slice(6).map(({ value }) => JSON.stringify(value))).toEqual([
    '{"7":"3","b":"1","__proto__":"2"}',
    '[[{"base64":"/w=="},"1"]]',
    "{}",
    '[["a",1],["b",2.5],["d","1e+300"],["c","inf"]]',
    "1",
    '["a"]',
    '[["1-1",["f","1","f","2"]]]',
    '["9223372036854775807"]',
  ]);
  for (const encoding of [undefined, "base64"]) {
    const expected = await post("/upstash/pipeline", READS, encoding);
    expect(await post("/upstash/multi-exec", READS, encoding)).toEqual(expected);
    for (const token of [undefined, `token-${encoding}`]) {
      const replies = await post("/upstash/multi-exec", withWrite, encoding, token);
      expect(replies.slice(0, -1)).toEqual(expected);
    }
  }
});

test.each([
  ["list?cursor=10&limit=2", { value: ["a", '"'], cursor: "12" }],
  ["list?cursor=9999", { value: [], cursor: null }],
  ["hash", { value: JSON.parse('{"7":"3","b":"1","__proto__":"2"}'), size: 3, cursor: null }],
  ["binary", { value: [[{ base64: "/w==" }, "1"]] }],
  ["named", { value: { base64: "YQ==" } }],
  ["zset?cursor=3&limit=1", { value: [{ member: "c", score: "inf" }], size: 4, cursor: "4" }],
  ["zset?cursor=4", { value: [], cursor: null }],
  ["set", { value: ["a"], cursor: null }],
  ["document", { value: '{"a":[1]}', cursor: null }],
])("the page of %s is the same if it is read through the log", async (path, expected) => {
  const read = async (consistency) => {
    const response = await http.request(`/v1/keys/${path}`, { headers: { consistency } });
    return http.runUntil(response.json());
  };
  const page = await read("linearizable");
  expect(page).toEqual({ ...page, ...expected });
  expect(await read("quorum")).toEqual(page);
});

test.each([
  ["%2 +a :1 +b %1 +c _", '{"a":1,"b":{"c":null}}'],
  ["%2 +a :1 +a %1 +c #t", '[["a",1],["a",{"c":true}]]'],
  ["%2 :1 +a #f +b", '{"1":"a","false":"b"}'],
  ["%1 *1 +a +b", '[[["a"],"b"]]'],
  ["%1 +base64 +YQ==", '{"base64":"YQ=="}'],
  ["*1 %1 +base64 +YQ==", '[[["base64","YQ=="]]]'],
])("the map %s is %s", (resp, json) => {
  expect(JSON.stringify(converted(resp))).toBe(json);
});

test("a transaction stops encoding once its results together are too long", async () => {
  await post("/v1/command", { command: ["SET", "long", "x".repeat(1_000)] });
  const { httpJsonBytesMax } = limits;
  changeLimits({ httpJsonBytesMax: 10_000 });
  const options = { remote: "", user: OWNER, sharesInput: true, encoder: jsonWriters.utf8 };
  const client = new LocalClient(http.tester.server, options);
  const commands = [["MULTI"], ...Array.from({ length: 20 }, () => ["GET", "long"]), ["EXEC"]];
  const replies = await http.runUntil(client.callAll(commands));
  client.close();
  changeLimits({ httpJsonBytesMax });
  expect(replies.at(-1).text).toMatch(/^TOO_LARGE the read was rejected/);
});

test("writes that share a session do not fail for each other's size as JSON", async () => {
  const options = { remote: "", user: OWNER, sharesInput: true, encoder: jsonWriters.utf8 };
  const client = new LocalClient(http.tester.server, options);
  const member = Buffer.alloc(14 * 2 ** 20);
  for (const key of ["a", "b"]) await http.runUntil(client.call("SADD", key, member));
  const sent = client.callAll(["a", "b"].map((key) => ["SPOP", key]));
  // The replies of one log entry are written before any of them is sent.
  http.tester.backend.answer(0);
  http.tester.backend.answer(0);
  const replies = await http.runUntil(sent);
  client.close();
  expect(replies.map(({ kind }) => kind)).toEqual(["bulk", "bulk"]);
});

test("a read that is too long as JSON fails alone", async () => {
  await post("/v1/command", { command: ["SETRANGE", "zeros", 17 * 2 ** 20, "a"] });
  const commands = [
    ["GET", "zeros"],
    ["SCARD", "set"],
  ];
  expect(await post("/v1/batch", { commands })).toMatchObject({
    results: [{ value: { code: "TOO_LARGE", status: 413 } }, { value: 1 }],
  });
  expect(await post("/v1/transaction", { commands })).toMatchObject({ code: "TOO_LARGE" });
  const quorum = { method: "POST", headers: { consistency: "quorum" } };
  for (const [path, json] of [
    ["/v1/command", { command: commands[0] }],
    ["/v1/transaction", { commands }],
  ]) {
    const response = await http.request(path, { ...quorum, body: JSON.stringify(json) });
    expect(await http.runUntil(response.json())).toMatchObject({ code: "TOO_LARGE" });
  }
  const withWrite = { commands: [...commands, ["DEL", "none"]] };
  expect(await post("/v1/transaction", withWrite)).toMatchObject({ code: "UNCERTAIN" });
  const removal = { commands: [["GETDEL", "zeros"], commands[1], ["EXISTS", "zeros"]] };
  expect(await post("/v1/batch", removal)).toMatchObject({
    results: [{ value: { code: "UNCERTAIN" } }, { value: 1 }, { value: 0 }],
  });
});
