// Tests that a value is stored as it was sent or is rejected, and that a read can be written back.
import * as fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { Argument, RespConnection } from "../support/resp-connection.ts";

const HTTP_PORT_DISTANCE = 2_000;
const lab = new Lab();
let connection: RespConnection;
let url = "";

beforeAll(async () => {
  const server = await KvorumServer.start(lab, { fsync: "no", http: true });
  connection = await server.connect();
  url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}/v1/keys`;
});
afterAll(() => lab.close());

async function write(method: string, path: string, body: string | Buffer): Promise<string> {
  const response = await fetch(`${url}/${path}`, { method, body });
  return `${response.status} ${await response.text()}`;
}

/** Copies the key `from` to `to`, as a JavaScript client would. */
async function copy(): Promise<void> {
  const { type, value } = await (await fetch(`${url}/from`)).json();
  const body = type === "ReJSON-RL" ? value : JSON.stringify(value);
  expect(await write("PUT", `to?type=${type}`, body)).toMatch(/^20[14]/);
}

const ODD = ["__proto__", "base64", "2", "1", "9007199254740993", "\uFEFF", "1.0", ""];
const bytes = fc.oneof(fc.constantFrom(...ODD), fc.string({ unit: "binary" }), fc.uint8Array());
const score = fc.double({ noNaN: true }).map(String);
const flat = (item: fc.Arbitrary<Argument[]>): fc.Arbitrary<Argument[]> =>
  fc.array(item, { minLength: 1 }).map((items) => items.flat());

test.each([
  ["RPUSH", flat(fc.tuple(bytes)), "LRANGE 0 -1"],
  ["SADD", flat(fc.tuple(bytes)), "SMEMBERS"],
  ["HSET", flat(fc.tuple(bytes, bytes)), "HGETALL"],
  ["ZADD", flat(fc.tuple(score, bytes)), "ZRANGE 0 -1 WITHSCORES"],
  ["XADD 18446744073709551615-1", flat(fc.tuple(bytes, bytes)), "XRANGE - +"],
])("any value of %s can be read and written back", async (add, values, read) => {
  const on = (line: string, key: string): string[] => line.split(" ").toSpliced(1, 0, key);
  const contents = async (key: string): Promise<unknown> => {
    const { items } = await connection.call(...on(read, key));
    if (add === "SADD") return new Set(items.map(({ text }) => text));
    if (add !== "HSET") return items;
    return new Map(items.flatMap(({ text }, at) => (at % 2 ? [[items[at - 1]!.text, text]] : [])));
  };
  const property = fc.property(values, async (args) => {
    await connection.call("DEL", "from");
    await connection.call(...on(add, "from"), ...args);
    await copy();
    expect(await contents("to")).toEqual(await contents("from"));
  });
  await fc.assert(property, { seed: 1, numRuns: 60 });
});

test("an empty stream and a document with 64-bit numbers can be written back", async () => {
  await connection.call("DEL", "from");
  await connection.call("XADD", "from", "MAXLEN", 0, "*", "a", "b");
  await copy();
  expect(await connection.send("TYPE", "to")).toBe("+stream");
  const document = '{"__proto__":[9007199254740993,-9223372036854775808,18446744073709551615]}';
  expect(await write("PUT", "from?type=ReJSON-RL", document)).toMatch(/^204/);
  await copy();
  expect((await connection.call("JSON.GET", "to")).text).toBe(document);
});

test("numbers keep their digits", async () => {
  const numbers = ["12345678901234567890", "0.1234567890123456789012", "1e400"];
  await write("PUT", "numbers?type=list", `[${numbers.join()}]`);
  const { items } = await connection.call("LRANGE", "numbers", 0, -1);
  expect(items.map(({ text }) => text)).toEqual(numbers);
});

test.each(["[3.14159265358979323846]", "[100000000000000000000]", "[1e400]"])(
  "the document %s is stored as written",
  async (body) => {
    expect(await write("PUT", "document?type=ReJSON-RL", body)).toMatch(/^20[14]/);
    expect((await connection.call("JSON.GET", "document")).text).toBe(body);
    expect(await (await fetch(`${url}/document`)).json()).toMatchObject({ value: body });
  },
);

test.each([
  ["list", Buffer.from('["\xFF"]', "latin1"), "not valid UTF-8"],
  ["set", String.raw`["\ud800"]`, "lone surrogate"],
  ["hash", '{"a": 1, "a": 2}', "occurs twice"],
  ["hash", '[["a", 1], [{"base64": "YQ=="}, 2]]', "occurs twice"],
  ["zset", '[{"member": "a", "score": 1}, {"member": "a", "score": 2}]', "occurs twice"],
  ["zset", '[{"member": "a", "score": 1, "ttl": 5}]', "unknown field"],
  ["stream", '[{"ID": "1-1", "fields": {"a": 1}}]', "Did you mean"],
  ["stream", '[{"id": "18446744073709551616-1", "fields": {"a": 1}}]', "64-bit"],
  ["ReJSON-RL", '[{"a": 1, "a": 2}]', "occurs twice"],
])("the %s %s is rejected, and the old value stays", async (type, body, detail) => {
  await connection.call("SET", "kept", "old");
  expect(await write("PUT", `kept?type=${type}`, body)).toMatch(new RegExp(`^400 .*${detail}`));
  expect(await connection.send("GET", "kept")).toBe('"old"');
});
