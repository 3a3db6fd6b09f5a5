// `npm run bench -- breadth`, which compares the CPU time of every command with that of Redis.
import { writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { kvorumPath } from "../../test/support/kvorum-server.ts";
import { Histogram } from "../load/histogram.ts";
import { alternate, Round, type Target, writeAlone } from "../measure.ts";
import { readOptions } from "../options.ts";
import { threadCpuSeconds } from "../proc.ts";
import { currentCommit, describeEnvironment } from "../report/environment.ts";
import { CPU_TIME, CURRENT, PUBLISHED_RESULTS, type Samples } from "../report/results.ts";
import { allFinished, Run, type Server } from "../run.ts";
import { diskDirectory } from "../servers/children.ts";
import { kvorumBuild } from "../servers/kvorum.ts";
import { redis } from "../servers/redis.ts";
import { request } from "../servers/resp-control.ts";
import { CONNECTION_ROWS, connector, startWithTls } from "./connections.ts";
import { loadData, openRow, operationsMax } from "./drivers.ts";
import { BREADTH_RESULTS, type Breadth, formatBreadth, timesOf } from "./report.ts";
import { type Row, ROWS } from "./rows.ts";

const ROUNDS = 7;
/** The CPU time that a turn of Redis should take. */
const TURN_US = 10_000;
const OPERATIONS_MIN = 32;
/** Each build of Kvorum runs a row until V8's compiler threads are quiet, within these limits. */
const WARM_UP_MS_MAX = 1_500;
const WARM_UP_WINDOW_MS = 60;
const QUIET_SHARE = 0.1;
/** The lone writes that first warm the code that runs once for each batch. */
const FIRST_WRITES = 30_000;
const SETTLE_MS = 2;

type Side = Omit<Target, "warmUpMs">;

/** The kernel adds the running time of a thread to its counter only when the thread sleeps. */
async function cpuTimeOf({ driver, pids }: Side): Promise<number> {
  await driver.prepare?.();
  await pause(SETTLE_MS);
  const before = threadCpuSeconds(pids);
  const operations = await driver.run(0, new Histogram());
  await pause(SETTLE_MS);
  return ((threadCpuSeconds(pids) - before) * 1e6) / operations;
}

async function warmUp(run: Run, { driver, pids }: Side): Promise<void> {
  const endMs = performance.now() + run.scaled(WARM_UP_MS_MAX);
  for (let quietWindows = 0; quietWindows < 2 && performance.now() < endMs;) {
    const [startMs, before] = [performance.now(), threadCpuSeconds(pids, "V8Worker")];
    while (performance.now() < startMs + run.scaled(WARM_UP_WINDOW_MS))
      await new Round().takeTurn({ driver, pids: [] }, 0);
    const busyMs = (threadCpuSeconds(pids, "V8Worker") - before) * 1000;
    quietWindows = busyMs < QUIET_SHARE * (performance.now() - startMs) ? quietWindows + 1 : 0;
  }
}

/** Measures Redis, which is the first side, and the others in alternating turns. */
async function measure(run: Run, sides: readonly Side[]): Promise<Samples> {
  for (const side of sides.slice(1)) await warmUp(run, side);
  const turn = async (side: Side): Promise<Record<string, number>> => ({
    [CPU_TIME]: await cpuTimeOf(side),
  });
  const samples = await alternate(sides, run.rounds(ROUNDS), turn);
  for (const { driver } of sides) await driver.close();
  return samples;
}

async function sideOf(server: Server, row: Row, count: number): Promise<Side> {
  return { name: server.name, pids: server.pids(), driver: await openRow(server.port, row, count) };
}

async function measureRow(run: Run, servers: readonly Server[], row: Row): Promise<Samples> {
  const trial = await sideOf(servers[0]!, row, OPERATIONS_MIN);
  const wanted = Math.max(OPERATIONS_MIN, Math.ceil(TURN_US / (await cpuTimeOf(trial))));
  await trial.driver.close();
  const count = Math.min(wanted, operationsMax(row));
  return measure(run, await allFinished(servers.map((server) => sideOf(server, row, count))));
}

/** Measures the rows whose names match, and passes their samples to `record`. */
async function measureAll(
  run: Run,
  pattern: RegExp,
  record: (name: string, samples: Samples) => void,
): Promise<void> {
  const contenders = run.contenders(["redis"]);
  const servers = await allFinished(contenders.map((each) => run.start(each, { fsync: "no" })));
  // Kvorum always has a log, so Redis gets one too.
  await request(servers[0]!.port, "CONFIG", "SET", "appendfsync", "no", "appendonly", "yes");
  for (const server of servers.slice(1)) await writeAlone(server, run.scaled(FIRST_WRITES));
  const rows = ROWS.filter(({ name }) => pattern.test(name));
  for (const [size, sized] of Map.groupBy(rows, (row) => row.size)) {
    await allFinished(servers.map(({ port }) => loadData(port, size)));
    for (const row of sized) record(row.name, await measureRow(run, servers, row));
  }
  const others = CONNECTION_ROWS.filter(({ name }) => pattern.test(name));
  for (const [hasTls, group] of Map.groupBy(others, (row) => row.hasTls)) {
    const ends = hasTls
      ? await allFinished(contenders.map((each) => startWithTls(run.children, each)))
      : servers.map((server) => ({ port: server.port, pid: server.pids()[0]! }));
    for (const { name, open } of group) {
      const sides = ends.map(async ({ port, pid }, at) => {
        const driver = await open(connector(port, hasTls));
        return { name: contenders[at]!.name, pids: [pid], driver };
      });
      record(name, await measure(run, await allFinished(sides)));
    }
  }
}

/** Runs the benchmark, and returns whether it has replaced the published result. */
export async function runBreadth(args: readonly string[]): Promise<boolean> {
  const options = readOptions(args);
  const builds = options.builds.map(({ name, command }) => kvorumBuild(name, command));
  const run = new Run(options, [redis, ...builds, kvorumBuild(CURRENT, [kvorumPath])]);
  const rows: Breadth["rows"] = {};
  try {
    await measureAll(run, new RegExp(options.names.join("|")), (name, samples) => {
      rows[name] = timesOf(samples);
    });
  } finally {
    await run.stopAll();
  }
  if (Object.keys(rows).length === 0)
    throw new RangeError(`no row matches ${options.names.join()}`);
  const names = run.contenders(["redis"]).map(({ name }) => name);
  process.stdout.write(formatBreadth(rows, names));
  if (options.results !== PUBLISHED_RESULTS || options.names.length + builds.length > 0)
    return false;
  const environment = describeEnvironment(diskDirectory(options.directory), [redis]);
  const text = JSON.stringify({ commit: currentCommit(), environment, rows }, null, 2);
  writeFileSync(
    BREADTH_RESULTS,
    `${text.replaceAll(/\[\n[^\]]*\]/g, (all) => all.replaceAll(/\s/g, ""))}\n`,
  );
  return true;
}
