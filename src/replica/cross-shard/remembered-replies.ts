// The replies that a transaction has received from other nodes. A script cannot wait for one, so
// it guesses, and runs again when the real reply is known.
import { crc32 } from "../../base/checksum.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import type { ShardCall } from "./call-graph.ts";
import { type Evaluation, EvaluationStatus } from "./evaluator.ts";
import { nextScan } from "./scan-ahead.ts";
import type { ValueCopies } from "./value-copies.ts";

/** The command ID, database, flags and number of arguments of an encoded call. */
const [SHAPE_AT, SHAPE_BYTES] = [4, 8];

/** A command with its seed and its earlier writes, which determine its result under a lock. */
export interface RememberedCall {
  readonly id: number;
  readonly operation: Uint8Array;
  result: Evaluation | null;
  /** The generation in which the result was received. */
  generation: number;
}

export class RememberedReplies {
  /** The shards whose local replica has failed to evaluate a call, so their leaders are asked. */
  readonly distrusted: Set<number> = new Set();
  /** The memory that one entry of each shard may need. */
  readonly budgets: Map<number, number> = new Map();
  /** The copied values of each shard. They are dropped when the locks change. */
  readonly copies: Map<number, ValueCopies> = new Map();
  /** The error with which one of the shards' leaders rejects writes that need more memory. */
  rejection: string | null = null;
  /** The calls of the current run and of the one before it. Older ones are forgotten. */
  #current = new Map<string, RememberedCall>();
  #previous = new Map<string, RememberedCall>();
  /** The last real result of each command and number of arguments. */
  readonly #similar = new Map<number, Evaluation>();
  /** The pages that leaders have read ahead, by shard and command. */
  readonly #pages = new Map<string, Evaluation>();
  #generation = 1;
  #lastId = 0;

  /** The size that the copies of all shards may still grow by. Each is stored twice. */
  get roomForCopies(): number {
    const copies = [...this.copies.values()];
    return copies.reduce((room, { bytes }) => room - bytes, limits.txnRememberedBytesMax / 2);
  }

  beginRun(): void {
    this.#previous = this.#current;
    this.#current = new Map();
  }

  /** Turns all results into guesses, because the locks or the pinned time have changed. */
  invalidate(): void {
    if (!injectedBugs.repliesKeptAfterExtension) this.#generation++;
    this.copies.clear();
  }

  /** Returns the entry for a call, and creates one without a result if there is none. */
  entryOf(
    shard: number,
    operation: Uint8Array,
    seed: number,
    after: readonly ShardCall[],
  ): RememberedCall {
    const earlier = after.map(({ remembered }) => remembered!.id).join();
    for (
      let name = `${shard} ${seed} ${earlier} ${crc32(operation, 0, operation.length)}`;
      ;
      name += "+"
    ) {
      const known = this.#current.get(name) ?? this.#previous.get(name);
      const entry = known ?? { id: ++this.#lastId, operation, result: null, generation: 0 };
      this.#current.set(name, entry);
      if (Buffer.compare(entry.operation, operation) === 0) return entry;
    }
  }

  /** Whether an entry's result was evaluated under the current locks and pinned values. */
  isValid({ generation }: RememberedCall): boolean {
    return generation === this.#generation;
  }

  store(entry: RememberedCall, result: Evaluation): void {
    entry.result = result;
    entry.generation = this.#generation;
  }

  /** Stores consecutive pages of a scan, of which `first` has returned the first. */
  storePages(shard: number, first: Uint8Array, pages: readonly Evaluation[]): void {
    let operation: Uint8Array | null = first;
    for (const page of pages) {
      this.#pages.set(pageNameOf(shard, operation!), page);
      operation = nextScan(operation!, page);
    }
  }

  /** Returns the page that was read ahead for a `SCAN`, as a guess. */
  pageOf(shard: number, operation: Uint8Array): Evaluation | undefined {
    return this.#pages.get(pageNameOf(shard, operation));
  }

  /** Offers a real result as the guess for similar calls. */
  offer(operation: Uint8Array, result: Evaluation): void {
    if (result.status === EvaluationStatus.done) this.#similar.set(shapeOf(operation), result);
  }

  /** Returns the last result of a similar call. With it, a loop continues past unknown replies. */
  similarTo(operation: Uint8Array): Evaluation | undefined {
    return this.#similar.get(shapeOf(operation));
  }
}

function pageNameOf(shard: number, operation: Uint8Array): string {
  return `${shard} ${crc32(operation, 0, operation.length)}`;
}

function shapeOf(operation: Uint8Array): number {
  return crc32(operation, SHAPE_AT, SHAPE_BYTES) >> 2;
}
