// The cluster events that the HTTP API returns. This file has no imports, so that the dashboard can
// use it.

/** The topics by which events can be filtered. */
export const EVENT_KINDS = ["node", "leader", "shard", "replica", "repair", "storage"] as const;
export type EventKind = (typeof EVENT_KINDS)[number];

/** A cluster event as one node observed it, or a group of similar events. */
export interface ClusterEvent {
  readonly atMs: number;
  readonly level: "info" | "warn" | "error";
  readonly kind: EventKind;
  readonly text: string;
  /** Why it happened, as a code and as a sentence. */
  readonly cause?: string;
  readonly reason?: string;
  /** The members of a group, newest first. */
  readonly details?: readonly { readonly atMs: number; readonly text: string }[];
}

/** A change between two observations. */
export interface ObservedChange extends Omit<ClusterEvent, "atMs" | "details"> {
  /** The text that follows the count in a group. Without it, the change is never grouped. */
  readonly plural?: string;
  /** For a leader change, whose cause can arrive later. `previous` is the former leader, or 0. */
  readonly election?: { readonly shard: number; readonly term: number; readonly previous: number };
}
