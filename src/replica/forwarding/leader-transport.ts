// The transport interface and the response types for forwarding operations to leaders on other
// nodes.
import type { ForwardedOperation, ReplyPart } from "./outstanding.ts";

/** Assigns the request IDs of forwarded operations. All shards of a node share one instance. */
export class RequestIds {
  readonly #first: number;
  #count = 0;

  /** @param first Differs between starts, because a response to an earlier one may still arrive. */
  constructor(first: number) {
    this.#first = first;
  }

  next(): number {
    return this.#first + this.#count++;
  }
}

/** The response to one attempt of an operation. Its bytes are valid only during the call. */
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
  /** Cancels reads whose replies are no longer wanted. */
  cancel(to: number, requests: readonly number[]): void;
}
