// The transport interface and the response types for forwarding operations to leaders on other
// nodes.
import type { DataCommand } from "../../commands/command.ts";
import type { ForwardedOperation, ReplyPart } from "./outstanding.ts";

/**
 * Leaders below feature level 8 (docs/internals/feature-levels.md) send rejections as ordinary
 * replies, which have these prefixes.
 */
const REJECTION_PREFIXES = ["-BUSY ", "-EXECABORT ", "-MISCONF ", "-OOM ", "-TRYAGAIN "].map(
  (start) => Buffer.from(start),
);

/** Assigns the request IDs of forwarded operations. All shards of a node share one instance. */
export class RequestIds {
  /**
   * The first ID. It differs between starts of the node, because a response to an earlier start may
   * still arrive.
   */
  readonly first: number;
  #count = 0;

  constructor(first: number) {
    this.first = first;
  }

  /** Returns the next ID minus `first`, because small integers are cheaper map keys. */
  next(): number {
    return this.#count++;
  }
}

/** The response to one attempt of a forwarded operation. */
export type ForwardResponse =
  | { readonly kind: "done"; readonly reply: Uint8Array }
  /** One part of a long reply. More parts follow until the reply is complete. */
  | ({ readonly kind: "part" } & ReplyPart)
  /** This attempt did not run, and the client gets the error. */
  | { readonly kind: "refused"; readonly error: string }
  /** This attempt did not run, and never will. */
  | { readonly kind: "notLeader" }
  /** This attempt did not run, because slots have left the shard since it was routed. */
  | { readonly kind: "moved" }
  | { readonly kind: "uncertain" };

/** Sends forwarded operations to other nodes. */
export interface LeaderTransport {
  /** Sends one operation to the leader of a term. Returns false if it was certainly not sent. */
  forward(to: number, term: number, operation: ForwardedOperation): boolean;
  /** Whether a node runs a legacy release that reports a script's undeclared keys as text. */
  reportsUndeclaredAsText(node: number): boolean;
  /**
   * Whether a node runs a release below feature level 8, which sends rejections as ordinary
   * replies.
   */
  rejectsAsText(node: number): boolean;
  /** Whether a read behaves under the semantics of new log entries as it does outside the log. */
  hasSameResultInLog(read: DataCommand): boolean;
  /** Cancels reads whose replies are no longer wanted. */
  cancel(to: number, requests: readonly number[]): void;
}

/**
 * Whether a legacy leader's reply is a rejection. An earlier leader may still have run the write.
 * COMPAT(beside 0.2.0)
 */
export function isLegacyRejection(reply: Uint8Array): boolean {
  return REJECTION_PREFIXES.some((start) => start.equals(reply.subarray(0, start.length)));
}
