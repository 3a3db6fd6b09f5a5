// Accounts for the memory of one aggregation, and tells it when to let other work run.
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import { SearchError } from "../documents.ts";
import { QueryMemory } from "../query-memory.ts";
import { bytesOf, type Value } from "./values.ts";

/** Work is measured in the estimated bytes of the values that are handled. */
const STEP_WORK = 32 * 1024;

export class Budget {
  readonly #memory: QueryMemory;
  #work = 0;

  constructor(memory: QueryMemory = new QueryMemory()) {
    this.#memory = memory;
  }

  /** Counts memory that the aggregation allocates, until the query ends. */
  allocate(bytes: number): void {
    this.#work += bytes;
    this.#memory.allocate(bytes);
  }

  /** Counts the work of reading a value. */
  read(value: Value): void {
    this.#work += bytesOf(value);
  }

  /** Whether the caller must yield now. */
  endsStep(): boolean {
    if (this.#work < STEP_WORK) return false;
    this.#work = 0;
    return true;
  }
}

/** Fails the query if a function would read or return a string of this length. */
export function checkStringLength(length: number): void {
  if (length <= limits.aggregateStringBytesMax) return;
  const limit = limitText(limits.aggregateStringBytesMax);
  throw new SearchError(`ERR a string in an expression is longer than ${limit}`);
}
