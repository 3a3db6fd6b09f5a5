// A query on the client's node. One deadline and one memory account cover all of its requests to
// the shards, and all of its own computations.
import { limits } from "../../base/limits/limits.ts";
import { SearchError, type Steps } from "../../search/documents.ts";
import { QueryMemory } from "../../search/query-memory.ts";
import type { NodeSearch } from "./node-search.ts";
import { timeoutError } from "./search-format.ts";

/** How a client wants its query to run. */
export interface QueryOptions {
  /** Whether a quorum must confirm each leader, whatever its lease. */
  readonly needsQuorum: boolean;
  isGone(): boolean;
}

export class GatewayQuery {
  readonly options: QueryOptions;
  readonly memory: QueryMemory;
  deadlineMs: number;
  readonly #search: NodeSearch;
  #ranMs = 0;

  constructor(search: NodeSearch, options: QueryOptions) {
    this.#search = search;
    this.options = options;
    this.memory = new QueryMemory(search.budget);
    this.deadlineMs = search.clock.monotonicMs() + limits.searchMsMax;
  }

  /**
   * Runs a computation in turns.
   *
   * @throws SearchError if it has to pause after the deadline, or after the client has left.
   */
  run<Result>(steps: Steps<Result>): Promise<Result> {
    const { slices, clock } = this.#search;
    return new Promise((resolve, reject) => {
      const turn = (untilMs: number): void => {
        try {
          const startMs = clock.monotonicMs();
          const { done, value } = slices.advance(steps, untilMs);
          if (done === true) return resolve(value);
          this.#ranMs += clock.monotonicMs() - startMs;
          if (this.options.isGone()) throw new SearchError("TRYAGAIN the query was canceled");
          if (startMs > this.deadlineMs)
            throw new SearchError(timeoutError(this.#ranMs, "other queries"));
          if (value === undefined) slices.runLater("paused", turn);
          else value.then(() => slices.run("paused", turn), reject);
        } catch (error) {
          reject(error);
        }
      };
      slices.run("new", turn);
    });
  }
}
