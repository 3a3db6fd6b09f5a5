// Finds the value log files to which nothing refers, and deletes them unless a reader holds them.
import { failpoints } from "../../base/failpoints.ts";
import { strict } from "../../base/invariant.ts";
import type { ValueFile, ValueFileTable, ValueLogTotals } from "./value-file.ts";

/** Files that are not deleted before `release`, even if nothing refers to them. */
export interface HeldValueFiles {
  readonly files: readonly Readonly<
    Pick<ValueFile, "number" | "file" | "bytes" | "settledBytes">
  >[];
  release(): void;
}

/** The size of a file, and how much of it is referenced. */
export interface ValueFileUsage {
  readonly number: number;
  readonly bytes: number;
  readonly usedBytes: number;
  /** Whether a reader such as a backup prevents the file's deletion. See `hold`. */
  readonly isHeld: boolean;
  /** Whether the file is unreferenced, and can be deleted after the next snapshot. */
  readonly isUnused: boolean;
  /** See {@link ValueFile.identity}. */
  readonly identity: string;
  /** See {@link ValueFile.isInherited}. */
  readonly isInherited: boolean;
  /** See {@link ValueFile.mayHaveValues}. */
  readonly mayHaveValues: boolean;
}

export class ValueFileDeletion {
  /** Returns whether another shard has a link to a file, so that deleting it frees nothing. */
  isLinkedElsewhere: (number: number, identity: string) => boolean = () => false;
  readonly #log: ValueLogTotals;
  readonly #table: ValueFileTable;

  constructor(log: ValueLogTotals, table: ValueFileTable) {
    this.#log = log;
    this.#table = table;
  }

  /** The disk space that the next snapshot frees, by allowing files to be deleted. */
  get unusedBytes(): number {
    return this.usage()
      .filter(
        ({ number, identity, isUnused }) => isUnused && !this.isLinkedElsewhere(number, identity),
      )
      .reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /**
   * Prevents the deletion of the current files, which contain all that the newest snapshot needs.
   */
  hold(): HeldValueFiles {
    const held = [...this.#table.files.values()].filter(({ bytes }) => bytes > 0);
    for (const each of held) each.holders++;
    const files = held.map((each) => ({ ...each }));
    const release = (): void => {
      for (const each of held.splice(0)) each.holders--;
    };
    return { files, release };
  }

  /** Returns the unreferenced files. They can be deleted once a snapshot started now is durable. */
  unused(): number[] {
    return this.usage().flatMap(({ number, isUnused }) => (isUnused ? [number] : []));
  }

  usage(): ValueFileUsage[] {
    return [...this.#table.files.values()].map((file) => {
      const { number, bytes, writing, holders, identity, isInherited, mayHaveValues } = file;
      const usedBytes = this.#log.usedBytesOf(number);
      const isClosed = !this.#table.isCurrent(file) && writing + holders === 0;
      const isUnused = isClosed && usedBytes === 0;
      const isHeld = holders > 0;
      return { number, bytes, usedBytes, isHeld, isUnused, identity, isInherited, mayHaveValues };
    });
  }

  async remove(numbers: readonly number[]): Promise<void> {
    for (const number of numbers) {
      const found = this.#table.files.get(number);
      // Records may have started to refer to the file's last entries since it was listed.
      if (found === undefined || found.holders > 0 || this.#log.usedBytesOf(number) > 0) continue;
      strict.invariant?.(!this.#table.isCurrent(found), "a current file is never deleted");
      this.#table.files.delete(number);
      this.#log.diskBytes -= found.bytes;
      if (found.isInherited) this.#log.inheritedBytes -= found.bytes;
      const isLastLink = !this.isLinkedElsewhere(number, found.identity);
      for (const user of this.#table.users) user.forget(number);
      // A read of a value that has since been relocated may still be in flight.
      await Promise.allSettled(this.#table.inFlight);
      await found.file.close();
      await this.#table.disk.remove(found.file.path);
      if (isLastLink) this.#log.onGrowth(-found.bytes);
      failpoints.reached?.("values.removed");
    }
    // A journaling file system may not release the space until the deletion is in its journal.
    if (numbers.length > 0) await this.#table.disk.syncDirectory(this.#log.directory);
  }
}
