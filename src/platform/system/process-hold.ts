// Keeps the process alive while an application waits for a reply from an embedded node. The reply
// may depend on one of the node's timers, and those do not keep the process alive.
import { setInterval, type Timeout } from "./real-timers.ts";

/** The interval of a timer that exists only to keep the event loop running. */
const LONG_MS = 0x7fffffff;

let holders = 0;
let timer: Timeout | null = null;

/** Keeps the process alive until a matching call to {@link releaseProcess}. Calls are counted. */
export function holdProcess(): void {
  if (++holders > 1) return;
  timer ??= setInterval(() => {}, LONG_MS);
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
  }
}
