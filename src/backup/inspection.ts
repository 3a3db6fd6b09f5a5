// Checks whether the files of a backup are still usable. Unlike a full check (`check.ts`), it is
// fast enough to run before each recovery point.
import { codeOf, DbError } from "../base/errors.ts";
import { asCorruption, type BackupDirectory } from "./backup-directory.ts";
import {
  type BaseSnapshot,
  filesOfBase,
  type RecoveryPoint,
  type StoredFile,
} from "./recovery-point.ts";
import { corruptFileError, isLongEnough, readStored } from "./stored-file.ts";
import { filesOfChain, type RestoreChain, restoreChainOf } from "./restore-chain.ts";

/** The files needed to restore a recovery point, and the faults found in them. */
export interface InspectedRecoveryPoint {
  /** By shard, for the shards whose files are intact. */
  readonly chains: ReadonlyMap<number, RestoreChain>;
  /** One error for each shard that is not in `chains`. */
  readonly corruption: readonly DbError[];
}

/** Inspects one listing of a backup directory. Its methods return the first fault, or null. */
export class Inspection {
  readonly #directory: BackupDirectory;
  readonly #present: ReadonlySet<string>;
  readonly #marked: ReadonlySet<string>;
  /** The files that have been verified. The chains of a split's shards share files. */
  readonly #verified = new Map<string, DbError | null>();
  #readBytesLeft: number;

  private constructor(
    directory: BackupDirectory,
    present: ReadonlySet<string>,
    marked: ReadonlySet<string>,
    readBytesMax: number,
  ) {
    this.#directory = directory;
    this.#present = present;
    this.#marked = marked;
    this.#readBytesLeft = readBytesMax;
  }

  /** @param readBytesMax How much thorough inspections may read in total to compare digests. */
  static async of(directory: BackupDirectory, readBytesMax = 0): Promise<Inspection> {
    const present = new Set(await directory.shardFiles());
    return new Inspection(directory, present, await directory.markedFiles(), readBytesMax);
  }

  /** Finds a file that is missing or marked as corrupt, without opening it. */
  faultOf({ name }: StoredFile): DbError | null {
    if (!this.#present.has(name)) return this.#corrupt(name, "is missing");
    return this.#marked.has(name) ? this.#corrupt(name, "was found to be corrupt") : null;
  }

  /** A base snapshot has few files, so their sizes are checked as well. */
  faultOfBase(base: BaseSnapshot): Promise<DbError | null> {
    return firstFault(filesOfBase(base), (file) => this.#faultOfLength(file, false));
  }

  /** @param isThorough Chooses the shards whose files are read, within the budget. */
  async chainsOf(
    recoveryPoint: RecoveryPoint,
    isThorough: (chain: RestoreChain) => boolean = () => false,
  ): Promise<InspectedRecoveryPoint> {
    const chains = new Map<number, RestoreChain>();
    const corruption: DbError[] = [];
    for (const { shard } of recoveryPoint.shards) {
      const chain =
        (await restoreChainOf(this.#directory, recoveryPoint, shard, recoveryPoint.timeMs).catch(
          asCorruption,
        )) ??
        corruptFileError(
          this.#directory.directory,
          `no longer has a base snapshot of shard ${shard}`,
        );
      if (chain instanceof DbError) {
        corruption.push(chain);
        continue;
      }
      const fault = await this.faultOfChain(chain, isThorough(chain));
      if (fault === null) chains.set(shard, chain);
      else corruption.push(fault);
    }
    return { chains, corruption };
  }

  async faultOfChain(chain: RestoreChain, isThorough = false): Promise<DbError | null> {
    if (isThorough) return firstFault(filesOfChain(chain), (file) => this.#verify(file));
    const { base, source } = chain;
    const fault = await (source === null ? this.faultOfBase(base) : this.faultOfChain(source));
    return fault ?? firstFault(chain.entries, (file) => this.faultOf(file));
  }

  async #faultOfLength(file: StoredFile, isExact: boolean): Promise<DbError | null> {
    const fault = this.faultOf(file);
    if (fault !== null || (await isLongEnough(this.#directory.store, file, isExact))) return fault;
    return this.#corrupt(file.name, "is truncated");
  }

  /** Verifies a file, and marks it if it is corrupt, so that fast inspections find it too. */
  async #verify(file: StoredFile): Promise<DbError | null> {
    let fault = this.faultOf(file) ?? this.#verified.get(file.name) ?? null;
    if (fault !== null || this.#verified.has(file.name)) return fault;
    if (file.bytes > this.#readBytesLeft) fault = await this.#faultOfLength(file, true);
    else {
      this.#readBytesLeft -= file.bytes;
      fault = await faultOfContents(this.#directory, file);
    }
    this.#verified.set(file.name, fault);
    if (fault !== null) await this.#directory.markCorrupt(file.name);
    return fault;
  }

  #corrupt(name: string, what: string): DbError {
    return corruptFileError(`${this.#directory.directory}/${name}`, what);
  }
}

/** Reads a file and compares its digest. Returns null if it is intact. */
export async function faultOfContents(
  directory: BackupDirectory,
  file: StoredFile,
  onRead?: (bytes: number) => void,
): Promise<DbError | null> {
  try {
    for await (const { length } of readStored(directory.store, file)) onRead?.(length);
    return null;
  } catch (error) {
    if (codeOf(error) !== "EIO") return asCorruption(error);
    return corruptFileError(`${directory.directory}/${file.name}`, "cannot be read (EIO)");
  }
}

async function firstFault(
  files: readonly StoredFile[],
  faultOf: (file: StoredFile) => Promise<DbError | null> | DbError | null,
): Promise<DbError | null> {
  for (const file of files) {
    const fault = await faultOf(file);
    if (fault !== null) return fault;
  }
  return null;
}
