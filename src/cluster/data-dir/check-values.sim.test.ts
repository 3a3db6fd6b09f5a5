// Tests that `kvorum check` reads every value in the value log, and identifies the corrupt ones.
import { Buffer } from "node:buffer";
import { beforeAll, beforeEach, expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { failpoints } from "../../base/failpoints.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { ENTRY_HEAD_BYTES } from "../../storage/disk/value-log.ts";
import type { CheckProgress } from "./check-directory.ts";
import { ValuesCheck } from "./check-values.ts";
import { ColdNode, valueOf } from "../testing/cold-node.ts";

const KEYS = 40;
const node = new ColdNode();
let path = "";

beforeAll(async () => {
  await node.start();
  await node.fill(KEYS);
  await node.save();
  await node.kill();
  path = node.file(".values");
});

beforeEach(() => node.restoreFiles());

/** Returns the offset of the value log entry of `key:N`. */
function entryOf(at: number): number {
  return node.files.get(path)!.indexOf(valueOf(at)) - `key:${at}`.length - ENTRY_HEAD_BYTES;
}

async function findingsOf(onProgress?: CheckProgress): Promise<string[]> {
  const { findings } = await node.check(onProgress);
  return findings.map(({ code, message }) => `${code}: ${message}`);
}

test("counts the values, the live bytes and the file bytes", async () => {
  const sound = await node.check();
  const bytes = node.files.get(path)!.length;
  expect(sound).toMatchObject({ findings: [], values: { count: KEYS, bytes, fileBytes: bytes } });
  node.storage.putFile(path, Buffer.concat([node.files.get(path)!, Buffer.from("torn")]));
  const longer = await node.check();
  expect(longer).toMatchObject({ findings: [], values: { bytes, fileBytes: bytes + 4 } });
});

test("reports the file, offset and key of a flipped bit", async () => {
  node.storage.flipBit(path, entryOf(7) + 50);
  expect(await findingsOf()).toEqual([
    `VALUE_CORRUPT: a value is corrupt in ${path} at offset ${entryOf(7)}: key "key:7"`,
  ]);
});

test("reports the number and slots of the keys that a truncated file has lost", async () => {
  node.storage.putFile(path, node.files.get(path)!.subarray(0, 100));
  const [finding, ...others] = await findingsOf();
  expect(others).toEqual([]);
  const what =
    /40 groups of keys are corrupt in \S+ at offsets \d+ to \d+: 1 key of slot \d+ to 1 key/;
  expect(finding).toMatch(what);
});

test("checks the values even if the WAL is missing", async () => {
  const { names } = node.storage;
  for (const each of names.paths().filter((one) => one.includes("/log/"))) names.remove(each);
  node.storage.flipBit(path, entryOf(7) + 50);
  expect((await findingsOf()).map((each) => each.split(":")[0])).toEqual([
    "VALUE_CORRUPT",
    "LOG_LOST",
  ]);
});

test("reports a missing file", async () => {
  node.storage.names.remove(path);
  const [finding, ...others] = await findingsOf();
  expect(others).toEqual([]);
  const what = "is missing. It contained 40 groups of keys: 1 key of slot";
  expect(finding).toContain(`VALUE_CORRUPT: ${path} ${what}`);
});

test("detects intact entries that have swapped locations", async () => {
  const bytes = Buffer.from(node.files.get(path)!);
  const length = ENTRY_HEAD_BYTES + "key:1".length + valueOf(1).length;
  const [first, second] = [entryOf(1), entryOf(2)];
  bytes.copy(bytes, first, second, second + length);
  node.files.get(path)!.copy(bytes, second, first, first + length);
  node.storage.putFile(path, bytes);
  expect((await findingsOf()).join()).toMatch(/: key "key:1".*: key "key:2"/);
});

test("reports only the values in an unreadable sector", async () => {
  // Two reads fail: the read of all values together, and then the read of the first value.
  let isFailing = false;
  const found = await findingsOf((what) => {
    // The keys are read first, so wait for the first progress report.
    if (isFailing || what !== "reading values") return;
    isFailing = true;
    node.storage.failNext("read", "EIO", 2, ".values");
  });
  expect(found).toEqual([expect.stringContaining(`${path} at offset 0: key`)]);
});

test("ignores the values of a snapshot that a crash left behind", async () => {
  await node.start();
  await node.run("set", "key:0", "another value");
  failpoints.reached = (name) => {
    if (name !== "snapshot.directory.synced") return;
    failpoints.reached = null;
    node.cluster.powerCut(1);
  };
  await node.save().catch(() => {});
  const { names } = node.storage;
  expect(names.paths().filter((each) => each.endsWith(".snap"))).toHaveLength(2);
  const unsynced = names.paths().filter((each) => each.endsWith(".values") && each !== path);
  for (const each of unsynced) names.remove(each);
  expect(await findingsOf()).toEqual([]);
});

test("drops values that the snapshot itself contains, and does not look for them", async () => {
  const { disk } = node.cluster.world.host("n1").start();
  const onCorruption = (message: string): void => expect.fail(message);
  const values = new ValuesCheck(disk, "/none", { onCorruption, onProgress: () => {} });
  const log = values.logOf("shard-1");
  const keyspace = new ShardKeyspace({ seed0: 1, seed1: 2, valueLog: log });
  keyspace.offloader!.keepsKeys = true;
  const value = Buffer.alloc(1000);
  for (let at = 0; at < 100; at++) {
    const key = Buffer.from(`${at}`);
    const length = key.length;
    keyspace.putString(0, key, viewOf(key), 0, length, value, viewOf(value), 0, value.length, 0);
  }
  const before = keyspace.stats().liveBytes;
  // The first scan only clears the marks of recently used values.
  for (let round = 0; round < 2; round++) await keyspace.offloader!.offload(before);
  expect(keyspace.stats().liveBytes).toBeLessThan(before - 90 * value.length);
  await node.cluster.world.settle(values.read(keyspace, log));
  expect(await node.cluster.world.settle(values.report())).toMatchObject({ count: 0, bytes: 0 });
});
