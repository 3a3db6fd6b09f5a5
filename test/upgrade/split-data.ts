// The data of features that exist from release 0.4.0 on: shards that were split in place, and
// collections that the disk engine stores in pages.
import { execFileSync } from "node:child_process";
import { limits } from "../../src/base/limits/limits.ts";
import type { Argument, RespConnection } from "../support/resp-connection.ts";

/** The first feature level with splits and pages. */
export const SPLITS_LEVEL = 12;
/** The number of shards in an archive. */
export const SPLIT_SHARDS = 4;
const ELEMENT_BYTES = 1_000;
const ELEMENTS = Math.ceil((1.1 * limits.pagedValueBytesMin) / ELEMENT_BYTES);

type Commands = readonly (readonly Argument[])[];

function element(at: number): string {
  return `${at}`.padEnd(ELEMENT_BYTES, "-");
}

/** The commands that add one element to a collection of each type. */
function additions(at: number): Commands {
  return [
    ["RPUSH", "paged list", element(at)],
    ["HSET", "paged hash", `f${at}`, element(at)],
    ["SADD", "paged set", element(at)],
    ["ZADD", "paged zset", at, element(at)],
    ["XADD", "paged stream", `1-${at + 1}`, "f", element(at)],
    ["JSON.ARRAPPEND", "paged json", "$", `"${element(at)}"`],
  ];
}

async function run(connection: RespConnection, commands: Commands): Promise<void> {
  for (const reply of await connection.pipeline(commands)) {
    if (reply.kind === "error") throw new Error(reply.text);
  }
}

/**
 * Fills an empty server. One split precedes the last `SAVE`. Another split, changes to all paged
 * collections and a cross-shard transaction follow it.
 */
export async function fillAndSplit(
  connection: RespConnection,
  command: string,
  port: number,
): Promise<void> {
  const split = (parts: number): void => {
    const args = ["shard", "split", "1", "--parts", `${parts}`, "--yes", "-p", `${port}`];
    execFileSync(command, args, { stdio: "inherit" });
  };
  await run(connection, [
    ["JSON.SET", "paged json", "$", "[]"],
    ["XGROUP", "CREATE", "paged stream", "readers", 0, "MKSTREAM"],
  ]);
  for (let at = 0; at < ELEMENTS; at++) await run(connection, additions(at));
  await run(connection, [["SAVE"]]);
  split(SPLIT_SHARDS - 1);
  await run(connection, [["SAVE"]]);
  split(2);
  for (const write of [
    ...additions(ELEMENTS),
    ["LSET", "paged list", 500, "changed"],
    ["HDEL", "paged hash", "f500"],
    ["XREADGROUP", "GROUP", "readers", "ann", "COUNT", 2, "STREAMS", "paged stream", ">"],
    ["MSET", ...Array.from({ length: 20 }, (_, at) => [`key ${at}`, at]).flat()],
  ]) {
    await run(connection, [write]);
  }
}
