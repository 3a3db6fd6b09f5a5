// The entry point of `kvorum/testing`: an in-memory server for the Redis clients of a test suite.
/// <reference types="node" preserve="true" />
/// <reference lib="esnext.disposable" preserve="true" />
import { InProcessServer } from "./in-process-server.ts";
import { requireNoSurplus } from "../../client/input/argument-limits.ts";

/** Options of {@link startTestServer}. */
export interface TestServerOptions {
  /** The port to listen on. Default: a free port. */
  readonly port?: number;
  /** The password that clients must authenticate with. It is part of `url`. Default: none. */
  readonly password?: string;
}

/**
 * An in-memory server in this process. It does not keep the process alive, and fake timers do not
 * affect it. Its methods run in the order of their calls, and fail with the code `CLOSED` after
 * `close`. See docs/guides/testing.md.
 */
export interface TestServer extends AsyncDisposable {
  /** The address for Redis clients, such as `redis://127.0.0.1:41327`. */
  readonly url: string;
  /** The address on which the server listens, which is `127.0.0.1`. */
  readonly host: string;
  /** The port on which the server listens. */
  readonly port: number;
  /**
   * Removes all keys, search indexes, scripts, functions, users and idempotency tokens, restores
   * all settings and statistics, and returns the clock to the real time. Connections stay open and
   * keep their state, except for those of the removed users.
   */
  reset(this: void): Promise<void>;
  /**
   * Moves the server's clock forward by `ms` milliseconds, from where it keeps running. Commands
   * that have already arrived run first. When it resolves, expired keys have been removed, and
   * blocked commands whose timeouts have passed have been answered.
   *
   * @throws DbError `BAD_CALL` if `ms` is negative or not a number, or the year would exceed 9999.
   */
  advance(this: void, ms: number): Promise<void>;
  /** Closes all client connections abruptly. Clients can reconnect at once. */
  dropConnections(this: void): Promise<void>;
  /** Drops all connections, and restarts the server with the same port, data and clock. */
  restart(this: void): Promise<void>;
  /** Drops all connections, closes the port, and discards the data. It may be called again. */
  close(this: void): Promise<void>;
}

/**
 * Starts an in-memory server for tests, and resolves when it accepts Redis clients.
 *
 * @example
 * await using server = await startTestServer();
 * const redis = new Redis(server.url);
 * @throws DbError `BAD_CALL` for an unknown option, or `BAD_OPTION` for an invalid one. It also
 *   fails if the given port is in use.
 */
export async function startTestServer(options: TestServerOptions = {}): Promise<TestServer> {
  requireNoSurplus("startTestServer", 1, ...arguments);
  return InProcessServer.start(options);
}
