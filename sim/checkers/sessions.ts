// Checks the session guarantees of each connection: its commands take effect in the order sent, it
// reads its own writes, and its reads are monotonic. Each value is a stamp that identifies its
// write.
import {
  byInvocation,
  printOperation,
  type Finding,
  type CheckResult,
  type Operation,
  tookEffect,
} from "./history.ts";

/** The content of a value, which identifies the write that stored it. */
export interface Stamp {
  /** The connection that wrote the value. */
  readonly client: number;
  /**
   * The sequence number of the write. It is positive and increases in the order in which the
   * connection sends its writes, across all keys.
   */
  readonly count: number;
}

/** A SET of one of the connection's stamps, or a GET. Keys are never deleted and do not expire. */
export type SessionAction =
  | { readonly kind: "write"; readonly count: number }
  | { readonly kind: "read" };

/** An operation of a connection, which may have others in flight. A read's reply is a stamp. */
export type SessionOperation = Operation<SessionAction, Stamp>;

/** Encodes a stamp as a value. */
export function printStamp({ client, count }: Stamp): string {
  return `${client}:${count}`;
}

/** Parses the output of {@link printStamp}. Returns null for any other text. */
export function parseStamp(text: string): Stamp | null {
  const parts = /^(\d+):(\d+)$/.exec(text);
  return parts === null ? null : { client: Number(parts[1]), count: Number(parts[2]) };
}

/**
 * Checks each connection separately. Operations with the same invocation time were sent in the
 * order of the history.
 *
 * @remarks O(n log n).
 */
export function checkSessions(history: readonly SessionOperation[]): CheckResult {
  const writes = new Writes(history);
  const sessions = new Map<number, Session>();
  const findings: Finding[] = [];
  for (const one of byInvocation(history)) {
    let session = sessions.get(one.client);
    if (session === undefined) sessions.set(one.client, (session = new Session(writes)));
    const rule = session.step(one);
    if (rule !== null) findings.push({ rule, text: printOperation(one, describe) });
  }
  return { checkedCount: history.length, findings, undecided: [] };
}

function describe(action: SessionAction, keys: readonly string[]): string {
  const words = [action.kind, ...keys];
  return (action.kind === "write" ? [...words, String(action.count)] : words).join(" ");
}

/** An index of all writes in the history. */
class Writes {
  readonly #byStamp = new Map<string, SessionOperation>();
  /**
   * For each client and key, the sequence numbers of the acknowledged writes, in ascending order.
   */
  readonly #acknowledged = new Map<string, number[]>();

  constructor(history: readonly SessionOperation[]) {
    for (const one of byInvocation(history)) {
      if (one.action.kind !== "write") continue;
      this.#byStamp.set(printStamp({ client: one.client, count: one.action.count }), one);
      if (!tookEffect(one.outcome)) continue;
      const clientAndKey = `${one.client} ${one.keys[0]}`;
      const counts = this.#acknowledged.get(clientAndKey) ?? [];
      this.#acknowledged.set(clientAndKey, counts);
      counts.push(one.action.count);
    }
  }

  /** Whether the stamp belongs to a write that the read could have seen. */
  isPossible(read: SessionOperation, stamp: Stamp): boolean {
    const write = this.#byStamp.get(printStamp(stamp));
    return (
      write !== undefined &&
      write.outcome !== "failed" &&
      write.keys[0] === read.keys[0] &&
      write.invokedAt <= read.returnedAt
    );
  }

  /**
   * Returns the sequence number of the client's last acknowledged write to the key, up to `count`.
   * Returns 0 if there is none.
   */
  latest(client: number, key: string, count: number): number {
    const counts = this.#acknowledged.get(`${client} ${key}`) ?? [];
    return counts.findLast((one) => one <= count) ?? 0;
  }
}

/** What a session has observed of one key. */
interface KnownKey {
  /** The latest value of the key that the session has observed or written. */
  current: Stamp | null;
  /** For each client, the highest sequence number that the key is known to have had. */
  readonly newest: Map<number, number>;
}

class Session {
  readonly #writes: Writes;
  readonly #keys = new Map<string, KnownKey>();
  /** For each client, the highest sequence number that this session has read from any key. */
  readonly #newest = new Map<number, number>();
  /** The sequence number of the last write that this session has sent. */
  #sentCount = 0;

  constructor(writes: Writes) {
    this.#writes = writes;
  }

  /** Processes the next operation in the order sent. Returns the rule that it violates, or null. */
  step(one: SessionOperation): string | null {
    const known = this.#key(one.keys[0] ?? "");
    if (one.action.kind === "read") return one.outcome === "ok" ? this.#read(one, known) : null;
    this.#sentCount = one.action.count;
    if (tookEffect(one.outcome)) setCurrent(known, { client: one.client, count: one.action.count });
    return null;
  }

  #read(one: SessionOperation, known: KnownKey): string | null {
    const stamp = one.reply;
    if (stamp === null) return known.current === null ? null : "value lost";
    if (!this.#writes.isPossible(one, stamp)) return "value never written";
    const { client, count } = stamp;
    if (client === one.client && count > this.#sentCount) return "later write seen";
    const isCurrent = known.current?.client === client && known.current.count === count;
    if (!isCurrent && count <= (known.newest.get(client) ?? 0)) {
      return known.current?.client === one.client ? "own write not seen" : "non-monotonic read";
    }
    const seenCount = this.#newest.get(client) ?? 0;
    const latest = this.#writes.latest(client, one.keys[0] ?? "", seenCount);
    if (latest > count) return "writes out of order";
    this.#newest.set(client, Math.max(count, seenCount));
    setCurrent(known, stamp);
    return null;
  }

  #key(key: string): KnownKey {
    let known = this.#keys.get(key);
    if (known === undefined) {
      known = { current: null, newest: new Map() };
      this.#keys.set(key, known);
    }
    return known;
  }
}

function setCurrent(known: KnownKey, stamp: Stamp): void {
  known.current = stamp;
  known.newest.set(stamp.client, Math.max(stamp.count, known.newest.get(stamp.client) ?? 0));
}
