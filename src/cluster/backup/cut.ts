// Creates a consistent cut, which is all entries of all shards up to one hybrid logical timestamp.
// It chooses the timestamp, then commits a later entry in every shard, so that none can add an
// earlier one. Writes do not wait. See docs/internals/backups.md.
import { DbError } from "../../base/errors.ts";
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { readSystemValue } from "../../commands/internal/system.ts";
import {
  type EntryPosition,
  readEntryPosition,
  entryPositionCommand,
} from "../../commands/internal/entry-position.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { sleep } from "../../platform/clock.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { decodePlan, PLAN_NAME, type ShardPlan } from "../rebalance/shard-plan.ts";
import { bulkOf } from "../transactions/log-port.ts";
import type { Cut, ShardEnd } from "./backup-types.ts";
import type { ApplyWaiters } from "../apply-waiters.ts";
import type { Identity } from "../data-dir/identity.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { ShardLogs } from "../transactions/shard-logs.ts";
import type { HybridClock } from "../../replica/hybrid-clock.ts";
import type { LocalShards } from "../local-shards.ts";
import type { MemberDirectory } from "../membership/member-directory.ts";
import type { RemoteShards } from "../routing/remote-shards.ts";

const NO_ARGUMENTS = argsOf([""]);

/** Options for {@link cutShards}. */
export interface CutOptions {
  /** Called with the time of the cut before any local replica has applied a later entry. */
  readonly onChosen?: (timeMs: number) => void;
  /**
   * Makes the cut partial: it leaves out these shards without waiting for them, and any other shard
   * that does not commit an entry in time. The system shard is never left out.
   */
  readonly without?: readonly number[] | undefined;
  /** Makes the cut contain all parts of the transactions that committed before the call. */
  readonly awaitsParts?: boolean;
}

/** The time of a cut, and for each shard an entry with a later timestamp. */
interface ShardCut {
  readonly timeMs: number;
  readonly plan: ShardPlan;
  /** The index and timestamp of that entry, by shard, in the order of the placement plan. */
  readonly positions: ReadonlyMap<number, EntryPosition>;
}

interface CutsDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly hlc: HybridClock;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly applyWaiters: ApplyWaiters;
  readonly remoteShards: RemoteShards;
  readonly logs: ShardLogs;
}

/** Takes consistent cuts, and waits until local replicas reach positions in their logs. */
export class Cuts {
  readonly #deps: CutsDeps;

  constructor(deps: CutsDeps) {
    this.#deps = deps;
  }

  /**
   * Creates a cut that contains every write acknowledged before the call, and no write sent after
   * the call has returned. A partial cut guarantees this only for the shards that it includes.
   *
   * @param level The cluster's feature level, which is recorded in the cut.
   * @param without See {@link CutOptions.without}.
   * @throws DbError `REFUSED` with a `TRYAGAIN` error reply, for example if a shard accepts no
   *   writes, or if shards were added or removed during the call.
   */
  async makeCut(level: number, without?: readonly number[]): Promise<Cut> {
    const { identity, members } = this.#deps;
    const { timeMs, plan, positions } = await this.cutShards({ without });
    const shards = [...positions].map(([shard, { index, hlcMs }]): ShardEnd => {
      const { splitFrom } = plan.shards.find(({ id }) => id === shard)!;
      return { shard, index, orderMs: hlcMs, nodes: this.#replicaNodesOf(shard), splitFrom };
    });
    const addresses = members.memberList.members.map(({ id, host, clientPort, clusterPort }) => {
      // Worker processes share `clientPort`, so only `clusterPort` reaches one particular node.
      const sharing = members.memberList.members.filter(
        (other) => other.host === host && other.clientPort === clientPort,
      );
      return { id, host, port: (sharing.length > 1 && clusterPort) || clientPort };
    });
    const { clusterId, hashSeed, nodeId } = identity;
    const lastShard = plan.lastId;
    const cut = { clusterId, hashSeed, level, timeMs, shards, lastShard, nodeId, addresses };
    // A cut is incomplete while a new shard is still taking over the slots of an abandoned one.
    const abandoned = (plan.recovery ?? []).map(({ shard }) => shard);
    if (abandoned.length > 0 && without === undefined) {
      throw tryAgainError(`the slots of the abandoned shard ${abandoned[0]} have no new owner yet`);
    }
    const unavailable = plan.shards.map(({ id }) => id).filter((id) => !positions.has(id));
    const missingShards = [...abandoned, ...unavailable].toSorted((left, right) => left - right);
    return missingShards.length === 0 ? cut : { ...cut, missingShards };
  }

  /** Chooses the time of a cut as for {@link makeCut}, and commits a later entry in each shard. */
  async cutShards({ onChosen, without, awaitsParts }: CutOptions = {}): Promise<ShardCut> {
    const hlc = this.#deps.hlc;
    const reach = (id: number): Promise<EntryPosition> =>
      awaitsParts === true ? this.#outlastLocks(id) : this.commitNoOp(id);
    const plan = await this.#planAfter(await reach(SYSTEM_SHARD));
    const others = plan.shards.slice(1).map(({ id }) => id);
    // The replies advance this node's hybrid logical clock to the timestamps of all shards.
    if (without === undefined) await Promise.all(others.map((id) => reach(id)));
    const reached = without === undefined ? others : await this.#respondingShards(others, without);
    const included = [SYSTEM_SHARD, ...reached];
    const timeMs = hlc.next();
    onChosen?.(timeMs);
    failpoints.reached?.("backup.cut.chosen");
    // Without this pause, back-to-back cuts could advance the timestamps faster than the wall
    // clock.
    if (others.length > 0) await sleep(this.#deps.environment.scheduler, 1);
    hlc.observe(timeMs + 1);
    const positions = await Promise.all(included.map((id) => this.commitNoOp(id)));
    const after = await this.#planAfter(positions[0]!);
    // Shard IDs are never reused, so the last ID and the count together identify the set of shards.
    const isSame = after.lastId === plan.lastId && after.shards.length === plan.shards.length;
    if (!isSame)
      throw tryAgainError("shards were added or removed while the consistent cut was being taken");
    invariant(
      positions.every(({ hlcMs }) => hlcMs > timeMs),
      "an operation carries its sender's hybrid logical timestamp",
    );
    return { timeMs, plan, positions: new Map(included.map((id, at) => [id, positions[at]!])) };
  }

  /**
   * Returns the shards, except those in `without`, that commit a no-op in time. The wait for each
   * one is long enough for an election.
   */
  async #respondingShards(
    shards: readonly number[],
    without: readonly number[],
  ): Promise<number[]> {
    const queried = shards.filter((id) => !without.includes(id));
    const ends = await Promise.all(
      queried.map((id) => this.#deps.logs.run(id, entryPositionCommand, NO_ARGUMENTS)),
    );
    return queried.filter((_, at) => ends[at]!.outcome === "done");
  }

  /** Commits a no-op at the end of a shard's Raft log, and returns its index and timestamp. */
  async commitNoOp(shard: number): Promise<EntryPosition> {
    const end = await this.#deps.logs.run(shard, entryPositionCommand, NO_ARGUMENTS);
    // The operation changes nothing, so an uncertain outcome can be treated as a failure.
    if (end.outcome !== "done")
      throw tryAgainError(`shard ${shard} does not accept writes: ${end.error}`);
    return readEntryPosition(bulkOf(end.reply)!);
  }

  /**
   * Commits no-ops until the transactions that were open in a shard at the first one have ended.
   */
  async #outlastLocks(shard: number): Promise<EntryPosition> {
    const { clock, scheduler } = this.#deps.environment;
    let position = await this.commitNoOp(shard);
    const [startMs, newest] = [clock.monotonicMs(), position.lockRange[1] ?? -1];
    while ((position.lockRange[0] ?? Infinity) <= newest) {
      const waitedMs = clock.monotonicMs() - startMs;
      if (waitedMs > limits.feedStallMsMax)
        throw tryAgainError(`a cross-shard transaction has not ended in shard ${shard}`);
      await sleep(scheduler, 1 + Math.floor(waitedMs / 8));
      position = await this.commitNoOp(shard);
    }
    return position;
  }

  /**
   * Resolves when the local replica of a shard has applied the entry at `index`.
   *
   * @throws DbError `REFUSED` with `TRYAGAIN` if that takes longer than `backupLagMsMax`.
   */
  async whenApplied(shard: number, index: number): Promise<void> {
    const isApplied = (): boolean =>
      (this.#deps.shards.get(shard)?.replica.appliedIndex ?? 0) >= index;
    if (!isApplied()) await this.#deps.applyWaiters.wait(isApplied, limits.backupLagMsMax).done;
    if (isApplied()) return;
    throw tryAgainError(
      `node ${this.#deps.identity.nodeId} has not caught up with shard ${shard} yet`,
    );
  }

  /**
   * Resolves when this node has applied everything that the system shard had committed before the
   * call. Throws like {@link whenApplied}.
   */
  async catchUpWithSystemShard(): Promise<void> {
    await this.whenApplied(SYSTEM_SHARD, (await this.commitNoOp(SYSTEM_SHARD)).index);
  }

  /** Returns a placement plan that is at least as recent as the given entry of the system shard. */
  async #planAfter({ index }: EntryPosition): Promise<ShardPlan> {
    await this.whenApplied(SYSTEM_SHARD, index);
    const text = readSystemValue(this.#deps.shards.system.replica.keyspace, PLAN_NAME);
    return decodePlan(text);
  }

  #replicaNodesOf(shard: number): number[] {
    const status = this.#deps.remoteShards.byId.get(shard)?.status ?? null;
    const replica = this.#deps.shards.get(shard)?.replica;
    const leader = status?.leader ?? replica?.leader;
    const nodeIds = status?.voters ?? (replica === undefined ? [] : [...replica.members()]);
    return nodeIds.toSorted((left, right) => Number(left === leader) - Number(right === leader));
  }
}

/** Returns a `TRYAGAIN` error, for a request that may succeed later or on another node. */
export function tryAgainError(why: string): DbError {
  return new DbError("REFUSED", `TRYAGAIN ${why}`);
}
