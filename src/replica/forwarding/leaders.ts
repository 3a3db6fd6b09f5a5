// The way from a node to the leaders that run the operations of its clients, and back.
import type { ForwardedOperation, ReplyPart } from "./outstanding.ts";

/** Leaders before level 8 send what they refuse as if it were a reply: so these errors begin. */
const REFUSALS = ["-BUSY ", "-EXECABORT ", "-MISCONF ", "-OOM ", "-TRYAGAIN "].map((start) =>
  Buffer.from(start),
);

/** Numbers operations on their way to other nodes: one for all shards of a node. */
export class RequestNumbers {
  /** Unlike the numbers of this node's earlier lives: an answer may still be on its way. */
  readonly first: number;
  #count = 0;

  constructor(first: number) {
    this.first = first;
  }

  /** Less `first`: small numbers are cheaper keys. */
  take(): number {
    return this.#count++;
  }
}

/** The answer to a forwarded operation. */
export type ForwardAnswer =
  | { readonly kind: "done"; readonly reply: Uint8Array }
  /** The same, in parts: more of them follow until its length is there. */
  | ({ readonly kind: "part" } & ReplyPart)
  /** Not run by this sending, for a reason that the client is told. */
  | { readonly kind: "refused"; readonly error: string }
  /** Certainly not run, and never will be. */
  | { readonly kind: "notLeader" }
  /** The same: slots have left the shard since it was routed there. */
  | { readonly kind: "moved" }
  | { readonly kind: "uncertain" };

/** The way to leaders. */
export interface Leaders {
  /** Sends one operation to who leads in a term; false when it was certainly not sent. */
  forward(to: number, term: number, operation: ForwardedOperation): boolean;
  /** Whether a node is of a release that tells in a text which keys a script needs as well. */
  tellsUndeclaredInText(node: number): boolean;
  /** The same for refusals, which look like replies there. */
  refusesInText(node: number): boolean;
  /** Says that nobody waits any more for the replies of reads. */
  leave(to: number, requests: readonly number[]): void;
}

/** Whether a leader has refused a write; an earlier one may have run it all the same. */
export function isRefusal(reply: Uint8Array): boolean {
  return REFUSALS.some((start) => start.equals(reply.subarray(0, start.length)));
}
