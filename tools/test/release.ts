// `npm run test:release`: runs parts of the release tier and keeps their results between runs.
import { spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Scale, scaleOf, seedOffsetOf } from "../../test/support/scale.ts";
import { root } from "./programs.ts";
import { RELEASE_PARTS, type ReleasePart } from "./release-parts.ts";
import { type PartResult, releaseTable, stateOf } from "./release-table.ts";
import { Steps } from "./steps.ts";
import { closingLine, Tally } from "./tally.ts";
import { build } from "./tiers.ts";

const RESULTS = join(root, ".build", "release");
const SEED_MAX = 1_000_000_000;
const HELP = `npm run test:release -- [PART ...]

Runs the given parts, or all of them, and prints the latest result of every part.

  --list     prints this text
  --report   prints the table only, and fails unless every part has passed on this commit

Parts:
${RELEASE_PARTS.map(({ name, summary }) => `  ${name.padEnd(13)}${summary}`).join("\n")}`;

/** Runs the command and returns its exit code. */
export async function releaseTier(args: readonly string[]): Promise<number> {
  if (args.includes("--list") || args.includes("--help")) {
    console.log(HELP);
    return 0;
  }
  if (args.includes("--report")) return printTable() ? 0 : 1;
  const unknown = args.find((arg) => !RELEASE_PARTS.some(({ name }) => name === arg));
  if (unknown !== undefined) {
    console.error(`The release tier has no part "${unknown}".\n\n${HELP}`);
    return 2;
  }
  const total = { passed: 0, failed: 0, skipped: 0 };
  for (const part of RELEASE_PARTS) {
    if (args.length > 0 && !args.includes(part.name)) continue;
    // An interrupted part must not keep the result of an earlier run.
    rmSync(fileOf(part.name), { force: true });
    const result = await runPart(part, scaleOf({ KVORUM_TEST_SCALE: "release", ...process.env }));
    mkdirSync(RESULTS, { recursive: true });
    writeFileSync(fileOf(part.name), JSON.stringify(result));
    for (const key of ["passed", "failed", "skipped"] as const) total[key] += result[key];
  }
  printTable();
  console.log(closingLine(total));
  return total.failed === 0 ? 0 : 1;
}

/**
 * Runs a part with a new seed, unless `KVORUM_TEST_SEED` gives one.
 *
 * @param endMs The value of `performance.now()` after which no step starts.
 */
export async function runPart(
  { name, run }: ReleasePart,
  scale: Scale,
  endMs?: number,
): Promise<PartResult> {
  const isSeedGiven = process.env["KVORUM_TEST_SEED"] !== undefined;
  const seed = isSeedGiven ? seedOffsetOf(process.env) : randomInt(SEED_MAX);
  const settings = `KVORUM_TEST_SCALE=${scale} KVORUM_TEST_SEED=${seed}`;
  console.log(`part   ${name}; to repeat it: ${settings} npm run test:release -- ${name}`);
  const commit = currentCommit();
  const startMs = performance.now();
  const tally = new Tally();
  if (await build(new Steps(new Tally(), {}))) {
    const variables = {
      KVORUM_TEST_SCALE: scale,
      KVORUM_TEST_SEED: `${seed}`,
      STRICT_TIMES: "1",
      REQUIRE_PEERS: "1",
    };
    await run(new Steps(tally, variables, endMs));
  } else tally.fail("build");
  console.log(tally.summary());
  const seconds = Math.round((performance.now() - startMs) / 1000);
  return { ...tally.totals, commit, seed, seconds };
}

/** Prints the table, and returns whether every part has passed on this commit. */
function printTable(): boolean {
  const commit = currentCommit();
  const results = new Map(RELEASE_PARTS.map(({ name }) => [name, storedResult(name)]));
  console.log(releaseTable(results, commit));
  return [...results.values()].every((one) => stateOf(one, commit) === "passed");
}

function storedResult(name: string): PartResult | null {
  const file = fileOf(name);
  return existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as PartResult) : null;
}

function fileOf(name: string): string {
  return join(RESULTS, `${name}.json`);
}

function currentCommit(): string {
  const args = ["describe", "--always", "--dirty=+changes", "--exclude=*"];
  const { status, stdout } = spawnSync("git", args, { cwd: root, encoding: "utf8" });
  return status === 0 ? stdout.trim() : "unknown";
}
