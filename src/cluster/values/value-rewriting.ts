// Keeps the value log of a shard from growing with what is of no use: files that are mostly waste
// are emptied, and a snapshot then lets them go.
import { Rewriter } from "../../keyspace/memory/value-log/rewriter.ts";
import type { ValueFiles } from "../../keyspace/memory/value-log/value-files.ts";
import { nextTurn } from "../../platform/clock.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { Shard } from "../shard.ts";

/**
 * A file of which less is of use is written anew, and empty files are worth a snapshot when they
 * are this part of all.
 */
const BUSY = { usedPartMin: 1 / 2, unusedPartMax: 1 / 4 };
/** The same for a shard that has nothing else to do. */
const QUIET = { usedPartMin: 4 / 5, unusedPartMax: 1 / 10 };
/** After a failure: the disk may be full for a while. */
const REST_MS = 10_000;

export class ValueRewriting {
  readonly #values: ValueFiles;
  readonly #shard: Shard;
  readonly #environment: NodeEnvironment;
  #isRunning = false;
  #isClosed = false;
  #restsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(values: ValueFiles, shard: Shard, environment: NodeEnvironment) {
    this.#values = values;
    this.#shard = shard;
    this.#environment = environment;
  }

  get isIdle(): boolean {
    return !this.#isRunning && this.#values.wasteful(QUIET.usedPartMin).size === 0;
  }

  /** There may be something to do. */
  look(): void {
    const { clock, report } = this.#environment;
    if (this.#isRunning || this.#isClosed || clock.monotonicMs() < this.#restsUntilMs) return;
    const { isQuiet } = this.#shard.replica.applier.keyspace.store.arena.segments;
    const { usedPartMin, unusedPartMax } = isQuiet ? QUIET : BUSY;
    const { diskBytes, unusedBytes } = this.#values;
    if (unusedBytes > diskBytes * unusedPartMax) {
      // A snapshot that does not refer to them makes the empty files go.
      this.#shard.upkeep.saveInBackground();
      return;
    }
    const files = this.#values.wasteful(usedPartMin);
    if (files.size === 0) return;
    this.#isRunning = true;
    const end = (): void => {
      this.#isRunning = false;
    };
    const fail = (error: unknown): void => {
      this.#restsUntilMs = clock.monotonicMs() + REST_MS;
      if (this.#isClosed) return;
      report("error", "files of values cannot be written anew", { error: String(error) });
    };
    void this.#run(files).catch(fail).then(end);
  }

  close(): void {
    this.#isClosed = true;
  }

  async #run(files: ReadonlySet<number>): Promise<void> {
    const { clock, scheduler } = this.#environment;
    const { replica } = this.#shard;
    const { store } = replica.applier.keyspace;
    const rewriter = new Rewriter(store);
    let damaged = 0;
    while (rewriter.turns === 0 && !this.#isClosed && replica.applier.keyspace.store === store) {
      await nextTurn(scheduler);
      damaged += await rewriter.step(files);
    }
    // They keep their files: looking again at once would be in vain.
    if (damaged > 0) this.#restsUntilMs = clock.monotonicMs() + REST_MS;
  }
}
