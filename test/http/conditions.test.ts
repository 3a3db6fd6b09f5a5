// Tests conditional requests on keys, and the ETags that represent their versions (RFC 9110).
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const PATH = "/v1/keys/k";
const JSON_WANTED = { accept: "application/json" };

const HTTP_PORT_DISTANCE = 2_000;

const lab = new Lab();
let url = "";

beforeAll(async () => {
  const server = await KvorumServer.start(lab, { fsync: "no", http: true });
  url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}`;
});
afterAll(() => lab.close());

function send(path: string, init: RequestInit = {}): Promise<Response> {
  return fetch(`${url}${path}`, init);
}

async function put(body: string, headers: Record<string, string> = {}): Promise<number> {
  return (await send(PATH, { method: "PUT", body, headers })).status;
}

async function tagOf(headers: Record<string, string> = {}): Promise<string> {
  return (await send(PATH, { headers })).headers.get("etag")!;
}

let bytesTag = "";
let jsonTag = "";
let oldTag = "";
beforeEach(async () => {
  await put("old");
  oldTag = await tagOf();
  await put("value");
  bytesTag = await tagOf();
  jsonTag = await tagOf(JSON_WANTED);
});

test("the raw and JSON forms have distinct ETags, and vary by Accept", async () => {
  expect(new Set([bytesTag, jsonTag, oldTag]).size).toBe(3);
  for (const tag of [bytesTag, jsonTag]) expect(tag).toMatch(/^"[^"]+"$/);
  expect((await send(PATH)).headers.get("vary")).toBe("accept");
});

test.each(["GET", "HEAD"])("%s honors If-Match and If-None-Match", async (method) => {
  const statusOf = async (headers: Record<string, string>): Promise<number> =>
    (await send(PATH, { method, headers })).status;
  const cases: [Record<string, string>, number][] = [
    [{ "if-match": bytesTag }, 200],
    [{ "if-match": `"other", ${bytesTag}` }, 200],
    [{ "if-match": "*" }, 200],
    [{ "if-match": oldTag }, 412],
    [{ "if-match": jsonTag }, 412],
    [{ "if-match": `W/${bytesTag}` }, 412],
    [{ "if-match": jsonTag, ...JSON_WANTED }, 200],
    [{ "if-match": bytesTag, ...JSON_WANTED }, 412],
    [{ "if-match": oldTag, "if-none-match": bytesTag }, 412],
    [{ "if-none-match": bytesTag }, 304],
    [{ "if-none-match": `W/${bytesTag}` }, 304],
    [{ "if-none-match": "*" }, 304],
    [{ "if-none-match": oldTag }, 200],
    [{ "if-none-match": jsonTag }, 200],
    [{ "if-none-match": jsonTag, ...JSON_WANTED }, 304],
  ];
  for (const [headers, status] of cases) {
    expect([headers, await statusOf(headers)]).toEqual([headers, status]);
  }
  const missing = { method, headers: { "if-match": "*" } };
  expect((await send("/v1/keys/missing", missing)).status).toBe(404);
});

test("conditions also apply to reads of a collection", async () => {
  await send(`${PATH}?type=list`, { method: "PUT", body: '["a"]' });
  const tag = await tagOf();
  const statuses = [{ "if-match": tag }, { "if-match": bytesTag }, { "if-none-match": tag }].map(
    async (headers) => (await send(PATH, { headers })).status,
  );
  expect(await Promise.all(statuses)).toEqual([200, 412, 304]);
});

test("a write accepts the ETag of either form, or the version from the JSON", async () => {
  const answer = await send(PATH, { headers: JSON_WANTED });
  const { version } = (await answer.json()) as { version: string };
  for (const tag of [bytesTag, jsonTag, `"${version}"`, `W/${jsonTag}`]) {
    expect(await put("lost", { "if-none-match": tag })).toBe(412);
  }
  expect(await put("lost", { "if-match": oldTag })).toBe(412);
  expect(await put("lost", { "if-match": version })).toBe(412);
  expect(await put("first", { "if-match": jsonTag })).toBe(204);
  expect(await put("second", { "if-match": jsonTag })).toBe(412);
  expect(await put("second", { "if-match": await tagOf() })).toBe(204);
  expect(await (await send(PATH)).text()).toBe("second");
});

test.each([
  ["raw bytes", {}],
  ["JSON", JSON_WANTED],
])("a transaction accepts the unquoted ETag of %s", async (_, headers) => {
  const version = JSON.parse(await tagOf(headers)) as string;
  const body = JSON.stringify({ if: [{ key: "k", version }], commands: [["APPEND", "k", "+"]] });
  const statuses: number[] = [];
  for (let time = 0; time < 2; time++) {
    statuses.push((await send("/v1/transaction", { method: "POST", body })).status);
  }
  expect(statuses).toEqual([200, 412]);
});

test("a retry gets the stored reply if its condition's key is in another shard", async () => {
  const { port } = await KvorumServer.start(lab, { fsync: "no", http: true, shards: 4 });
  for (const lock of ["a", "b", "c", "d"]) {
    const commands = [
      ["INCR", "n"],
      ["SET", lock, "me"],
    ];
    const post = async () => {
      const response = await fetch(`http://127.0.0.1:${port + HTTP_PORT_DISTANCE}/v1/transaction`, {
        method: "POST",
        headers: { "content-type": "application/json", "idempotency-key": lock },
        body: JSON.stringify({ if: [{ key: lock, version: null }], commands }),
      });
      return [response.status, await response.text()];
    };
    const first = await post();
    expect(first[0]).toBe(200);
    expect(await post()).toEqual(first);
  }
});

test("a preview changes nothing, and its digest makes a write depend on one reply", async () => {
  const post = async (body: object): Promise<{ results: { value: unknown }[]; code?: string }> =>
    (await send("/v1/transaction", { method: "POST", body: JSON.stringify(body) })).json();
  const read = ["HGET", "h", "a"];
  await post({ commands: [["HSET", "h", "a", "1"]] });
  const { results } = await post({ preview: true, commands: [["HSET", "h", "b", "x"], read] });
  expect(results.map(({ value }) => value)).toEqual([1, "1", expect.any(String)]);
  expect((await post({ commands: [["HSET", "h", "b", "y"]] })).results[0]!.value).toBe(1);
  const commands = [read, ["KV.EXPECT", results[2]!.value], ["HINCRBY", "h", "a", 1]];
  expect((await post({ atomic: true, commands })).results[2]!.value).toBe(2);
  expect((await post({ atomic: true, commands })).code).toBe("CONFLICT");
  const conditional = { preview: true, if: [{ key: "h", version: null }], commands: [read] };
  expect((await post(conditional)).code).toBe("ERR");
});
