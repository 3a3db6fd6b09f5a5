// Batches the cross-shard pipelines of many connections. Most of a pipeline's cost is in the round
// trips between nodes, which a batch shares. See docs/internals/routing.md and decision 0047.
import { failpoints } from "../../base/failpoints.ts";
import { limits } from "../../base/limits/limits.ts";
import { budgetCodeOf } from "../../commands/internal/txn-format.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { LogPort } from "../transactions/log-port.ts";
import type { CrossShardPipeline } from "./session-queue.ts";
import type { QueuedOperation } from "./queued-operation.ts";
import { readPipelines } from "./pipeline-reads.ts";
import type { PipelineOutcome } from "./cross-shard-operations.ts";

/** The commands in one batch. This bounds event loop time and slot lock time. */
const PIPELINE_BATCH_COMMANDS_MAX = 1024;
/** The size of one batch, so that it does not delay other messages. */
const PIPELINE_BATCH_BYTES_MAX = 256 * 1024;
/** A pipeline that has waited this long for those of other connections is sent concurrently. */
const PIPELINE_BATCH_WAIT_MS_MAX = 250;
/** The bytes of values that a pipeline may fetch for each byte of its commands. */
const BUDGET_PER_BYTE = 4;

/** Operations that were not executed and must be retried one by one. */
type Unexecuted = readonly QueuedOperation[];

/** What pipeline batching needs from its node. */
export interface PipelineHost {
  /** Returns the monotonic time in milliseconds. */
  now(): number;
  logs(): LogPort;
  /** Runs operations as one cross-shard transaction. */
  runTransaction(
    operations: readonly QueuedOperation[],
    budgetCode: number,
  ): Promise<PipelineOutcome>;
}

/** Pipelines that run together. `ends` has the function that resolves the promise of each. */
interface PipelineBatch {
  readonly pipelines: CrossShardPipeline[];
  readonly ends: ((unexecuted: Unexecuted | Promise<Unexecuted>) => void)[];
  readonly sinceMs: number;
  count: number;
  bytes: number;
}

export class PipelineBatcher {
  readonly #host: PipelineHost;
  /** The batches that are being collected, keyed by kind, RESP version and set of shards. */
  readonly #collecting = new Map<string, PipelineBatch>();
  /** The latest batch of writes while it is in flight, keyed like `#collecting`. */
  readonly #writesInFlight = new Map<string, PipelineBatch>();
  /** The time at which a pipeline of each connection last exceeded its budget. */
  readonly #exceededMs = new WeakMap<ReplyTarget, number>();

  constructor(host: PipelineHost) {
    this.#host = host;
  }

  /** Runs a pipeline and answers the operations that were executed. Resolves to the others. */
  run(pipeline: CrossShardPipeline): Promise<Unexecuted> {
    const { kind, operations, shards, bytes } = pipeline;
    if (kind === "any") return this.#runSeparately(operations);
    if (kind === "writes" && this.#usesLargeValues(operations)) return Promise.resolve(operations);
    // Batch only pipelines with the same shards, so that no client waits for a shard it does not
    // use.
    const used = [...new Set(shards)].sort((left, right) => left - right);
    const name = `${kind} ${operations[0]!.target.protocol} ${used.join(" ")}`;
    const batch = this.#batchFor(name, pipeline);
    batch.pipelines.push(pipeline);
    batch.count += operations.length;
    batch.bytes += bytes;
    return new Promise((resolve) => batch.ends.push(resolve));
  }

  /**
   * Sends batches that have waited too long for the previous one, which may be blocked by a lock.
   * Called on every node tick.
   */
  tick(): void {
    for (const [name, { sinceMs }] of this.#collecting) {
      if (this.#host.now() - sinceMs > PIPELINE_BATCH_WAIT_MS_MAX) this.#send(name);
    }
  }

  #batchFor(name: string, { operations, bytes }: CrossShardPipeline): PipelineBatch {
    const known = this.#collecting.get(name);
    if (known !== undefined) {
      const fits =
        known.count + operations.length <= PIPELINE_BATCH_COMMANDS_MAX &&
        known.bytes + bytes <= PIPELINE_BATCH_BYTES_MAX;
      if (fits) return known;
      this.#send(name);
    }
    const sinceMs = this.#host.now();
    const batch: PipelineBatch = { pipelines: [], ends: [], sinceMs, count: 0, bytes: 0 };
    this.#collecting.set(name, batch);
    // Send after the current input has been processed. If a batch of writes with the same key is in
    // flight, wait for it, because the locks of the two would conflict.
    void Promise.resolve().then(() => this.#writesInFlight.has(name) || this.#send(name));
    return batch;
  }

  #send(name: string): void {
    const batch = this.#collecting.get(name);
    if (batch === undefined) return;
    this.#collecting.delete(name);
    const { pipelines, ends } = batch;
    if (pipelines.length > 1) failpoints.reached?.("sessionQueue.pipeline.batched");
    const ended = pipelines[0]!.kind === "reads" ? this.#read(batch) : this.#write(name, batch);
    for (const [index, end] of ends.entries()) end(ended.then((unexecuted) => unexecuted[index]!));
  }

  async #read({ pipelines }: PipelineBatch): Promise<(Unexecuted | Promise<Unexecuted>)[]> {
    const answered = await readPipelines(this.#host.logs(), pipelines);
    return pipelines.map(({ operations }, index) => {
      if (answered === null) return operations;
      if (answered[index] === operations.length) return [];
      failpoints.reached?.("sessionQueue.pipeline.changed");
      return this.#runSeparately(operations.slice(answered[index]));
    });
  }

  async #write(name: string, batch: PipelineBatch): Promise<(Unexecuted | Promise<Unexecuted>)[]> {
    const { pipelines } = batch;
    this.#writesInFlight.set(name, batch);
    const outcome = await this.#runTransaction(
      pipelines.flatMap(({ operations }) => operations),
      pipelines.length,
    );
    if (this.#writesInFlight.get(name) === batch) {
      this.#writesInFlight.delete(name);
      this.#send(name);
    }
    return pipelines.map(({ operations }) => {
      if (outcome === "tooLarge" && pipelines.length > 1) return this.#runSeparately(operations);
      return outcome === "answered" ? [] : operations;
    });
  }

  async #runSeparately(operations: readonly QueuedOperation[]): Promise<Unexecuted> {
    if (this.#usesLargeValues(operations)) return operations;
    return (await this.#runTransaction(operations, 1)) === "answered" ? [] : operations;
  }

  /** Fetching values pays off only for small ones, so a pipeline has a budget for them. */
  async #runTransaction(
    operations: readonly QueuedOperation[],
    pipelineCount: number,
  ): Promise<PipelineOutcome> {
    const commandBytes = operations.reduce((sum, { bytes }) => sum + bytes.length, 0);
    const budget = pipelineCount * limits.pipelineValueBytesMax + commandBytes * BUDGET_PER_BYTE;
    const outcome = await this.#host.runTransaction(operations, budgetCodeOf(budget));
    if (outcome === "tooLarge" && pipelineCount === 1)
      this.#exceededMs.set(operations[0]!.target, this.#host.now());
    return outcome;
  }

  #usesLargeValues(operations: readonly QueuedOperation[]): boolean {
    const exceededMs = this.#exceededMs.get(operations[0]!.target) ?? -Infinity;
    return this.#host.now() - exceededMs < limits.pipelineBackoffMs;
  }
}
