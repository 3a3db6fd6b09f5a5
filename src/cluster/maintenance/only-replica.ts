// Handles corruption in a shard's only replica while a joining node waits for a snapshot. No other
// replica can repair the data, and the risk of further loss grows until a second replica exists, so
// the corrupt keys are discarded.
import type { Buffer } from "node:buffer";
import { limits } from "../../base/limits/limits.ts";
import type { KeyspaceStore } from "../../storage/store.ts";
import type { CorruptEntry } from "../../storage/disk/entry-reader.ts";
import { discardCorruptKeys } from "../../storage/disk/discard-corrupt.ts";
import { repairLocally, referrerOf } from "../../storage/disk/entry-repair.ts";
import { unlessCorrupt } from "../../storage/disk/value-log.ts";
import type { SnapshotFile } from "../../replica/snapshots/snapshot-store.ts";
import type { Replica } from "../../replica/replica.ts";
import type { SnapshotManager } from "../../replica/snapshots/snapshot-manager.ts";
import type { ValueFiles } from "../../storage/disk/value-files.ts";
import type { SnapshotTransfers } from "../catch-up/snapshot-transfers.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import { pageIn } from "../../storage/disk/page-entry.ts";

const KEY_TEXT_MAX = 100;

/** Formats key names for the server log. */
export function formatKeys(keys: readonly Buffer[]): string {
  return keys.map((key) => JSON.stringify(key.toString("utf8", 0, KEY_TEXT_MAX))).join(" ");
}

interface OnlyReplicaDeps {
  readonly environment: NodeEnvironment;
  readonly shardId: number;
  readonly replica: Replica;
  readonly values: ValueFiles | null;
  readonly snapshots: SnapshotManager;
  readonly transfers: SnapshotTransfers;
}

export class OnlyReplica {
  readonly #deps: OnlyReplicaDeps;
  /** The number of corrupt entries that were discarded since the node started. */
  #discardedEntries = 0;
  /** The snapshot that was the newest when keys were last discarded, and so still contains them. */
  #outdated: { readonly snapshot: SnapshotFile | null } | null = null;

  constructor(deps: OnlyReplicaDeps) {
    this.#deps = deps;
  }

  /**
   * Whether a restart would bring back discarded keys. No snapshot may be sent in that state,
   * because the replicas would then diverge.
   */
  get isUnsaved(): boolean {
    return this.#outdated?.snapshot === this.#deps.snapshots.newest;
  }

  /**
   * Whether this many corrupt entries should be discarded. This replica must be the only voter, and
   * a transfer to each learner must have failed on corruption. Extensive corruption is left alone,
   * because it suggests a missing file that an operator may still restore.
   */
  shouldDiscard(entries: number): boolean {
    const { replica, transfers } = this.#deps;
    const { conf, isLeader } = replica;
    if (!isLeader || !replica.isSoleVoter || conf.learners.length === 0) return false;
    if (this.#discardedEntries + entries > limits.discardedEntriesMax) return false;
    return conf.learners.every((learner) => transfers.sender.hasFailedOnCorruption(learner));
  }

  /**
   * Deletes the keys of a corrupt value log entry, unless it has become readable again. No snapshot
   * or long read may be using the store. Returns false if the entry's hash table leaf is also
   * corrupt, which must be handled first, or if a transaction has locked its slot.
   */
  discard(store: KeyspaceStore, corruptEntry: CorruptEntry): boolean {
    const { shardId, replica, values, snapshots, environment } = this.#deps;
    const { db, slot, location, error } = corruptEntry;
    // A transaction's part must find the data on which it was evaluated.
    if (store.ownership.isLocked(slot) && !store.ownership.isMigrating(slot)) return false;
    const isNeeded = unlessCorrupt(() => repairLocally(store, corruptEntry) === "needed");
    if (isNeeded === null) return false;
    if (!isNeeded || isReadableAgain(store, corruptEntry)) return true;
    const bytes = unlessCorrupt(() => values!.bytesAt(location)) ?? new Uint8Array(0);
    const lost = discardCorruptKeys(store, corruptEntry, bytes);
    replica.state.changes?.discardAll("corrupt keys were discarded");
    this.#discardedEntries++;
    this.#outdated = { snapshot: snapshots.newest };
    const what = { database: store.databases.indexOf(db), slot, count: lost.count };
    const part = lost.elements === undefined ? {} : { elements: lost.elements };
    const fields = {
      shard: shardId,
      ...what,
      ...part,
      keys: formatKeys(lost.keys),
      ...error.facts,
    };
    const text = "corrupt data: keys discarded so that a new node can join";
    environment.report("error", text, fields);
    return true;
  }
}

function isReadableAgain(store: KeyspaceStore, corruptEntry: CorruptEntry): boolean {
  const { location, page } = corruptEntry;
  if (page !== undefined) {
    const entry = unlessCorrupt(() => store.residency!.reader.log.readNow(location));
    return entry !== null && pageIn(entry, store.nodes.handles.storedOf(page).checksum) !== null;
  }
  const { leaf, ref } = referrerOf(store, corruptEntry)!;
  const read = (): unknown =>
    ref === 0 ? store.table.loadLeaf(leaf) : store.residency!.entryOf(ref);
  return unlessCorrupt(read) !== null;
}
