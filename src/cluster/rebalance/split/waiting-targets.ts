// Decides whether a replica without a state waits for the local split that creates it, or needs a
// snapshot from its leader. The leader is often elected before a follower has applied the split,
// and would otherwise send it data that it already has. See docs/internals/shard-splits.md.
import { limits } from "../../../base/limits/limits.ts";
import { maySplitOff } from "../../../commands/internal/split-shard.ts";
import type { Message } from "../../../raft/types.ts";
import type { Replica } from "../../../replica/replica.ts";
import type { ReplicaSet } from "../../../replica/replica-set.ts";
import type { LocalShard, LocalShards } from "../../local-shards.ts";
import type { NodeEnvironment } from "../../node-environment.ts";

/**
 * The number of Raft messages that are held for a replica. Raft resends older ones if necessary.
 */
const HELD_MESSAGES_MAX = 8;

/** The wait of a replica whose shard has become active on other nodes. */
interface Wait {
  /** The source's applied index, and the time since which it has not changed. */
  sourceIndex: number;
  sinceMs: number;
  readonly messages: Message[];
}

export class WaitingTargets {
  readonly #environment: NodeEnvironment;
  readonly #replicas: ReplicaSet;
  readonly #shards: LocalShards;
  readonly #waits = new Map<number, Wait>();

  constructor(environment: NodeEnvironment, replicas: ReplicaSet, shards: LocalShards) {
    this.#environment = environment;
    this.#replicas = replicas;
    this.#shards = shards;
  }

  /**
   * Returns whether a replica should keep waiting for its source, which is the case while the
   * source is making progress toward the split. Call it only once the shard is active on other
   * nodes.
   */
  expectsSplit(target: LocalShard): boolean {
    const source = this.#sourceOf(target);
    if (source === null) return false;
    const nowMs = this.#environment.clock.monotonicMs();
    const wait = this.#waits.getOrInsert(target.id, { sourceIndex: -1, sinceMs: 0, messages: [] });
    if (wait.sourceIndex !== source.appliedIndex) {
      [wait.sourceIndex, wait.sinceMs] = [source.appliedIndex, nowMs];
    }
    return nowMs - wait.sinceMs < limits.splitSourceStallMsMax;
  }

  /** Holds a message for a replica that has no Raft log and expects a split. Returns if it did. */
  tryHold(target: LocalShard, message: Message): boolean {
    if (target.replica.lastIndex > 0 || !this.expectsSplit(target)) return false;
    const { messages } = this.#waits.get(target.id)!;
    if (messages.push(message) > HELD_MESSAGES_MAX) messages.shift();
    return true;
  }

  /** Passes the held messages to a replica that has its first state. */
  deliverHeld({ id, replica }: LocalShard): void {
    const wait = this.#waits.get(id);
    if (wait === undefined) return;
    this.forget(id);
    for (const message of wait.messages) replica.onMessage(message);
    this.#replicas.round.schedule(replica);
  }

  forget(id: number): void {
    this.#waits.delete(id);
  }

  /**
   * Returns whether a replica has lost its first state in a restart, and the given source has yet
   * to replay the split. The replica may have acknowledged entries that no other replica has, and
   * could not be elected without its state.
   */
  dependOnReplayOf(id: number): boolean {
    return [...this.#shards.values()].some((target) => {
      const source = target.origin.splitFrom === id ? this.#sourceOf(target) : null;
      const { isStateLost } = target.replica;
      const { appliedIndex } = target.replica.log;
      return source !== null && isStateLost && appliedIndex <= source.commitIndex;
    });
  }

  /** Returns the local replica that can still give a replica its first state, or null. */
  #sourceOf({ id, origin: { splitFrom, wasDropped }, replica }: LocalShard): Replica | null {
    if (splitFrom === undefined || wasDropped === true || replica.appliedIndex > 0) return null;
    const source = this.#shards.get(splitFrom)?.replica;
    if (source === undefined || source.isStateLost) return null;
    return maySplitOff(source.keyspace, id) ? source : null;
  }
}
