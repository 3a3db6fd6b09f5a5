// Verifies the value log entries that snapshots refer to, for `checkDirectory`. To limit memory
// use, it processes the keys in batches, reads the values of each batch in file order, and retains
// none of them.
import { codeOf } from "../../base/errors.ts";
import { invariant } from "../../base/invariant.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { leafAt, LeafWalk } from "../../storage/disk/leaf-walk.ts";
import type { TablePosition } from "../../storage/tables/database.ts";
import { valueFileNameOf } from "../../storage/disk/value-file.ts";
import {
  corruptValue,
  type EntryLocation,
  isEntryValid,
  isValueCorruption,
  type ValueLog,
} from "../../storage/disk/value-log.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import {
  CorruptEntryList,
  type EntryKindName,
  nameOfKey,
  ValueFileCheck,
} from "./check-value-file.ts";
import type { StoredPage } from "../../storage/collections/page-handles.ts";
import { pageIn } from "../../storage/disk/page-entry.ts";
import { PageWalk, recordsAt, recordsByFile } from "../../storage/disk/page-walk.ts";
import { hasImage } from "../../storage/disk/leaf-batch.ts";

/** The number of keys in one batch. */
const KEYS_MAX = 262_144;
/** The number of hash table leaves that are read together. */
const LEAVES_MAX = 64;

/**
 * A value log entry is a value, a page of a large collection, or a hash table leaf with its keys.
 */
const VALUE: EntryKindName = ["a value", "values"];
const PAGE: EntryKindName = ["a page of a collection", "pages of collections"];
const LEAF: EntryKindName = ["a group of keys", "groups of keys"];

/** The location of a value that was dropped from memory without being written. */
const NO_LOCATION: EntryLocation = { file: 0, offset: 0, length: 0 };

/** Statistics of the value log. */
export interface ValuesReport {
  /**
   * The number of values that snapshots refer to. `bytes` is their size plus that of the leaves.
   */
  readonly count: number;
  readonly bytes: number;
  /** The total size of all files. The part that exceeds `bytes` is garbage. */
  readonly fileBytes: number;
}

/** Receives the corruption that a check finds, and its progress. */
export interface ValuesObserver {
  onCorruption(message: string): void;
  /** @param part The fraction of one shard's values that has been checked, from 0 to 1. */
  onProgress(part: number): void;
}

/**
 * The value log of a keyspace that is loaded only to be checked. It reads the existing files and
 * discards all writes. That is safe because values that are stored in the snapshot itself have been
 * verified with it, and are not needed again.
 */
export class ReadOnlyValueLog implements ValueLog {
  readonly compression = "no";
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #files = new Map<number, Promise<DiskFile | null>>();

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
  }

  allowsPages(): boolean {
    return false;
  }

  pathOf(file: number): string {
    return `${this.#directory}/${valueFileNameOf(file)}`;
  }

  /** Returns null if the file is missing. */
  open(number: number): Promise<DiskFile | null> {
    return this.#files.getOrInsertComputed(number, () =>
      this.#disk.open(this.pathOf(number), { mode: "read" }).catch((error: unknown) => {
        if (codeOf(error) !== "ENOENT") throw error;
        return null;
      }),
    );
  }

  async read(place: EntryLocation): Promise<Buffer> {
    const { offset, length } = place;
    const file = await this.open(place.file);
    const entry = Buffer.allocUnsafeSlow(length);
    const read = file === null ? 0 : await readEntry(file, entry, offset);
    if (read === length && isEntryValid(entry, 0, length)) return entry;
    throw corruptValue(place);
  }

  async readRange(range: EntryLocation, target: Uint8Array): Promise<number> {
    const file = await this.open(range.file);
    if (file === null) throw corruptValue(range);
    return file.read(target, 0, range.length, range.offset);
  }

  async append(): Promise<EntryLocation> {
    return NO_LOCATION;
  }

  reserve(): EntryLocation {
    return NO_LOCATION;
  }

  cancelReservation(): void {}

  async write(): Promise<void> {}

  readMany(): never {
    return unsupportedRead();
  }

  readNow(): never {
    return unsupportedRead();
  }

  readIfFast(): null {
    return null;
  }

  async close(): Promise<void> {
    for (const file of this.#files.values()) await (await file)?.close();
  }
}

/** Returns the number of bytes read, or 0 for an unreadable sector, which counts as corruption. */
async function readEntry(file: DiskFile, entry: Buffer, offset: number): Promise<number> {
  try {
    return await file.read(entry, 0, entry.length, offset);
  } catch (error) {
    if (codeOf(error) !== "EIO") throw error;
    return 0;
  }
}

function unsupportedRead(): never {
  invariant(false, "a check uses only asynchronous reads of single entries");
}

/** Checks the value logs of all shards in a data directory. */
export class ValuesCheck {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #observer: ValuesObserver;
  #count = 0;
  #bytes = 0;

  /** @param directory The directory that has one subdirectory for each shard. */
  constructor(disk: Disk, directory: string, observer: ValuesObserver) {
    this.#disk = disk;
    this.#directory = directory;
    this.#observer = observer;
  }

  /** Returns the value log of a shard. The caller must close it. */
  logOf(shard: string): ReadOnlyValueLog {
    return new ReadOnlyValueLog(this.#disk, `${this.#directory}/${shard}`);
  }

  /** Reads and verifies all offloaded keys of a shard, and all values that its keys refer to. */
  async read(keyspace: ShardKeyspace, log: ReadOnlyValueLog): Promise<void> {
    const { bytes } = keyspace.logUsage;
    const check = new ShardCheck(keyspace, log, this.#observer, bytes);
    this.#count += await check.run();
    this.#bytes += bytes;
  }

  async report(): Promise<ValuesReport> {
    // The shards of a split share files, which count once.
    const sizes = new Map<string, number>();
    for (const shard of await this.#disk.list(this.#directory)) {
      const directory = `${this.#directory}/${shard}`;
      for (const name of await this.#disk.list(directory)) {
        const file = await this.#disk.open(`${directory}/${name}`, { mode: "read" });
        sizes.set((await file.identity()) ?? file.path, await file.size());
        await file.close();
      }
    }
    const fileBytes = [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
    return { count: this.#count, bytes: this.#bytes, fileBytes };
  }
}

/** Checks the keys and values of one shard. */
class ShardCheck {
  readonly #keyspace: ShardKeyspace;
  readonly #log: ReadOnlyValueLog;
  readonly #observer: ValuesObserver;
  readonly #allBytes: number;
  /** By file number. */
  readonly #corruptLeaves = new Map<number, CorruptEntryList>();
  readonly #corruptValues = new Map<number, CorruptEntryList>();
  readonly #corruptPages = new Map<number, CorruptEntryList>();
  #doneBytes = 0;
  #count = 0;

  constructor(
    keyspace: ShardKeyspace,
    log: ReadOnlyValueLog,
    observer: ValuesObserver,
    allBytes: number,
  ) {
    this.#keyspace = keyspace;
    this.#log = log;
    this.#observer = observer;
    this.#allBytes = allBytes;
  }

  /** Runs the check, and returns the number of values in the value log. */
  async run(): Promise<number> {
    const walk = new LeafWalk(this.#keyspace.store);
    while (walk.scanCount === 0) {
      const leaves: TablePosition[] = [];
      walk.run(KEYS_MAX, (db, leaf, slot, hash) => {
        leaves.push({ db, slot, hash });
        return this.#keyspace.disk!.leaves.keyCountOf(leaf);
      });
      const cold = await this.#readLeaves(leaves);
      for (const [file, records] of recordsByFile(this.#keyspace.store, leaves)) {
        await this.#readValues(file, records);
      }
      await this.#readPages(leaves);
      const { disk } = this.#keyspace;
      for (const place of cold) {
        const leaf = leafAt(this.#keyspace.store, place);
        if (hasImage(this.#keyspace.store, leaf)) disk!.leaves.offload(place.db, leaf);
      }
    }
    for (const byFile of [this.#corruptLeaves, this.#corruptValues, this.#corruptPages]) {
      for (const [file, corrupt] of [...byFile].toSorted(([left], [right]) => left - right)) {
        corrupt.report(this.#observer, (await this.#log.open(file)) === null);
      }
    }
    return this.#count;
  }

  #onRead(bytes: number): void {
    this.#doneBytes += bytes;
    this.#observer.onProgress(Math.min(1, this.#doneBytes / this.#allBytes));
  }

  /**
   * Loads the leaves that are offloaded to disk (cold), and records the corrupt ones. Returns the
   * leaves that it has loaded.
   */
  async #readLeaves(places: readonly TablePosition[]): Promise<TablePosition[]> {
    const { leaves } = this.#keyspace.disk!;
    const isCold = ({ db, slot, hash }: TablePosition): boolean =>
      leaves.find(db, slot, hash | 0) !== 0;
    const cold = places.filter(isCold);
    for (let from = 0; from < cold.length; from += LEAVES_MAX) {
      const some = cold.slice(from, from + LEAVES_MAX);
      let bytes = 0;
      for (const { db, slot, hash } of some) {
        bytes += leaves.locationOf(leaves.find(db, slot, hash | 0)).length;
      }
      await leaves.fetchAll(some);
      this.#onRead(bytes);
    }
    for (const place of cold.filter(isCold)) this.#addCorruptLeaf(place);
    return cold.filter((place) => !isCold(place));
  }

  /** Verifies the pages of the large collections in some leaves. */
  async #readPages(places: readonly TablePosition[]): Promise<void> {
    const walk = new PageWalk(this.#keyspace.store, (ref) => this.#keyspace.isPaged(ref));
    for (const place of places) this.#count += walk.addAll(place);
    while (walk.isActive) {
      const reads: Promise<void>[] = [];
      walk.run(LEAVES_MAX, (leaf, position) => {
        const stored = walk.storedOf(leaf);
        if (stored !== null) reads.push(this.#readPage(stored, position));
        return true;
      });
      await Promise.all(reads);
    }
  }

  async #readPage(stored: StoredPage, position: TablePosition): Promise<void> {
    const entry = await this.#log.read(stored).catch((error: unknown) => {
      if (!isValueCorruption(error)) throw error;
      return null;
    });
    this.#onRead(stored.length);
    if (entry !== null && pageIn(entry, stored.checksum) !== null) return;
    const name = nameOfKey(this.#keyspace, recordsAt(this.#keyspace.store, position)[0]!);
    this.#entriesOf(this.#corruptPages, PAGE, stored.file).add(name, stored.offset);
  }

  #addCorruptLeaf({ db, slot, hash }: TablePosition): void {
    const { databases, disk } = this.#keyspace;
    const leaf = disk!.leaves.find(db, slot, hash | 0);
    const { file, offset } = disk!.leaves.locationOf(leaf);
    const database = databases.indexOf(db);
    const keys = this.#keyspace.disk!.leaves.keyCountOf(leaf);
    const what = `${keys} key${keys === 1 ? "" : "s"} of slot ${slot}`;
    const name = database === 0 ? what : `${what} in database ${database}`;
    this.#entriesOf(this.#corruptLeaves, LEAF, file).add(name, offset);
  }

  #entriesOf(
    byFile: Map<number, CorruptEntryList>,
    kind: EntryKindName,
    file: number,
  ): CorruptEntryList {
    return byFile.getOrInsertComputed(
      file,
      () => new CorruptEntryList(this.#log.pathOf(file), kind),
    );
  }

  async #readValues(number: number, records: Uint32Array): Promise<void> {
    const keyspace = this.#keyspace;
    const corrupt = this.#entriesOf(this.#corruptValues, VALUE, number);
    const file = await this.#log.open(number);
    if (file === null) {
      for (let at = 0; at < records.length; at += 2) {
        corrupt.add(nameOfKey(keyspace, records[at]!), records[at + 1]!);
      }
    } else {
      const onRead = (bytes: number): void => this.#onRead(bytes);
      await new ValueFileCheck(keyspace, file, records, corrupt, onRead).run();
    }
    this.#count += records.length / 2;
  }
}
