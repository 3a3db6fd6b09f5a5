// The leader's view of one follower: how far its log matches, and which appends are in flight. The
// states and names follow etcd's tracker package.
import { invariant } from "../base/invariant.ts";
import type { Entry, Index, NodeId, ProgressState, ProgressView, Term } from "./types.ts";

/**
 * The flow control window of unacknowledged appends, limited in number and in bytes. It is a ring
 * buffer with the last index and size of each append, oldest first.
 */
export class Inflights {
  count = 0;
  bytes = 0;
  readonly #countMax: number;
  readonly #bytesMax: number;
  #indexes: number[] = [];
  #sizes: number[] = [];
  #head = 0;

  constructor(countMax: number, bytesMax: number) {
    this.#countMax = countMax;
    this.#bytesMax = bytesMax;
  }

  get full(): boolean {
    return this.count >= this.#countMax || this.bytes >= this.#bytesMax;
  }

  /** The number of bytes that may still be sent. */
  get freeBytes(): number {
    return Math.max(0, this.#bytesMax - this.bytes);
  }

  /** Records an append whose last entry is at `lastIndex`. */
  add(lastIndex: Index, bytes: number): void {
    invariant(!this.full, "no append is sent while the window is full");
    if (this.count === this.#indexes.length) this.#grow();
    const slot = (this.#head + this.count) % this.#indexes.length;
    this.#indexes[slot] = lastIndex;
    this.#sizes[slot] = bytes;
    this.count++;
    this.bytes += bytes;
  }

  /** Removes the appends that end at or before `index`. */
  freeUpTo(index: Index): void {
    while (this.count > 0 && this.#indexes[this.#head]! <= index) {
      this.bytes -= this.#sizes[this.#head]!;
      this.#head = (this.#head + 1) % this.#indexes.length;
      this.count--;
    }
  }

  /** Removes the appends that end after `index`. */
  dropAfter(index: Index): void {
    while (this.count > 0) {
      const last = (this.#head + this.count - 1) % this.#indexes.length;
      if (this.#indexes[last]! <= index) return;
      this.bytes -= this.#sizes[last]!;
      this.count--;
    }
  }

  reset(): void {
    this.count = 0;
    this.bytes = 0;
    this.#head = 0;
  }

  #grow(): void {
    const capacity = Math.max(4, Math.min(this.#indexes.length * 2, this.#countMax));
    const indexes = new Array<number>(capacity).fill(0);
    const sizes = new Array<number>(capacity).fill(0);
    for (let at = 0; at < this.count; at++) {
      const slot = (this.#head + at) % this.#indexes.length;
      indexes[at] = this.#indexes[slot]!;
      sizes[at] = this.#sizes[slot]!;
    }
    this.#indexes = indexes;
    this.#sizes = sizes;
    this.#head = 0;
  }
}

/**
 * The replication state of one member, as tracked by the leader.
 *
 * - probe: one append is sent at a time, until the point where the logs match is found.
 * - replicate: appends are streamed without waiting for their acknowledgments.
 * - snapshot: no appends are sent until the snapshot has arrived or failed.
 */
export class Progress {
  readonly id: NodeId;
  readonly inflights: Inflights;
  state: ProgressState = "probe";
  match: Index = 0;
  next: Index = 1;
  learner = false;
  /**
   * True if the member has responded since the last quorum check, at most an election timeout ago.
   */
  active = false;
  /** The value of `active` in the previous period. */
  activeBefore = false;
  /** The newest heartbeat round that the member has acknowledged. */
  round = 0;
  /**
   * 0 if the member's log is trusted. Otherwise, the number that identifies the member's current
   * run (incarnation), before which it may have lost entries. See `Raft.distrust`.
   */
  untrustedIncarnation = 0;
  /** The commit index that the member has on disk. */
  commit: Index = 0;
  /** The commit index in the last append that was sent to the member. */
  commitSent: Index = 0;
  /** In the replicate state: whether the member may learn the commit index late. */
  acceptsLateCommit = false;
  /** Whether the member has declined entries in this term. See `Raft.declineEntries`. */
  hasDeclined = false;
  /** For such a member: whether the others were no quorum at the last quorum check. */
  isNeeded = false;
  /** In the probe state: true while waiting for the response to an append or a heartbeat. */
  probeSent = false;
  /** In the replicate state: true from a full send queue until the member next responds. */
  isSendQueueFull = false;
  /** True if an append must be sent at the next opportunity, even if it is empty. */
  sendWanted = false;
  /** True if `match` has increased since the last periodic heartbeat. */
  advanced = false;
  /** The index and term of the last entry that was sent in the replicate state. */
  sentIndex: Index = 0;
  sentTerm: Term = 0;
  /** The first index that is being read from the WAL files for the member, or 0 if none is. */
  fetchingFrom: Index = 0;
  /** The entries after `sentIndex` that were read from these files, but did not fit the window. */
  fetched: readonly Entry[] | null = null;
  /** In the snapshot state: a lower bound for the index of the snapshot in transit. */
  snapshotIndex: Index = 0;

  constructor(id: NodeId, inflightMessagesMax: number, inflightBytesMax: number) {
    this.id = id;
    this.inflights = new Inflights(inflightMessagesMax, inflightBytesMax);
  }

  /** Resets all progress, at the start of a leader's term. */
  reset(next: Index): void {
    this.state = "probe";
    this.match = 0;
    this.next = next;
    this.active = false;
    // No member has had a chance to respond in this term yet.
    this.activeBefore = true;
    this.round = 0;
    this.untrustedIncarnation = 0;
    this.commit = 0;
    this.commitSent = 0;
    this.hasDeclined = this.isNeeded = false;
    this.acceptsLateCommit = false;
    this.probeSent = false;
    this.isSendQueueFull = false;
    this.sendWanted = false;
    this.advanced = false;
    this.sentIndex = 0;
    this.fetchingFrom = 0;
    this.fetched = null;
    this.snapshotIndex = 0;
    this.inflights.reset();
  }

  becomeProbe(): void {
    const next =
      this.state === "snapshot" ? Math.max(this.match, this.snapshotIndex) + 1 : this.match + 1;
    this.state = "probe";
    this.next = next;
    this.fetched = null;
    this.acceptsLateCommit = false;
    this.probeSent = false;
    this.isSendQueueFull = false;
    this.snapshotIndex = 0;
    this.inflights.reset();
  }

  becomeReplicate(): void {
    this.state = "replicate";
    this.next = this.match + 1;
    this.probeSent = false;
    this.isSendQueueFull = false;
    this.snapshotIndex = 0;
    this.inflights.reset();
  }

  becomeSnapshot(index: Index): void {
    this.state = "snapshot";
    this.fetched = null;
    this.acceptsLateCommit = false;
    this.probeSent = false;
    this.isSendQueueFull = false;
    this.snapshotIndex = index;
    this.inflights.reset();
  }

  /** Rewinds to `index`, because the append after it did not fit into the send queue. */
  rewindTo(index: Index, term: Term): void {
    if (this.state !== "replicate" || index >= this.next || index < this.match) return;
    this.next = index + 1;
    this.sentIndex = index;
    this.sentTerm = term;
    this.inflights.dropAfter(index);
    this.isSendQueueFull = true;
    this.sendWanted = true;
  }

  /** Records an acknowledged index. Returns whether `match` increased. */
  maybeUpdate(index: Index): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    this.probeSent = false;
    this.isSendQueueFull = false;
    this.advanced = true;
    return true;
  }

  /**
   * Handles the rejection of an append after index `rejected`, where the follower's log matches at
   * most up to `hint`. Returns false if the rejection is stale, which is possible because messages
   * can be reordered and duplicated.
   */
  maybeDecrease(rejected: Index, hint: Index): boolean {
    if (this.state === "snapshot") return false;
    if (this.state === "replicate") {
      if (rejected <= this.match || rejected >= this.next) return false;
      this.becomeProbe();
      return true;
    }
    if (rejected !== this.next - 1) return false;
    this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
    this.probeSent = false;
    return true;
  }

  /**
   * Records a changed incarnation number from the member's responses. A nonzero number means that
   * the member restarted and may have lost the end of its log. Its earlier acknowledgments then
   * count only up to its durable commit index, and a probe from the old match index finds the rest.
   */
  setUntrustedIncarnation(untrustedIncarnation: number, commit: Index): void {
    this.untrustedIncarnation = untrustedIncarnation;
    // A log becomes trusted again only through the leader's full commit index.
    this.acceptsLateCommit = false;
    if (untrustedIncarnation === 0 || this.match <= commit) return;
    const end = this.match + 1;
    this.match = commit;
    if (this.state === "snapshot") return;
    this.becomeProbe();
    this.next = end;
  }

  /** True if the member has responded within the last one to two election timeouts. */
  get recentActive(): boolean {
    return this.active || this.activeBefore;
  }

  /** Starts the next period for which `active` is tracked. */
  resetActivity(): void {
    this.activeBefore = this.active;
    this.active = false;
  }

  view(): ProgressView {
    return {
      id: this.id,
      state: this.state,
      learner: this.learner,
      match: this.match,
      next: this.next,
      active: this.recentActive,
      round: this.round,
      inflightMessages: this.inflights.count,
      inflightBytes: this.inflights.bytes,
      snapshotIndex: this.snapshotIndex,
    };
  }
}
