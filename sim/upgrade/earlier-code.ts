// The server of the last release, for simulated machines: its own modules, on this platform.
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { commandOf } from "../../test/support/releases.ts";
import type { ServerCode } from "../cluster/server.ts";

/** The release that machines begin with. */
export const EARLIER = "87d41bd";
const MODULES = [
  "cluster/cluster-node",
  "server/serve-node",
  "server/server-options",
  "server/drain",
  "scripts/loaded-engine",
];

/**
 * It is given the types of this release: what the simulator uses of a server is the same in both.
 *
 * @returns Null in a clone whose history does not reach back to it.
 */
export async function loadEarlierCode(): Promise<ServerCode | null> {
  const command = commandOf(EARLIER);
  if (command === null) return null;
  const code = {} as ServerCode & { loadScripts(): Promise<unknown> };
  for (const name of MODULES) {
    Object.assign(code, await import(pathToFileURL(join(command, `../../dist/${name}.js`)).href));
  }
  // Servers load it when they need it, in true time.
  await code.loadScripts();
  return code;
}
