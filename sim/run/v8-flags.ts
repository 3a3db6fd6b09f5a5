// The Node.js options for processes that run simulations in parallel, one per core.
import { availableParallelism, totalmem } from "node:os";

/**
 * Simulated nodes discard gigabytes of buffers. By default V8 frees them in background threads, and
 * repeats full collections while those threads wait for a core. These flags make it free buffers
 * immediately, and give it a larger heap.
 */
export const V8_FLAGS: readonly string[] = [
  "--single-threaded-gc",
  "--min-semi-space-size=32",
  "--max-semi-space-size=32",
  "--initial-old-space-size=1024",
  "--no-flush-bytecode",
];

/** With fewer collections, a worker grows to about half of this. */
const CORE_BYTES_MIN = 6 * 2 ** 30;

/**
 * The flags for workers that run seeds or slow tests. Without the additional ones, every 64 MiB
 * of buffers start a full collection, at a tenth of the CPU time.
 */
export const LONG_RUN_FLAGS: readonly string[] =
  totalmem() / availableParallelism() >= CORE_BYTES_MIN
    ? [...V8_FLAGS, "--external-memory-accounted-in-global-limit", "--no-incremental-marking"]
    : V8_FLAGS;
