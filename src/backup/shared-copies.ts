// Stores a value log file once, although several shards refer to it after a split. Every copy after
// the first is a hard link, as in the data directory of a node. See docs/internals/backups.md.
import { codeOf } from "../base/errors.ts";
import type { Disk } from "../platform/disk.ts";

/** The files that have been copied to one data directory. */
export class SharedCopies {
  readonly #disk: Disk;
  /** The path of a complete and synced copy, by the key of its contents. */
  readonly #paths = new Map<string, string>();

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /**
   * Creates the file `path`. The caller must sync its directory.
   *
   * @param key Equal for files with equal contents. Null if the file cannot be identified.
   * @param write Writes and syncs the file. It is called unless an earlier copy can be linked.
   */
  async place(key: string | null, path: string, write: () => Promise<void>): Promise<void> {
    const known = key === null ? undefined : this.#paths.get(key);
    if (known === undefined || !(await this.#tryLink(known, path))) await write();
    if (key !== null) this.#paths.set(key, path);
  }

  /** Must be called if the files of a directory are deleted, and their names may be used again. */
  forget(directory: string): void {
    for (const [key, path] of this.#paths) {
      if (path.startsWith(`${directory}/`)) this.#paths.delete(key);
    }
  }

  async #tryLink(existing: string, path: string): Promise<boolean> {
    try {
      await this.#disk.link(existing, path);
      return true;
    } catch (error) {
      // The first copy has been deleted, or the file system has no links. Any other cause stops the
      // write too.
      if (codeOf(error) === null) throw error;
      return false;
    }
  }
}
