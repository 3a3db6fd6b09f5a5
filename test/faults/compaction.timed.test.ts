// Writes far more log than data. WAL segments that a snapshot covers must be reused so that the
// disk does not fill up, and a restart must need only the newest snapshot and the log after it.
import { randomBytes } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { performance } from "node:perf_hooks";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import type { Argument, RespConnection } from "../support/resp-connection.ts";
import { timeLimit } from "../support/time-limit.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { readerAt } from "./reader.ts";
import { expectSameData } from "../support/same-data.ts";

const MEBIBYTE = 1024 * 1024;
const WRITTEN_BYTES = 640 * MEBIBYTE;
const VALUE_BYTES = 256 * 1024;
const KEYS = 40;
const PIPELINE = 8;
/**
 * Seven segments of 64 MiB, plus snapshots. Five segments are kept for reuse or wait for a
 * snapshot, one is in use, and one is being created.
 */
const DISK_BYTES_MAX = 7 * 64 * MEBIBYTE + 4 * KEYS * VALUE_BYTES;
const START_MS_MAX = 8_000;

describe("a log that is much longer than the data", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab, { formation: "join" });
  });

  afterAll(async () => {
    await lab.close();
  });

  test("uses bounded disk space, and restarts quickly with all data", async () => {
    const leader = await cluster.leaseholder();
    const values = new Map<string, Buffer>();
    let most = 0;
    await cluster.nodes[leader]!.with(async (connection) => {
      for (let written = 0; written < WRITTEN_BYTES; written += PIPELINE * VALUE_BYTES) {
        await overwrite(connection, written / VALUE_BYTES, values);
        most = Math.max(most, ...cluster.nodes.map(({ data }) => bytesIn(data)));
      }
    });
    expect(most, "bytes on disk").toBeLessThan(DISK_BYTES_MAX);
    await Promise.all(cluster.others().map((index) => cluster.kill(index)));
    const startedMs = performance.now();
    await Promise.all(cluster.others().map((index) => cluster.restart(index)));
    expect(performance.now() - startedMs, "ms until ready").toBeLessThan(timeLimit(START_MS_MAX));
    const get = await readerAt(cluster, 0);
    for (const [key, value] of values) {
      const text = await get(key);
      expect(text === value.toString("latin1"), `value of ${key}`).toBe(true);
    }
    await expectSameData(cluster);
  });
});

/** Overwrites a pipeline's worth of keys with random values, starting at key `number`. */
async function overwrite(
  connection: RespConnection,
  number: number,
  values: Map<string, Buffer>,
): Promise<void> {
  const commands = Array.from({ length: PIPELINE }, (_, at): Argument[] => {
    const key = `key:${(number + at) % KEYS}`;
    const value = randomBytes(VALUE_BYTES);
    values.set(key, value);
    return ["SET", key, value];
  });
  for (const reply of await connection.pipeline(commands)) expect(reply.kind).toBe("simple");
}

/** Returns the disk space that is allocated to all files in a directory tree. */
function bytesIn(directory: string): number {
  let bytes = 0;
  for (const entry of readdirSync(directory, { withFileTypes: true, recursive: true })) {
    if (!entry.isFile()) continue;
    const info = statSync(join(entry.parentPath, entry.name), { throwIfNoEntry: false });
    bytes += (info?.blocks ?? 0) * 512;
  }
  return bytes;
}
