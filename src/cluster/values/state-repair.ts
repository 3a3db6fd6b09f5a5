// Mends a copy of a shard whose disk has damaged a value: the state of another copy takes the place
// of its own, and nobody is ever given what is damaged.
import type { DbError } from "../../base/errors.ts";
import { isValueDamage } from "../../keyspace/memory/value-log/value-log.ts";
import { standsAlone } from "../../raft/conf-change.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { Shard } from "../shard.ts";

/** The leader is asked again when nothing has come for so long. */
const ASK_AGAIN_MS = 5_000;

export class StateRepair {
  readonly #shard: Shard;
  readonly #environment: NodeEnvironment;
  #askedMs = Number.NEGATIVE_INFINITY;

  constructor(shard: Shard, environment: NodeEnvironment) {
    this.#shard = shard;
    this.#environment = environment;
    shard.replica.onApplyFailed = (error) => this.#onApplyFailed(error);
  }

  get isIdle(): boolean {
    return !this.#shard.replica.raft.isStateLost;
  }

  /** A value was read and is damaged. Without another copy that can lead, all others are served. */
  onDamaged(error: DbError): void {
    const { raft } = this.#shard.replica;
    if (raft.isStateLost) return;
    const isHelped = raft.leader === raft.id ? this.#canResign() : raft.leader !== 0;
    this.#say(error, isHelped);
    if (isHelped) raft.loseState();
  }

  /** What entries have changed so far is void: there is no way on but another state. */
  #onApplyFailed(error: unknown): boolean {
    const { raft } = this.#shard.replica;
    if (!isValueDamage(error) || standsAlone(raft.conf, raft.id)) return false;
    if (!raft.isStateLost) this.#say(error, true);
    raft.loseState();
    return true;
  }

  /** Others can choose a leader among themselves. */
  #canResign(): boolean {
    const { raft } = this.#shard.replica;
    const { voters, votersOutgoing } = raft.conf;
    const isActive = (id: number): boolean => id !== raft.id && raft.progress(id)?.active === true;
    return [voters, votersOutgoing].every(
      (ids) => ids.length === 0 || ids.filter(isActive).length * 2 > ids.length,
    );
  }

  #say({ message, facts }: DbError, isHelped: boolean): void {
    const { shard } = this.#shard.replica.options;
    const outcome = isHelped
      ? "damaged data: another copy takes the place of this one"
      : "damaged data: no other copy can help, and commands that need it are refused";
    this.#environment.report("error", outcome, { shard, why: message, ...facts });
  }

  /** With the node's tick. */
  tick(): void {
    const { replica, transfers } = this.#shard;
    const { isStateLost, leader, id } = replica.raft;
    if (!isStateLost || leader === 0 || leader === id || transfers.isReceiving) return;
    const nowMs = this.#environment.clock.monotonicMs();
    if (nowMs - this.#askedMs < ASK_AGAIN_MS) return;
    this.#askedMs = nowMs;
    transfers.receiver.ask(leader);
  }
}
