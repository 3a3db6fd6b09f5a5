// Merges the changes of all shards into one total order for one reader. A change is delivered only
// when no other shard can still produce an earlier one. See docs/internals/change-feed.md.
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { sleep } from "../../platform/clock.ts";
import { tryAgainError } from "../backup/cut.ts";
import type { ShardPlan } from "../rebalance/shard-plan.ts";
import type { ChangeFilter } from "./feed-types.ts";
import {
  type SelectedChanges,
  type SelectedChange,
  readSelectedChanges,
} from "./selected-changes.ts";
import {
  amongShards,
  comparePositions,
  compareInShard,
  inShard,
  later,
  END_POSITION,
  type FeedPosition,
  type ShardPosition,
  startOf,
} from "./position.ts";
import type { ApplyWaiters } from "../apply-waiters.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { HybridClock } from "../../replica/hybrid-clock.ts";
import type { LocalShards } from "../local-shards.ts";
import type { ChangeFeed } from "./change-feed.ts";

/** The delay before retrying a shard whose changes no node can provide at the moment. */
const RETRY_MS = 50;
/** The longest wait for a shard that is blocking the merge, before the request is repeated. */
const URGENT_MS = 500;

/**
 * A reader's memory budget, as a number of full-size replies. With more shards than this, the
 * replies are smaller.
 */
const FULL_SIZE_REPLIES = 4;

/** The changes that have been fetched from one shard, and the state of the requests to it. */
interface ShardInput {
  readonly shard: number;
  /** Latest first, so that the next change can be popped. */
  changes: SelectedChange[];
  /** All changes up to this position have been fetched. */
  until: ShardPosition;
  /**
   * If the shard was removed from the cluster, a time after which it has no changes. Otherwise
   * null.
   */
  endedMs: number | null;
  /**
   * The two kinds of request that can be in flight: `isPolling` is a long poll for new changes,
   * and `isFetching` is a request that is blocking the merge.
   */
  isPolling: boolean;
  isFetching: boolean;
  state: "new" | "answers" | "silent";
}

/** The dependencies of {@link MergedChanges}. */
export interface MergedChangesDeps {
  readonly environment: NodeEnvironment;
  readonly hlc: HybridClock;
  readonly shards: LocalShards;
  readonly applyWaiters: ApplyWaiters;
  readonly changeFeed: ChangeFeed;
}

export class MergedChanges {
  /** All changes up to this position have been delivered. */
  position: FeedPosition;
  /** Whether some changes after `position` are no longer retained. */
  isTooOld = false;
  readonly #deps: MergedChangesDeps;
  readonly #filter: ChangeFilter;
  readonly #inputs = new Map<number, ShardInput>();
  #plan: ShardPlan | null = null;
  #wake: () => void = () => {};
  /** How long the merge has waited for a shard without making progress. */
  #stalledMs = 0;

  constructor(deps: MergedChangesDeps, filter: ChangeFilter, position: FeedPosition) {
    this.#deps = deps;
    this.#filter = filter;
    this.position = position;
  }

  /** Whether every shard has confirmed that the changes after `position` are available. */
  get isConfirmed(): boolean {
    return (
      this.#plan !== null && [...this.#inputs.values()].every(({ state }) => state === "answers")
    );
  }

  /** The approximate size of the changes that were fetched but not delivered yet. */
  get bytes(): number {
    let bytes = 0;
    for (const { changes } of this.#inputs.values()) bytes += changes[0]?.bytes.length ?? 0;
    return bytes;
  }

  /**
   * Passes the deliverable changes to `visit` in order, until it returns false or `end` is reached.
   */
  deliver(end: FeedPosition | null, visit: (change: SelectedChange) => boolean): void {
    const known = this.#fetchedUntil();
    const safe = end !== null && comparePositions(end, known) < 0 ? end : known;
    const inputs = [...this.#inputs.values()].filter(({ changes }) => changes.length > 0);
    for (;;) {
      let [first, from]: [SelectedChange | null, ShardInput | null] = [null, null];
      for (const input of inputs) {
        const change = input.changes.at(-1);
        if (change && comparePositions(change, first ?? safe) <= 0) [first, from] = [change, input];
      }
      if (first === null) break;
      from!.changes.pop();
      invariant(
        comparePositions(first, this.position) > 0,
        "changes are delivered in order, and only once",
      );
      this.#moveTo(first);
      if (!visit(first)) return;
    }
    if (comparePositions(safe, this.position) > 0 && this.isConfirmed) this.#moveTo(safe);
  }

  #moveTo({ timeMs, shard, count }: FeedPosition): void {
    this.position = { timeMs, shard, count };
    this.#stalledMs = 0;
  }

  /** Returns the position up to which the changes of all shards have been fetched. */
  #fetchedUntil(): FeedPosition {
    this.#followPlan();
    // A shard that the local placement plan does not list yet can only have changes after the
    // system shard's last applied timestamp, so the merge must not pass that.
    let known = startOf(this.#deps.shards.system.replica.state.hlcMs + 1);
    for (const { shard, until, endedMs } of this.#inputs.values()) {
      const own = amongShards(until.timeMs > (endedMs ?? Infinity) ? END_POSITION : until, shard);
      if (comparePositions(own, known) < 0) known = own;
    }
    return known;
  }

  #followPlan(): void {
    const { plan } = this.#deps.changeFeed;
    if (plan === this.#plan) return;
    this.#plan = plan;
    const all = new Map<number, number | null>(
      injectedBugs.feedSkipsRemovedShard ? [] : plan.ended,
    );
    for (const { id } of plan.shards) all.set(id, null);
    for (const shard of this.#inputs.keys()) if (!all.has(shard)) this.#inputs.delete(shard);
    for (const [shard, endedMs] of all) {
      const until = inShard(this.position, shard);
      const idle = { changes: [], isPolling: false, isFetching: false, state: "new" as const };
      const input = this.#inputs.get(shard) ?? { shard, until, endedMs, ...idle };
      // Shard 0 stands for shards with any number, from which the reader has not fetched anything.
      if (shard === 0) input.until = { timeMs: this.position.timeMs, count: 0 };
      input.endedMs = endedMs;
      if (input.until.timeMs > (endedMs ?? Infinity)) input.state = "answers";
      this.#inputs.set(shard, input);
    }
  }

  /**
   * Requests more changes. Resolves when a reply arrives, or after at most `waitMs`.
   *
   * @param end The position up to which the reader needs all changes, if there is one.
   * @throws DbError `REFUSED` with `TRYAGAIN` after `feedStallMsMax` without progress.
   */
  async fill(end: FeedPosition | null, waitMs: number): Promise<void> {
    const { environment, shards, applyWaiters, changeFeed } = this.#deps;
    this.#followPlan();
    const inputs = [...this.#inputs.values()];
    const newest = inputs.flatMap(({ changes }): FeedPosition[] => changes.slice(0, 1));
    const needed = end ?? newest.toSorted(comparePositions).at(-1) ?? null;
    for (const input of inputs) this.#requestIfNeeded(input, needed);
    const { state } = shards.system.replica;
    const awaitsPlan = needed !== null && comparePositions(startOf(state.hlcMs + 1), needed) < 0;
    if (awaitsPlan) changeFeed.advanceShard(SYSTEM_SHARD, needed.timeMs);
    const isBlocked = needed !== null || !this.isConfirmed;
    const [startMs, hlcMs] = [environment.clock.monotonicMs(), state.hlcMs];
    const hasUpdate = (): boolean =>
      changeFeed.plan !== this.#plan || (awaitsPlan && shards.system.replica.state.hlcMs > hlcMs);
    const waiting = applyWaiters.wait(hasUpdate, isBlocked ? Math.min(waitMs, URGENT_MS) : waitMs);
    this.#wake = waiting.end;
    await waiting.done;
    this.#stalledMs = isBlocked ? this.#stalledMs + environment.clock.monotonicMs() - startMs : 0;
    if (this.#stalledMs <= limits.feedStallMsMax) return;
    this.#stalledMs = 0;
    throw tryAgainError("a shard has no leader, or this node cannot reach its leader");
  }

  /** Makes a pending `fill` return. */
  wake(): void {
    this.#wake();
  }

  /**
   * Commits a no-op in each shard that has been idle for a while, so that the position stays
   * recent.
   */
  advanceIdleShards(): void {
    const { hlc, changeFeed } = this.#deps;
    const timeMs = hlc.next() - limits.feedIdleRefreshMs;
    for (const { shard, endedMs } of this.#inputs.values()) {
      if (endedMs === null) changeFeed.advanceShard(shard, timeMs);
    }
  }

  #requestIfNeeded(input: ShardInput, needed: FeedPosition | null): void {
    const { shard, endedMs, changes, state } = input;
    if (changes.length > 0 || input.until.timeMs > (endedMs ?? Infinity) || input.isFetching)
      return;
    const until = needed && inShard(needed, shard);
    const lacks = until !== null && compareInShard(input.until, until) < 0;
    if (lacks && endedMs === null) this.#deps.changeFeed.advanceShard(shard, until.timeMs);
    if (state !== "answers") this.#send(input, "isFetching", null, 0);
    else if (lacks) this.#send(input, "isFetching", until, URGENT_MS);
    else if (needed === null && !input.isPolling) {
      this.#send(input, "isPolling", null, limits.feedIdleRefreshMs / 2);
    }
  }

  #send(
    input: ShardInput,
    flag: "isFetching" | "isPolling",
    until: ShardPosition | null,
    ms: number,
  ): void {
    const { environment, changeFeed } = this.#deps;
    const { shard, until: after } = input;
    const bytesMax = Math.ceil(
      limits.feedFetchBytes / Math.max(1, this.#inputs.size / FULL_SIZE_REPLIES),
    );
    const query = { shard, after, filter: this.#filter, until, waitMs: Math.ceil(ms), bytesMax };
    const fetchChanges = async (): Promise<void> => {
      // Shard 0 stands for removed shards that the plan no longer lists. No node has their changes,
      // so there is no need to wait for nodes that are down.
      const reply =
        shard === 0 ? "tooOld" : await changeFeed.sources.changes(query, input.endedMs !== null);
      if (typeof reply !== "string") this.#addFetched(input, reply);
      // Ignore the failure if the other request to this shard has made progress in the meantime.
      else if (input.until === after) {
        input.state = "silent";
        this.isTooOld ||= reply === "tooOld" && this.#inputs.get(shard) === input;
        if (reply === "later") await sleep(environment.scheduler, RETRY_MS);
      }
      input[flag] = false;
      this.#wake();
    };
    input[flag] = true;
    fetchChanges().catch(environment.onFatal);
  }

  #addFetched(input: ShardInput, { data, until }: SelectedChanges): void {
    const fresh = readSelectedChanges(data, input.shard).filter(
      (one) => compareInShard(one, input.until) > 0,
    );
    input.changes = [...fresh.toReversed(), ...input.changes];
    // Progress in one shard does not end the stall while another shard is unresponsive.
    if (compareInShard(until, input.until) > 0 && this.isConfirmed) this.#stalledMs = 0;
    input.until = later(input.until, until);
    input.state = "answers";
  }
}
