// Runs `DBSIZE`, `KEYS`, `SCAN` and `RANDOMKEY` across shards, by querying each shard and combining
// the replies.
import { argsOfParts } from "../../resp/args-builder.ts";
import { SLOT_COUNT, slotOfKey } from "../../base/slot.ts";
import { CommandId } from "../../commands/ids.ts";
import { isScanWithType, parseCursor } from "../../commands/keys/scan.ts";
import { encodeScanCursor, decodeScanCursor, PARTS_MAX } from "../../base/scan-cursor.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { countArguments, NO_HOLD, readKeyCount } from "../../commands/internal/count-keys.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Random } from "../../platform/random.ts";
import type { Args } from "../../resp/args.ts";
import { replyOf, waitFailure, waitTimeoutMs } from "../../replica/outcome.ts";
import type { AtomicReads, ShardAnswers } from "./atomic-reads.ts";
import { confirmLeaders } from "./confirm-leaders.ts";
import { bulkOf, isError, type LogPort, SHARD_REMOVED } from "./log-port.ts";
import {
  arrayOfStrings,
  numberAt,
  PAIR_HEAD_BYTES,
  scanPageOf,
  scanReply,
  stringAt,
  stringsAt,
} from "../../resp/reply-parts.ts";
import type { CrossShardOperation, SlotOwners } from "./cross-shard-operation.ts";

const HASH_RANGE = 2 ** 32;
/** A cursor that is past all keys. */
const BEYOND_ALL = 2 ** 53;
const NIL = Buffer.from("$-1\r\n");
const NIL_RESP3 = Buffer.from("_\r\n");
/** The maximum number of slot ranges that one `SCAN` call visits while it finds no keys. */
const SCAN_RANGES_MAX = 64;
/** The maximum attempts to pick a random key while keys are being added and deleted. */
const RANDOM_KEY_ATTEMPTS_MAX = 4;

/** After this many attempts of `AtomicReads`, a read runs as a transaction. */
const READ_ATTEMPTS_MAX = 4;
const NO_ARGS = argsOfParts([]);
/** Returned if concurrent writes disturbed every attempt, so the read must run as a transaction. */
export const NEEDS_LOCKS: Uint8Array = Buffer.from("+BUSY\r\n");

/** A reply, or null if slots have migrated. */
type Answers = ShardAnswers<Uint8Array | null>;

export class AllKeysReader {
  readonly #port: LogPort;
  readonly #random: Random;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #atomicReads: AtomicReads;
  readonly #slotSets: ScanSlotSets;
  /** The reads that have needed locks, with the version of the slot map and since when it held. */
  readonly #contended = new WeakMap<Uint8Array, { version: number; sinceMs: number }>();

  constructor(
    port: LogPort,
    random: Random,
    clock: Pick<Clock, "monotonicMs">,
    atomicReads: AtomicReads,
  ) {
    this.#atomicReads = atomicReads;
    this.#clock = clock;
    this.#port = port;
    this.#random = random;
    this.#slotSets = new ScanSlotSets(random.uint32());
  }

  /**
   * Runs a command for which `readsAllKeys` is true. Returns its reply, {@link NEEDS_LOCKS}, or
   * null if slots have migrated and it must be routed again.
   */
  async read(operation: CrossShardOperation, map: SlotOwners): Promise<Uint8Array | null> {
    const { command, args } = operation;
    if (command.id === CommandId.scan) return this.#scan(operation, map);
    const earlier = this.#contended.get(args.bytes);
    if (earlier?.version === map.version)
      return this.#awaitLongLocks(operation, map, earlier.sinceMs);
    const read = (): Promise<Uint8Array | null> => this.#readAll(operation, map);
    // A read whose locks have failed because slots migrated requests them again at once.
    const reply = earlier ? NEEDS_LOCKS : await this.#confirmed(operation, map, map.shards, read);
    if (reply === NEEDS_LOCKS)
      this.#contended.set(args.bytes, { version: map.version, sinceMs: this.#clock.monotonicMs() });
    return reply;
  }

  /**
   * Prepares a read to request its locks again. It may have given up at a long lock, and a count
   * waits for that without delaying others.
   */
  async #awaitLongLocks(
    { database, isGone }: CrossShardOperation,
    map: SlotOwners,
    sinceMs: number,
  ): Promise<Uint8Array> {
    if (this.#clock.monotonicMs() - sinceMs > waitTimeoutMs("lock"))
      return replyOf(waitFailure("lock", false));
    const counts = await this.#queryAll(CommandId.countKeys, NO_ARGS, database, map, isGone);
    return counts?.find((reply) => isError(reply)) ?? NEEDS_LOCKS;
  }

  /** Runs a read of some shards. For a `quorum` read, it first confirms their leaders. */
  #confirmed(
    { needsQuorum }: CrossShardOperation,
    map: SlotOwners,
    shards: readonly number[],
    read: () => Promise<Uint8Array | null>,
  ): Promise<Uint8Array | null> {
    if (needsQuorum !== true) return read();
    const owners = new Uint32Array(SLOT_COUNT).map((_, slot) => map.shardOf(slot));
    return confirmLeaders(this.#port, shards).then((failure) => {
      if (failure !== null) return failure === SHARD_REMOVED ? null : replyOf(failure);
      // The read would not notice slots that left these shards before it was sent.
      const hasLeft = owners.some((id, slot) => map.shardOf(slot) !== id && shards.includes(id));
      return hasLeft ? null : read();
    });
  }

  #readAll(operation: CrossShardOperation, map: SlotOwners): Promise<Uint8Array | null> {
    switch (operation.command.id) {
      case CommandId.dbsize:
        return this.#readAtomically(operation, map, (hold) => this.#count(operation, map, hold));
      case CommandId.keys:
        return this.#readAtomically(operation, map, (hold) => this.#list(operation, map, hold));
      default:
        return this.#randomKey(operation, map);
    }
  }

  /** Runs a read that sees no partial transaction. Returns null if slots have migrated. */
  async #readAtomically(
    { isGone }: CrossShardOperation,
    map: SlotOwners,
    ask: (hold: number) => Promise<Answers>,
  ): Promise<Uint8Array | null> {
    // A cluster client queries other nodes for the remaining shards, so its result is never atomic.
    if (map.isPartial) return (await ask(NO_HOLD)).value;
    const { shards, version } = map;
    const attemptsMax = this.#atomicReads.isSupported ? READ_ATTEMPTS_MAX : 2;
    for (let number = 0; number < attemptsMax; number++) {
      const result = await this.#atomicReads.attempt(number, { shards, isGone, ask });
      if ("value" in result) return result.value;
      // The first hold does not wait for a new route, because migrations may never pause.
      if (result.error !== null || (number > 0 && map.version !== version)) return result.error;
    }
    return NEEDS_LOCKS;
  }

  async #count(
    { database, isGone }: CrossShardOperation,
    map: SlotOwners,
    hold: number,
  ): Promise<Answers> {
    const args = countArguments(hold);
    const replies = await this.#queryAll(CommandId.countKeys, args, database, map, isGone);
    if (replies === null || replies.some(isError)) return failureOf(replies);
    const counts = replies.map((reply) => readKeyCount(bulkOf(reply)!));
    const total = counts.reduce((sum, { keys }) => sum + keys, 0);
    return { value: Buffer.from(`:${total}\r\n`), counts };
  }

  async #list(operation: CrossShardOperation, map: SlotOwners, hold: number): Promise<Answers> {
    if (map.isPartial === true || !this.#atomicReads.isSupported)
      return this.#listBetweenCounts(operation, map);
    const { database, isGone } = operation;
    const args = countArguments(hold, operation.args.bytesAt(1));
    const replies = await this.#queryAll(CommandId.listKeys, args, database, map, isGone);
    if (replies === null || replies.some(isError)) return failureOf(replies);
    const heads = replies.map((reply) => stringAt(reply, PAIR_HEAD_BYTES));
    const lists = replies.map((all, at) => all.subarray(PAIR_HEAD_BYTES + heads[at]!.whole.length));
    if (lists.some(isError)) return failureOf(lists);
    return { value: joined(lists), counts: heads.map(({ content }) => readKeyCount(content)) };
  }

  /** The first count waits for acknowledged transactions, which a long `KEYS` does not. */
  async #listBetweenCounts(operation: CrossShardOperation, map: SlotOwners): Promise<Answers> {
    const { args, database, isGone } = operation;
    const { version } = map;
    const before = await this.#count(operation, map, NO_HOLD);
    if (before.counts === null) return before;
    const lists = await this.#queryAll(CommandId.keys, args, database, map, isGone);
    if (lists === null || lists.some(isError)) return failureOf(lists);
    const after = map.isPartial === true ? before : await this.#count(operation, map, NO_HOLD);
    if (after.counts === null) return after;
    return { ...after, value: map.version === version ? joined(lists) : withoutDuplicates(lists) };
  }

  /** Continues a scan at its cursor, skipping empty slot ranges up to the limit for one call. */
  async #scan(operation: CrossShardOperation, map: SlotOwners): Promise<Uint8Array | null> {
    const cursor = parseCursor(operation.args, 1);
    // Let any shard produce the error for an invalid cursor.
    if (Number.isNaN(cursor)) return this.#readAt(0, cursor, operation, map);
    let { part: number, position: place } = decodeScanCursor(cursor);
    if (cursor === 0 && map.isPartial) number = this.#slotSets.numberOf(slotSetOf(map));
    const part = this.#slotSets.slotSetOf(number);
    const withType = isScanWithType(operation.args);
    for (let attempts = 1; ; attempts++) {
      const slot = part.indexOf(1, Math.floor(place / HASH_RANGE));
      if (slot === -1) return this.#readAt(0, BEYOND_ALL, operation, map);
      place = Math.max(place, slot * HASH_RANGE);
      const shard = map.shardOf(slot);
      let end = slot + 1;
      while (end < SLOT_COUNT && part[end] === 1 && map.shardOf(end) === shard) end++;
      const reply = await this.#readAt(slot, place, operation, map);
      if (reply === null || isError(reply)) return reply;
      const { cursor: next, keys: found } = scanPageOf(reply, withType);
      const position = Number(next);
      const keys = found.filter((key) => slotOfKey(key.content) < end);
      const limit = end * HASH_RANGE;
      place = position === 0 ? limit : Math.min(position, limit);
      const isOver = part.indexOf(1, Math.floor(place / HASH_RANGE)) === -1;
      if (isOver) return scanReply("0", keys, withType);
      // If the cursor depended on matches, patterns could spell out the names of hidden keys.
      if (keys.length > 0 || map.hidesKeys === true || attempts === SCAN_RANGES_MAX) {
        return scanReply(encodeScanCursor({ part: number, position: place }), keys, withType);
      }
    }
  }

  /** Runs one `SCAN` step in the shard that owns `slot`. */
  #readAt(
    slot: number,
    cursor: number,
    operation: CrossShardOperation,
    map: SlotOwners,
  ): Promise<Uint8Array | null> {
    const { command, args, database } = operation;
    const options = Array.from({ length: args.count - 2 }, (_, at) => args.bytesAt(at + 2));
    const scanArgs = argsOfParts([Buffer.from(String(cursor)), ...options]);
    const shard = map.shardOf(slot);
    return this.#confirmed(operation, map, [shard], () =>
      this.#port.read(shard, command, scanArgs, database),
    );
  }

  /**
   * Picks a shard with a probability proportional to its number of keys, and then one of its keys.
   */
  async #randomKey(operation: CrossShardOperation, map: SlotOwners): Promise<Uint8Array | null> {
    const { command, args, database, protocol } = operation;
    const nil = protocol === 3 ? NIL_RESP3 : NIL;
    for (let attempt = 0; attempt < RANDOM_KEY_ATTEMPTS_MAX; attempt++) {
      const sizes = await this.#queryAll(CommandId.dbsize, NO_ARGS, database, map);
      if (sizes === null) return null;
      const failed = sizes.find((reply) => isError(reply));
      if (failed !== undefined) return failed;
      const counts = sizes.map((reply) => numberAt(reply));
      const total = counts.reduce((sum, count) => sum + count, 0);
      if (total === 0) {
        // A key that a transaction is moving between shards may have been missed in both.
        const count = (hold: number): Promise<Answers> => this.#count(operation, map, hold);
        const found = await this.#readAtomically(operation, map, count);
        if (found === null || found === NEEDS_LOCKS || isError(found)) return found;
        if (numberAt(found) === 0) return nil;
        continue;
      }
      let place = (this.#random.uint32() / HASH_RANGE) * total;
      const at = counts.findIndex((count) => (place -= count) < 0);
      const reply = await this.#port.read(map.shards[at]!, command, args, database);
      if (reply === null) return null;
      if (Buffer.compare(reply, NIL) !== 0) return reply;
    }
    return map.isPartial ? nil : NEEDS_LOCKS;
  }

  /**
   * Queries all shards. Returns null if slots have left one of them, because keys could be missed.
   */
  async #queryAll(
    commandId: number,
    args: Args,
    database: number,
    { shards }: SlotOwners,
    isGone?: CrossShardOperation["isGone"],
  ): Promise<Buffer[] | null> {
    const command = appliedCommands.byId(commandId)!;
    const replies = await Promise.all(
      shards.map((shard) => this.#port.read(shard, command, args, database, isGone)),
    );
    const found = replies.filter((reply) => reply !== null);
    return found.length < replies.length ? null : found.map((reply) => Buffer.from(reply));
  }
}

function failureOf(replies: readonly Buffer[] | null): Answers {
  return { value: replies?.find(isError) ?? null, counts: null };
}

/** Returns the slots of the shards that the command covers. */
function slotSetOf(map: SlotOwners): ScanSlotSet {
  const shards = new Set(map.shards);
  const isIn = (_: unknown, slot: number): number => (shards.has(map.shardOf(slot)) ? 1 : 0);
  return Uint8Array.from({ length: SLOT_COUNT }, isIn);
}

/** Concatenates RESP arrays without parsing their elements, of which there may be millions. */
function joined(lists: readonly Buffer[]): Buffer {
  const count = lists.reduce((sum, reply) => sum + numberAt(reply), 0);
  const elements = lists.map((reply) => reply.subarray(reply.indexOf("\n") + 1));
  return Buffer.concat([Buffer.from(`*${count}\r\n`), ...elements]);
}

/** Concatenates and deduplicates arrays of keys. During a migration, two shards may list a key. */
function withoutDuplicates(lists: readonly Buffer[]): Buffer {
  const keys = lists.flatMap((reply) => stringsAt(reply));
  const byName = new Map(keys.map((key) => [Buffer.from(key.content).toString("latin1"), key]));
  return arrayOfStrings([...byName.values()]);
}

/** A set of hash slots, with a 1 at the index of each slot that it contains. */
export type ScanSlotSet = Uint8Array;

const ALL_SLOTS: ScanSlotSet = new Uint8Array(SLOT_COUNT).fill(1);

/**
 * The slot sets of scans that may be in progress, indexed by the number that their cursors contain.
 * Cluster clients scan every node and combine the results, so a scan must cover the slots that it
 * started with, even if they migrate.
 */
export class ScanSlotSets {
  readonly #slotSets: (ScanSlotSet | undefined)[] = [];
  #last: number;

  /**
   * @param random The starting number, so that cursors from before a restart rarely match a set.
   */
  constructor(random: number) {
    this.#last = random % PARTS_MAX;
  }

  /** Registers the slot set of a scan that is starting, and returns its number. */
  numberOf(slotSet: ScanSlotSet): number {
    const known = this.#slotSets.findIndex((each) => each && Buffer.compare(each, slotSet) === 0);
    if (known > 0) return known;
    this.#last = (this.#last % PARTS_MAX) + 1;
    this.#slotSets[this.#last] = slotSet;
    return this.#last;
  }

  /**
   * Returns all slots if the number is unknown, so that a scan may return extra keys but misses
   * none.
   */
  slotSetOf(number: number): ScanSlotSet {
    return this.#slotSets[number] ?? ALL_SLOTS;
  }
}
