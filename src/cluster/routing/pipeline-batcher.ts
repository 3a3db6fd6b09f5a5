// Batches the cross-shard pipelines of many connections. Most of a pipeline's cost is in the round
// trips between nodes, which a batch shares. See docs/internals/routing.md and decision 0047.
import { failpoints } from "../../base/failpoints.ts";
import { limits } from "../../base/limits/limits.ts";
import { isScripted } from "../../commands/internal/script.ts";
import type { Scheduler } from "../../platform/clock.ts";
import { waitTimeoutMs } from "../../replica/outcome.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { CrossShardPipeline } from "./session-queue.ts";
import type { PipelineKind, QueuedOperation } from "./queued-operation.ts";
import { failAll, type PipelineOutcome } from "./pipeline-runs.ts";

/** The commands in one batch. This bounds event loop time and slot lock time. */
const PIPELINE_BATCH_COMMANDS_MAX = 1024;
/** The size of one batch, so that it does not delay other messages. */
const PIPELINE_BATCH_BYTES_MAX = 256 * 1024;
/** A pipeline that has waited this long for those of other connections is sent concurrently. */
const PIPELINE_BATCH_WAIT_MS_MAX = 250;
/** The next batch waits for answered connections for this share of the last one's time. */
const RETURN_WAIT_SHARE = 1 / 3;
const RETURN_WAIT_MS_MAX = 10;
/** If more than this many operations remain for each one that has run, they are not resent. */
const REMAINDER_FACTOR_MAX = 16;

type Operations = readonly QueuedOperation[];
/** For each pipeline, the operations that were not executed and must be retried one by one. */
type Unexecuted = (Operations | Promise<Operations>)[];

/** Returns how long the clients that a transaction has answered are awaited for the next one. */
export function returnWaitMsAfter(transactionMs: number): number {
  return Math.min(transactionMs * RETURN_WAIT_SHARE, RETURN_WAIT_MS_MAX);
}

/** What pipeline batching needs from its node. */
export interface PipelineHost {
  /** Returns the monotonic time in milliseconds. */
  now(): number;
  readonly scheduler: Pick<Scheduler, "after">;
  ownerOf(slot: number): number;
  /** Returns how many reads of each pipeline it has answered, or null if a shard is unavailable. */
  read(pipelines: readonly CrossShardPipeline[]): Promise<number[] | null>;
  /** Runs operations as one cross-shard transaction. */
  runTogether(operations: Operations, kind: PipelineKind): Promise<PipelineOutcome>;
}

/** Pipelines that run together. `ends` has the function that resolves the promise of each. */
interface PipelineBatch {
  readonly pipelines: CrossShardPipeline[];
  readonly ends: ((unexecuted: Promise<Operations>) => void)[];
  readonly sinceMs: number;
  count: number;
  weight: number;
  slots: number;
  /** Once it has ended, the number of pipelines that the next batch waits for. */
  awaited?: number;
}

export class PipelineBatcher {
  readonly #host: PipelineHost;
  /** The batches that are being collected, keyed by kind, RESP version and set of shards. */
  readonly #collecting = new Map<string, PipelineBatch>();
  /** The latest batch of writes until the next may follow, keyed like `#collecting`. */
  readonly #writesInFlight = new Map<string, PipelineBatch>();
  /** The time at which an operation of each connection last had to run alone. */
  readonly #exceededMs = new WeakMap<ReplyTarget, number>();

  constructor(host: PipelineHost) {
    this.#host = host;
  }

  /** Whether a batch of writes is in flight, or its successor is waiting for its connections. */
  get isWriting(): boolean {
    return this.#writesInFlight.size > 0;
  }

  /** Runs a pipeline and answers the operations that were executed. Resolves to the others. */
  run(pipeline: CrossShardPipeline): Promise<Operations> {
    const { kind, operations, shards, weight } = pipeline;
    if (kind === "writes" && this.#isBackingOff(operations)) return Promise.resolve(operations);
    // Batch only pipelines with the same shards, so that no client waits for a shard it does not
    // use.
    const used = new Set(shards);
    let slots = 0;
    for (const { slots: own } of operations) {
      slots += typeof own === "object" ? own.length : 1;
      if (typeof own === "object") for (const slot of own) used.add(this.#host.ownerOf(slot));
    }
    used.delete(0);
    // A request names only one session that gets no invalidations for its writes.
    const { protocol, noLoop, sessionId } = operations[0]!.target;
    const sorted = [...used].sort((left, right) => left - right);
    // A script may also need other shards, so it must not delay other writes.
    const group = hasScripts(operations) ? "scripts" : kind;
    const name = `${group} ${protocol} ${noLoop === true ? sessionId : 0} ${sorted.join(" ")}`;
    const batch = this.#batchFor(name, pipeline, slots);
    batch.pipelines.push(pipeline);
    batch.count += operations.length;
    batch.weight += weight;
    batch.slots += slots;
    const previous = this.#writesInFlight.get(name);
    if (batch.pipelines.length === previous?.awaited)
      void Promise.resolve().then(() => this.#sendNext(name, previous));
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

  #batchFor(
    name: string,
    { operations, weight }: CrossShardPipeline,
    slots: number,
  ): PipelineBatch {
    const known = this.#collecting.get(name);
    if (known !== undefined) {
      const fits =
        known.count + operations.length <= PIPELINE_BATCH_COMMANDS_MAX &&
        known.weight + weight <= PIPELINE_BATCH_BYTES_MAX &&
        known.slots + slots <= limits.txnLockedSlotsMax;
      if (fits) return known;
      this.#send(name);
    }
    const sinceMs = this.#host.now();
    const batch: PipelineBatch = {
      pipelines: [],
      ends: [],
      sinceMs,
      count: 0,
      weight: 0,
      slots: 0,
    };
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

  async #read({ pipelines }: PipelineBatch): Promise<Unexecuted> {
    const answered = await this.#host.read(pipelines);
    return pipelines.map(({ operations }, index) => {
      const rest = operations.slice(answered?.[index] ?? 0);
      if (answered === null || rest.length === 0) return rest;
      failpoints.reached?.("sessionQueue.pipeline.changed");
      const mayBeLong = rest.some(({ command }) => command.long !== undefined);
      return mayBeLong || rest.length === 1 ? rest : this.#runSeparately(rest, "reads");
    });
  }

  async #write(name: string, batch: PipelineBatch): Promise<Unexecuted> {
    this.#writesInFlight.set(name, batch);
    const pipelines = batch.pipelines.map(({ operations }) => operations);
    const startMs = this.#host.now();
    const unexecuted = await this.#runTogether(pipelines, "writes");
    // The answered connections usually send more before the locks are released. Without them,
    // the connections would alternate between two batches of half the size.
    batch.awaited = pipelines.length + (this.#collecting.get(name)?.pipelines.length ?? 0);
    const waitMs = returnWaitMsAfter(this.#host.now() - startMs);
    if (batch.awaited === 1) this.#sendNext(name, batch);
    else this.#host.scheduler.after(waitMs, () => this.#sendNext(name, batch));
    return unexecuted;
  }

  #sendNext(name: string, previous: PipelineBatch): void {
    if (this.#writesInFlight.get(name) !== previous) return;
    this.#writesInFlight.delete(name);
    this.#send(name);
  }

  async #runSeparately(operations: Operations, kind: PipelineKind): Promise<Operations> {
    if (this.#isBackingOff(operations)) return operations;
    return (await this.#runTogether([operations], kind))[0]!;
  }

  /**
   * A transaction may run only its first operations. The others follow at once, so that they keep
   * their place. If one of them must run alone, the pipelines continue separately.
   */
  async #runTogether(pipelines: readonly Operations[], kind: PipelineKind): Promise<Unexecuted> {
    let [rest, answered] = [pipelines.flat(), 0];
    let outcome: PipelineOutcome;
    const startMs = this.#host.now();
    do {
      outcome = await this.#host.runTogether(rest, kind);
      if (typeof outcome !== "number") break;
      answered += outcome;
      rest = rest.slice(outcome);
    } while (rest.length > 0 && rest.length <= REMAINDER_FACTOR_MAX * outcome);
    const hasWaited = this.#host.now() - startMs >= waitTimeoutMs("lock");
    const mayUseOtherShards = hasWaited && pipelines.length > 1 && hasScripts(rest);
    return pipelines.map((operations) => {
      const own = operations.slice(Math.max(0, answered));
      answered -= operations.length;
      if (own.length === 0 || outcome === "notDone") return own;
      if (typeof outcome === "object") {
        // A single operation needs all shards of its batch, so it would only wait a second time.
        const isOutage = outcome.lacksLeader || (hasWaited && !mayUseOtherShards);
        return isOutage && operations.length === 1 ? failAll(own, outcome) : own;
      }
      if (pipelines.length > 1) return this.#runSeparately(own, kind);
      this.#exceededMs.set(own[0]!.target, this.#host.now());
      return own;
    });
  }

  #isBackingOff(operations: Operations): boolean {
    const exceededMs = this.#exceededMs.get(operations[0]!.target) ?? -Infinity;
    return this.#host.now() - exceededMs < limits.pipelineBackoffMs;
  }
}

function hasScripts(operations: Operations): boolean {
  return operations.some(({ command }) => isScripted(command.id));
}
