// The format of a delta, which stores a snapshot as new bytes and ranges of a base file, and the
// reader that restores the snapshot's bytes. See docs/internals/snapshot-format.md.
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { codeOf, DbError } from "../../base/errors.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import { readAhead } from "../../platform/read-ahead.ts";
import {
  DELTA_MAGIC,
  encodeEnd,
  makeSection,
  Section,
  SECTION_HEADER_BYTES,
  SectionParser,
} from "./snapshot-file.ts";

export const BASE_NAME: RegExp = /^\d{16}-\d{16}\.\d+\.base$/;
/** An edit has the number of new bytes, and the offset and length of a range of the base. */
export const EDIT_BYTES = 16;
const WINDOW_BYTES = 1024 * 1024;

/** Returns the start of a delta, which counts as one section. */
export function deltaHead(baseName: string): Buffer {
  return Buffer.concat([DELTA_MAGIC, makeSection(Section.base, Buffer.from(baseName))]);
}

/** Writes an edit. Its new bytes must follow. */
export function putEdit(
  target: Buffer,
  at: number,
  newBytes: number,
  offset: number,
  length: number,
): void {
  target.writeUInt32LE(newBytes, at);
  target.writeUIntLE(offset, at + 4, 6);
  target.writeUIntLE(length, at + 10, 6);
}

/** Returns a complete delta for the snapshot that equals its base. */
export function emptyDelta(baseName: string, baseBytes: number): Buffer {
  const edit = Buffer.alloc(EDIT_BYTES);
  putEdit(edit, 0, 0, 0, baseBytes);
  return Buffer.concat([deltaHead(baseName), makeSection(Section.edits, edit), encodeEnd(2)]);
}

/** The part of a base file that is in memory. */
export class BaseWindow {
  readonly bytes: Buffer = Buffer.allocUnsafeSlow(WINDOW_BYTES);
  readonly view: DataView = viewOf(this.bytes);
  readonly #file: DiskFile;
  /** The file offset and the number of the valid bytes. */
  offset = 0;
  length = 0;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  has(offset: number, length: number): boolean {
    return offset >= this.offset && offset + length <= this.offset + this.length;
  }

  async moveTo(offset: number): Promise<void> {
    this.offset = offset;
    this.length = await this.#file.read(this.bytes, 0, WINDOW_BYTES, offset);
  }
}

/** A section of edits: where its payload is in the delta, and which bytes it produces. */
interface EditSection {
  readonly offset: number;
  readonly length: number;
  readonly from: number;
  readonly to: number;
}

/** The bytes of a full snapshot. */
export type SnapshotBytes = Pick<DiskFile, "path" | "size" | "read" | "close">;

/**
 * Presents a delta and its base as the full snapshot. That includes the checksums of its sections,
 * so the parser detects a corrupt or wrong base.
 */
export class DeltaFile implements SnapshotBytes {
  readonly path: string;
  readonly #delta: SnapshotBytes;
  readonly #base: DiskFile;
  readonly #sections: readonly EditSection[];
  /** The window of the last read. A concurrent read gets its own. */
  #spare: BaseWindow | null = null;

  private constructor(delta: SnapshotBytes, base: DiskFile, sections: readonly EditSection[]) {
    this.path = `${delta.path} with ${base.path}`;
    this.#delta = delta;
    this.#base = base;
    this.#sections = sections;
  }

  /**
   * Verifies a delta and opens its base. Closing the result closes both.
   *
   * @throws DbError `SNAPSHOT_CORRUPT`, `SNAPSHOT_MISSING`
   */
  static async open(disk: Disk, delta: SnapshotBytes): Promise<DeltaFile> {
    const sections: EditSection[] = [];
    let name = "";
    let offset = DELTA_MAGIC.length;
    const onSection = (kind: number, payload: Uint8Array): void => {
      const { buffer, byteOffset, length } = payload;
      const bytes = Buffer.from(buffer, byteOffset, length);
      const from = sections.at(-1)?.to ?? 0;
      offset += SECTION_HEADER_BYTES;
      if (kind !== (name === "" ? Section.base : Section.edits)) throw corrupt("invalid section");
      if (kind === Section.base) name = bytes.toString();
      else sections.push({ offset, length, from, to: from + outputBytesOf(bytes) });
      offset += length;
    };
    const parser = new SectionParser({ onSection }, true);
    for await (const chunk of readAhead(delta, 0, await delta.size(), WINDOW_BYTES, true))
      parser.add(chunk);
    parser.finish();
    if (!BASE_NAME.test(name)) throw corrupt("invalid name of its base file");
    const directory = delta.path.slice(0, delta.path.lastIndexOf("/"));
    return new DeltaFile(delta, await openBase(disk, directory, name), sections);
  }

  size(): Promise<number> {
    return Promise.resolve(this.#sections.at(-1)?.to ?? 0);
  }

  async read(bytes: Uint8Array, offset: number, length: number, position: number): Promise<number> {
    const base = this.#spare ?? new BaseWindow(this.#base);
    this.#spare = null;
    let done = 0;
    for (const section of this.#sections) {
      const count = Math.min(length, section.to - position) - done;
      if (count <= 0) continue;
      const edits = Buffer.allocUnsafeSlow(section.length);
      if ((await this.#delta.read(edits, 0, edits.length, section.offset)) < edits.length)
        throw corrupt("unexpected end of file");
      const target = bytes.subarray(offset + done, offset + done + count);
      await applyEdits(edits, base, target, position + done - section.from);
      done += count;
    }
    this.#spare = base;
    return done;
  }

  async close(): Promise<void> {
    await Promise.all([this.#delta.close(), this.#base.close()]);
  }
}

/** @throws DbError `SNAPSHOT_MISSING` */
export async function openBase(disk: Disk, directory: string, name: string): Promise<DiskFile> {
  try {
    return await disk.open(`${directory}/${name}`, { mode: "read" });
  } catch (error) {
    if (codeOf(error) !== "ENOENT") throw error;
    const text = `the base file ${name} of a snapshot is missing`;
    throw new DbError("SNAPSHOT_MISSING", text, { directory });
  }
}

function outputBytesOf(edits: Buffer): number {
  let [at, bytes] = [0, 0];
  for (; at + EDIT_BYTES <= edits.length; at += EDIT_BYTES + edits.readUInt32LE(at))
    bytes += edits.readUInt32LE(at) + edits.readUIntLE(at + 10, 6);
  if (at !== edits.length) throw corrupt("incomplete edit");
  return bytes;
}

/** Fills `target` with the output of some edits, without its first `skipped` bytes. */
async function applyEdits(
  edits: Buffer,
  base: BaseWindow,
  target: Uint8Array,
  skipped: number,
): Promise<void> {
  for (let at = 0, out = -skipped; out < target.length;) {
    const newAt = at + EDIT_BYTES;
    const newBytes = edits.readUInt32LE(at);
    if (out + newBytes > 0)
      edits.copy(target, Math.max(0, out), newAt + Math.max(0, -out), newAt + newBytes);
    out += newBytes;
    const shift = edits.readUIntLE(at + 4, 6) - out;
    const end = Math.min(target.length, out + edits.readUIntLE(at + 10, 6));
    for (out = Math.max(0, out); out < end;) {
      if (!base.has(out + shift, 1)) await base.moveTo(out + shift);
      if (base.length === 0) throw corrupt("unexpected end of its base file");
      const from = out + shift - base.offset;
      out += base.bytes.copy(target, out, from, Math.min(base.length, from + end - out));
    }
    out = end;
    at = newAt + newBytes;
  }
}

function corrupt(what: string): DbError {
  return new DbError("SNAPSHOT_CORRUPT", `snapshot is corrupt: ${what}`);
}
