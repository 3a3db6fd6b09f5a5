// Turns a snapshot into a delta, by merging its items with those of a base file in leaf order. It
// refers to the base only where the bytes are equal, so the result is right for any base, even a
// corrupt one, and nothing has to track which leaves have changed.
import { Buffer } from "node:buffer";
import { copyBytes, viewOf } from "../../base/bytes.ts";
import type { DiskFile } from "../../platform/disk.ts";
import { CHUNK_HEADER_BYTES } from "../../storage/snapshots/format.ts";
import { compareLeafItems, isLeafItem, itemEnd } from "../../storage/snapshots/item-bounds.ts";
import { BaseWindow, EDIT_BYTES, putEdit } from "./delta-file.ts";
import {
  encodeEnd,
  MAGIC_BYTES,
  sealSection,
  Section,
  SECTION_HEADER_BYTES,
} from "./snapshot-file.ts";
import { SNAPSHOT_CHUNK_BYTES } from "./snapshot-stream.ts";

/** The offset of the first item in a keyspace section. */
const ITEMS_AT = SECTION_HEADER_BYTES + CHUNK_HEADER_BYTES;

/** Bytes of a chunk that the base also has, at `offset`. */
interface Match {
  readonly from: number;
  to: number;
  readonly offset: number;
}

/** Writes the sections that follow the head of a delta. */
export class DeltaEncoder {
  readonly #base: BaseWindow;
  readonly #write: (bytes: Uint8Array) => Promise<void>;
  /** The remaining items of the base's current section, as offsets in the window. */
  #baseAt = 0;
  #baseEnd = 0;
  /** The file offset of the base's next section, or null after the last one. */
  #nextSection: number | null = MAGIC_BYTES;
  readonly #out = Buffer.allocUnsafeSlow(SECTION_HEADER_BYTES + SNAPSHOT_CHUNK_BYTES);
  readonly #outView = viewOf(this.#out);
  #outAt = SECTION_HEADER_BYTES;
  #sections = 1;

  constructor(base: DiskFile, write: (bytes: Uint8Array) => Promise<void>) {
    this.#base = new BaseWindow(base);
    this.#write = write;
  }

  /** Adds the next chunk of a `ReplicaSnapshotStream`. */
  async write(chunk: Uint8Array): Promise<void> {
    const view = viewOf(chunk);
    const matches: Match[] = [];
    let at = view.getUint32(0, true) === Section.keyspace ? ITEMS_AT : chunk.length;
    while (at < chunk.length && this.#nextSection !== null) {
      if (this.#baseAt >= this.#baseEnd) await this.#readSection(this.#nextSection);
      else at = this.#match(view, at, matches);
    }
    matches.push({ from: chunk.length, to: chunk.length, offset: 0 });
    at = 0;
    for (const { from, to, offset } of matches) {
      while (at < to) {
        if (this.#outAt + EDIT_BYTES >= this.#out.length) await this.#flush();
        const newAt = this.#outAt + EDIT_BYTES;
        const newBytes = Math.min(from - at, this.#out.length - newAt);
        const length = at + newBytes === from ? to - from : 0;
        putEdit(this.#out, this.#outAt, newBytes, offset, length);
        copyBytes(chunk, view, at, this.#out, this.#outView, newAt, newBytes);
        this.#outAt = newAt + newBytes;
        at += newBytes + length;
      }
    }
  }

  async finish(): Promise<void> {
    await this.#flush();
    await this.#write(encodeEnd(this.#sections));
  }

  /** Matches items until the chunk or the base's section ends. Returns the offset in the chunk. */
  #match(view: DataView, from: number, matches: Match[]): number {
    const { view: base, offset } = this.#base;
    const [end, baseEnd] = [view.byteLength, this.#baseEnd];
    let at = from;
    let baseAt = this.#baseAt;
    let open: Match | null = null;
    while (at < end && baseAt < baseEnd) {
      const to = itemEnd(view, at, end);
      if (to - at <= baseEnd - baseAt && isEqual(view, at, base, baseAt, to - at)) {
        if (open === null) matches.push((open = { from: at, to, offset: offset + baseAt }));
        open.to = to;
        baseAt += to - at;
        at = to;
        continue;
      }
      open = null;
      const baseTo = itemEnd(base, baseAt, baseEnd);
      const isLeaf = isLeafItem(view, at, to);
      const isBaseLeaf = isLeafItem(base, baseAt, baseTo);
      // Other items have no order, so a leaf waits until the other side has reached one too.
      const order =
        isLeaf && isBaseLeaf
          ? compareLeafItems(view, at, base, baseAt)
          : Number(isLeaf) - Number(isBaseLeaf);
      if (order <= 0) at = to;
      if (order >= 0) baseAt = baseTo;
    }
    this.#baseAt = baseAt;
    return at;
  }

  async #readSection(offset: number): Promise<void> {
    const base = this.#base;
    this.#nextSection = null;
    if (!base.has(offset, SECTION_HEADER_BYTES)) await base.moveTo(offset);
    if (!base.has(offset, SECTION_HEADER_BYTES)) return;
    const kind = base.view.getUint32(offset - base.offset, true);
    const bytes = SECTION_HEADER_BYTES + base.view.getUint32(offset - base.offset + 4, true);
    if (kind === Section.keyspace) {
      if (!base.has(offset, bytes)) await base.moveTo(offset);
      if (!base.has(offset, bytes)) return;
      this.#baseAt = offset - base.offset + ITEMS_AT;
      this.#baseEnd = offset - base.offset + bytes;
    } else if (kind !== Section.meta && kind !== Section.sessions) return;
    this.#nextSection = offset + bytes;
  }

  async #flush(): Promise<void> {
    sealSection(this.#out, this.#outView, 0, Section.edits, this.#outAt - SECTION_HEADER_BYTES);
    await this.#write(this.#out.subarray(0, this.#outAt));
    this.#outAt = SECTION_HEADER_BYTES;
    this.#sections++;
  }
}

function isEqual(a: DataView, aAt: number, b: DataView, bAt: number, length: number): boolean {
  let done = 0;
  for (; done + 4 <= length; done += 4) {
    if (a.getInt32(aAt + done, true) !== b.getInt32(bAt + done, true)) return false;
  }
  for (; done < length; done++) if (a.getUint8(aAt + done) !== b.getUint8(bAt + done)) return false;
  return true;
}
