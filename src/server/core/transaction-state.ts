// The keys that one client has under WATCH: each once, with the version that it had first.
import { createHash } from "node:crypto";
import { limits } from "../../base/limits/limits.ts";
import { OperationBuffer } from "../../commands/log/operation.ts";
import {
  addToWatchList,
  WATCH_HEADER_BYTES,
  type WatchedVersion,
} from "../../commands/log/transaction.ts";
import type { Args } from "../../resp/args.ts";

const LIST_BYTES_FIRST = 128;
/** Longer keys are known by a digest: a set tells very long texts apart by comparing them all. */
const SHORT_KEY_BYTES = 256;
/** About what a name takes in a set, beside its characters. */
const NAME_BYTES = 48;

export class WatchedKeys {
  /** As EXEC wants them. */
  readonly list: OperationBuffer = new OperationBuffer(LIST_BYTES_FIRST);
  /** A key did not fit in: nobody would notice its change, so no transaction may run. */
  lacksKeys = false;
  readonly #names = new Set<string>();
  #nameBytes = 0;

  get count(): number {
    return this.#names.size;
  }

  /** Memory that they take. */
  get bytes(): number {
    return this.list.length + this.#nameBytes;
  }

  /** Watches the key that is this argument; false: there is no room for it. */
  add(version: WatchedVersion, args: Args, key: number): boolean {
    const name = nameOf(version.database, args, key);
    if (this.#names.has(name)) return true;
    const length = args.length(key);
    if (this.list.length + WATCH_HEADER_BYTES + length > limits.watchedBytesMax) {
      this.lacksKeys = true;
      return false;
    }
    this.#names.add(name);
    this.#nameBytes += NAME_BYTES + name.length;
    addToWatchList(this.list, version, args.bytes, args.view, args.offset(key), length);
    return true;
  }
}

function nameOf(database: number, args: Args, key: number): string {
  if (args.length(key) <= SHORT_KEY_BYTES) return `${database} ${args.text(key)}`;
  return `${database}#${createHash("sha256").update(args.look(key)).digest("base64")}`;
}
