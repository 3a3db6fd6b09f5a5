// Builds earlier releases from the git history, as baselines. Unlike the upgrade tests, it uses the
// build script of each release, because the build affects the speed.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../../test/support/lab.ts";
import { releaseOf } from "../../test/support/releases.ts";

/** Returns the launcher of a release, which is built on first use and kept in `.build/`. */
export function launcherOf(version: string): string {
  const { commit } = releaseOf(version);
  const directory = join(repository, ".build", "baselines", commit);
  if (!existsSync(directory)) {
    const staging = `${directory}.new`;
    rmSync(staging, { recursive: true, force: true });
    mkdirSync(staging, { recursive: true });
    const input = execFileSync("git", ["archive", commit], { cwd: repository, maxBuffer: 2 ** 30 });
    execFileSync("tar", ["-x", "-C", staging], { input });
    symlinkSync(join(repository, "node_modules"), join(staging, "node_modules"));
    execFileSync(process.execPath, ["tools/build.mjs"], { cwd: staging, stdio: "inherit" });
    renameSync(staging, directory);
  }
  return join(directory, "bin", "kvorum");
}
