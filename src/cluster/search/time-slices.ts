// Shares the event loop between search and the other work of a node. See docs/internals/search.md.
import { Fifo } from "../../base/fifo.ts";
import { limits } from "../../base/limits/limits.ts";
import type { TimeSource } from "../../replica/reads/long-reads.ts";
import type { Steps } from "../../search/documents.ts";

/** How long each lane runs in one iteration of the event loop. */
const SLICE_MS = 1.5;
/** A turn that starts at the end of its lane's slice still gets this long. */
const TURN_MS_MIN = 0.5;

/** A part of some work. It should end at the given monotonic time. */
type Turn = (untilMs: number) => void;

/**
 * Each lane has its own slice, so that neither indexing nor a cheap query waits for slow queries.
 * A query is `new` until it has to pause.
 */
type LaneName = "indexing" | "new" | "paused";

class Lane {
  readonly turns = new Fifo<Turn>();
  /** The run time of its turns since the slices last began. */
  usedMs = 0;
}

export class TimeSlices {
  readonly #time: TimeSource;
  readonly #lanes = { indexing: new Lane(), new: new Lane(), paused: new Lane() };
  #isScheduled = false;

  constructor(time: TimeSource) {
    this.#time = time;
  }

  /** Runs a turn now if its lane allows it, and otherwise after those that are waiting. */
  run(name: LaneName, turn: Turn): void {
    const lane = this.#lanes[name];
    if (lane.turns.length > 0 || lane.usedMs >= SLICE_MS) this.runLater(name, turn);
    else this.#run(lane, turn);
  }

  /** Runs a turn after other work has had a chance to run. */
  runLater(name: LaneName, turn: Turn): void {
    this.#lanes[name].turns.push(turn);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#time.scheduler.soon(() => this.#beginSlices());
  }

  /** Takes steps until the last one, one that yields a promise, or the end of the turn. */
  advance<Result>(steps: Steps<Result>, untilMs: number): ReturnType<Steps<Result>["next"]> {
    for (let left = limits.searchSliceStepsMax; ;) {
      const step = steps.next();
      if (step.done === true || step.value !== undefined) return step;
      if (--left === 0 || this.#time.clock.monotonicMs() >= untilMs) return step;
    }
  }

  #run(lane: Lane, turn: Turn): void {
    const { clock } = this.#time;
    const startMs = clock.monotonicMs();
    turn(startMs + Math.max(TURN_MS_MIN, SLICE_MS - lane.usedMs));
    lane.usedMs += clock.monotonicMs() - startMs;
  }

  #beginSlices(): void {
    const lanes = Object.values(this.#lanes).map((lane) => [lane, lane.turns.length] as const);
    for (const [lane, count] of lanes) {
      lane.usedMs = 0;
      for (let left = count; left > 0 && lane.usedMs < SLICE_MS; left--)
        this.#run(lane, lane.turns.shift()!);
    }
    this.#isScheduled = lanes.some(([{ turns }]) => turns.length > 0);
    if (this.#isScheduled) this.#time.scheduler.soon(() => this.#beginSlices());
  }
}
