// Attempts of waiting commands: operations whose replies come back here, not to a session.
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { Reply } from "../../resp/reply.ts";
import { RespWriter } from "../../resp/writer.ts";
import type { Waiter } from "./waiter.ts";
import type { Failure } from "../../replica/outcome.ts";

/** What becomes of an attempt: its waiter and the reply, RESP in the waiter's protocol. */
export type Settle = (waiter: Waiter, reply: Uint8Array) => void;

/** Attempts in one protocol, with an identity of their own for writes that are retried. */
export class Attempts implements ReplyTarget {
  readonly protocol: number;
  readonly sessionId: number;
  readonly #settle: Settle;
  readonly #writer = new RespWriter(256);
  /** In order of their sequences. */
  readonly #open = new Map<number, Waiter>();
  #next = 0;

  constructor(protocol: number, sessionId: number, settle: Settle) {
    this.protocol = protocol;
    this.sessionId = sessionId;
    this.#settle = settle;
    this.#writer.protocol = protocol;
  }

  get acknowledged(): number {
    for (const sequence of this.#open.keys()) return sequence;
    return this.#next;
  }

  /** Gives an attempt its sequence. */
  begin(waiter: Waiter): number {
    const sequence = this.#next++;
    this.#open.set(sequence, waiter);
    return sequence;
  }

  openReply(_sequence: number): Reply {
    return this.#writer;
  }

  closeReply(sequence: number): void {
    this.#end(sequence, this.#writer.take());
  }

  failReply(sequence: number, { error }: Failure): void {
    this.#writer.error(error);
    this.#end(sequence, this.#writer.take());
  }

  rawReply(sequence: number, bytes: Uint8Array): void {
    this.#end(sequence, bytes);
  }

  hasLeft(sequence: number): boolean {
    const waiter = this.#open.get(sequence);
    return waiter === undefined || waiter.isOver || waiter.isHeard;
  }

  #end(sequence: number, reply: Uint8Array): void {
    const waiter = this.#open.get(sequence);
    if (waiter === undefined) return;
    this.#open.delete(sequence);
    this.#settle(waiter, reply);
  }
}
