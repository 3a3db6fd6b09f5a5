// Checks that PUT returns 201 if it created the resource, and 204 if the resource already existed.
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const HTTP_PORT_DISTANCE = 2_000;

const lab = new Lab();
let url = "";

beforeAll(async () => {
  const server = await KvorumServer.start(lab, { fsync: "no", http: true });
  url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}`;
});
afterAll(() => lab.close());

async function put(path: string, body: string, headers = {}): Promise<number> {
  return (await fetch(`${url}${path}`, { method: "PUT", body, headers })).status;
}

test.each([
  ["a string", "", "value"],
  ["an empty string", "", ""],
  ["a string that expires", "?ttl=60", "value"],
  ["a list", "?type=list", '["a"]'],
  ["a hash that expires", "?type=hash&ttl=60", '{"a": 1}'],
])("%s returns 201 only when it is created", async (what, query, body) => {
  const path = `/v1/keys/${encodeURIComponent(what)}${query}`;
  const statuses: number[] = [];
  for (let time = 0; time < 2; time++) statuses.push(await put(path, body));
  await fetch(`${url}${path.replace(query, "")}`, { method: "DELETE" });
  statuses.push(await put(path, body));
  expect(statuses).toEqual([201, 204, 201]);
});

test("a string that replaces another type returns 204 and clears the TTL", async () => {
  await put("/v1/keys/changed?type=list&ttl=60", '["a"]');
  expect(await put("/v1/keys/changed", "text")).toBe(204);
  const answer = await fetch(`${url}/v1/keys/changed`);
  expect([await answer.text(), answer.headers.get("kvorum-ttl")]).toEqual(["text", null]);
});

test("conditional writes return the same statuses", async () => {
  const path = "/v1/keys/conditional";
  expect(await put(path, "a", { "if-none-match": "*" })).toBe(201);
  expect(await put(path, "b", { "if-none-match": "*" })).toBe(412);
  expect(await put(path, "b", { "if-match": "*" })).toBe(204);
});

test("a retried write gets the status of the first attempt", async () => {
  const path = "/v1/keys/repeated";
  const send = (token: string, headers = {}): Promise<number> =>
    put(path, "a", { "idempotency-key": token, ...headers });
  const statuses = [await send("1"), await send("1"), await send("2"), await send("2")];
  expect(statuses).toEqual([201, 201, 204, 204]);
  await fetch(`${url}${path}`, { method: "DELETE" });
  const isNew = { "if-none-match": "*" };
  expect([await send("3", isNew), await send("3", isNew)]).toEqual([201, 201]);
});

test("exactly one of many concurrent writers of a missing key gets 201", async () => {
  for (let round = 0; round < 5; round++) {
    const writers = Array.from({ length: 20 }, (_, writer) =>
      put(`/v1/keys/contested-${round}`, `${writer}`),
    );
    const statuses = await Promise.all(writers);
    expect(statuses.toSorted((left, right) => left - right)).toEqual([
      201,
      ...Array.from({ length: 19 }, () => 204),
    ]);
  }
});

test("permission for SET is sufficient, and no denial is logged", async () => {
  const user = "/v1/users/writer";
  const rules = JSON.stringify({ rules: ["on", ">pw", "~*", "+set", "+kv.once"] });
  expect([await put(user, rules), await put(user, rules)]).toEqual([201, 204]);
  const headers = { authorization: `Basic ${Buffer.from("writer:pw").toString("base64")}` };
  const path = "/v1/keys/written";
  expect([await put(path, "a", headers), await put(path, "b", headers)]).toEqual([201, 204]);
  expect(await put(path, "c", { ...headers, "idempotency-key": "c" })).toBe(204);
  expect(await (await fetch(`${url}${path}`)).text()).toBe("c");
  const body = '{"command": ["ACL", "LOG"]}';
  const log = await fetch(`${url}/v1/command`, { method: "POST", body });
  expect(await log.json()).toEqual({ type: "array", value: [] });
});
