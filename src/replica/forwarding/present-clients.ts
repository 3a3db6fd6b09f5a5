// Which clients of this start of the node may still write: shards forget what they remember of the
// others. See docs/internals/retried-writes.md.
import type { ReplyTarget } from "../reply-target.ts";

/**
 * So long after a client has left, nothing of it waits at this node: whatever found no leader, or
 * no answer, was given up before.
 */
const LEAVING_MS_MAX = 20_000;

/** A client that has left, with the operations that it did not wait for. */
export type LeavingClient = Pick<ReplyTarget, "sessionId" | "openOperations">;

/** Neighbouring identities, both ends included. */
export type IdentityRun = readonly [first: number, last: number];

export class PresentClients {
  /** In the order they came, which is that of their identities but for a new life. */
  readonly #present = new Set<number>();
  readonly #leaving = new Map<LeavingClient, number>();
  #newest = 0;

  come(identity: number): void {
    this.#present.add(identity);
    this.#newest = identity;
  }

  /** Its connection is closed. What it has sent goes on. */
  leave(client: LeavingClient, nowMs: number): void {
    if (client.openOperations === 0) this.#present.delete(client.sessionId);
    else this.#leaving.set(client, nowMs);
  }

  /** Looks whose last operation is over. */
  settle(nowMs: number, isOnItsWay: (identity: number) => boolean): void {
    for (const [client, sinceMs] of this.#leaving) {
      const { sessionId, openOperations } = client;
      const isLate = nowMs - sinceMs > LEAVING_MS_MAX && !isOnItsWay(sessionId);
      if (openOperations !== 0 && !isLate) continue;
      this.#leaving.delete(client);
      this.#present.delete(sessionId);
    }
  }

  has(identity: number): boolean {
    return this.#present.has(identity);
  }

  /**
   * For identities of clients that are gone: all others around them that are gone, too, so that
   * they are few runs. Those of one life of a node end where its range does.
   *
   * @param gone Ascending.
   * @param rangeOf The identities that clients of the same life may have.
   */
  runsAround(
    gone: readonly number[],
    rangeOf: (identity: number) => IdentityRun,
  ): readonly IdentityRun[] {
    const present = Float64Array.from(this.#present).toSorted();
    const runs: IdentityRun[] = [];
    let next = 0;
    for (const identity of gone) {
      if (identity <= (runs.at(-1)?.[1] ?? 0)) continue;
      while (next < present.length && present[next]! < identity) next++;
      const [first, last] = rangeOf(identity);
      const newest = this.#newest >= first && this.#newest <= last ? this.#newest : last;
      const before = next === 0 ? 0 : present[next - 1]! + 1;
      const after = next === present.length ? newest : present[next]! - 1;
      runs.push([Math.max(first, before), Math.min(newest, after)]);
    }
    return runs;
  }
}
