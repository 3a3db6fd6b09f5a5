// The conformance test suite that runs against every implementation of `Disk`.
import { Buffer } from "node:buffer";
import { describe, expect, test } from "vitest";
import { makeDirectories } from "../disk-file.ts";
import type { Disk, DiskFile } from "../disk.ts";

/** A `Disk` implementation, newly created for each test. */
export interface DiskUnderTest {
  readonly disk: Disk;
  /** An existing empty directory. */
  readonly directory: string;
  /** Awaits a promise. For a simulated disk, this also runs the simulation. */
  readonly settle: <T>(promise: Promise<T>) => Promise<T>;
}

/** Registers the tests of the `Disk` contract for one implementation. */
export function describeDisk(name: string, make: () => Promise<DiskUnderTest>): void {
  describe(`${name} as a Disk`, () => {
    describeFiles(make);
    describeDirectories(make);
  });
}

function describeFiles(make: () => Promise<DiskUnderTest>): void {
  test.each([{ dsync: true }, { dsync: false }])(
    "reads back what was written, dsync: $dsync",
    async ({ dsync }) => {
      const { disk, directory, settle } = await make();
      const file = await settle(disk.open(`${directory}/a`, { mode: "create", dsync }));
      const source = Buffer.from("--hello--");
      expect(await settle(write(file, source, 2, 5, 10))).toBe(5);
      await settle(sync(file));
      expect(await settle(file.size())).toBe(15);
      const target = Buffer.alloc(20, 0xff);
      expect(await settle(file.read(target, 1, 19, 8))).toBe(7);
      expect(target.subarray(0, 9).toString("latin1")).toBe("\xff\0\0hello\xff");
      expect(file.readNow(target, 0, 20, 10)).toBe(5);
      expect(target.subarray(0, 5).toString("latin1")).toBe("hello");
      await settle(file.close());
    },
  );

  test("reads no bytes at or past the end of a file", async () => {
    const { disk, directory, settle } = await make();
    const file = await settle(disk.open(`${directory}/a`, { mode: "create" }));
    await settle(write(file, Buffer.from("abc"), 0, 3, 0));
    expect(await settle(file.read(Buffer.alloc(4), 0, 4, 3))).toBe(0);
    expect(await settle(file.read(Buffer.alloc(4), 0, 4, 300))).toBe(0);
    expect(file.readNow(Buffer.alloc(4), 0, 4, 300)).toBe(0);
    await settle(file.close());
  });

  test("truncates a file, and fills it with zeros when it grows again", async () => {
    const { disk, directory, settle } = await make();
    const file = await settle(disk.open(`${directory}/a`, { mode: "create" }));
    await settle(write(file, Buffer.from("abcdef"), 0, 6, 0));
    await settle(file.truncate(2));
    expect(await settle(file.size())).toBe(2);
    await settle(file.truncate(4));
    const target = Buffer.alloc(8);
    expect(await settle(file.read(target, 0, 8, 0))).toBe(4);
    expect(target.subarray(0, 4).toString("latin1")).toBe("ab\0\0");
    await settle(file.close());
  });

  test("never calls a write's callback synchronously", async () => {
    const { disk, directory, settle } = await make();
    const file = await settle(disk.open(`${directory}/a`, { mode: "create" }));
    let returned = false;
    const inTurn = new Promise<boolean>((resolve) => {
      file.write(Buffer.from("x"), 0, 1, 0, () => resolve(returned));
      returned = true;
    });
    expect(await settle(inTurn)).toBe(true);
    await settle(file.close());
  });

  test.each([
    { mode: "read" as const, exists: false, outcome: "ENOENT" },
    { mode: "write" as const, exists: false, outcome: "ENOENT" },
    { mode: "exclusive" as const, exists: true, outcome: "EEXIST" },
    { mode: "create" as const, exists: true, outcome: "4 bytes" },
    { mode: "write" as const, exists: true, outcome: "4 bytes" },
    { mode: "create" as const, exists: false, outcome: "0 bytes" },
    { mode: "exclusive" as const, exists: false, outcome: "0 bytes" },
  ])(
    "opening in mode $mode (file exists: $exists) results in $outcome",
    async ({ mode, exists, outcome }) => {
      const { disk, directory, settle } = await make();
      const path = `${directory}/a`;
      if (exists) {
        const file = await settle(disk.open(path, { mode: "create" }));
        await settle(write(file, Buffer.from("kept"), 0, 4, 0));
        await settle(file.close());
      }
      const sizeOf = async (): Promise<string> => {
        const file = await disk.open(path, { mode });
        const size = await file.size();
        await file.close();
        return `${size} bytes`;
      };
      expect(await settle(sizeOf().catch(codeOf))).toBe(outcome);
    },
  );

  test("rejects writes to a file that is open read-only", async () => {
    const { disk, directory, settle } = await make();
    await settle((await settle(disk.open(`${directory}/a`, { mode: "create" }))).close());
    const file = await settle(disk.open(`${directory}/a`, { mode: "read" }));
    await expect(settle(write(file, Buffer.from("x"), 0, 1, 0))).rejects.toMatchObject({
      code: "EBADF",
    });
    await settle(file.close());
  });
}

function describeDirectories(make: () => Promise<DiskUnderTest>): void {
  test("lists names in order, and no names for a missing directory", async () => {
    const { disk, directory, settle } = await make();
    for (const name of ["b", "a", "C", "10"]) await settle(touch(disk, `${directory}/${name}`));
    expect(await settle(disk.list(directory))).toEqual(["10", "C", "a", "b"]);
    expect(await settle(disk.list(`${directory}/nothing`))).toEqual([]);
  });

  test("creates a single directory, and succeeds if it already exists", async () => {
    const { disk, directory, settle } = await make();
    const early = settle(disk.makeDirectory(`${directory}/x/y`));
    await expect(early).rejects.toMatchObject({ code: "ENOENT" });
    await settle(disk.makeDirectory(`${directory}/x`));
    await settle(disk.makeDirectory(`${directory}/x`));
  });

  test("creates directories with their parents", async () => {
    const { disk, directory, settle } = await make();
    await settle(makeDirectories(disk, `${directory}/x/y/z`));
    await settle(makeDirectories(disk, `${directory}/x/y`));
    await settle(touch(disk, `${directory}/x/y/z/file`));
    expect(await settle(disk.list(`${directory}/x/y/z`))).toEqual(["file"]);
    expect(await settle(disk.list(`${directory}/x`))).toEqual(["y"]);
    await settle(disk.syncDirectory(`${directory}/x`));
  });

  test("rename replaces the target and keeps the contents", async () => {
    const { disk, directory, settle } = await make();
    const file = await settle(disk.open(`${directory}/a`, { mode: "create" }));
    await settle(write(file, Buffer.from("abc"), 0, 3, 0));
    await settle(touch(disk, `${directory}/b`));
    await settle(disk.rename(`${directory}/a`, `${directory}/b`));
    expect(await settle(disk.list(directory))).toEqual(["b"]);
    // The open handle still refers to the renamed file.
    await settle(write(file, Buffer.from("d"), 0, 1, 3));
    const renamed = await settle(disk.open(`${directory}/b`, { mode: "read" }));
    expect(await settle(renamed.size())).toBe(4);
    await settle(renamed.close());
    await settle(file.close());
  });

  test("a hard link shares the contents, and outlives the first name", async () => {
    const { disk, directory, settle } = await make();
    const file = await settle(disk.open(`${directory}/a`, { mode: "create" }));
    await settle(disk.link(`${directory}/a`, `${directory}/b`));
    await settle(write(file, Buffer.from("abc"), 0, 3, 0));
    const identity = await settle(file.identity());
    const other = await settle(disk.open(`${directory}/c`, { mode: "create" }));
    expect(await settle(other.identity())).not.toBe(identity);
    await settle(other.close());
    await settle(file.close());
    const again = settle(disk.link(`${directory}/a`, `${directory}/b`));
    await expect(again).rejects.toMatchObject({ code: "EEXIST" });
    await settle(disk.remove(`${directory}/a`));
    const linked = await settle(disk.open(`${directory}/b`, { mode: "read" }));
    expect(await settle(linked.size())).toBe(3);
    expect(await settle(linked.identity())).toBe(identity);
    await settle(linked.close());
  });

  test("fails with ENOENT when removing or renaming a missing file", async () => {
    const { disk, directory, settle } = await make();
    await expect(settle(disk.remove(`${directory}/a`))).rejects.toMatchObject({ code: "ENOENT" });
    const renaming = settle(disk.rename(`${directory}/a`, `${directory}/b`));
    await expect(renaming).rejects.toMatchObject({ code: "ENOENT" });
    const opening = settle(disk.open(`${directory}/no/a`, { mode: "create" }));
    await expect(opening).rejects.toMatchObject({ code: "ENOENT" });
    await settle(touch(disk, `${directory}/a`));
    await settle(disk.remove(`${directory}/a`));
    expect(await settle(disk.list(directory))).toEqual([]);
  });

  test("removes a directory only if it is empty, and can create it again", async () => {
    const { disk, directory, settle } = await make();
    const inner = `${directory}/inner`;
    await settle(disk.makeDirectory(inner));
    await settle(touch(disk, `${inner}/a`));
    await expect(settle(disk.removeDirectory(inner))).rejects.toMatchObject({ code: "ENOTEMPTY" });
    await settle(disk.remove(`${inner}/a`));
    await settle(disk.removeDirectory(inner));
    expect(await settle(disk.list(directory))).toEqual([]);
    await expect(settle(disk.removeDirectory(inner))).rejects.toMatchObject({ code: "ENOENT" });
    await settle(disk.makeDirectory(inner));
    await settle(touch(disk, `${inner}/b`));
    expect(await settle(disk.list(inner))).toEqual(["b"]);
  });

  test("grants a directory lock to one holder at a time", async () => {
    const { disk, directory, settle } = await make();
    const lock = await settle(disk.lock(directory));
    await expect(settle(disk.lock(directory))).rejects.toMatchObject({ code: "EBUSY" });
    await settle(lock.release());
    const again = await settle(disk.lock(directory));
    await settle(again.release());
  });

  test("reports free space", async () => {
    const { disk, directory, settle } = await make();
    expect(await settle(disk.freeBytes(directory))).toBeGreaterThan(0);
  });
}

/** The promise form of `DiskFile.write`. */
export function write(
  file: DiskFile,
  source: Uint8Array,
  offset: number,
  length: number,
  position: number,
): Promise<number> {
  return new Promise((resolve, reject) => {
    file.write(source, offset, length, position, (error, bytes) =>
      error === null ? resolve(bytes) : reject(error),
    );
  });
}

/** The promise form of `DiskFile.sync`. */
export function sync(file: DiskFile): Promise<void> {
  return new Promise((resolve, reject) => {
    file.sync((error) => (error === null ? resolve() : reject(error)));
  });
}

function codeOf(error: unknown): unknown {
  return error instanceof Error && "code" in error ? error.code : error;
}

async function touch(disk: Disk, path: string): Promise<void> {
  await (await disk.open(path, { mode: "create" })).close();
}
