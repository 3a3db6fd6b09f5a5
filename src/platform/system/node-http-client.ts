// Implements `HttpClient`, directly or through a proxy, with a timeout and a size limit. Unlike
// `fetch`, it does not copy the request body.
import http, { type ClientRequest } from "node:http";
import https, { type RequestOptions } from "node:https";
import { isIP } from "node:net";
import { unescape } from "node:querystring";
import { createSecureContext, type SecureContext } from "node:tls";
import { codeOf, DbError } from "../../base/errors.ts";
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import type { Timer } from "../clock.ts";
import type { HttpClient, HttpReply, HttpRequest } from "../http-client.ts";
import { hostOf } from "./http-environment.ts";
import { nodeScheduler } from "./node-scheduler.ts";

/** The sent data of one request that is assumed to wait in network buffers. */
const S3_BUFFERED_BYTES_MAX = 4 * 1024 * 1024;
/** A body is written in pieces, because progress within one write is not visible. */
const PIECE_BYTES = 64 * 1024;
/** The settings of the global agents. Those are not used, because they may have another proxy. */
const POOL = { keepAlive: true, timeout: 5000 };

interface Trust {
  readonly ca?: string[];
  readonly secureContext?: SecureContext;
}

/** How one origin is reached. */
interface Route {
  readonly proxy: URL | null;
  readonly agent: http.Agent;
}

export class NodeHttpClient implements HttpClient {
  readonly #proxyOf: (url: URL) => Promise<URL | null>;
  readonly #trust: Trust;
  readonly #routes = new Map<string, Promise<Route>>();

  /** @param ca The certificates to trust instead of the runtime's. */
  constructor(proxyOf: (url: URL) => Promise<URL | null>, ca?: string[]) {
    this.#proxyOf = proxyOf;
    // Without a shared context, each connection would parse all certificates again.
    this.#trust = ca === undefined ? {} : { ca, secureContext: createSecureContext({ ca }) };
  }

  async send({ method, url, headers, body }: HttpRequest): Promise<HttpReply> {
    const route = this.#routes.get(url.origin) ?? this.#newRoute(url);
    this.#routes.set(url.origin, route);
    const { proxy, agent } = await route;
    const all = { ...headers, ...(body && { "content-length": `${body.length}` }) };
    const options = { method, agent, ...this.#trust };
    // A request without TLS goes to the proxy itself, because many allow tunnels only to port 443.
    const request =
      proxy !== null && url.protocol === "http:"
        ? askProxy(proxy, { ...options, path: url.href }, { ...all, host: url.host })
        : moduleFor(url).request(url, { ...options, headers: all });
    // The agent would present the proxy's refusal as a reply of the server, such as "not found".
    request.on("proxyConnect", ({ statusCode }: { statusCode: number }) => {
      if (statusCode === 200) return;
      request.destroy(new Error(`the proxy refused the connection (HTTP ${statusCode})`));
    });
    const peer = proxy === null ? url.origin : `${url.origin} through the proxy ${proxy.origin}`;
    return exchange(request, body ?? new Uint8Array(0), peer);
  }

  async #newRoute(url: URL): Promise<Route> {
    const proxy = await this.#proxyOf(url);
    if (proxy === null || url.protocol === "http:")
      return { proxy, agent: new (moduleFor(proxy ?? url).Agent)(POOL) };
    const { HttpsProxyAgent } = await import("https-proxy-agent");
    const headers = authorizationOf(proxy);
    const agent = new HttpsProxyAgent(proxy.origin, { ...POOL, ...this.#trust, headers });
    // Opening a tunnel may take longer than an unused connection is kept.
    agent.connectOpts.timeout = limits.s3IdleMsMax;
    return { proxy, agent };
  }
}

function askProxy(proxy: URL, options: RequestOptions, own: HttpRequest["headers"]): ClientRequest {
  const [headers, servername] = [{ ...own, ...authorizationOf(proxy) }, serverNameOf(proxy)];
  return moduleFor(proxy).request(proxy.origin, { ...options, headers, servername });
}

function moduleFor(url: URL): typeof http | typeof https {
  return url.protocol === "https:" ? https : http;
}

/** TLS does not allow an address as the server's name. */
function serverNameOf(url: URL): string {
  return isIP(hostOf(url)) === 0 ? hostOf(url) : "";
}

function authorizationOf({ username, password }: URL): Record<string, string> {
  if (username + password === "") return {};
  const encoded = Buffer.from(unescape(`${username}:${password}`)).toString("base64");
  return { "proxy-authorization": `Basic ${encoded}` };
}

function exchange(request: ClientRequest, body: Uint8Array, peer: string): Promise<HttpReply> {
  let timer: Timer | undefined;
  let isSettled = false;
  return new Promise<HttpReply>((resolve, reject) => {
    const fail = (error: DbError): void => {
      request.destroy();
      reject(error);
    };
    const giveUp = (why: string): void => fail(new DbError("S3_UNAVAILABLE", `${peer}: ${why}`));
    const onError = (error: Error): void => giveUp(error.message || String(codeOf(error)));
    const restartTimer = (writtenBytes: number): void => {
      // Written data may still be in the buffers of the kernel or a proxy, which drain invisibly.
      const buffered = Math.min(writtenBytes, S3_BUFFERED_BYTES_MAX);
      const waitMs = limits.s3IdleMsMax + (1000 * buffered) / limits.s3DrainBytesMin;
      const expire = (): void => giveUp(`no reply for ${Math.ceil(waitMs / 1000)} s`);
      timer?.cancel();
      timer = nodeScheduler.after(waitMs, expire);
    };
    const writeFrom = (at: number): void => {
      if (isSettled) return;
      restartTimer(at);
      const end = at + PIECE_BYTES;
      if (end >= body.length) request.end(body.subarray(at));
      // After a failed write, the request emits an error or the server's early reply.
      else request.write(body.subarray(at, end), (error) => error ?? writeFrom(end));
    };
    request.on("error", onError);
    request.on("response", (response) => {
      const chunks: Buffer[] = [];
      let bytes = 0;
      restartTimer(0);
      response.on("error", onError);
      response.on("data", (chunk: Buffer) => {
        restartTimer(0);
        chunks.push(chunk);
        bytes += chunk.length;
        if (bytes <= limits.s3ReplyBytesMax) return;
        const most = limitText(limits.s3ReplyBytesMax);
        fail(new DbError("S3_REFUSED", `${peer} sent a reply of more than ${most}`));
      });
      response.on("end", () => {
        // A server may reject a request before it has received all of the body.
        if (!request.writableFinished) request.destroy();
        const headers = Object.fromEntries(
          Object.entries(response.headers).map(([name, value]) => [name, String(value)]),
        );
        resolve({ status: response.statusCode!, headers, body: Buffer.concat(chunks) });
      });
    });
    writeFrom(0);
  }).finally(() => {
    isSettled = true;
    timer?.cancel();
  });
}
