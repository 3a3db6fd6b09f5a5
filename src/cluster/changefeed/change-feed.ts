// The change feed of one node. It opens readers, and runs the cluster operations that they share:
// finding the current and the oldest position, and advancing the timestamps of idle shards. See
// docs/internals/change-feed.md.
import { DbError } from "../../base/errors.ts";
import { readSystemValue } from "../../commands/internal/system.ts";
import { entryPositionCommand, readEntryPosition } from "../../commands/internal/entry-position.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { yieldToLoop, sleep } from "../../platform/clock.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { tryAgainError, type Cuts } from "../backup/cut.ts";
import {
  decodePlan,
  PLAN_NAME,
  type ShardPlan,
  SINGLE_SHARD_PLAN,
} from "../rebalance/shard-plan.ts";
import { bytesOf } from "../transactions/log-port.ts";
import { ChangeReader } from "./change-reader.ts";
import type { ChangeFilter, FeedStart } from "./feed-types.ts";
import {
  amongShards,
  comparePositions,
  formatChangeId,
  later,
  type FeedPosition,
  startOf,
  tagOf,
} from "./position.ts";
import type { ChangeSources } from "./change-sources.ts";
import type { RetainedChanges } from "./retained-changes.ts";
import type { HybridClock } from "../../replica/hybrid-clock.ts";
import type { ApplyWaiters } from "../apply-waiters.ts";
import type { Identity } from "../data-dir/identity.ts";
import type { LocalShards } from "../local-shards.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { SlotMap } from "../routing/slot-map.ts";
import type { ShardLogs } from "../transactions/shard-logs.ts";

const NO_ARGUMENTS = argsOf([""]);
const DISABLED_ERROR =
  'NOFEED the change feed is disabled: enable it with CONFIG SET changefeed-retention "1gb 24h"';

/** The progress of advancing one shard's hybrid logical timestamp with no-op entries. */
interface ShardAdvance {
  /** The shard is known to have an entry with this timestamp. */
  reachedMs: number;
  wantedMs: number;
  isRunning: boolean;
}

interface ChangeFeedDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly hlc: HybridClock;
  readonly shards: LocalShards;
  readonly applyWaiters: ApplyWaiters;
  readonly retainedChanges: RetainedChanges;
  readonly slotMap: SlotMap;
  readonly logs: ShardLogs;
  readonly cuts: Cuts;
  readonly changeSources: ChangeSources;
}

export class ChangeFeed {
  readonly sources: ChangeSources;
  readonly readers: Set<ChangeReader> = new Set();
  /** The short checksum of the cluster ID that is part of every change ID. */
  readonly tag: string;
  /** Whether the cluster may have been a standby at the time of a change. The server sets this. */
  wasStandbyAt: (timeMs: number) => boolean = () => false;
  readonly #deps: ChangeFeedDeps;
  readonly #advances = new Map<number, ShardAdvance>();
  #lastLookup: Promise<unknown> = Promise.resolve();
  #nextLookup: Promise<FeedPosition> | null = null;
  #isClosed = false;
  #plan = SINGLE_SHARD_PLAN;
  #planText: string | undefined;
  #planIndex = -1;

  constructor(deps: ChangeFeedDeps) {
    this.#deps = deps;
    this.sources = deps.changeSources;
    deps.retainedChanges.respect(this.sources.holds);
    deps.retainedChanges.orderBy(this.sources.order);
    this.tag = tagOf(deps.identity.clusterId);
  }

  /** Whether `changefeed-retention` is enabled. */
  get isOn(): boolean {
    return this.#deps.retainedChanges.setting !== null;
  }

  /**
   * The placement plan as of the last entry that the local replica of the system shard has applied.
   */
  get plan(): ShardPlan {
    const { context, keyspace } = this.#deps.shards.system.replica.state;
    if (context.systemIndex === this.#planIndex) return this.#plan;
    this.#planIndex = context.systemIndex;
    const text = readSystemValue(keyspace, PLAN_NAME);
    if (text !== this.#planText) [this.#plan, this.#planText] = [decodePlan(text), text];
    return this.#plan;
  }

  /** Whether this node knows that only the system shard has had changes since a time. */
  hasOneShardFrom(timeMs: number): boolean {
    const { shards, ended = [] } = this.plan;
    const isKnown = this.#deps.shards.system.replica.state.hlcMs >= timeMs;
    return isKnown && shards.length === 1 && ended.every(([, endedMs]) => endedMs < timeMs);
  }

  /** @throws DbError `REFUSED` if `start.from` is not a valid ID. */
  open(filter: ChangeFilter, start: FeedStart): ChangeReader {
    const { environment, hlc, shards, applyWaiters, slotMap } = this.#deps;
    const reader = new ChangeReader(
      { environment, hlc, shards, applyWaiters, slotMap, changeFeed: this },
      filter,
      start,
    );
    this.readers.add(reader);
    return reader;
  }

  /**
   * Resolves when {@link isOn} is true. If the feed seems disabled, it first catches up with the
   * system shard, because a node that has just started may not have the setting yet.
   *
   * @throws DbError `NO_FEED`, or `REFUSED` with `TRYAGAIN`.
   */
  async requireReady(): Promise<void> {
    if (this.isOn) return;
    await this.#deps.cuts.catchUpWithSystemShard();
    // The server reads the shared settings at the end of an event loop iteration.
    await yieldToLoop(this.#deps.environment.scheduler);
    if (!this.isOn) throw new DbError("NO_FEED", DISABLED_ERROR);
  }

  /** The latest hybrid logical timestamp that this node has issued or received. */
  get latestMs(): number {
    return this.#deps.hlc.latestMs;
  }

  /** Returns the ID of the position that {@link currentPosition} returns. */
  async now(): Promise<string> {
    return this.idAt(await this.currentPosition());
  }

  idAt(position: FeedPosition, cursor: number | null = null): string {
    return formatChangeId({ position, cursor, tag: this.tag });
  }

  /**
   * Returns a position after every write that was acknowledged before the call, and before every
   * write that is sent after the call has returned.
   *
   * @throws DbError `NO_FEED`, or `REFUSED` with `TRYAGAIN`.
   */
  currentPosition(): Promise<FeedPosition> {
    // Each lookup commits entries in all shards, so all calls that arrive during a lookup share the
    // following one.
    const find = (): Promise<FeedPosition> => {
      this.#nextLookup = null;
      return (this.#lastLookup = this.#findCurrentPosition());
    };
    return (this.#nextLookup ??= this.#lastLookup.then(find, find));
  }

  async #findCurrentPosition(): Promise<FeedPosition> {
    const { shards, cuts, retainedChanges } = this.#deps;
    const hlc = this.#deps.hlc;
    if (this.#isClosed) throw tryAgainError("this node is shutting down");
    if (!this.isOn) await this.requireReady();
    const own = (): FeedPosition | null => {
      const currentPosition = retainedChanges.histories.get(SYSTEM_SHARD)?.currentPosition ?? null;
      const isSingleShard = this.plan.shards.length === 1;
      const { hasLocks } = shards.system.replica.keyspace.ownership;
      // No reader can start in the last millisecond of a shard that the plan no longer lists.
      const forgottenMs = this.plan.ended?.find(([id]) => id === 0)?.[1] ?? -1;
      const isUsable = currentPosition !== null && currentPosition.timeMs > forgottenMs;
      return isUsable && isSingleShard && !hasLocks
        ? amongShards(currentPosition, SYSTEM_SHARD)
        : null;
    };
    if (own() !== null && shards.system.replica.readable()) return own()!;
    if (own() === null && this.plan.shards.length === 1) hlc.observe(hlc.next() + 1);
    await cuts.catchUpWithSystemShard();
    return own() ?? startOf((await cuts.cutShards({ awaitsParts: true })).timeMs + 1);
  }

  /**
   * Returns the oldest position after which all changes are retained. Throws like {@link
   * currentPosition}.
   */
  async oldest(): Promise<FeedPosition> {
    await this.currentPosition();
    const { shards, ended = [] } = this.plan;
    const ofShard = async (shard: number, endedMs: number | null): Promise<FeedPosition> => {
      const kept = await this.sources.oldest(shard);
      if (kept !== null && shard === SYSTEM_SHARD && this.hasOneShardFrom(kept.timeMs))
        return amongShards(kept, shard);
      // To join transactions, a reader needs the whole millisecond in which it starts.
      if (kept !== null) return startOf(kept.timeMs + Math.sign(kept.count));
      if (endedMs !== null) return startOf(endedMs + 1);
      throw tryAgainError(`no node currently retains the changes of shard ${shard}`);
    };
    const all = await Promise.all([
      ...shards.map(({ id }) => ofShard(id, null)),
      ...ended.map(([id, endedMs]) => ofShard(id, endedMs)),
    ]);
    return all.reduce((left, right) => later(left, right, comparePositions));
  }

  /**
   * Ensures that a shard gets an entry with a timestamp of at least `timeMs`, unless it has one.
   */
  advanceShard(shard: number, timeMs: number): void {
    const advance = this.#advances.get(shard) ?? { reachedMs: 0, wantedMs: 0, isRunning: false };
    this.#advances.set(shard, advance);
    // A time in the future comes from an invalid ID, and must not advance the hybrid logical clock.
    const knownMs = Math.min(timeMs, this.#deps.hlc.next() + 1);
    advance.wantedMs = Math.max(advance.wantedMs, knownMs);
    if (advance.isRunning || !this.#isBehind(shard, advance)) return;
    advance.isRunning = true;
    this.#advance(shard, advance).catch(this.#deps.environment.onFatal);
  }

  #isBehind(shard: number, { reachedMs, wantedMs }: ShardAdvance): boolean {
    const appliedMs = this.#deps.shards.get(shard)?.replica.state.hlcMs ?? 0;
    return Math.max(reachedMs, appliedMs) < wantedMs && !this.#isClosed;
  }

  async #advance(shard: number, advance: ShardAdvance): Promise<void> {
    const { environment, hlc, logs } = this.#deps;
    while (this.#isBehind(shard, advance)) {
      const { wantedMs } = advance;
      // Without this pause, readers could advance the timestamps faster than the wall clock.
      if (hlc.next() < wantedMs) await sleep(environment.scheduler, 1);
      if (!this.#isBehind(shard, advance)) break;
      hlc.observe(wantedMs);
      const reply = bytesOf(await logs.run(shard, entryPositionCommand, NO_ARGUMENTS));
      // Readers that still wait will call `advanceShard` again, and eventually time out.
      if (reply === null) break;
      advance.reachedMs = readEntryPosition(reply).hlcMs;
    }
    advance.isRunning = false;
  }

  close(): void {
    this.#isClosed = true;
    this.sources.parts.close();
    this.sources.order.close();
    for (const reader of this.readers) reader.close();
  }
}
