// The queue that preserves one session's command order across shards. A session normally has
// operations in flight in one shard and at one epoch (a counter that increases when slots leave the
// shard). Its other operations wait here. See docs/internals/connection-order.md.
import type { Clock, Timer } from "../../platform/clock.ts";
import { isTooOldToResend, waitTimeoutMs, type WaitReason } from "../../replica/outcome.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { ShardEndpoint } from "./shard-endpoint.ts";
import { CommandId } from "../../commands/ids.ts";
import { hasOrigin } from "../../commands/internal/operation.ts";
import { isScripted } from "../../commands/internal/script.ts";
import type { CommandRoute } from "./slot-map.ts";
import type { PipelineKind, QueuedOperation } from "./queued-operation.ts";

/**
 * A shard that replies within this fraction of its timeout is slow but not stalled. Such waits do
 * not count toward the deadline, so a long pipeline that alternates between shards can finish.
 */
const STALL_FRACTION = 0.8;
/** A returned operation waits this many timeouts for a local replica that is catching up. */
const CATCH_UP_TIMEOUTS = 3;
export const PIPELINE_COMMANDS_MAX = 100;
/**
 * The maximum size of a pipeline, so that large values are not copied between shards needlessly.
 */
const PIPELINE_BYTES_MAX = 256 * 1024;
/** Scripts count less, because most of each is a source that their request contains only once. */
const SCRIPT_WEIGHT = 1 / 8;
/** The number of shard switches from which one transaction is faster than separate commands. */
const SHARD_SWITCHES_MIN = 4;
/** A single write with more slots than this gains little from a batch, and would delay it. */
const LONE_SLOTS_MAX = 64;

/** Consecutive operations of one session that span shards and run together. */
export interface CrossShardPipeline {
  readonly kind: PipelineKind;
  readonly operations: readonly QueuedOperation[];
  /** The shard of each operation, or 0 if it has keys in several. */
  readonly shards: readonly number[];
  readonly bytes: number;
  /** Its size for the limits of pipelines and batches. */
  readonly weight: number;
}

/** Finds the shards of queued operations. */
export interface Routing {
  readonly route: (operation: QueuedOperation) => CommandRoute;
  /** Returns the local shard that owns all slots, or null if there is none. */
  readonly only: () => ShardEndpoint | null;
  /** Whether cross-shard writes of this node are in flight, so that further ones are batched. */
  readonly batchesWrites: boolean;
}

/**
 * Tracks an operation that a shard repeatedly returns unexecuted, because it was routed at the same
 * stale epoch.
 */
interface RerouteLoop {
  readonly sequence: number;
  readonly epoch: number;
  readonly sinceMs: number;
  lastMs: number;
  /** The local replica's applied index, and when it was first seen. */
  appliedIndex: number;
  appliedMs: number;
}

/** The routing state of one session: its operations in flight, and those that wait to be sent. */
export class SessionQueue {
  /** The shard that has the operations in flight. Null if they may be in several. */
  shard: ShardEndpoint | null = null;
  /**
   * The epoch of the newest operation in flight. The shard may return an operation with an older
   * epoch unexecuted, so one with a newer epoch could overtake it. `lastInFlight` is the sequence
   * number of that newest operation.
   */
  epoch = 0;
  lastInFlight: number;
  /** True if the operations in flight span shards but are written in one WAL frame, or in order. */
  sharesFrame = false;
  /**
   * With relaxed order, the version of the slot map by which each operation in flight was sent to
   * one shard. Null if there is no such version: one of them may then still use any shard.
   */
  mapVersion: number | null = null;
  target: ReplyTarget;
  /**
   * `highestSent` is the highest sequence number ever sent, and `returnedUpTo` is its value when an
   * operation was last returned, or -1 if none was. All operations up to `returnedUpTo` may be
   * returned too.
   */
  highestSent: number;
  returnedUpTo = -1;
  /**
   * The reason why the first queued operation waits. "turn" means for the session's earlier
   * operations.
   */
  wait: WaitReason = "turn";
  /** The queued operations, ordered by sequence number. */
  readonly waiting: QueuedOperation[] = [];
  /** True if the last operations ran as a pipeline, so the next command probably starts another. */
  sendsPipelines = false;
  /** The number of operations that the next write waits for, until the timer fires. */
  awaited: { readonly count: number; readonly timer: Timer } | null = null;
  /** True if the operations in flight are all those that were awaited. */
  hasAwaitedAll = false;
  /** The last time at which an operation was sent, or at which the queue became nonempty. */
  progressMs = 0;
  /** True if the operations sent last were all returned while a shard had no leader. */
  wasReturned = false;
  /** The last time at which the queue waited for a leader. */
  leaderlessMs: number = -Infinity;
  /**
   * True while a read of all keys is in flight. Its duration depends on the number of keys and it
   * has its own timeouts, so it does not count as a stall.
   */
  isReadingAll = false;
  /** Tracks the repeated returns of the oldest unanswered operation. */
  #rerouteLoop: RerouteLoop | null = null;
  /** The total stall time before `progressMs`, and the last time at which it could have grown. */
  #stalledMs = 0;
  #lastStallMs = -Infinity;
  /** The time at which `wait` became another reason than "turn". */
  #turnEndedMs = 0;
  /** The target's count of failures at `progressMs`. */
  #failures: number | undefined = undefined;

  /** Operations before `sequence` may be in flight in any shard. */
  constructor(target: ReplyTarget, sequence: number) {
    this.target = target;
    this.lastInFlight = this.highestSent = sequence - 1;
  }

  /** Whether no operation is queued or in flight. */
  get isIdle(): boolean {
    return this.waiting.length === 0 && this.target.acknowledged > this.lastInFlight;
  }

  /** Whether an operation of the session has failed since `progressMs`. */
  get hasFailure(): boolean {
    return this.target.failures !== this.#failures;
  }

  /** Disregards the failures so far. */
  clearFailures(): void {
    this.#failures = this.target.failures;
  }

  /** Called when the queue becomes nonempty. */
  start(nowMs: number): void {
    this.wait = "turn";
    this.#restart(nowMs, 0);
  }

  /** Records why the first queued operation cannot be sent. */
  noteWait(wait: WaitReason, nowMs: number): void {
    if (this.wait === "turn") this.#turnEndedMs = nowMs;
    this.wait = wait;
  }

  /** Records that an operation was sent. Stalls from before its arrival no longer count. */
  noteSent({ sinceMs }: QueuedOperation, nowMs: number): void {
    if (this.#isTurnStalled(nowMs)) this.#lastStallMs = nowMs;
    this.#restart(nowMs, sinceMs > this.#lastStallMs ? 0 : this.#stalledMsAt(nowMs));
  }

  #restart(nowMs: number, stalledMs: number): void {
    this.progressMs = this.#turnEndedMs = nowMs;
    this.#stalledMs = stalledMs;
    this.wasReturned = false;
    this.clearFailures();
  }

  /**
   * Whether the wait for earlier operations counts as a stall. Usually it does not, because they
   * have their own timeouts, and the client could not get an error before their replies anyway.
   * That does not apply to independent callers, and a client that has left should add no more load.
   */
  #isTurnStalled(nowMs: number): boolean {
    const { target } = this;
    if (this.hasFailure || this.wasReturned || target.failures === undefined) return true;
    return target.isAbandoned?.(this.lastInFlight, nowMs - this.progressMs) === true;
  }

  /** Returns the total time for which shards have stalled this queue, up to `nowMs`. */
  #stalledMsAt(nowMs: number): number {
    const turnEndedMs = this.wait === "turn" ? nowMs : this.#turnEndedMs;
    const sinceMs = this.#isTurnStalled(nowMs) ? this.progressMs : turnEndedMs;
    const gapMs = this.isReadingAll ? 0 : nowMs - sinceMs;
    const replyMsMax = STALL_FRACTION * Math.min(waitTimeoutMs("leader"), waitTimeoutMs("lock"));
    const counts = gapMs > replyMsMax || this.wait === "alone";
    return counts ? this.#stalledMs + gapMs : this.#stalledMs;
  }

  /**
   * Returns whether the first operation has timed out. It has one deadline, even if its reason to
   * wait changes. Time counts from its arrival, but only while the session is stalled.
   */
  hasTimedOut(nowMs: number): boolean {
    const timeoutMs = waitTimeoutMs(this.wait);
    if (nowMs - (this.waiting[0]?.sinceMs ?? nowMs) <= timeoutMs) return false;
    if (this.wait === "turn" && !this.#isTurnStalled(nowMs)) return false;
    return this.#stalledMsAt(nowMs) > timeoutMs;
  }

  /**
   * Records that an operation was returned because slots have left its shard. It is resent and
   * returned until this node applies the new epoch, which cannot happen while its WAL disk is full.
   *
   * @param appliedIndex That of the shard's local replica, or 0 if there is none.
   * @returns Whether this has continued for too long, so that the operation must fail.
   */
  recordReroute(
    { acknowledged }: ReplyTarget,
    sequence: number,
    epoch: number,
    nowMs: number,
    appliedIndex: number,
  ): boolean {
    const timeoutMs = waitTimeoutMs("route");
    const known = this.#rerouteLoop;
    const isSame = known?.epoch === epoch && nowMs - known.lastMs < timeoutMs;
    // After one timeout, fail the later operations too, or each of them would wait as long.
    const isTimedOut =
      isSame &&
      (known.lastMs - known.appliedMs > timeoutMs ||
        known.lastMs - known.sinceMs > CATCH_UP_TIMEOUTS * timeoutMs);
    if (isTimedOut) known.lastMs = nowMs;
    else if (isSame && known.sequence === sequence) {
      known.lastMs = nowMs;
      if (appliedIndex > known.appliedIndex) known.appliedMs = nowMs;
      known.appliedIndex = appliedIndex;
    } else if (sequence === acknowledged) {
      const times = { sinceMs: nowMs, lastMs: nowMs, appliedMs: nowMs };
      this.#rerouteLoop = { sequence, epoch, appliedIndex, ...times };
    }
    return isTimedOut;
  }

  /**
   * Returns whether sending an operation would overtake earlier ones that may still be returned.
   */
  wouldOvertake(sequence: number, { acknowledged }: ReplyTarget): boolean {
    if (sequence > this.returnedUpTo) return acknowledged <= this.returnedUpTo;
    // Operations can be returned in any order, so wait if there is a gap after the last resent one.
    return sequence > this.lastInFlight + 1 && acknowledged < sequence;
  }

  /**
   * Returns whether sending to `shard` preserves order: either nothing is in flight, or everything
   * in flight went to that shard at its current epoch.
   */
  maySendTo(shard: ShardEndpoint | null, { acknowledged }: ReplyTarget): boolean {
    const isSame = shard !== null && this.shard === shard && this.epoch === shard.epoch;
    return isSame || acknowledged > this.lastInFlight;
  }

  /** Updates `mapVersion` for an operation that is about to be sent, and has this version. */
  noteMapVersion(version: number | null, { acknowledged }: ReplyTarget): void {
    const isUniform = acknowledged > this.lastInFlight || this.mapVersion === version;
    this.mapVersion = isUniform ? version : null;
  }

  /** Records the destination of the newest operation. Null means several shards. */
  setDestination(shard: ShardEndpoint | null): void {
    this.shard = shard;
    this.epoch = shard?.epoch ?? 0;
  }
}

export type NextDestination =
  | { readonly kind: "waits"; readonly wait: WaitReason }
  /**
   * The operation must fail: it has timed out, is too old to resend safely, keeps being returned,
   * or its client has left.
   */
  | { readonly kind: "nowhere"; readonly wait: WaitReason }
  | { readonly kind: "shard"; readonly shard: ShardEndpoint }
  | { readonly kind: "several" }
  /**
   * A script, sent with the scripts that follow it. It may turn out to use keys of other shards.
   */
  | { readonly kind: "scripts"; readonly route: CommandRoute }
  | { readonly kind: "pipeline"; readonly pipeline: CrossShardPipeline };

const WAIT_FOR_PREDECESSORS: NextDestination = { kind: "waits", wait: "turn" };
const SHARD_UNKNOWN: NextDestination = { kind: "waits", wait: "shard" };
const PREDECESSORS_FAILED: NextDestination = { kind: "nowhere", wait: "turn" };
const STALE_ROUTE: NextDestination = { kind: "nowhere", wait: "route" };
const CLIENT_LEFT: NextDestination = { kind: "nowhere", wait: "client" };

/**
 * Returns the destination of the first queued operation, or its reason to wait. Changes nothing.
 */
export function nextDestination(
  queue: Readonly<SessionQueue>,
  routing: Routing,
  nowMs: number,
  clock: Clock,
): NextDestination {
  const first = queue.waiting[0]!;
  const { bytes, command, target, sequence, sinceMs, arrivedUnsharded, hasRerouteTimedOut } = first;
  // The failure of an earlier operation turns the wait for it into a stall, possibly a long one.
  if ((queue.hasFailure || queue.wasReturned) && queue.wait === "turn" && queue.hasTimedOut(nowMs))
    return PREDECESSORS_FAILED;
  if (queue.wouldOvertake(sequence, target)) return WAIT_FOR_PREDECESSORS;
  if (hasRerouteTimedOut) return STALE_ROUTE;
  if (hasOrigin(bytes, 0) && isTooOldToResend(sinceMs, clock))
    return { kind: "nowhere", wait: queue.wait };
  // A resent script must not go straight to the shard, whose stored reply may be internal.
  const only = arrivedUnsharded && first.sentAs === undefined ? routing.only() : null;
  const route = only ?? routing.route(first);
  if (route === "unknown") return SHARD_UNKNOWN;
  if (route !== "several" && route.waitReason !== null)
    return { kind: "waits", wait: route.waitReason };
  // The client left while there was no leader, and may have sent the command to another node.
  if (sinceMs <= queue.leaderlessMs && target.isAbandoned?.(sequence, nowMs - sinceMs) === true)
    return CLIENT_LEFT;
  if (only !== null)
    return queue.maySendTo(only, target) ? { kind: "shard", shard: only } : WAIT_FOR_PREDECESSORS;
  const isNothingInFlight = target.acknowledged > Math.max(queue.lastInFlight, queue.returnedUpTo);
  const { length } = queue.waiting;
  if (first.isWrite && length < (queue.awaited?.count ?? 0)) return WAIT_FOR_PREDECESSORS;
  const mayBePipeline = isNothingInFlight && (length > 1 || route === "several");
  const pipeline = mayBePipeline ? pipelineAt(queue.waiting, routing) : null;
  if (pipeline !== null) return { kind: "pipeline", pipeline };
  const isScript = isScripted(command.id);
  const shard = route === "several" || isScript ? null : route;
  if (!queue.maySendTo(shard, target)) return WAIT_FOR_PREDECESSORS;
  if (isScript) return { kind: "scripts", route };
  return shard === null ? { kind: "several" } : { kind: "shard", shard };
}

/**
 * Returns the first queued operations as a pipeline, or null if the first one should run
 * separately. A pipeline that alternates between shards then takes one or two round trips between
 * nodes, instead of one per switch.
 */
function pipelineAt(
  waiting: readonly QueuedOperation[],
  { route, batchesWrites }: Routing,
): CrossShardPipeline | null {
  const { protocol, noLoop } = waiting[0]!.target;
  let [switches, bytes, weight, mayBeLong] = [0, 0, 0, false];
  let before: CommandRoute | null = null;
  let kind: PipelineKind | null = null;
  const shards: number[] = [];
  for (const operation of waiting) {
    const isScript = operation.command.id === CommandId.script;
    const added = operation.bytes.length * (isScript ? SCRIPT_WEIGHT : 1);
    if (shards.length === PIPELINE_COMMANDS_MAX || weight + added > PIPELINE_BYTES_MAX) break;
    const { pipelineKind: own, target, sentAs } = operation;
    if (target.protocol !== protocol || target.noLoop !== noLoop || sentAs !== undefined) break;
    const next = own === null ? "unknown" : route(operation);
    if (own === null || next === "unknown") break;
    // A transaction cannot yield during a read that turns out to be long.
    mayBeLong ||= operation.command.long !== undefined;
    if (mayBeLong && (kind === "writes" || own === "writes")) break;
    if (next === "several") switches += switchesOfCrossShard(operation, batchesWrites);
    else if (next !== before) switches++;
    before = next;
    if (kind !== "writes") kind = own;
    shards.push(next === "several" ? 0 : next.id);
    bytes += operation.bytes.length;
    weight += added;
  }
  if (kind === null || switches < SHARD_SWITCHES_MIN) return null;
  return { kind, operations: waiting.slice(0, shards.length), shards, bytes, weight };
}

/**
 * A read that is divided by key loses nothing in a pipeline of its own, and can then share its
 * requests with those of other connections. A write needs a transaction anyway, so it shares one
 * with any other such write.
 */
function switchesOfCrossShard(
  { pipelineKind, slots, command: { crossShard } }: QueuedOperation,
  batchesWrites: boolean,
): number {
  if (pipelineKind === "reads")
    return crossShard === "listsValues" || crossShard === "sumsCounts" ? SHARD_SWITCHES_MIN : 1;
  const isSmall = typeof slots === "object" && slots.length <= LONE_SLOTS_MAX;
  return batchesWrites && isSmall ? SHARD_SWITCHES_MIN : SHARD_SWITCHES_MIN / 2;
}
