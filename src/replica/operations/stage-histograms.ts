// Latency histograms for the stages of logged operations, by command family. A batch is timed as a
// whole, because its operations go through the Raft log together.
import { FAMILIES } from "../../commands/description/families.ts";
import { LatencyHistogram } from "../../telemetry/latency-histogram.ts";
import type { Batch } from "./batch.ts";

/**
 * The stages of a logged operation. Two of them overlap: `sync` lasts until the entry is locally
 * durable, and `replicate` until a quorum has it.
 */
export const STAGES = ["queue", "sync", "replicate", "apply", "total"] as const;

/** The milliseconds that one batch spent in each stage, and its position in the Raft log. */
export interface StageView {
  readonly index: number;
  readonly term: number;
  /** The monotonic time at which its first operation was accepted. */
  readonly sinceMs: number;
  readonly stageMs: readonly number[];
}

/** Traces the progress of one batch. */
export interface BatchObserver {
  /** Called when the batch's operations have been forwarded to the leader on another node. */
  onForwarded(leader: number): void;
  onApplied(view: StageView): void;
}

/** The stage latencies of all batches of one replica. */
export class StageHistograms {
  /** By family, then by stage. Null until the first operation of the family. */
  readonly families: (readonly LatencyHistogram[] | null)[] = FAMILIES.map(() => null);
  readonly #stageMs = new Float64Array(STAGES.length);
  #longestMs = 0;

  /** Returns the highest total latency of a batch since the previous call. */
  takeLongestMs(): number {
    const longestMs = this.#longestMs;
    this.#longestMs = 0;
    return longestMs;
  }

  /** Records a batch that this node proposed and has just applied. */
  applied(batch: Batch, nowMs: number): void {
    const { sinceMs, proposedMs, committedMs, families, observers } = batch;
    const stageMs = this.#stageMs;
    stageMs[0] = proposedMs - sinceMs;
    // Followers can commit it before it is locally durable. Nothing waits for the local disk after
    // that.
    stageMs[1] = (batch.durableMs || committedMs) - proposedMs;
    stageMs[2] = committedMs - proposedMs;
    stageMs[3] = nowMs - committedMs;
    stageMs[4] = nowMs - sinceMs;
    this.#longestMs = Math.max(this.#longestMs, nowMs - sinceMs);
    for (let family = 0; family < families.length; family++) {
      if (families[family] !== 0) this.#record(family, families[family]!);
    }
    if (observers.length === 0) return;
    const { index, term } = batch;
    const view = { index, term, sinceMs, stageMs: [...stageMs] };
    for (const observer of observers) observer.onApplied(view);
  }

  #record(family: number, operations: number): void {
    const histograms = (this.families[family] ??= STAGES.map(() => new LatencyHistogram()));
    for (let stage = 0; stage < histograms.length; stage++) {
      histograms[stage]!.record(this.#stageMs[stage]! * 1000, operations);
    }
  }
}
