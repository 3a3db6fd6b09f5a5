// Implements `maxmemory-clients`: limits the total size of client buffers, and evicts the largest
// clients when it is exceeded.
import { tunable } from "../../config/parameter.ts";
import { type ParsedValue, readInteger, readMemory, UNBOUNDED } from "../../config/values.ts";
import type { Feature, FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";

/** A limit in bytes or as a percentage of `maxmemory`. If both are 0, there is no limit. */
interface ClientMemoryLimit {
  readonly bytes: number;
  readonly percent: number;
}

const NO_CLIENT_LIMIT: ClientMemoryLimit = { bytes: 0, percent: 0 };

/** The limit is checked whenever buffers have grown by the limit divided by this number. */
const GROWTH_DIVISOR = 16;

/**
 * Returns a client's memory use: input, unsent replies, queued commands and the state of features.
 */
function bufferBytesOf(session: Session): number {
  const { connection, queryBufferBytes, server, state } = session;
  const queuedBytes = (state.transaction?.operations.length ?? 0) + (state.watched?.bytes ?? 0);
  const ownBytes = queryBufferBytes + connection.bufferedBytes + queuedBytes;
  return server.parts.all.reduce((sum, part) => sum + (part.bytesOf?.(session) ?? 0), ownBytes);
}

/** Tracks and enforces the total memory use of a server's clients. */
class ClientMemory implements FeaturePart {
  /** The number of clients evicted since startup or the last reset of statistics. */
  evictedClients = 0;
  limit: ClientMemoryLimit = NO_CLIENT_LIMIT;
  readonly #server: RespServer;
  #grownBytes = 0;
  #isCheckScheduled = false;

  constructor(server: RespServer) {
    this.#server = server;
  }

  /** The total size of all client buffers. Takes O(clients) time. */
  get bytes(): number {
    let bytes = 0;
    for (const session of this.#server.sessions.values()) bytes += bufferBytesOf(session);
    return bytes;
  }

  /** The effective limit in bytes, or 0 if there is none. */
  get bytesMax(): number {
    const { node } = this.#server;
    const { bytes, percent } = this.limit;
    return percent > 0 ? Math.floor((node.settings.maxMemoryBytes * percent) / 100) : bytes;
  }

  setLimit(limit: ClientMemoryLimit): void {
    this.limit = limit;
    this.#server.parts.setEnabled(this, limit.bytes > 0 || limit.percent > 0);
    this.#checkSoon();
  }

  resetStats(): void {
    this.evictedClients = 0;
  }

  onSecond(): void {
    this.#check();
  }

  onBuffersGrew(bytes: number): void {
    const { bytesMax } = this;
    if (bytesMax === 0) return;
    this.#grownBytes += bytes;
    if (this.#grownBytes > bytesMax / GROWTH_DIVISOR) this.#checkSoon();
  }

  /** Schedules a check for a time when no client is being served. */
  #checkSoon(): void {
    if (this.#isCheckScheduled) return;
    this.#isCheckScheduled = true;
    this.#server.scheduler.soon(() => {
      this.#isCheckScheduled = false;
      this.#check();
    });
  }

  /** Closes the largest clients until the total is within the limit. */
  #check(): void {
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
      session.closeFor("client memory limit");
    }
  }

  #biggestFirst(): Session[] {
    const sessions = [...this.#server.sessions.values()].filter(({ state }) => !state.noEvict);
    return sessions.toSorted((left, right) => bufferBytesOf(right) - bufferBytesOf(left));
  }
}

/** Parses a size, or a percentage of `maxmemory` such as `5%`. */
function readClientLimit(text: string): ParsedValue<ClientMemoryLimit> {
  if (!text.endsWith("%")) {
    const bytes = readMemory(text, 0, UNBOUNDED);
    return "error" in bytes ? bytes : { value: { ...NO_CLIENT_LIMIT, bytes: bytes.value } };
  }
  const percent = readInteger(text.slice(0, -1), 0, 100);
  if ("error" in percent) return { error: "argument must be a memory or percent value" };
  return { value: { ...NO_CLIENT_LIMIT, percent: percent.value } };
}

const parameter = tunable({
  name: "maxmemory-clients",
  value: "bytes|percent",
  defaultValue: "0",
  summary:
    "Memory limit for the buffers of all clients, in bytes or as a percentage of maxmemory; 0 " +
    "means no limit.",
  get: (server) => {
    const { bytes, percent } = server.get(ClientMemory).limit;
    return percent > 0 ? `${percent}%` : String(bytes);
  },
  read: readClientLimit,
  set: (server, value) => server.get(ClientMemory).setLimit(value),
});

export const clientMemoryFeature: Feature = {
  parts: [ClientMemory],
  parameters: [parameter],
  infoAfter: {
    evicted_keys: (server) => [["evicted_clients", server.get(ClientMemory).evictedClients]],
  },
};
