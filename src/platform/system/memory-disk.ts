// An in-memory `Disk` for databases that do not outlive their process. Unlike the simulated disk,
// it has no faults.
import { invariant } from "../../base/invariant.ts";
import type { Disk, DiskDone, DiskFile, DiskLock, OpenOptions } from "../disk.ts";
import { setImmediate } from "./real-timers.ts";

const INITIAL_BYTES = 4096;

/** The contents of a file, which stay the same object when the file is renamed. */
class MemoryInode {
  static #count = 0;
  readonly number = ++MemoryInode.#count;
  bytes: Buffer = Buffer.alloc(0);
  size = 0;

  write(source: Uint8Array, position: number): void {
    const end = position + source.length;
    if (end > this.bytes.length) {
      const grown = Buffer.alloc(Math.max(end, this.bytes.length * 2, INITIAL_BYTES));
      this.bytes.copy(grown, 0, 0, this.size);
      this.bytes = grown;
    }
    this.bytes.set(source, position);
    this.size = Math.max(this.size, end);
  }

  truncate(length: number): void {
    if (length > this.size) this.write(new Uint8Array(1), length - 1);
    this.bytes.fill(0, length, this.size);
    this.size = length;
  }
}

/** A private file system. Paths are separated by `/` and are not normalized. */
export class MemoryDisk implements Disk {
  readonly #files = new Map<string, MemoryInode>();
  readonly #directories = new Set<string>([""]);
  readonly #locks = new Set<string>();

  async open(path: string, { mode }: OpenOptions): Promise<DiskFile> {
    const known = this.#files.get(path);
    if (known !== undefined) {
      if (mode === "exclusive") throw systemError("EEXIST", path);
      return new MemoryFile(path, known, mode === "read");
    }
    if (mode === "read" || mode === "write") throw systemError("ENOENT", path);
    this.#requireParent(path);
    const made = new MemoryInode();
    this.#files.set(path, made);
    return new MemoryFile(path, made, false);
  }

  async makeDirectory(path: string): Promise<void> {
    this.#requireParent(path);
    this.#directories.add(path);
  }

  async list(path: string): Promise<string[]> {
    const all = [...this.#files.keys(), ...this.#directories];
    const inside = all.filter((each) => each !== "" && parentOf(each) === path);
    return inside.map((each) => each.slice(path.length + 1)).toSorted();
  }

  async rename(from: string, to: string): Promise<void> {
    this.#requireParent(to);
    this.#files.set(to, this.#find(from));
    this.#files.delete(from);
  }

  async link(existing: string, path: string): Promise<void> {
    this.#requireParent(path);
    if (this.#files.has(path)) throw systemError("EEXIST", path);
    this.#files.set(path, this.#find(existing));
  }

  async remove(path: string): Promise<void> {
    this.#find(path);
    this.#files.delete(path);
  }

  async removeDirectory(path: string): Promise<void> {
    if ((await this.list(path)).length > 0) throw systemError("ENOTEMPTY", path);
    if (!this.#directories.delete(path)) throw systemError("ENOENT", path);
  }

  async syncDirectory(): Promise<void> {}

  async freeBytes(): Promise<number> {
    return Number.MAX_SAFE_INTEGER;
  }

  async lock(directory: string): Promise<DiskLock> {
    if (this.#locks.has(directory)) throw systemError("EBUSY", directory);
    this.#locks.add(directory);
    return {
      release: async () => {
        this.#locks.delete(directory);
      },
    };
  }

  #requireParent(path: string): void {
    if (!this.#directories.has(parentOf(path))) throw systemError("ENOENT", path);
  }

  #find(path: string): MemoryInode {
    const found = this.#files.get(path);
    if (found === undefined) throw systemError("ENOENT", path);
    return found;
  }
}

class MemoryFile implements DiskFile {
  readonly path: string;
  readonly #contents: MemoryInode;
  readonly #isReadOnly: boolean;
  #isOpen = true;

  constructor(path: string, contents: MemoryInode, isReadOnly: boolean) {
    this.path = path;
    this.#contents = contents;
    this.#isReadOnly = isReadOnly;
  }

  async size(): Promise<number> {
    return this.#contents.size;
  }

  async identity(): Promise<string> {
    return `${this.#contents.number}`;
  }

  async read(
    target: Uint8Array,
    offset: number,
    length: number,
    position: number,
  ): Promise<number> {
    return this.readNow(target, offset, length, position);
  }

  readNow(target: Uint8Array, offset: number, length: number, position: number): number {
    const { bytes, size } = this.#contents;
    const count = Math.max(0, Math.min(length, size - position));
    target.set(bytes.subarray(position, position + count), offset);
    return count;
  }

  readsSoon(): boolean {
    return true;
  }

  write(
    source: Uint8Array,
    offset: number,
    length: number,
    position: number,
    done: DiskDone,
  ): void {
    if (this.#isReadOnly) {
      setImmediate(done, systemError("EBADF", this.path), 0);
      return;
    }
    this.writeNow(source, offset, length, position);
    setImmediate(done, null, length);
  }

  writeNow(source: Uint8Array, offset: number, length: number, position: number): number {
    invariant(this.#isOpen, "a closed file is not written");
    this.#contents.write(source.subarray(offset, offset + length), position);
    return length;
  }

  sync(done: DiskDone): void {
    setImmediate(done, null, 0);
  }

  async truncate(lengthBytes: number): Promise<void> {
    this.#contents.truncate(lengthBytes);
  }

  async close(): Promise<void> {
    this.#isOpen = false;
  }
}

function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf("/")));
}

function systemError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}
