// The releases listed in releases.json, built from the git history for upgrade tests.
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { repository } from "./lab.ts";
import { counts } from "./scale.ts";

/** One row of releases.json. */
export interface Release {
  readonly version: string;
  readonly commit: string;
  readonly date: string;
  /** The highest feature level that the release supports. */
  readonly level: number;
}

/** The first feature level with shards. */
export const SHARDING_LEVEL = 5;

/** All releases, oldest first. */
export const RELEASE_TABLE: readonly Release[] = JSON.parse(
  readFileSync(join(repository, "releases.json"), "utf8"),
);
/** The commits of all releases, oldest first. */
export const RELEASES: readonly string[] = RELEASE_TABLE.map(({ commit }) => commit);
/** The commit of the release whose clusters upgrade node by node. */
export const PREVIOUS_RELEASE: string = RELEASES.at(-1)!;
/** For costly tests: the oldest and the newest release, and in the release tier all of them. */
export const SAMPLED_RELEASES: readonly string[] =
  counts.repeats > 0 ? RELEASES : [RELEASES[0]!, PREVIOUS_RELEASE];
/** The commits of the releases that have neither shards nor the disk engine. */
export const FIRST_RELEASES: readonly string[] = RELEASES.filter(
  (commit) => releaseOf(commit).level < SHARDING_LEVEL,
);

/** The modules that the simulator imports from a release's `dist/`, if the release has them. */
export const SIMULATED_MODULES: readonly string[] = [
  "cluster/cluster-node",
  "server/serve-node",
  "server/core/server-options",
  "server/drain",
  "lua/loaded-engine",
];
/** A server starts these modules as threads or processes, by their paths. */
const THREAD_MODULES = [
  "embedded/script-thread",
  "bootstrap/script-thread",
  "daemon/connection-closer",
  "daemon/disk-watchdog-thread",
  "platform/system/io-threads/run",
];

/** Finds a release by its version or commit. @throws Error if releases.json does not list it. */
export function releaseOf(name: string): Release {
  const release = RELEASE_TABLE.find(({ version, commit }) => name === version || name === commit);
  if (release === undefined) throw new Error(`releases.json does not list ${name}`);
  return release;
}

/** The reason to give for skipping a test when {@link commandOf} returns null. */
export function missingHistory(name: string): string {
  const { version, commit } = releaseOf(name);
  return `this checkout lacks commit ${commit} (release ${version}); fetch the full git history`;
}

/**
 * Returns the path of a release's `kvorum` command, or null if the git history lacks its commit.
 * The release is built on first use and kept in `.build/releases/`.
 */
export function commandOf(name: string): string | null {
  const { commit } = releaseOf(name);
  const directory = join(repository, ".build", "releases", commit);
  const command = join(directory, "bin", "kvorum");
  if (existsSync(command)) return command;
  const git = spawnSync("git", ["cat-file", "-e", `${commit}^{commit}`], { cwd: repository });
  if (git.status !== 0) return null;
  const staging = `${directory}.${process.pid}`;
  rmSync(staging, { recursive: true, force: true });
  mkdirSync(staging, { recursive: true });
  build(commit, staging);
  try {
    renameSync(staging, directory);
  } catch (error) {
    // Another test process may have finished the same build first.
    if (!existsSync(command)) throw error;
    rmSync(staging, { recursive: true });
  }
  return command;
}

/**
 * Bundles only what tests run: there is no type check, library or dashboard. Dependencies come from
 * the node_modules of this checkout.
 */
function build(commit: string, directory: string): void {
  const paths = ["bin", "src", "package.json", "tsconfig.base.json", ":!*.test.ts"];
  const archive = execFileSync("git", ["archive", commit, "--", ...paths], {
    cwd: repository,
    maxBuffer: 2 ** 30,
  });
  execFileSync("tar", ["-x", "-C", directory], { input: archive });
  const modules = [...THREAD_MODULES, ...SIMULATED_MODULES]
    .map((name) => ({ in: join(directory, "src", `${name}.ts`), out: name }))
    .filter((entry) => existsSync(entry.in));
  buildSync({
    absWorkingDir: directory,
    entryPoints: [{ in: "src/cli/main.ts", out: "command/main" }, ...modules],
    outdir: "dist",
    chunkNames: "command/[name]-[hash]",
    tsconfig: "tsconfig.base.json",
    bundle: true,
    splitting: true,
    format: "esm",
    platform: "node",
    packages: "external",
    // Releases up to 0.6.0 depend on the loader of this version.
    alias: { "wasmoon-lua5.1": "wasmoon-lua5.1-old" },
    logLevel: "warning",
  });
}
