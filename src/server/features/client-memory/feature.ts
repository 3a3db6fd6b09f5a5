// `maxmemory-clients`: what the buffers of all clients take together, and who goes when it is too
// much.
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";

/** A limit in bytes, or in per cent of `maxmemory`; both 0: none. */
export interface ClientMemoryLimit {
  readonly bytes: number;
  readonly percent: number;
}

/** Buffers may grow as they like. */
export const NO_CLIENT_LIMIT: ClientMemoryLimit = { bytes: 0, percent: 0 };

/** Growth of buffers by this part of the limit is worth a look. */
const GROWTH_PART = 16;

/** Bytes that a client takes: input, queued commands, watched keys, channels, unsent replies. */
export function bufferBytesOf({ connection, queryBufferBytes, state }: Session): number {
  const queuedBytes = (state.transaction?.operations.length ?? 0) + (state.watched?.bytes ?? 0);
  const { subscriber } = state;
  return queryBufferBytes + connection.bufferedBytes + queuedBytes + (subscriber?.bytes ?? 0);
}

/** Buffers of all clients of a server. */
export class ClientMemory {
  /** Clients closed to make room, since start. */
  evictedClients = 0;
  readonly #server: RespServer;
  #grownBytes = 0;
  #isWanted = false;

  constructor(server: RespServer) {
    this.#server = server;
  }

  /** Bytes in the buffers of all clients. O(clients). */
  get bytes(): number {
    let bytes = 0;
    for (const session of this.#server.sessions.values()) bytes += bufferBytesOf(session);
    return bytes;
  }

  /** Bytes that the buffers may take; 0: no limit. */
  get bytesMax(): number {
    const { node, options } = this.#server;
    const { bytes, percent } = options.clientMemory;
    return percent > 0 ? Math.floor((node.settings.maxMemoryBytes * percent) / 100) : bytes;
  }

  /** A client's buffer has grown. */
  grew(bytes: number): void {
    const { bytesMax } = this;
    if (bytesMax === 0) return;
    this.#grownBytes += bytes;
    if (this.#grownBytes > bytesMax / GROWTH_PART) this.wantCheck();
  }

  /** Looks at all clients soon, when none of them is being served. */
  wantCheck(): void {
    if (this.#isWanted) return;
    this.#isWanted = true;
    this.#server.scheduler.soon(() => {
      this.#isWanted = false;
      this.check();
    });
  }

  /** Closes clients, the biggest first, until what is left is within the limit. */
  check(): void {
    const { bytesMax } = this;
    this.#grownBytes = 0;
    if (bytesMax === 0) return;
    let { bytes } = this;
    if (bytes <= bytesMax) return;
    for (const session of this.#biggestFirst()) {
      const sessionBytes = bufferBytesOf(session);
      if (bytes <= bytesMax || sessionBytes === 0) return;
      bytes -= sessionBytes;
      this.evictedClients++;
      this.#server.reportClosed(session, "client memory limit");
      session.destroy();
    }
  }

  #biggestFirst(): Session[] {
    const sessions = [...this.#server.sessions.values()].filter(({ state }) => !state.noEvict);
    return sessions.toSorted((left, right) => bufferBytesOf(right) - bufferBytesOf(left));
  }
}
