// Collects the Raft state of each shard from the WAL's records at startup.
import { invariant } from "../../base/invariant.ts";
import type { Entry } from "../../raft/types.ts";
import type { EntryType, HardState } from "../../raft/types.ts";
import type { WalVisitor } from "../../wal/wal-types.ts";

/** The Raft state of one shard, as recovered from the WAL. */
export class RecoveredShard {
  hardState: HardState = { term: 0, vote: 0, commit: 0 };
  /** The index of the newest snapshot that the WAL records as durable, or 0 if there is none. */
  snapshotIndex = 0;
  snapshotTerm = 0;
  /** Consecutive entries. If an index was written more than once, the last write counts. */
  readonly entries: Entry[] = [];

  /** Returns the entries after `index`. */
  tailAfter(index: number): Entry[] {
    const first = this.entries[0];
    if (first === undefined) return [];
    invariant(
      this.entries.at(-1)!.index === first.index + this.entries.length - 1,
      "recovered entries have no gaps",
    );
    return this.entries.slice(Math.max(0, index + 1 - first.index));
  }
}

/** Groups the WAL's records by shard, and resolves overwritten entries. */
export class WalRecovery implements WalVisitor {
  readonly shards: Map<number, RecoveredShard> = new Map();

  onEntry(shard: number, term: number, index: number, type: number, bytes: Uint8Array): void {
    const recovered = this.#shard(shard);
    const entries = recovered.entries;
    const first = entries[0];
    if (first !== undefined) {
      const offset = index - first.index;
      if (offset < 0 || offset > entries.length) entries.length = 0;
      else entries.length = offset;
    }
    invariant(
      entries.length === 0 || entries.at(-1)!.index + 1 === index,
      "a recovered entry directly follows the previous one",
    );
    entries.push({ term, index, type: type as EntryType, data: bytes });
  }

  onHardState(shard: number, term: number, vote: number, commit: number): void {
    this.#shard(shard).hardState = { term, vote, commit };
  }

  onSnapshotMetadata(shard: number, index: number, term: number, replacesLog: boolean): void {
    const recovered = this.#shard(shard);
    if (replacesLog) recovered.entries.length = 0;
    recovered.snapshotIndex = index;
    recovered.snapshotTerm = term;
  }

  onDrop(shard: number): void {
    this.shards.delete(shard);
  }

  #shard(shard: number): RecoveredShard {
    return this.shards.getOrInsertComputed(shard, () => new RecoveredShard());
  }
}
