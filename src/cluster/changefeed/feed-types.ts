// The options of a change feed reader, and the events that it receives.
import type { RecordedChange } from "../../replica/changefeed/change-format.ts";

/** Selects the changes for a reader. Changes to whole databases match any prefix. */
export interface ChangeFilter {
  /** Null selects all databases. */
  readonly database: number | null;
  readonly prefix: Uint8Array;
  /** An additional filter on keys. The reader's node evaluates it for each change. */
  readonly accepts?: (key: Uint8Array) => boolean;
  /**
   * Whether the reader gets the markers of the cross-shard transactions that the feed does not
   * join. COMPAT(beside 0.6.0)
   */
  readonly wantsMarkers?: boolean;
}

/** Where a reader starts. */
export interface FeedStart {
  /**
   * The ID of the last event that the reader has, "0" for the oldest retained change, or null for
   * now.
   */
  readonly from: string | null;
  /**
   * Whether to deliver an initial snapshot of the keys first, and again whenever the reader's
   * position is no longer retained.
   */
  readonly copy: boolean;
}

/**
 * A change, or a control event, which has no key and no command:
 *
 * - "position": there are no further changes up to this ID.
 * - "reset": the reader must discard its data, because an initial snapshot follows.
 * - "copied": the initial snapshot is complete.
 */
export interface FeedEvent extends RecordedChange {
  /** The ID with which a reader can resume after this event, on any node of the cluster. */
  readonly id: string;
  /** Whether more events of the same transaction follow. */
  readonly more: boolean;
}
