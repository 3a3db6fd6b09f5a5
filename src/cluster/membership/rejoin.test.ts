// Tests when the data of a removed node is moved aside.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { NodeDisk } from "../../platform/system/node-disk.ts";
import { type Identity, saveIdentity } from "../data-dir/identity.ts";
import { writeRemovalMarker, moveRemovedDataAside } from "./rejoin.ts";

function identityOf(nodeId: number): Identity {
  return { clusterId: "c", nodeId, hashSeed: [1, 2], firstVoters: [1] };
}

test("moves only the data of the node in the marker, and keeps only the latest", async () => {
  const directory = mkdtempSync(join(tmpdir(), "kvorum-test-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const disk = new NodeDisk();
  const shards = join(directory, "snapshots");
  for (const id of [4, 7]) {
    await saveIdentity(disk, directory, identityOf(id));
    mkdirSync(join(shards, `shard-${id}`), { recursive: true });
    writeFileSync(join(shards, `shard-${id}`, "1.snap"), "");
    expect(await moveRemovedDataAside(disk, directory)).toBe(false);
    await writeRemovalMarker(disk, directory, identityOf(id + 1));
    expect(await moveRemovedDataAside(disk, directory)).toBe(false);
    expect(existsSync(shards)).toBe(true);
    await writeRemovalMarker(disk, directory, identityOf(id));
    expect(await moveRemovedDataAside(disk, directory)).toBe(true);
    expect(readdirSync(directory).filter((name) => name !== "HOLDER")).toEqual(["removed"]);
    expect(readdirSync(join(directory, "removed", "snapshots"))).toEqual([`shard-${id}`]);
  }
});
