// Tests that corruption at each position in the write-ahead log has the outcome that
// docs/internals/corruption.md lists. Each test writes one entry per sector, changes the files
// once, and opens the log.
import * as fs from "node:fs";
import { Buffer } from "node:buffer";
import { describe, expect, test } from "vitest";
import { DbError } from "../base/errors.ts";
import { crc32 } from "../base/checksum.ts";
import { patternBytes, type OpenWal, WalHarness } from "./testing/sim-log.ts";

const SECTOR = 512;
/** Frame 1 is the open frame, frames 2 to 6 have one entry each, and frame 7 is the seal. */
const LAST_DATA_FRAME = 6;

const FRAME_FIELDS = [
  { field: "checksum", at: 0 },
  { field: "magic", at: 4 },
  { field: "version", at: 8 },
  { field: "flags", at: 9 },
  { field: "salt", at: 12 },
  { field: "sequence", at: 16 },
  { field: "durable sequence", at: 24 },
  { field: "oldest segment", at: 32 },
  { field: "segment", at: 40 },
  { field: "payload bytes", at: 48 },
  { field: "record count", at: 52 },
  { field: "record header", at: 64 + 8 },
  { field: "entry bytes", at: 64 + 32 + 50 },
];

const SEGMENT_FIELDS = [
  { field: "checksum", at: 0 },
  { field: "magic", at: 4 },
  { field: "version", at: 8 },
  { field: "salt", at: 12 },
  { field: "number", at: 16 },
  { field: "first sequence", at: 24 },
  { field: "capacity", at: 32 },
  { field: "filled bytes", at: 40 },
  { field: "previous", at: 48 },
  { field: "durable sequence", at: 56 },
  { field: "the rest of the sector", at: 300 },
];

interface Corrupt {
  readonly machine: WalHarness;
  /** The path of the active segment. */
  readonly file: string;
}

async function makeLog(sealed: boolean): Promise<Corrupt> {
  const machine = new WalHarness(1);
  const open = await machine.open();
  for (let index = 1; index < LAST_DATA_FRAME; index++) {
    open.wal.appendEntry(1, 1, index, 0, patternBytes(100, index));
    await machine.persist(open);
  }
  if (sealed) await machine.world.advance(100);
  machine.host.kill();
  const file = machine.files().find((path) => headerNumber(machine, path) === 1);
  if (file === undefined) throw new Error("the first segment is there");
  return { machine, file };
}

function headerNumber(machine: WalHarness, path: string): number {
  const bytes = machine.host.storage.contents(path);
  return bytes.length < SECTOR ? 0 : bytes.readUInt32LE(16);
}

/** Opens the WAL. Returns the entry count and the discarded tail, or the error and its position. */
async function outcome({ machine, file }: Corrupt): Promise<object> {
  let open: OpenWal;
  try {
    open = await machine.open();
  } catch (error) {
    if (!(error instanceof DbError)) throw error;
    const { offset, sequence } = error.facts;
    return { code: error.code, file: error.facts["file"] === file, offset, sequence };
  }
  const { cut } = open.report;
  const entries = open.replayed.shard(1).entries.size;
  if (cut === null) return { entries };
  const { offset, sequence, unsealed } = cut;
  return { entries, offset, sequence, unsealed };
}

const document = fs.readFileSync(
  new URL("../../docs/internals/corruption.md", import.meta.url),
  "utf8",
);

function row(text: string): string {
  expect(document).toContain(`| ${text} |`);
  return text;
}

describe("a corrupt frame", () => {
  test.each(FRAME_FIELDS)("fails recovery if valid frames follow: $field", async ({ at }) => {
    row("Any checksummed byte of a frame that is followed by a valid frame");
    const log = await makeLog(false);
    log.machine.host.storage.flipBit(log.file, 3 * SECTOR + at, 3);
    const expected = { code: "WAL_CORRUPT", file: true, offset: 3 * SECTOR, sequence: 3 };
    expect(await outcome(log)).toEqual(expected);
  });

  test.each(FRAME_FIELDS)("fails recovery if it is last but sealed: $field", async ({ at }) => {
    row("The last frame with records, if it is sealed");
    const log = await makeLog(true);
    const offset = LAST_DATA_FRAME * SECTOR;
    log.machine.host.storage.flipBit(log.file, offset + at, 3);
    const expected = { code: "WAL_CORRUPT", file: true, offset, sequence: LAST_DATA_FRAME };
    expect(await outcome(log)).toEqual(expected);
  });

  test.each(FRAME_FIELDS)("is discarded if it is last and unsealed: $field", async ({ at }) => {
    row("The last frame with records, if it is not sealed");
    const log = await makeLog(false);
    const offset = LAST_DATA_FRAME * SECTOR;
    log.machine.host.storage.flipBit(log.file, offset + at, 3);
    const cut = { offset, sequence: LAST_DATA_FRAME, unsealed: true };
    expect(await outcome(log)).toEqual({ entries: 4, ...cut });
  });

  test.each(FRAME_FIELDS.filter(({ at }) => at < 64))(
    "is discarded if it is the seal: $field",
    async ({ at }) => {
      row("The seal");
      const log = await makeLog(true);
      const offset = (LAST_DATA_FRAME + 1) * SECTOR;
      log.machine.host.storage.flipBit(log.file, offset + at, 3);
      const cut = { offset, sequence: LAST_DATA_FRAME + 1, unsealed: false };
      expect(await outcome(log)).toEqual({ entries: 5, ...cut });
    },
  );

  test("fails recovery if the frame after it is torn", async () => {
    row("A frame that is followed by a torn frame whose header is intact");
    const log = await makeLog(false);
    const offset = (LAST_DATA_FRAME - 1) * SECTOR;
    log.machine.host.storage.flipBit(log.file, offset + 100, 3);
    zero(log, offset + SECTOR + 64, SECTOR - 64);
    const expected = { code: "WAL_CORRUPT", file: true, offset, sequence: LAST_DATA_FRAME - 1 };
    expect(await outcome(log)).toEqual(expected);
  });

  test("is accepted if only its padding is corrupt", async () => {
    row("The padding between a frame's records and the end of its sector");
    const log = await makeLog(false);
    log.machine.host.storage.flipBit(log.file, 3 * SECTOR + 500, 3);
    expect(await outcome(log)).toEqual({ entries: 5 });
  });

  test("fails recovery if it reads as zeros and valid frames follow", async () => {
    row("A frame that reads as zeros and is followed by a valid frame");
    const log = await makeLog(false);
    zero(log, 3 * SECTOR, SECTOR);
    expect(await outcome(log)).toMatchObject({ code: "WAL_CORRUPT", sequence: 3 });
  });

  test("does not affect later starts once it has been discarded", async () => {
    const log = await makeLog(false);
    log.machine.host.storage.flipBit(log.file, LAST_DATA_FRAME * SECTOR + 100, 3);
    const open = await log.machine.open();
    open.wal.appendEntry(1, 1, 5, 0, Buffer.from("again"));
    await log.machine.persist(open);
    log.machine.host.kill();
    const again = await log.machine.open();
    expect(again.report.cut).toBeNull();
    expect(again.replayed.shard(1).entries.get(5)?.bytes.toString()).toBe("again");
  });
});

describe("an invalid segment header", () => {
  test.each(SEGMENT_FIELDS)("fails recovery in the newest segment: $field", async ({ at }) => {
    row("The header of the newest segment, if it has two or more frames");
    const log = await makeLog(false);
    log.machine.host.storage.flipBit(log.file, at, 3);
    expect(await outcome(log)).toMatchObject({ code: "WAL_CORRUPT", file: true, offset: 0 });
  });

  test("fails recovery if it reads as zeros", async () => {
    row("The header of the newest segment, if it has two or more frames");
    const log = await makeLog(false);
    zero(log, 0, SECTOR);
    expect(await outcome(log)).toMatchObject({ code: "WAL_CORRUPT", file: true, offset: 0 });
  });

  test("fails with WAL_VERSION if it has a later format version", async () => {
    row("A segment has a later format version");
    const log = await makeLog(false);
    const bytes = log.machine.host.storage.contents(log.file);
    bytes.writeUInt16LE(2, 8);
    bytes.writeUInt32LE(crc32(bytes, 4, SECTOR - 4), 0);
    log.machine.host.storage.putFile(log.file, bytes);
    expect(await outcome(log)).toMatchObject({ code: "WAL_VERSION" });
  });
});

describe("a truncated, missing or corrupt file", () => {
  const sectors = Array.from({ length: 8 }, (_, at) => ({ at: (at + 1) * SECTOR }));

  test.each(sectors)("fails recovery if truncated at $at bytes", async ({ at }) => {
    row("A segment file has its header, but is shorter than when it was started");
    const log = await makeLog(true);
    const bytes = log.machine.host.storage.contents(log.file);
    log.machine.host.storage.putFile(log.file, bytes.subarray(0, at));
    expect(await outcome(log)).toMatchObject({ code: "WAL_CORRUPT", file: true, offset: at });
  });

  test("is treated as missing if it is the only segment and is empty", async () => {
    row("All segments are missing");
    const log = await makeLog(true);
    log.machine.host.storage.putFile(log.file, Buffer.alloc(0));
    expect(await outcome(log)).toEqual({ entries: 0 });
  });

  test("fails recovery if the WAL ends before a frame known to be durable", async () => {
    row("The WAL ends before a frame that the node knows to be durable");
    const { machine } = await makeLog(true);
    await expect(machine.open({ lastFrame: 100 })).rejects.toMatchObject({ code: "WAL_CORRUPT" });
  });

  test("fails with LOG_LOST if only recycled files are left", async () => {
    row("All segments are missing");
    const { machine, open } = await openLongLog();
    open.wal.setFloor(1, 100);
    await machine.world.advance(1_000);
    expect(open.wal.segmentCount).toBe(1);
    machine.host.kill();
    const segments = machine.files().filter((path) => headerNumber(machine, path) !== 0);
    expect(machine.files().length).toBeGreaterThan(3);
    expect(segments).toHaveLength(1);
    machine.host.storage.names.remove(segments[0]!);
    await expect(machine.open({ mustExist: true })).rejects.toMatchObject({ code: "LOG_LOST" });
  });

  async function openLongLog(): Promise<{ machine: WalHarness; open: OpenWal }> {
    const machine = new WalHarness(1, { segmentBytes: 16 * 1024 });
    const open = await machine.open();
    for (let index = 1; index <= 100; index++) {
      open.wal.appendEntry(1, 1, index, 0, patternBytes(1_000, index));
      await machine.persist(open);
    }
    return { machine, open };
  }

  async function longLog(): Promise<WalHarness> {
    const { machine } = await openLongLog();
    machine.host.kill();
    return machine;
  }

  test.each([{ number: 1 }, { number: 3 }])(
    "fails recovery if segment $number of many is missing",
    async ({ number }) => {
      row("Any segment but the newest is missing or has a corrupt header");
      const machine = await longLog();
      const file = machine.files().find((path) => headerNumber(machine, path) === number)!;
      machine.host.storage.names.remove(file);
      await expect(machine.open()).rejects.toMatchObject({
        code: "WAL_CORRUPT",
        facts: { missing: number },
      });
    },
  );

  test.each([{ number: 1 }, { number: 3 }])(
    "fails if segment $number has no header",
    async ({ number }) => {
      const machine = await longLog();
      const file = machine.files().find((path) => headerNumber(machine, path) === number)!;
      machine.host.storage.flipBit(file, 20);
      await expect(machine.open()).rejects.toMatchObject({
        code: "WAL_CORRUPT",
        facts: { missing: number },
      });
    },
  );

  test("fails recovery if the last frame of an older segment is corrupt", async () => {
    row("The last frame of any segment but the newest");
    const machine = await longLog();
    const file = machine.files().find((path) => headerNumber(machine, path) === 2)!;
    const bytes = machine.host.storage.contents(file);
    let last = 0;
    for (let at = SECTOR; at < bytes.length; at += SECTOR) {
      if (bytes.toString("latin1", at + 4, at + 8) === "KVWF") last = at;
    }
    machine.host.storage.flipBit(file, last + 200);
    await expect(machine.open()).rejects.toMatchObject({
      code: "WAL_CORRUPT",
      facts: { file, offset: last },
    });
  });

  test("is ignored if it is a spare file", async () => {
    row("A file that is not part of the WAL");
    const machine = await longLog();
    for (const file of machine.files()) {
      if (headerNumber(machine, file) === 0) machine.host.storage.flipBit(file, 600);
    }
    const { replayed } = await machine.open();
    expect(replayed.shard(1).entries.size).toBe(100);
  });
});

function zero({ machine, file }: Corrupt, at: number, length: number): void {
  const bytes = machine.host.storage.contents(file);
  bytes.fill(0, at, at + length);
  machine.host.storage.putFile(file, bytes);
}
