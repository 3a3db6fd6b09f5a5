// One query on a shard's leader. It waits until the replica has every acknowledged write and the
// index reflects it, and then evaluates the query as of that instant, in turns.
import { failpoints } from "../../base/failpoints.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import { NO_HOLD, takeKeyCount } from "../../commands/internal/count-keys.ts";
import { openTxns } from "../../commands/internal/txn-records.ts";
import type { ShardState } from "../../replica/apply/applier.ts";
import type { Replica } from "../../replica/replica.ts";
import type { IndexDefinition } from "../../search/definition.ts";
import { SearchError, type Steps } from "../../search/documents.ts";
import { describeFault, INTERNAL_ERROR } from "../../search/faults.ts";
import type { SearchIndex } from "../../search/index/search-index.ts";
import { QueryMemory } from "../../search/query-memory.ts";
import { answerShardRequest } from "../../search/shard-requests.ts";
import { CORRUPT_VALUE_ERROR, isValueCorruption } from "../../storage/disk/value-log.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { isTxnLock } from "../../storage/ownership.ts";
import type { LeaderSearches } from "./leader-searches.ts";
import { DocumentsLost, PinnedDocuments, TOO_LARGE } from "./pinned-documents.ts";
import { packProgress, rangesOf, RETRY, timeoutError } from "./search-format.ts";
import type { ShardReply, ShardRequest, SlotRanges } from "./search-format.ts";
import type { LocalShard } from "../local-shards.ts";

/** No event reports that a client has left or that the leader has changed, so waits also poll. */
const POLL_MS = 50;
/** A query is long after this many pauses. */
const SHORT_PAUSES_MAX = 32;

/** The ranges of `Ownership.slots`, which is the same array until the slots change. */
const knownRanges = new WeakMap<Uint16Array, SlotRanges>();

/** An index that reflects the keyspace at a read time. */
interface CurrentIndex {
  readonly index: SearchIndex;
  readonly nowMs: number;
}

export class ShardSearch {
  isLong = false;
  readonly #host: LeaderSearches;
  readonly #shard: LocalShard;
  readonly #replica: Replica;
  readonly #state: ShardState;
  readonly #term: number;
  readonly #definition: IndexDefinition;
  readonly #request: ShardRequest;
  readonly #isGone: () => boolean;
  readonly #onEnd: (reply: ShardReply) => void;
  readonly #deadlineMs: number;
  readonly #memory: QueryMemory;
  #steps: Steps<ShardReply> = this.#serve();
  #hasPlace = false;
  /** The pauses of its evaluation. */
  #pauses = 0;
  /** What the query is waiting for, as the end of a sentence. */
  #awaited: () => string = () => "other queries";
  /** Null until the query has its instant. */
  #documents: PinnedDocuments | null = null;
  #evaluatedSinceMs = Infinity;
  /** Ends the current wait, if there is one. */
  wake: () => void = () => {};

  constructor(
    host: LeaderSearches,
    shard: LocalShard,
    request: ShardRequest,
    isGone: () => boolean,
    onEnd: (reply: ShardReply) => void,
  ) {
    this.#host = host;
    this.#shard = shard;
    this.#replica = shard.replica;
    this.#state = shard.replica.state;
    this.#term = shard.replica.term;
    this.#definition = host.definitionOf(request.definition);
    this.#request = request;
    this.#isGone = isGone;
    this.#onEnd = onEnd;
    this.#memory = new QueryMemory(host.deps.search.budget);
    this.#deadlineMs = this.#nowMs + request.timeLeftMs;
  }

  /** Whether cross-shard transactions are waiting for the query to get its instant. */
  get holdsTxns(): boolean {
    return (this.#request.hold ?? NO_HOLD) !== NO_HOLD;
  }

  get #nowMs(): number {
    return this.#host.deps.environment.clock.monotonicMs();
  }

  /** Continues the query until `untilMs`, and arranges its next turn. */
  readonly turn = (untilMs: number): void => {
    let reply: ShardReply | null;
    try {
      reply = this.#tryTurn(untilMs);
    } catch (error) {
      return this.#host.deps.environment.onFatal(error as Error);
    }
    if (reply === null) return this.#pause();
    this.#stop();
    this.#onEnd(reply);
  };

  /** Only a query with a place may hold documents while it pauses. Any other starts again. */
  #pause(): void {
    if (this.#documents === null) return;
    // A hold ends at the query's instant, so it could not protect another one.
    if (++this.#pauses === SHORT_PAUSES_MAX && !this.holdsTxns) {
      this.#host.leave(this);
      this.isLong = true;
      this.#hasPlace = this.#host.admit(this, this.#shard);
    }
    if (this.#hasPlace) return this.#documents.beforePause();
    this.#stop();
    this.#steps = this.#serve();
  }

  #stop(): void {
    this.#steps.return(RETRY);
    this.#documents?.release();
    this.#documents = null;
    this.#evaluatedSinceMs = Infinity;
    this.#memory.free();
  }

  /** Like `#advance`, but throws only if an exception may have damaged more than the query. */
  #tryTurn(untilMs: number): ShardReply | null {
    try {
      return this.#interruption() ?? this.#advance(untilMs);
    } catch (error) {
      const reply = replyToError(error);
      if (reply !== null) return reply;
      if (this.#documents === null || this.#documents.isReading) throw error;
      const fields = { shard: this.#shard.id, error: describeFault(error) };
      this.#host.deps.environment.report("error", "internal error in search", fields);
      return failed(INTERNAL_ERROR);
    }
  }

  /** Returns null if the query has paused. */
  #advance(untilMs: number): ShardReply | null {
    const { search, environment } = this.#host.deps;
    const { slices } = search;
    const { done, value } = slices.advance(this.#steps, untilMs);
    if (done === true) return value;
    const lane = this.#documents === null && this.#pauses === 0 ? "new" : "paused";
    if (value === undefined) {
      failpoints.reached?.("search.paused");
      slices.runLater(lane, this.turn);
    } else value.then(() => slices.run(lane, this.turn)).catch(environment.onFatal);
    return null;
  }

  /** Returns the reply if the query must not continue. */
  #interruption(): ShardReply | null {
    const replica = this.#replica;
    if (this.#isGone()) {
      failpoints.reached?.("search.canceled");
      return RETRY;
    }
    const isHere = this.#host.has(this.#shard) && replica.state === this.#state;
    // A query that has its instant needs only the data, and no longer the leadership.
    const isValid = this.#documents?.isIntact ?? (replica.serving && replica.term === this.#term);
    if (!isHere || replica.isStateLost || !isValid) {
      failpoints.reached?.("search.interrupted");
      return RETRY;
    }
    const nowMs = this.#nowMs;
    if (nowMs <= this.#deadlineMs) return null;
    failpoints.reached?.("search.timedOut");
    return failed(timeoutError(nowMs - this.#evaluatedSinceMs, this.#awaited()));
  }

  *#serve(): Steps<ShardReply> {
    const [shard, definition] = [this.#shard, this.#definition];
    const { keyspace } = this.#state;
    if (this.#request.wantsProgress) {
      const error = shard.indexes.failure(definition);
      const answer = packProgress({ fraction: shard.indexes.progress(definition), error });
      return { status: "answered", slots: [], answer };
    }
    const ignoresLocks = injectedBugs.searchIgnoresLocks;
    const locks = ignoresLocks ? [] : locksOf(keyspace);
    const needsQuorum = this.#request.needsQuorum || !this.#replica.readable();
    if (needsQuorum && !injectedBugs.searchOnDeposedLeader && !(yield* this.#confirmLeader()))
      return RETRY;
    if (locks.length > 0) yield* this.#awaitRelease(locks);
    const { index, nowMs } = yield* this.#awaitIndex();
    const slots = knownRanges.getOrInsertComputed(keyspace.ownership.slots, rangesOf);
    this.#documents = new PinnedDocuments(shard, definition, nowMs, this.#memory, (read) =>
      this.#awaitDisk(read),
    );
    this.#evaluatedSinceMs = this.#nowMs;
    const { body, hold } = this.#request;
    const context = { keyspace, database: 0, heldTxns: this.#state.reading.heldTxns };
    const count = hold === undefined || ignoresLocks ? undefined : takeKeyCount(context, hold);
    const answer = yield* answerShardRequest(
      definition,
      body,
      index.snapshot(),
      this.#documents,
      this.#memory,
    );
    if (answer.length > limits.searchReplyBytesMax) return failed(TOO_LARGE);
    return { status: "answered", slots, answer, count };
  }

  /** Proves, without a lease, that no other leader had acknowledged a write before the query. */
  *#confirmLeader(): Steps<boolean> {
    failpoints.reached?.("search.confirming");
    const confirmed = new Promise<boolean>((resolve) => this.#replica.confirmLeader(resolve));
    return yield* this.#await(confirmed, "a quorum to confirm a shard's leader");
  }

  /**
   * A transaction is acknowledged before its parts have run, and the target of a migration accepts
   * writes before the source has given up the slots. Later locks hide only later writes.
   */
  *#awaitRelease(locks: readonly string[]): Steps<void> {
    const { keyspace } = this.#state;
    const awaited = new Set(locks);
    while (locksOf(keyspace).some((lock) => awaited.has(lock))) {
      failpoints.reached?.("search.awaitsLocks");
      const { releases } = keyspace.ownership;
      yield this.#wait(
        () => "a cross-shard transaction or slot migration",
        () => keyspace.ownership.releases !== releases,
      );
    }
  }

  /** The caller must use the result without yielding. */
  *#awaitIndex(): Steps<CurrentIndex> {
    const { indexes } = this.#shard;
    let isNotified = true;
    for (;;) {
      this.#hasPlace = this.#host.admit(this, this.#shard);
      // A lookup ends in its first turn, and so needs no place.
      if (!this.#hasPlace && (this.#pauses > 0 || this.holdsTxns)) {
        yield this.#wait(() => "other queries");
        continue;
      }
      const nowMs = this.#readTime();
      const index = nowMs === null ? null : indexes.current(this.#definition, nowMs);
      if (index !== null && index !== "behind") {
        if ("outcome" in index) throw new SearchError(index.error);
        return { index, nowMs: nowMs! };
      }
      this.#host.leave(this);
      if (index === null) {
        failpoints.reached?.("search.awaitsClock");
        const { appliedIndex } = this.#state;
        const hasApplied = (): boolean => this.#state.appliedIndex > appliedIndex;
        yield this.#wait(() => "the log, which decides whether keys have expired", hasApplied);
        continue;
      }
      failpoints.reached?.("search.awaitsIndex");
      if (isNotified) {
        isNotified = false;
        indexes.onProgress(() => {
          isNotified = true;
          this.wake();
        });
      }
      yield this.#wait(() => {
        const percent = Math.floor(indexes.progress(this.#definition) * 100);
        const state = percent < 100 ? `${percent}% built` : "catching up with recent writes";
        return `the index, which is ${state} in shard ${this.#shard.id}`;
      });
    }
  }

  *#awaitDisk(arrival: Promise<unknown>): Steps<void> {
    failpoints.reached?.("search.awaitsDisk");
    yield* this.#await(arrival, "the disk");
  }

  /** Unlike yielding the promise itself, this lets the query end while it waits. */
  *#await<Value>(promise: Promise<Value>, awaited: string): Steps<Value> {
    const values: Value[] = [];
    const onValue = (value: Value): void => {
      values.push(value);
      this.wake();
    };
    promise.then(onValue, this.#host.deps.environment.onFatal);
    while (values.length === 0) yield this.#wait(() => awaited);
    return values[0]!;
  }

  /** Returns the time by which keys expire for this query, or null if that is not certain yet. */
  #readTime(): number | null {
    const replica = this.#replica;
    const { clock } = replica;
    if (!this.#state.holdsExpiries) return this.#state.timeMs;
    const nowMs = Math.max(clock.readMs(), clock.overdueMs);
    if (clock.needsClockEntry) this.#host.deps.replicas.round.schedule(replica);
    return clock.holdsReads || replica.isExpiryUncertain ? null : nowMs;
  }

  /** Resolves on `wake`, when an applied entry makes `isOver` true, or after a short time. */
  #wait(awaited: () => string, isOver: () => boolean = () => false): Promise<void> {
    const { done, end } = this.#host.deps.applyWaiters.wait(isOver, POLL_MS);
    this.#awaited = awaited;
    this.wake = end;
    return done;
  }
}

/** Returns a name for each lock. That of a transaction stays the same if its lock is extended. */
function locksOf(keyspace: ShardKeyspace): string[] {
  const { hasLocks, locks } = keyspace.ownership;
  if (!hasLocks) return [];
  const migrations = [...locks].flatMap(({ move }) => (isTxnLock(move) ? [] : `${move}`));
  const txns = openTxns(keyspace).map(({ lock, lockNumber }) => `${lock}:${lockNumber}`);
  return [...migrations, ...txns];
}

function failed(error: string): ShardReply {
  return { status: "failed", error };
}

/** Returns null for an error that no query or stored data may cause. */
function replyToError(error: unknown): ShardReply | null {
  if (error instanceof SearchError) return failed(error.message);
  if (error instanceof DocumentsLost) return RETRY;
  return isValueCorruption(error) ? failed(CORRUPT_VALUE_ERROR) : null;
}
