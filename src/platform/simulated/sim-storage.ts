// The storage of one simulated host: its files and directories, writes in flight, directory locks
// and injected faults.
import { Buffer } from "node:buffer";
import { crc32 } from "../../base/checksum.ts";
import { invariant } from "../../base/invariant.ts";
import { type InjectedCorruption, type CorruptionKind, corruptOneFile } from "./disk-corruption.ts";
import { type DiskFaults, DiskFaultSource, type DiskOperation } from "./disk-faults.ts";
import { SECTOR_BYTES, type SimInode } from "./sim-inode.ts";
import { SimDirectoryTree, systemError } from "./sim-directory-tree.ts";
import type { SimProcess } from "./sim-process.ts";
import { SimRandom } from "./sim-random.ts";
import type { SimWorld } from "./sim-world.ts";
import { hashText, TraceKind } from "./trace.ts";

/** A write that has been issued but has not completed. */
interface InFlightWrite {
  readonly inode: SimInode;
  readonly path: string;
  readonly bytes: Buffer;
  readonly position: number;
  readonly durable: boolean;
}

/** The disk state that outlives a host's processes. Tests can inject faults at any time. */
export class SimStorage {
  /** The minimum and maximum duration of a file operation. */
  latencyMs: { min: number; max: number } = { min: 0.05, max: 0.5 };
  /** The disk's capacity. A file that would grow beyond it fails with `ENOSPC`. */
  limitBytes: number = Number.POSITIVE_INFINITY;
  /** Whether files support blocking writes (`writeNow`). These normally take no virtual time. */
  hasBlockingWrites: boolean;
  /** Whether the file system supports hard links. */
  hasLinks = true;
  /** The last number that was assigned to a file. See `SimInode.number`. */
  lastFileNumber = 0;
  /** The total number of bytes returned by asynchronous reads. */
  readBytes = 0;
  readonly #world: SimWorld;
  readonly #host: string;
  readonly #random: SimRandom;
  readonly #faults: DiskFaultSource;
  readonly #inFlight = new Set<InFlightWrite>();
  readonly #locks = new Map<string, SimProcess>();
  #names = new SimDirectoryTree();
  #copies = new Map<string, Buffer>();

  constructor(world: SimWorld, host: string, random: SimRandom) {
    this.#world = world;
    this.#host = host;
    this.#random = random;
    this.#faults = new DiskFaultSource(world, host, new SimRandom(world.seed ^ hashText(host)));
    this.hasBlockingWrites = random.chance(0.5);
  }

  get names(): SimDirectoryTree {
    return this.#names;
  }

  // ---- faults

  /** The rates of random faults, or null if there are none. */
  get faults(): DiskFaults | null {
    return this.#faults.rates;
  }

  set faults(faults: DiskFaults | null) {
    this.#faults.rates = faults;
  }

  /**
   * Makes the next `count` calls of `operation` fail with `code`, on paths that contain `pathPart`.
   */
  failNext(operation: DiskOperation, code: string, count = 1, pathPart = ""): void {
    this.#faults.failNext(operation, code, count, pathPart);
  }

  /** Whether a failure from `failNext` is still pending. */
  get hasPlannedFault(): boolean {
    return this.#faults.hasPlannedFault;
  }

  /** Makes the next write accept at most `bytes` bytes. */
  shortenNextWrite(bytes: number): void {
    this.#faults.shortenNextWrite(bytes);
  }

  /**
   * Implements `DiskFile.readsSoon`. Returns true half of the time, so that both read paths are
   * exercised.
   */
  isReadFast(): boolean {
    return this.#random.between(0, 1) === 1;
  }

  /** Flips one bit of a file on disk. */
  flipBit(path: string, position: number, bit = 0): void {
    this.#names.find(path).flipBit(position, bit);
  }

  /**
   * Saves copies of files, replacing earlier copies. A later `staleCopy` corruption reverts a file
   * to its copy.
   */
  saveCopies(paths: (path: string) => boolean = () => true): void {
    for (const path of this.#names.paths()) {
      if (paths(path)) this.#copies.set(path, this.contents(path));
    }
  }

  /**
   * Corrupts one file. The host must be down.
   *
   * @param paths Selects the eligible files.
   * @returns The injected corruption, or null if no file could be corrupted in this way.
   */
  corrupt(
    random: SimRandom,
    kind: CorruptionKind,
    paths: (path: string) => boolean = () => true,
  ): InjectedCorruption | null {
    const target = { names: this.#names, copies: this.#copies };
    const result = corruptOneFile(target, random, kind, paths);
    if (result !== null) this.#world.fault(kind, `${this.#host} ${result.path}: ${result.text}`);
    return result;
  }

  // ---- direct access to files

  /** Returns a copy of a file's contents, as a read would see them. */
  contents(path: string): Buffer {
    return this.#names.find(path).contents();
  }

  /** Creates or replaces a file, and makes it durable immediately. */
  putFile(path: string, bytes: Uint8Array): void {
    const directory = path.slice(0, Math.max(0, path.lastIndexOf("/"))) || "/";
    this.#names.makeDurableDirectory(directory);
    const inode = this.#names.has(path) ? this.#names.find(path) : this.#names.create(path);
    inode.truncate(0);
    inode.write(bytes, 0);
    inode.sync();
    this.#names.syncDirectory(directory);
  }

  /** The total size of all files. */
  get usedBytes(): number {
    let used = 0;
    for (const inode of this.#names.inodes()) used += inode.size;
    return used;
  }

  // ---- crashes and disk replacement

  /**
   * Models a power failure. Writes in flight are torn, and unsynced sectors and directory entries
   * are randomly lost or kept.
   */
  crash(): void {
    for (const inode of this.#names.inodes()) inode.crash(this.#random);
    for (const write of this.#inFlight) {
      write.inode.tear(write.bytes, write.position, this.#random);
    }
    this.#inFlight.clear();
    this.#names.crash(this.#random);
    this.#locks.clear();
  }

  /**
   * Called by the host after a kill. As in a real kernel, the writes in flight complete first,
   * durably if they use `dsync`. The process's locks are then released.
   */
  processDied(process: SimProcess): void {
    for (const write of this.#inFlight) this.#applyWrite(write);
    this.#inFlight.clear();
    for (const [directory, holder] of this.#locks) {
      if (holder === process) this.#locks.delete(directory);
    }
  }

  /** Replaces the disk with an empty one. */
  wipe(): void {
    this.#inFlight.clear();
    this.#locks.clear();
    this.#names = new SimDirectoryTree();
    this.#copies = new Map();
  }

  /** Exchanges all files with another host. The fault settings stay with each host. */
  swapWith(other: SimStorage): void {
    for (const storage of [this, other]) {
      for (const write of storage.#inFlight) storage.#applyWrite(write);
      storage.#inFlight.clear();
    }
    [this.#names, other.#names] = [other.#names, this.#names];
    [this.#copies, other.#copies] = [other.#copies, this.#copies];
  }

  // ---- used by `SimDisk`

  lock(directory: string, process: SimProcess): () => void {
    if (this.#locks.has(directory)) throw systemError("EBUSY", directory);
    this.#locks.set(directory, process);
    return () => {
      if (this.#locks.get(directory) === process) this.#locks.delete(directory);
    };
  }

  /** Returns the injected error for this call, or null if there is none. */
  takeFault(operation: DiskOperation, path: string): Error | null {
    const planned = this.#faults.takePlanned(operation, path);
    if (planned !== null || operation !== "read") return planned;
    return this.#faults.shouldInject("readError", path) ? systemError("EIO", path) : null;
  }

  /** Picks the duration of an asynchronous operation. */
  pickLatencyMs(path: string): number {
    const { min, max } = this.latencyMs;
    return min + this.#random.fraction() * (max - min) + this.#faults.slowMs(path);
  }

  /** Picks the duration of a blocking call, which is 0 unless the disk is slow. */
  pickStallMs(path: string): number {
    return this.#faults.slowMs(path);
  }

  /**
   * Starts a write. `done` is called when it completes, unless the process is killed or power fails
   * first.
   *
   * @param source Must not change until `done` is called. An invariant checks this.
   */
  write(
    inode: SimInode,
    source: Uint8Array,
    position: number,
    durable: boolean,
    path: string,
    done: (error: Error | null, bytes: number) => void,
  ): void {
    const error = this.#writeFault(inode, source, position, path);
    if (error !== null) {
      this.#world.schedule(this.pickLatencyMs(path), () => done(error, 0));
      return;
    }
    const length = this.#faults.lengthOf(source.length, path);
    const bytes = Buffer.from(source.subarray(0, length));
    const write: InFlightWrite = { inode, path, bytes, position, durable };
    this.#inFlight.add(write);
    this.#world.schedule(this.pickLatencyMs(path), () => {
      if (!this.#inFlight.delete(write)) return;
      this.#applyWrite(write);
      const unchanged = bytes.equals(source.subarray(0, length));
      invariant(unchanged, "bytes passed to a write do not change until it completes");
      done(null, length);
    });
  }

  /** Performs a blocking write. Returns the number of bytes written, or throws. */
  writeNow(
    inode: SimInode,
    source: Uint8Array,
    position: number,
    durable: boolean,
    path: string,
  ): number {
    const error = this.#writeFault(inode, source, position, path);
    if (error !== null) throw error;
    const length = this.#faults.lengthOf(source.length, path);
    this.#applyWrite({ inode, path, bytes: source.subarray(0, length), position, durable });
    return length;
  }

  /**
   * Decides at random whether a sync fails. If it does, any of the file's unsynced sectors may be
   * lost.
   */
  failsSync(inode: SimInode, path: string): boolean {
    if (!this.#faults.shouldInject("syncError", path)) return false;
    inode.loseUnsynced(this.#faults.random);
    return true;
  }

  /** Makes the first `upTo` changes of a file durable. */
  sync(inode: SimInode, upTo: number, path: string): void {
    inode.sync(upTo);
    const { trace } = this.#world;
    if (trace === null) return;
    trace.mixText(TraceKind.sync, path, upTo);
    trace.note?.(`${this.#world.stamp} ${this.#host} sync ${path}`);
  }

  /** @throws ENOSPC if the file would grow beyond the disk's capacity. */
  truncate(inode: SimInode, lengthBytes: number, path: string): void {
    if (this.#isFull(lengthBytes - inode.size)) throw systemError("ENOSPC", path);
    inode.truncate(lengthBytes);
  }

  #applyWrite(write: Omit<InFlightWrite, "bytes"> & { readonly bytes: Uint8Array }): void {
    const { inode, path, bytes, position, durable } = write;
    if (this.#world.trace !== null) this.#traceWrite(path, position, bytes);
    if (this.#faults.shouldInject("misdirectedWrite", path))
      this.#misdirect(inode, path, bytes, position);
    else if (durable) inode.writeDurable(bytes, position);
    else inode.write(bytes, position);
  }

  /**
   * Writes the bytes to a random other sector. The write is lost if the chosen sector is the
   * intended one.
   */
  #misdirect(inode: SimInode, path: string, bytes: Uint8Array, position: number): void {
    const { random } = this.#faults;
    if (position + bytes.length > inode.size) inode.truncate(position + bytes.length);
    const extension = path.slice(path.lastIndexOf("."));
    const directory = path.slice(0, path.lastIndexOf("/") + 1);
    const isSibling = (other: string): boolean =>
      other !== path &&
      other.endsWith(extension) &&
      other.slice(0, other.lastIndexOf("/") + 1) === directory &&
      this.faults?.paths?.(other) !== false;
    const siblings = this.#names.paths().filter(isSibling);
    const isElsewhere = siblings.length > 0 && random.chance(0.5);
    const victim = isElsewhere ? siblings[random.between(0, siblings.length - 1)]! : path;
    const target = isElsewhere ? this.#names.find(victim) : inode;
    const sector = random.between(0, Math.max(0, Math.floor(target.size / SECTOR_BYTES) - 1));
    const at = sector * SECTOR_BYTES + (position % SECTOR_BYTES);
    const fitting = bytes.subarray(0, Math.max(0, target.size - at));
    if (target === inode && at === position) return;
    target.writeDurable(fitting, at);
    this.#world.fault("misdirected", `${this.#host} ${path} ${position} to ${victim} ${at}`);
  }

  /**
   * Returns the error with which a write fails, or null. A random write error also tears the write.
   */
  #writeFault(inode: SimInode, source: Uint8Array, position: number, path: string): Error | null {
    const planned = this.#faults.takePlanned("write", path);
    if (planned !== null) return planned;
    if (this.#isFull(position + source.length - inode.size)) return systemError("ENOSPC", path);
    if (!this.#faults.shouldInject("writeError", path)) return null;
    inode.tear(source, position, this.#faults.random);
    return systemError("EIO", path);
  }

  #isFull(growthBytes: number): boolean {
    if (growthBytes <= 0 || this.limitBytes === Number.POSITIVE_INFINITY) return false;
    return this.usedBytes + growthBytes > this.limitBytes;
  }

  #traceWrite(path: string, position: number, bytes: Uint8Array): void {
    const { trace } = this.#world;
    if (trace === null) return;
    const location = Math.imul(trace.hashOf(path) ^ position, 0x9e3779b1) ^ bytes.length;
    trace.mix(TraceKind.write, location, crc32(bytes, 0, bytes.length));
    trace.note?.(
      `${this.#world.stamp} ${this.#host} write ${path} ${position} ${bytes.length} bytes`,
    );
  }
}
