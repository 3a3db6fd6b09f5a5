// The directory tree of a simulated file system. Changes to directory entries are visible
// immediately, but are durable only after the directory is synced.
import { invariant } from "../../base/invariant.ts";
import { SimInode } from "./sim-inode.ts";
import type { SimRandom } from "./sim-random.ts";

/** The target of a directory entry. */
export type SimDirectoryEntry = SimInode | "directory";

interface EntryChange {
  readonly name: string;
  /** The entry's new target, or null if the entry is removed. */
  readonly node: SimDirectoryEntry | null;
}

class Directory {
  names = new Map<string, SimDirectoryEntry>();
  durable = new Map<string, SimDirectoryEntry>();
  /**
   * The operations since the last sync. The changes of one operation, such as a rename, survive a
   * power failure together or not at all.
   */
  pending: EntryChange[][] = [];
}

/**
 * All directories of one host. Paths are absolute or relative, are separated by `/`, and are not
 * resolved.
 */
export class SimDirectoryTree {
  readonly #directories = new Map<string, Directory>([
    ["", new Directory()],
    ["/", new Directory()],
  ]);

  makeDirectory(path: string): void {
    const clean = cleanPath(path);
    const parent = parentOf(clean);
    const isKnown = this.#directories.has(clean);
    if (isKnown && (parent === clean || this.has(clean))) return;
    // A removed directory stays in the map, because a power failure may undo its removal.
    const hasParent = this.#directories.has(parent) && (parent.length <= 1 || this.has(parent));
    if (!hasParent) throw systemError("ENOENT", path);
    if (!isKnown) this.#directories.set(clean, new Directory());
    this.#change(parent, [{ name: nameOf(clean), node: "directory" }]);
  }

  /** Creates a directory and its parents, and makes them durable immediately. */
  makeDurableDirectory(path: string): void {
    const parent = parentOf(path);
    if (parent !== path) this.makeDurableDirectory(parent);
    this.makeDirectory(path);
    this.syncDirectory(parent);
  }

  find(path: string): SimInode {
    const node = this.#directory(parentOf(cleanPath(path)))?.names.get(nameOf(cleanPath(path)));
    if (node === undefined) throw systemError("ENOENT", path);
    if (node === "directory") throw systemError("EISDIR", path);
    return node;
  }

  has(path: string): boolean {
    const directory = this.#directory(parentOf(cleanPath(path)));
    return directory?.names.has(nameOf(cleanPath(path))) ?? false;
  }

  create(path: string): SimInode {
    const clean = cleanPath(path);
    if (this.#directory(parentOf(clean)) === undefined) throw systemError("ENOENT", path);
    const inode = new SimInode();
    this.#change(parentOf(clean), [{ name: nameOf(clean), node: inode }]);
    return inode;
  }

  list(path: string): string[] {
    return [...(this.#directory(cleanPath(path))?.names.keys() ?? [])].sort();
  }

  rename(from: string, to: string): void {
    const [source, target] = [cleanPath(from), cleanPath(to)];
    const isDirectory =
      this.#directory(parentOf(source))?.names.get(nameOf(source)) === "directory";
    const node = isDirectory ? "directory" : this.find(from);
    if (this.#directory(parentOf(target)) === undefined) throw systemError("ENOENT", to);
    const removal: EntryChange = { name: nameOf(source), node: null };
    const addition: EntryChange = { name: nameOf(target), node };
    if (parentOf(source) === parentOf(target)) {
      this.#change(parentOf(source), [removal, addition]);
    } else {
      this.#change(parentOf(target), [addition]);
      this.#change(parentOf(source), [removal]);
    }
    if (isDirectory) this.#moveContents(source, target);
  }

  /** Directories are stored by path, so the renaming of one is durable immediately. */
  #moveContents(source: string, target: string): void {
    const moved = [...this.#directories].filter(([path]) => `${path}/`.startsWith(`${source}/`));
    for (const [path, directory] of moved) {
      this.#directories.delete(path);
      this.#directories.set(target + path.slice(source.length), directory);
    }
    this.syncDirectory(parentOf(source));
    this.syncDirectory(parentOf(target));
  }

  link(existing: string, path: string): void {
    const [node, clean] = [this.find(existing), cleanPath(path)];
    if (this.#directory(parentOf(clean)) === undefined) throw systemError("ENOENT", path);
    if (this.has(clean)) throw systemError("EEXIST", path);
    this.#change(parentOf(clean), [{ name: nameOf(clean), node }]);
  }

  remove(path: string): void {
    this.find(path);
    this.#change(parentOf(cleanPath(path)), [{ name: nameOf(cleanPath(path)), node: null }]);
  }

  /** Removes an empty directory. Its state is kept, because the removal may not be durable. */
  removeDirectory(path: string): void {
    const clean = cleanPath(path);
    const directory = this.has(clean) ? this.#directories.get(clean) : undefined;
    if (directory === undefined) throw systemError("ENOENT", path);
    if (directory.names.size > 0) throw systemError("ENOTEMPTY", path);
    this.#change(parentOf(clean), [{ name: nameOf(clean), node: null }]);
  }

  syncDirectory(path: string): void {
    const directory = this.#directory(cleanPath(path));
    if (directory === undefined) throw systemError("ENOENT", path);
    for (const step of directory.pending) applyStep(directory.durable, step);
    directory.pending = [];
  }

  /** Models a power failure: each directory keeps a random prefix of its unsynced changes. */
  crash(random: SimRandom): void {
    for (const directory of this.#directories.values()) {
      const kept = random.between(0, directory.pending.length);
      for (const step of directory.pending.slice(0, kept)) applyStep(directory.durable, step);
      directory.pending = [];
      directory.names = new Map(directory.durable);
    }
    // A directory that lost its entry disappears with its contents. Parents precede their children
    // in the map.
    for (const path of this.#directories.keys()) {
      if (path === "" || path === "/") continue;
      const isNamed = this.#directory(parentOf(path))?.names.has(nameOf(path)) === true;
      if (!isNamed) this.#directories.delete(path);
    }
  }

  /** Returns the paths of all files, sorted by code unit. */
  paths(): string[] {
    const paths: string[] = [];
    for (const [directory, { names }] of this.#directories) {
      const prefix = directory === "" || directory === "/" ? directory : `${directory}/`;
      for (const [name, node] of names) if (node !== "directory") paths.push(prefix + name);
    }
    return paths.sort();
  }

  /** Returns each file once, including files whose removal is not durable yet. */
  inodes(): SimInode[] {
    const found = new Set<SimInode>();
    for (const directory of this.#directories.values()) {
      for (const node of [...directory.names.values(), ...directory.durable.values()]) {
        if (node !== "directory") found.add(node);
      }
    }
    return [...found];
  }

  #directory(path: string): Directory | undefined {
    return this.#directories.get(path);
  }

  #change(path: string, step: EntryChange[]): void {
    const directory = this.#directory(path);
    invariant(directory !== undefined, "entries change only in directories that exist");
    applyStep(directory.names, step);
    directory.pending.push(step);
  }
}

/**
 * Creates an error with a system error code. It has no stack trace, which is expensive and would
 * not be used.
 */
export function systemError(code: string, path: string): Error {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  const error = Object.assign(new Error(`${code}: ${path}`), { code });
  Error.stackTraceLimit = stackTraceLimit;
  return error;
}

function applyStep(names: Map<string, SimDirectoryEntry>, step: EntryChange[]): void {
  for (const { name, node } of step) {
    if (node === null) names.delete(name);
    else names.set(name, node);
  }
}

function cleanPath(path: string): string {
  const cleaned = path.replace(/\/+/g, "/").replace(/^\.\//, "");
  return cleaned.length > 1 && cleaned.endsWith("/") ? cleaned.slice(0, -1) : cleaned;
}

function parentOf(path: string): string {
  const slash = path.lastIndexOf("/");
  if (slash === -1) return "";
  return slash === 0 ? "/" : path.slice(0, slash);
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}
