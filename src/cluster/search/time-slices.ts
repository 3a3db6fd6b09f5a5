// Shares the event loop between the queries of a node and its other work. Queries take turns, and
// pause whenever they have together used up one slice, so a short one usually does not wait.
import { Fifo } from "../../base/fifo.ts";
import type { TimeSource } from "../../replica/reads/long-reads.ts";

/** How long searches run before the node does other work. */
const SEARCH_SLICE_MS = 2;

/** One turn of a query. It should end at the given monotonic time. */
type Turn = (untilMs: number) => void;

export class TimeSlices {
  readonly #time: TimeSource;
  readonly #turns = new Fifo<Turn>();
  /** The run time of the turns since the last pause. */
  #usedMs = 0;
  #isScheduled = false;

  constructor(time: TimeSource) {
    this.#time = time;
  }

  /** Runs a turn now if the slice allows it, and otherwise after those that are waiting. */
  run(turn: Turn): void {
    if (this.#isScheduled || this.#usedMs >= SEARCH_SLICE_MS) this.runLater(turn);
    else this.#run(turn);
  }

  /** Runs a turn after other work has had a chance to run. */
  runLater(turn: Turn): void {
    this.#turns.push(turn);
    this.#schedule();
  }

  #run(turn: Turn): void {
    const { clock } = this.#time;
    const startMs = clock.monotonicMs();
    turn(startMs + SEARCH_SLICE_MS);
    this.#usedMs += clock.monotonicMs() - startMs;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#time.scheduler.soon(() => {
      this.#usedMs = 0;
      for (let left = this.#turns.length; left > 0 && this.#usedMs < SEARCH_SLICE_MS; left--)
        this.#run(this.#turns.shift()!);
      this.#isScheduled = false;
      if (this.#turns.length > 0) this.#schedule();
    });
  }
}
