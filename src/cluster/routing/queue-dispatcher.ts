// Connects the session queues to the rest of the node. It routes queued operations, and runs those
// that span shards as a cross-shard transaction or as part of a batch of pipelines.
import type { Clock } from "../../platform/clock.ts";
import type { LogPort } from "../transactions/log-port.ts";
import type { ShardEndpoint } from "./shard-endpoint.ts";
import type { CrossShardPipeline } from "./session-queue.ts";
import type { QueuedOperation } from "./queued-operation.ts";
import type { LocalShard } from "./local-shard.ts";
import { PipelineBatcher } from "./pipeline-batcher.ts";
import type { SessionQueuesHost } from "./session-queues.ts";
import type { SharedLogFrame } from "./shared-log-frame.ts";
import { runPipeline, runCrossShard, type CrossShardServices } from "./cross-shard-operations.ts";
import type { CrossShardBalancing } from "./cross-shard-feedback.ts";
import type { CommandRoute, RouteResolver, SlotMap } from "./slot-map.ts";
import type { FeatureSupport } from "../feature-level.ts";

/** What the session queues need from their node to dispatch operations. */
export interface QueueDispatcherOwner extends CrossShardBalancing {
  readonly level: FeatureSupport<"readPipelines" | "pipelineBudgets">;
  readonly environment: { readonly clock: Clock };
  /** The system shard, which runs the commands that have no keys. */
  readonly system: LocalShard;
  readonly transactions: CrossShardServices & { readonly logs: LogPort };
}

export class QueueDispatcher implements SessionQueuesHost {
  readonly pipelines: PipelineBatcher;
  readonly frame: SharedLogFrame;
  readonly #node: QueueDispatcherOwner;
  readonly #map: SlotMap;
  readonly #routes: RouteResolver;

  constructor(
    node: QueueDispatcherOwner,
    map: SlotMap,
    routes: RouteResolver,
    frame: SharedLogFrame,
  ) {
    this.#node = node;
    this.#map = map;
    this.#routes = routes;
    this.frame = frame;
    this.pipelines = new PipelineBatcher({
      level: node.level,
      now: () => node.environment.clock.monotonicMs(),
      logs: () => node.transactions.logs,
      runTransaction: (operations, budgetCode) =>
        runPipeline(node.transactions, map, operations, budgetCode),
    });
  }

  readonly route = ({ slots }: QueuedOperation): CommandRoute =>
    this.#routes.ofSlots(slots, this.#node.system);

  readonly only = (): ShardEndpoint | null => this.#map.only;

  get mapVersion(): number {
    return this.#map.version;
  }

  runCrossShard(
    operations: readonly QueuedOperation[],
    route: CommandRoute,
  ): Promise<readonly QueuedOperation[]> {
    return runCrossShard(this.#node.transactions, this.#map, route, operations, this.#node);
  }

  runPipeline(pipeline: CrossShardPipeline): Promise<readonly QueuedOperation[]> {
    return this.pipelines.run(pipeline);
  }

  onAnswered(): void {
    this.#node.system.replica.onAnswered();
  }
}
