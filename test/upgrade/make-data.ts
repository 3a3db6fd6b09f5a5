// Creates the upgrade archives of a release for both storage engines; see RELEASING.md.
//
//   node test/upgrade/make-data.ts VERSION COMMAND
//
// COMMAND is the path of bin/kvorum in a checkout of that release, built with `npm ci`. Archives
// that exist are kept.
import { execFileSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { FIRST_RELEASES, releaseOf } from "../support/releases.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { describeAll, fill } from "./all-data.ts";
import { archivePath, backUp, pack, packedPath } from "./archives.ts";
import {
  DELTA_SHARDS,
  DELTAS_LEVEL,
  describeMarkers,
  fillProducer,
  fillWithDeltas,
} from "./delta-data.ts";
import {
  describeChanges,
  describeFeatures,
  type FeatureRecord,
  FEATURES_LEVEL,
  fillFeatures,
  startFeed,
} from "./features.ts";
import { makeClusterArchives } from "./make-cluster.ts";
import { fillSearch, SEARCH_LEVEL } from "./search-data.ts";
import { fillAndSplit, SPLITS_LEVEL } from "./split-data.ts";

const [version, path] = process.argv.slice(2);
if (version === undefined || path === undefined) {
  throw new Error("Usage: node test/upgrade/make-data.ts VERSION COMMAND");
}
const release = releaseOf(version);
const { commit, level } = release;
const command = resolve(path);
const hasFeatures = level >= FEATURES_LEVEL;
const hasSearch = level >= SEARCH_LEVEL;
const lab = new Lab();

function record(name: string, replies: unknown): void {
  writeFileSync(archivePath(`${name}.json`), `${JSON.stringify(replies, null, 2)}\n`);
}

/** Writes more than fits into memory, so that the earlier values are offloaded to the value log. */
async function fillValueLog(connection: RespConnection): Promise<void> {
  for (let length = 10; length < 20_000; length = Math.ceil(length * 1.3)) {
    await connection.call("SET", `value of ${length}`, `${length}`.padEnd(length, "-"));
  }
  for (let at = 0; at < 40; at++) {
    await connection.call("SET", `filler ${at}`, `${at}`.padEnd(60_000, "-"));
  }
  await pause(2_000);
}

async function makeArchives(engine: "memory" | "disk"): Promise<void> {
  const name = engine === "disk" ? `${commit}-disk` : commit;
  const flags = engine === "disk" ? ["--engine", "disk", "--maxmemory", "1mb"] : [];
  const server = await KvorumServer.start(lab, { command, flags });
  const connection = await server.connect();
  await fill(connection);
  if (hasSearch) await fillSearch(connection, "snapshot");
  if (engine === "disk") await fillValueLog(connection);
  if (hasFeatures) await startFeed(connection);
  const snapshot = hasFeatures ? await fillFeatures(connection, "snapshot") : 0;
  // Everything after this is only in the log.
  const saved = await connection.call("SAVE");
  if (saved.kind === "error") throw new Error(saved.text);
  await connection.call("SET", "behind the snapshot", "1");
  await connection.call("DEL", "empty");
  if (hasSearch) await fillSearch(connection, "log");
  if (hasFeatures) {
    const tokens = { snapshot, log: await fillFeatures(connection, "log") };
    const state = await describeFeatures(connection);
    const changes = await describeChanges(connection);
    record(`features-${name}`, { state, changes, tokens } satisfies FeatureRecord);
  }
  await archive(name, server, connection);
}

async function makeSplitArchives(): Promise<void> {
  const flags = ["--engine", "disk", "--maxmemory", "4mb"];
  const server = await KvorumServer.start(lab, { command, flags });
  const connection = await server.connect();
  if (hasSearch) await fillSearch(connection, "snapshot");
  await fillAndSplit(connection, command, server.port);
  if (hasSearch) await fillSearch(connection, "log");
  await archive(`${commit}-split`, server, connection);
}

async function makeDeltaArchives(): Promise<void> {
  const run = (...args: string[]): void => void execFileSync(command, args, { stdio: "inherit" });
  // A test server with this option has no cache, so its keys are offloaded at once.
  const options = { command, engine: "disk" } as const;
  const [backup, data] = [lab.freshDirectory("first"), lab.freshDirectory("restored")];
  const first = await KvorumServer.start(lab, options);
  await first.with(fillProducer);
  await backUp(command, first.port, backup);
  await first.kill();
  run("restore", backup, "--to", data, "--expiries", "moved");
  const nodeOptions = ["--import", new URL("small-limits.mjs", import.meta.url).href];
  const server = await KvorumServer.start(lab, { ...options, data, nodeOptions });
  run("shard", "split", "1", "--parts", `${DELTA_SHARDS}`, "--yes", "-p", `${server.port}`);
  const connection = await server.connect();
  if (hasSearch) await fillSearch(connection, "snapshot");
  await fillWithDeltas(connection);
  if (hasSearch) await fillSearch(connection, "log");
  record(`features-${commit}-delta`, await describeMarkers(connection));
  await archive(`${commit}-delta`, server, connection);
}

/** Packs a backup of the server, records its replies, and packs its directory after a crash. */
async function archive(
  name: string,
  server: KvorumServer,
  connection: RespConnection,
): Promise<void> {
  if (hasFeatures) {
    const backup = lab.freshDirectory("backup");
    await backUp(command, server.port, backup);
    pack(lab, `backup-${name}`, backup);
  }
  record(`data-${name}`, await describeAll(connection));
  connection.close();
  await server.kill();
  pack(lab, `data-${name}`, server.data);
}

const isMissing = (name: string): boolean => !existsSync(packedPath(name));

try {
  if (isMissing(`data-${commit}`)) await makeArchives("memory");
  const hasDiskEngine = !FIRST_RELEASES.includes(commit);
  if (hasDiskEngine && isMissing(`data-${commit}-disk`)) await makeArchives("disk");
  if (level >= SPLITS_LEVEL && isMissing(`data-${commit}-split`)) await makeSplitArchives();
  if (level >= DELTAS_LEVEL && isMissing(`data-${commit}-delta`)) await makeDeltaArchives();
  if (isMissing(`cluster-${commit}`)) await makeClusterArchives(lab, release, command);
} finally {
  await lab.close();
}
