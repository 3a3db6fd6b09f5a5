// The entry point of `npm run sim:upgrade`. Simulates and checks a rolling upgrade from each
// earlier release.
import { parseArgs } from "node:util";
import { missingHistory, releaseOf } from "../../test/support/releases.ts";
import { NoTranscript, PrintedTranscript } from "../run/transcript.ts";
import { LEGACY_RELEASES, loadLegacyCode } from "./legacy-code.ts";
import { RollingUpgrade } from "./rolling-upgrade.ts";

const VERSIONS = LEGACY_RELEASES.map((commit) => releaseOf(commit).version);
const HELP = `Usage: npm run sim:upgrade -- [OPTIONS]

Simulates a rolling upgrade of three machines from an earlier release to the current source.

  --from X     release to start from: ${VERSIONS.join(" or ")} (default: each in turn)
  --minutes N  simulated minutes between the first and the last machine's upgrade (default: 5)
  --seed N     seed that determines the whole run (default: 1)
  --calm N     seconds of light load between bursts of load, migrations and faults (default: 30)
  --trace      print the faults and the server logs`;

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

function exitWithError(text: string): never {
  process.stderr.write(`${text}\n`);
  process.exit(2);
}

function numberOf(name: string, text: string): number {
  if (!/^\d+(\.\d+)?$/.test(text))
    exitWithError(`--${name} must be a non-negative number, not "${text}"`);
  return Number(text);
}

const { values } = parseArgs({
  options: {
    from: { type: "string" },
    minutes: { type: "string", default: "5" },
    seed: { type: "string", default: "1" },
    calm: { type: "string", default: "30" },
    trace: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
});

async function upgradeFrom(from: string): Promise<void> {
  if (!VERSIONS.includes(from))
    exitWithError(`--from must be ${VERSIONS.join(" or ")}, not "${from}"`);
  const plan = {
    from,
    seed: numberOf("seed", values.seed),
    minutes: numberOf("minutes", values.minutes),
    calmSeconds: numberOf("calm", values.calm),
  };
  const legacyCode = (await loadLegacyCode(from)) ?? exitWithError(missingHistory(from));
  const transcript = values.trace ? new PrintedTranscript(print) : new NoTranscript();
  const report = await new RollingUpgrade(plan, legacyCode, transcript).run();
  const { findings, answered, faults, moves, inherited } = report;
  for (const finding of findings) print(finding);
  print(`upgrade from ${from}`);
  print(`seed ${plan.seed}, ${plan.minutes} minutes mixed: ${answered} replies, ${faults} faults`);
  print(
    `${moves} migrations requested from old nodes; new leaders found ${inherited.size} half done`,
  );
  print(`${findings.length} findings`);
  if (findings.length > 0) process.exitCode = 1;
}

if (values.help) print(HELP);
else
  for (const from of values.from === undefined ? VERSIONS : [values.from]) await upgradeFrom(from);
