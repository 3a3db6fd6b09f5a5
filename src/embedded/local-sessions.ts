// The in-process sessions of an embedded database: one that calls share, and dedicated ones.
import { DbError } from "../base/errors.ts";
import { isSlow } from "../client/command-keys.ts";
import type { Command, LinkSession } from "../client/link.ts";
import { SessionPool } from "../client/session-pool.ts";
import { holdProcess, releaseProcess } from "../platform/system/process-hold.ts";
import { errorFrom, type ReplyOrError, valueFrom, valueOrThrow } from "../resp/values.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import { LocalClient, OWNER } from "../server/local-client.ts";
import { encodeWord } from "../client/input/words.ts";

export class LocalSessions {
  readonly #server: RespServer;
  readonly #all = new Set<LocalClient>();
  readonly #idle: SessionPool<LocalClient>;
  #shared: LocalClient | null = null;

  constructor(server: RespServer) {
    this.#server = server;
    this.#idle = new SessionPool<LocalClient>(
      server.clock,
      server.scheduler,
      (client) => client.open,
      (client) => this.end(client),
    );
  }

  /** The number of sessions that wait for a reply. */
  get busyCount(): number {
    return [...this.#all].filter((client) => !client.isIdle).length;
  }

  /** Runs one command. A slow one gets a session of its own. */
  async call(command: Command, asBytes: boolean): Promise<ReplyOrError> {
    if (!isSlow(command)) return valueOrThrow((await this.callAll([command], asBytes))[0]!);
    const own = this.dedicated();
    try {
      return valueOrThrow((await own.callAll([command], asBytes))[0]!);
    } finally {
      own.release();
    }
  }

  /** Runs a pipeline on the shared session. */
  callAll(commands: readonly Command[], asBytes: boolean): Promise<ReplyOrError[]> {
    if (this.#shared?.open !== true) this.#shared = this.open();
    return callLocal(this.#shared, commands, asBytes);
  }

  dedicated(): LinkSession {
    const own = this.#idle.acquire() ?? this.open();
    return {
      isLocal: true,
      callAll: (commands, asBytes) => callLocal(own, commands, asBytes),
      release: () => this.#idle.release(own),
      destroy: () => this.end(own),
      leaveNode: () => this.end(own),
    };
  }

  open(): LocalClient {
    const options = { remote: "embedded", isEmbedded: true, user: OWNER } as const;
    const client = new LocalClient(this.#server, options);
    this.#all.add(client);
    return client;
  }

  end(client: LocalClient): void {
    this.#all.delete(client);
    client.close();
  }

  endAll(): void {
    this.#idle.clear();
    for (const client of this.#all) this.end(client);
  }
}

async function callLocal(
  client: LocalClient,
  commands: readonly Command[],
  asBytes: boolean,
): Promise<ReplyOrError[]> {
  const textCommands = commands.map((command) => command.map(encodeWord));
  // Unlike `keepAlive`, this does not create a timer for each call.
  holdProcess();
  try {
    const replies = await client.callAll(textCommands);
    return replies.map((reply) => valueFrom(reply, asBytes));
  } catch (error) {
    if (!(error instanceof DbError) || error.code !== "DISCONNECTED") throw error;
    throw errorFrom(
      "UNCERTAIN the database was closed or stalled before it replied, so the command may or " +
        "may not have run",
      error,
    );
  } finally {
    releaseProcess();
  }
}
