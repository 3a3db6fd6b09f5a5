// Scans all keys of a database and processes them concurrently, with a limit on the bytes in
// flight.
import { itemsOf, textOf } from "../resp/reply-reader.ts";
import { bytesOf, type ServerLink } from "./server-link.ts";
import { withRetries, type ImportContext, type RetryContext } from "./context.ts";
import { numberOf } from "../client/replies.ts";

/** The number of keys requested with each SCAN. */
export const PAGE_KEYS = 1_000;
/** The limit on the total weight of the keys in flight. */
const IN_FLIGHT_BYTES_MAX = 32 * 1024 * 1024;
/**
 * A key's weight is its size within these bounds: at least its fixed overhead, and at most what is
 * read at a time.
 */
const KEY_BYTES_MIN = 16 * 1024;
const KEY_BYTES_MAX = 8 * 1024 * 1024;

/** Processes one key. @param bytes Its approximate memory usage, or 0 if it is unknown. */
export type ImportKeyVisitor = (key: Buffer, bytes: number) => Promise<void>;

/** Yields, in pages, every key that exists throughout the scan. A key may appear twice. */
export async function* scan(
  link: ServerLink,
  retry: RetryContext,
  ...options: readonly (string | Buffer)[]
): AsyncGenerator<Buffer[], void> {
  let cursor = "0";
  do {
    retry.signal.throwIfAborted();
    const args = ["SCAN", cursor, "COUNT", String(PAGE_KEYS), ...options];
    const [next, found] = itemsOf(await withRetries(retry, () => link.send(args)));
    yield itemsOf(found).map(bytesOf);
    cursor = textOf(next);
  } while (cursor !== "0");
}

/** Calls `visit` concurrently for the keys in `pages`, which belong to the database of `link`. */
export async function visitAll(
  context: ImportContext,
  link: ServerLink,
  pages: AsyncIterable<readonly Buffer[]> | Iterable<readonly Buffer[]>,
  visit: ImportKeyVisitor,
): Promise<void> {
  const pool = new WeightedPool();
  try {
    for await (const keys of pages) {
      const sizes = await withRetries(context, () => sizesOf(context, link, keys));
      for (const [at, key] of keys.entries()) {
        context.signal.throwIfAborted();
        const bytes = sizes[at]!;
        const weight = Math.min(KEY_BYTES_MAX, Math.max(KEY_BYTES_MIN, bytes));
        await pool.start(weight, () => visit(key, bytes));
      }
    }
  } finally {
    await pool.finish();
  }
}

/** Returns the memory usage of each key, or 0 in the target, where only the names are needed. */
function sizesOf(
  context: ImportContext,
  link: ServerLink,
  keys: readonly Buffer[],
): Promise<number[]> {
  const sizeOf = async (key: Buffer): Promise<number> => {
    if (link === context.target) return 0;
    const reply = await link.callIfAvailable("MEMORY", "USAGE", key);
    return reply === null || reply.kind === "nil" ? 0 : numberOf(reply);
  };
  return Promise.all(keys.map(sizeOf));
}

/** Runs tasks concurrently up to a total weight: many small tasks, or a few large ones. */
class WeightedPool {
  #usedWeight = 0;
  #wake: (() => void) | null = null;
  #failure: { readonly error: unknown } | null = null;

  /**
   * Waits for capacity and starts a task. A task that exceeds the whole capacity runs alone.
   *
   * @throws The error of an earlier task that failed.
   */
  async start(weight: number, task: () => Promise<void>): Promise<void> {
    const taken = Math.min(weight, IN_FLIGHT_BYTES_MAX);
    await this.#waitForWeight(IN_FLIGHT_BYTES_MAX - taken);
    this.#usedWeight += taken;
    void this.#run(taken, task);
  }

  /** Waits for all tasks. @throws The error of the first task that failed. */
  async finish(): Promise<void> {
    await this.#waitForWeight(0);
  }

  async #run(taken: number, task: () => Promise<void>): Promise<void> {
    try {
      await task();
    } catch (error) {
      this.#failure ??= { error };
    }
    this.#usedWeight -= taken;
    this.#wake?.();
  }

  async #waitForWeight(taken: number): Promise<void> {
    while (this.#usedWeight > taken) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    if (this.#failure !== null) throw this.#failure.error;
  }
}
