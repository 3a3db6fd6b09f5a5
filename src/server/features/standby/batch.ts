// Encodes a batch of changes from the primary cluster for storage on the standby, and splits it
// into operations for the standby's shards.
import { viewOf } from "../../../base/bytes.ts";
import { DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import { bytesText } from "../../../base/sizes.ts";
import { slotOfKey } from "../../../base/slot.ts";
import { matchesArity } from "../../../commands/arguments.ts";
import { CommandId } from "../../../commands/ids.ts";
import type { NumberedChange } from "../../../commands/internal/standby-changes.ts";
import { usesUndeclaredKeys, visitSlots } from "../../../commands/internal/operation-keys.ts";
import {
  decodeOperation,
  encodeOperation,
  OperationBuffer,
  operationBytes,
  operationCommandId,
  operationDatabase,
  operationLength,
} from "../../../commands/internal/operation.ts";
import { CommandTable, dataCommands, visitKeys } from "../../../commands/table.ts";
import { DATABASE_COUNT } from "../../../storage/keyspace.ts";
import { Args } from "../../../resp/args.ts";
import { argsOf } from "../../../resp/args-builder.ts";

/** The code of errors that a retry cannot fix, and that therefore stop replication. */
export const CANNOT_FOLLOW = "CANNOT_FOLLOW";

/**
 * Each operation is preceded by a header with its slot in the low bits, and the following flags.
 */
const HEAD_BYTES = 2;
const MORE = 0x8000;
const ALL_KEYS = 0x4000;
const SHOWN_KEY_BYTES = 100;
/**
 * A margin below the value size limit. Each node reads a batch as one string, and the maximum
 * string length is slightly below 512 MiB.
 */
const SPARE_BYTES = 1024;

const writes = new CommandTable(dataCommands.filter(({ flags }) => flags.includes("write")));

/** A change that was decoded from a batch. */
export interface StoredChange extends NumberedChange {
  /** Whether more changes of the same transaction follow. */
  readonly more: boolean;
  readonly affectsAllKeys: boolean;
}

/** Encodes the changes of one batch. */
export class BatchWriter {
  readonly buffer: OperationBuffer = new OperationBuffer();
  count = 0;
  /** Whether a change flushes or swaps databases. */
  affectsAllKeys = false;
  #lastHeadAt = 0;

  /**
   * @throws DbError {@link CANNOT_FOLLOW} if the command is unsupported or too large for the log.
   */
  add(
    database: number,
    key: Uint8Array | null,
    commandArgs: readonly Uint8Array[],
    more: boolean,
  ): void {
    const args = argsOf(commandArgs);
    const name = args.text(0);
    const command =
      writes.byName(name) ??
      (args.count > 1 ? writes.byName(`${name}|${args.text(1)}`) : undefined);
    const slot = key === null ? 0 : slotOfKey(key);
    if (
      command === undefined ||
      !matchesArity(command.arity, args.count) ||
      !(database >= 0 && database < DATABASE_COUNT) ||
      usesUndeclaredKeys(command, args) !== (key === null) ||
      !visitSlots(command, args, (each) => key !== null && each === slot)
    ) {
      const what = describeChange(name, key, database);
      throw new DbError(
        CANNOT_FOLLOW,
        `this release does not support ${what}. Upgrade the standby cluster`,
      );
    }
    const { buffer } = this;
    if (buffer.length + operationBytes(args) > limits.valueBytesMax - SPARE_BYTES) {
      const why =
        `is too large to replicate (the limit is about ${bytesText(limits.valueBytesMax)}). ` +
        "Delete or split the key on the primary cluster";
      throw new DbError(CANNOT_FOLLOW, `${describeChange(name, key, database)} ${why}`);
    }
    this.#append({ slot, more, affectsAllKeys: key === null }, command.id, database, args);
  }

  /** Adds a change of another batch, for another database. */
  copy(change: StoredChange, database: number): void {
    const id = operationCommandId(viewOf(change.operation), 0);
    this.#append(change, id, database, argumentsOf(change));
  }

  #append(
    { slot, more, affectsAllKeys }: Pick<StoredChange, "slot" | "more" | "affectsAllKeys">,
    commandId: number,
    database: number,
    args: Args,
  ): void {
    const { buffer } = this;
    this.#lastHeadAt = buffer.length;
    buffer.skip(HEAD_BYTES);
    const head = slot | (more ? MORE : 0) | (affectsAllKeys ? ALL_KEYS : 0);
    buffer.view.setUint16(this.#lastHeadAt, head, true);
    encodeOperation(buffer, commandId, database, 0, args);
    this.count++;
    this.affectsAllKeys ||= affectsAllKeys;
  }

  /** Makes the last change the end of its transaction. */
  endTransaction(): void {
    const [{ view }, at] = [this.buffer, this.#lastHeadAt];
    if (this.count > 0) view.setUint16(at, view.getUint16(at, true) & ~MORE, true);
  }
}

/**
 * Decodes a batch.
 *
 * @param last The sequence number of its last change.
 */
export function readBatch(bytes: Uint8Array, last: number): StoredChange[] {
  const view = viewOf(bytes);
  const starts: number[] = [];
  for (let at = HEAD_BYTES; at < bytes.length; at += operationLength(view, at) + HEAD_BYTES) {
    starts.push(at);
  }
  return starts.map((at, index) => {
    const head = view.getUint16(at - HEAD_BYTES, true);
    return {
      number: last - starts.length + 1 + index,
      slot: head & (ALL_KEYS - 1),
      operation: bytes.subarray(at, at + operationLength(view, at)),
      more: (head & MORE) !== 0,
      affectsAllKeys: (head & ALL_KEYS) !== 0,
    };
  });
}

/** Describes a change for error messages, as in `HSET "user:1" in database 0`. */
export function describeChange(name: string, key: Uint8Array | null, database: number): string {
  if (key === null) return name.toUpperCase();
  const shown = JSON.stringify(Buffer.from(key.subarray(0, SHOWN_KEY_BYTES)).toString());
  return `${name.toUpperCase()} ${shown} in database ${database}`;
}

/** Returns the arguments of a change. Argument 0, the command name, is empty. */
export function argumentsOf({ operation }: StoredChange): Args {
  const args = new Args();
  decodeOperation(operation, viewOf(operation), 0, args);
  return args;
}

/** Like {@link describeChange}, for a stored change. */
export function describeStoredChange(change: StoredChange): string {
  const { operation } = change;
  const [view, args] = [viewOf(operation), argumentsOf(change)];
  const { name, keys } = writes.byId(operationCommandId(view, 0))!;
  const keyAt = visitKeys(keys, args, () => false);
  const key = keyAt === 0 ? null : args.bytesAt(keyAt);
  return describeChange(name.replace("|", " "), key, operationDatabase(operation, 0));
}

/** A group of changes that are applied as one operation. */
type ChangeGroup = readonly StoredChange[];

/**
 * Splits changes into rounds, which run sequentially. Each round consists of groups that share no
 * slot and can run in parallel. Transactions are not split. All other changes go directly to their
 * shard.
 */
export function roundsOf(changes: ChangeGroup, shardOf: (slot: number) => number): ChangeGroup[][] {
  const rounds: ChangeGroup[][] = [];
  let waiting: ChangeGroup[] = [];
  for (const transaction of transactionsOf(changes)) {
    if (transaction.some(({ affectsAllKeys }) => affectsAllKeys)) {
      rounds.push(groupsOf(waiting, shardOf), [transaction]);
      waiting = [];
    } else waiting.push(transaction);
  }
  return [...rounds, groupsOf(waiting, shardOf)];
}

/** Whether a change that depends on the data follows another change of its transaction. */
export function canFailMidTransaction(changes: ChangeGroup): boolean {
  return changes.some(({ operation }, index) => {
    if (changes[index - 1]?.more !== true) return false;
    const id = operationCommandId(viewOf(operation), 0);
    return id !== CommandId.set && id !== CommandId.del;
  });
}

function transactionsOf(changes: ChangeGroup): ChangeGroup[] {
  const all: StoredChange[][] = [];
  for (const [index, change] of changes.entries()) {
    if (changes[index - 1]?.more === true) all.at(-1)!.push(change);
    else all.push([change]);
  }
  return all;
}

/**
 * Returns one group per shard, plus one cross-shard group. That group contains the transactions
 * that span shards, and all other changes of their slots.
 */
function groupsOf(
  transactions: readonly ChangeGroup[],
  shardOf: (slot: number) => number,
): ChangeGroup[] {
  const bySlot = new Map<number, ChangeGroup[]>();
  const joined = new Set<number>();
  for (const transaction of transactions.filter(({ length }) => length > 1)) {
    const slots = new Set(transaction.map(({ slot }) => slot));
    const isCrossShard = new Set([...slots].map(shardOf)).size > 1;
    for (const slot of slots) {
      if (isCrossShard) joined.add(slot);
      else listAt(bySlot, slot).push(transaction);
    }
  }
  // Iterating over a `Set` also visits the elements that are added during the iteration.
  const seen = new Set<ChangeGroup>();
  for (const joinedSlot of joined) {
    for (const transaction of bySlot.get(joinedSlot) ?? []) {
      if (!seen.has(transaction)) for (const { slot } of transaction) joined.add(slot);
      seen.add(transaction);
    }
  }
  const byShard = new Map<number, StoredChange[]>();
  for (const change of transactions.flat()) {
    listAt(byShard, joined.has(change.slot) ? 0 : shardOf(change.slot)).push(change);
  }
  return [...byShard.values()];
}

function listAt<Item>(lists: Map<number, Item[]>, at: number): Item[] {
  if (!lists.has(at)) lists.set(at, []);
  return lists.get(at)!;
}

/**
 * Splits two or more changes in half, at a transaction boundary unless there is only one
 * transaction.
 */
export function halvesOf(group: ChangeGroup): [ChangeGroup, ChangeGroup] {
  const transactions = transactionsOf(group);
  const half = transactions.slice(0, transactions.length >>> 1).flat().length || group.length >>> 1;
  return [group.slice(0, half), group.slice(half)];
}
