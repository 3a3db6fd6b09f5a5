// Tests concurrent consumers of one node's full state: its own snapshot, joining nodes, a backup,
// and `redis-cli --rdb`. A pin keeps a state readable, and the number of pins is limited.
import { afterEach, expect, test } from "vitest";
import { Backup } from "../../src/backup/backup.ts";
import { DirectoryStore } from "../../src/backup/directory-store.ts";
import { BackupDirectory } from "../../src/backup/backup-directory.ts";
import { changeLimits, limits } from "../../src/base/limits/limits.ts";
import { RDB_END_MARK_BYTES } from "../../src/commands/rdb/rdb-file-format.ts";
import type { Connection } from "../../src/platform/network.ts";
import { RedisReplicas } from "../../src/server/features/psync/redis-replicas.ts";
import { backupConnector, startRestored } from "./backup-machines.ts";
import type { Machine } from "./machine.ts";
import { CLIENT_PORT } from "./server.ts";
import { ClusterFixture } from "./testing/cluster-fixture.ts";

const KEYS = Array.from({ length: 100 }, (_, at) => `<key ${at}>`);
/** With these settings the log is truncated early, so a joining node needs a snapshot. */
const SHORT_LOG = { segmentBytes: 64 * 1024, cachedLogBytes: 100 };

afterEach(() => changeLimits({}));

/**
 * Requests an RDB file as `redis-cli --rdb` does. Reads nothing until its connection is resumed.
 */
class FileReader {
  isEnded = false;
  connection!: Connection;
  #text = "";

  static async open(site: ClusterFixture, { name }: Machine): Promise<FileReader> {
    const reader = new FileReader();
    const connected = site.process.network.connect(name, CLIENT_PORT, 1_000, () => ({
      onData: (bytes, _view, length) => {
        reader.#text += Buffer.from(bytes.subarray(0, length)).toString("latin1");
      },
      onDrain: () => {},
      onClose: () => void (reader.isEnded = true),
    }));
    reader.connection = await site.run(connected);
    reader.connection.pause();
    reader.connection.write(Buffer.from("REPLCONF capa eof\r\nSYNC\r\n"));
    return reader;
  }

  /** The keys in the received file. Throws if the file is incomplete. */
  get keys(): string[] {
    const mark = this.#text.slice(-RDB_END_MARK_BYTES);
    const isWhole = this.#text.includes(`\n$EOF:${mark}\r\nREDIS`);
    if (!isWhole) throw new Error(`no whole file: ${this.#text.slice(0, 100)}`);
    return this.#text.match(/<key \d+>/g)!.toSorted();
  }
}

/** Makes every access to a machine's files with one of these extensions take one second. */
function slowDown({ host }: Machine, ...extensions: string[]): void {
  const paths = (path: string): boolean => extensions.some((each) => path.includes(each));
  host.storage.faults = { slowChance: 1, slowMs: { min: 1_000, max: 1_000 }, paths };
}

/** Starts one node with more data than a snapshot transfer or a socket can have in flight. */
async function start(onDisk: "none" | "all") {
  changeLimits({ transferWindowBytes: 256 * 1024, transferSlowBytes: 2 ** 40 });
  const site = await ClusterFixture.of(1, { ...SHORT_LOG, onDisk });
  const first = site.fleet.machines[0]!;
  const { system } = first.server!.cluster.node;
  const write = async (): Promise<void> => {
    for (const key of KEYS) {
      const words = Array.from({ length: 2_500 }, () => site.process.random.uint32().toString(36));
      expect(await site.sendTo(first, "SET", key, words.join(""))).toBe("OK");
    }
  };
  await write();
  await site.sendTo(first, "SAVE");
  const join = (): Machine => {
    const machine = site.fleet.add();
    machine.join = [first.name];
    // The disk engine writes an incoming snapshot to its value log.
    slowDown(machine, ".snap", ".values");
    machine.start();
    return machine;
  };
  const phases = (): string[] => system.transfers.list().map(({ phase }) => phase);
  const { links } = first.server!.resp.get(RedisReplicas);
  const syncPhases = (): string[] => [...links.values()].map(({ phase }) => phase);
  const { pins } = system.replica.keyspace.store;
  return { site, first, write, join, phases, syncPhases, pins };
}

function digestOf({ server }: Machine): unknown {
  return server!.cluster.node.system.replica.keyspace.digest();
}

test.each(["none", "all"] as const)(
  "consumers beyond the pin limit queue, joining nodes first, and none fails: %s on disk",
  async (onDisk) => {
    const { site, first, write, join, phases, syncPhases, pins } = await start(onDisk);
    const { snapshotsMax } = limits;
    const early = Array.from({ length: snapshotsMax }, join);
    await site.until(() => pins.count === snapshotsMax);
    const files = [await FileReader.open(site, first), await FileReader.open(site, first)];
    await site.advance(100);
    const late = join();
    await site.until(() => phases().includes("waits"));
    expect(syncPhases()).toEqual(["wait_bgsave", "wait_bgsave"]);

    // The node's own snapshot does not count toward the limit, and a backup needs no pin.
    slowDown(first, ".snap");
    const saved = site.clientAt(first).call("SAVE");
    await site.until(() => pins.count === snapshotsMax + 1);
    first.host.storage.faults = {};
    const { clock, scheduler, random, disk } = site.process;
    const connect = backupConnector(site.process, first.name);
    const host = { clock, scheduler, random, connect, isContinuous: false, retryTimeoutMs: 5_000 };
    const shelf = new DirectoryStore(disk, "/backup", null);
    const backup = await site.run(Backup.open(host, shelf));
    const backedUp = digestOf(first);
    await site.run(backup.take());
    expect(await site.run(saved)).toMatchObject({ text: "OK" });
    expect(phases()).toEqual([...early.map(() => "sends"), "waits"]);

    // One pin becomes free. The joining node gets it, although the RDB readers have waited longer.
    early[0]!.host.storage.faults = {};
    await site.until(() => early[0]!.server !== null && site.fleet.isCaughtUp(early[0]!));
    await site.advance(200);
    expect(syncPhases()).toEqual(["wait_bgsave", "wait_bgsave"]);
    expect(phases()).not.toContain("waits");

    await write();
    for (const { host: each } of [...early, late]) each.storage.faults = {};
    for (const { connection } of files) connection.resume();
    await site.until(() => files.every(({ isEnded }) => isEnded) && site.fleet.isConverged);
    for (const file of files) expect(file.keys).toEqual(KEYS.toSorted());
    for (const machine of site.fleet.machines) expect(digestOf(machine)).toEqual(digestOf(first));
    expect(site.lines.filter((line) => line === "sending a snapshot")).toHaveLength(5);
    await site.until(() => pins.count === 0);
    const wish = { atMs: null, shiftsExpiries: false };
    const directory = await site.run(BackupDirectory.open(shelf));
    const onEnd = ({ message }: Error): void => expect.fail(message);
    const restored = await site.run(
      startRestored(site.world.host("restored"), directory, wish, site.knobs, onEnd),
    );
    await site.until(() => restored.server !== null);
    expect(await site.sendTo(restored, "DBSIZE")).toBe(String(KEYS.length));
    expect(digestOf(restored)).toEqual(backedUp);
  },
);

test("a joining node does not wait for a slow RDB reader", async () => {
  const { site, first, join, syncPhases, pins } = await start("none");
  const file = await FileReader.open(site, first);
  await site.until(() => pins.count === 1);
  const joining = join();
  joining.host.storage.faults = {};
  await site.until(() => site.fleet.isConverged && site.lines.includes("snapshot sent"));
  expect(syncPhases()).toEqual(["send_bulk"]);
  file.connection.resume();
  await site.until(() => file.isEnded);
  expect(file.keys).toEqual(KEYS.toSorted());
});
