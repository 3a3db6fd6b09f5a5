// The sessions that HTTP's requests run in: shared ones for what neither waits nor changes the
// session, others of their own.
import { limits } from "../base/limits/limits.ts";
import type { Timer } from "../platform/clock.ts";
import { argsOf } from "../resp/argument-words.ts";
import { LocalClient, type LocalClientOptions } from "../server/local-client.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import { type Freshness, LATEST } from "../server/core/session-state.ts";
import { Problem } from "./problem.ts";

/** Who asks; null: nobody has logged in. */
export type User = string | null;

/** A session that many requests use. */
interface Shared {
  readonly client: LocalClient;
  /** Since idle ones were looked for last. */
  wasUsed: boolean;
}

/** Opens sessions with the rights of their users. */
export class Clients {
  readonly #server: RespServer;
  readonly #shared = new Map<string, Shared>();
  #idleTimer: Timer | null = null;

  constructor(server: RespServer) {
    this.#server = server;
  }

  /**
   * For reads, which are not held up by the writes of others. Send nothing that waits or changes
   * the session.
   */
  reader(user: User, database: number, freshness: Freshness = LATEST): LocalClient {
    return this.#find(user, database, "r", freshness);
  }

  /** For writes; the same holds. */
  writer(user: User, database: number): LocalClient {
    return this.#find(user, database, "w", LATEST);
  }

  /** For one request alone, which closes it. */
  own(user: User, database: number, remote: string, freshness: Freshness = LATEST): LocalClient {
    return this.#open(user, database, { remote, user, freshness });
  }

  #open(user: User, database: number, who: LocalClientOptions): LocalClient {
    this.#requireDatabase(user, database);
    const client = new LocalClient(this.#server, who);
    // Without a right to these the commands that follow say so.
    const select = database === 0 ? [] : [["SELECT", String(database)]];
    void client.callAll([["HELLO", "3"], ...select]).catch(() => {
      // The session was closed at once; what is sent next fails for the same reason.
    });
    return client;
  }

  /** What a user would be told instead of the reply to a command; null: he may run it. */
  refusalOf(user: User, words: readonly (string | Uint8Array)[]): string | null {
    const { users } = this.#server;
    const account = user === null ? users.defaultUser : users.find(user);
    // Who is unknown hears of it from his session.
    return account === undefined ? null : users.refusalFor(account, argsOf(words));
  }

  /** A session that may not SELECT would stay in database 0, and so would its commands. */
  #requireDatabase(user: User, database: number): void {
    if (database === 0) return;
    const refusal = this.refusalOf(user, ["SELECT", String(database)]);
    if (refusal !== null) throw Problem.ofReply(refusal);
  }

  #find(user: User, database: number, use: string, freshness: Freshness): LocalClient {
    const { consistency, ageMsMax } = freshness;
    const name = `${use}${database}${consistency}${ageMsMax} ${user ?? ""}`;
    const known = this.#shared.get(name);
    if (known !== undefined) {
      known.wasUsed = true;
      return known.client;
    }
    if (this.#shared.size >= limits.httpSessionsMax) this.#endOne();
    const who = { remote: "http:0", user, freshness, isShared: true };
    const client = this.#open(user, database, who);
    this.#shared.set(name, { client, wasUsed: true });
    // With its user, for one.
    client.onEnd = () => this.#shared.delete(name);
    this.#watch();
    return client;
  }

  /** Makes room: whoever misses the session gets a new one. */
  #endOne(): void {
    for (const { client } of this.#shared.values()) {
      if (!client.isIdle) continue;
      client.close();
      return;
    }
  }

  /** Ends sessions that nobody uses. */
  #watch(): void {
    this.#idleTimer ??= this.#server.scheduler.after(limits.httpSessionIdleMs, () => {
      this.#idleTimer = null;
      for (const shared of [...this.#shared.values()]) {
        if (!shared.wasUsed && shared.client.isIdle) shared.client.close();
        shared.wasUsed = false;
      }
      if (this.#shared.size > 0) this.#watch();
    });
  }

  /** Ends the shared sessions. */
  close(): void {
    this.#idleTimer?.cancel();
    for (const { client } of [...this.#shared.values()]) client.close();
  }
}
