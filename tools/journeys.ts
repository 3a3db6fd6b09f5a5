// `npm run journeys [-- --files NAME..]`: how many files and functions of the product run for one
// command, by V8's precise coverage of servers in the simulator. `--files` names them; a NAME
// chooses the journeys that begin with it.
import { Session } from "node:inspector/promises";
import { type Calls, callsOf, inEveryRound, summaryOf } from "./journeys/calls.ts";
import type { Journey } from "./journeys/stage.ts";

const MSET = ["MSET", "b", "1", "a", "2"];
const JOURNEYS: readonly Journey[] = [
  { name: "GET at the leader", nodes: 3, shards: 1, command: ["GET", "a"] },
  { name: "SET, one node", nodes: 1, shards: 1, command: ["SET", "a", "1"] },
  { name: "SET, three nodes", nodes: 3, shards: 1, command: ["SET", "a", "1"] },
  { name: "MSET over two of four shards, one node", nodes: 1, shards: 4, command: MSET },
  { name: "MSET over two of four shards, three nodes", nodes: 3, shards: 4, command: MSET },
];

/** How often a command is measured. */
const ROUNDS = 9;
/** No multiple of a timer's period: each round meets the background at another phase. */
const PAUSE_MS = 17;

/** What ran in each round. The command has run before: nothing is done for the first time. */
async function measure(inspector: Session, journey: Journey): Promise<Calls[]> {
  // V8 counts exactly only in code that it has compiled since counting began.
  const { Stage } = await import("./journeys/stage.ts");
  const stage = await Stage.open(journey);
  await stage.run();
  const rounds: Calls[] = [];
  while (rounds.length < ROUNDS) {
    await stage.world.advance(PAUSE_MS);
    // Taking the counts sets them back to zero.
    await inspector.post("Profiler.takePreciseCoverage");
    await stage.run();
    const { result } = await inspector.post("Profiler.takePreciseCoverage");
    rounds.push(callsOf(result, new URL("..", import.meta.url).href));
  }
  return rounds;
}

function row(name: string, ...cells: readonly (string | number)[]): string {
  return name.padEnd(42) + cells.map((cell) => String(cell).padStart(12)).join("");
}

async function main(args: readonly string[]): Promise<void> {
  const chosen = args.filter((arg) => arg !== "--files");
  const isChosen = ({ name }: Journey): boolean =>
    chosen.length === 0 || chosen.some((start) => name.startsWith(start));
  const inspector = new Session();
  inspector.connect();
  await inspector.post("Profiler.enable");
  await inspector.post("Profiler.startPreciseCoverage", { callCount: true, detailed: false });
  console.log(row("journey", "files", "functions", "calls", "with ticks"));
  const lists: string[] = [];
  for (const journey of JOURNEYS.filter(isChosen)) {
    const rounds = await measure(inspector, journey);
    const { files, functions, calls } = summaryOf(inEveryRound(rounds));
    const withTicks = Math.max(...rounds.map((round) => summaryOf(round).files.size));
    console.log(row(journey.name, files.size, functions, calls, withTicks));
    const lines = [...files].map(([path, names]) => `  ${path}: ${names.join(", ")}`);
    lists.push("", journey.name, ...lines.toSorted());
  }
  console.log(`\nCounted is what ran in each of ${ROUNDS} rounds, which leaves out timers' work.`);
  console.log('"with ticks": the files of the fullest round, with all that ran meanwhile.');
  if (args.includes("--files")) console.log(lists.join("\n"));
  inspector.disconnect();
}

await main(process.argv.slice(2));
