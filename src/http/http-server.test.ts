// Tests TLS, authentication and shutdown of the HTTP server. The endpoints are tested against a
// complete node in test/http.
import { readFileSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { request } from "node:https";
import type { SecureContextOptions, TLSSocket } from "node:tls";
import { afterEach, describe, expect, test } from "vitest";
import { changeLimits } from "../base/limits/limits.ts";
import { ClientPause } from "../server/features/pause/feature.ts";
import type { HttpCredentials } from "./http-port.ts";
import { basicAuth, HttpTester, type HttpTesterOptions } from "./testing/http-tester.ts";

const directory = new URL("../../test/support/certificates/", import.meta.url);

function pem(name: string): Buffer {
  return readFileSync(new URL(name, directory));
}

function certificate(name: string): SecureContextOptions {
  return { cert: pem(`${name}.pem`), key: pem(`${name}.key`), ca: pem("authority.pem") };
}

/** TLS credentials that a test can replace. */
class Credentials implements HttpCredentials {
  options: SecureContextOptions = certificate("node");
  #onChange: (options: SecureContextOptions) => void = () => {};

  subscribe(onChange: (options: SecureContextOptions) => void): () => void {
    this.#onChange = onChange;
    return () => {};
  }

  replace(name: string): void {
    this.options = certificate(name);
    this.#onChange(this.options);
  }
}

let open: HttpTester | null = null;
afterEach(async () => {
  await open?.close();
  open = null;
  changeLimits({});
});

async function start(given: HttpTesterOptions = {}): Promise<HttpTester> {
  open = await HttpTester.start(given);
  return open;
}

/** Resolves with the status and the server certificate's common name, or with the error code. */
async function serverCertificateName(
  port: number,
  client: SecureContextOptions = {},
): Promise<string> {
  return new Promise((resolve) => {
    const options = { port, path: "/livez", ca: pem("authority.pem"), agent: false, ...client };
    const asked = request({ host: "127.0.0.1", ...options }, (response) => {
      const { subject } = (response.socket as TLSSocket).getPeerCertificate();
      resolve(`${response.statusCode} ${String(subject.CN)}`);
      response.resume();
    });
    asked.on("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    asked.end();
  });
}

describe("TLS", () => {
  test("serves a renewed certificate immediately", async () => {
    const credentials = new Credentials();
    const { port } = await start({ credentials });
    expect(await serverCertificateName(port)).toBe("200 node");
    credentials.replace("renewed");
    expect(await serverCertificateName(port)).toBe("200 renewed");
  });

  test("requires a trusted client certificate with mutual TLS", async () => {
    const { port } = await start({ credentials: new Credentials(), isMutual: true });
    expect(await serverCertificateName(port, certificate("renewed"))).toBe("200 node");
    expect(await serverCertificateName(port, certificate("stranger"))).not.toContain("200");
    expect(await serverCertificateName(port)).not.toContain("200");
  });
});

test.each([
  ["127.0.0.1:8379", 200],
  ["127.0.0.10:8379", 200],
  ["127.0.0.1.example", 421],
  ["localhost:example", 421],
])("without a password, the host %s gets status %i", async (host, status) => {
  const { port } = await start();
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const options = { host: "127.0.0.1", port, path: "/livez", headers: { host }, agent: false };
    get(options, resolve).on("error", reject);
  });
  expect(response.resume().statusCode).toBe(status);
});

describe("authentication", () => {
  test("is required for endpoints but not for probes", async () => {
    const { port } = await start({ password: "secret" });
    const statuses = ["/livez", "/v1/settings", "/v1/keys/k"].map(async (path) => {
      return (await fetch(`http://127.0.0.1:${port}${path}`)).status;
    });
    expect(await Promise.all(statuses)).toEqual([200, 401, 401]);
  });

  test("accepts a token and its cookie until logout", async () => {
    const tester = await start({ password: "secret" });
    const url = `http://127.0.0.1:${tester.port}/v1/login`;
    const body = JSON.stringify({ password: "secret" });
    const login = await tester.runUntil(fetch(url, { method: "POST", body }));
    const { token } = (await login.json()) as { token: string };
    const cookie = login.headers.get("set-cookie")!;
    expect(cookie).toMatch(/; Path=\/; HttpOnly; SameSite=Strict$/);
    const forms: Record<string, string>[] = [
      { authorization: `Bearer ${token}` },
      { cookie: cookie.split(";")[0]! },
    ];
    const userOf = async (headers: Record<string, string>): Promise<unknown> => {
      const answer = await fetch(url, { headers });
      return answer.ok ? ((await answer.json()) as { user: string | null }).user : answer.status;
    };
    expect(await Promise.all(forms.map(userOf))).toEqual(["default", "default"]);
    await tester.runUntil(fetch(url, { method: "DELETE", headers: forms[0]! }));
    expect(await Promise.all(forms.map(userOf))).toEqual([401, null]);
    // The base64url decoder skips invalid characters, so this signature has the same bytes.
    const respelled = token.replace(/[^.]+$/, "!$&");
    expect(await userOf({ authorization: `Bearer ${respelled}` })).toBe(401);
  });

  test("keeps a token valid until other logouts exceed the limit", async () => {
    changeLimits({ revokedLoginsMax: 40 });
    const tester = await start({ password: "secret" });
    const url = `http://127.0.0.1:${tester.port}/v1/login`;
    const logIn = async (): Promise<RequestInit> => {
      const body = JSON.stringify({ password: "secret" });
      const login = await tester.runUntil(fetch(url, { method: "POST", body }));
      const { token } = (await login.json()) as { token: string };
      // Advance the clock, so that the next token expires later.
      tester.tester.advance(10);
      return { headers: { authorization: `Bearer ${token}` } };
    };
    const logOut = (login: RequestInit): Promise<Response> =>
      tester.runUntil(fetch(url, { ...login, method: "DELETE" }));
    const isOpen = async (login: RequestInit): Promise<boolean> => (await fetch(url, login)).ok;
    const ours = await logIn();
    const first = await logIn();
    await logOut(first);
    for (let logouts = 1; logouts < 40; logouts++) await logOut(await logIn());
    expect([await isOpen(ours), await isOpen(first)]).toEqual([true, false]);
    await logOut(await logIn());
    expect([await isOpen(ours), await isOpen(first)]).toEqual([false, false]);
    expect(await isOpen(await logIn())).toBe(true);
  });
});

test("a paused write is dropped if its client disconnects", async () => {
  const tester = await start();
  const { replies } = tester.tester.server;
  const pause = tester.tester.server.get(ClientPause);
  const held = (): number => {
    replies.flush();
    return pause.blockedCount;
  };
  pause.begin(true, 60_000);
  const stop = new AbortController();
  const put = (name: string, signal: AbortSignal | null): Promise<Response> =>
    fetch(`http://127.0.0.1:${tester.port}/v1/keys/${name}`, { method: "PUT", body: "1", signal });
  const left = put("left", stop.signal);
  const stayed = put("stayed", null);
  await expect.poll(held).toBe(2);
  stop.abort();
  await expect(left).rejects.toThrow("aborted");
  await expect.poll(held).toBe(1);
  pause.end();
  replies.flush();
  expect((await tester.runUntil(stayed)).status).toBe(201);
  const found = ["left", "stayed"].map((name) => tester.request(`/v1/keys/${name}`));
  expect((await Promise.all(found)).map(({ status }) => status)).toEqual([404, 200]);
});

test("/readyz returns 503 during shutdown", async () => {
  const { port } = await start();
  const ask = async (): Promise<number> => (await fetch(`http://127.0.0.1:${port}/readyz`)).status;
  expect(await ask()).toBe(200);
  open!.http.announceShutdown();
  expect(await ask()).toBe(503);
});

test("a snapshot request waits for a snapshot that is already running", async () => {
  const http = await start();
  const { node } = http.tester;
  node.snapshotNow = { ...node.snapshotNow, running: true, isRequested: true };
  const answer = http.request("/v1/cluster/snapshot", { method: "POST" });
  await expect.poll(() => node.openSnapshots.length).toBe(1);
  node.openSnapshots[0]!.resolve();
  expect(await (await answer).json()).toMatchObject({ done: true });
});

test("a NOPERM response names the missing permission", async () => {
  const http = await start();
  const { tester } = http;
  await tester.replyOf(tester.connect(), "ACL SETUSER default -slowlog");
  const problem: unknown = await (await http.request("/v1/slowlog")).json();
  expect(problem).toMatchObject({ code: "NOPERM", user: "default", right: "slowlog|get" });
});

test("a login gets 429 while too many failed logins from its address are pending", async () => {
  changeLimits({ loginGuessesMax: 1 });
  const http = await start({ password: "right" });
  // The clock does not advance, so the first failed login stays pending.
  const answers = ["a", "b"].map((password) => {
    return http.request("/v1/login", { method: "POST", body: JSON.stringify({ password }) });
  });
  expect(await (await Promise.race(answers)).json()).toMatchObject({
    status: 429,
    code: "TOO_MANY",
    detail: expect.stringContaining("authentication"),
  });
  http.msPerIteration = 10;
  const statuses = (await Promise.all(answers)).map(({ status }) => status);
  expect(statuses.toSorted((left, right) => left - right)).toEqual([401, 429]);
});

test.each([
  ["+info", 200],
  ["+cluster|info", 200],
  ["+get", 403],
])("a user with only %s gets status %i for the charts", async (rule, status) => {
  const http = await start();
  await http.setUser("ann", "on", ">pw", rule);
  const response = await http.request("/v1/charts", { headers: basicAuth("ann", "pw") });
  expect(response.status).toBe(status);
});

test.each([false, true])(
  "other hosts get only the probes until there is a password (unprotected: %s)",
  async (isUnprotected) => {
    const http = await start();
    const { node } = http.tester;
    node.identity = { ...node.identity, loopbackOnly: false, isUnprotected };
    const statusOf = async (address: string, path: string, init?: RequestInit): Promise<number> => {
      http.pretendClientAt(address);
      const response = await http.request(path, init);
      await response.text();
      return response.status;
    };
    for (const path of ["/", "/metrics", "/v1/cluster/join", "/v1/keys/a", "/get/a"]) {
      expect([path, await statusOf("10.0.0.2", path)]).toEqual([path, 403]);
    }
    expect(await statusOf("10.0.0.2", "/livez")).toBe(200);
    expect(await statusOf("::ffff:127.0.0.1", "/v1/cluster/join")).toBe(200);

    expect(http.tester.connect().ask("CONFIG SET requirepass a")).toBe("+OK");
    expect(await statusOf("10.0.0.2", "/v1/cluster/join")).toBe(401);
    const headers = basicAuth("default", "a");
    expect(await statusOf("10.0.0.2", "/v1/cluster/join", { headers })).toBe(200);
  },
);

describe("without a password for the default user", () => {
  test("the cookie of a disabled user leads to the login page", async () => {
    const http = await start();
    await http.setUser("ann", "on", ">pw", "+ping");
    const body = JSON.stringify({ user: "ann", password: "pw" });
    const login = await http.request("/v1/login", { method: "POST", body });
    const headers = { cookie: login.headers.get("set-cookie")!.split(";")[0]! };
    expect((await http.request("/v1/users", { headers })).status).toBe(403);
    await http.setUser("ann", "off");
    expect((await http.request("/v1/users", { headers })).status).toBe(401);
    const identity = await http.request("/v1/login", { headers });
    expect(await identity.json()).toMatchObject({ user: null, mustLogIn: true });
  });

  test.each([
    [{ "x-forwarded-for": "127.0.0.1, 192.0.2.1" }, 403],
    [{ "x-real-ip": "192.0.2.1" }, 403],
    [{ forwarded: 'proto=http;For="[2001:db8::1]:80"' }, 403],
    [{ "x-forwarded-for": "::1, ::ffff:127.0.0.1", forwarded: 'for="[::1]:80"' }, 200],
  ])("a request that a proxy marks with %j gets status %i", async (headers, status) => {
    const http = await start();
    expect((await http.request("/v1/users", { headers })).status).toBe(status);
    expect((await http.request("/livez", { headers })).status).toBe(200);
  });
});
