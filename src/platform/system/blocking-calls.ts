// Shows another thread whether the event loop is inside a blocking disk call, from which it cannot
// report a hung disk itself. See docs/internals/sick-nodes.md.

/** The watching thread stores this in the counter when it begins to end the process. */
export const ENDING = -1;

/** Word 0 counts the starts and ends of calls, so it is odd during a call. */
let counter: Int32Array | null = null;

/** Starts counting, and returns the counter. */
export function watchBlockingCalls(): Int32Array {
  return (counter ??= new Int32Array(new SharedArrayBuffer(4)));
}

/** Call this before and after each blocking call. */
export function markBlockingCall(): void {
  if (counter === null) return;
  // The sockets may have been closed, so the event loop must not use their descriptors again.
  if (Atomics.exchange(counter, 0, (counter[0]! + 1) & 0x3fffffff) === ENDING) process.abort();
}
