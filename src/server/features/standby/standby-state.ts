// The standby state: how far this cluster has replicated from its primary cluster. It is stored as
// JSON in the system data (a map that all nodes share), so its field names are fixed. See
// docs/internals/standby-replication.md.
import { DbError } from "../../../base/errors.ts";
import type { PrimaryAddress } from "../../core/server-options.ts";
import type { SystemData } from "../../core/system-data.ts";

/**
 * The names of the standby state, the primary's connection settings and the stored batch (the
 * latest changes read from the primary) in the system data. The settings and the batch change only
 * together with the state.
 */
export const STANDBY_STATE_KEY = "following";
const PRIMARY_CONFIG_KEY = "following:source";
const BATCH_KEY = "following:batch";
/**
 * The name of a token that admin operations change. The reader then pauses so that their update can
 * succeed, and confirms the token once it has all changes.
 */
export const CONFIRMATION_KEY = "following:turn";

/**
 * The connection settings for the primary cluster. They contain secrets, so only hosts are shown.
 */
export interface PrimaryConfig {
  readonly hosts: readonly Pick<PrimaryAddress, "host" | "port">[];
  readonly user: string;
  readonly password: string;
  /** The certificates and key in PEM format, or null for an unencrypted connection. */
  readonly tls: { ca?: string; cert?: string; key?: string; isInsecure?: boolean } | null;
}

/**
 * A key whose value was fetched separately and may be newer than the feed position. It then
 * reflects some changes that the feed has yet to deliver.
 */
export interface KeyAhead {
  readonly database: number;
  /** The key in base64. */
  readonly key: string;
  /** The fetched version, or null if the key did not exist. */
  readonly version: string | null;
  /** When the key was fetched, on the clock of the primary's feed IDs. */
  readonly readMs: number;
  /** Whether the feed has reached the write that created this version. Absent before 0.5.0. */
  readonly isReached?: boolean;
}

/** Whether the key may reflect a later transaction than the other keys do. */
export function isNewer({ isReached }: KeyAhead): boolean {
  return isReached !== true;
}

/** Whether `version` is later than `other`. Key versions have the form `index.position`. */
export function isLater(version: string, other: string): boolean {
  const [[index, position], [otherIndex, otherPosition]] = [version, other].map((text) =>
    text.split(".").map(Number),
  ) as [[number, number], [number, number]];
  return index === otherIndex ? position > otherPosition : index > otherIndex;
}

/** A temporary key in which a large collection is assembled. */
export interface StagedKey {
  readonly database: number;
  readonly name: string;
}

/** The primary's cross-shard transactions that a position in its change feed divides. */
export interface JoinState {
  /** For each transaction, the number of missing parts. It is negative before the commit marker. */
  readonly open: readonly (readonly [txn: string, missing: number])[];
  /** The parts after the position, by the ID of their marker, whose changes are already stored. */
  readonly early: readonly (readonly [id: string, changeCount: number])[];
}

/** The replication position that the data has once the stored batch is applied. */
export interface StandbyPosition {
  /** The feed ID of the last event from the primary. Null if an initial snapshot must start. */
  readonly id: string | null;
  /** The number of keys received so far during an initial snapshot. Otherwise null. */
  readonly copiedKeys: number | null;
  /**
   * Whether the data is consistent: neither an initial snapshot nor a transaction is incomplete,
   * and no key is newer than the others.
   */
  readonly isWhole: boolean;
  readonly ahead: readonly KeyAhead[];
  /** Absent if it is empty. */
  readonly join?: JoinState | undefined;
}

/** The batches of a snapshot, stored as strings that are called chunks. */
export interface Spool {
  /** The hidden database that has the chunks, possibly beside keys of the earlier data. */
  readonly database: number;
  /** A chunk's key is this prefix and its number, starting at 0. */
  readonly prefix: string;
  readonly chunks: number;
  /**
   * A change in a chunk has an index in this list instead of a database. The changes before
   * `firstChunk` were flushed.
   */
  readonly lanes: readonly { readonly database: number; readonly firstChunk: number }[];
}

/** A complete spool that is replacing the earlier data. */
export interface Replay {
  readonly spool: Spool;
  /** The step that follows the stored batch. */
  readonly step: number;
}

/** A snapshot that is being staged, while the data stays at the earlier position. */
export interface Resync {
  /** The position that the staged keys have once the stored batch is applied. */
  readonly position: StandbyPosition;
  /** The primary's databases, each at the index of the hidden database that stages it. */
  readonly sources: readonly number[];
  /** Present if there were too few empty databases. `sources` is then empty. */
  readonly spool?: Spool;
}

/** The standby state. It is updated by compare-and-set, so only one of two readers can continue. */
export interface StandbyState extends StandbyPosition {
  /**
   * `stopped` means that a change has failed on the standby. After `promoted`, only `changes`
   * and `promotedMs` are still relevant.
   */
  readonly stage: "following" | "stopped" | "promoting" | "promoted";
  /** The primary's addresses for display, and its cluster ID. */
  readonly name: string;
  readonly sourceId: string;
  /**
   * The ID of the cluster that was made a standby. A cluster that is restored from the standby's
   * backup has a different ID, and does not continue to replicate.
   */
  readonly followerId: string;
  /**
   * The sequence number of the batch's last change. The numbering continues if the cluster later
   * becomes a standby of another primary.
   */
  readonly changes: number;
  /** Increases with each update, so that compare-and-set never sees the same state twice. */
  readonly serial: number;
  /**
   * When the reader last confirmed that it had all changes, on its own clock, and the {@link
   * CONFIRMATION_KEY} token at that time.
   */
  readonly confirmedMs: number;
  readonly confirmedTurn: string | null;
  /** Whether reads are rejected. */
  readonly isLoading: boolean;
  /** Whether `isLoading` is reliable although replication has stopped. Absent before 0.5.0. */
  readonly isStopChecked?: boolean;
  /** Why replication is not making progress, or null if it is. */
  readonly problem: string | null;
  /** Whether the promotion proceeds even if changes fail. */
  readonly isForced: boolean;
  /** The temporary keys that exist once the stored batch is applied. Absent before 0.5.0. */
  readonly staged?: readonly StagedKey[];
  /** Present during a full resync. The stored batch then changes only hidden databases. */
  readonly resync?: Resync | undefined;
  /** Present at the end of a spooled resync. The data has its position only after the replay. */
  readonly replay?: Replay | undefined;
  /** When the cluster was promoted, on the clock of its own feed IDs. Absent before 0.7.0. */
  readonly promotedMs?: number;
  /** The databases that clients cannot read, until the batch that ends a resync is applied. */
  readonly hidden?: readonly number[] | undefined;
}

/** Whether the data may contain a part of a snapshot or of a transaction. */
export function rejectsReads({ isLoading, stage, isStopChecked }: StandbyState): boolean {
  return isLoading || (stage === "stopped" && isStopChecked !== true);
}

/** Returns the position from which the primary's feed is read. */
export function feedPositionOf(state: StandbyState): StandbyPosition {
  return state.resync?.position ?? state;
}

export const INITIAL_POSITION: StandbyPosition = {
  id: null,
  copiedKeys: 0,
  isWhole: false,
  ahead: [],
};

/** The error code for a concurrent update of the standby state. */
export const SUPERSEDED = "TAKEN_OVER";

/** Returns the time in a feed ID, in Unix ms. */
export function timeOf(id: string): number {
  return Number.parseInt(id, 10);
}

/**
 * Returns the primary's point in time that the data reflects, in Unix ms, or null if the data is
 * not consistent.
 */
export function recoveryPointOf({ id, isWhole, confirmedMs }: StandbyState): number | null {
  return id === null || !isWhole ? null : Math.max(timeOf(id), confirmedMs);
}

/** A node's snapshot of the standby state. Updates succeed only while that snapshot is current. */
export class StandbyStateStore {
  readonly #data: SystemData;
  #text: string | null;

  constructor(data: SystemData) {
    this.#data = data;
    this.#text = data.get(STANDBY_STATE_KEY);
  }

  /** Null if the cluster has never been a standby. */
  get state(): StandbyState | null {
    return this.#text === null ? null : (decoded(this.#text) as StandbyState);
  }

  /**
   * The primary's connection settings. Read them before any `await`, so that they match the state.
   */
  get source(): PrimaryConfig {
    return decoded(this.#data.get(PRIMARY_CONFIG_KEY)!) as PrimaryConfig;
  }

  /** The stored batch. Read it before any `await`, so that it matches the state. */
  get batch(): Buffer {
    return Buffer.from(this.#data.get(BATCH_KEY) ?? "", "latin1");
  }

  /**
   * Updates the state, and in the same step the batch and the connection settings if they are
   * given. A null `source` deletes the settings.
   *
   * @throws DbError {@link SUPERSEDED}, or the error with which the cluster rejects the write.
   */
  async put(
    state: Omit<StandbyState, "serial">,
    { batch, source }: { batch?: Uint8Array; source?: PrimaryConfig | null } = {},
  ): Promise<void> {
    const text = encoded({ ...state, serial: (this.state?.serial ?? 0) + 1 });
    const others = {
      ...(batch !== undefined && { [BATCH_KEY]: batch }),
      ...(source !== undefined && { [PRIMARY_CONFIG_KEY]: source === null ? "" : encoded(source) }),
    };
    if (!(await this.#data.compareAndSet(STANDBY_STATE_KEY, this.#text, text, others))) {
      throw new DbError(SUPERSEDED, "TRYAGAIN the standby state was changed concurrently");
    }
    this.#text = text;
  }
}

function encoded(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString("latin1");
}

function decoded(text: string): unknown {
  return JSON.parse(Buffer.from(text, "latin1").toString());
}
