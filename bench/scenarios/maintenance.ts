// Background work under load: snapshots, mass expiration, backups, and a live import from Redis.
// Also the CPU time of the tools that move all data.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { deployTool } from "../../test/support/deploy-tools.ts";
import { BUCKET, s3Environment, startS3Server } from "../../test/support/s3-servers.ts";
import { Histogram } from "../load/histogram.ts";
import { keyOf } from "../load/keys.ts";
import { repeated, type Sample } from "../measure.ts";
import { exitedChildrenSeconds, threadCpuSeconds } from "../proc.ts";
import { P99, SECONDS } from "../report/results.ts";
import type { Fixture, Run, Scenario, Server } from "../run.ts";
import { pause, until } from "../servers/children.ts";
import { redis } from "../servers/redis.ts";
import { infoFields, request } from "../servers/resp-control.ts";
import { median } from "../stats.ts";
import {
  type CommandLoad,
  DEPTH,
  KEYS,
  loadBatches,
  loadKeys,
  openCommands,
  SET,
} from "./commands.ts";
import { MANY_KEYS } from "./resources.ts";

const WRITES: CommandLoad = { ...SET, rate: 2_000 };
const TURN_MS = 250;
const WARM_UP_MS = 3_000;
/** The time from writing the first key until all keys expire. */
const LIFE_MS = 30_000;
const BACKUP_VALUE_BYTES = 1_000;
const IMPORT_PROBES = 500;

/** Measures the duration of `work`, and the latency of writes meanwhile. */
async function underLoad(
  server: Server,
  run: Run,
  work: () => Promise<unknown>,
  { load = WRITES, notBeforeMs = 0 } = {},
): Promise<Sample> {
  const driver = await openCommands(load, server, run);
  await driver.run(run.scaled(WARM_UP_MS), new Histogram());
  await pause(Math.max(0, notBeforeMs - Date.now()));
  const [latencies, startMs] = [new Histogram(), performance.now()];
  const state = { endMs: 0 };
  const write = async (): Promise<void> => {
    while (state.endMs === 0) await driver.run(TURN_MS, latencies);
  };
  await Promise.all([write(), work().finally(() => (state.endMs = performance.now()))]);
  await driver.close();
  return {
    [SECONDS]: (state.endMs - startMs) / 1000,
    [P99]: latencies.quantile(0.99) / 1000,
    "longest write ms": latencies.maxUs / 1000,
  };
}

function untilSaved({ port }: Server): Promise<unknown> {
  const isSaved = async (): Promise<boolean> =>
    (await infoFields(port, "persistence")).get("rdb_bgsave_in_progress") === "0";
  return until("no snapshot is being written", [], isSaved);
}

async function snapshot(server: Server, run: Run): Promise<Sample> {
  await untilSaved(server);
  return underLoad(server, run, async () => {
    await request(server.port, "BGSAVE");
    await untilSaved(server);
  });
}

async function expire(server: Server, run: Run): Promise<Sample> {
  const notBeforeMs = Date.now() + run.scaled(LIFE_MS) + WARM_UP_MS;
  await loadBatches(server.port, run.scaled(MANY_KEYS), (keys) =>
    keys.map((key) => ["SET", `due:${key}`, "x", "PXAT", `${notBeforeMs}`]),
  );
  if (Date.now() + run.scaled(WARM_UP_MS) > notBeforeMs)
    throw new Error("loading the keys took too long");
  const areGone = async (): Promise<boolean> =>
    (await request(server.port, "DBSIZE")) === run.scaled(KEYS);
  return underLoad(server, run, () => until("the keys are gone", [], areGone), { notBeforeMs });
}

async function backUp(server: Server, run: Run, place: string, variables = {}): Promise<Sample> {
  const cluster = server.cluster!;
  const kvorum = (...args: string[]): Promise<unknown> =>
    promisify(execFile)(cluster.command, args, { env: { ...process.env, ...variables } });
  const sample = await underLoad(server, run, () =>
    kvorum("backup", place, "-p", `${server.port}`),
  );
  await server.kill(0);
  await cluster.wipe(0);
  const startMs = performance.now();
  await kvorum("restore", place, "--to", cluster.nodes[0]!.data);
  server.launch(0);
  const value = await request(await server.leaderPort(), "GET", keyOf(run.scaled(MANY_KEYS) - 1));
  if (value === null) throw new Error("a key was not restored");
  return { ...sample, "restore seconds": (performance.now() - startMs) / 1000 };
}

async function backUpToS3(server: Server, run: Run): Promise<Sample> {
  const { children } = run;
  const weed = deployTool("weed");
  if (weed === null) throw new Error("SeaweedFS is not installed");
  const endpoint = await startS3Server("weed", `${children.directory}/s3`, (args) =>
    children.start(weed, args),
  );
  return backUp(server, run, `s3://${BUCKET}/backup`, s3Environment(endpoint));
}

/** Writes a counter to Redis under load, and polls it in Kvorum. */
async function importLag({ cluster, port }: Server, run: Run): Promise<Sample> {
  const source = await run.start(redis, { fsync: "no" });
  const args = ["import", `redis://127.0.0.1:${source.port}`, "-p", `${port}`, "--follow"];
  const importer = run.children.start(cluster!.command, args);
  const probe = async (): Promise<number> => {
    const [startMs, count] = [performance.now(), await request(source.port, "INCR", "probe")];
    const hasArrived = async (): Promise<boolean> =>
      Number(await request(port, "GET", "probe")) === count;
    await until("a write is imported", [importer], hasArrived, { everyMs: 1 });
    return performance.now() - startMs;
  };
  await probe();
  const lags: number[] = [];
  const probeAll = async (): Promise<void> => {
    while (lags.length < run.scaled(IMPORT_PROBES)) lags.push(await probe());
  };
  await underLoad(source, run, probeAll, { load: { ...WRITES, depth: DEPTH } });
  return { "median lag ms": median(lags), "longest lag ms": Math.max(...lags) };
}

/** Returns the CPU seconds of a tool and of the server that it uses. */
async function costOfTool(server: Server, ...args: string[]): Promise<number> {
  const used = (): number => exitedChildrenSeconds() + threadCpuSeconds(server.pids());
  const before = used();
  await promisify(execFile)(server.cluster!.command, [...args, "-p", `${server.port}`]);
  return used() - before;
}

/** Starts a killed server, and returns its CPU seconds until it serves `keys` keys. */
async function costOfStart(server: Server, keys: number): Promise<number> {
  server.launch(0);
  if ((await request(await server.leaderPort(), "DBSIZE")) !== keys)
    throw new Error(`${server.name} started with a wrong number of keys`);
  return threadCpuSeconds(server.pids());
}

/** Redis's counterpart of import and restore is its load, and that of the others is `SAVE`. */
async function moveAllKeys(server: Server, run: Run): Promise<Sample> {
  const [{ cluster, port }, keys] = [server, run.scaled(MANY_KEYS)];
  // A snapshot that the loading of the keys has started is not a cost of the first tool.
  await untilSaved(server);
  if (cluster === undefined) {
    const before = threadCpuSeconds(server.pids());
    await request(port, "SAVE");
    const save = threadCpuSeconds(server.pids()) - before;
    await server.kill(0);
    const load = await costOfStart(server, keys);
    return {
      "import CPU s": load,
      "restore CPU s": load,
      "export CPU s": save,
      "backup CPU s": save,
    };
  }
  const [place, file] = [`${run.children.directory}/backup`, `${run.children.directory}/dump.rdb`];
  const backup = await costOfTool(server, "backup", place);
  const exported = await costOfTool(server, "export", file);
  await server.kill(0);
  await cluster.wipe(0);
  const before = exitedChildrenSeconds();
  await promisify(execFile)(cluster.command, ["restore", place, "--to", cluster.nodes[0]!.data]);
  const restore = exitedChildrenSeconds() - before + (await costOfStart(server, keys));
  await server.kill(0);
  await cluster.wipe(0);
  await costOfStart(server, 0);
  const imported = await costOfTool(server, "import", file);
  if ((await request(port, "DBSIZE")) !== keys) throw new Error("a key was not imported");
  return {
    "import CPU s": imported,
    "restore CPU s": restore,
    "export CPU s": exported,
    "backup CPU s": backup,
  };
}

const COLD = { rounds: 3, isCold: true };
const gigabyte: Fixture = {
  fsync: "always",
  cacheMb: 256,
  load: (server, run) => loadKeys(server, run, MANY_KEYS, BACKUP_VALUE_BYTES),
};

export const maintenanceScenarios: readonly Scenario[] = [
  repeated({
    name: "snapshot",
    title: "A snapshot of a million keys",
    fixture: { fsync: "no", load: (server, run) => loadKeys(server, run, MANY_KEYS) },
    peers: ["redis"],
    rounds: 3,
    sample: snapshot,
  }),
  repeated({
    ...COLD,
    name: "expiry",
    title: "A million keys expire together",
    fixture: { fsync: "no", load: loadKeys },
    peers: ["redis"],
    sample: expire,
  }),
  repeated({
    ...COLD,
    name: "backup",
    title: "Backup and restore of 1 GB",
    fixture: gigabyte,
    sample: (server, run) => backUp(server, run, `${run.children.directory}/backup`),
  }),
  repeated({
    ...COLD,
    name: "backup-s3",
    title: "Backup and restore of 1 GB with a local S3 server",
    fixture: gigabyte,
    sample: backUpToS3,
  }),
  repeated({
    ...COLD,
    name: "import",
    title: "A live import of 32,000 writes per second",
    fixture: { fsync: "always" },
    sample: importLag,
  }),
  repeated({
    ...COLD,
    name: "tools",
    title: "CPU time to import, restore, export and back up a million keys",
    fixture: { fsync: "no", load: (server, run) => loadKeys(server, run, MANY_KEYS) },
    peers: ["redis"],
    sample: moveAllKeys,
  }),
];
