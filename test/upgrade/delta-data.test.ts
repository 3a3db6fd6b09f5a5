// Delta snapshots and the other formats of feature levels 13 and 14 survive an upgrade, in data
// directories and in backups. These tests read the archives in this directory.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { NodeDisk } from "../../src/platform/system/node-disk.ts";
import { DeltaFile } from "../../src/replica/snapshots/delta-file.ts";
import { isDelta } from "../../src/replica/snapshots/snapshot-file.ts";
import { runOk } from "../backup/helpers.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { RELEASE_TABLE } from "../support/releases.ts";
import { save } from "../support/save.ts";
import { describeAll } from "./all-data.ts";
import { recorded, unpack } from "./archives.ts";
import { DELTA_SHARDS, DELTAS_LEVEL, describeMarkers } from "./delta-data.ts";

const lab = new Lab();
afterAll(() => lab.close());

function filesIn(directory: string, suffix: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(suffix))
    .map((name) => join(directory, name));
}

/** Returns the full snapshot that a delta and its base produce. */
async function expand(path: string): Promise<Buffer> {
  const disk = new NodeDisk();
  const file = await DeltaFile.open(disk, await disk.open(path, { mode: "read" }));
  const bytes = Buffer.alloc(await file.size());
  await file.read(bytes, 0, bytes.length, 0);
  await file.close();
  return bytes;
}

describe.each(RELEASE_TABLE.filter(({ level }) => level >= DELTAS_LEVEL))(
  "delta snapshots of release $version",
  ({ commit }) => {
    const name = `${commit}-delta`;
    const expected = recorded(`data-${name}`);

    test("are in the data directory, and its backup has their full form", async () => {
      const data = unpack(lab, `data-${name}`);
      const deltas = filesIn(data, ".snap");
      const bases = filesIn(data, ".base");
      const copies = filesIn(unpack(lab, `backup-${name}`), ".snap").map((at) => readFileSync(at));
      expect([deltas.length, bases.length]).toEqual([DELTA_SHARDS, DELTA_SHARDS]);
      for (const path of deltas) {
        expect(isDelta(readFileSync(path))).toBe(true);
        const full = await expand(path);
        expect(bases.some((base) => full.equals(readFileSync(base)))).toBe(false);
        expect(copies.some((copy) => copy.equals(full))).toBe(true);
      }
    });

    test("open unchanged, with the change feed, and survive a snapshot by this build", async () => {
      const data = unpack(lab, `data-${name}`);
      const markers = recorded(`features-${name}`);
      expect(markers).toContainEqual(expect.stringContaining(" commit "));
      await runOk(lab, "check", data);
      const server = await KvorumServer.start(lab, { data });
      expect(await server.with(describeAll)).toEqual(expected);
      expect(await server.with(describeMarkers)).toEqual(markers);
      await server.with(save);
      await server.kill();
      await server.restart();
      expect(await server.with(describeAll)).toEqual(expected);
      await server.kill();
    });

    test("are restored from its backup", async () => {
      const [backup, data] = [unpack(lab, `backup-${name}`), lab.freshDirectory("restored")];
      await runOk(lab, "backup", backup, "--check");
      await runOk(lab, "restore", backup, "--to", data);
      const server = await KvorumServer.start(lab, { data });
      expect(await server.with(describeAll)).toEqual(expected);
      await server.kill();
    });
  },
);
