// Prompts V8 to return the memory of dropped buffers to the operating system. V8 does so only
// during garbage collection, which an idle process may never run. docs/internals/keyspace.md
// explains why buffers are not detached instead.
import { Buffer } from "node:buffer";

/** The dropped bytes that justify a collection, whose cost grows with the size of the live heap. */
const COLLECT_BYTES_MIN = 32 * 1024 * 1024;
/** The lower threshold that applies while the process is idle. */
const IDLE_COLLECT_BYTES_MIN = 1024 * 1024;
/**
 * The size of the allocation that triggers a collection. V8 starts an incremental collection when
 * buffer memory has grown by more than 64 MiB. The buffer is never written, so it uses no physical
 * memory.
 */
const TRIGGER_BYTES = 128 * 1024 * 1024;

let droppedBytes = 0;
/** Whether to collect again, because a collection in progress may have missed the buffers. */
let needsAnother = false;
let isEnabled = true;

/**
 * Stops triggering collections in this process. The simulator calls it, because its nodes share one
 * large heap and are idle for many simulated seconds in each real one.
 */
export function disableCollections(): void {
  isEnabled = false;
}

/** Records that buffers of this total size are no longer referenced. May trigger a collection. */
export function noteDropped(byteCount: number): void {
  droppedBytes += byteCount;
  if (droppedBytes < COLLECT_BYTES_MIN) return;
  collect();
  needsAnother = true;
}

/**
 * Triggers a collection even if little memory was dropped. Call it once per second while the
 * process is idle.
 */
export function collectDropped(): void {
  const isOverThreshold = droppedBytes >= IDLE_COLLECT_BYTES_MIN;
  if (isOverThreshold || needsAnother) collect();
  needsAnother = isOverThreshold;
}

function collect(): void {
  droppedBytes = 0;
  if (!isEnabled) return;
  try {
    Buffer.allocUnsafeSlow(TRIGGER_BYTES);
  } catch (error) {
    // If the allocation fails, V8 has already run a full collection before throwing.
    if (!(error instanceof RangeError)) throw error;
  }
}
