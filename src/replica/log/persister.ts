// Puts what the core wants on disk into the log, and tells the core when it is durable.
import { failpoints } from "../../base/failpoints.ts";
import { type Entry, EntryType, type HardState, type Ready } from "../../raft/types.ts";
import type { Raft } from "../../raft/raft-core.ts";
import type { ReplicaLog } from "../replica-host.ts";

const COMPACT_AT = 1024;

/** The writes of one replica. */
export class Persister {
  readonly #shard: number;
  readonly #raft: Raft;
  readonly #relaxed: boolean;
  readonly #queue = new PersistQueue();
  #hardState: HardState;
  /** Told of the entries that go to the log. */
  onEntries: ((entries: readonly Entry[]) => void) | null = null;
  /** Bytes of entries that went to the log since the start. */
  appendedBytes = 0;

  /**
   * @param relaxed Entries count as persisted once they are in the log's buffer.
   * @param hardState As recovered.
   */
  constructor(shard: number, raft: Raft, relaxed: boolean, hardState: HardState) {
    this.#shard = shard;
    this.#raft = raft;
    this.#relaxed = relaxed;
    this.#hardState = hardState;
  }

  /** No write is on its way to the disk. */
  get isIdle(): boolean {
    return this.#queue.empty;
  }

  /** Appends the write of a ready, if it has one. */
  persist(log: ReplicaLog, ready: Ready): void {
    if (ready.write === 0) return;
    const shard = this.#shard;
    const { hardState, snapshot, entries } = ready;
    if (this.onEntries !== null && entries.length > 0) this.onEntries(entries);
    // The core uses its object again.
    if (hardState !== null) this.#hardState = { ...hardState };
    const hard = snapshot === null ? hardState : this.#hardState;
    // An installed snapshot replaces the whole log: nothing of before may come back at a restart.
    if (snapshot !== null) {
      log.appendSnapshotMark(shard, snapshot.index, snapshot.term);
      failpoints.reached?.("persist.mark.appended");
    }
    if (hard !== null) this.#persistWith(log, hard, entries);
    else {
      for (let i = 0; i < entries.length; i++) {
        const { term, index, type, data } = entries[i]!;
        this.appendedBytes += data.length;
        log.appendEntry(shard, term, index, type, data);
      }
    }
    failpoints.reached?.("persist.write.appended");
    if (ready.mustSync) log.requireSync();
    const early = this.#relaxed && !ready.mustSync && this.#queue.empty && !log.behind;
    if (early) this.#raft.persisted(ready.write);
    else {
      this.#queue.push(log.nextSequence, ready.write);
      log.urgent = true;
    }
  }

  /**
   * A crash may keep a beginning of the write, and that must be true by itself: the term before its
   * entries, the commit index never beyond the entries (those that are replaced look the same), but
   * before a change of members, which tells that the one before it was committed.
   */
  #persistWith(log: ReplicaLog, hard: HardState, entries: readonly Entry[]): void {
    const shard = this.#shard;
    const { term, vote, commit } = hard;
    let told = entries.length === 0 ? commit : Math.min(commit, entries[0]!.index - 1);
    log.appendHardState(shard, term, vote, told);
    for (let i = 0; i < entries.length; i++) {
      const entry = entries[i]!;
      const known = Math.min(commit, entry.index - 1);
      if (entry.type === EntryType.config && known > told) {
        told = known;
        log.appendHardState(shard, term, vote, told);
      }
      this.appendedBytes += entry.data.length;
      log.appendEntry(shard, entry.term, entry.index, entry.type, entry.data);
    }
    if (commit > told) log.appendHardState(shard, term, vote, commit);
  }

  /** The log is durable up to this frame. */
  onDurable(frame: number): void {
    const write = this.#queue.take(frame);
    if (write === 0) return;
    failpoints.reached?.("persist.write.durable");
    this.#raft.persisted(write);
  }
}

/** Pairs of (frame, write), both rising. */
export class PersistQueue {
  readonly #frames: number[] = [];
  readonly #writes: number[] = [];
  #head = 0;

  get empty(): boolean {
    return this.#head === this.#frames.length;
  }

  push(frame: number, write: number): void {
    this.#frames.push(frame);
    this.#writes.push(write);
  }

  /** Takes all pairs up to a frame; returns the newest write among them, 0 when there is none. */
  take(frame: number): number {
    let write = 0;
    while (this.#head < this.#frames.length && this.#frames[this.#head]! <= frame) {
      write = this.#writes[this.#head]!;
      this.#head++;
    }
    if (this.#head === this.#frames.length) {
      this.#frames.length = 0;
      this.#writes.length = 0;
      this.#head = 0;
    } else if (this.#head >= COMPACT_AT) {
      this.#frames.splice(0, this.#head);
      this.#writes.splice(0, this.#head);
      this.#head = 0;
    }
    return write;
  }
}
