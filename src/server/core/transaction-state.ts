// The queued commands and watched keys that a session holds for its next EXEC. Several features
// read this state. `features/transactions/` fills it and runs the commands.
import { createHash } from "node:crypto";
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { decodeOperation, OperationBuffer } from "../../commands/internal/operation.ts";
import {
  addToWatchList,
  visitWatched,
  WATCH_HEADER_BYTES,
  type WatchedVersion,
} from "../../commands/internal/transaction.ts";
import { Args } from "../../resp/args.ts";
import type { CommandEntry } from "./command-entry.ts";
import type { SessionUser } from "./users.ts";

const INITIAL_LIST_BYTES = 128;
/** The lists that later WATCH commands take, because allocating is slow. */
const spareLists: OperationBuffer[] = [];
const SPARE_LISTS_MAX = 64;
/**
 * Longer keys are identified by a digest, because V8 does not hash very long strings, so a `Set`
 * would compare each one with all others of its length.
 */
const SHORT_KEY_BYTES = 256;
/** The approximate memory overhead of one string in a `Set`, in bytes. */
const NAME_BYTES = 48;

/** What MULTI has queued so far. */
export interface OpenTransaction {
  /** Whether a queued command or a key to watch was rejected. EXEC then aborts. */
  failed: boolean;
  /** Whether the node's state caused such a rejection, as a full disk does. */
  failedByNode: boolean;
  /** The concatenated encoded operations, and the offset of each. */
  readonly operations: OperationBuffer;
  readonly starts: number[];
  /** The table entry of each queued command. Session commands among them run on EXEC. */
  readonly entries: CommandEntry[];
  /** The user whose permissions the queued commands were checked against. */
  user: SessionUser;
  writes: boolean;
  /** Whether any of the commands goes through the Raft log, in which case all of them do. */
  isLogged: boolean;
  /** Whether the transaction contains scripts, so that the leader must run it before logging it. */
  hasScripts: boolean;
  /** The version of the function libraries at MULTI. */
  readonly librariesVersion: number | undefined;
  /** Whether a failing command rolls back the commands before it. */
  readonly isAtomic: boolean;
}

/** Whether a command is FCALL or FCALL_RO, whose queued form contains the function's library. */
export function callsFunction({ name }: CommandEntry): boolean {
  return name === "fcall" || name === "fcall_ro";
}

/** Decodes the queued command at offset `at` into `args`, with `name` restored as argument 0. */
export function decodeQueued(queued: OperationBuffer, at: number, name: string, args: Args): void {
  decodeOperation(queued.bytes, queued.view, at, args);
  const size = queued.view.getUint32(at, true);
  const bytes = Buffer.concat([Buffer.from(name), queued.bytes.subarray(at, at + size)]);
  for (let i = 1; i < args.count; i++) args.offsets[i]! += name.length - at;
  args.offsets[0] = 0;
  args.lengths[0] = name.length;
  args.setMemory(bytes, viewOf(bytes));
}

/**
 * The keys under WATCH. Each key is stored once, with the version that it had when first watched.
 */
export class WatchedKeys {
  /** The keys in the encoding that EXEC submits. */
  readonly list: OperationBuffer = spareLists.pop() ?? new OperationBuffer(INITIAL_LIST_BYTES);
  readonly #names = new Set<string>();
  /** The keys that the node has failed to watch. */
  readonly #missed = new Set<string>();
  #nameBytes = 0;
  #isOversized = false;

  /** Whether a key could not be watched. Its changes would go undetected, so EXEC must fail. */
  get isIncomplete(): boolean {
    return this.#isOversized || this.#missed.size > 0;
  }

  get count(): number {
    return this.#names.size;
  }

  /** The approximate memory use, in bytes. */
  get bytes(): number {
    return this.list.length + this.#nameBytes;
  }

  /** Watches the key at argument index `key`. Returns false if that would exceed the size limit. */
  add(version: WatchedVersion, args: Args, key: number): boolean {
    const name = nameOf(version.database, args, key);
    if (this.#names.has(name)) return true;
    const length = args.length(key);
    if (this.list.length + WATCH_HEADER_BYTES + length > limits.watchedBytesMax) {
      this.#isOversized = true;
      return false;
    }
    this.#names.add(name);
    if (!this.#missed.delete(name)) this.#nameBytes += NAME_BYTES + name.length;
    addToWatchList(this.list, version, args.bytes, args.view, args.offset(key), length);
    return true;
  }

  /** Visits the keys in `list` until the visitor returns false, and then returns false too. */
  visit(visit: (keyAt: number, keyLength: number) => boolean): boolean {
    const args = new Args(2);
    args.setMemory(this.list.bytes, this.list.view);
    args.lengths[1] = this.list.length;
    return visitWatched(args, visit);
  }

  /** Gives up the list, which must not be used afterward. */
  release(): void {
    this.list.clear();
    const isSmall = this.list.bytes.length === INITIAL_LIST_BYTES;
    if (isSmall && spareLists.length < SPARE_LISTS_MAX) spareLists.push(this.list);
  }

  /** Records the keys of a failed WATCH. */
  addMissed(database: number, args: Args): void {
    for (let key = 1; key < args.count && !this.#isOversized; key++) {
      const name = nameOf(database, args, key);
      if (this.#names.has(name) || this.#missed.has(name)) continue;
      this.#missed.add(name);
      this.#nameBytes += NAME_BYTES + name.length;
      this.#isOversized = this.bytes > limits.watchedBytesMax;
    }
  }
}

function nameOf(database: number, args: Args, key: number): string {
  if (args.length(key) <= SHORT_KEY_BYTES) return `${database} ${args.text(key)}`;
  return `${database}#${createHash("sha256").update(args.bytesAt(key)).digest("base64")}`;
}
