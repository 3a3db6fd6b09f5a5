// What lies where in one segment, as far as reading old entries back needs to know. Made by reading
// the segment, when somebody first needs it.
import { RecordKind, type RecordReader } from "./wal-format.ts";
import { SECTOR_BYTES } from "./wal-types.ts";

/** Bytes between two places from which a segment can be read: so much is read at a time. */
const PIECE_BYTES = 256 * 1024;

/** The beginning of a frame. */
export interface Place {
  readonly offset: number;
  readonly sequence: number;
}

/** Entries of one term that begin behind one place, before the next one. */
interface Run {
  readonly first: number;
  readonly term: number;
  /** Number of the place. */
  readonly place: number;
}

/** The entries of one shard that count when the segment ends. */
export class ShardContents {
  /** Index of the last one; -1 when there was none yet. */
  last = -1;
  /**
   * Where the shard's log begins anew here, so that older segments say nothing of it: index and
   * term (-1: unknown) of the entry before. Null: it goes on from an older segment.
   */
  root: { readonly index: number; readonly term: number } | null = null;
  readonly #runs: Run[] = [];

  /** Index of the first one. */
  get first(): number {
    return this.#runs[0]?.first ?? this.last + 1;
  }

  /** As everywhere in the log: replaces what has this index, and all behind it. */
  add(index: number, term: number, place: number): void {
    const runs = this.#runs;
    if (this.last !== -1 && index > this.last + 1) this.restart(index - 1, -1);
    while (runs.length > 0 && runs.at(-1)!.first >= index) runs.pop();
    if (this.root !== null && index <= this.root.index) this.root = { index: index - 1, term: -1 };
    this.last = index;
    const run = runs.at(-1);
    if (run?.term !== term || run.place !== place) runs.push({ first: index, term, place });
  }

  /** The log ends with this entry, which is not in it. */
  restart(index: number, term: number): void {
    this.#runs.length = 0;
    this.last = index;
    this.root = { index, term };
  }

  /** Term and place of an entry; undefined when it is not here. */
  runOf(index: number): Run | undefined {
    if (index > this.last) return undefined;
    return this.#runs.findLast(({ first }) => first <= index);
  }
}

export class SegmentContents {
  readonly shards: Map<number, ShardContents> = new Map();
  readonly places: Place[] = [];
  /** Behind the last frame that was read. */
  end: Place;
  /** Snapshots that are noted here: they tell the terms of entries that may be gone. */
  readonly marks: { readonly shard: number; readonly index: number; readonly term: number }[] = [];

  constructor(firstSequence: number) {
    this.end = { offset: SECTOR_BYTES, sequence: firstSequence };
  }

  /** The next frame begins here. */
  beginFrame(offset: number, sequence: number): void {
    const last = this.places.at(-1);
    if (last === undefined || offset - last.offset >= PIECE_BYTES) {
      this.places.push({ offset, sequence });
    }
  }

  /** Takes in a record of the present frame. */
  add({ kind, shard, index, term, pieceOffset, replacesLog, copied }: RecordReader): void {
    if (kind === RecordKind.copy || kind === RecordKind.hardState) return;
    if (kind === RecordKind.piece && pieceOffset > 0) return;
    if (kind === RecordKind.mark) this.marks.push({ shard, index, term });
    if (kind === RecordKind.mark && (copied || !replacesLog)) return;
    let contents = this.shards.get(shard);
    if (contents === undefined) {
      contents = new ShardContents();
      this.shards.set(shard, contents);
    }
    if (kind === RecordKind.drop) contents.restart(0, 0);
    else if (kind === RecordKind.mark) contents.restart(index, term);
    else contents.add(index, term, this.places.length - 1);
  }
}
