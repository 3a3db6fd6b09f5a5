// Loads the server modules of the previous release, so that they can run on the current simulated
// platform.
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { commandOf, PREVIOUS_RELEASE, SIMULATED_MODULES } from "../../test/support/releases.ts";
import type { ServerCode } from "../cluster/server.ts";

/**
 * Loads the modules, typed as the current ones. The simulator uses only what both have.
 *
 * @returns Null if the Git history of this clone does not include the release.
 */
export async function loadPreviousCode(): Promise<ServerCode | null> {
  const command = commandOf(PREVIOUS_RELEASE);
  if (command === null) return null;
  const code = {} as ServerCode & { loadScripts(): Promise<unknown> };
  for (const name of SIMULATED_MODULES) {
    const file = join(command, `../../dist/${name}.js`);
    Object.assign(code, await import(pathToFileURL(file).href));
  }
  // Load the script engine now, because servers would load it on demand, in real time.
  await code.loadScripts();
  return code;
}
