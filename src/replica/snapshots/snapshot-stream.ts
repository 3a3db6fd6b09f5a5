// Produces the bytes of a replica's snapshot in chunks, while the replica continues to apply
// entries.
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { failpoints } from "../../base/failpoints.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import type { KeyspaceSnapshot } from "../../storage/snapshots/keyspace-snapshot.ts";
import type { ShardState } from "../apply/applier.ts";
import { SessionTable } from "../apply/session-table.ts";
import {
  encodeEnd,
  encodeMeta,
  magicOf,
  makeSection,
  sealSection,
  Section,
  SECTION_HEADER_BYTES,
  type SnapshotMeta,
} from "./snapshot-file.ts";

/** The maximum payload of one keyspace chunk. With its section header, the chunk has 256 KiB. */
export const SNAPSHOT_CHUNK_BYTES: number = 256 * 1024 - 12;

/** Allocates a buffer for one chunk. It can be reused if each chunk is consumed before the next. */
export function newChunkBuffer(): Uint8Array {
  return Buffer.allocUnsafeSlow(SECTION_HEADER_BYTES + SNAPSHOT_CHUNK_BYTES);
}

/** The error with which an aborted stream ends. */
export class StreamAborted extends Error {}

/**
 * A snapshot of the state at the time of construction. Call `next` until it returns null. Always
 * call `release`, because the keyspace keeps old versions of records until then.
 */
export class ReplicaSnapshotStream {
  readonly meta: SnapshotMeta;
  readonly #keyspace: KeyspaceSnapshot;
  /** The encoded sections that precede the keyspace's chunks. */
  readonly #head: Uint8Array[];
  #sections: number;
  #ended = false;
  #released = false;
  #isAborted = false;

  /**
   * @param isLocal The snapshot is only for this node, so it may refer to the node's value log.
   * @param writesLeaves Data that is not in the value log is written there, not into the snapshot.
   *   If the snapshot is not local, the value log is that of the receiver, and leaves are sent.
   */
  constructor(state: ShardState, meta: SnapshotMeta, isLocal = false, writesLeaves = false) {
    this.meta = meta;
    this.#keyspace = state.keyspace.pin(isLocal, writesLeaves);
    const sessions = injectedBugs.snapshotOmitsStoredReplies ? new SessionTable() : state.sessions;
    const tables = sessions.encode(null, limits.snapshotSectionBytesMax);
    this.#sections = 1 + tables.length;
    this.#head = [
      Buffer.concat([magicOf(tables.length), encodeMeta(meta)]),
      ...tables.map((table) => makeSection(Section.sessions, table)),
    ];
  }

  /**
   * Reads the data that the next chunk needs from disk. Returns null if there is nothing to wait
   * for.
   */
  prepare(): Promise<void> | null {
    return this.#ended ? null : this.#keyspace.prepare();
  }

  /**
   * Returns the next chunk, or null at the end. It takes about 1 ms.
   *
   * @param buffer A buffer from {@link newChunkBuffer}. By default, each chunk gets a new one.
   */
  next(buffer: Uint8Array = newChunkBuffer()): Uint8Array | null {
    const head = this.#head.shift();
    if (head !== undefined) return head;
    if (this.#ended) return null;
    if (this.#isAborted) throw new StreamAborted("the snapshot was aborted");
    const payload = buffer.subarray(SECTION_HEADER_BYTES);
    const leafBytes = this.#keyspace.exporter?.take(payload) ?? 0;
    const length = leafBytes > 0 ? leafBytes : this.#keyspace.next(payload);
    if (length === 0) {
      failpoints.reached?.("snapshot.stream.ended");
      this.#ended = true;
      this.release();
      return encodeEnd(this.#sections);
    }
    sealSection(
      buffer,
      viewOf(buffer),
      0,
      leafBytes > 0 ? Section.leaves : Section.keyspace,
      length,
    );
    this.#sections++;
    return buffer.subarray(0, SECTION_HEADER_BYTES + length);
  }

  /** Makes `next` throw {@link StreamAborted}, unless the whole keyspace has been read. */
  abort(): void {
    this.#isAborted = true;
  }

  release(): void {
    if (this.#released) return;
    this.#released = true;
    this.#keyspace.release();
  }
}
