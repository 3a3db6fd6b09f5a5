// Reads that run at once, at a leader with a lease: the state and the time that they see.
import type { CommandContext } from "../../commands/command.ts";
import { hasOneVoter } from "../../raft/conf-change.ts";
import type { Replica } from "../replica.ts";
import type { ReplicaHost } from "../replica-host.ts";

export class ReadsNow {
  readonly #replica: Replica;
  readonly #host: ReplicaHost;
  /** Time of the reads of the present batch of input. */
  #readMs = 0;

  constructor(replica: Replica, host: ReplicaHost) {
    this.#replica = replica;
    this.#host = host;
  }

  /** Whether a read may run at once, now. */
  readable(): boolean {
    const { applier, clock, lease, raft, serving } = this.#replica;
    if (!serving) return false;
    if (!hasOneVoter(raft.conf) && !lease.holds(this.#host.clock.monotonicMs())) return false;
    // Reads of one batch of input share a time: asking the clock for each costs two percent.
    this.#readMs = applier.holdsExpiries ? clock.readMs() : applier.timeMs;
    if (clock.wantsTick) this.#host.wantTurn(this.#replica);
    return true;
  }

  /** The context of a read that runs at once, after `readable`. */
  context(database: number): CommandContext {
    const { reading, keyspace } = this.#replica.applier;
    reading.beginRead(database, this.#readMs, this.#host.workMax);
    keyspace.nowMs = this.#readMs;
    return reading;
  }

  /** The context of what looks at the state as it is applied here. */
  localContext(database: number): CommandContext {
    this.#readMs = this.#replica.applier.timeMs;
    return this.context(database);
  }
}
