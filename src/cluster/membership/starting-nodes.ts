// Members that read their data since their start. They take no part, but answer questions: who is
// not there is asked, so that a long start is not taken for an end.
import type { Clock } from "../../platform/clock.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import type { Member } from "./membership-types.ts";

/** Who is not there is asked so often. */
const ASK_MS = 2_000;
const ANSWER_MS_MAX = 1_000;
/** What was said longer ago does not count. */
const FRESH_MS = 3 * ASK_MS;

/** The node around it. */
export interface StartingNodesHost {
  readonly clock: Clock;
  readonly clusterId: string;
  readonly transport: Pick<PeerTransport, "isUp" | "call">;
  /** A start that has read nothing for so long goes on no more. */
  readonly stuckMs: number;
}

interface Start {
  readonly readBytes: number;
  /** When it had read more than before. */
  readonly movedMs: number;
  readonly heardMs: number;
}

export class StartingNodes {
  readonly #host: StartingNodesHost;
  readonly #starts = new Map<number, Start>();
  /** Questions without an answer yet. */
  readonly #asked = new Set<number>();
  #askedMs = Number.NEGATIVE_INFINITY;

  constructor(host: StartingNodesHost) {
    this.#host = host;
  }

  /** It has said so just now, and reads on. */
  has(id: number): boolean {
    const start = this.#starts.get(id);
    if (start === undefined || this.#host.transport.isUp(id)) return false;
    const nowMs = this.#host.clock.monotonicMs();
    return nowMs - start.heardMs < FRESH_MS && nowMs - start.movedMs < this.#host.stuckMs;
  }

  /** With the node's tick. */
  tick(others: readonly Member[]): void {
    const { clock, transport } = this.#host;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#askedMs < ASK_MS) return;
    this.#askedMs = nowMs;
    for (const member of others) {
      if (transport.isUp(member.id)) this.#starts.delete(member.id);
      else if (!this.#asked.has(member.id)) void this.#ask(member);
    }
  }

  async #ask({ id, host, peerPort }: Member): Promise<void> {
    const { clock, clusterId, transport } = this.#host;
    this.#asked.add(id);
    const question = { kind: "statusRequest", withShards: false } as const;
    // Null: it is down, as far as anybody can see.
    const answer = await transport.call(host, peerPort, question, ANSWER_MS_MAX).catch(() => null);
    this.#asked.delete(id);
    if (answer?.kind !== "statusReply" || !answer.isStarting) return;
    if (answer.nodeId !== id || answer.clusterId !== clusterId) return;
    const heardMs = clock.monotonicMs();
    const before = this.#starts.get(id);
    const { readBytes } = answer;
    const isStuck = before?.readBytes === readBytes;
    this.#starts.set(id, { readBytes, heardMs, movedMs: isStuck ? before.movedMs : heardMs });
  }
}
