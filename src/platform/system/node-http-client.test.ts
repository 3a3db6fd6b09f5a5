// Tests proxies, private authorities and timeouts. Every request goes to a server of the test.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http, { type RequestListener } from "node:http";
import https from "node:https";
import { type AddressInfo, connect } from "node:net";
import { pipeline } from "node:stream";
import { getCACertificates } from "node:tls";
import { buffer } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { authoritiesOf, proxyOf } from "./http-environment.ts";
import { NodeHttpClient } from "./node-http-client.ts";

const fileOf = (name: string): string =>
  fileURLToPath(new URL(`../../../test/support/certificates/${name}`, import.meta.url));
const KEYS = { key: readFileSync(fileOf("node.key")), cert: readFileSync(fileOf("node.pem")) };
const noWarning = (text: string): void => expect.fail(text);
const CA = authoritiesOf({ AWS_CA_BUNDLE: fileOf("authority.pem") }, noWarning);
const PUT = { method: "PUT", headers: {}, body: Buffer.alloc(300_000, "abcdefg") };
const echo: RequestListener = (incoming, outgoing) =>
  void buffer(incoming).then((body) => outgoing.end(body));

afterEach(() => {
  changeLimits({});
  vi.unstubAllEnvs();
});

/** Selects a proxy with only the given variables. No request is sent. */
function proxyWith(url: string, variables: object, warn = noWarning): Promise<URL | null> {
  for (const name of Object.keys(process.env))
    if (/_proxy$|^NODE_OPTIONS$/i.test(name)) vi.stubEnv(name, undefined);
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
  return proxyOf(new URL(url), warn);
}

async function serve(scheme: string, listener: RequestListener): Promise<[URL, http.Server]> {
  const server = scheme === "https" ? https.createServer(KEYS) : http.createServer();
  await once(server.on("request", listener).listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return [new URL(`${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}/a?b=`), server];
}

test.each([
  ["s3.test", "", true],
  ["localhost:9000", "", false],
  ["bucket.localhost", "", false],
  ["127.0.0.2", "", false],
  ["[::1]", "", false],
  ["s3.test", "*", false],
  ["a.s3.test", "other.test, S3.test", false],
  ["a.s3.test", "*.s3.test", false],
  ["as3.test", ".s3.test", true],
  ["s3.test", "s3.test:443", false],
  ["s3.test", "s3.test:80", true],
  ["s3.test", ".s3.test", false],
  ["a.b.s3.test.", "s3.test", false],
  ["as3.test", "s3.test", true],
  ["a.s3.test:9000", "s3.test:9000", false],
  ["a.s3.test:9000", "s3.test:443", true],
  ["s3.test", "192.0.2.0/24", true],
  ["192.0.2.7", "", false],
  ["10.1.2.3", "", false],
  ["[2001:db8::1]", "", false],
])("%s with NO_PROXY=%s has a proxy: %s", async (host, NO_PROXY, hasProxy) => {
  const environment = { https_proxy: "proxy.test:3128", HTTP_PROXY: "other.test", NO_PROXY };
  for (const each of [environment, { ...environment, NODE_USE_ENV_PROXY: "1" }]) {
    const proxy = await proxyWith(`https://${host}`, each);
    expect(proxy?.origin).toBe(hasProxy ? "http://proxy.test:3128" : undefined);
  }
});

test.each([
  "http://s3.test",
  "https://minio:9000",
  "https://minio.storage.svc",
  "https://minio.storage.svc.cluster.local.",
  "https://s3.corp.internal",
])("%s has a proxy only on request", async (endpoint) => {
  const hostWith = async (variables: object): Promise<string | undefined> => {
    const environment = { HTTP_PROXY: "proxy.test", HTTPS_PROXY: "proxy.test", ...variables };
    return (await proxyWith(endpoint, environment))?.host;
  };
  expect(await hostWith({})).toBeUndefined();
  expect(await hostWith({ NODE_USE_ENV_PROXY: "1" })).toBe("proxy.test");
  expect(await hostWith({ NODE_OPTIONS: "--use-env-proxy" })).toBe("proxy.test");
  expect(await hostWith({ NODE_USE_ENV_PROXY: "1", NO_PROXY: "*" })).toBeUndefined();
});

test("ALL_PROXY selects no proxy", async () => {
  expect(await proxyWith("https://s3.test", { ALL_PROXY: "http://proxy.test" })).toBeNull();
});

test("unusable variables cause warnings without secrets", async () => {
  const warnings: string[] = [];
  const warn = (text: string): void => void warnings.push(text);
  const environment = {
    HTTPS_PROXY: "socks5://a:secret@proxy.test",
    AWS_CA_BUNDLE: fileOf("none"),
  };
  expect(await proxyWith("https://s3.test", environment, warn)).toBeNull();
  expect(authoritiesOf(environment, warn)).toBeUndefined();
  expect(warnings).toEqual([expect.not.stringMatching("secret"), expect.stringMatching("ENOENT")]);
});

test("a bundle adds to the authorities", () => {
  const file = fileOf("authority.pem");
  const expected = [readFileSync(file, "utf8"), ...getCACertificates()];
  expect(authoritiesOf({ AWS_CA_BUNDLE: file }, noWarning)).toEqual(expected);
});

describe.each(["http", "https"])("an %s proxy", (scheme) => {
  test("carries verified TLS in one tunnel, and its refusal is named", async () => {
    const [[url], [proxy, server]] = [await serve("https", echo), await serve(scheme, echo)];
    const tunnels: unknown[] = [];
    server.on("connect", ({ url: target, headers }, socket) => {
      if (headers["proxy-authorization"] === `Basic ${btoa("me:p@ss%")}`) {
        tunnels.push(target);
        socket.write("HTTP/1.1 200 OK\r\n\r\n");
        pipeline(socket, connect(Number(url.port), "127.0.0.1"), socket, () => socket.destroy());
      } else socket.end("HTTP/1.1 407 Denied\r\n\r\n");
    });
    const request = { ...PUT, url };
    await expect(new NodeHttpClient(async () => proxy, CA).send(request)).rejects.toThrow(
      "HTTP 407",
    );
    Object.assign(proxy, { username: "me", password: "p@ss%" });
    const client = new NodeHttpClient(async () => proxy, CA);
    await client.send(request);
    expect((await client.send(request)).body.equals(PUT.body)).toBe(true);
    expect(tunnels).toEqual([url.host]);
    await expect(new NodeHttpClient(async () => proxy).send(request)).rejects.toThrow(
      "certificate",
    );
    // The proxy leads every tunnel to the same server, whose certificate lacks this name.
    const misnamed = { ...PUT, url: new URL(`https://other.localhost:${url.port}`) };
    await expect(client.send(misnamed)).rejects.toThrow("does not match");
  });

  test.each([
    ["HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n", "refused the connection (HTTP 404)"],
    ["HTTP/1.1 204 No Content\r\n\r\n", "204"],
    ["", /no reply|timed out/],
  ])("that answers a tunnel with %j is not taken for the server", async (answer, message) => {
    if (answer === "") changeLimits({ s3IdleMsMax: 300 });
    const [[url], [proxy, server]] = [await serve("https", echo), await serve(scheme, echo)];
    const received = new Promise<Buffer>((resolve) => {
      server.on("connect", (_, socket) => {
        socket.write(answer);
        resolve(buffer(socket));
      });
    });
    const client = new NodeHttpClient(async () => proxy, CA);
    await expect(client.send({ method: "GET", url, headers: {} })).rejects.toThrow(message);
    // The client closes the connection without sending its request.
    expect(await received).toHaveLength(0);
  });

  test("receives a plain request with its whole URL", async () => {
    const [url] = await serve("http", echo);
    const [proxy] = await serve(scheme, (it, reply) => reply.end(`${it.url} ${it.headers.host}`));
    const client = new NodeHttpClient(async () => proxy, CA);
    const { body } = await client.send({ method: "GET", url, headers: {} });
    expect(String(body)).toBe(`${url.href} ${url.host}`);
  });
});

test("a slow upload outlasts the idle timeout, but a silent server does not", async () => {
  changeLimits({ s3IdleMsMax: 1000 });
  const [url] = await serve("https", (incoming, outgoing) => {
    if (incoming.method === "PUT") setTimeout(echo, 2200, incoming, outgoing);
  });
  const client = new NodeHttpClient(async () => null, CA);
  const upload = client.send({ ...PUT, url });
  await expect(client.send({ method: "GET", url, headers: {} })).rejects.toThrow("no reply for 1");
  expect((await upload).body.equals(PUT.body)).toBe(true);
});
