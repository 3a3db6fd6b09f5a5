// Tests the format of the identity file, and the choice of the storage engine.
import { execFileSync } from "node:child_process";
import { Buffer } from "node:buffer";
import { basename, dirname, join } from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import { MemoryDisk } from "../../platform/system/memory-disk.ts";
import {
  chooseEngine,
  type Identity,
  IDENTITY_FILE,
  loadStoredIdentity,
  saveIdentity,
} from "./identity.ts";
import { readWholeFile, replaceFile } from "./small-file.ts";

const DIRECTORY = "/data";
const OLD_DATA = join(import.meta.dirname, "../../../test/upgrade/data-5e2c590.tar.gz");
const IDENTITY: Identity = {
  clusterId: "4023a8502ef545ec02be369e8e80f494",
  nodeId: 1,
  hashSeed: [3145231202, 4169249347],
  firstVoters: [1],
};

let disk: MemoryDisk;

beforeEach(async () => {
  disk = new MemoryDisk();
  await disk.makeDirectory(DIRECTORY);
});

async function text(): Promise<string> {
  return Buffer.from((await readWholeFile(disk, DIRECTORY, IDENTITY_FILE))!).toString();
}

async function write(changed: string): Promise<void> {
  await replaceFile(disk, DIRECTORY, IDENTITY_FILE, Buffer.from(changed));
}

test("writes the same bytes as the first release for the memory engine", async () => {
  const old = execFileSync("tar", ["-xzOf", basename(OLD_DATA), `./${IDENTITY_FILE}`], {
    // GNU tar would take a drive letter for the name of a host.
    cwd: dirname(OLD_DATA),
    encoding: "utf8",
  });
  await saveIdentity(disk, DIRECTORY, IDENTITY, "memory");
  expect(await text()).toBe(old);
  expect(await loadStoredIdentity(disk, DIRECTORY)).toEqual({
    identity: IDENTITY,
    engine: "memory",
    hasCompressed: false,
  });
});

test("writes a format that earlier releases reject for the disk engine", async () => {
  await saveIdentity(disk, DIRECTORY, IDENTITY, "disk");
  expect(JSON.parse(await text())).toMatchObject({ format: 2, engine: "disk" });
  expect(await loadStoredIdentity(disk, DIRECTORY)).toEqual({
    identity: IDENTITY,
    engine: "disk",
    hasCompressed: false,
  });
});

test.each([
  { what: "a changed engine", from: '"engine": "disk"', to: '"engine": "dusk"' },
  { what: "a changed format", from: '"format": 2', to: '"format": 1' },
  { what: "a later format", from: '"format": 2', to: '"format": 4' },
  { what: "no engine", from: ',\n  "engine": "disk"', to: "" },
])("rejects a file with $what", async ({ from, to }) => {
  await saveIdentity(disk, DIRECTORY, IDENTITY, "disk");
  const whole = await text();
  expect(whole).toContain(from);
  await write(whole.replace(from, to));
  await expect(loadStoredIdentity(disk, DIRECTORY)).rejects.toMatchObject({
    code: "IDENTITY_CORRUPT",
  });
});

describe("chooseEngine", () => {
  test.each([
    { found: null, asked: null, chosen: "memory" },
    { found: null, asked: "disk", chosen: "disk" },
    { found: "disk", asked: null, chosen: "disk" },
    { found: "disk", asked: "disk", chosen: "disk" },
    { found: "memory", asked: null, chosen: "memory" },
  ] as const)(
    "chooses the engine for data: $found, requested: $asked",
    ({ found, asked, chosen }) => {
      expect(chooseEngine(DIRECTORY, found, asked)).toBe(chosen);
    },
  );

  test.each([
    { found: "disk", asked: "memory" },
    { found: "memory", asked: "disk" },
  ] as const)("explains how to convert for data: $found, requested: $asked", ({ found, asked }) => {
    expect(() => chooseEngine(DIRECTORY, found, asked)).toThrow(
      `kvorum convert /data --engine ${asked}`,
    );
  });
});
