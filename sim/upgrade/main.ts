// `npm run sim:upgrade`: a simulated cluster of mixed releases, judged.
import { parseArgs } from "node:util";
import { NoTranscript, PrintedTranscript } from "../run/transcript.ts";
import { EARLIER, loadEarlierCode } from "./earlier-code.ts";
import { GoingOver } from "./going-over.ts";

const HELP = `Three simulated machines go over from ${EARLIER} to this release, one by one.

  --minutes N  simulated minutes from the first one until the last (5)
  --seed N     decides all that happens (1)
  --calm N     seconds of thin load between two storms of load, moves and faults (30)
  --trace      prints faults, and what servers say`;

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

function refuse(text: string): never {
  process.stderr.write(`${text}\n`);
  process.exit(2);
}

function numberOf(name: string, text: string): number {
  if (!/^\d+(\.\d+)?$/.test(text)) refuse(`--${name} takes a number from 0 on, not "${text}"`);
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
if (values.help) print(HELP);
else {
  const plan = {
    seed: numberOf("seed", values.seed),
    minutes: numberOf("minutes", values.minutes),
    calmSeconds: numberOf("calm", values.calm),
  };
  const earlier = (await loadEarlierCode()) ?? refuse(`this clone has no commit ${EARLIER}`);
  const transcript = values.trace ? new PrintedTranscript(print) : new NoTranscript();
  const report = await new GoingOver(plan, earlier, transcript).play();
  const { findings, answered, faults, moves, inherited } = report;
  for (const finding of findings) print(finding);
  print(`seed ${plan.seed}, ${plan.minutes} minutes mixed: ${answered} answers, ${faults} faults`);
  print(`${moves} moves asked of old nodes; new leaders found ${inherited.size} half done`);
  print(`${findings.length} findings`);
  process.exitCode = findings.length === 0 ? 0 : 1;
}
