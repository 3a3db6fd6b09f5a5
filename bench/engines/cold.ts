// The `cold` benchmark, with most data on disk: startup time after `kill -9` under write load, the
// longest PING during a full SCAN, and the rate at which keys with the same deadline expire.
import { preload, sendCommands } from "../load/fill.ts";
import { keyOf, respCommand, valueOf } from "../load/keys.ts";
import { timeStart } from "../run/restart.ts";
import { untilSaved } from "../run/single.ts";
import { pause } from "../servers/children.ts";
import type { KvorumProcess } from "../servers/kvorum.ts";
import { request, withClient } from "../servers/resp-control.ts";
import { median } from "../stats.ts";
import { evictFromPageCache, valueFiles } from "./reads.ts";
import { type EnginesRow, type EnginesContext, startEngine } from "./context.ts";
import { formatNumber, type ResultLine } from "./table.ts";

const VALUE_BYTES = 1_000;
const WRITING_MS = 3_000;
const CRASH_AFTER_MS = 10_000;
const QUIET_MS = 1_500;
const EXPIRING_KEYS_DIVISOR = 4;
/** An upper bound for the time to write one expiring key. */
const WRITE_MS = 0.06;

/** Measures startup and SCAN on one node, and expiration on a second one. */
export const measureCold: EnginesRow = async (setting) => {
  const { rounds, "cold-keys": keys, "cold-mb": megabytes } = setting.sizes;
  const node = await startEngine(setting, "disk", "no", megabytes);
  await preload(node.port, keys, VALUE_BYTES);
  const [starts, pings]: number[][] = [[], []];
  for (let round = 0; round < rounds; round++) starts!.push(await timeStartAfterCrash(node, keys));
  for (let round = 0; round < rounds; round++) pings!.push(await longestPingDuringScan(node));
  await node.kill();
  const gigabytes = formatNumber((keys * VALUE_BYTES) / 1e9);
  return [
    lineOf(`ready after kill -9 beside writes, ${gigabytes} GB`, [1, 0.3], " s", starts!),
    lineOf("longest PING beside SCAN over all, files on the disk alone", [20, 10], " ms", pings!),
    lineOf("keys on disk that expire at one moment", [100_000, 300_000], " a second", [
      await expiryRate(setting),
    ]),
  ];
};

async function timeStartAfterCrash(node: KvorumProcess, keys: number): Promise<number> {
  // Each round starts without the log of the previous one, which the node saves after its restart.
  await pause(QUIET_MS);
  await untilSaved(node);
  // The preload fails when the node is killed, which is expected.
  const writing = Promise.allSettled([preload(node.port, keys, VALUE_BYTES)]);
  await pause(CRASH_AFTER_MS);
  await node.kill();
  await writing;
  return timeStart(node, keyOf(keys - 1), VALUE_BYTES);
}

async function longestPingDuringScan(node: KvorumProcess): Promise<number> {
  await pause(WRITING_MS);
  await untilSaved(node);
  evictFromPageCache(valueFiles(node.directory));
  const walk = { cursor: "" };
  const scanning = withClient(node.port, async (client) => {
    while (walk.cursor !== "0") {
      const reply = await client.request("SCAN", walk.cursor || "0", "COUNT", "1000");
      walk.cursor = String((reply as unknown[])[0]);
    }
  });
  const pinging = withClient(node.port, async (client) => {
    let longestMs = 0;
    while (walk.cursor !== "0") {
      const sinceMs = performance.now();
      await client.request("PING");
      longestMs = Math.max(longestMs, performance.now() - sinceMs);
      await pause(1);
    }
    return longestMs;
  });
  return (await Promise.all([pinging, scanning]))[0];
}

async function expiryRate(setting: EnginesContext): Promise<number> {
  const keys = Math.ceil(setting.sizes["cold-keys"] / EXPIRING_KEYS_DIVISOR);
  const node = await startEngine(setting, "disk", "no", Math.ceil(keys / 30_000));
  const atMs = Date.now() + WRITING_MS + Math.ceil(keys * WRITE_MS);
  function* commands(): Generator<string> {
    for (let at = 0; at < keys; at++) {
      yield respCommand("SET", keyOf(at), valueOf(100, at), "PXAT", `${atMs}`);
    }
  }
  await sendCommands(node.port, commands());
  if (Date.now() > atMs) throw new Error("keys have expired before all were written");
  await pause(atMs - Date.now());
  while ((await request(node.port, "DBSIZE")) !== 0) await pause(20);
  const seconds = (Date.now() - atMs) / 1000;
  await node.kill();
  return keys / seconds;
}

function lineOf(
  what: string,
  [must, aim]: [number, number],
  unit: string,
  all: number[],
): ResultLine {
  const better = aim < must ? "lower" : "higher";
  const details = all.length === 1 ? "" : all.map(formatNumber).join(", ");
  return { what, peer: "", bar: { must, aim }, better, unit, figure: median(all), details };
}
