// Tests that a follower that has lost its disk receives a snapshot while the leader keeps serving,
// even if the follower is killed during the transfer.
import { createHash, randomBytes, randomInt } from "node:crypto";
import { mkdirSync, rmSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { type Argument, type RespConnection } from "../support/resp-connection.ts";
import { timeLimit } from "../support/time-limit.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Workload } from "./workload.ts";
import { expectSameData } from "../support/same-data.ts";

/** Large enough that the snapshot transfer takes a while. */
const MISSED_BYTES = 24 * 1024 * 1024;
const VALUE_BYTES = [1_000, 100_000] as const;
const LARGE_KEYS = 200;
const PIPELINE = 16;
const SMALL_KEYS = 20_000;
const SMALL_KEYS_AT_ONCE = 1_000;
/** The longest gap between acknowledged writes that clients may see. */
const GAP_MS_MAX = 1_000;

describe("a follower that has lost its data", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab, { formation: "join" });
  });

  afterAll(async () => {
    await lab.close();
  });

  test("receives a snapshot while the leader keeps serving", async () => {
    const leader = await cluster.leaseholder();
    const [behind] = cluster.others(leader);
    await cluster.kill(behind!);
    const { data } = cluster.nodes[behind!]!;
    rmSync(data, { recursive: true });
    mkdirSync(data);
    const ports = cluster.others(behind!).map((index) => cluster.nodes[index]!.port);
    const values = await cluster.nodes[leader]!.with(async (connection) => {
      await fillSmall(connection);
      return fillLarge(connection);
    });
    const load = new Workload({ ports, writers: 2, readers: 2, appenders: 2, counters: 2 });
    await load.progress(50);
    load.resetGaps();
    // Kill the follower during the transfer. It must start over, with nothing partly installed.
    const program = cluster.launch(behind!);
    await program.waitFor(/receiving a snapshot/);
    await cluster.kill(behind!);
    expect(program.output).not.toContain("snapshot installed");
    await cluster.restart(behind!);
    await cluster.nodes[behind!]!.program.waitFor(/snapshot installed/);
    await cluster.untilHealthy();
    await load.progress(50);
    const gapMs = load.longestGapMs;
    const report = await load.stop(cluster.ports[behind!]!);
    await cluster.untilConverged();
    expect(report.violations).toEqual([]);
    expect(report.uncertain + report.refused + report.timedOut).toBe(0);
    expect(gapMs, "ms without an acknowledged write").toBeLessThan(timeLimit(GAP_MS_MAX));
    await expectSameData(cluster);
    // The installed snapshot is durable, so another kill does not cause a second transfer.
    await cluster.kill(behind!);
    await cluster.restart(behind!);
    await cluster.untilHealthy();
    await cluster.untilConverged();
    expect(cluster.nodes[behind!]!.program.output).not.toContain("receiving a snapshot");
    await expectSameOnAllNodes(cluster, values);
  });
});

/** Writes many small keys, so that the snapshot's tables have more than one page. */
async function fillSmall(connection: RespConnection): Promise<void> {
  for (let from = 0; from < SMALL_KEYS; from += SMALL_KEYS_AT_ONCE) {
    const pairs = Array.from({ length: SMALL_KEYS_AT_ONCE }, (_, at) => [
      `small:${from + at}`,
      `${from + at}`,
    ]);
    expect(await connection.send("MSET", ...pairs.flat())).toBe("+OK");
  }
}

/** Writes `MISSED_BYTES` of large values, and returns the checksum of each key's last value. */
async function fillLarge(connection: RespConnection): Promise<Map<string, string>> {
  const values = new Map<string, string>();
  let left = MISSED_BYTES;
  while (left > 0) {
    const sizes = Array.from({ length: PIPELINE }, () => randomInt(...VALUE_BYTES));
    const commands = sizes.map((size): Argument[] => {
      const key = `large:${randomInt(LARGE_KEYS)}`;
      const value = randomBytes(size);
      values.set(key, checksum(value));
      return ["SET", key, value];
    });
    left -= sizes.reduce((sum, size) => sum + size, 0);
    const replies = await connection.pipeline(commands);
    expect(replies.every(({ kind }) => kind === "simple")).toBe(true);
  }
  return values;
}

function checksum(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex");
}

/** Expects every node to return the same values, and to have the same number of local keys. */
async function expectSameOnAllNodes(
  cluster: ProcessCluster,
  values: ReadonlyMap<string, string>,
): Promise<void> {
  const sizes = new Set<string>();
  for (const node of cluster.nodes) {
    await node.with(async (connection) => {
      sizes.add(await connection.send("DBSIZE"));
      sizes.add(`:${/db0:keys=(\d+)/.exec((await connection.call("INFO", "keyspace")).text)?.[1]}`);
      for (const [key, expected] of values) {
        const { text } = await connection.call("GET", key);
        expect(checksum(Buffer.from(text, "latin1")), `value of ${key}`).toBe(expected);
      }
    });
  }
  expect([...sizes]).toHaveLength(1);
}
