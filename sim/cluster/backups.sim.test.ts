// Tests backups of simulated clusters: their guarantees, the data that they fetch, and their
// errors.
import { afterEach, describe, expect, test } from "vitest";
import { checkBackup } from "../../src/backup/check.ts";
import { DirectoryStore } from "../../src/backup/directory-store.ts";
import { LABEL_FILE, recoveryPointFileName } from "../../src/backup/backup-directory.ts";
import { bytesOf, filesOf, type RecoveryPoint } from "../../src/backup/recovery-point.ts";
import { chainsFor, restore } from "../../src/backup/restore.ts";
import { removeExpired } from "../../src/backup/retention.ts";
import type { BackupCipher } from "../../src/backup/stored-file.ts";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { cipherOf } from "../../src/bootstrap/backup-encryption.ts";
import { BackupFixture as Site } from "./testing/backup-fixture.ts";
import { plain } from "./testing/cluster-fixture.ts";

const HOUR_MS = 3_600_000;
const KEY = cipherOf(Buffer.alloc(32, 1));
const ON_DISK = { onDisk: "all", segmentBytes: 16 * 1024, snapshotLogBytes: 8 * 1024 } as const;
/** Small log segments, and almost no log entries cached in memory. */
const SHORT_LOG = { segmentBytes: 16 * 1024, cachedLogBytes: 100 };

afterEach(() => changeLimits({}));

function newBytesOf(moment: RecoveryPoint): number {
  const own = `/${String(moment.number).padStart(8, "0")}`;
  return bytesOf(filesOf(moment).filter(({ name }) => name.includes(own)));
}

describe("a recovery point", () => {
  test("yields fencing tokens above its own and above later time-based ones", async () => {
    const site = await Site.of(1);
    const ahead = site.nowMs + HOUR_MS;
    await site.send("SET", "{a}count", `${ahead}`);
    await site.send("KV.LOCK", "a", "ann", "1", "COUNTER", "{a}count");
    await site.send("FLUSHALL");
    await site.backUp();
    const undone = Number(await site.send("KV.LOCK", "b", "ann", "1"));
    const raised = Number(await site.send("KV.LOCK", "a", "cy", "1"));
    expect(raised).toBe(ahead + 2);
    const machine = await site.restored(null);
    expect(Number(await site.sendTo(machine, "KV.LOCK", "a", "ben", "1"))).toBeGreaterThan(raised);
    expect(Number(await site.sendTo(machine, "KV.LOCK", "b", "ben", "1"))).toBeGreaterThan(undone);
  });

  test.each([false, true])(
    "does not revive a released lock (shifted expirations: %s)",
    async (moves) => {
      const site = await Site.of(1);
      const token = String(await site.send("KV.LOCK", "a", "ann", `${HOUR_MS}`));
      await site.backUp();
      await site.send("KV.UNLOCK", "a", "ann");
      const machine = await site.restored(null, moves ? 2 * HOUR_MS : 0, moves);
      expect(await site.sendTo(machine, "KV.FENCE", "a", token)).toMatch(/^LOCK_LOST/);
      expect(await site.sendTo(machine, "KV.RENEW", "a", "ann", "1000")).toBe("0");
    },
  );

  test.each([{}, ON_DISK])("shifts rate limits and deduplication windows: %j", async (knobs) => {
    const site = await Site.of(1, knobs);
    const add = (iid: string): string[] => ["XADD", "jobs", "IDMP", "shop", iid, "*", "pay", "1"];
    const throttle = ["CL.THROTTLE", "rate", "0", "1", "10"];
    await site.send("XGROUP", "CREATE", "jobs", "g", "0", "MKSTREAM");
    await site.send("XCFGSET", "jobs", "IDMP-DURATION", "20");
    const expired = await site.send(...add("expired"));
    await site.advance(10_000);
    const live = await site.send(...add("live"));
    await site.advance(10_500);
    await site.send(...throttle);
    const timestamp = `${site.nowMs}000000`;
    await site.send("SET", "timestamp", timestamp, "EX", "60");
    await site.send("SAVE");
    await site.backUp();
    const machine = await site.restored(null, HOUR_MS, true);
    const send = (...args: string[]): Promise<unknown> => site.sendTo(machine, ...args);
    expect(await send("GET", "timestamp")).toBe(timestamp);
    expect(String(await send("XINFO", "STREAM", "jobs"))).toContain("iids-tracked,1,");
    expect(await send(...throttle)).toHaveProperty("0", "1");
    const added = await send(...add("expired"));
    expect(added).not.toBe(expired);
    expect(await send(...add("live"))).toBe(live);
    await site.advance(10_500);
    expect(await send(...throttle)).toHaveProperty("0", "0");
    expect(await send(...add("live"))).not.toBe(live);
    expect(await send(...add("expired"))).toBe(added);
    await site.advance(10_500);
    expect(await send(...add("expired"))).not.toBe(added);
  });

  test("shifts the expiration of a key that shares its leaf with a revoked lock", async () => {
    const site = await Site.of(1, ON_DISK);
    await site.send("SET", "{a}key", "1", "EX", "60");
    await site.send("KV.LOCK", "{a}lock", "ann", "60000");
    await site.send("SAVE");
    await site.backUp();
    const machine = await site.restored(null, HOUR_MS, true);
    expect(await site.sendTo(machine, "GET", "{a}key")).toBe("1");
    expect(await site.sendTo(machine, "KV.RENEW", "{a}lock", "ann", "1000")).toBe("0");
  });

  test("has the last acknowledged write and earlier times, even via a follower", async () => {
    const site = await Site.of(3);
    await site.send("SET", "a", "1");
    await site.send("SAVE");
    const beforeMs = site.nowMs;
    await site.advance(5);
    await site.sendTo(site.fleet.leader!, "FLUSHALL");
    await site.backUp();
    await site.send("SET", "a", "2");
    expect(await site.queryRestored(null, "GET", "a")).toBeNull();
    expect(await site.queryRestored(beforeMs, "GET", "a")).toBe("1");
  });

  test("is consistent at every ms of transactions and migrations, despite skew", async () => {
    const site = await Site.of(3);
    const keys = ["a", "b", "c", "d", "e", "f"];
    await site.send("MSET", ...keys.flatMap((key) => [key, "0"]));
    site.world.fabric.delayMs = { min: 0.3, max: 1 };
    await site.beginResharding(3);
    await site.advance(8_000);
    const backup = await site.open(true);
    await site.run(backup.take());
    for (const [at, { host }] of site.fleet.machines.entries()) host.wallSkewMs = 400 * at;
    await site.beginResharding(2);
    const times = new Set<number>();
    const { node } = site.fleet.machines[0]!.server!.cluster;
    const ownership = node.shards.get(3)!.replica.keyspace.ownership;
    for (let count = 1; count <= 3 || ownership.count === 5461; count++) {
      expect(count).toBeLessThan(200);
      await site.send("MSET", ...keys.flatMap((key) => [key, `${count}`]));
      times.add(node.replicas.hlc.latestMs);
    }
    await site.run(backup.take());
    const lastMs = [...times].at(-1)!;
    const seen: number[] = [];
    for (let atMs = lastMs - 14; atMs <= lastMs; atMs++) {
      // Restore 20 minutes later, when all stored replies have expired.
      const machine = await site.restored(atMs, 20 * 60_000);
      const values = (await site.sendTo(machine, "MGET", ...keys)) as string[];
      machine.kill();
      expect(new Set(values).size).toBe(1);
      seen.push(Number(values[0]));
    }
    expect(seen).toEqual(seen.toSorted((left, right) => left - right));
    expect(seen.at(-1)).toBeGreaterThan(seen[0]!);
  });

  test("is taken promptly after a clock was an hour ahead, and expires no key", async () => {
    const site = await Site.of(3);
    await site.send("SET", "short", "1", "EX", "600");
    const follower = site.fleet.machines.find((each) => each !== site.fleet.leader)!;
    // The node does not follow a wrong clock, but may get such a timestamp from an earlier release.
    follower.server!.cluster.node.replicas.hlc.observe(site.nowMs + HOUR_MS);
    await site.sendTo(follower, "KV.BACKUP", "CUT");
    const startedMs = site.nowMs;
    await site.send("SET", "a", "1");
    const first = await site.backUp();
    await site.send("SET", "a", "2");
    await site.backUp();
    expect(site.nowMs - startedMs).toBeLessThan(2_000);
    expect(first.timeMs - first.takenAtMs).toBeGreaterThan(HOUR_MS - 2_000);
    expect(await site.queryRestored(first.timeMs, "MGET", "a", "short")).toEqual(["1", "1"]);
    expect(await site.send("MGET", "a", "short")).toEqual(["2", "1"]);
  });
});

describe("a restored cluster", () => {
  test.each(["none", "all"] as const)(
    "lets keys expire, or preserves their remaining TTL: %s on disk",
    async (onDisk) => {
      const site = await Site.of(1, { onDisk });
      await site.send("SET", "short", "1", "EX", "600");
      await site.send("SET", "gone", "1", "PX", "1");
      await site.send("HSET", "hash", "short", "1", "long", "2");
      await site.send("HEXPIRE", "hash", "600", "FIELDS", "1", "short");
      await site.send("SAVE");
      await site.advance(10);
      await site.backUp();
      const late = await site.restored(null, HOUR_MS);
      expect(await site.sendTo(late, "MGET", "short", "gone")).toEqual([null, null]);
      expect(await site.sendTo(late, "HKEYS", "hash")).toEqual(["long"]);
      const moved = await site.restored(null, HOUR_MS, true);
      expect(await site.sendTo(moved, "GET", "gone")).toBeNull();
      expect(Number(await site.sendTo(moved, "TTL", "short"))).toBeOneOf([599, 600]);
      const [short, long] = (await site.sendTo(
        moved,
        "HTTL",
        "hash",
        "FIELDS",
        "2",
        "short",
        "long",
      )) as string[];
      expect([Math.round(Number(short) / 10), long]).toEqual([60, "-1"]);
    },
  );

  test("rejects change feed positions from the history that was rolled back", async () => {
    const site = await Site.of(1);
    await site.send("CONFIG", "SET", "changefeed-retention", "1mb");
    await site.send("SET", "kept", "1");
    await site.backUp();
    await site.advance(1_000);
    await site.send("SET", "rollback", "1");
    const id = ((await site.send("KV.CHANGES")) as string[][])[0]![0]!;
    await site.advance(1_000);
    const machine = await site.restored(null);
    await site.sendTo(machine, "SET", "new", "1");
    expect(await site.sendTo(machine, "KV.CHANGES", "FROM", id)).toMatch(
      /^TOOOLD .*another cluster/,
    );
    const plainId = id.replace(/@.*/, "");
    const stream = ["XREAD", "STREAMS", "__changes@0__:*", plainId];
    expect(await site.sendTo(machine, ...stream)).toMatch(/^TOOOLD /);
    const copy = (await site.sendTo(machine, "KV.CHANGES", "FROM", id, "COPY")) as string[][];
    expect(copy[0]![1]).toBe("reset");
  });

  test("keeps idempotency tokens for hours, supports WATCH, and has a new ID", async () => {
    const site = await Site.of(1);
    expect(await site.send("KV.ONCE", "pay", "INCR", "paid")).toBe("1");
    await site.backUp();
    const machine = await site.restored(null, 5 * HOUR_MS);
    expect(await site.sendTo(machine, "KV.ONCE", "pay", "INCR", "paid")).toBe("1");
    const client = site.clientAt(machine);
    const ends = [];
    for (const [key, isChanged] of [
      ["paid", false],
      ["paid", true],
      ["none", false],
      ["none", true],
    ] as const) {
      await site.run(client.call("WATCH", key));
      if (isChanged) for (const name of ["INCR", "DEL"]) await site.sendTo(machine, name, key);
      await site.run(client.call("MULTI"));
      ends.push(plain(await site.run(client.call("EXEC"))));
    }
    expect(ends).toEqual([[], null, [], null]);
    site.fleet.machines.splice(0, 1, machine);
    await expect(site.backUp()).rejects.toMatchObject({ code: "BACKUP_FOREIGN" });
  });
});

describe("an incremental backup", () => {
  test("fetches the log since the last backup from any surviving node", async () => {
    const site = await Site.of(3);
    await site.fill(0, 100, "a");
    for (const machine of site.fleet.machines) await site.sendTo(machine, "SAVE");
    const first = await site.backUp();
    await site.fill(0, 1, "b");
    site.fleet.machines[first.shards[0]!.nodeId - 1]!.kill();
    const second = await site.backUp();
    expect(newBytesOf(second)).toBeLessThan(newBytesOf(first) / 50);
    expect(await site.queryRestored(null, "GETRANGE", "k0", "0", "0")).toBe("b");
    expect(await site.periods()).toHaveLength(1);
  });

  test("continues on another replica if its node no longer has the log", async () => {
    const site = await Site.of(3, SHORT_LOG);
    await site.fill(0, 10, "a");
    const first = await site.backUp();
    await site.fill(0, 30, "b");
    await site.advance(100);
    const betweenMs = site.nowMs - 50;
    const nodes = site.fleet.machines.map(({ server }) => server!.cluster.node);
    const used = nodes.find(({ identity }) => identity.nodeId === first.shards[0]!.nodeId)!;
    used.replicas.log.readEntries = () => Promise.resolve(null);
    await site.fill(0, 1, "c");
    const [shard] = (await site.backUp()).shards;
    expect(shard).toMatchObject({ isContinued: true, base: null });
    expect(shard!.nodeId).not.toBe(first.shards[0]!.nodeId);
    expect(await site.queryRestored(betweenMs, "GETRANGE", "k0", "0", "0")).toBe("b");
    expect(await site.periods()).toHaveLength(1);
  });

  test("reuses value files, and reports the gap if the log was truncated", async () => {
    const site = await Site.of(1, { ...ON_DISK, ...SHORT_LOG });
    await site.fill(0, 400, "a");
    await site.send("SAVE");
    const first = await site.backUp();
    await site.advance(100);
    const gapMs = site.nowMs;
    for (let round = 0; round < 100; round++)
      await site.send("SETRANGE", "small", "0", "b".repeat(1024));
    await site.advance(2_000);
    await site.send("SAVE");
    const second = await site.backUp();
    expect(second.shards[0]!.isContinued).toBe(false);
    expect(newBytesOf(second)).toBeLessThan(newBytesOf(first) / 4);
    expect(await site.queryRestored(null, "STRLEN", "k399")).toBe("1024");
    expect(await site.periods()).toHaveLength(2);
    await expect(site.restored(gapMs)).rejects.toMatchObject({ code: "NO_MOMENT" });
  });

  test("has no gap after snapshots if it is continuous, and applies retention", async () => {
    changeLimits({ backupRotationMsMax: 300, backupLogBytesMin: 20_000 });
    const site = await Site.of(1, { ...SHORT_LOG, snapshotLogBytes: 8 * 1024 });
    const backup = await site.open(true);
    const times: number[] = [];
    for (const letter of "abcdefgh") {
      await site.fill(0, 40, letter);
      await site.advance(400);
      times.push((await site.run(backup.take())).timeMs);
    }
    expect(await site.periods()).toHaveLength(1);
    const files = (): Promise<string[]> => site.run(site.shelf.disk.list("/backup/shard-1"));
    const before = (await files()).length;
    // A clock that has jumped forward must not cause any removal.
    expect(await site.run(removeExpired(backup.directory, HOUR_MS, site.nowMs + 2 * HOUR_MS))).toBe(
      0,
    );
    const spanMs = site.nowMs - times[5]! + 100;
    // One restore has only listed the recovery points, and the other has already chosen its files.
    const readers = [await site.openDirectory(), await site.openDirectory()];
    await site.run(chainsFor(readers[1]!, times[0]!));
    expect(await site.run(removeExpired(backup.directory, spanMs, site.nowMs))).toBeGreaterThan(0);
    expect((await files()).length).toBeLessThan(before);
    expect(await site.queryRestored(times[5]! - 100, "GETRANGE", "k39", "0", "0")).toBe("f");
    await expect(site.restored(times[0]!)).rejects.toMatchObject({ code: "NO_MOMENT" });
    const { disk, clock, scheduler, random } = site.process;
    const options = { directory: "/to", atMs: times[0]!, nodes: 1, shiftsExpiries: false };
    for (const reader of readers) {
      const late = restore({ disk, clock, scheduler, random, cacheBytes: 1 }, reader, options);
      await expect(site.run(late)).rejects.toMatchObject({ code: "NO_MOMENT" });
    }
    expect((await site.run(checkBackup(await site.openDirectory()))).damage).toEqual([]);
  });
});

test("a recovery point that is extended after a shard's removal lists all its times", async () => {
  const site = await Site.of(1);
  const { shards } = site.fleet.machines[0]!.server!.cluster.node;
  await site.beginResharding(2);
  await site.until(() => shards.size === 2);
  const backup = await site.open(true);
  await site.run(backup.take());
  await site.beginResharding(1);
  await site.until(() => shards.size === 1);
  const first = await site.run(backup.take());
  await site.advance(1_000);
  const grown = await site.run(backup.take());
  expect(grown.number).toBe(first.number);
  const stretches = await site.periods();
  expect(stretches.at(-1)).toMatchObject({ fromMs: first.timeMs, toMs: grown.timeMs });
});

test("no time is listed for a shard that lived only between two recovery points", async () => {
  const site = await Site.of(1);
  const { shards } = site.fleet.machines[0]!.server!.cluster.node;
  const first = await site.backUp();
  await site.beginResharding(2);
  await site.until(() => shards.size === 2);
  const dividedMs = site.nowMs;
  await site.beginResharding(1);
  await site.until(() => shards.size === 1);
  const second = await site.backUp();
  const stretches = await site.periods();
  expect(stretches).toMatchObject([{ toMs: first.timeMs }, { fromMs: second.timeMs }]);
  await expect(site.restored(dividedMs)).rejects.toMatchObject({ code: "NO_MOMENT" });
});

test("value files are kept while a reader holds them, and removed after it closes", async () => {
  const site = await Site.of(1, ON_DISK);
  await site.fill(0, 100, "a");
  await site.send("SAVE");
  const reader = site.clientAt(site.fleet.machines[0]!);
  await site.run(reader.call("KV.BACKUP", "BEGIN", "test"));
  await site.run(reader.call("KV.BACKUP", "HOLD", "1"));
  const { disk } = site.fleet.machines[0]!.host.process!;
  const [oldest] = await site.run(disk.list("/data/values/shard-1"));
  const rewrite = async (): Promise<string[]> => {
    await site.fill(0, 100, "b");
    await site.advance(3_000);
    for (let times = 0; times < 2; times++) await site.send("SAVE");
    return site.run(disk.list("/data/values/shard-1"));
  };
  expect(await rewrite()).toContain(oldest);
  const head = await site.run(reader.call("KV.BACKUP", "READ", "1", "0", "0", "6"));
  expect(plain(head)).toBe("KVSNAP");
  reader.close();
  expect(await rewrite()).not.toContain(oldest);
});

describe.each<[string, BackupCipher | null]>([
  ["unencrypted", null],
  ["encrypted", KEY],
])("an %s backup directory", (_name, cipher) => {
  test("rejects and names each modified, truncated, missing or swapped file", async () => {
    const site = await Site.of(1, ON_DISK);
    site.shelf = new DirectoryStore(site.shelf.disk, "/backup", cipher);
    await site.fill(0, 30, "a");
    await site.send("SAVE");
    const first = await site.backUp();
    await site.send("SET", "late", "1");
    const second = await site.backUp();
    const files = [first, second].flatMap(filesOf).map(({ name }) => name);
    const names = [...files, recoveryPointFileName(1)];
    expect(new Set(names.map((name) => name.split(".")[1]))).toEqual(
      new Set(["snap", "values", "entries", "json"]),
    );
    const { disk, clock, scheduler, random } = site.process;
    const on = { disk, clock, scheduler, random, cacheBytes: 1 };
    const wish = { directory: "/to", atMs: null, nodes: 3, shiftsExpiries: false };
    for (const [at, name] of names.entries()) {
      const bytes = await site.read(name);
      expect(bytes.includes("aaaaaaaa") && cipher !== null).toBe(false);
      const other = await site.read(
        name.endsWith("json") ? recoveryPointFileName(2) : files[(at + 1) % files.length]!,
      );
      const changed = bytes.map((byte, place) => (place === bytes.length >> 1 ? byte ^ 4 : byte));
      // Without the first recovery point's file, the directory looks as `--keep` might leave it.
      const missing = name.endsWith("json") ? [] : [null];
      for (const wrong of [changed, bytes.subarray(0, -5), other, ...missing]) {
        await site.write(name, wrong);
        const directory = await site.openDirectory();
        const error = { code: "BACKUP_DAMAGED", facts: { file: `/backup/${name}` } };
        await expect(site.run(restore(on, directory, wish))).rejects.toMatchObject(error);
        expect(await site.run(disk.list("/to"))).toEqual([]);
        expect((await site.run(checkBackup(directory))).damage).toMatchObject([error]);
      }
      await site.write(name, bytes);
    }
    expect(await site.queryRestored(null, "GET", "late")).toBe("1");
  });

  test("does not base a recovery point on a truncated file", async () => {
    const site = await Site.of(1, ON_DISK);
    site.shelf = new DirectoryStore(site.shelf.disk, "/backup", cipher);
    await site.fill(0, 30, "a");
    await site.send("SAVE");
    const { name } = filesOf(await site.backUp()).find((file) => file.name.endsWith(".values"))!;
    expect((await site.backUp()).shards[0]!.base).toBeNull();
    await site.write(name, (await site.read(name)).subarray(0, -1));
    await site.backUp();
    expect(await site.queryRestored(null, "STRLEN", "k29")).toBe("1024");
  });

  test("is rejected with the wrong key, or if a later release wrote it", async () => {
    const site = await Site.of(1);
    site.shelf = new DirectoryStore(site.shelf.disk, "/backup", cipher);
    await site.backUp();
    for (const other of [cipher === null ? KEY : null, cipherOf(Buffer.alloc(32, 2))]) {
      site.shelf = new DirectoryStore(site.shelf.disk, "/backup", other);
      await expect(site.openDirectory()).rejects.toMatchObject({ code: "BACKUP_KEY" });
      await expect(site.backUp()).rejects.toMatchObject({ code: "BACKUP_KEY" });
    }
    const label = String(await site.read(LABEL_FILE));
    await site.write(LABEL_FILE, Buffer.from(label.replace('"format": 1', '"format": 2')));
    await expect(site.openDirectory()).rejects.toMatchObject({ code: "BACKUP_NEWER" });
  });
});

test("a base snapshot that was fetched is not fetched again when its node fails", async () => {
  const site = await Site.of(3, { segmentBytes: 1024 * 1024 });
  await site.fill(0, 100, "a");
  await site.beginResharding(2);
  await site.advance(5_000);
  for (const machine of site.fleet.machines) await site.sendTo(machine, "SAVE");
  changeLimits({ backupChunkBytes: 1024 });
  const backup = await site.open();
  const taking = backup.take();
  const { storage } = site.process.host;
  await site.until(() =>
    storage.names.list("/backup/shard-2").some((name) => name.endsWith(".snap")),
  );
  const fetched = storage.names.list("/backup/shard-1").find((name) => name.endsWith(".snap"));
  const file = storage.names.find(`/backup/shard-1/${fetched}`);
  const { size } = file;
  for (const machine of site.fleet.machines) machine.kill();
  for (const machine of site.fleet.machines) machine.start();
  let isAnew = false;
  const ended = Promise.allSettled([taking]);
  let isOver = false;
  void ended.then(() => (isOver = true));
  await site.until(() => (isAnew ||= file.size < size) || isOver);
  expect(isAnew).toBe(false);
  await taking;
  expect(await site.queryRestored(null, "DBSIZE")).toBe("100");
});

test("retention continues while the cluster's timestamps are ahead", async () => {
  changeLimits({ backupBaseMsMax: 1 });
  const site = await Site.of(1);
  const { host } = site.fleet.leader!;
  host.stepWall(HOUR_MS);
  await site.send("SET", "a", "1");
  host.stepWall(0);
  for (let count = 0; count < 4; count++) {
    await site.backUp();
    await site.advance(2_000);
  }
  const { directory } = await site.open();
  expect(await site.run(removeExpired(directory, 3_000, site.nowMs))).toBe(2);
});

test("a check concurrent with `--keep` does not report removed files as corrupt", async () => {
  changeLimits({ backupBaseMsMax: 1 });
  const site = await Site.of(1);
  for (let count = 0; count < 3; count++) await site.backUp();
  const [reader, backup] = [await site.openDirectory(), await site.open()];
  await site.run(reader.recoveryPoint(1));
  expect(await site.run(removeExpired(backup.directory, 0, site.nowMs))).toBe(2);
  expect((await site.run(checkBackup(reader))).damage).toEqual([]);
});

test("a full backup target is reported, and keeps its earlier recovery points", async () => {
  const site = await Site.of(1);
  await site.send("SET", "a", "1");
  await site.backUp();
  await site.fill(0, 200, "a");
  const { storage } = site.process.host;
  storage.limitBytes = storage.usedBytes + 50_000;
  await expect(site.backUp()).rejects.toMatchObject({ code: "NO_ROOM" });
  expect(await site.run(site.shelf.disk.list("/backup/shard-1"))).toEqual(["00000001.entries"]);
  expect(await site.queryRestored(null, "DBSIZE")).toBe("1");
});

test("a second concurrent backup to the same directory is rejected", async () => {
  const site = await Site.of(1);
  await site.open(true);
  await expect(site.open()).rejects.toMatchObject({ code: "BACKUP_BUSY" });
});
