// `npm run test:nightly`: repeats the parts of the release tier with higher counts and new seeds.
import { randomInt } from "node:crypto";
import { RELEASE_PARTS } from "./release-parts.ts";
import { runPart } from "./release.ts";
import { closingLine } from "./tally.ts";

const HELP = `npm run test:nightly -- MINUTES [PART ...]

Runs the given parts of the release tier, or all of them, in turn and each time with a new seed.
It starts at a random part, and starts no step after MINUTES. A running step is not stopped.`;

/** Runs the command and returns its exit code. */
export async function nightlyRun([minutes, ...names]: readonly string[]): Promise<number> {
  const parts = RELEASE_PARTS.filter(({ name }) => names.length === 0 || names.includes(name));
  if (!(Number(minutes) > 0) || parts.length < new Set(names).size) {
    console.log(HELP);
    return minutes === "--help" ? 0 : 2;
  }
  const endMs = performance.now() + Number(minutes) * 60_000;
  const total = { passed: 0, failed: 0, skipped: 0 };
  const failures: string[] = [];
  for (let turn = randomInt(parts.length); performance.now() < endMs; turn++) {
    const part = parts[turn % parts.length]!;
    const result = await runPart(part, "nightly", endMs);
    for (const key of ["passed", "failed", "skipped"] as const) total[key] += result[key];
    if (result.failed > 0) failures.push(`FAILED ${part.name}, with the seed ${result.seed}`);
  }
  console.log([...failures, closingLine(total)].join("\n"));
  return total.failed === 0 ? 0 : 1;
}
