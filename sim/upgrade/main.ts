// The entry point of `npm run sim:upgrade`. Simulates and checks a rolling upgrade from the
// previous release.
import { parseArgs } from "node:util";
import { missingHistory, PREVIOUS_RELEASE } from "../../test/support/releases.ts";
import { NoTranscript, PrintedTranscript } from "../run/transcript.ts";
import { loadPreviousCode } from "./previous-code.ts";
import { RollingUpgrade } from "./rolling-upgrade.ts";

const HELP = `Usage: npm run sim:upgrade -- [OPTIONS]

Simulates a rolling upgrade of three machines from the previous release to the current source.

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
    minutes: { type: "string", default: "5" },
    seed: { type: "string", default: "1" },
    calm: { type: "string", default: "30" },
    trace: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
});

async function upgrade(): Promise<void> {
  const plan = {
    seed: numberOf("seed", values.seed),
    minutes: numberOf("minutes", values.minutes),
    calmSeconds: numberOf("calm", values.calm),
  };
  const previous = (await loadPreviousCode()) ?? exitWithError(missingHistory(PREVIOUS_RELEASE));
  const transcript = values.trace ? new PrintedTranscript(print) : new NoTranscript();
  const report = await new RollingUpgrade(plan, previous, transcript).run();
  const { findings, answered, faults, moves, inherited } = report;
  for (const finding of findings) print(finding);
  print(`seed ${plan.seed}, ${plan.minutes} minutes mixed: ${answered} replies, ${faults} faults`);
  print(
    `${moves} migrations requested from old nodes; upgraded leaders worked on ${inherited.size}`,
  );
  print(`${findings.length} findings`);
  if (findings.length > 0) process.exitCode = 1;
}

if (values.help) print(HELP);
else await upgrade();
