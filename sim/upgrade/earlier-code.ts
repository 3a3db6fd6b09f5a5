// The server of an earlier release, for simulated machines: its own modules, on this platform.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import {
  commandOf,
  releaseOf,
  RELEASES,
  SHARDING_LEVEL,
  SIMULATED_MODULES,
} from "../../test/support/releases.ts";
import type { ServerCode } from "../cluster/server.ts";

/** The commits of the releases that a run can start from. The scenario needs shards. */
export const EARLIER_RELEASES: readonly string[] = RELEASES.filter(
  (commit) => releaseOf(commit).level >= SHARDING_LEVEL,
);

/**
 * It is given the types of this release: what the simulator uses of a server is the same in both.
 *
 * @returns Null in a clone whose history does not reach back to it.
 */
export async function loadEarlierCode(release: string): Promise<ServerCode | null> {
  const command = commandOf(release);
  if (command === null) return null;
  const code = {} as ServerCode & { loadScripts(): Promise<unknown> };
  for (const name of SIMULATED_MODULES) {
    const file = join(command, `../../dist/${name}.js`);
    if (existsSync(file)) Object.assign(code, await import(pathToFileURL(file).href));
  }
  // Servers load it when they need it, in true time.
  await code.loadScripts();
  return code;
}
