// Queues the operations that cannot be sent yet, because a shard has no leader or the session has
// earlier commands in flight in another shard. A session's commands thus take effect in order,
// unless `isRelaxed` is set. See docs/internals/connection-order.md.
import type { Clock, Scheduler } from "../../platform/clock.ts";
import { viewOf } from "../../base/bytes.ts";
import { failpoints } from "../../base/failpoints.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import {
  decodeOperation,
  encodedOperation,
  hasOrigin,
  operationCommandId,
} from "../../commands/internal/operation.ts";
import { readsAllKeys } from "../../commands/internal/operation-keys.ts";
import { type Batch, LOGGED } from "../../replica/operations/batch.ts";
import { sessionOperationsMax } from "../../replica/operations/admission.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import { Args } from "../../resp/args.ts";
import type { ShardEndpoint } from "./shard-endpoint.ts";
import type { SharedLogFrame } from "./shared-log-frame.ts";
import { returnWaitMsAfter } from "./pipeline-batcher.ts";
import { ScriptRequest } from "./script-request.ts";
import { waitFailure, type WaitReason } from "../../replica/outcome.ts";
import {
  SessionQueue,
  nextDestination,
  PIPELINE_COMMANDS_MAX,
  type CrossShardPipeline,
  type NextDestination,
  type Routing,
} from "./session-queue.ts";
import { invariant } from "../../base/invariant.ts";
import { keySlotsOf, type CommandRoute } from "./slot-map.ts";
import { pipelineKindOf, type QueuedOperation } from "./queued-operation.ts";
import { failureFor } from "../../replica/read-failure.ts";

/** The limits on the scripts that are sent to a shard as one operation. */
const SCRIPTS_MAX = 64;
const SCRIPTS_BYTES_MAX = 1024 * 1024;

/** What the session queues need to route and run operations. */
export interface SessionQueuesHost extends Routing {
  /**
   * Runs one cross-shard operation, or several scripts that have the same route.
   * Resolves to the operations that were not executed and must be queued again.
   */
  runCrossShard(
    operations: readonly QueuedOperation[],
    route: CommandRoute,
  ): Promise<readonly QueuedOperation[]>;
  /** Runs a pipeline. Resolves to its trailing operations that were not executed. */
  runPipeline(pipeline: CrossShardPipeline): Promise<readonly QueuedOperation[]>;
  /** Notifies the node that replies were written or that a queued operation may be ready. */
  onAnswered(): void;
  /** Returns whether this node knows a leader for every shard. */
  hasAllLeaders(): boolean;
  readonly frame: SharedLogFrame;
  readonly scheduler: Pick<Scheduler, "after">;
  /** Increases with each update of the slot map. */
  readonly mapVersion: number;
}

/** The queues of all sessions of a node. */
export class SessionQueues {
  /** The total size of the queued operations. */
  pendingBytes = 0;
  /** Whether any session has queued operations. */
  hasQueued = false;
  #pendingCount = 0;
  /**
   * The shard that has owned all slots for every operation so far, and its epoch. It is undefined
   * before the first operation, and stays null once there has been another route.
   */
  #soleShard: ShardEndpoint | null | undefined = undefined;
  #soleEpoch = 0;
  readonly #queues = new Map<number, SessionQueue>();
  readonly #waiting = new Set<SessionQueue>();
  /** The number of queues that remained after idle ones were last deleted. */
  #sizeKept = 0;
  readonly #host: SessionQueuesHost;
  readonly #clock: Clock;
  /** Reused to decode each operation that a shard returns. */
  readonly #returnedArgs = new Args();

  /** @param now Returns the monotonic time in milliseconds. */
  constructor(host: SessionQueuesHost, clock: Clock) {
    this.#host = host;
    this.#clock = clock;
  }

  /**
   * Returns whether an operation can skip the queues. Once slots have moved, none can until the
   * node restarts, because a shard may still return an earlier operation, even after a merge.
   *
   * @param only The local shard that owns all slots, if there is one.
   */
  tryBypass(only: ShardEndpoint | null): boolean {
    if (this.#soleShard === undefined)
      [this.#soleShard, this.#soleEpoch] = [only, only?.epoch ?? 0];
    if (only === null || only !== this.#soleShard || only.epoch !== this.#soleEpoch) {
      this.#soleShard = null;
      return false;
    }
    if (this.hasQueued || only.waitReason !== null) return false;
    // The queues' record of what is in flight would become stale.
    if (this.#queues.size > 0) this.#queues.clear();
    return true;
  }

  /**
   * Returns how many operations a session may have outstanding. The size of the queued operations
   * counts only while a leader is missing, because all of them may then reach it at once.
   */
  openMax(nodes: number): number {
    const bytes = this.#host.hasAllLeaders() ? 0 : this.pendingBytes;
    return sessionOperationsMax(this.#pendingCount, bytes, this.#waiting.size, nodes);
  }

  /**
   * True if a connection's order is preserved only within each shard (`connection-order shard`).
   */
  isRelaxed = false;

  /**
   * Returns whether an operation may be sent to `shard` immediately. If so, records it as in
   * flight, and the caller must submit it.
   */
  trySendNow(
    shard: ShardEndpoint,
    isWrite: boolean,
    target: ReplyTarget,
    sequence: number,
  ): boolean {
    // The shard has no usable leader. Queue the operation here, where its timeout unblocks the
    // session's later commands for other shards.
    if (shard.waitReason !== null && !this.isRelaxed) return false;
    const sessionQueue = this.#queueOf(target, sequence);
    if (sessionQueue.waiting.length > 0 || sessionQueue.wouldOvertake(sequence, target))
      return false;
    // Queue the operation so that it joins the next pipeline, which would otherwise have to wait
    // for its reply.
    if (sessionQueue.sendsPipelines && !this.isRelaxed && !this.#host.frame.isOnlyMember)
      return false;
    const mapVersion = this.isRelaxed ? this.#host.mapVersion : null;
    const isInOrder = sessionQueue.maySendTo(shard, target);
    if (isInOrder || (this.isRelaxed && sessionQueue.mapVersion === mapVersion)) {
      sessionQueue.setDestination(isInOrder ? shard : null);
      sessionQueue.sharesFrame = false;
    } else {
      const isKnown = sessionQueue.sharesFrame || sessionQueue.shard !== null;
      const { frame } = this.#host;
      if (!isKnown || !frame.tryJoin(shard, isWrite, target.sessionId, sessionQueue.shard))
        return false;
      sessionQueue.setDestination(null);
      sessionQueue.sharesFrame = true;
    }
    sessionQueue.noteMapVersion(mapVersion, target);
    sessionQueue.lastInFlight = sessionQueue.highestSent = sequence;
    sessionQueue.target = target;
    return true;
  }

  /** Queues an operation until it can be sent. The arguments are copied. */
  enqueue(
    command: DataCommand,
    isWrite: boolean,
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): void {
    const bytes = encodedOperation(command.id, database, args);
    const slots = keySlotsOf(command, args);
    const sessionQueue = this.#add({
      isWrite,
      bytes,
      command,
      slots,
      pipelineKind: pipelineKindOf(command, isWrite, args, bytes, slots),
      target,
      sequence,
      sinceMs: this.#clock.monotonicMs(),
      arrivedUnsharded: this.#host.only() !== null,
      hasRerouteTimedOut: false,
    });
    // Only the head of the queue needs a wake-up. The other operations follow it.
    const { length } = sessionQueue.waiting;
    if (length === 1 || length === sessionQueue.awaited?.count) this.#host.onAnswered();
  }

  /**
   * Requeues operations that a shard has returned without running them, because slots have left it.
   */
  reroute(batch: Batch): void {
    failpoints.reached?.("sessionQueue.rerouted");
    batch.forEach((kind, buffer, at, length, target, sequence) => {
      if (target.moved !== undefined) {
        target.moved(sequence, kind === LOGGED && hasOrigin(buffer.bytes, at));
        return;
      }
      const bytes = Uint8Array.from(buffer.bytes.subarray(at, at + length));
      const { sinceMs, epoch } = batch;
      const isWrite = kind === LOGGED;
      const view = viewOf(bytes);
      const args = this.#returnedArgs;
      decodeOperation(bytes, view, 0, args);
      const command = appliedCommands.byId(operationCommandId(view, 0))!;
      const slots = keySlotsOf(command, args);
      const operation = {
        isWrite,
        bytes,
        command,
        slots,
        pipelineKind:
          target instanceof ScriptRequest
            ? null
            : pipelineKindOf(command, isWrite, args, bytes, slots),
        target,
        sequence,
        sinceMs,
        arrivedUnsharded: false,
        hasRerouteTimedOut: false,
      };
      const route = this.#host.route(operation);
      operation.hasRerouteTimedOut = this.#queueOf(target, sequence).recordReroute(
        target,
        sequence,
        epoch,
        this.#clock.monotonicMs(),
        typeof route === "string" ? 0 : (route.replica?.appliedIndex ?? 0),
      );
      // The session's later operations in that shard were routed before the same migration, so they
      // are returned too.
      this.#requeue(operation);
    });
    this.#host.onAnswered();
  }

  /**
   * Sends the operations that no longer have to wait. Called after replies or changes of routes.
   */
  dispatchQueued(): void {
    for (const sessionQueue of this.#waiting) this.#dispatchQueue(sessionQueue);
  }

  /** Fails operations that have timed out, and deletes idle queues. Called on every node tick. */
  tick(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const sessionQueue of this.#waiting) {
      while (sessionQueue.hasTimedOut(nowMs)) {
        this.#failFirst(sessionQueue, sessionQueue.wait);
        // The next operation may be for a shard that has a leader.
        if (isWaitForLeader(sessionQueue.wait)) this.#dispatchQueue(sessionQueue);
      }
    }
    if (this.#queues.size > this.#sizeKept * 2 + 1024) {
      this.#deleteIdle();
      this.#sizeKept = this.#queues.size;
    }
    this.dispatchQueued();
  }

  #dispatchQueue(sessionQueue: SessionQueue): void {
    const nowMs = this.#clock.monotonicMs();
    while (sessionQueue.waiting.length > 0) {
      const destination = nextDestination(sessionQueue, this.#host, nowMs, this.#clock);
      if (destination.kind === "waits") {
        sessionQueue.noteWait(destination.wait, nowMs);
        if (isWaitForLeader(destination.wait)) sessionQueue.leaderlessMs = nowMs;
        return;
      }
      this.#dispatchFirst(sessionQueue, destination);
    }
    this.#waiting.delete(sessionQueue);
    this.hasQueued = this.#waiting.size > 0;
  }

  #dispatchFirst(
    sessionQueue: SessionQueue,
    destination: Exclude<NextDestination, { readonly kind: "waits" }>,
  ): void {
    if (destination.kind === "nowhere") {
      this.#failFirst(sessionQueue, destination.wait);
      return;
    }
    sessionQueue.sendsPipelines = destination.kind === "pipeline";
    sessionQueue.hasAwaitedAll =
      sessionQueue.waiting.length >= (sessionQueue.awaited?.count ?? Infinity);
    sessionQueue.awaited?.timer.cancel();
    sessionQueue.awaited = null;
    if (destination.kind === "pipeline") {
      const { operations, bytes } = destination.pipeline;
      sessionQueue.waiting.splice(0, operations.length);
      this.pendingBytes -= bytes;
      this.#pendingCount -= operations.length;
      this.#recordSent(sessionQueue, null, operations.at(-1)!);
      void this.#runPipeline(sessionQueue, destination.pipeline);
      return;
    }
    const operations =
      destination.kind === "scripts"
        ? this.#takeScripts(sessionQueue, destination.route)
        : [this.#dequeue(sessionQueue)];
    this.#recordSent(
      sessionQueue,
      destination.kind === "shard" ? destination.shard : null,
      operations.at(-1)!,
    );
    const { isWrite, bytes, target, sequence } = operations[0]!;
    if (destination.kind === "shard")
      destination.shard.submitEncoded(isWrite, bytes, target, sequence);
    else
      void this.#runCrossShard(
        operations,
        destination.kind === "scripts" ? destination.route : "several",
      );
  }

  async #runPipeline(sessionQueue: SessionQueue, pipeline: CrossShardPipeline): Promise<void> {
    const [{ mapVersion }, sentMs] = [this.#host, sessionQueue.progressMs];
    const unexecuted = await this.#host.runPipeline(pipeline);
    if (pipeline.kind === "writes" && unexecuted.length === 0)
      this.#awaitCallers(sessionQueue, pipeline.operations.length, sentMs);
    if (unexecuted.length === pipeline.operations.length)
      this.#noteReturn(sessionQueue, mapVersion);
    if (unexecuted.length > 0) failpoints.reached?.("sessionQueue.pipeline.split");
    for (const operation of unexecuted) this.#requeue({ ...operation, pipelineKind: null });
    this.#host.onAnswered();
  }

  /**
   * If commands have arrived during a transaction, the connection probably has independent callers,
   * and the answered ones will send more. Without them, the callers would alternate between two
   * transactions of half the size.
   */
  #awaitCallers(sessionQueue: SessionQueue, answered: number, sentMs: number): void {
    const { waiting, hasAwaitedAll } = sessionQueue;
    const count = Math.min(answered + waiting.length, PIPELINE_COMMANDS_MAX);
    const hasCallers = hasAwaitedAll || (waiting.at(-1)?.sinceMs ?? sentMs) > sentMs;
    if (!hasCallers || count <= Math.max(1, waiting.length)) return;
    const waitMs = returnWaitMsAfter(this.#clock.monotonicMs() - sentMs);
    const timer = this.#host.scheduler.after(waitMs, () => {
      sessionQueue.awaited = null;
      this.#host.onAnswered();
    });
    sessionQueue.awaited = { count, timer };
  }

  /**
   * Records that operations up to this one were sent to `shard`, or to several shards if it is
   * null.
   */
  #recordSent(
    sessionQueue: SessionQueue,
    shard: ShardEndpoint | null,
    operation: QueuedOperation,
  ): void {
    const { target, sequence } = operation;
    if (shard !== this.#soleShard) this.#soleShard = null;
    sessionQueue.noteSent(operation, this.#clock.monotonicMs());
    sessionQueue.noteMapVersion(shard === null ? null : this.#host.mapVersion, target);
    sessionQueue.setDestination(shard);
    sessionQueue.sharesFrame = false;
    // A returned operation may contain several scripts.
    sessionQueue.lastInFlight = Math.max(
      sessionQueue.lastInFlight,
      target instanceof ScriptRequest ? target.last : sequence,
    );
    sessionQueue.highestSent = Math.max(sessionQueue.highestSent, sessionQueue.lastInFlight);
    sessionQueue.target = target;
  }

  /** Requeues an operation that was not executed, ahead of its session's later operations. */
  #requeue(operation: QueuedOperation): void {
    this.#soleShard = null;
    const sessionQueue = this.#add(operation);
    if (sessionQueue.waiting.length === 1) {
      // While one shard owned all slots, operations were sent without being recorded in a queue.
      const { acknowledged, openOperations = 0 } = operation.target;
      sessionQueue.highestSent = Math.max(
        sessionQueue.highestSent,
        acknowledged + openOperations - 1,
      );
    }
    sessionQueue.returnedUpTo = sessionQueue.highestSent;
    sessionQueue.lastInFlight = Math.min(sessionQueue.lastInFlight, operation.sequence - 1);
  }

  /**
   * Dequeues the first script and those directly after it that have the same route. Sent
   * separately, each would have to wait for the previous reply.
   */
  #takeScripts(sessionQueue: SessionQueue, route: CommandRoute): QueuedOperation[] {
    const scripts = [this.#dequeue(sessionQueue)];
    const first = scripts[0]!;
    if (!isBatchableScript(first)) return scripts;
    for (let bytes = first.bytes.length; scripts.length < SCRIPTS_MAX;) {
      const next = sessionQueue.waiting[0];
      if (next === undefined || next.target !== first.target || !isBatchableScript(next)) break;
      bytes += next.bytes.length;
      if (bytes > SCRIPTS_BYTES_MAX || this.#host.route(next) !== route) break;
      scripts.push(this.#dequeue(sessionQueue));
    }
    return scripts;
  }

  async #runCrossShard(operations: readonly QueuedOperation[], route: CommandRoute): Promise<void> {
    const { command, pipelineKind, target, sequence } = operations[0]!;
    const sessionQueue = this.#queueOf(target, sequence);
    sessionQueue.isReadingAll = readsAllKeys(command.id);
    const [{ mapVersion }, sentMs] = [this.#host, sessionQueue.progressMs];
    const again = await this.#host.runCrossShard(operations, route);
    if (route === "several" && pipelineKind === "writes" && again.length === 0)
      this.#awaitCallers(sessionQueue, operations.length, sentMs);
    if (again.length === operations.length) this.#noteReturn(sessionQueue, mapVersion);
    if (sessionQueue.isReadingAll && again.length === 0)
      sessionQueue.progressMs = this.#clock.monotonicMs();
    sessionQueue.isReadingAll = false;
    for (const operation of again) this.#requeue(operation);
    this.#host.onAnswered();
  }

  /** Migrations, conflicts and new leaders return operations too, but those are not outages. */
  #noteReturn(sessionQueue: SessionQueue, sentMapVersion: number): void {
    if (sentMapVersion === this.#host.mapVersion && !this.#host.hasAllLeaders())
      sessionQueue.wasReturned = true;
  }

  #failFirst(sessionQueue: SessionQueue, wait: WaitReason): void {
    const { bytes, isWrite, target, sequence } = this.#dequeue(sessionQueue);
    const mayHaveRun = isWrite && hasOrigin(bytes, 0);
    const isOverload = wait === "turn" && !sessionQueue.hasFailure && this.#host.hasAllLeaders();
    const failure = waitFailure(isOverload ? "overload" : wait, mayHaveRun);
    target.failReply(sequence, failureFor(failure, bytes));
    // The next operation must not take this failure for the sign of an outage.
    if (isOverload) sessionQueue.clearFailures();
    this.#host.onAnswered();
  }

  #dequeue(sessionQueue: SessionQueue): QueuedOperation {
    const first = sessionQueue.waiting.shift();
    invariant(first !== undefined, "an operation is dequeued only from a nonempty queue");
    this.pendingBytes -= first.bytes.length;
    this.#pendingCount--;
    invariant(this.pendingBytes >= 0, "the size of the queued operations is never negative");
    return first;
  }

  #add(operation: QueuedOperation): SessionQueue {
    const { target, sequence, bytes } = operation;
    const sessionQueue = this.#queueOf(target, sequence);
    if (sessionQueue.waiting.length === 0) sessionQueue.start(this.#clock.monotonicMs());
    const before = sessionQueue.waiting.findLastIndex((other) => other.sequence <= sequence);
    if (before === sessionQueue.waiting.length - 1) sessionQueue.waiting.push(operation);
    else sessionQueue.waiting.splice(before + 1, 0, operation);
    this.pendingBytes += bytes.length;
    this.#pendingCount++;
    this.#waiting.add(sessionQueue);
    this.hasQueued = true;
    return sessionQueue;
  }

  #queueOf(target: ReplyTarget, sequence: number): SessionQueue {
    let sessionQueue = this.#queues.get(target.sessionId);
    if (sessionQueue === undefined) {
      sessionQueue = new SessionQueue(target, sequence);
      this.#queues.set(target.sessionId, sessionQueue);
    }
    return sessionQueue;
  }

  #deleteIdle(): void {
    for (const [session, sessionQueue] of this.#queues)
      if (sessionQueue.isIdle) this.#queues.delete(session);
  }
}

/**
 * Returns whether an operation is a script that has never been forwarded. A forwarded one must keep
 * its own sequence number, by which the shard detects duplicates.
 */
function isBatchableScript({ command, bytes }: QueuedOperation): boolean {
  return command.id === CommandId.script && !hasOrigin(bytes, 0);
}

function isWaitForLeader(wait: WaitReason): boolean {
  return wait === "leader" || wait === "alone" || wait === "replay";
}
