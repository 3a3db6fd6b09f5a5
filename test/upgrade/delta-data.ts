// The data of features that exist from release 0.5.0 on: delta snapshots, cross-shard transactions
// that log commands, their markers in the change feed, tokens without a key, and pauses of a
// stream's deduplication window.
import { setTimeout as pause } from "node:timers/promises";
import type { RespConnection } from "../support/resp-connection.ts";
import { call } from "./features.ts";

/** The first feature level with all of these features. */
export const DELTAS_LEVEL = 14;
/** The number of shards in an archive. The tags `{a}` and `{b}` are in different ones. */
export const DELTA_SHARDS = 2;
const KEYS = 400;

async function run(connection: RespConnection, lines: string): Promise<void> {
  for (const line of lines.split("; ")) await call(connection, ...line.split(" "));
}

/** Writes a stream with a producer. A restore with `--expiries moved` then gives it a pause. */
export async function fillProducer(connection: RespConnection): Promise<void> {
  await run(connection, "XADD paused IDMP ann 1 * f v; XCFGSET paused IDMP-DURATION 86400");
  await run(connection, "XADD paused IDMP ann 2 * f v");
}

/** Writes across shards and changes the system data. */
async function writeAcross(connection: RespConnection, part: string): Promise<void> {
  const script = "redis.call('INCR',KEYS[1])redis.call('RPUSH','{b}undeclared',ARGV[1])";
  const failing = "redis.call('INCR','{a}attempts')return{err='BUSY'}";
  await run(connection, `MULTI; INCR {a}count; HSET {b}hash ${part} 1; EXEC`);
  await run(connection, `EVAL ${script} 1 {a}count ${part}`);
  await run(connection, `SADD {a}set ${part}; SUNIONSTORE {b}${part} {a}set`);
  await run(connection, `KV.ONCE ${part} EVAL redis.call('INCR','{b}keyless') 0`);
  await run(connection, `ACL SETUSER ${part} on >secret ~* +get`);
  const { kind } = await connection.call("EVAL", failing, 0);
  if (kind !== "error") throw new Error("the script did not fail");
}

/**
 * Fills a sharded server that has no cache. Its last snapshots are deltas that change, add and
 * remove keys, and more transactions follow them.
 */
export async function fillWithDeltas(connection: RespConnection): Promise<void> {
  const saveWhenOffloaded = async (): Promise<void> => {
    await pause(3_000);
    await run(connection, "SAVE");
  };
  for (let at = 0; at < KEYS; at++) await call(connection, "SET", `key ${at}`, at);
  // A large value makes its slot move to the shard of the other key.
  await call(connection, "SET", "{c}large", "x".repeat(30_000));
  await run(connection, "RENAME {c}large {d}large");
  await run(connection, "CONFIG SET changefeed-retention 64mb");
  await saveWhenOffloaded();
  await writeAcross(connection, "delta");
  for (let at = 0; at < 4; at++) {
    await call(connection, "SET", `key ${at}`, "changed");
    await call(connection, "DEL", `key ${KEYS - 1 - at}`);
  }
  await saveWhenOffloaded();
  await writeAcross(connection, "log");
}

/** Reads the change feed with its markers. Each line starts with the position of its event. */
export async function describeMarkers(connection: RespConnection): Promise<string[]> {
  const words = "KV.CHANGES FROM 0 COUNT 1000 ALLDBS MARKERS".split(" ");
  const { items } = await call(connection, ...words);
  return items
    .map((event) => [0, 1, 3].map((at) => event.items[at]?.text ?? ""))
    .filter(([, kind]) => kind !== "position")
    .map((fields) => fields.join(" "));
}
