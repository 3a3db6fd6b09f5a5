// Finds out whether an idempotency token is used, without using it.
import { hasTokenCommand, slotOfStamp } from "../../../commands/internal/once.ts";
import { pointerOf } from "../../../commands/internal/slot-tokens.ts";
import type { Failure } from "../../../replica/outcome.ts";
import type { Args } from "../../../resp/args.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import { type Backend, RawReplyTarget } from "../../core/backend.ts";
import type { RespServer } from "../../core/resp-server.ts";

/** It has its own identity, because the client's write must not wait for this read's reply. */
export class TokenLookups extends RawReplyTarget {
  readonly isUnordered = true;
  readonly #backend: Backend;
  readonly #open = new Map<number, (outcome: boolean | Failure) => void>();
  #nextSequence = 0;

  constructor({ backend, environment }: RespServer) {
    super(2, environment.identities.allocate("tokenLookups"));
    this.#backend = backend;
  }

  /** @param once The arguments of `stampedOnceCommand`, with a slot in the stamp. */
  isUsed(once: Args): Promise<boolean | Failure> {
    const args = argsOf(["", pointerOf(slotOfStamp(once.bytesAt(2))!, once.bytesAt(1))]);
    return new Promise((resolve) => {
      const sequence = this.#nextSequence++;
      this.#open.set(sequence, resolve);
      this.#backend.submit(hasTokenCommand, false, 0, args, this, sequence);
    });
  }

  get acknowledged(): number {
    const [oldest = this.#nextSequence] = this.#open.keys();
    return oldest;
  }

  rawReply(sequence: number, bytes: Uint8Array): void {
    this.#finish(sequence, Buffer.from(bytes).toString() !== ":0\r\n");
  }

  failReply(sequence: number, failure: Failure): void {
    this.#finish(sequence, failure);
  }

  #finish(sequence: number, outcome: boolean | Failure): void {
    this.#open.get(sequence)?.(outcome);
    this.#open.delete(sequence);
  }
}
