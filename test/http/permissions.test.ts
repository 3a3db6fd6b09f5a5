// Checks that users have the same permissions over HTTP as over RESP.
import { afterAll, beforeAll, expect, test } from "vitest";
import { callApi } from "../../src/cli/http-client.ts";
import { withAddress } from "../../src/client/resp-client.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const HTTP_PORT_DISTANCE = 2_000;

const lab = new Lab();
let url = "";

beforeAll(async () => {
  const server = await KvorumServer.start(lab, { fsync: "no", http: true });
  url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}`;
  const rules = ["on", ">pencil", "~cart:*", "+@read", "+@write", "-select"];
  await fetch(`${url}/v1/users/ada`, { method: "PUT", body: JSON.stringify({ rules }) });
});
afterAll(() => lab.close());

async function statusOf(method: string, path: string, login: string, body?: string) {
  const authorization = `Basic ${Buffer.from(login).toString("base64")}`;
  const init = { method, headers: { authorization }, ...(body === undefined ? {} : { body }) };
  return (await fetch(`${url}${path}`, init)).status;
}

const transaction = JSON.stringify({
  commands: [
    ["SET", "cart:1", "x"],
    ["SET", "other", "x"],
  ],
});

test.each([
  ["the user's own keys", "PUT", "/v1/keys/cart:1", "book", 201],
  ["other keys", "PUT", "/v1/keys/other", "book", 403],
  ["reading other keys", "GET", "/v1/keys/other", undefined, 403],
  ["another database", "PUT", "/v1/keys/cart:1?db=1", "book", 403],
  ["one forbidden key among others", "POST", "/v1/transaction", transaction, 403],
  ["admin commands", "GET", "/v1/settings", undefined, 403],
  ["other users", "GET", "/v1/users", undefined, 403],
  ["server metrics", "GET", "/metrics", undefined, 403],
  ["cluster operations", "POST", "/v1/cluster/snapshot", undefined, 403],
  ["a dry run of an operation", "POST", "/v1/cluster/transfer?dryRun=true", undefined, 403],
])("%s: %s %s", async (_, method, path, body, status) => {
  expect(await statusOf(method, path, "ada:pencil", body)).toBe(status);
});

test("a key listing includes only the keys that the user may access", async () => {
  for (const key of ["cart:2", "other"]) await fetch(`${url}/v1/keys/${key}`, { method: "PUT" });
  const headers = { authorization: `Basic ${Buffer.from("ada:pencil").toString("base64")}` };
  const answer = await fetch(`${url}/v1/keys?match=*[2r]`, { headers });
  expect(await answer.json()).toEqual({
    keys: [{ key: "cart:2", type: "string", ttl: null }],
    cursor: null,
  });
});

test("a wrong password or a deleted user gets 401", async () => {
  expect(await statusOf("GET", "/v1/keys/cart:1", "ada:pen")).toBe(401);
  expect(await statusOf("GET", "/v1/keys/cart:1", "ada:pencil")).toBe(200);
  await fetch(`${url}/v1/users/ada`, { method: "DELETE" });
  expect(await statusOf("GET", "/v1/keys/cart:1", "ada:pencil")).toBe(401);
});

test("a session token survives ACL edits, but not a new password or deletion", async () => {
  const change = async (method: string, ...rules: string[]): Promise<Response> =>
    fetch(`${url}/v1/users/eve`, {
      method,
      ...(rules.length === 0 ? {} : { body: JSON.stringify({ rules }) }),
    });
  const logIn = async (password: string): Promise<() => Promise<number>> => {
    const body = JSON.stringify({ user: "eve", password });
    const answer = await fetch(`${url}/v1/login`, { method: "POST", body });
    const { token } = (await answer.json()) as { token: string };
    const headers = { authorization: `Bearer ${token}` };
    return async () => (await fetch(`${url}/v1/login`, { headers })).status;
  };
  const rules = ["on", ">first", "~*", "+@all"];
  await change("PUT", ...rules);
  const first = await logIn("first");
  await change("PUT", "-flushall");
  expect(await first()).toBe(200);
  await change("PUT", "resetpass", ">second");
  expect(await first()).toBe(401);
  const second = await logIn("second");
  await change("DELETE");
  expect(await second()).toBe(401);
  await change("PUT", "on", ">third", "~*", "+@all");
  expect(await second()).toBe(401);
});

async function addUser(name: string, ...rules: string[]): Promise<void> {
  const path = `${url}/v1/users/${encodeURIComponent(name)}`;
  const body = JSON.stringify({ rules: ["on", ">pw", "~*", ...rules] });
  expect((await fetch(path, { method: "PUT", body })).ok).toBe(true);
}

test("without permission for a transaction, none of its commands run", async () => {
  await addUser("half", "+@all", "-multi");
  await addUser("tokenless", "+@all", "-kv.once");
  const valueOf = async (): Promise<string> => (await fetch(`${url}/v1/keys/kept`)).text();
  await fetch(`${url}/v1/keys/kept`, { method: "PUT", body: "old" });
  expect(await statusOf("PUT", "/v1/keys/kept?type=list", "half:pw", '["new"]')).toBe(403);
  expect(await valueOf()).toBe("old");
  const headers = {
    authorization: `Basic ${Buffer.from("tokenless:pw").toString("base64")}`,
    "idempotency-key": "k",
  };
  const init = { method: "PATCH", headers, body: '{"append": "er", "ttl": 60}' };
  expect((await fetch(`${url}/v1/keys/kept`, init)).status).toBe(403);
  expect(await valueOf()).toBe("old");
  // The rejection must not leave a transaction open for the next request.
  expect(await statusOf("PUT", "/v1/keys/kept", "tokenless:pw", "newer")).toBe(204);
  expect(await valueOf()).toBe("newer");
});

test("non-ASCII user names are not confused with each other", async () => {
  await addUser("jürgen", "+@all");
  await addUser("jÃ¼rgen", "-@all");
  expect(await statusOf("PUT", "/v1/keys/his", "jürgen:pw", "x")).toBe(201);
  expect(await statusOf("GET", "/v1/keys/his", "jÃ¼rgen:pw")).toBe(403);
  const headers = { authorization: `Basic ${Buffer.from("jürgen:pw").toString("base64")}` };
  const who = await fetch(`${url}/v1/login`, { headers });
  expect(await who.json()).toMatchObject({ user: "jürgen" });
});

test("a client that names a user without its password is not the default user", async () => {
  const { port } = new URL(url);
  const address = { host: "127.0.0.1", port: Number(port), user: "ada", password: "", tls: null };
  await expect(callApi(address, "GET", "/v1/users")).rejects.toMatchObject({ code: "WRONGPASS" });
  const resp = { ...address, port: address.port - HTTP_PORT_DISTANCE };
  await expect(withAddress(resp, (client) => client.call("PING"))).rejects.toThrow("WRONGPASS");
});
