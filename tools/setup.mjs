// Prepares a clone: installs dependencies and builds if they are missing or stale. It runs before
// `npm start` and `npm test`, so it must work on plain Node.js without any dependency.
import { spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { isBuilt, root } from "./build.mjs";
import { NPM } from "./portable.mjs";

const PROGRESS_EVERY_MS = 1000;

/**
 * Returns whether node_modules matches the lock file. Compares versions, not modification times.
 */
export function isInstalled() {
  const installed = packagesOf(join(root, "node_modules", ".package-lock.json"));
  const wanted = packagesOf(join(root, "package-lock.json"));
  if (installed === null || wanted === null) return false;
  return Object.entries(wanted).every(([path, { version, optional, peer }]) => {
    const present = installed[path];
    if (path === "" || (present === undefined && (optional || peer))) return true;
    return present?.version === version;
  });
}

/** Returns the `packages` table of a lock file, or null if the file does not exist. */
function packagesOf(file) {
  return existsSync(file) ? JSON.parse(readFileSync(file, "utf8")).packages : null;
}

/** Returns whether this Node.js version is supported, and prints an error if it is not. */
export function isNodeNewEnough() {
  if (Number.parseInt(process.versions.node, 10) >= 26) return true;
  console.error(
    `Kvorum requires Node.js 26 or later, but this is ${process.version}. Upgrade Node.js.`,
  );
  return false;
}

/** Runs a program unless `isDone` returns true, and prints a progress dot every second. */
async function ensure(what, isDone, command, args) {
  if (isDone()) return true;
  const startedMs = Date.now();
  process.stderr.write(`kvorum: ${what} `);
  const dots = setInterval(() => process.stderr.write("."), PROGRESS_EVERY_MS);
  const child = spawn(command, args, { cwd: root, stdio: "inherit" });
  const worked = await new Promise((resolve) => {
    child.on("error", () => resolve(false));
    child.on("close", (status) => resolve(status === 0));
  });
  clearInterval(dots);
  const seconds = ((Date.now() - startedMs) / 1000).toFixed(0);
  console.error(` ${worked ? "done" : "FAILED"} in ${seconds} s`);
  return worked;
}

const [npm, ...install] = [...NPM, "ci", "--ignore-scripts", "--loglevel=error"];

/** Installs the dependencies in the lock file if any is missing or has the wrong version. */
export const ensureInstalled = () => ensure("installing dependencies", isInstalled, npm, install);

/** Builds dist/ if it is missing or stale. */
export const ensureBuilt = () =>
  ensure("building", isBuilt, process.execPath, [join(root, "tools", "build.mjs")]);

// Versions of Node.js without `import.meta.main` must also reach the check of the version.
if (import.meta.url === pathToFileURL(process.argv[1] ?? "").href) {
  const isReady = isNodeNewEnough() && (await ensureInstalled()) && (await ensureBuilt());
  process.exit(isReady ? 0 : 1);
}
