// Tests that snapshots store and load session tables of any size.
import { afterEach, expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { crc32 } from "../../base/checksum.ts";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { Applier } from "../apply/applier.ts";
import { readSessions } from "../apply/session-format.ts";
import type { SessionTable } from "../apply/session-table.ts";
import { META, newApplier } from "../testing/sample-state.ts";
import { magicOf, Section, SECTION_HEADER_BYTES, SectionParser } from "./snapshot-file.ts";
import { ReplicaSnapshotStream } from "./snapshot-stream.ts";
import { SnapshotInstaller } from "./snapshot-manager.ts";

afterEach(() => changeLimits({}));

/** Adds `count` sessions with one reply each, and one session with `count` replies. */
function fill(table: SessionTable, count: number, replyBytes: number): void {
  const reply = new Uint8Array(replyBytes).fill(0x2b);
  for (let at = 0; at < count; at++) {
    table.checkIn(100 + at, at, 0, 9);
    table.store(100 + at, at, reply, at);
    table.checkIn(1, at, 0, 9);
    table.store(1, at, reply, at);
  }
}

function piecesOf(state: Applier): Uint8Array[] {
  const stream = new ReplicaSnapshotStream(state, META);
  const pieces: Uint8Array[] = [];
  for (let piece = stream.next(); piece !== null; piece = stream.next()) pieces.push(piece);
  return pieces;
}

function formatOf([head]: readonly Uint8Array[]): number {
  return head![magicOf(1).length - 1]!;
}

function load(pieces: readonly Uint8Array[]): Applier {
  const state = newApplier();
  const installer = new SnapshotInstaller(state);
  for (const piece of pieces) installer.add(piece);
  expect(installer.finish()).toEqual(META);
  return state;
}

/** Encodes a snapshot as legacy releases did, with one sessions section of unlimited size. */
function oneSection(table: SessionTable): Buffer {
  const payload = table.encode()[0]!;
  const header = Buffer.alloc(SECTION_HEADER_BYTES);
  header.writeUInt32LE(Section.sessions, 0);
  header.writeUInt32LE(payload.length, 4);
  header.writeUInt32LE(crc32(header, 0, 8, crc32(payload, 0, payload.length)), 8);
  const [head, _sessions, ...rest] = piecesOf(newApplier());
  return Buffer.concat([head!, header, payload, ...rest]);
}

function cut(bytes: Buffer, length: number): Uint8Array[] {
  const count = Math.ceil(bytes.length / length);
  return Array.from({ length: count }, (_, at) => bytes.subarray(at * length, (at + 1) * length));
}

test("splits a large table across sections, and loads all of it", () => {
  changeLimits({ snapshotSectionBytesMax: 2_000 });
  const state = newApplier();
  fill(state.sessions, 300, 40);
  const pieces = piecesOf(state);
  const tables = pieces.filter((piece) => viewOf(piece).getUint32(0, true) === Section.sessions);
  expect(tables.length).toBeGreaterThan(15);
  for (const { length } of tables) {
    expect(length - SECTION_HEADER_BYTES).toBeLessThanOrEqual(limits.snapshotSectionBytesMax);
  }
  const { sessions } = load(pieces);
  expect(sessions.encode()).toEqual(state.sessions.encode());
  expect(sessions.replyBytes).toBe(state.sessions.replyBytes);
  // Releases that support only one sessions section reject this format, but read all other files.
  expect(formatOf(pieces)).toBe(4);
  expect(formatOf(piecesOf(newApplier()))).toBe(2);
});

test("reads a legacy sessions section that exceeds the size limit", () => {
  const { sessions } = newApplier();
  fill(sessions, 40, 30);
  const expected = sessions.encode();
  const stream = oneSection(sessions);
  changeLimits({ snapshotSectionBytesMax: 1_000 });
  for (const length of [1, 7, 100, 999, stream.length]) {
    expect(load(cut(stream, length)).sessions.encode()).toEqual(expected);
  }
  for (let at = 8; at < stream.length; at += 5) {
    const corrupt = Buffer.from(stream);
    corrupt[at]! ^= 1;
    expect(() => load(cut(corrupt, 100)), `byte ${at}`).toThrow("snapshot is corrupt");
  }
});

test("reads a legacy sessions section of more than 64 MiB", () => {
  const { sessions } = newApplier();
  fill(sessions, 200_000, 250);
  const stream = oneSection(sessions);
  expect(stream.length).toBeGreaterThan(limits.snapshotSectionBytesMax);
  const state = load(cut(stream, 256 * 1024));
  expect([state.sessions.size, state.sessions.replyBytes]).toEqual([
    sessions.size,
    sessions.replyBytes,
  ]);
});

test("rejects other oversized sections as corrupt", () => {
  changeLimits({ snapshotSectionBytesMax: 1_000 });
  const header = Buffer.alloc(SECTION_HEADER_BYTES);
  header.writeUInt32LE(Section.keyspace, 0);
  header.writeUInt32LE(1_001, 4);
  const parser = new SectionParser({ onSection: () => {} });
  parser.add(magicOf(1));
  expect(() => parser.add(header)).toThrow("section too long");
  expect(() => readSessions(new Uint8Array(3))).toThrow("snapshot is corrupt");
});
