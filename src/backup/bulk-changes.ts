// Finds the periods of the bulk operations on prefixes, from the markers in the replayed Raft logs.
import { type BulkMarker, markersIn } from "../base/bulk-marker.ts";

/** An operation without a last step is taken to be interrupted after this long. */
const PAUSE_MS_MAX = 600_000;

/** A bulk operation. A restore of a time in its period has only part of its changes. */
export interface BulkChange extends Omit<BulkMarker, "step"> {
  /** The time of its first known step. */
  readonly fromMs: number;
  /** False if it started before the log that was read. */
  readonly isStartKnown: boolean;
  /** The time at which it ended. */
  toMs: number;
}

export class BulkChanges {
  /** The map removes duplicates, because a replay may read a log several times. */
  readonly #markers = new Map<string, BulkMarker & { readonly timeMs: number }>();

  /** Receives the log entries of all shards, in any order. See `ReplayHost.onEntry`. */
  readonly onEntry = (data: Uint8Array, timeMs: number): void => {
    for (const marker of markersIn(data))
      this.#markers.set(`${timeMs} ${marker.step} ${nameOf(marker)}`, { ...marker, timeMs });
  };

  /** Returns the operations whose periods include a time. */
  at(timeMs: number): BulkChange[] {
    return this.all().filter(({ fromMs, isStartKnown, toMs }) => {
      const earliestMs = isStartKnown ? fromMs : fromMs - PAUSE_MS_MAX;
      return earliestMs <= timeMs && timeMs < toMs;
    });
  }

  /** Returns all operations. One that is resumed or repeated after an interruption counts once. */
  all(): BulkChange[] {
    const found: BulkChange[] = [];
    const latest = new Map<string, BulkChange>();
    const rank = ({ step }: BulkMarker): number => ["first", "next", "last"].indexOf(step);
    const markers = [...this.#markers.values()];
    markers.sort((left, right) => left.timeMs - right.timeMs || rank(left) - rank(right));
    for (const { step, timeMs, ...target } of markers) {
      let change = latest.get(nameOf(target));
      if (change === undefined || change.toMs <= timeMs) {
        change = { ...target, fromMs: timeMs, isStartKnown: step === "first", toMs: 0 };
        found.push(change);
        latest.set(nameOf(target), change);
      }
      change.toMs = step === "last" ? timeMs : timeMs + PAUSE_MS_MAX;
    }
    return found;
  }
}

function nameOf({ action, database, prefix }: Omit<BulkMarker, "step">): string {
  return `${action} ${database} ${prefix.toString("latin1")}`;
}
