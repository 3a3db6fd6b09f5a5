// Presents the topology as one master with replicas, and turns its changes into Sentinel's events.
import { limits } from "../../base/limits/limits.ts";
import type { Clock } from "../../platform/clock.ts";
import { addressOf, type Instance, type Topology } from "./topology.ts";

/** Sends events to the clients that have subscribed to them. */
export interface EventPublisher {
  publish(channel: string, message: string): void;
  /** Publishes `+switch-master`. `isFormerUp` is the state of the master that was replaced. */
  publishSwitch(message: string, isFormerUp: boolean): void;
}

/** The state of the master and its replicas, as of the last call to `refresh`. */
export class MasterWatch {
  readonly name: string;
  topology: Topology;
  /** Without a leader, this is the last master (at first, this node), marked as down. */
  master: Instance;
  /** All other client addresses. The workers of one host share an address, and count as one. */
  replicas: ReadonlyMap<string, Instance>;
  /** The last Raft term in which the master was seen to lead, or 0 if there has been no master. */
  epoch: number;
  readonly #read: () => Topology;
  readonly #clock: Clock;
  readonly #events: EventPublisher;
  /** The monotonic time at which the master was lost, or at which this watch was created. */
  #lostMs: number;

  constructor(name: string, read: () => Topology, clock: Clock, events: EventPublisher) {
    this.name = name;
    this.#read = read;
    this.#clock = clock;
    this.#events = events;
    this.#lostMs = clock.monotonicMs();
    this.topology = read();
    const { leader, self, term, nodes } = this.topology;
    this.master = leader ?? { ...self, isUp: false };
    this.epoch = leader === null ? 0 : term;
    this.replicas = replicasOf(nodes, this.master);
  }

  /** Whether the master was lost so recently that an election is likely to replace it soon. */
  get expectsMaster(): boolean {
    return !this.master.isUp && this.downMs < limits.sentinelElectionWaitMs;
  }

  /** Whether the node has been without a leader for longer than an election takes. */
  get isCutOff(): boolean {
    return !this.master.isUp && !this.expectsMaster;
  }

  /** The time since the master was lost, or 0 if it is up. */
  get downMs(): number {
    return this.master.isUp ? 0 : this.#clock.monotonicMs() - this.#lostMs;
  }

  /** Reads the topology again, and publishes what has changed. */
  refresh(): void {
    const { master: before, replicas: replicasBefore } = this;
    const hadMaster = this.epoch !== 0;
    this.topology = this.#read();
    const { leader, term, nodes } = this.topology;
    this.master = leader ?? { ...before, isUp: false };
    this.replicas = replicasOf(nodes, this.master);
    if (leader !== null) this.epoch = term;
    else if (before.isUp) this.#lostMs = this.#clock.monotonicMs();
    const isSwitch = hadMaster && addressOf(before) !== addressOf(this.master);
    if (isSwitch) {
      const message = `${this.name} ${wordsOf(before)} ${wordsOf(this.master)}`;
      this.#events.publishSwitch(message, this.replicas.get(addressOf(before))?.isUp === true);
      // node-redis does not receive `+switch-master`, and looks for the new master on this event.
      this.#publishAbout("+slave", before);
    } else if (before.isUp !== this.master.isUp) {
      this.#events.publish(downEventOf(this.master), `master ${this.name} ${wordsOf(this.master)}`);
    }
    for (const [address, replica] of this.replicas) {
      if (address === addressOf(before)) continue;
      const known = replicasBefore.get(address);
      if (known === undefined) this.#publishAbout("+slave", replica);
      else if (known.isUp !== replica.isUp) this.#publishAbout(downEventOf(replica), replica);
    }
  }

  #publishAbout(channel: string, replica: Instance): void {
    const master = `${this.name} ${wordsOf(this.master)}`;
    this.#events.publish(channel, `slave ${addressOf(replica)} ${wordsOf(replica)} @ ${master}`);
  }
}

function replicasOf(nodes: readonly Instance[], master: Instance): Map<string, Instance> {
  const replicas = new Map<string, Instance>();
  for (const node of nodes) {
    if (replicas.get(addressOf(node))?.isUp !== true) replicas.set(addressOf(node), node);
  }
  replicas.delete(addressOf(master));
  return replicas;
}

function wordsOf({ host, port }: Instance): string {
  return `${host} ${port}`;
}

function downEventOf({ isUp }: Instance): string {
  return isUp ? "-sdown" : "+sdown";
}
