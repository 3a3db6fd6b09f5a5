// Gives each write a later timestamp than all writes that were acknowledged before it arrived, in
// any shard, so that the change feed has them in that order. It needs no synchronized clocks. See
// decision 0071 in docs/decisions.
import { viewOf } from "../../base/bytes.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import { CommandId } from "../../commands/ids.ts";
import { operationCommandId } from "../../commands/internal/operation.ts";
import type { Timer } from "../../platform/clock.ts";
import { EntryType } from "../../raft/types.ts";
import { emptyHeader, readEntryHeader } from "../../replica/apply/entry-header.ts";
import type { HybridClock, TimestampGate } from "../../replica/hybrid-clock.ts";
import { type Batch, LOGGED } from "../../replica/operations/batch.ts";
import type { OperationQueue } from "../../replica/operations/operation-queue.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaSet } from "../../replica/replica-set.ts";
import type { TimestampQuery } from "../../transport/peer-message.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import type { Identity } from "../data-dir/identity.ts";
import type { FeatureLevel } from "../feature-level.ts";
import type { LocalShards } from "../local-shards.ts";
import type { MemberDirectory } from "../membership/member-directory.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { RemoteShards } from "../routing/remote-shards.ts";

/** A query is repeated at this interval. A peer that has missed one such interval is late. */
const RESEND_MS = 25;
/** A peer for which rounds no longer wait is asked at this interval, until it answers. */
const PROBE_MS = 100;
/** These operations have no changes, or the feed delivers them at their transaction's commit. */
const UNORDERED: ReadonlySet<number> = new Set([
  CommandId.lockTxn,
  CommandId.prepareTxn,
  CommandId.runPart,
  CommandId.finalizeTxn,
  CommandId.cleanUpTxns,
  CommandId.entryPosition,
]);

/** The dependencies of {@link WriteOrder}. */
export interface WriteOrderDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly counterBase: number;
  readonly level: FeatureLevel;
  readonly hlc: HybridClock;
  readonly transport: PeerTransport;
  readonly replicas: ReplicaSet;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly remoteShards: RemoteShards;
}

/** One query to all peers, for the writes that had arrived when it was sent. */
interface Round {
  readonly unanswered: Set<number>;
  latestMs: number;
}

export class WriteOrder implements TimestampGate {
  readonly #deps: WriteOrderDeps;
  readonly #header = emptyHeader();
  /** The queues whose writes wait for the next round to start. */
  readonly #waiting = new Set<OperationQueue>();
  #round: Round | null = null;
  /** The numbers of the last round that has started, and of the last one that has ended. */
  #started: number;
  #ended: number;
  #isStartScheduled = false;
  #timer: Timer | null = null;
  #probeTimer: Timer | null = null;
  #reportedMs = -Infinity;
  /** For how long rounds have waited for each late peer. A pause of this node does not count. */
  readonly #waitedMs = new Map<number, number>();
  /** Without peers, whether the writes of this iteration may be proposed. Otherwise null. */
  #isOpen: boolean | null = null;

  constructor(deps: WriteOrderDeps) {
    this.#deps = deps;
    this.#started = this.#ended = deps.counterBase;
  }

  get #isNeeded(): boolean {
    const { shards, level } = this.#deps;
    return shards.isSharded && level.supports("orderedFeed") && !injectedBugs.feedIgnoresOrder;
  }

  beforeIteration(): boolean {
    this.#isOpen = null;
    if (!this.#isNeeded || !this.#deps.shards.system.replica.hasOneVoter) return true;
    if (this.#peers().length > 0) return true;
    // One answer for all shards keeps their entries in one WAL frame.
    return (this.#isOpen = this.#deps.hlc.next() > this.#appliedMs());
  }

  holds(operations: OperationQueue): boolean {
    if (!this.#isNeeded) return false;
    const { open } = operations;
    if (open.orderRound !== 0) return open.orderRound > this.#ended;
    if (!open.sharesFrame && !needsOrder(open)) return false;
    if (this.#isOpen === null) {
      this.#waiting.add(operations);
      this.#scheduleRound();
      return true;
    }
    // Outside an iteration, the last one may have applied entries. Another one is scheduled.
    if (!this.#deps.replicas.round.inIteration) return true;
    if (!this.#isOpen && this.#timer === null) this.#pass(this.#appliedMs());
    return !this.#isOpen;
  }

  onMessage(from: number, { kind, request, isReply, hlcMs }: TimestampQuery): void {
    if (!isReply) {
      this.#deps.transport.send(from, { kind, request, isReply: true, hlcMs: this.#latestMs() });
      return;
    }
    const round = this.#round;
    if (round === null || request !== this.#started) {
      if (this.#waitedMs.has(from)) this.#waitedMs.set(from, 0);
    } else if (round.unanswered.delete(from)) {
      this.#waitedMs.delete(from);
      round.latestMs = Math.max(round.latestMs, hlcMs);
      this.#check(round);
    }
  }

  close(): void {
    this.#timer?.cancel();
    this.#probeTimer?.cancel();
    this.#round = null;
    this.#waiting.clear();
  }

  /** Returns the other members that can vote in some shard. */
  #peers(): number[] {
    const { members, identity } = this.#deps;
    return members.ids().filter((id) => id !== identity.nodeId && !members.isReadReplica(id));
  }

  #appliedMs(): number {
    let timeMs = 0;
    for (const { replica } of this.#deps.shards.values())
      timeMs = Math.max(timeMs, replica.state.hlcMs);
    return timeMs;
  }

  /** Includes the entries that are not applied here, because their leader may have replied. */
  #latestMs(): number {
    let timeMs = this.#deps.hlc.latestMs;
    for (const { replica } of this.#deps.shards.values())
      timeMs = Math.max(timeMs, this.#lastEntryMs(replica));
    return timeMs;
  }

  #lastEntryMs({ log, lastIndex, state }: Replica): number {
    for (let index = lastIndex; index > state.appliedIndex; index--) {
      const entry = log.entryAt(index);
      if (entry === null) break;
      if (entry.type !== EntryType.normal) continue;
      readEntryHeader(viewOf(entry.data), this.#header);
      return Math.max(state.hlcMs, this.#header.hlcMs);
    }
    return state.hlcMs;
  }

  /** The round starts after this iteration, so that all shards share it. */
  #scheduleRound(): void {
    if (this.#isStartScheduled || this.#timer !== null) return;
    this.#isStartScheduled = true;
    this.#deps.environment.scheduler.soon(() => {
      this.#isStartScheduled = false;
      if (this.#waiting.size === 0 || this.#timer !== null) return;
      this.#started++;
      for (const operations of this.#waiting) operations.joinOrderRound(this.#started);
      this.#waiting.clear();
      this.#round = { unanswered: new Set(this.#peers()), latestMs: this.#latestMs() };
      this.#ask(this.#round);
    });
  }

  #ask(round: Round): void {
    for (const id of round.unanswered)
      if (!this.#query(id) && !this.#waitedMs.has(id)) this.#waitedMs.set(id, 0);
    this.#timer = this.#deps.environment.scheduler.after(RESEND_MS, () => {
      for (const id of round.unanswered)
        this.#waitedMs.set(id, (this.#waitedMs.get(id) ?? 0) + RESEND_MS);
      this.#ask(round);
    });
    this.#check(round);
  }

  /** Returns whether the query was sent. */
  #query(peer: number): boolean {
    const query = { request: this.#started, isReply: false, hlcMs: 0 };
    return this.#deps.transport.send(peer, { kind: "timestampQuery", ...query });
  }

  /** Without this, the next write would skip these peers, however long ago they have returned. */
  #probeSkipped(): void {
    const { scheduler } = this.#deps.environment;
    const skipped = this.#peers().filter(
      (id) => (this.#waitedMs.get(id) ?? 0) >= limits.feedOrderWaitMsMax,
    );
    for (const id of skipped) this.#query(id);
    this.#probeTimer =
      skipped.length === 0 ? null : scheduler.after(PROBE_MS, () => this.#probeSkipped());
  }

  #check(round: Round): void {
    const { unanswered, latestMs } = round;
    for (const id of unanswered) if (!this.#waitedMs.has(id)) return;
    let unheard = 0;
    for (const { id } of unanswered.size === 0 ? [] : this.#deps.shards.plan.shards) {
      const awaited = this.#awaitedVotersOf(id, unanswered);
      if (awaited.some((voter) => this.#waitedMs.get(voter)! < limits.feedOrderWaitMsMax)) return;
      if (awaited.length > 0) unheard = id;
    }
    if (unheard !== 0) this.#reportUnheard(unheard);
    if (unheard !== 0 && this.#probeTimer === null) this.#probeSkipped();
    this.#timer!.cancel();
    this.#round = null;
    this.#pass(latestMs);
  }

  /** Returns a shard's voters that have not answered, or none if they are not a quorum. */
  #awaitedVotersOf(shard: number, unanswered: ReadonlySet<number>): number[] {
    const { shards, remoteShards } = this.#deps;
    const voters =
      remoteShards.byId.get(shard)?.status?.voters ?? shards.get(shard)?.replica.conf.voters;
    const missing = [...unanswered].filter((id) => voters?.includes(id) ?? true);
    return 2 * missing.length > (voters?.length ?? 0) ? missing : [];
  }

  #reportUnheard(shard: number): void {
    const { clock, report } = this.#deps.environment;
    if (clock.monotonicMs() - this.#reportedMs < limits.feedOrderWaitMsMax) return;
    this.#reportedMs = clock.monotonicMs();
    report("warn", "change feed order depends on clocks", { shard });
  }

  /** Releases the writes once this node's clock is past `timeMs`. */
  #pass(timeMs: number): void {
    const { environment, hlc, replicas, shards } = this.#deps;
    const release = (): void => {
      hlc.observe(timeMs + 1);
      this.#timer = null;
      this.#ended = this.#started;
      // The iteration visits all replicas that have queued operations.
      replicas.round.schedule(shards.system.replica);
    };
    if (this.#isOpen !== false && hlc.next() > timeMs) release();
    // Without this pause, writes could advance the timestamps faster than the wall clock.
    else this.#timer = environment.scheduler.after(1, release);
  }
}

function needsOrder(batch: Batch): boolean {
  if (batch.isRoutine) return batch.loggedCount > 0;
  let isNeeded = false;
  batch.forEachStored((kind, { view }, at) => {
    isNeeded ||= kind === LOGGED && !UNORDERED.has(operationCommandId(view, at));
  });
  return isNeeded;
}
