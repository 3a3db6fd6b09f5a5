// The list of all data commands that clients can call, a table that finds a command by name or ID,
// and functions that find the keys among a command's arguments.
import { invariant } from "../base/invariant.ts";
import type { Args } from "../resp/args.ts";
import type { DataCommand, KeySpecification } from "./command.ts";
import { hashCommands } from "./hashes/hash-commands.ts";
import { parseSafeInteger } from "./integers.ts";
import { jsonCommands } from "./json/json-commands.ts";
import { throttleCommand } from "./rate-limit/throttle.ts";
import { lockCommands } from "./locks/lock-commands.ts";
import { listCommands } from "./lists/list-commands.ts";
import { setCommands } from "./sets/set-commands.ts";
import { sortedSetCommands } from "./sorted-sets/sorted-set-commands.ts";
import { positionCommands } from "./geo/positions.ts";
import { searchCommands } from "./geo/search.ts";
import { streamCommands } from "./streams/stream-commands.ts";
import { bitmapCommands } from "./bitmaps/bitmap-commands.ts";
import { hyperLogLogCommands } from "./hyperloglog/hyperloglog-commands.ts";
import { objectCommands } from "./keys/object-commands.ts";
import { sortCommands } from "./sorting/sort-commands.ts";
import { stringCommands } from "./strings/string-commands.ts";
import { databaseCommands } from "./keys/databases.ts";
import { expiryCommands } from "./keys/expiry.ts";
import { keyCommands } from "./keys/keys.ts";
import { scanCommands } from "./keys/scan.ts";

/** All data commands that clients call by name. */
export const dataCommands: readonly DataCommand[] = [
  ...stringCommands,
  throttleCommand,
  ...lockCommands,
  ...keyCommands,
  ...expiryCommands,
  ...databaseCommands,
  ...scanCommands,
  ...hashCommands,
  ...listCommands,
  ...setCommands,
  ...sortedSetCommands,
  ...positionCommands,
  ...searchCommands,
  ...streamCommands,
  ...jsonCommands,
  ...bitmapCommands,
  ...hyperLogLogCommands,
  ...objectCommands,
  ...sortCommands,
];

const BAR = 0x7c;
const ID_MAX = 65535;

/** An entry of a {@link CommandTable}. */
export interface CommandTableEntry {
  /** The name in lowercase ASCII. A subcommand has the form `client|list`. */
  readonly name: string;
  /** The ID, 1 to 65535, of a command that can appear in log entries. */
  readonly id?: number;
}

/**
 * Finds commands by name or by ID.
 *
 * Names are compared case-insensitively, directly on the bytes of the request, so no string is
 * created. An open-addressing table maps a hash of the length and the bytes to a command, whose
 * name is then compared.
 */
export class CommandTable<T extends CommandTableEntry> {
  readonly #commands: readonly T[];
  /** Empty, like `#slots`, until the first `lookup`, which many tables never get. */
  readonly #names: Uint8Array[] = [];
  /** The hash table. A slot contains an index into `#commands` plus one, or 0 if it is free. */
  readonly #slots: Uint16Array;
  readonly #mask: number;
  readonly #byName = new Map<string, T>();
  readonly #subcommands = new Map<string, { readonly name: Uint8Array; readonly command: T }[]>();
  readonly #byId: (T | undefined)[] = [];
  /** The length of the longest name. Longer input cannot match, so it is not hashed. */
  #longest = 0;

  /** @throws InvariantError if a name or an ID occurs twice. */
  constructor(commands: readonly T[]) {
    invariant(commands.length < ID_MAX, "a command table has fewer than 65535 commands");
    this.#commands = commands.slice();
    // Keep the table at most a quarter full, so that a lookup rarely needs a second probe.
    const size = 2 ** Math.ceil(Math.log2(Math.max(commands.length, 4) * 4));
    this.#slots = new Uint16Array(size);
    this.#mask = size - 1;
    for (const command of commands) this.#add(command);
  }

  /** All commands, in the order given. */
  get all(): readonly T[] {
    return this.#commands;
  }

  /** Finds a command by its name, ignoring case. It never returns a subcommand. */
  lookup(bytes: Uint8Array, offset: number, length: number): T | undefined {
    if (length > this.#longest) return undefined;
    let slot = hashName(bytes, offset, length) & this.#mask;
    for (;;) {
      const position = this.#slots[slot]! - 1;
      if (position < 0) return this.#hashNames() ? this.lookup(bytes, offset, length) : undefined;
      const name = this.#names[position]!;
      if (name.length === length && equalsFolded(name, bytes, offset, length)) {
        return this.#commands[position];
      }
      slot = (slot + 1) & this.#mask;
    }
  }

  /** Finds a subcommand of a container command, such as `client`. `container` must be lowercase. */
  lookupSubcommand(
    container: string,
    bytes: Uint8Array,
    offset: number,
    length: number,
  ): T | undefined {
    for (const { name, command } of this.#subcommands.get(container) ?? [])
      if (name.length === length && equalsFolded(name, bytes, offset, length)) return command;
    return undefined;
  }

  /**
   * Finds a command or subcommand (`client|list`) by its name, ignoring the case of ASCII letters.
   */
  byName(name: string): T | undefined {
    const exact = this.#byName.get(name);
    if (exact !== undefined) return exact;
    const folded = name.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
    return this.#byName.get(folded);
  }

  byId(id: number): T | undefined {
    return this.#byId[id];
  }

  /** Fills the hash table, and returns false if that has been done before. */
  #hashNames(): boolean {
    if (this.#names.length === this.#commands.length) return false;
    for (const command of this.#commands) {
      const name = Buffer.from(command.name, "latin1");
      let slot = hashName(name, 0, name.length) & this.#mask;
      while (this.#slots[slot] !== 0) slot = (slot + 1) & this.#mask;
      this.#slots[slot] = this.#names.push(name);
    }
    return true;
  }

  #add(command: T): void {
    invariant(!this.#byName.has(command.name), `only one command is named ${command.name}`);
    this.#byName.set(command.name, command);
    this.#longest = Math.max(this.#longest, command.name.length);
    const [container, name] = command.name.split("|");
    if (name !== undefined)
      this.#subcommands.getOrInsert(container!, []).push({ name: Buffer.from(name), command });
    if (command.id === undefined) return;
    invariant(command.id >= 1 && command.id <= ID_MAX, "command IDs are 1 to 65535");
    invariant(this.#byId[command.id] === undefined, `only one command has the ID ${command.id}`);
    while (this.#byId.length <= command.id) this.#byId.push(undefined);
    this.#byId[command.id] = command;
  }
}

/**
 * Computes FNV-1a over the length and the bytes. Setting bit 5 of each byte converts letters to
 * lowercase.
 */
function hashName(bytes: Uint8Array, offset: number, length: number): number {
  let hash = 0x811c9dc5 ^ length;
  const end = offset + length;
  for (let at = offset; at < end; at++) hash = Math.imul(hash ^ (bytes[at]! | 0x20), 0x01000193);
  return hash ^ (hash >>> 15);
}

/**
 * Whether bytes equal a lowercase name, ignoring case. A `|` never matches, so that a subcommand
 * cannot be called by its full name.
 */
function equalsFolded(
  name: Uint8Array,
  bytes: Uint8Array,
  offset: number,
  length: number,
): boolean {
  for (let at = 0; at < length; at++) {
    let byte = bytes[offset + at]!;
    if (byte >= 0x41 && byte <= 0x5a) byte |= 0x20;
    if (byte !== name[at] || byte === BAR) return false;
  }
  return true;
}

/**
 * Passed to a key visitor instead of an ordinal, for the destination key that
 * `KeySpecification.storeAt` finds.
 */
export const DESTINATION_KEY = -1;

/**
 * Returns the index of the last argument that can be a key at a fixed position. `count` is the
 * number of arguments, including the name. The keys are those from `first` to the result, in steps
 * of `step`. There are none if the result is below `first` or if `first` is 0.
 *
 * @example
 * const last = lastKeyIndex(command.keys, args.count);
 * for (let index = command.keys.first; index > 0 && index <= last; index += command.keys.step) {
 *   route(args, index);
 * }
 */
export function lastKeyIndex(keys: KeySpecification, count: number): number {
  if (keys.first === 0) return -1;
  return Math.min(count - 1, keys.last < 0 ? count + keys.last : keys.last);
}

/**
 * Returns the number of keys that argument `index` announces (see `KeySpecification.countAt`),
 * where each key takes `step` arguments. Returns 0 if it is not a positive integer or there are too
 * few arguments.
 */
export function countedKeys(args: Args, index: number, step: number): number {
  if (index >= args.count) return 0;
  const count = parseSafeInteger(args.bytes, args.offsets[index]!, args.lengths[index]!);
  return count > 0 && index + count * step < args.count ? count : 0;
}

/**
 * Returns the index after the first occurrence of `word` at or after `from`, or 0 if there is none.
 * The first half of the arguments after the word are keys.
 */
export function keysAfterKeyword(args: Args, word: string, from: number): number {
  for (let index = from; index < args.count - 1; index++) {
    if (args.is(index, word)) return index + 1;
  }
  return 0;
}

/** Like {@link keysAfterKeyword}, for the keyword of a command whose name is argument `nameAt`. */
export function keywordKeysAt(
  { keyword, storeAt }: KeySpecification,
  args: Args,
  nameAt = 0,
): number {
  // A destination key precedes the keyword, and may have the same name as the keyword.
  const from = Math.max(nameAt + keyword!.from, (storeAt?.(args, nameAt + 2) ?? 0) + 1);
  return keysAfterKeyword(args, keyword!.word, from);
}

/**
 * Calls `visit` for each argument that may be a key. In ambiguous cases, it visits too many rather
 * than too few.
 *
 * @param visit Receives the argument index and the key's ordinal among those visited, or
 *   `DESTINATION_KEY`. It returns false to stop.
 * @returns The index of the argument at which the visitor stopped, or 0 if it did not stop.
 */
export function visitKeys(
  keys: KeySpecification,
  args: Args,
  visit: (index: number, ordinal: number) => boolean,
): number {
  let ordinal = 0;
  const last = lastKeyIndex(keys, args.count);
  for (let index = keys.first; index > 0 && index <= last; index += keys.step) {
    if (!visit(index, ordinal++)) return index;
  }
  if (keys.countAt !== undefined) {
    const step = keys.countStep ?? 1;
    const end = keys.countAt + 1 + countedKeys(args, keys.countAt, step) * step;
    for (let index = keys.countAt + 1; index < end; index += step) {
      if (!visit(index, ordinal++)) return index;
    }
  }
  const { keyword, namedBy } = keys;
  const storeAt = keys.storeAt?.(args, 2) ?? 0;
  // The keyword may also occur earlier, as the name of something else, so visit the keys after
  // every occurrence.
  for (let at = keyword?.from ?? args.count; at < args.count - 1; at++) {
    if (!args.is(at, keyword!.word) || at === storeAt) continue;
    const end = at + 1 + Math.floor((args.count - at - 1) / 2);
    for (let index = at + 1; index < end; index++) if (!visit(index, ordinal++)) return index;
  }
  for (let at = namedBy?.from ?? args.count; at < args.count - 1; at++) {
    if (!namedBy!.words.some((word) => args.is(at, word))) continue;
    if (!visit(at + 1, ordinal++)) return at + 1;
  }
  return storeAt > 0 && !visit(storeAt, DESTINATION_KEY) ? storeAt : 0;
}
