// The node's log as its replicas see it: they append to it, and say when somebody waits.
import type { FoundEntries } from "../../raft/types.ts";
import type { Wal } from "../../wal/wal.ts";
import type { ReplicaLog } from "../replica-host.ts";

/** Bytes that may wait for the disk before relaxed sync stops calling entries persisted early. */
const BEHIND_BYTES = 16 * 1024 * 1024;

export class LogView implements ReplicaLog {
  urgent = false;
  readonly #wal: Wal;
  appendedBytes = 0;

  constructor(wal: Wal) {
    this.#wal = wal;
  }

  get writing(): boolean {
    return this.#wal.writing;
  }

  get nextSequence(): number {
    return this.#wal.nextSequence;
  }

  get behind(): boolean {
    return this.#wal.pendingBytes > BEHIND_BYTES;
  }

  copies(bytes: number): boolean {
    return this.#wal.copies(bytes);
  }

  appendEntry(shard: number, term: number, index: number, type: number, bytes: Uint8Array): void {
    this.appendedBytes += bytes.length;
    this.#wal.appendEntry(shard, term, index, type, bytes);
  }

  appendSnapshotMark(shard: number, index: number, term: number): void {
    this.#wal.appendSnapshotMark(shard, index, term);
  }

  appendHardState(shard: number, term: number, vote: number, commit: number): void {
    this.#wal.appendHardState(shard, term, vote, commit);
  }

  async readEntries(shard: number, from: number, bytesMax: number): Promise<FoundEntries | null> {
    // What is read was an entry of the core when it was written.
    return (await this.#wal.history.read(shard, from, bytesMax)) as FoundEntries | null;
  }

  requireSync(): void {
    this.#wal.requireSync();
  }
}
