// Proposes the splits that the placement plan asks of the shards that this node leads. See
// docs/internals/shard-splits.md.
import { limits } from "../../../base/limits/limits.ts";
import { mayMigrate } from "../../../commands/internal/migration-steps.ts";
import { maySplitOff } from "../../../commands/internal/split-shard.ts";
import type { SplitRequest } from "../../../replica/operations/split-gate.ts";
import type { Replica } from "../../../replica/replica.ts";
import { pendingSplitsOf, slotVersionOf, slotsIn } from "../shard-plan.ts";
import type { ReplicaSet } from "../../../replica/replica-set.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { LocalSplits } from "./local-splits.ts";

interface SplitProposalsDeps {
  readonly environment: NodeEnvironment;
  readonly replicas: ReplicaSet;
  readonly shards: LocalShards;
  readonly splits: LocalSplits;
}

export class SplitProposals {
  readonly #deps: SplitProposalsDeps;
  /** For each source that is ready to split, the time of its next attempt. */
  #attemptsMs = new Map<number, number>();

  constructor(deps: SplitProposalsDeps) {
    this.#deps = deps;
  }

  /** Called on every tick of the node. */
  tick(): void {
    const pending = pendingSplitsOf(this.#deps.shards.plan);
    if (pending.length + this.#attemptsMs.size === 0) return;
    const nowMs = this.#deps.environment.clock.monotonicMs();
    const before = this.#attemptsMs;
    this.#attemptsMs = new Map();
    for (const source of new Set(pending.map(({ splitFrom }) => splitFrom!))) {
      const replica = this.#deps.shards.get(source)?.replica;
      const request = replica === undefined ? null : this.#requestFor(replica);
      if (replica === undefined || request === null) continue;
      // The first attempt waits too, so that the followers have created their empty replicas.
      const dueMs = before.get(source) ?? nowMs + limits.splitAttemptMs;
      const isDue = nowMs >= dueMs && !replica.split.isActive;
      this.#attemptsMs.set(source, isDue ? nowMs + limits.splitAttemptMs : dueMs);
      if (isDue) replica.split.request(request);
      // An attempt that waits for a lock must notice when its time is up.
      if (replica.split.isActive) this.#deps.replicas.round.schedule(replica);
    }
  }

  /** Returns the split that a replica should propose, or null if it cannot propose one now. */
  #requestFor({ serving, keyspace, options }: Replica): SplitRequest | null {
    if (!serving || !this.#deps.splits.isSettled(options.shard)) return null;
    const planned = pendingSplitsOf(this.#deps.shards.plan).filter(
      ({ id, splitFrom }) => splitFrom === options.shard && maySplitOff(keyspace, id),
    );
    if (planned.length === 0 || !planned.every(({ id }) => this.#deps.shards.has(id))) return null;
    const { ownership } = keyspace;
    const version = slotVersionOf(this.#deps.shards.plan);
    // A target gets any of its other slots by migration afterward.
    const mayLeave = (slot: number): boolean =>
      ownership.has(slot) && mayMigrate(ownership, slot, version);
    const targets = planned.map(({ id, slots }) => ({
      shard: id,
      slots: slotsIn(slots).filter(mayLeave),
    }));
    return { version, targets };
  }
}
