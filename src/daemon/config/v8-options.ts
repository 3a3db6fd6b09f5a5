// The options for V8's optimizing compiler and garbage collector that a server process sets.
import module from "node:module";
import { setFlagsFromString } from "node:v8";
import { isNodeJs } from "../../platform/system/runtime.ts";

/** The options by their V8 flag names. */
export const v8Options: Readonly<Record<string, number>> = {
  // The inlining limits in bytes of bytecode, per function and in total, so that a command's hot
  // path becomes one function. See docs/decisions/0020-raise-v8-inlining-limits-in-server.md.
  "max-inlined-bytecode-size": 1000,
  "max-inlined-bytecode-size-cumulative": 2000,
  // The data is off-heap, so V8 sees a heap that does not grow and runs a full collection after
  // every 10 MB of new buffers. That costs a fifth of the CPU time of nodes that are being filled.
  "heap-growing-percent": 100,
  // Most functions run once per batch of commands, so a new node reaches the default of 400 late.
  "invocation-count-for-maglev": 100,
};

/** See {@link setBulkLoading}. */
export const BULK_OPTION = "external-memory-accounted-in-global-limit";

/**
 * Applies the options. They affect the whole process, so only a standalone server may call this,
 * not an application that embeds the database.
 */
export function setV8Options(): void {
  if (!isNodeJs) return;
  for (const [option, value] of Object.entries(v8Options)) {
    setFlagsFromString(`--${option}=${value}`);
  }
  allowChangedIteratorResults();
}

/**
 * By default, V8 runs a full collection after every 64 MiB of new buffers, even if they are all in
 * use. After this call, it waits until they have grown by a fraction of their size. Only tools call
 * it: a server must restart within its memory limit, and needs `base/dropped-memory.ts`.
 */
export function setBulkLoading(): void {
  if (isNodeJs) setFlagsFromString(`--${BULK_OPTION}`);
}

/**
 * V8 assumes that the `value` of an iterator's result never changes. If any object of that shape
 * changes, it discards all optimized code that iterates. Loading the HTTP server causes that, by
 * which time a restart has optimized many functions.
 */
function allowChangedIteratorResults(): void {
  const result: { value: unknown } = [0].values().next();
  result.value = null;
}

/** Writes the launcher's compile cache, which Node.js would otherwise do only on a clean exit. */
export function saveCompileCache(): void {
  if (isNodeJs) module.flushCompileCache();
}
