// One reader of the change feed: its start position, its initial snapshot of the keys (the option
// `COPY`), and its events. A reader pulls, so it has a position and a filter but no queue. See
// docs/internals/change-feed.md.
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { yieldToLoop, sleep } from "../../platform/clock.ts";
import {
  isMarker,
  nextChangeAt,
  type RecordedChange,
  readChange,
} from "../../replica/changefeed/change-format.ts";
import { tryAgainError } from "../backup/cut.ts";
import type { ChangeFilter, FeedEvent, FeedStart } from "./feed-types.ts";
import { JoinedChanges } from "./joined-changes.ts";
import type { SelectedChange } from "./selected-changes.ts";
import {
  amongShards,
  comparePositions,
  CURSOR_END,
  inShard,
  type FeedPosition,
  parseChangeId,
  slotAndHash,
  startOf,
} from "./position.ts";
import { cursorOfKey } from "./local-change-source.ts";
import type { HybridClock } from "../../replica/hybrid-clock.ts";
import type { ApplyWaiters } from "../apply-waiters.ts";
import type { LocalShards } from "../local-shards.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { SlotMap } from "../routing/slot-map.ts";
import type { ChangeFeed } from "./change-feed.ts";

/** The delay before a request that cannot be served yet is retried. */
const RETRY_MS = 20;
/** The longest prefix that is sent with each request to a shard. The rest is checked locally. */
const PREFIX_BYTES_MAX = 256;
const DEL = Buffer.from("DEL");

/**
 * The next keys of an initial snapshot, as they are at a position that the reader has yet to reach.
 */
interface NextKeys {
  readonly at: FeedPosition;
  readonly data: Uint8Array;
  readonly cursor: number;
}

interface ChangeReaderDeps {
  readonly environment: NodeEnvironment;
  readonly hlc: HybridClock;
  readonly shards: LocalShards;
  readonly applyWaiters: ApplyWaiters;
  readonly slotMap: SlotMap;
  readonly changeFeed: ChangeFeed;
}

export class ChangeReader {
  readonly #deps: ChangeReaderDeps;
  readonly #filter: ChangeFilter;
  readonly #wantsSnapshot: boolean;
  /**
   * Where the reader starts, or null once it has started. "foreign" is an ID of another cluster.
   */
  #start: FeedPosition | "now" | "oldest" | "foreign" | null;
  #merged: JoinedChanges | null = null;
  /** The initial snapshot has delivered the keys below this cursor. Null if none is in progress. */
  #cursor: number | null = null;
  #keys: NextKeys | null = null;
  #events: FeedEvent[] = [];
  /**
   * The ID of the last event. `#isInTransaction` is true if that event has `more` set. It is then
   * held back, because the rest of its transaction may not match the filter.
   */
  #lastId: string | null = null;
  #isInTransaction = false;
  /** The ID of a swap that this reader cannot pass. */
  #gapId: string | null = null;
  #lastEventMs: number;
  #isReading = false;
  #isClosed = false;

  /** @throws DbError `REFUSED` if `from` is not a valid ID. */
  constructor(deps: ChangeReaderDeps, filter: ChangeFilter, { from, copy }: FeedStart) {
    this.#deps = deps;
    const { changeFeed } = deps;
    this.#filter = withShortPrefix(filter);
    this.#lastEventMs = deps.environment.clock.monotonicMs();
    const parsed = from === null ? null : parseChangeId(from);
    this.#cursor = parsed?.cursor ?? null;
    this.#wantsSnapshot = copy || this.#cursor !== null;
    if (parsed === null) this.#start = "now";
    else if (comparePositions(parsed.position, startOf(0)) === 0)
      this.#start = copy ? "now" : "oldest";
    else if ((parsed.tag ?? changeFeed.tag) !== changeFeed.tag) this.#start = "foreign";
    else {
      this.#start = parsed.position;
      this.#lastId = changeFeed.idAt(parsed.position, parsed.cursor);
    }
  }

  /**
   * Returns the next events, or none if `waitMs` passes without any or the reader is closed. With a
   * `waitMs` of 0, an empty result means that the reader has every write that was acknowledged
   * before the call.
   *
   * @throws DbError `TOO_OLD`, `NO_FEED` or `REFUSED`, whose message is the text of an error reply.
   */
  async next(countMax: number, waitMs: number): Promise<FeedEvent[]> {
    invariant(!this.#isReading, "a reader has at most one read in progress");
    this.#isReading = true;
    try {
      if (this.#readyCount === 0) await this.#read(countMax, waitMs);
      return this.#events.splice(0, Math.min(countMax, this.#readyCount));
    } finally {
      this.#isReading = false;
    }
  }

  get #readyCount(): number {
    return this.#events.length - Number(this.#isInTransaction);
  }

  /** Whether an initial snapshot can end without waiting for cross-shard transactions. */
  get #endsAnywhere(): boolean {
    const { timeMs } = this.#merged!.position;
    return this.#filter.wantsMarkers !== true && this.#deps.changeFeed.hasOneShardFrom(timeMs);
  }

  /** Whether an initial snapshot is in progress. */
  get isInInitialSnapshot(): boolean {
    return this.#cursor !== null;
  }

  /** The approximate memory that the reader holds. */
  get bytes(): number {
    return (this.#merged?.bytes ?? 0) + (this.#keys?.data.length ?? 0);
  }

  close(): void {
    this.#isClosed = true;
    this.#deps.changeFeed.readers.delete(this);
    this.#merged?.wake();
  }

  async #read(countMax: number, waitMs: number): Promise<void> {
    const { environment, changeFeed } = this.#deps;
    const endMs = environment.clock.monotonicMs() + waitMs;
    let present: FeedPosition | null = null;
    while (!this.#isClosed) {
      if (this.#gapId !== null)
        throw tooOldError(this.#gapId, "; a standby's resync or a swap has replaced this database");
      if (!changeFeed.isOn) await changeFeed.requireReady();
      if (this.#start !== null) await this.#begin(this.#start);
      else if (this.#merged!.isTooOld) await this.#onTooOld();
      else if (this.#cursor !== null) this.#keys ??= await this.#fetchKeys(this.#cursor);
      if (this.#readyCount > 0) return;
      const merged = this.#merged!;
      const hadKeys = this.#keys !== null;
      this.#collectEvents(merged, countMax);
      if (this.#gapId !== null && this.#readyCount === 0) continue;
      const nowMs = environment.clock.monotonicMs();
      if (this.#readyCount === 0 && nowMs >= this.#lastEventMs + limits.feedIdleRefreshMs)
        this.#onIdle();
      if (this.#readyCount > 0) return;
      const hasCopied = hadKeys && this.#keys === null;
      const isOver =
        waitMs > 0 ? nowMs >= endMs : present && comparePositions(merged.position, present) >= 0;
      if (isOver === true && merged.isConfirmed) return this.#emitPositionIfOld();
      if (hasCopied || (this.#cursor !== null && this.#keys === null)) continue;
      if (waitMs === 0 && present === null && this.#keys === null && merged.isConfirmed) {
        present = await changeFeed.currentPosition();
        continue;
      }
      const quietMs = this.#lastEventMs + limits.feedIdleRefreshMs - nowMs;
      // Round up, because the clock might not advance during a fraction of a millisecond.
      const leftMs = Math.ceil(Math.min(endMs > nowMs ? endMs - nowMs : Infinity, quietMs));
      if (!merged.isTooOld && !this.#isClosed) await merged.fill(this.#keys?.at ?? present, leftMs);
    }
  }

  async #begin(start: FeedPosition | "now" | "oldest" | "foreign"): Promise<void> {
    const { environment, changeFeed } = this.#deps;
    if (start === "foreign") return this.#onTooOld();
    if (typeof start !== "string") return this.#beginAt(start);
    const endMs = environment.clock.monotonicMs() + limits.feedStallMsMax;
    // Retry, because other nodes may enable retention slightly later, and the oldest changes may be
    // deleted in the meantime.
    while (
      !(await this.#tryAt(
        await (start === "now" ? changeFeed.currentPosition() : changeFeed.oldest()),
      ))
    ) {
      this.#start = start;
      if (environment.clock.monotonicMs() > endMs)
        throw tryAgainError("not all shards retain changes yet");
      await sleep(environment.scheduler, RETRY_MS);
    }
    if (this.#wantsSnapshot) this.#reset();
    else if (start === "now") this.#emitControl("position");
  }

  /** Starts reading at `position`. Returns false if the changes after it are not retained. */
  async #tryAt(position: FeedPosition): Promise<boolean> {
    const merged = (this.#merged = new JoinedChanges(this.#deps, this.#filter, position));
    while (!merged.isConfirmed && !merged.isTooOld && !this.#isClosed)
      await merged.fill(position, Infinity);
    this.#start = null;
    return !merged.isTooOld;
  }

  #beginAt(position: FeedPosition): void {
    this.#merged = new JoinedChanges(this.#deps, this.#filter, position);
    this.#start = null;
  }

  async #onTooOld(): Promise<void> {
    const { changeFeed } = this.#deps;
    if (this.#wantsSnapshot) return this.#begin((this.#start = "now"));
    const oldest = changeFeed.idAt(await changeFeed.oldest());
    const why = this.#start === "foreign" ? "; that ID belongs to another cluster" : "";
    throw tooOldError(oldest, why);
  }

  #reset(): void {
    this.#cursor = 0;
    this.#keys = null;
    this.#emitControl("reset");
  }

  /** Fetches the next keys of the initial snapshot. Returns null if the reader was closed. */
  async #fetchKeys(cursor: number): Promise<NextKeys | null> {
    const { environment, slotMap, shards, applyWaiters, changeFeed } = this.#deps;
    const { position } = this.#merged!;
    if (cursor === CURSOR_END) {
      // The current position is not inside a transaction, and follows the parts of those that the
      // feed does not join.
      const at = this.#endsAnywhere ? position : await changeFeed.currentPosition();
      return { at, data: new Uint8Array(0), cursor };
    }
    const startMs = environment.clock.monotonicMs();
    await yieldToLoop(environment.scheduler);
    for (let pauseMs = 1; !this.#isClosed; pauseMs = Math.min(2 * pauseMs, RETRY_MS)) {
      const { slot } = slotAndHash(cursor);
      const shard = slotMap.ownerOf(slot);
      const after = inShard(position, shard);
      const found = await changeFeed.sources.keys({ shard, after, filter: this.#filter, cursor });
      if (found !== null) return { ...found, at: amongShards(found.until, shard) };
      if (!changeFeed.isOn) await changeFeed.requireReady();
      if (environment.clock.monotonicMs() - startMs > limits.feedStallMsMax) {
        throw tryAgainError(`the keys of shard ${shard} cannot be read right now`);
      }
      // A replica that has just started recording changes cannot serve keys until it applies an
      // entry with a later timestamp, so cause one.
      changeFeed.advanceShard(shard, pauseMs < RETRY_MS ? after.timeMs : Infinity);
      // A slot that many transactions use is unlocked only briefly.
      const isFree = (): boolean => !shards.get(shard)?.replica.keyspace.ownership.isLocked(slot);
      if (isFree()) await sleep(environment.scheduler, pauseMs);
      else await applyWaiters.wait(isFree, pauseMs).done;
    }
    return null;
  }

  /** Converts the changes and keys that have been fetched into events. */
  #collectEvents(merged: JoinedChanges, countMax: number): void {
    // During an initial snapshot, stop at the position of the fetched keys, or stay in place if
    // there are none. Otherwise keys would be delivered in a state older than the reader's
    // position.
    const end = this.#cursor === null ? null : (this.#keys?.at ?? merged.position);
    merged.deliver(end, (each, more) => this.#onChange(each, more) && this.#readyCount < countMax);
    const keys = this.#keys;
    if (keys === null || comparePositions(merged.position, keys.at) < 0) return;
    this.#keys = null;
    this.#emitKeys(keys);
    const reached = this.#endsAnywhere ? keys.cursor : this.#cursor;
    this.#cursor = reached === CURSOR_END ? null : keys.cursor;
    if (this.#cursor === null) this.#emitControl("copied");
  }

  /** Returns false if the change restarts the initial snapshot, or is a gap. */
  #onChange(picked: SelectedChange | null, more: boolean): boolean {
    const change = picked && this.#wantedOf(picked);
    if (change?.event === "swapdb" && this.#filter.database !== null) {
      if (this.#wantsSnapshot) {
        this.#reset();
        return false;
      }
      // A resync swaps in keys that this reader has not seen, although no client asked for a swap.
      const [{ changeFeed }, { position }] = [this.#deps, this.#merged!];
      if (changeFeed.wasStandbyAt(position.timeMs)) {
        this.#gapId = changeFeed.idAt(position);
        return false;
      }
    }
    if (change !== null) this.#emit(change, this.#cursor, more);
    else if (this.#isInTransaction && !more)
      this.#events.push({ ...this.#events.pop()!, more: (this.#isInTransaction = false) });
    return true;
  }

  #wantedOf({ bytes, view, at }: SelectedChange): RecordedChange | null {
    const change = readChange(bytes, view, at);
    const isWanted = isMarker(view, at) ? this.#filter.wantsMarkers === true : this.#wants(change);
    return isWanted ? change : null;
  }

  #wants({ event, database, key, command }: RecordedChange): boolean {
    const { database: own, accepts } = this.#filter;
    if (key === null) {
      if (own === null || event === "flushall") return true;
      const named = command!.slice(1).map((arg) => Number(Buffer.from(arg).toString()));
      return event === "swapdb" ? named.includes(own) : database === own;
    }
    if (accepts?.(key) === false) return false;
    if (this.#cursor === null || this.#cursorOf(key) < this.#cursor) return true;
    // A reader that resumed from an earlier ID may already have this key, so it needs the deletion.
    return command !== null && DEL.equals(command[0]!) && !injectedBugs.feedSnapshotOmitsDeletes;
  }

  #cursorOf(key: Uint8Array): number {
    return cursorOfKey(this.#deps.shards.system.replica.keyspace, key);
  }

  #emitKeys({ data }: NextKeys): void {
    const view = viewOf(data);
    const copies: RecordedChange[] = [];
    for (let at = 0; at < data.length; at = nextChangeAt(view, at)) {
      const copy = readChange(data, view, at);
      if (this.#filter.accepts?.(copy.key!) !== false) copies.push(copy);
    }
    const cursors = copies.map(({ key }) => this.#cursorOf(key!));
    for (const [at, copy] of copies.entries()) {
      // An ID cannot point between keys with the same cursor, so they are delivered as one group.
      const isShared = cursors[at + 1] === cursors[at];
      this.#emit(
        copy,
        cursors[at]! + (isShared ? 0 : 1),
        isShared || this.#merged!.isInTransaction,
      );
    }
  }

  #onIdle(): void {
    const { environment, changeFeed } = this.#deps;
    const merged = this.#merged!;
    this.#lastEventMs = environment.clock.monotonicMs();
    merged.advanceIdleShards();
    const hasAdvanced = changeFeed.idAt(merged.position, this.#cursor) !== this.#lastId;
    const isBetween = !this.#isInTransaction && !merged.isInTransaction;
    if (hasAdvanced && merged.isConfirmed && isBetween) this.#emitControl("position");
  }

  /**
   * Emits a position event if the reader's ID is old. This serves readers that use a new connection
   * for each read, and never wait long enough for the periodic event.
   */
  #emitPositionIfOld(): void {
    const lastIdMs = this.#lastId === null ? Infinity : Number.parseInt(this.#lastId);
    if (this.#merged!.position.timeMs - lastIdMs > limits.feedIdleRefreshMs) this.#onIdle();
  }

  #emitControl(event: "position" | "reset" | "copied"): void {
    const database = this.#filter.database ?? 0;
    this.#emit({ event, database, key: null, command: null, version: "" }, this.#cursor, false);
  }

  #emit(change: RecordedChange, cursor: number | null, more: boolean): void {
    const { environment, changeFeed } = this.#deps;
    const { event, database, key, command, version } = change;
    const id = changeFeed.idAt(this.#merged!.position, cursor);
    if (this.#events.length === 0) this.#lastEventMs = environment.clock.monotonicMs();
    this.#events.push({ id, event, database, key, command, version, more });
    this.#lastId = id;
    this.#isInTransaction = more;
  }
}

function tooOldError(oldest: string, why: string): DbError {
  const text = `TOOOLD changes before ${oldest} are no longer retained${why}`;
  return new DbError("TOO_OLD", text, { oldest });
}

function withShortPrefix(filter: ChangeFilter): ChangeFilter {
  const { database, prefix, accepts } = filter;
  if (prefix.length <= PREFIX_BYTES_MAX) return filter;
  const acceptsLong = (key: Uint8Array): boolean =>
    Buffer.compare(prefix, key.subarray(0, prefix.length)) === 0 && accepts?.(key) !== false;
  return { database, prefix: prefix.subarray(0, PREFIX_BYTES_MAX), accepts: acceptsLong };
}
