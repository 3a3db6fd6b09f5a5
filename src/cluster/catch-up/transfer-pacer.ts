// Paces the snapshot transfers of a node by the latency that its clients see. The rate drops while
// that latency is well above its level without transfers, and rises again otherwise. The copying
// of slots after a split is paced in the same way.
import { limits } from "../../base/limits/limits.ts";
import { sleep, yieldToLoop } from "../../platform/clock.ts";
import { TICK_MS, type NodeEnvironment } from "../node-environment.ts";
import { SPEED_WINDOW_MS } from "./transfer-view.ts";

/** The interval at which the rate is adjusted, based on the highest latency in that interval. */
const INTERVAL_MS = 500;
/** The factors by which one interval lowers or raises the rate. */
const DECREASE = 0.7;
const INCREASE = 1.15;
/** The weight of one interval in the moving average of the latency without transfers. */
const BASELINE_WEIGHT = 0.1;
/** Fewer commands than this do not count as client load, because monitoring sends some too. */
const COMMANDS_PER_SECOND_MIN = 10;
/** How much unused time a transfer may make up for, so that late timers do not lower its rate. */
const BURST_MS = 50;
/** The smallest fraction of the time that the copying of slots gets, so that it finishes. */
const COPY_FRACTION_MIN = 0.2;
/** Timers cannot wait for less than this. */
const PAUSE_MS_MIN = 1;

/** The measurements that the pacer takes of a shard. Its test supplies them from a model. */
interface PacedShard {
  readonly transfers: { readonly isIdle: boolean };
  readonly replica: {
    readonly appliedIndex: number;
    readonly timing: { readonly times: { takeLongestMs(): number } };
  };
}

/** The transfers in one direction, which share the rate. */
interface Flow {
  /** The bytes in the current interval. */
  bytes: number;
  /** The time at which the rate allows the next chunk. */
  nextMs: number;
  /** When a transfer last had to wait. */
  delayedMs: number;
}

export class TransferPacer {
  /** The setting `transfer-rate-max`, in bytes per second for each direction. 0 means no limit. */
  rateMax = 0;
  readonly #environment: Pick<NodeEnvironment, "clock" | "scheduler">;
  readonly #shards: ReadonlyMap<number, PacedShard>;
  readonly #commandsPerSecond: () => number;
  readonly #outgoing = newFlow();
  readonly #incoming = newFlow();
  /** The bytes per second that the latency allows. */
  #rate = Infinity;
  /** The fraction of the time that the latency allows for copying slots. */
  #copyFraction = 1;
  #hasCopied = false;
  /** The usual highest latency of an interval without transfers. */
  #baselineMs = 0;
  #intervalStartMs: number | null = null;
  #tickedMs = Infinity;
  #loopDelayMs = 0;
  /** The sum of the shards' applied indexes at the start of the interval. */
  #applied = 0;

  constructor(
    environment: Pick<NodeEnvironment, "clock" | "scheduler">,
    shards: ReadonlyMap<number, PacedShard>,
    commandsPerSecond: () => number,
  ) {
    this.#environment = environment;
    this.#shards = shards;
    this.#commandsPerSecond = commandsPerSecond;
  }

  /** Whether pacing has lowered the measured speed of the outgoing transfers. */
  get isLimitingSenders(): boolean {
    return this.#environment.clock.monotonicMs() - this.#outgoing.delayedMs < SPEED_WINDOW_MS;
  }

  /** Counts a sent chunk. Returns null if the next may follow now, or else resolves when it may. */
  onSent(bytes: number): Promise<void> | null {
    return this.#charge(this.#outgoing, bytes);
  }

  /** Like {@link onSent}, for a received chunk, whose acknowledgment is delayed. */
  onReceived(bytes: number): Promise<void> | null {
    return this.#charge(this.#incoming, bytes);
  }

  /** Returns the pause after a step in which slots were copied for `stepMs` milliseconds. */
  onCopied(stepMs: number): Promise<void> {
    const { scheduler } = this.#environment;
    const pauseMs = stepMs / this.#copyFraction - stepMs;
    this.#hasCopied = true;
    return pauseMs < PAUSE_MS_MIN ? yieldToLoop(scheduler) : sleep(scheduler, pauseMs);
  }

  #charge(flow: Flow, bytes: number): Promise<void> | null {
    const { clock, scheduler } = this.#environment;
    const nowMs = clock.monotonicMs();
    const rate = Math.min(this.#rate, this.rateMax || Infinity);
    flow.bytes += bytes;
    flow.nextMs = Math.max(flow.nextMs, nowMs - BURST_MS) + (bytes * 1000) / rate;
    if (flow.nextMs <= nowMs) return null;
    flow.delayedMs = nowMs;
    return sleep(scheduler, flow.nextMs - nowMs);
  }

  /** Makes the time since the last tick not count as a delay, because the node was resting. */
  ignoreDelay(): void {
    this.#tickedMs = this.#environment.clock.monotonicMs();
  }

  /** Called on every tick of the node. A late tick measures the delay of the event loop. */
  tick(): void {
    const nowMs = this.#environment.clock.monotonicMs();
    this.#loopDelayMs = Math.max(this.#loopDelayMs, nowMs - this.#tickedMs - TICK_MS);
    this.#tickedMs = nowMs;
    this.#intervalStartMs ??= nowMs;
    if (nowMs - this.#intervalStartMs < INTERVAL_MS) return;
    this.#adjust(nowMs - this.#intervalStartMs);
    this.#intervalStartMs = nowMs;
    this.#hasCopied = false;
    this.#loopDelayMs = this.#outgoing.bytes = this.#incoming.bytes = 0;
  }

  #adjust(elapsedMs: number): void {
    const bytes = Math.max(this.#outgoing.bytes, this.#incoming.bytes);
    // Reads, forwarded commands and a follower's acknowledgments all wait for the event loop.
    let latencyMs = this.#loopDelayMs;
    let isTransferring = bytes > 0 || this.#hasCopied;
    let applied = 0;
    for (const { replica, transfers } of this.#shards.values()) {
      latencyMs = Math.max(latencyMs, replica.timing.times.takeLongestMs());
      isTransferring ||= !transfers.isIdle;
      applied += replica.appliedIndex;
    }
    const hasClients = applied !== this.#applied || this.#hasCommands;
    this.#applied = applied;
    const allowedMs = this.#baselineMs + Math.max(this.#baselineMs, limits.transferAddedLatencyMs);
    this.#copyFraction = hasClients ? this.#nextCopyFraction(latencyMs <= allowedMs) : 1;
    if (!isTransferring) {
      // The cap keeps a single pause, such as an election, from raising the baseline much.
      this.#baselineMs += (Math.min(latencyMs, allowedMs) - this.#baselineMs) * BASELINE_WEIGHT;
      this.#rate *= INCREASE;
    } else if (!hasClients) this.#rate = Infinity;
    else if (latencyMs <= allowedMs) this.#rate *= INCREASE;
    else if (bytes > 0) {
      // The allowed rate may be far above the one that caused the latency.
      const usedRate = Math.min(this.#rate, (bytes * 1000) / elapsedMs);
      this.#rate = Math.max(limits.transferPacedBytesMin, usedRate * DECREASE);
    }
  }

  #nextCopyFraction(isFast: boolean): number {
    // Copying starts slowly, because the first elections of the new shards run at the same time.
    if (!this.#hasCopied) return COPY_FRACTION_MIN;
    const fraction = this.#copyFraction * (isFast ? INCREASE : DECREASE);
    return Math.min(1, Math.max(COPY_FRACTION_MIN, fraction));
  }

  get #hasCommands(): boolean {
    return this.#commandsPerSecond() >= COMMANDS_PER_SECOND_MIN;
  }
}

function newFlow(): Flow {
  return { bytes: 0, nextMs: Number.NEGATIVE_INFINITY, delayedMs: Number.NEGATIVE_INFINITY };
}
