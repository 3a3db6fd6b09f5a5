// The package as users get it: from its archive.
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../support/lab.ts";

/** Puts it into the node_modules of a folder, without its dependencies. dist/ must be built. */
export function unpackInto(folder: string): void {
  execFileSync("npm", ["pack", repository, "--ignore-scripts", "--silent"], { cwd: folder });
  const archive = readdirSync(folder).find((name) => name.endsWith(".tgz"))!;
  execFileSync("tar", ["-xzf", archive], { cwd: folder });
  mkdirSync(join(folder, "node_modules"), { recursive: true });
  renameSync(join(folder, "package"), join(folder, "node_modules", "kvorum"));
}
