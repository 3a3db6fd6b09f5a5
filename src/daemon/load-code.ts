// Imports the optional code of a server soon, because an upgrade may replace its files later.
import { loadSearch } from "../cluster/search/loaded-engine.ts";
import { importScriptEngine } from "../lua/loaded-engine.ts";
import { hasSmallReserve } from "../platform/system/descriptors.ts";
import type { ServerConfig } from "./config/server-config.ts";
import { saveCompileCache } from "./config/v8-options.ts";

/**
 * HTTP starts at its first request to a ready node, or after this delay. It starts even without a
 * leader, because it reports the node's state.
 */
const HTTP_DELAY_MS_MAX = 1_000;

/**
 * Imports search, because readiness depends on the indexes. A cluster member also imports HTTP,
 * which on a slow host blocks it for longer than an election timeout. A failed import cannot be
 * repeated, so a process with few file descriptors imports everything. Returns how long HTTP may
 * be delayed.
 */
export async function loadBeforeStart(config: ServerConfig): Promise<number> {
  await loadSearch();
  const isMember = config.join.length > 0 || config.bootstrapExpect > 1 || config.workers > 1;
  if (!isMember && !hasSmallReserve()) return HTTP_DELAY_MS_MAX;
  if (config.servesHttp) await import("../http/http-server.ts");
  if (hasSmallReserve()) await importScriptEngine();
  return 0;
}

/** Imports what a ready server does not have yet. */
export async function loadRest(): Promise<void> {
  await importScriptEngine();
  saveCompileCache();
}
