// Tests keys that cannot be written in a URL path, because clients remove `.` and `..` segments.
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const HTTP_PORT_DISTANCE = 2_000;

const lab = new Lab();
let server: KvorumServer;
let url = "";

beforeAll(async () => {
  server = await KvorumServer.start(lab, { fsync: "no", http: true });
  url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}/v1/keys/`;
});
afterAll(() => lab.close());

test.each([".", "..", "a/../b", "", "a b+c&d=e#f?", "ключ"])(
  "%j can be passed in the query string",
  async (key) => {
    for (const query of [`key=${encodeURIComponent(key)}`, String(new URLSearchParams({ key }))]) {
      const path = `${url}?db=0&${query}`;
      expect((await fetch(path, { method: "PUT", body: "1" })).status).toBe(201);
      expect(await server.with((connection) => connection.send("GET", key))).toBe('"1"');
      await fetch(path, { method: "PATCH", body: '{"increment": 1}' });
      expect(await (await fetch(path)).text()).toBe("2");
      expect((await fetch(path, { method: "DELETE" })).status).toBe(204);
    }
  },
);

test.each(["PUT", "PATCH", "DELETE"])("%s without a key changes nothing", async (method) => {
  await fetch(`${url}?key=`, { method: "PUT", body: "1" });
  for (const name of ["", ".", "a/..", "%2e"]) {
    const answer = await fetch(`${url}${name}`, {
      method,
      ...(method === "DELETE" ? {} : { body: '{"increment": 1}' }),
    });
    const { detail } = (await answer.json()) as { detail: string };
    expect([answer.status, detail]).toEqual([400, expect.stringContaining("/v1/keys/?key=")]);
  }
  expect(await (await fetch(`${url}?key=`)).text()).toBe("1");
});

test("encoded slashes preserve dot segments within a key", async () => {
  await fetch(`${url}${encodeURIComponent("x/../y")}`, { method: "PUT", body: "1" });
  expect(await server.with((connection) => connection.send("GET", "x/../y"))).toBe('"1"');
});

test("a request with a key in both the path and the query changes neither", async () => {
  await fetch(`${url}first?key=second`, { method: "PUT", body: "1" });
  expect(await server.with((connection) => connection.send("EXISTS", "first", "second"))).toBe(
    ":0",
  );
});
