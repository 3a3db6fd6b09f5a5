// Tracks the members that are loading their data after a restart. They send no heartbeats yet, but
// they answer status requests. Polling disconnected members prevents a slow startup from being
// mistaken for a failure, and tells a member that has lost its data about its cluster.
import type { Clock } from "../../platform/clock.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import { POLL_MS } from "./discovery-times.ts";
import { toWire } from "./join.ts";
import type { Member } from "./member-list.ts";

const REPLY_MS_MAX = 1_000;
/** A status reply that is older than this is ignored. */
const FRESH_MS = 3 * POLL_MS;

interface StartupProgress {
  readonly readBytes: number;
  /** When `readBytes` last changed. */
  readonly progressedMs: number;
  readonly repliedMs: number;
}

export class StartingNodes {
  readonly #clock: Clock;
  readonly #clusterId: string;
  readonly #transport: Pick<PeerTransport, "call" | "isUp">;
  /** A startup that has read nothing for this long counts as stuck. */
  readonly #stuckMs: number;
  readonly #startups = new Map<number, StartupProgress>();
  /** The members with a status request in flight. */
  readonly #inFlight = new Set<number>();
  #polledMs = Number.NEGATIVE_INFINITY;

  constructor(
    clock: Clock,
    clusterId: string,
    transport: Pick<PeerTransport, "call" | "isUp">,
    stuckMs: number,
  ) {
    this.#clock = clock;
    this.#clusterId = clusterId;
    this.#transport = transport;
    this.#stuckMs = stuckMs;
  }

  /** Whether a member has recently reported that it is starting, and is still making progress. */
  has(id: number): boolean {
    const startup = this.#startups.get(id);
    if (startup === undefined || this.#transport.isUp(id)) return false;
    const nowMs = this.#clock.monotonicMs();
    return nowMs - startup.repliedMs < FRESH_MS && nowMs - startup.progressedMs < this.#stuckMs;
  }

  /** Makes the next tick poll, because a process without this cluster's ID has answered. */
  pollSoon(): void {
    this.#polledMs = Number.NEGATIVE_INFINITY;
  }

  /** Called on each tick of the node. */
  tick(self: Member, members: readonly Member[]): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#polledMs < POLL_MS) return;
    this.#polledMs = nowMs;
    for (const member of members) {
      if (member.id === self.id) continue;
      if (this.#transport.isUp(member.id)) this.#startups.delete(member.id);
      else if (!this.#inFlight.has(member.id)) void this.#poll(member, self);
    }
  }

  async #poll({ id, host, peerPort }: Member, self: Member): Promise<void> {
    this.#inFlight.add(id);
    const request = { kind: "statusRequest", withShards: false, address: toWire(self) } as const;
    // If the call fails, the member is presumably down.
    const reply = await this.#transport
      .call(host, peerPort, request, REPLY_MS_MAX)
      .catch(() => null);
    this.#inFlight.delete(id);
    if (reply?.kind !== "statusReply" || !reply.isStarting) return;
    if (reply.nodeId !== id || reply.clusterId !== this.#clusterId) return;
    const repliedMs = this.#clock.monotonicMs();
    const before = this.#startups.get(id);
    const { readBytes } = reply;
    const isStuck = before?.readBytes === readBytes;
    this.#startups.set(id, {
      readBytes,
      repliedMs,
      progressedMs: isStuck ? before.progressedMs : repliedMs,
    });
  }
}
