// The listening sockets of the HTTP port, which stay open from the beginning of startup to the end
// of shutdown. While no endpoints are attached, the port answers health probes itself.
import { lookup } from "node:dns/promises";
import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
  STATUS_CODES,
} from "node:http";
import { createServer as createTlsServer, type Server as TlsServer } from "node:https";
import type { Duplex } from "node:stream";
import type { SecureContextOptions } from "node:tls";
import { codeOf } from "../base/errors.ts";
import { eventHeaders, isEventSource, problemEvent } from "./event-streams.ts";
import { apiHeaders } from "./guard.ts";
import { Problem } from "./problem.ts";
import { isUpstashUrl, upstashFailure } from "./upstash/errors.ts";

const HEADER_BYTES_MAX = 64 * 1024;
/** The time limit for receiving a whole request, in milliseconds. */
const REQUEST_MS_MAX = 60_000;
const HEADERS_MS_MAX = 10_000;
const UNREAD_MS_MAX = 60_000;
const IDLE_MS_MAX = 75_000;

/** Problems for the errors of Node's HTTP parser. Any other error is reported as `ERR`. */
const PARSER_PROBLEMS: ReadonlyMap<unknown, readonly [code: string, detail: string]> = new Map([
  ["ERR_HTTP_REQUEST_TIMEOUT", ["TOO_SLOW", "the request did not arrive in time"]],
  ["HPE_CHUNK_EXTENSIONS_OVERFLOW", ["TOO_LARGE", "the chunk extensions are too long"]],
  ["HPE_HEADER_OVERFLOW", ["HEADERS_TOO_LARGE", "the headers are too large: the limit is 64 KiB"]],
  ["HPE_INVALID_METHOD", ["ERR", "unknown HTTP method; see /openapi.json"]],
]);

/** A TLS certificate and key that can be replaced at run time. */
export interface HttpCredentials {
  readonly options: SecureContextOptions;
  subscribe(onChange: (options: SecureContextOptions) => void): () => void;
}

/** Options of {@link HttpPort.open}. */
export interface HttpPortOptions {
  readonly bind: readonly string[];
  /** Whether `::` accepts only IPv6. */
  readonly ipv6Only?: boolean;
  /** With 0, the operating system chooses a free port. */
  readonly port: number;
  /** Null if TLS is disabled. */
  readonly credentials: HttpCredentials | null;
  /** Whether clients must present a certificate (mutual TLS). */
  readonly isMutual: boolean;
  /** Describes the startup progress, or the shutdown, in a few words. */
  readonly progress: () => string;
  /** Keeps a server's connections from using up the last file descriptors of the process. */
  readonly spareDescriptors: (server: Server) => void;
}

/** An open HTTP port. Call {@link serve} to attach the endpoints. */
export class HttpPort {
  readonly #options: HttpPortOptions;
  readonly #servers: Server[] = [];
  /** A count, because the discarded tables of a set keep finished responses in memory. */
  #pendingResponses = 0;
  /** Null while only probes are answered. */
  #endpoints: RequestListener | null = null;
  #onIdle: () => void = () => {};
  /** Takes the requests that wait for the endpoints. Null if requests do not wait. */
  #hold: RequestListener | null = null;
  readonly #held: Parameters<RequestListener>[] = [];

  private constructor(options: HttpPortOptions) {
    this.#options = options;
  }

  /**
   * Listens on all bind addresses.
   * @throws The system error, such as `EADDRINUSE`.
   */
  static async open(options: HttpPortOptions): Promise<HttpPort> {
    const httpPort = new HttpPort(options);
    for (const host of options.bind) await httpPort.#listen(host);
    return httpPort;
  }

  /** The port number in use. */
  get port(): number {
    const address = this.firstServer.address();
    return typeof address === "object" && address !== null ? address.port : 0;
  }

  /** The server of the first address, for code that needs a Node.js server object. */
  get firstServer(): Server {
    return this.#servers[0]!;
  }

  /**
   * Makes requests wait for {@link serve}, instead of telling them that the node is starting. Call
   * it when the node is ready. Resolves when the first request waits.
   */
  holdRequests(): Promise<void> {
    return new Promise((resolve) => {
      this.#hold = (request, reply) => {
        this.#held.push([request, reply]);
        resolve();
      };
    });
  }

  /** Routes all further requests to `endpoints`, including those on open connections. */
  serve(endpoints: RequestListener, connectionsMax: number): void {
    this.#endpoints = endpoints;
    for (const server of this.#servers) server.maxConnections = connectionsMax;
    for (const [request, reply] of this.#held.splice(0)) {
      if (!request.socket.destroyed) this.#dispatch(request, reply);
    }
  }

  /** Detaches the endpoints, and resolves when their responses in progress are complete. */
  release(): Promise<void> {
    this.#endpoints = null;
    this.#hold = null;
    return new Promise((resolve) => {
      this.#onIdle = resolve;
      if (this.#pendingResponses === 0) resolve();
    });
  }

  /** Stops listening and closes all connections immediately. */
  close(): void {
    for (const server of this.#servers) server.close();
    this.closeConnections();
  }

  /** Closes all connections but keeps listening. */
  closeConnections(): void {
    for (const server of this.#servers) server.closeAllConnections();
  }

  async #listen(host: string): Promise<void> {
    const port = this.#servers.length === 0 ? this.#options.port : this.port;
    // Browsers may use either address of localhost. Only the first one is required, because the
    // host may have no IPv6.
    const found = host === "localhost" ? await lookup(host, { all: true }) : [{ address: host }];
    for (const [at, { address }] of found.entries()) {
      const server = this.#makeServer();
      try {
        const ipv6Only = this.#options.ipv6Only === true && address === "::";
        await listening(server, address, at === 0 ? port : this.port, ipv6Only);
        this.#servers.push(server);
      } catch (error) {
        if (at === 0) throw error;
      }
    }
  }

  #makeServer(): Server {
    const { credentials, isMutual, spareDescriptors } = this.#options;
    const limits = {
      maxHeaderSize: HEADER_BYTES_MAX,
      headersTimeout: HEADERS_MS_MAX,
      requestTimeout: REQUEST_MS_MAX,
      keepAliveTimeout: IDLE_MS_MAX,
    };
    const onRequest: RequestListener = (request, reply) => this.#dispatch(request, reply);
    const server =
      credentials === null
        ? createServer(limits, onRequest)
        : createTlsServer({ ...limits, ...credentials.options, requestCert: isMutual }, onRequest);
    if (credentials !== null) {
      const unsubscribe = credentials.subscribe((options) =>
        (server as TlsServer).setSecureContext(options),
      );
      server.once("close", unsubscribe);
    }
    server.on("clientError", (error, socket) => this.#rejectMalformed(error, socket));
    // Respond even if the client has closed its sending side. This Node.js option is undocumented.
    Object.assign(server, { httpAllowHalfOpen: true });
    // Disconnect a client that reads nothing of its response for `UNREAD_MS_MAX`.
    server.setTimeout(UNREAD_MS_MAX, (socket) => {
      if (socket.writableLength > 0) socket.destroy();
    });
    spareDescriptors(server);
    return server;
  }

  #dispatch(request: IncomingMessage, reply: ServerResponse): void {
    if (this.#endpoints === null) {
      if (this.#hold === null) this.#serveProbe(request, reply);
      else this.#hold(request, reply);
      return;
    }
    this.#pendingResponses++;
    reply.once("close", () => {
      if (--this.#pendingResponses === 0) this.#onIdle();
    });
    this.#endpoints(request, reply);
  }

  /** Responds to input that Node.js could not parse as a request, and closes the connection. */
  #rejectMalformed(error: Error, socket: Duplex): void {
    // Node.js's own handler also finds the socket's current response in this undocumented field.
    const current = Reflect.get(socket, "_httpMessage") as ServerResponse | null | undefined;
    const hasBegun = current?.headersSent === true;
    if (!socket.writable || hasBegun || codeOf(error) === "ECONNRESET") {
      socket.destroy();
      return;
    }
    const [code, detail] = PARSER_PROBLEMS.get(codeOf(error)) ?? ["ERR", error.message];
    const problem = new Problem(code, detail);
    const body = JSON.stringify(problem);
    const headers = {
      ...apiHeaders,
      connection: "close",
      "content-type": "application/problem+json",
      "content-length": Buffer.byteLength(body),
    };
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    const statusLine = `HTTP/1.1 ${problem.status} ${STATUS_CODES[problem.status]}\r\n`;
    // Destroy the socket, because it is no longer read and a close by the client would go
    // unnoticed.
    socket.end(`${statusLine}${lines.join("")}\r\n${body}`, () => socket.destroy());
  }

  #serveProbe(request: IncomingMessage, reply: ServerResponse): void {
    const path = (request.url ?? "").replace(/\?.*/, "");
    const status = path === "/livez" ? "ok" : this.#options.progress();
    const isProbe = path === "/livez" || path === "/readyz";
    const body = isProbe
      ? { status }
      : new Problem("LOADING", `this node is not serving requests at the moment: ${status}`);
    if (body instanceof Problem && isEventSource(request)) {
      reply.writeHead(200, { ...apiHeaders, ...eventHeaders }).end(problemEvent(body));
      return;
    }
    const isUpstash = body instanceof Problem && isUpstashUrl(path);
    const type =
      isProbe || isUpstash ? "application/json; charset=utf-8" : "application/problem+json";
    const code = path === "/livez" ? 200 : 503;
    const later = code === 503 ? { "retry-after": "1" } : {};
    reply.writeHead(code, { ...apiHeaders, ...later, "content-type": type });
    reply.end(isUpstash ? upstashFailure(body).body : JSON.stringify(body));
  }
}

function listening(server: Server, host: string, port: number, ipv6Only: boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen({ host, port, ipv6Only, exclusive: true }, () => {
      server.off("error", reject);
      resolve();
    });
  });
}
