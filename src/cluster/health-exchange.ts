// Exchanges each node's problems, version and free disk space in node heartbeats, so that any node
// can report on all. Most heartbeats of a node without problems carry none of this.
import type { NodeHealth } from "../transport/generated/messages.ts";

/** Without problems, one in this many heartbeats has the version and the free space. */
const REFRESH_HEARTBEATS = 10;

export class HealthExchange {
  /** Returns this node's health. Set when the server is attached to the node. */
  measure: () => NodeHealth | undefined = () => undefined;
  readonly #peers = new Map<number, { incarnation: number; health: NodeHealth | undefined }>();
  #own: NodeHealth | undefined;
  #untilRefresh = 0;

  /** @param isBusy The heartbeat interrupts other work, so it repeats the last measurement. */
  takeOutgoing(isBusy: boolean): NodeHealth | undefined {
    if (this.#peers.size === 0) return undefined;
    if (!isBusy) this.#own = this.measure();
    if (--this.#untilRefresh > 0 && this.#own?.problems.length === 0) return undefined;
    this.#untilRefresh = REFRESH_HEARTBEATS;
    return this.#own;
  }

  onHeartbeat(from: number, incarnation: number, health: NodeHealth | undefined): void {
    const known = this.#peers.get(from);
    if (known?.incarnation === incarnation) {
      known.health = health ?? (known.health && { ...known.health, problems: [] });
      return;
    }
    this.#peers.set(from, { incarnation, health });
    this.#untilRefresh = 0;
  }

  /** Returns what a peer last reported. Earlier releases report nothing. */
  of(id: number): NodeHealth | undefined {
    return this.#peers.get(id)?.health;
  }
}
