// Connects the session queues to the rest of the node. It routes queued operations, and runs those
// that span shards as a cross-shard transaction or as part of a batch of pipelines.
import type { ShardEndpoint } from "./shard-endpoint.ts";
import type { CrossShardPipeline } from "./session-queue.ts";
import type { QueuedOperation } from "./queued-operation.ts";
import { PipelineBatcher } from "./pipeline-batcher.ts";
import type { RemoteShards } from "./remote-shards.ts";
import type { SessionQueuesHost } from "./session-queues.ts";
import type { SharedLogFrame } from "./shared-log-frame.ts";
import { runCrossShard } from "./cross-shard-operations.ts";
import { readPipelines, runTogether } from "./pipeline-runs.ts";
import type { CommandRoute, RouteResolver, SlotMap } from "./slot-map.ts";
import type { LocalShards } from "../local-shards.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { LargeGathers } from "../rebalance/colocation/large-gathers.ts";
import type { LoadStats } from "../rebalance/planner/load-stats.ts";
import type { Transactions } from "../transactions/transactions.ts";

interface QueueDispatcherDeps {
  readonly environment: NodeEnvironment;
  readonly shards: LocalShards;
  readonly remoteShards: RemoteShards;
  readonly transactions: Transactions;
  readonly loadStats: LoadStats;
  readonly gathers: LargeGathers;
}

export class QueueDispatcher implements SessionQueuesHost {
  readonly pipelines: PipelineBatcher;
  readonly frame: SharedLogFrame;
  readonly #deps: QueueDispatcherDeps;
  readonly #map: SlotMap;
  readonly #routes: RouteResolver;
  /** The cross-shard writes that are in flight outside of batches. */
  #loneWrites = 0;

  constructor(
    deps: QueueDispatcherDeps,
    map: SlotMap,
    routes: RouteResolver,
    frame: SharedLogFrame,
  ) {
    this.#deps = deps;
    const { transactions } = deps;
    this.#map = map;
    this.#routes = routes;
    this.frame = frame;
    this.pipelines = new PipelineBatcher({
      now: () => deps.environment.clock.monotonicMs(),
      scheduler: deps.environment.scheduler,
      ownerOf: (slot) => map.ownerOf(slot),
      read: (pipelines) => readPipelines(transactions, map, pipelines),
      runTogether: async (operations, kind) => {
        if (kind === "writes" && !transactions.gateway.acceptsBatches) return "notDone";
        const outcome = await runTogether(transactions, map, operations, kind);
        // The replies must not wait for the remaining operations of their batch.
        if (typeof outcome === "number" && outcome < operations.length) this.onAnswered();
        return outcome;
      },
    });
  }

  readonly route = ({ slots }: QueuedOperation): CommandRoute =>
    this.#routes.ofSlots(slots, this.#deps.shards.system);

  readonly only = (): ShardEndpoint | null => this.#map.only;

  get mapVersion(): number {
    return this.#map.version;
  }

  get scheduler(): NodeEnvironment["scheduler"] {
    return this.#deps.environment.scheduler;
  }

  get batchesWrites(): boolean {
    const isWriting = this.#loneWrites > 0 || this.pipelines.isWriting;
    return isWriting && this.#deps.transactions.gateway.acceptsBatches;
  }

  async runCrossShard(
    operations: readonly QueuedOperation[],
    route: CommandRoute,
  ): Promise<readonly QueuedOperation[]> {
    const { transactions, loadStats, gathers } = this.#deps;
    const writes = Number(route === "several" && operations[0]!.isWrite);
    this.#loneWrites += writes;
    const { keyUse } = loadStats;
    const rest = await runCrossShard(transactions, this.#map, route, operations, keyUse, gathers);
    this.#loneWrites -= writes;
    return rest;
  }

  runPipeline(pipeline: CrossShardPipeline): Promise<readonly QueuedOperation[]> {
    return this.pipelines.run(pipeline);
  }

  hasAllLeaders(): boolean {
    const { shards, remoteShards } = this.#deps;
    const all = [...shards.values(), ...remoteShards.byId.values()];
    return all.every(({ waitReason }) => waitReason === null);
  }

  onAnswered(): void {
    this.#deps.shards.system.replica.onAnswered();
  }
}
