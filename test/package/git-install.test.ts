// Tests installation from a git URL: npm clones the repository, builds it, and keeps only the
// package's files. This installs the last commit, not the working tree.
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { Lab, repository } from "../support/lab.ts";
import { counts } from "../support/scale.ts";

const UNPACKED_BYTES_MAX = 15_000_000;
const lab = new Lab();

afterAll(() => lab.close());

// The other tests of the package install the same files from its archive.
test.runIf(counts.repeats > 0)(
  "installs from a git URL with --engine-strict",
  { timeout: 600_000 },
  () => {
    const cwd = lab.freshDirectory("from-git");
    writeFileSync(join(cwd, "package.json"), '{ "type": "module" }');
    const run = (command: string, ...args: string[]): string =>
      execFileSync(command, args, { cwd, encoding: "utf8" });
    run(
      "npm",
      "install",
      "--engine-strict",
      "--no-audit",
      "--prefer-offline",
      `git+file://${repository}`,
    );
    const program = 'import { open } from "kvorum"; await (await open(":memory:")).close();';
    run(process.execPath, "--input-type=module", "--eval", program);
    const installed = join(cwd, "node_modules", "kvorum");
    const manifest = readFileSync(join(installed, "package.json"), "utf8");
    const { version } = JSON.parse(manifest) as { version: string };
    expect(run(join("node_modules", ".bin", "kvorum"), "--version")).toBe(`${version}\n`);
    // The installation must be as small as the archive that `npm run package` checks.
    const files = readdirSync(installed, { recursive: true, encoding: "utf8" });
    expect(files.filter((file) => /^(src|test|\.build)\b|\.map$/.test(file))).toEqual([]);
    const bytes = files.reduce((sum, file) => sum + statSync(join(installed, file)).size, 0);
    expect(bytes).toBeLessThanOrEqual(UNPACKED_BYTES_MAX);
  },
);
