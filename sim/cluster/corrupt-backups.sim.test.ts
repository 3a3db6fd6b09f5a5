// Backups into a directory whose earlier files are corrupt or have disappeared.
import { afterEach, expect, test } from "vitest";
import { checkBackup, recordCheck } from "../../src/backup/check.ts";
import { LABEL_FILE, recoveryPointFileName } from "../../src/backup/backup-directory.ts";
import { restorableTimes } from "../../src/backup/restorable-times.ts";
import { removeExpired } from "../../src/backup/retention.ts";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { BackupFixture } from "./testing/backup-fixture.ts";

const FIRST_ENTRIES = "shard-1/00000001.entries";

afterEach(() => changeLimits({}));

async function withSnapshot(): Promise<BackupFixture> {
  const site = await BackupFixture.of(1);
  await site.send("SET", "a", "1");
  await site.send("SAVE");
  return site;
}

async function flipBit(site: BackupFixture, name: string): Promise<void> {
  const bytes = await site.read(name);
  bytes[bytes.length >> 1]! ^= 1;
  await site.write(name, bytes);
}

async function check(site: BackupFixture): Promise<readonly string[]> {
  const directory = await site.openDirectory();
  const found = await site.run(checkBackup(directory));
  await site.run(recordCheck(directory, found));
  return found.corruptFiles;
}

test("a backup finds a flipped bit in a file that it would build on", async () => {
  const site = await withSnapshot();
  await site.backUp();
  await flipBit(site, FIRST_ENTRIES);
  const { timeMs } = await site.backUp();
  expect(site.damage).toEqual([expect.stringContaining(FIRST_ENTRIES)]);
  expect(await site.queryRestored(null, "GET", "a")).toBe("1");
  expect(await site.periods()).toMatchObject([{ toMs: timeMs, moments: 1 }]);
});

test("a backup that is too large to verify relies on the marks of a check", async () => {
  changeLimits({ backupVerifyBytesMax: 0 });
  const site = await withSnapshot();
  await site.backUp();
  await flipBit(site, FIRST_ENTRIES);
  expect(await check(site)).toEqual([FIRST_ENTRIES]);
  expect(await site.periods()).toEqual([]);
  await site.backUp();
  expect(await site.queryRestored(null, "GET", "a")).toBe("1");
  expect(await site.run(removeExpired(await site.openDirectory(), 0, site.nowMs))).toBe(1);
  expect(await site.run(site.shelf.disk.list("/backup"))).toEqual([
    LABEL_FILE,
    "moments",
    "shard-1",
  ]);
});

test("a check removes the mark of a file that was repaired", async () => {
  const site = await withSnapshot();
  await site.backUp();
  await flipBit(site, FIRST_ENTRIES);
  await check(site);
  await flipBit(site, FIRST_ENTRIES);
  expect(await check(site)).toEqual([]);
  expect((await site.backUp()).shards[0]!.base).toBeNull();
});

test.each<[string, (site: BackupFixture, snapshot: string) => Promise<unknown>]>([
  ["its snapshot is removed", (site, snapshot) => site.write(snapshot, null)],
  ["its snapshot is truncated", (site, snapshot) => site.write(snapshot, Buffer.alloc(3))],
  ["earlier entries are removed", (site) => site.write(FIRST_ENTRIES, null)],
  ["its base recovery point is removed", (site) => site.write(recoveryPointFileName(1), null)],
  ["its newest recovery point is removed", (site) => site.write(recoveryPointFileName(2), null)],
  ["a check marks a file", (site, snapshot) => flipBit(site, snapshot).then(() => check(site))],
  [
    "a check marks a recovery point",
    (site) => flipBit(site, recoveryPointFileName(1)).then(() => check(site)),
  ],
])("a continuous backup fetches a new base when %s", async (_title, injectFault) => {
  changeLimits({ backupRotationMsMax: 300 });
  const site = await withSnapshot();
  const backup = await site.open(true);
  const first = await site.run(backup.take());
  await site.advance(400);
  await site.run(backup.take());
  await injectFault(site, first.shards[0]!.base!.snapshot!.name);
  await site.send("SET", "b", "2");
  await site.advance(400);
  expect((await site.run(backup.take())).number).toBe(3);
  expect(site.damage).toHaveLength(1);
  expect(await site.queryRestored(null, "MGET", "a", "b")).toEqual(["1", "2"]);
});

test("a continuous backup writes its label again when that is removed", async () => {
  const site = await withSnapshot();
  const backup = await site.open(true);
  await site.run(backup.take());
  await site.write(LABEL_FILE, null);
  await site.run(backup.endRecoveryPoint());
  await site.run(backup.take());
  expect(await site.queryRestored(null, "GET", "a")).toBe("1");
});

test("a file that disappears during a backup is not relied on", async () => {
  const site = await withSnapshot();
  await site.backUp();
  const taking = (await site.open()).take();
  const { names } = site.process.host.storage;
  await site.until(() => names.list("/backup/shard-1").includes("00000002.entries"));
  await site.write(FIRST_ENTRIES, null);
  expect((await site.run(taking)).number).toBe(3);
  expect(await site.queryRestored(null, "GET", "a")).toBe("1");
});

test("retention keeps the last restorable recovery point, and only it is listed", async () => {
  changeLimits({ backupBaseMsMax: 1 });
  const site = await withSnapshot();
  await site.backUp();
  await site.send("SAVE");
  const intact = await site.backUp();
  await site.send("SAVE");
  const { name } = (await site.backUp()).shards[0]!.base!.snapshot!;
  await site.write(name, null);
  expect(await site.run(removeExpired(await site.openDirectory(), 0, site.nowMs))).toBe(1);
  expect(await site.run(restorableTimes(await site.openDirectory()))).toMatchObject({
    periods: [{ toMs: intact.timeMs }],
    corruption: [{ facts: { file: `/backup/${name}` } }],
  });
  expect(await site.queryRestored(intact.timeMs, "GET", "a")).toBe("1");
});

test("a check lists the orphaned files of a lost newest recovery point", async () => {
  const site = await withSnapshot();
  await site.backUp();
  await site.backUp();
  expect((await site.run(checkBackup(await site.openDirectory()))).orphanedFiles).toEqual([]);
  await site.write(recoveryPointFileName(2), null);
  const { orphanedFiles } = await site.run(checkBackup(await site.openDirectory()));
  expect(orphanedFiles).toEqual(["shard-1/00000002.entries"]);
});

test("a new directory is accepted with the lock file of a network file system in it", async () => {
  const site = await withSnapshot();
  await site.run(site.shelf.disk.makeDirectory("/backup"));
  await site.write("HOLDER", Buffer.from("process 1 on vault\n"));
  expect((await site.backUp()).number).toBe(1);
});
