// `npm run bench -- clients`, which compares the CPU time that `connect()` costs its process with
// that of node-redis and ioredis, and `stores`, which compares `open()` with SQLite and lmdb.
import { type ChildProcess, fork } from "node:child_process";
import { join } from "node:path";
import { connect, type Database } from "../../src/index.ts";
import { kvorumPath } from "../../test/support/kvorum-server.ts";
import { alternate } from "../measure.ts";
import { readOptions } from "../options.ts";
import { CPU_TIME, CURRENT } from "../report/results.ts";
import { Run } from "../run.ts";
import { kvorumBuild } from "../servers/kvorum.ts";
import { median } from "../stats.ts";
import type { Turn } from "./client-process.ts";
import { LOAD_SCRIPT, type LibraryRow, ROWS } from "./rows.ts";
import { STORE_ROWS } from "./store-rows.ts";

const CALLERS = 64;
const ROUNDS = 7;
const TURN_MS = 20;
const WARM_UP_MS = 200;
/** V8 optimizes the path of a write after thousands of calls, each of which waits for a sync. */
const EMBEDDED_WARM_UP_MS = 2_000;
/** The rivals come first in each list of sides and of times. Ratios are to the best baseline. */
const SUITES = {
  clients: { rows: ROWS, rivals: ["node-redis", "ioredis"], baselines: 2, of: "the better rival" },
  stores: { rows: STORE_ROWS, rivals: ["SQLite", "lmdb"], baselines: 1, of: "SQLite" },
};
type Suite = "clients" | "stores";

interface Side {
  readonly name: string;
  readonly child: ChildProcess;
  readonly warmUpMs: number;
}

function takeTurn({ name, child }: Side, turn: Turn): Promise<number> {
  return new Promise((resolve, reject) => {
    const fail = (): void => reject(new Error(`${name} failed in the row "${turn.name}"`));
    child.once("exit", fail).once("message", (us: number) => {
      child.off("exit", fail);
      resolve(us);
    });
    child.send(turn);
  });
}

async function measure(
  run: Run,
  sides: Side[],
  { name }: LibraryRow,
  keys: string[],
): Promise<number[]> {
  const isAlone = keys.length === 1;
  for (const side of sides)
    await takeTurn(side, { name, keys, ms: run.scaled(isAlone ? side.warmUpMs : WARM_UP_MS) });
  const samples = await alternate(sides, run.rounds(ROUNDS), async (side) => ({
    [CPU_TIME]: await takeTurn(side, { name, keys, ms: run.scaled(TURN_MS) }),
  }));
  return sides.map((side) => median(samples[side.name]![CPU_TIME]!));
}

/** Replaces the data of a server by that of a row, and returns the key of each caller. */
async function load(
  db: Database | null,
  { name: row, setup, isHot }: LibraryRow,
): Promise<string[]> {
  if (db === null) return Array.from({ length: CALLERS }, (_, at) => `${row}:${at}:`);
  const keys = Array.from({ length: CALLERS }, (_, at) => `key:${isHot ? 0 : at}`);
  await db.command("FLUSHALL");
  await db.command(...LOAD_SCRIPT);
  if (setup === undefined) return keys;
  const [name, ...args] = setup;
  const start = name === "EVAL" ? [name, args.shift()!, 1] : [name];
  await Promise.all(keys.map((key) => db.command(...start, key, ...args)));
  return keys;
}

function format(
  suite: Suite,
  results: ReadonlyMap<string, number[]>,
  names: readonly string[],
): string {
  const { rivals, baselines, of } = SUITES[suite];
  const ratioOf = (times: number[], side = -1): number =>
    times.at(side)! / Math.min(...times.slice(0, baselines));
  const line = (cells: readonly string[], name: string): string =>
    `${cells.map((cell) => cell.padStart(14)).join("")}  ${name}\n`;
  const rows = [...results].toSorted(([, left], [, right]) => ratioOf(right) - ratioOf(left));
  const summaries = names.slice(rivals.length).map((name, at) => {
    const ratios = rows.map(([, times]) => ratioOf(times, rivals.length + at));
    const mean = Math.exp(ratios.reduce((sum, ratio) => sum + Math.log(ratio), 0) / rows.length);
    const figures = `${mean.toFixed(2)}, and the worst is ${Math.max(...ratios).toFixed(2)}`;
    return `${name}: the geometric mean of the ratios to ${of} is ${figures}.\n`;
  });
  return [
    line(["ratio", ...names.map((name) => `${name} µs`)], "operation"),
    ...rows.map(([name, times]) =>
      line(
        [ratioOf(times), ...times].map((figure) => (figure > 0 ? figure.toFixed(2) : "")),
        name,
      ),
    ),
    ...summaries,
  ].join("");
}

/** Runs the benchmark, and prints its result. */
export async function runClients(suite: Suite, args: readonly string[]): Promise<boolean> {
  const options = readOptions(args);
  const pattern = new RegExp(options.names.join("|"));
  const rows = SUITES[suite].rows.filter(({ name }) => pattern.test(name));
  if (rows.length === 0) throw new RangeError(`no row matches ${options.names.join()}`);
  const server = kvorumBuild(CURRENT, [kvorumPath]);
  const run = new Run(options, [server]);
  const sides: Side[] = [];
  const results = new Map<string, number[]>();
  try {
    const remote = suite === "clients" ? await run.start(server, { fsync: "no" }) : null;
    const url = remote && `redis://127.0.0.1:${remote.port}`;
    const rivals = SUITES[suite].rivals.map((name) => ({ name, command: [name] }));
    const current = { name: CURRENT, command: [kvorumPath] };
    const program = join(import.meta.dirname, "client-process.ts");
    for (const { name, command } of [...rivals, ...options.builds, current]) {
      const place = url ?? run.children.lab.freshDirectory("store");
      const isEmbedded = url === null && !SUITES[suite].rivals.includes(name);
      sides.push({
        name,
        warmUpMs: isEmbedded ? EMBEDDED_WARM_UP_MS : WARM_UP_MS,
        child: fork(program, [place, command.at(-1)!]),
      });
    }
    await using loader = url === null ? null : await connect(url);
    // Otherwise the first rows would pay for compiling the code that all rows share.
    for (const row of rows) {
      const turn = { name: row.name, keys: await load(loader, row), ms: run.scaled(WARM_UP_MS) };
      // The sides take turns, because they would compete for locks and watched keys.
      for (const side of sides) await takeTurn(side, turn);
    }
    for (const row of rows) {
      const keys = await load(loader, row);
      results.set(`${row.name}, ${CALLERS} callers`, await measure(run, sides, row, keys));
      if (!row.isHot) results.set(row.name, await measure(run, sides, row, keys.slice(0, 1)));
    }
  } finally {
    for (const { child } of sides) child.kill();
    await run.stopAll();
  }
  const names = sides.map(({ name }) => name);
  process.stdout.write(format(suite, results, names));
  return true;
}
