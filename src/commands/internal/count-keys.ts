// The internal read that returns a shard's key count and the position of its last cross-shard
// transaction step. Reads of all keys use it to check that they have not seen part of a
// transaction.
import { SLOT_COUNT } from "../../base/slot.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import { lastTxnStep } from "./txn-records.ts";

/** The state of a shard at an instant when none of its keys were locked by a transaction. */
export interface KeyCount {
  readonly keys: number;
  /** The version of the last write: its index, and its position in that entry. */
  readonly index: number;
  readonly position: number;
  /** The index of the last log entry in which a cross-shard transaction changed this shard. */
  readonly step: number;
  /** The number of slots that the shard owns, and how often slots have left it. */
  readonly slots: number;
  readonly epoch: number;
}

/** Replies with the fields of a {@link KeyCount}, separated by spaces. */
export const countKeysCommand: DataCommand = internalCommand("transactions", {
  name: "kvorum.count-keys",
  since: "0.2.0",
  arity: 1,
  flags: ["readonly"],
  summary: "Internal: returns the number of keys and the Raft log position.",
  apply: countKeys,
});

function countKeys(
  { keyspace, database }: CommandContext,
  _args: unknown,
  reply: ReplyWriter,
): void {
  const { writeVersion, writePosition } = keyspace;
  const keys = keyspace.size(database);
  const { count, epoch } = keyspace.ownership;
  const step = lastTxnStep(keyspace);
  reply.bulkText([keys, writeVersion, writePosition, step, count, epoch].join(" "));
}

/** Parses the reply of {@link countKeysCommand}. */
export function readKeyCount(text: Uint8Array): KeyCount {
  const numbers = Buffer.from(text).toString().split(" ").map(Number);
  const [keys = 0, index = 0, position = 0, step = 0, slots = 0, epoch = 0] = numbers;
  return { keys, index, position, step, slots, epoch };
}

/** Whether no cross-shard transaction changed the shard between two counts. */
export function isUndisturbed(before: KeyCount, after: KeyCount): boolean {
  const isUnchanged = before.index === after.index && before.position === after.position;
  return isUnchanged || after.step < before.index;
}

/**
 * Whether no slot was migrating between two rounds of counts. Each round has one count per shard.
 */
export function areSlotsStable(before: readonly KeyCount[], after: readonly KeyCount[]): boolean {
  const slots = before.reduce((sum, each) => sum + each.slots, 0);
  if (slots !== SLOT_COUNT) return false;
  return before.every(
    (each, nth) => each.slots === after[nth]!.slots && each.epoch === after[nth]!.epoch,
  );
}
