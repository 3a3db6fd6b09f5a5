// Tests how clients that read large responses slowly affect other requests.
import { connect, type Socket } from "node:net";
import { afterEach, beforeEach, expect, test } from "vitest";
import { MIB } from "../base/limits/limit.ts";
import { changeLimits } from "../base/limits/limits.ts";
import { basicAuth, HttpTester } from "./testing/http-tester.ts";

/** A value that is larger than the operating system's socket buffers. */
const LARGE = Buffer.alloc(16 * MIB, "x");

let http: HttpTester;
let readers: Socket[] = [];
beforeEach(async () => {
  changeLimits({ httpUnsentBytesMax: 40 * MIB, httpUnsentHardBytesMax: 60 * MIB });
  http = await HttpTester.start();
  await http.request("/v1/keys/long", { method: "PUT", body: LARGE });
  await http.request("/v1/keys/short", { method: "PUT", body: "x" });
  for (const name of ["ann", "bob"]) await http.setUser(name, "on", ">secret", "~*", "+@all");
});
afterEach(async () => {
  for (const reader of readers) reader.destroy();
  readers = [];
  await http.close();
  changeLimits({});
});

/** Requests the large value, reads only the first bytes, and resolves with the status. */
async function requestSlowly(name?: string): Promise<string> {
  const socket = connect(http.port, "127.0.0.1");
  readers.push(socket);
  const login =
    name === undefined ? "" : `Authorization: ${basicAuth(name, "secret").authorization}\r\n`;
  socket.write(`GET /v1/keys/long HTTP/1.1\r\nHost: localhost\r\n${login}\r\n`);
  const begun = new Promise<string>((resolve) => {
    socket.once("data", (bytes) => {
      socket.pause();
      resolve(bytes.toString("latin1", 9, 12));
    });
  });
  return http.runUntil(begun);
}

async function statusOf(path: string, init: RequestInit = {}): Promise<number> {
  const answer = await http.request(path, init);
  await answer.arrayBuffer();
  return answer.status;
}

test("rejects only large responses, first for clients with an unread one", async () => {
  expect([await requestSlowly(), await requestSlowly()]).toEqual(["200", "200"]);
  expect(await requestSlowly()).toBe("503");
  const short = ["/livez", "/readyz", "/metrics", "/v1/keys/short"];
  const statuses = await Promise.all(short.map((path) => statusOf(path)));
  expect(statuses).toEqual(short.map(() => 200));
  expect(await requestSlowly("ann")).toBe("200");
  expect(await requestSlowly("bob")).toBe("503");
  expect(await statusOf("/v1/keys/short", { headers: basicAuth("bob", "secret") })).toBe(200);
  for (const reader of readers) reader.destroy();
  await expect.poll(() => statusOf("/v1/keys/long")).toBe(200);
});

test("always sends the result of a write", async () => {
  await requestSlowly();
  await requestSlowly();
  const post = (command: readonly string[]): Promise<number> =>
    statusOf("/v1/command", { method: "POST", body: JSON.stringify({ command }) });
  expect(await post(["GET", "long"])).toBe(503);
  expect(await post(["GETDEL", "long"])).toBe(200);
});
