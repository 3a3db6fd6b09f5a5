// Earlier releases, built from this repository's history: users have data of theirs, and go over to
// the present one node by node.
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { repository } from "./lab.ts";

/** Commits that count as released, oldest first. */
export const RELEASES = ["5e2c590", "87d41bd"] as const;
/** Those that know neither shards nor the engine on disk. */
export const FIRST_RELEASES = ["5e2c590"] as const;

/**
 * The command of a release, built when it is first asked for; null in a clone whose history does
 * not reach back to it.
 */
export function commandOf(release: string): string | null {
  const folder = join(repository, ".build", "releases", release);
  const command = join(folder, "bin", "kvorum");
  if (existsSync(command)) return command;
  const git = spawnSync("git", ["cat-file", "-e", `${release}^{commit}`], { cwd: repository });
  if (git.status !== 0) return null;
  const making = `${folder}.${process.pid}`;
  rmSync(making, { recursive: true, force: true });
  mkdirSync(making, { recursive: true });
  const wanted = ["bin", "dashboard", "src", "tools", "package.json", "tsconfig.base.json"];
  const archive = execFileSync("git", ["archive", release, ...wanted, "tsconfig.build.json"], {
    cwd: repository,
    maxBuffer: 2 ** 30,
  });
  execFileSync("tar", ["-x", "-C", making], { input: archive });
  symlinkSync(join(repository, "node_modules"), join(making, "node_modules"));
  execFileSync(process.execPath, [join(making, "tools", "build.mjs")], { stdio: "inherit" });
  try {
    renameSync(making, folder);
  } catch (error) {
    // Tests that run side by side may both have built it.
    if (!existsSync(command)) throw error;
    rmSync(making, { recursive: true });
  }
  return command;
}
