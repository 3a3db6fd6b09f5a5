// Sends forwarded operations and their replies to peers.
import type { ForwardTimeListener } from "../../replica/forwarding/forward-receiver.ts";
import type { ForwardResponse } from "../../replica/forwarding/leader-transport.ts";
import type { ForwardedOperation } from "../../replica/forwarding/outstanding.ts";
import type { HybridClock } from "../../replica/hybrid-clock.ts";
import { ForwardOutcome } from "../../transport/generated/messages.ts";
import type { Forward, ForwardReply } from "../../transport/peer-message.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";

/** The `flags` of a `Forward`. */
export const FORWARD_READ = 0x100;
export const MAY_BE_RENEWED = 0x200;
export const HANDLES_UNDECLARED = 0x400;
const NO_BYTES = new Uint8Array(0);
const OUTCOMES = {
  refused: ForwardOutcome.forwardRefused,
  notLeader: ForwardOutcome.notLeader,
  moved: ForwardOutcome.moved,
  uncertain: ForwardOutcome.uncertain,
} as const;

export class ForwardSender {
  /** Set by the server, for its slow log. */
  onForwardTimed: ForwardTimeListener | null = null;
  readonly #hlc: HybridClock;
  readonly #transport: PeerTransport;

  constructor(hlc: HybridClock, transport: PeerTransport) {
    this.#hlc = hlc;
    this.#transport = transport;
  }

  sendForward(shard: number, to: number, term: number, operation: ForwardedOperation): boolean {
    const forward: Forward = {
      kind: "forward",
      request: operation.request,
      shard,
      session: operation.session,
      sequence: operation.sequence,
      acknowledged: operation.acknowledged,
      protocol: operation.protocol,
      database: 0,
      flags:
        (operation.mayBeRenewed ? MAY_BE_RENEWED : 0) |
        (operation.isWrite ? 0 : FORWARD_READ) |
        (operation.handlesUndeclared ? HANDLES_UNDECLARED : 0),
      epoch: operation.epoch,
      term,
      hlcMs: this.#hlc.latestMs,
      operation: operation.bytes,
    };
    return this.#transport.send(to, forward);
  }

  /**
   * Notifies a peer that this leader is still processing operations of these sessions, so that the
   * peer does not time them out.
   */
  sendKeepalive(shard: number, to: number, sessions: readonly number[]): void {
    this.#transport.send(to, { kind: "forwardsPending", shard, sessions });
  }

  /**
   * Notifies a shard's leader that the clients of these reads have disconnected, so that it can
   * cancel them.
   */
  reportAbandoned(shard: number, to: number, requests: readonly number[]): void {
    this.#transport.send(to, { kind: "forwardsCanceled", shard, requests });
  }

  /**
   * Sends the result of a forwarded operation, or a part of it. Returns false if it cannot be sent
   * now.
   */
  sendReply(to: number, request: number, response: ForwardResponse, leader: number): boolean {
    const hlcMs = this.#hlc.latestMs;
    if (response.kind === "part") {
      const { at, length, data } = response;
      // Parts use the bulk connection, and must not overtake responses that cannot be sent.
      if (!this.#transport.isUp(to)) return false;
      return this.#transport.send(to, { kind: "forwardPart", request, at, length, hlcMs, data });
    }
    const reply: ForwardReply = {
      kind: "forwardReply",
      request,
      outcome: response.kind === "done" ? ForwardOutcome.done : OUTCOMES[response.kind],
      leader,
      hlcMs,
      reply: bytesOf(response),
    };
    return this.#transport.send(to, reply);
  }
}

function bytesOf(response: ForwardResponse): Uint8Array {
  if (response.kind === "refused") return Buffer.from(`-${response.error}\r\n`);
  return response.kind === "done" ? response.reply : NO_BYTES;
}
