// A cross-shard operation with its keys grouped by shard, and the request that it becomes.
import { slotOfKey } from "../../base/slot.ts";
import type { TxnRequest } from "../../commands/internal/leader-requests.ts";
import type { NamedKeys } from "../../commands/internal/operation-keys.ts";
import { EVERY_SLOT, pointerOf } from "../../commands/internal/slot-tokens.ts";
import { systemNamesFor } from "../../commands/locks/fences.ts";
import type { UndeclaredKeys } from "../../storage/txn-key-names.ts";
import type { SlotOwners } from "./cross-shard-operation.ts";

export interface RoutedOperation {
  readonly bytes: Uint8Array;
  readonly isScript: boolean;
  readonly keysOnly: boolean;
  readonly logsCommands: boolean;
  readonly writers?: readonly number[] | undefined;
  readonly budgetCode: number;
  readonly protocol: number;
  readonly named: NamedKeys;
  readonly map: SlotOwners;
}

interface ShardKeyGroup {
  readonly shard: number;
  readonly names: { readonly keys: Uint8Array[]; readonly system: Uint8Array[] };
}

const NO_NAME = new Uint8Array(0);

/** Returns one placeholder key for each slot. A transaction that logs commands locks only slots. */
export function keysFor(slots: ReadonlySet<number>): NamedKeys {
  const keys = Array.from(slots, (slot) => pointerOf(slot, NO_NAME));
  return { keys, tokens: [], allSlots: false, readsAll: false, onlyReads: false, isBlind: false };
}

/** Adds the keys that an earlier attempt has found. */
export function withUndeclared(
  operation: RoutedOperation,
  { keys, wantsAll }: UndeclaredKeys,
): RoutedOperation {
  const { named } = operation;
  const readsAll = named.readsAll || wantsAll;
  return { ...operation, named: { ...named, keys: [...named.keys, ...keys], readsAll } };
}

/** Groups the keys by shard, in ascending order of shard. The last group is the coordinator's. */
export function groupByShard({ named, map }: RoutedOperation, allSlots: boolean): ShardKeyGroup[] {
  const groups = new Map<number, ShardKeyGroup>();
  const groupOf = (shard: number): ShardKeyGroup =>
    groups.getOrInsertComputed(shard, () => ({ shard, names: { keys: [], system: [] } }));
  for (const key of named.keys) {
    const { names } = groupOf(map.shardOf(slotOfKey(key)));
    names.keys.push(key);
    names.system.push(...systemNamesFor(key));
  }
  if (allSlots) for (const shard of map.shards) groupOf(shard);
  for (const { slot, name } of named.tokens) {
    const tokenShards = allSlots ? [...map.shards] : [Math.min(...map.shards)];
    for (const shard of slot === null || slot === EVERY_SLOT ? tokenShards : [map.shardOf(slot)]) {
      const { system } = groupOf(shard).names;
      system.push(name);
      if (slot !== null) system.push(pointerOf(slot, name));
    }
  }
  // A script without declared keys still needs a shard, and may flush databases.
  if (groups.size === 0) groupOf(Math.min(...map.shards));
  return [...groups.values()].toSorted((left, right) => left.shard - right.shard);
}

/** Returns the request for an operation. With `allSlots`, it covers all shards. */
export function transactionOf(
  operation: RoutedOperation,
  allSlots: boolean,
): Omit<TxnRequest, "requestId"> {
  const { bytes, isScript, keysOnly, logsCommands, budgetCode, protocol, named } = operation;
  const shards = groupByShard(operation, allSlots);
  // Only slots can be locked, so a participant with an idempotency token but no key locks all of
  // them.
  const hasKeylessParticipant = shards.slice(0, -1).some(({ names }) => names.keys.length === 0);
  if (hasKeylessParticipant && !allSlots) return transactionOf(operation, true);
  const flags = { allSlots, keysOnly, hasAllKeys: named.readsAll, noWait: false, budgetCode };
  const { writers } = operation;
  return { flags, isScript, logsCommands, writers, protocol, shards, operation: bytes };
}
