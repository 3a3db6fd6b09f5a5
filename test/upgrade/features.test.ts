// JSON, delayed entries, expiring members, locks, the change feed and backups survive an upgrade.
// These tests read the archives in this directory and need no git history.
import { afterAll, beforeEach, describe, expect, test } from "vitest";
import { resultOf, runOk } from "../backup/helpers.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { RELEASE_TABLE } from "../support/releases.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { save } from "../support/save.ts";
import { describeAll } from "./all-data.ts";
import { recorded, unpack } from "./archives.ts";
import {
  describeChanges,
  describeFeatures,
  type FeatureRecord,
  FEATURES_LEVEL,
  PARTS,
} from "./features.ts";
import { repeats } from "../support/scale.ts";

const lab = new Lab();
beforeEach(() => lab.killAll());
afterAll(() => lab.close());

const ARCHIVES = RELEASE_TABLE.filter(({ level }) => level >= FEATURES_LEVEL).flatMap(
  ({ version, commit }, at, { length }) => {
    const memory: [string, string, string] = [version, "memory", commit];
    const disk: [string, string, string] = [version, "disk", `${commit}-disk`];
    // In every tier, data-directory.test.ts opens the data of the other engine.
    const [kept, other] = at === length - 1 ? [disk, memory] : [memory, disk];
    return [kept].concat(repeats(other));
  },
);

/** Held locks are still held, and released locks get a greater fencing token than before. */
async function checkLocks(connection: RespConnection, { tokens }: FeatureRecord): Promise<void> {
  for (const part of PARTS) {
    expect((await connection.call("KV.LOCK", `${part}:held`, "ben", 1_000)).kind).toBe("null");
    expect(await connection.send("KV.UNLOCK", `${part}:held`, "ann")).toBe(":1");
    // The clock alone must not be able to produce a greater token.
    expect(tokens[part]).toBeGreaterThan(Date.now());
    const token = await connection.call("KV.LOCK", `${part}:released`, "ben", 60_000);
    expect(Number(token.text)).toBeGreaterThan(tokens[part]);
  }
}

describe.each(ARCHIVES)("release %s with the %s engine", (_version, _engine, name) => {
  const features = recorded(`features-${name}`) as FeatureRecord;

  test("delayed entries, expiring members, the change feed and locks survive", async () => {
    const server = await KvorumServer.start(lab, { data: unpack(lab, `data-${name}`) });
    expect(await server.with(describeFeatures)).toEqual(features.state);
    expect(await server.with(describeChanges)).toEqual(features.changes);
    // The state also survives a snapshot written by this build.
    await server.with(save);
    await server.kill();
    await server.restart();
    await server.with(async (connection) => {
      expect(await describeFeatures(connection)).toEqual(features.state);
      await connection.call("SET", "upgraded", "yes");
      const position = features.changes.at(-1)!.split(" ")[0]!;
      expect(await describeChanges(connection, position)).toEqual([
        expect.stringMatching(/ SET upgraded yes$/),
      ]);
      await checkLocks(connection, features);
    });
    await server.kill();
  });

  test("its backup passes the check and is restored", async () => {
    const backup = unpack(lab, `backup-${name}`);
    const data = lab.freshDirectory("restored");
    await runOk(lab, "backup", backup, "--check");
    await runOk(lab, "restore", backup, "--to", data, "--keep-locks");
    const server = await KvorumServer.start(lab, { data });
    await server.with(async (connection) => {
      expect(await describeAll(connection)).toEqual(recorded(`data-${name}`));
      expect(await describeFeatures(connection)).toEqual(features.state);
      await checkLocks(connection, features);
    });
    await server.kill();
  });

  test("by default, a restore of its backup revokes the held locks", async () => {
    const [backup, data] = [unpack(lab, `backup-${name}`), lab.freshDirectory("restored")];
    const { locks } = await resultOf(lab, "restore", backup, "--to", data);
    expect(locks.toSorted()).toEqual(PARTS.map((part) => `"${part}:held"`).toSorted());
  });
});
