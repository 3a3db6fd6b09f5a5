// Keeps the process alive while an application waits for a reply from an embedded node. The reply
// may depend on one of the node's timers, and those do not keep the process alive.
import { clearTimeout, setInterval, type Timeout } from "./real-timers.ts";

/**
 * Consecutive calls share a timer, because creating one is slow. It must not outlive them for long:
 * in a test runner's sandbox, a timer keeps all modules of the test file in memory.
 */
const IDLE_CHECK_MS = 1_000;

let holders = 0;
let timer: Timeout | null = null;

/** Keeps the process alive until a matching call to {@link releaseProcess}. Calls are counted. */
export function holdProcess(): void {
  if (++holders > 1) return;
  timer ??= setInterval(clearIfIdle, IDLE_CHECK_MS);
  timer.ref();
}

/** Undoes one call to {@link holdProcess}. */
export function releaseProcess(): void {
  if (--holders === 0) timer?.unref();
}

/** Awaits a promise, and keeps the process alive until it settles. */
export async function keepAlive<T>(waiting: Promise<T>): Promise<T> {
  holdProcess();
  try {
    return await waiting;
  } finally {
    releaseProcess();
    clearIfIdle();
  }
}

function clearIfIdle(): void {
  if (holders > 0 || timer === null) return;
  clearTimeout(timer);
  timer = null;
}
