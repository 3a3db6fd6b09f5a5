// Runs the HTTP API on a server whose clock, database and node are controlled by the test.
import { setImmediate as turn } from "node:timers/promises";
import type { ClusterNode } from "../../cluster/cluster-node.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { NodeNetwork } from "../../platform/system/node-network.ts";
import { AccessControl } from "../../server/features/acl/access-control.ts";
import { ServerTester } from "../../server/testing/server-tester.ts";
import { type HttpCredentials, HttpPort } from "../http-port.ts";
import { HttpServer } from "../http-server.ts";

/** A stub. Only admin operations on nodes use it, and no test here gets that far. */
const CLUSTER = {} as ClusterNode;

/** Options of {@link HttpTester.start}. By default, there is no password and no TLS. */
export interface HttpTesterOptions {
  readonly password?: string;
  readonly credentials?: HttpCredentials;
  readonly isMutual?: boolean;
}

/** An HTTP server on a free local port, with helpers that drive it. */
export class HttpTester {
  readonly tester: ServerTester;
  readonly http: HttpServer;
  readonly port: number;
  readonly #httpPort: HttpPort;
  /** How far the clock advances in each iteration of {@link runUntil}. */
  msPerIteration = 0;

  private constructor(tester: ServerTester, http: HttpServer, httpPort: HttpPort) {
    this.tester = tester;
    this.http = http;
    this.port = httpPort.port;
    this.#httpPort = httpPort;
  }

  static async start(given: HttpTesterOptions = {}): Promise<HttpTester> {
    const { password = "", credentials = null, isMutual = false } = given;
    const tester = await ServerTester.start({ password });
    tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
    const port = await HttpPort.open({
      bind: ["127.0.0.1"],
      port: 0,
      credentials,
      isMutual,
      progress: () => "reading the log",
      spareDescriptors: () => {},
    });
    const http = await HttpServer.open({
      metricsOpen: false,
      server: tester.server,
      cluster: CLUSTER,
      network: new NodeNetwork(),
      port,
      pages: "/nowhere",
      sources: new Map(),
      report: () => {},
    });
    return new HttpTester(tester, http, port);
  }

  /** Makes the server see the connection of the next request as coming from this address. */
  pretendClientAt(address: string): void {
    this.#httpPort.firstServer.prependOnceListener("request", ({ socket }) => {
      Object.defineProperty(socket, "remoteAddress", { value: address, configurable: true });
    });
  }

  /** Creates or updates a user, like ACL SETUSER. */
  async setUser(name: string, ...rules: readonly string[]): Promise<void> {
    await this.runUntil(this.tester.server.get(AccessControl).setUser(name, rules));
  }

  /** Sends a request, and runs the server until the response starts. */
  async request(path: string, init: RequestInit = {}): Promise<Response> {
    return this.runUntil(fetch(`http://127.0.0.1:${this.port}${path}`, init));
  }

  /** Runs the server until a promise settles. */
  async runUntil<T>(awaited: Promise<T>): Promise<T> {
    const wait = { isSettled: false };
    const end = (): void => {
      wait.isSettled = true;
    };
    awaited.then(end, end);
    while (!wait.isSettled) {
      while (this.tester.backend.open.length > 0) this.tester.answer();
      this.tester.advance(this.msPerIteration);
      await turn();
    }
    return awaited;
  }

  async close(): Promise<void> {
    await this.runUntil(this.http.close(0));
    this.#httpPort.close();
  }
}

/** Returns the header for Basic authentication. */
export function basicAuth(user: string, password: string): { authorization: string } {
  return { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString("base64")}` };
}
