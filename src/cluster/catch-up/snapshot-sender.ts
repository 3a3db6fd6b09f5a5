// Sends snapshots of one shard to followers that need entries that are no longer in the Raft log. A
// transfer that has started continues after a leader change, because a snapshot contains only
// committed state.
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { isValueCorruption } from "../../storage/disk/value-log.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import type { SnapshotRequest, Term } from "../../raft/types.ts";
import { SnapshotOutcome } from "../../transport/generated/messages.ts";
import type { SnapshotStatus } from "../../transport/peer-message.ts";
import { hasCaughtUp } from "../membership/membership-rules.ts";
import { OutgoingSnapshot, type OutgoingStream } from "./outgoing-snapshot.ts";
import type { QueuedTransfer, TransferQueue } from "./transfer-queue.ts";
import type { TransferView } from "./transfer-view.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Replica } from "../../replica/replica.ts";
import type { SnapshotStore } from "../../replica/snapshots/snapshot-store.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { TransferPacer } from "./transfer-pacer.ts";

/** The minimum interval between "waiting" statuses to a queued follower. */
const NOTIFY_INTERVAL_MS = 1_000;

/** How long the sender may create and send chunks before it yields to client requests. */
const SEND_SLICE_MS = 4;

const FIRST_REASON = "the replica needs entries that are no longer in the Raft log";

/** The transfer to one follower that needs a snapshot. */
interface FollowerTransfer extends QueuedTransfer {
  readonly to: number;
  /** The term in which the Raft core last requested the snapshot. */
  term: Term;
  /** The lowest snapshot index from which this node's Raft log can continue. */
  indexMin: number;
  readonly startedMs: number;
  /** Null while the transfer is queued, or while another node is sending a snapshot. */
  snapshot: OutgoingSnapshot | null;
  /** Whether another node is sending a snapshot to the follower. */
  isElsewhere: boolean;
  /** The transfer ID, or 0 before the transfer starts. */
  id: number;
  /** When the transfer last made progress. */
  progressMs: number;
  /** When the retransmission timer was last reset, by progress or by a retransmission. */
  retransmitMs: number;
  notifiedMs: number;
}

/** The number of earlier transfers to a follower, and the reason for the next one. */
interface TransferHistory {
  attempts: number;
  why: string;
}

interface SnapshotSenderDeps {
  readonly clock: Clock;
  readonly nodeId: number;
  readonly counterBase: number;
  readonly transport: Pick<PeerTransport, "send">;
  readonly shardId: number;
  readonly replica: Pick<
    Replica,
    "appliedIndex" | "conf" | "isLeader" | "keyspace" | "lastIndex" | "progressOf" | "term"
  > & { readonly catchUp: Pick<Replica["catchUp"], "reportSnapshot" | "reportSnapshotIndex"> };
  readonly store: Pick<SnapshotStore, "yieldToLoop">;
  /** The queue that limits concurrent transfers. All shards of the node share it. */
  readonly queue: TransferQueue;
  /** Limits the rate of transfers. All shards of the node share it. */
  readonly pacer: Pick<TransferPacer, "onSent" | "onReceived" | "isLimitingSenders">;
  /** Returns the current state as a stream for a node. Later writes do not affect it. */
  readonly stream: (to: number) => OutgoingStream;
  /** Returns the approximate size of a snapshot of the current state. */
  readonly stateBytes: () => number;
  readonly scheduleIteration: () => void;
  readonly report: NodeEnvironment["report"];
}

export class SnapshotSender {
  readonly #deps: SnapshotSenderDeps;
  readonly #followers = new Map<number, FollowerTransfer>();
  readonly #history = new Map<number, TransferHistory>();
  #nextId: number;

  constructor(deps: SnapshotSenderDeps) {
    this.#deps = deps;
    this.#nextId = deps.counterBase + 1;
  }

  /** Whether no follower needs a snapshot from this replica. */
  get isIdle(): boolean {
    return this.#followers.size === 0;
  }

  /** Whether a transfer is reading this replica's state. */
  get isReading(): boolean {
    return [...this.#followers.values()].some(({ snapshot }) => snapshot?.isEnded === false);
  }

  /** Handles a follower's request for a snapshot of at most `bytesMax`, or of any size if 0. */
  onWanted(to: number, bytesMax: number): void {
    if (bytesMax === 0 || this.#deps.stateBytes() <= bytesMax) this.start({ to, indexMin: 0 });
  }

  /** Queues a transfer to a follower, unless a sufficient one is already queued or in progress. */
  start({ to, indexMin }: SnapshotRequest): void {
    const { clock, replica, queue, pacer, shardId } = this.#deps;
    const { term } = replica;
    const known = this.#followers.get(to);
    if (known !== undefined && this.#isStillSufficient(known, indexMin)) return;
    const nowMs = clock.monotonicMs();
    const follower: FollowerTransfer = {
      to,
      term,
      indexMin,
      startedMs: nowMs,
      snapshot: null,
      isElsewhere: false,
      id: 0,
      progressMs: nowMs,
      retransmitMs: nowMs,
      notifiedMs: Number.NEGATIVE_INFINITY,
      kind: replica.conf.voters.includes(to) ? "voter" : "learner",
      shard: shardId,
      // A new node can do nothing without the system shard, which is small once it has no slots.
      isSmall: shardId === SYSTEM_SHARD && replica.keyspace.ownership.count === 0,
      get isSlow(): boolean {
        const { snapshot } = follower;
        if (snapshot === null || pacer.isLimitingSenders) return false;
        const speed = snapshot.speed.at(clock.monotonicMs(), snapshot.ackedBytes);
        return speed >= 0 && speed < limits.transferSlowBytes;
      },
      begin: () => this.#begin(follower),
    };
    invariant(!this.#followers.has(to), "a follower's transfer ends before its next one is queued");
    this.#followers.set(to, follower);
    queue.enqueue(follower);
    if (follower.snapshot === null && this.#followers.has(to)) this.#wait(follower, nowMs);
  }

  /**
   * Handles a repeated request from the Raft core, possibly in a later term. Returns true if the
   * existing transfer is sufficient, and otherwise ends it.
   */
  #isStillSufficient(follower: FollowerTransfer, indexMin: number): boolean {
    const { replica } = this.#deps;
    const index = follower.snapshot?.stream.meta.index ?? Infinity;
    const isOfTerm = follower.term === replica.term;
    if (isOfTerm || (!follower.isElsewhere && index >= indexMin)) {
      follower.term = replica.term;
      if (follower.snapshot !== null) replica.catchUp.reportSnapshotIndex(follower.to, index);
      return true;
    }
    this.#end(follower, false, "leadership changed, and the Raft log has moved past the snapshot");
    return false;
  }

  /** Starts a transfer when the queue admits it. */
  #begin(follower: FollowerTransfer): void {
    const { clock, replica, stateBytes, report } = this.#deps;
    const { catchUp } = replica;
    const { to, indexMin, term } = follower;
    invariant(follower.snapshot === null, "a follower is sent one snapshot at a time");
    const stream = this.#deps.stream(to);
    const { index } = stream.meta;
    const nowMs = clock.monotonicMs();
    follower.id = this.#nextId++;
    follower.progressMs = follower.retransmitMs = nowMs;
    const fields = { id: follower.id, term, indexMin: Math.max(1, indexMin) };
    follower.snapshot = new OutgoingSnapshot(stream, { ...fields, totalBytes: stateBytes() });
    follower.snapshot.speed.record(nowMs, 0);
    catchUp.reportSnapshotIndex(to, index);
    failpoints.reached?.("send.started");
    const history = this.#history.getOrInsert(to, { attempts: 0, why: FIRST_REASON });
    history.attempts++;
    const { attempts: attempt, why } = history;
    report("info", "sending a snapshot", { to, index, attempt, why });
    this.#pump(follower, follower.snapshot);
  }

  /** Handles the receiver's status: an acknowledgment, a progress report or the final outcome. */
  onStatus(from: number, status: SnapshotStatus): void {
    const follower = this.#followers.get(from);
    if (follower === undefined || follower.id !== status.stream || follower.id === 0) return;
    const { outcome, detail } = status;
    const nowMs = this.#deps.clock.monotonicMs();
    if (outcome === SnapshotOutcome.elsewhere) {
      follower.progressMs = nowMs;
      this.#deferToOtherSender(follower, status.index);
      return;
    }
    if (outcome !== SnapshotOutcome.receiving) {
      this.#end(follower, outcome === SnapshotOutcome.installed, detail);
      return;
    }
    const { snapshot } = follower;
    if (snapshot === null) return;
    const hasAdvanced = snapshot.acknowledge(status.chunksAccepted);
    if (hasAdvanced || status.isWorking) follower.progressMs = follower.retransmitMs = nowMs;
    if (status.loadedBytes > 0 && snapshot.loadedBytes === 0) snapshot.speed.reset();
    snapshot.loadedBytes = status.loadedBytes;
    snapshot.speed.record(
      nowMs,
      snapshot.loadedBytes > 0 ? snapshot.loadedBytes : snapshot.ackedBytes,
    );
    this.#pump(follower, snapshot);
  }

  /**
   * Stops sending because another node's snapshot is sufficient, and has the Raft log retained from
   * that snapshot's index on.
   */
  #deferToOtherSender(follower: FollowerTransfer, index: number): void {
    const { replica, queue, report } = this.#deps;
    const { to } = follower;
    if (!follower.isElsewhere) {
      follower.isElsewhere = true;
      follower.snapshot?.stream.release();
      follower.snapshot = null;
      queue.remove(follower);
      report("info", "snapshot skipped: another node is sending one", { to, index });
    }
    if (follower.term === replica.term) replica.catchUp.reportSnapshotIndex(to, index);
  }

  /** Resumes sending when the connection has buffer space again. */
  onWritable(id: number): void {
    const follower = this.#followers.get(id);
    if (follower?.snapshot) this.#pump(follower, follower.snapshot);
  }

  /** Retransmits the unacknowledged chunks after a reconnect, because they may have been lost. */
  onPeerUp(id: number): void {
    const follower = this.#followers.get(id);
    if (!follower?.snapshot) return;
    follower.snapshot.rewind();
    this.#pump(follower, follower.snapshot);
  }

  /** Ends the transfer, unless it has started and can resume on the next connection. */
  onPeerDown(id: number): void {
    const follower = this.#followers.get(id);
    if (follower === undefined) return;
    if (follower.snapshot === null && !follower.isElsewhere)
      this.#end(follower, false, "connection lost");
  }

  /** Aborts stalled transfers, and notifies queued followers. */
  tick(): void {
    const { replica, clock } = this.#deps;
    const nowMs = clock.monotonicMs();
    for (const follower of this.#followers.values()) this.#check(follower, nowMs);
    for (const to of this.#history.keys()) {
      const progress = replica.progressOf(to);
      if (progress !== null && hasCaughtUp(progress, replica.lastIndex)) this.#history.delete(to);
    }
  }

  #check(follower: FollowerTransfer, nowMs: number): void {
    const { replica } = this.#deps;
    const { snapshot, to, isElsewhere } = follower;
    if (replica.isLeader && replica.progressOf(to) === null) {
      this.#end(follower, false, `node ${to} is no longer a member`);
      return;
    }
    const isOutdated = follower.term !== replica.term || !replica.isLeader;
    if (isOutdated && snapshot === null) {
      this.#end(follower, false, "this node is no longer the leader");
      return;
    }
    if (snapshot === null && !isElsewhere) {
      this.#wait(follower, nowMs);
      return;
    }
    const stallMs = limits.transferStallMsMax;
    if (nowMs - follower.progressMs > stallMs) {
      this.#end(follower, false, `node ${to} has accepted no data for ${stallMs / 1000} s`);
      return;
    }
    if (snapshot === null) return;
    if (nowMs - follower.retransmitMs > stallMs / 3) {
      follower.retransmitMs = nowMs;
      snapshot.rewind();
    }
    this.#pump(follower, snapshot);
  }

  /**
   * Keeps a queued follower waiting. Its snapshot will include at least everything applied so far,
   * so the Raft log is needed only after the applied index.
   */
  #wait(follower: FollowerTransfer, nowMs: number): void {
    const { nodeId, transport, replica, shardId } = this.#deps;
    const { catchUp } = replica;
    const { to } = follower;
    catchUp.reportSnapshotIndex(to, replica.appliedIndex);
    if (nowMs - follower.notifiedMs < NOTIFY_INTERVAL_MS) return;
    follower.notifiedMs = nowMs;
    const detail = `node ${nodeId} is sending other snapshots first`;
    const { waiting: outcome } = SnapshotOutcome;
    transport.send(to, { ...emptyStatus, shard: shardId, outcome, detail });
  }

  #pump(follower: FollowerTransfer, state: OutgoingSnapshot): void {
    const { clock, transport, store, queue, pacer } = this.#deps;
    if (state.isPausing) return;
    const startedMs = clock.monotonicMs();
    for (;;) {
      if (state.needsPiece && this.#waitsForDisk(follower, state)) return;
      let chunk;
      try {
        chunk = state.next();
      } catch (error) {
        if (!isValueCorruption(error)) throw error;
        this.#end(follower, false, error.message);
        return;
      }
      if (chunk === null || !transport.send(follower.to, chunk)) return;
      state.onSent();
      failpoints.reached?.("send.chunk.sent");
      // The whole state has been read, so the next transfer may start before this one is
      // acknowledged.
      if (state.isEnded) queue.remove(follower);
      const paced = pacer.onSent(chunk.data.length);
      if (paced === null && clock.monotonicMs() - startedMs < SEND_SLICE_MS) continue;
      void this.#pause(follower, state, paced ?? store.yieldToLoop());
      return;
    }
  }

  /** Yields to other work, and resumes sending when `until` resolves. */
  async #pause(
    follower: FollowerTransfer,
    state: OutgoingSnapshot,
    until: Promise<void>,
  ): Promise<void> {
    state.isPausing = true;
    await until;
    state.isPausing = false;
    if (follower.snapshot === state) this.#pump(follower, state);
  }

  /** Returns true if the next piece must wait for the disk. Sending then resumes automatically. */
  #waitsForDisk(follower: FollowerTransfer, state: OutgoingSnapshot): boolean {
    if (state.isPreparing) return true;
    const reading = state.stream.prepare();
    if (reading === null) return false;
    state.isPreparing = true;
    const resume = (): void => {
      state.isPreparing = false;
      if (follower.snapshot === state) this.#pump(follower, state);
    };
    // A read error can be ignored here, because the piece that needs the value will throw it again.
    void reading.then(resume, resume);
    return true;
  }

  #end(follower: FollowerTransfer, ok: boolean, detail: string): void {
    const { clock, replica, queue, scheduleIteration, report } = this.#deps;
    const { to, snapshot } = follower;
    failpoints.reached?.("send.ended");
    this.#followers.delete(to);
    queue.remove(follower);
    follower.snapshot = null;
    snapshot?.stream.release();
    // Skip the report if the term has changed, or the Raft core would take it for the result of a
    // later request.
    if (follower.term === replica.term) replica.catchUp.reportSnapshot(to, ok);
    scheduleIteration();
    const history = this.#history.get(to);
    if (history !== undefined) {
      history.why = ok
        ? "the replica fell behind again"
        : `the previous transfer failed: ${detail}`;
    }
    if (snapshot === null) return;
    const ms = Math.round(clock.monotonicMs() - follower.startedMs);
    const fields = { to, index: snapshot.stream.meta.index, ms, detail };
    report(ok ? "info" : "warn", ok ? "snapshot sent" : "snapshot not sent", fields);
  }

  /** Ends all transfers, because the replica is being removed from this node. */
  close(): void {
    for (const follower of this.#followers.values()) {
      this.#end(follower, false, "the replica is being removed from this node");
    }
  }

  /** Lists the outgoing transfers, for status reports. */
  list(): readonly TransferView[] {
    return [...this.#followers.values()].map((follower) => this.#viewOf(follower));
  }

  #viewOf({ to, snapshot, isElsewhere }: FollowerTransfer): TransferView {
    const { clock, nodeId, shardId, stateBytes } = this.#deps;
    const attempt = this.#history.get(to)?.attempts ?? 0;
    const common = { shard: shardId, from: nodeId, to, attempt };
    if (snapshot === null) {
      const phase = isElsewhere ? "elsewhere" : "waits";
      const totalBytes = isElsewhere ? 0 : stateBytes();
      return { ...common, phase, bytes: 0, totalBytes, bytesPerSecond: -1 };
    }
    const isLoading = snapshot.loadedBytes > 0;
    const bytes = isLoading ? snapshot.loadedBytes : snapshot.ackedBytes;
    const expectedBytes = Math.max(snapshot.info.totalBytes, snapshot.ackedBytes);
    const totalBytes = snapshot.isAcknowledged ? snapshot.ackedBytes : expectedBytes;
    const bytesPerSecond = snapshot.speed.at(clock.monotonicMs(), bytes);
    const phase = isLoading ? "loads" : "sends";
    return { ...common, phase, bytes, totalBytes, bytesPerSecond };
  }
}

/** The default fields of a `SnapshotStatus` message. */
export const emptyStatus = {
  kind: "snapshotStatus",
  shard: 0,
  stream: 0,
  chunksAccepted: 0,
  outcome: 0,
  detail: "",
  isWorking: false,
  loadedBytes: 0,
  index: 0,
  bytesMax: 0,
} as const;
