// Installs packages that CI needs but that are too large for every contributor's node_modules. Each
// set of packages gets its own directory under .build/.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./build.mjs";

/**
 * Installs packages into `.build/NAME`, unless exactly these versions are already installed.
 *
 * @param versions The exact version of each package, by name.
 * @param npmFlags Further flags for `npm install`.
 * @returns The path of their node_modules, or null if npm failed and printed the reason.
 */
export function installBeside(name, versions, npmFlags = []) {
  const directory = join(root, ".build", name);
  const modules = join(directory, "node_modules");
  // The stamp is written last, so that an interrupted installation is repeated.
  const stamp = join(directory, "installed.json");
  const wanted = JSON.stringify({ private: true, dependencies: versions });
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === wanted) return modules;
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, "package.json"), wanted);
  const flags = ["--no-audit", "--no-fund", "--loglevel=error", ...npmFlags];
  const { status } = spawnSync("npm", ["install", "--prefix", directory, ...flags], {
    cwd: directory,
    stdio: "inherit",
  });
  if (status !== 0) return null;
  writeFileSync(stamp, wanted);
  return modules;
}
