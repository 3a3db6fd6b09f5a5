// The memory budget that all queries and cursors of a node share, on its shards and its gateway.
import { limitText, MIB } from "../base/limits/limit.ts";
import { SearchError } from "./documents.ts";

/** Estimates for the objects of a hit, and for those of each of its values. */
export const HIT_BYTES = 200;
export const VALUE_BYTES = 150;
/** Queries with more than `SMALL_BYTES` leave an eighth of the budget to the others. */
const SMALL_BYTES = MIB;
const LARGE_SHARE = 7 / 8;

export interface MemoryBudget {
  usedBytes: number;
  readonly limitBytes: number;
}

/** The part of the budget that one query holds. Its owner must free it. */
export class QueryMemory {
  bytes = 0;
  readonly budget: MemoryBudget;
  /** It is read only once, because `allocate` runs for each value. */
  readonly #limitBytes: number;

  constructor(budget: MemoryBudget = { usedBytes: 0, limitBytes: Infinity }) {
    this.budget = budget;
    this.#limitBytes = budget.limitBytes;
  }

  /** @throws SearchError if the budget does not have that much. Nothing is counted then. */
  allocate(bytes: number): void {
    const own = this.bytes + bytes;
    const mostBytes = this.#limitBytes * (own > SMALL_BYTES ? LARGE_SHARE : 1);
    if (this.budget.usedBytes + bytes > mostBytes) {
      throw new SearchError(
        own > mostBytes
          ? `ERR the query needs more than ${limitText(Math.floor(mostBytes))} of memory`
          : "TRYAGAIN other queries and cursors are using this node's memory for search",
      );
    }
    this.bytes = own;
    this.budget.usedBytes += bytes;
  }

  free(bytes: number = this.bytes): void {
    this.bytes -= bytes;
    this.budget.usedBytes -= bytes;
  }

  /** Frees all but this much. */
  freeTo(bytes: number): void {
    this.free(this.bytes - bytes);
  }
}
