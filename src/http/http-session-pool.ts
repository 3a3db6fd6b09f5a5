// Provides the in-process RESP sessions in which HTTP requests run their commands. Commands that
// neither block nor change session state share sessions. Other commands get a dedicated session.
import { limits } from "../base/limits/limits.ts";
import type { Timer } from "../platform/clock.ts";
import { argsOf } from "../resp/args-builder.ts";
import { LocalClient, type LocalClientOptions } from "../server/local-client.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import {
  type ReadConsistency,
  DEFAULT_READ_CONSISTENCY,
} from "../replica/reads/read-consistency.ts";
import { jsonWriters } from "./json-responses.ts";
import type { JsonFormat } from "./json-writer.ts";
import { Problem } from "./problem.ts";

/** The name of the user that sent a request, or null if the request is not authenticated. */
export type RequestUser = string | null;

/** A session that many requests share. */
interface SharedSession {
  readonly client: LocalClient;
  /** Whether the session was used since the last check for idle sessions. */
  wasUsed: boolean;
}

/** Opens and pools sessions, each with the permissions of its user. */
export class HttpSessionPool {
  readonly #server: RespServer;
  readonly #shared = new Map<string, SharedSession>();
  readonly #isMetered: boolean;
  #idleTimer: Timer | null = null;

  /** @param isMetered Whether the requests count as client traffic. */
  constructor(server: RespServer, isMetered = true) {
    this.#isMetered = isMetered;
    this.#server = server;
  }

  /**
   * Returns a shared session for reads. Reads and writes use separate sessions, so that other
   * requests' writes do not delay a read. Do not send commands that block or change session state.
   */
  reader(
    user: RequestUser,
    database: number,
    freshness: ReadConsistency = DEFAULT_READ_CONSISTENCY,
    format: JsonFormat | null = null,
  ): LocalClient {
    return this.#sharedSession(user, database, "r", freshness, format);
  }

  /**
   * Returns a shared session for writes. Do not send commands that block or change session state.
   */
  writer(user: RequestUser, database: number, format: JsonFormat | null = null): LocalClient {
    return this.#sharedSession(user, database, "w", DEFAULT_READ_CONSISTENCY, format);
  }

  /** Opens a dedicated session for one request. The caller must close it. */
  dedicated(
    user: RequestUser,
    database: number,
    remote: string,
    readConsistency: ReadConsistency = DEFAULT_READ_CONSISTENCY,
    format: JsonFormat | null = null,
  ): LocalClient {
    return this.#open(user, database, format, { remote, user, readConsistency });
  }

  #open(
    user: RequestUser,
    database: number,
    format: JsonFormat | null,
    options: LocalClientOptions,
  ): LocalClient {
    this.#requireDatabase(user, database);
    const encoder = format && jsonWriters[format];
    const client = new LocalClient(this.#server, {
      sharesInput: true,
      protocol: encoder?.protocol ?? 3,
      encoder,
      ...options,
    });
    // The reply is ignored. If the session has closed, the next command fails for the same reason.
    if (database !== 0) client.call("SELECT", String(database)).catch(() => {});
    if (this.#isMetered) client.startMetering();
    return client;
  }

  /**
   * Returns the ACL error that a user would get for a command. Null if the command is allowed or
   * the user does not exist.
   */
  rejectionOf(user: RequestUser, args: readonly (string | Uint8Array)[]): string | null {
    const { users } = this.#server;
    const account = user === null ? users.defaultUser : users.find(user);
    // For an unknown user, the session reports the error.
    return account === undefined ? null : users.permissionErrorFor(account, argsOf(args));
  }

  /** Whether a user may run a command, and may read all keys with it. */
  mayReadAllBy(user: RequestUser, words: readonly string[]): boolean {
    const { users } = this.#server;
    const account = user === null ? users.defaultUser : users.find(user);
    const args = argsOf(words);
    return account?.mayReadAll({ entry: this.#server.findCommand(args)!, args }) === true;
  }

  /**
   * Throws if the user may not run SELECT. The reply of SELECT is ignored, so the commands would
   * otherwise run in database 0.
   */
  #requireDatabase(user: RequestUser, database: number): void {
    if (database === 0) return;
    const rejection = this.rejectionOf(user, ["SELECT", String(database)]);
    if (rejection !== null) throw Problem.ofReply(rejection);
  }

  #sharedSession(
    user: RequestUser,
    database: number,
    use: string,
    readConsistency: ReadConsistency,
    format: JsonFormat | null,
  ): LocalClient {
    const { consistency, ageMsMax } = readConsistency;
    const name = `${format}${use}${database}${consistency}${ageMsMax} ${user ?? ""}`;
    const known = this.#shared.get(name);
    if (known !== undefined) {
      known.wasUsed = true;
      return known.client;
    }
    if (this.#shared.size >= limits.httpSessionsMax) this.#evictOne();
    const options = { remote: "http:0", user, readConsistency, isShared: true };
    const client = this.#open(user, database, format, options);
    this.#shared.set(name, { client, wasUsed: true });
    // A session also ends for other reasons, for example when its user is deleted.
    client.onEnd = () => this.#shared.delete(name);
    this.#scheduleIdleCheck();
    return client;
  }

  /** Closes one idle session, if there is any. A request that needs it later opens another. */
  #evictOne(): void {
    for (const { client } of this.#shared.values()) {
      if (!client.isIdle) continue;
      client.close();
      return;
    }
  }

  /** Periodically closes the sessions that were not used during the last period. */
  #scheduleIdleCheck(): void {
    this.#idleTimer ??= this.#server.scheduler.after(limits.httpSessionIdleMs, () => {
      this.#idleTimer = null;
      for (const shared of [...this.#shared.values()]) {
        if (!shared.wasUsed && shared.client.isIdle) shared.client.close();
        shared.wasUsed = false;
      }
      if (this.#shared.size > 0) this.#scheduleIdleCheck();
    });
  }

  /** Closes the shared sessions. */
  close(): void {
    this.#idleTimer?.cancel();
    for (const { client } of [...this.#shared.values()]) client.close();
  }
}
