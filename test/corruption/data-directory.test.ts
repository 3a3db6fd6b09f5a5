// Corrupts each part of a killed node's data directory in turn. The node must fail with a specific
// error, truncate a torn tail, or repair the file. See docs/internals/corruption.md.
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { crc32 } from "../../src/base/checksum.ts";
import { ColdNode } from "../../src/cluster/testing/cold-node.ts";
import { Lab } from "../support/lab.ts";
import { KilledNode, erase, fingerprint, flip, LAST_KEY } from "./killed-node.ts";
import type { MappedFrame } from "./log-map.ts";
import { repeats } from "../support/scale.ts";

let lab: Lab;
let node: KilledNode;

beforeAll(async () => {
  lab = new Lab();
  node = await KilledNode.create(lab);
});

afterAll(async () => {
  await lab.close();
});

/** Returns the path of the frame's segment in a copy of the data directory. */
function inCopy(frame: MappedFrame, data: string): string {
  return join(data, "log", basename(frame.path));
}

/** Returns the first frame that contains this text. */
function frameWith(text: string): MappedFrame {
  const found = node.log.frames.find((frame) => frame.text.includes(text));
  if (found === undefined) throw new Error(`no frame holds ${text}`);
  return found;
}

/** What a test observes when a node refuses to start. */
interface StartFailure {
  readonly code: number | null;
  /** The expected strings that are missing from the output. */
  readonly missingText: readonly string[];
  /** Whether an existing file was changed. New files are ignored. */
  readonly changed: boolean;
}

const CLEAN_FAILURE: StartFailure = { code: 1, missingText: [], changed: false };

async function startFailure(
  data: string,
  words: readonly string[],
  only = "",
): Promise<StartFailure> {
  const before = fingerprint(data);
  const { ending, output } = await node.startRejected(data);
  const after = fingerprint(data);
  const watched = Object.keys(before).filter((path) => path.startsWith(only));
  return {
    code: ending.code,
    missingText: words.filter((word) => !output.includes(word)),
    changed: watched.some((path) => before[path] !== after[path]),
  };
}

test("an intact directory starts with all data and passes kvorum check", async () => {
  const data = node.copy();
  expect(node.check(data)).toMatchObject({ code: 0 });
  const { missing } = await node.startAccepted(data);
  expect(missing).toEqual([]);
});

describe("kvorum check reports corruption", () => {
  test.each([
    {
      name: "in a frame",
      code: "WAL_CORRUPT",
      damage: (data: string) => {
        const frame = frameWith("value-30");
        flip(inCopy(frame, data), frame.offset + 70);
        return [basename(frame.path), `offset ${frame.offset}`];
      },
    },
    {
      name: "in a snapshot",
      code: "SNAPSHOT_CORRUPT",
      damage: (data: string) => {
        flip(join(data, node.snapshot), 30);
        return [basename(node.snapshot), "offset 8"];
      },
    },
    {
      name: "in the identity file",
      code: "IDENTITY_CORRUPT",
      damage: (data: string) => {
        flip(join(data, "kvorum.json"), 70);
        return ["kvorum.json"];
      },
    },
  ])("$name: exits with 1, reports the location and changes nothing", ({ code, damage }) => {
    const data = node.copy();
    const words = damage(data);
    const before = fingerprint(data);
    const checked = node.check(data);
    expect(checked.code).toBe(1);
    for (const word of [code, ...words]) expect(checked.output).toContain(word);
    expect(fingerprint(data)).toEqual(before);
  });
});

test("kvorum check verifies values that are only on disk", async () => {
  const cold = new ColdNode();
  await cold.start();
  await cold.fill(20);
  await cold.save();
  await cold.kill();
  const directory = lab.freshDirectory("cold");
  for (const [path, bytes] of cold.files) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), bytes);
  }
  const data = join(directory, "data");
  const sound = node.check(data);
  expect(sound).toMatchObject({ code: 0, output: expect.stringContaining("\nok\n") });
  expect(sound.output).toMatch(/values on disk: 20, 5\.\d KiB in 5\.\d KiB of files/);
  flip(join(directory, cold.file(".values")), 50);
  const corrupt = node.check(data);
  expect(corrupt.code).toBe(1);
  expect(corrupt.output).toMatch(/DAMAGED VALUE_CORRUPT: .*\.values at offset 0: key "key:/);
});

describe("corruption in a frame that is followed by intact frames", () => {
  const FIELDS = [
    { name: "checksum", at: 0 },
    { name: "magic", at: 4 },
    { name: "version", at: 8 },
    ...repeats(
      { name: "flags", at: 9 },
      { name: "salt", at: 12 },
      { name: "sequence", at: 16 },
      { name: "durable sequence", at: 24 },
      { name: "oldest segment", at: 32 },
      { name: "segment", at: 40 },
      { name: "length", at: 48 },
    ),
    { name: "high byte of the length", at: 51 },
    ...repeats({ name: "record count", at: 52 }, { name: "kind of a record", at: 64 }),
    { name: "term of a record", at: 80 },
  ];

  test.each(FIELDS)("$name: startup fails with file and offset", async ({ at }) => {
    const frame = frameWith("value-30");
    expect(await frameFailure(frame, (path) => flip(path, frame.offset + at, 0x40))).toEqual(
      CLEAN_FAILURE,
    );
  });

  test("entry data: startup fails with file and offset", async () => {
    const frame = frameWith("value-30");
    const at = frame.offset + frame.text.indexOf("value-30");
    expect(await frameFailure(frame, (path) => flip(path, at))).toEqual(CLEAN_FAILURE);
  });

  test("the middle of a multi-frame value: startup fails with file and offset", async () => {
    const frame = node.log.frames.find(({ payloadBytes }) => payloadBytes > 1_000_000)!;
    expect(await frameFailure(frame, (path) => flip(path, frame.offset + 1_000_000))).toEqual(
      CLEAN_FAILURE,
    );
  });

  test("the first frame, with the hard state: startup fails with file and offset", async () => {
    const frame = node.log.frames.find(({ payloadBytes }) => payloadBytes > 0)!;
    expect(await frameFailure(frame, (path) => flip(path, frame.offset + 64 + 16))).toEqual(
      CLEAN_FAILURE,
    );
  });

  test("a zeroed frame: startup fails with file and offset", async () => {
    const frame = frameWith("value-30");
    expect(await frameFailure(frame, (path) => erase(path, frame.offset, frame.diskBytes))).toEqual(
      CLEAN_FAILURE,
    );
  });

  /** Starts a node on a corrupted copy. The error must give the frame's file and offset. */
  async function frameFailure(
    frame: MappedFrame,
    damage: (path: string) => void,
  ): Promise<StartFailure> {
    const data = node.copy();
    damage(inCopy(frame, data));
    return startFailure(data, ["WAL_CORRUPT", basename(frame.path), `offset ${frame.offset}`]);
  }
});

describe("the tail of the WAL", () => {
  test("a missing seal loses nothing", async () => {
    const data = node.copy();
    const seal = node.log.frames.at(-1)!;
    expect(seal.isSeal).toBe(true);
    erase(inCopy(seal, data), seal.offset, seal.diskBytes);
    expect((await node.startAccepted(data)).missing).toEqual([]);
  });

  test("a corrupt seal loses nothing, and its truncation is logged", async () => {
    const data = node.copy();
    const seal = node.log.frames.at(-1)!;
    flip(inCopy(seal, data), seal.offset + 16);
    const { missing, output } = await node.startAccepted(data);
    expect(missing).toEqual([]);
    expect(output).toContain('"unsealed":false');
  });

  test("a corrupt, sealed last write fails startup with file and offset", async () => {
    const data = node.copy();
    const frame = frameWith(LAST_KEY);
    flip(inCopy(frame, data), frame.offset + frame.text.indexOf(LAST_KEY));
    const words = ["WAL_CORRUPT", basename(frame.path), `offset ${frame.offset}`];
    expect(await startFailure(data, words)).toEqual(CLEAN_FAILURE);
  });

  test.each([
    { name: "the last write is torn in the middle", keptBytes: 100 },
    { name: "only the header of the last write exists", keptBytes: 64 },
    { name: "the last write is missing completely", keptBytes: 0 },
  ])("$name and there is no seal: only that write is lost", async ({ keptBytes }) => {
    const data = node.copy();
    const frame = frameWith(LAST_KEY);
    eraseFrom(data, frame, keptBytes);
    const { missing, output } = await node.startAccepted(data);
    expect(missing).toEqual([LAST_KEY]);
    // If nothing was written, there is nothing to truncate.
    const isCut = output.includes(`"cutOffset":${frame.offset}`);
    expect([isCut, output.includes('"unsealed":true')]).toEqual([keptBytes > 0, keptBytes > 0]);
  });

  test("the next start after a truncation reports nothing", async () => {
    const data = node.copy();
    eraseFrom(data, frameWith(LAST_KEY), 100);
    await node.startAccepted(data);
    const { missing, output } = await node.startAccepted(data);
    expect(missing).toEqual([LAST_KEY]);
    expect(output).not.toContain("unsealed");
  });

  function eraseFrom(data: string, frame: MappedFrame, keptBytes: number): void {
    for (const later of node.log.frames) {
      if (later.sequence < frame.sequence) continue;
      const kept = later === frame ? keptBytes : 0;
      erase(inCopy(later, data), later.offset + kept, later.diskBytes - kept);
    }
  }
});

describe("WAL files", () => {
  test("a corrupt first sector of a segment is reported as a missing segment", async () => {
    const data = node.copy();
    flip(join(data, "log", basename(node.log.segments[0]!)), 12);
    expect(await startFailure(data, ["WAL_CORRUPT", "a segment is missing"])).toEqual(
      CLEAN_FAILURE,
    );
  });

  test("a truncated segment fails startup with the file name", async () => {
    const data = node.copy();
    const path = node.log.segments[0]!;
    truncateSync(join(data, "log", basename(path)), frameWith("value-30").offset);
    expect(await startFailure(data, ["WAL_CORRUPT", basename(path)])).toEqual(CLEAN_FAILURE);
  });

  test("a missing WAL fails startup, and no empty WAL is created", async () => {
    const data = node.copy();
    rmSync(join(data, "log"), { recursive: true });
    for (let attempt = 0; attempt < 2; attempt++) {
      expect(await startFailure(data, ["LOG_LOST", "log"])).toEqual(CLEAN_FAILURE);
    }
  });

  test("a missing WAL is detected from the snapshots if run.json is missing too", async () => {
    const data = node.copy();
    for (const name of ["log", "run.json"]) rmSync(join(data, name), { recursive: true });
    expect(await startFailure(data, ["LOG_LOST", "log"])).toEqual(CLEAN_FAILURE);
  });

  test("a later format version fails startup with WAL_VERSION", async () => {
    const data = node.copy();
    const path = join(data, "log", basename(node.log.segments[0]!));
    const bytes = readFileSync(path);
    bytes.writeUInt16LE(2, 8);
    bytes.writeUInt32LE(crc32(bytes, 4, 508), 0);
    writeFileSync(path, bytes);
    expect(await startFailure(data, ["WAL_VERSION", basename(path)])).toEqual(CLEAN_FAILURE);
  });

  test("unrelated files in the WAL directory are ignored", async () => {
    const data = node.copy();
    writeFileSync(join(data, "log", "notes.txt"), "not a log");
    writeFileSync(join(data, "log", "wal-99999999.log"), "");
    expect((await node.startAccepted(data)).missing).toEqual([]);
  });
});

describe("a corrupt snapshot", () => {
  const sizeOf = (): number => statSync(join(node.data, node.snapshot)).size;

  test.each([
    { name: "magic", at: () => 0 },
    { name: "version", at: () => 7 },
    ...repeats({ name: "kind of the first section", at: () => 8 }),
    { name: "length of the first section", at: () => 12 },
    ...repeats(
      { name: "checksum of the first section", at: () => 16 },
      { name: "text of the first section", at: () => 30 },
    ),
    { name: "the middle", at: () => Math.floor(sizeOf() / 2) },
    { name: "the end section", at: () => sizeOf() - 1 },
    ...repeats({ name: "checksum of the end section", at: () => sizeOf() - 10 }),
  ])("$name: startup fails with file and offset", async ({ at }) => {
    const data = node.copy();
    flip(join(data, node.snapshot), at());
    expect(await snapshotFailure(data)).toEqual(CLEAN_FAILURE);
  });

  test.each([
    ...repeats({ name: "its last byte", length: () => sizeOf() - 1 }),
    { name: "its end section", length: () => sizeOf() - 20 },
    ...repeats({ name: "its second half", length: () => Math.floor(sizeOf() / 2) }),
    { name: "any content", length: () => 0 },
  ])("without $name: startup fails with the file name", async ({ length }) => {
    const data = node.copy();
    truncateSync(join(data, node.snapshot), length());
    expect(await snapshotFailure(data)).toEqual(CLEAN_FAILURE);
  });

  test("with trailing bytes: startup fails with the file name", async () => {
    const data = node.copy();
    appendFileSync(join(data, node.snapshot), "more");
    expect(await snapshotFailure(data)).toEqual(CLEAN_FAILURE);
  });

  test("missing: startup fails with the directory name", async () => {
    const data = node.copy();
    rmSync(join(data, node.snapshot));
    expect(await startFailure(data, ["SNAPSHOT_MISSING", "shard-1"], "snapshots")).toEqual(
      CLEAN_FAILURE,
    );
  });

  test("an unfinished temporary snapshot is removed", async () => {
    const data = node.copy();
    const unfinished = join(data, `${node.snapshot}.tmp`);
    writeFileSync(unfinished, "KVSNAP");
    expect((await node.startAccepted(data)).missing).toEqual([]);
    expect(existsSync(unfinished)).toBe(false);
  });

  /**
   * Checks only the snapshots for changes, because the node has opened the WAL and written a frame.
   */
  function snapshotFailure(data: string): Promise<StartFailure> {
    return startFailure(data, ["SNAPSHOT_CORRUPT", basename(node.snapshot), "offset"], "snapshots");
  }
});

describe("the identity file and the member list", () => {
  const path = (data: string): string => join(data, "kvorum.json");

  test.each([
    { name: "a changed letter", damage: (file: string) => flip(file, 70) },
    ...repeats(
      { name: "a changed checksum", damage: (file: string) => flip(file, 35) },
      { name: "a changed brace", damage: (file: string) => flip(file, 0) },
    ),
    { name: "a missing second half", damage: (file: string) => truncateSync(file, 100) },
    { name: "an empty file", damage: (file: string) => truncateSync(file, 0) },
    { name: "hand-written contents", damage: (file: string) => writeFileSync(file, "{}\n") },
  ])("$name: startup fails with the file name", async ({ damage }) => {
    const data = node.copy();
    damage(path(data));
    expect(await startFailure(data, ["IDENTITY_CORRUPT", "kvorum.json"])).toEqual(CLEAN_FAILURE);
  });

  test("a missing identity file fails startup, and existing data is not overwritten", async () => {
    const data = node.copy();
    rmSync(path(data));
    const before = fingerprint(data);
    const { ending, output } = await node.startRejected(data);
    expect(ending.code).toBe(1);
    expect(output).toContain("kvorum.json");
    expect(fingerprint(data)).toMatchObject(before);
  });

  test.each([
    { name: "corrupt", damage: (file: string) => writeFileSync(file, "{]") },
    { name: "empty", damage: (file: string) => truncateSync(file, 0) },
    { name: "missing", damage: (file: string) => rmSync(file) },
  ])("a member list that is $name is recreated, and nothing is lost", async ({ damage }) => {
    const data = node.copy();
    damage(join(data, "addresses.json"));
    expect((await node.startAccepted(data)).missing).toEqual([]);
  });
});
