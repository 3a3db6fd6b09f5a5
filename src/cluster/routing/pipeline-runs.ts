// Runs the operations of cross-shard pipelines together, and answers their sessions.
import { injectedBugs } from "../../base/injected-bugs.ts";
import { NO_SLOT } from "../../base/slot.ts";
import { limits } from "../../base/limits/limits.ts";
import { isLostItem } from "../../commands/internal/pipeline-reply.ts";
import { scriptPipelineCommand } from "../../commands/internal/script.ts";
import { execCommand } from "../../commands/internal/transaction.ts";
import { budgetCodeOf } from "../../commands/internal/txn-format.ts";
import { REPLY_DISCARDED } from "../../replica/apply/session-table.ts";
import { decodeCall } from "../../replica/cross-shard/sharded-data.ts";
import { failureFor } from "../../replica/read-failure.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import { itemsOf, stringAt } from "../../resp/reply-parts.ts";
import type { PlannedRead, ReadStep } from "../transactions/divided-read.ts";
import { isError } from "../transactions/log-port.ts";
import {
  abandonmentOf,
  type CrossShardServices,
  reportTime,
  runAsTransaction,
  writersOf,
} from "./cross-shard-operations.ts";
import type { PipelineKind, QueuedOperation } from "./queued-operation.ts";
import type { CrossShardPipeline } from "./session-queue.ts";
import { type SlotMap, slotOwnersOf } from "./slot-map.ts";

/** The bytes of values that reads may fetch for each byte of their commands. */
const BUDGET_PER_BYTE = 4;
const NO_WATCHED_KEYS = new Uint8Array(0);

/**
 * How many of the first operations were answered, or why none was executed. `tooLarge` means that
 * the first one must run alone.
 */
export type PipelineOutcome = number | "notDone" | "tooLarge";

/** A read whose keys are in one shard, so that it is its own step. */
class WholeRead implements PlannedRead {
  readonly steps: readonly ReadStep[];

  constructor(shard: number, protocol: number, bytes: Uint8Array) {
    this.steps = [{ shard, protocol, bytes, reply: null, isValid: false }];
  }

  reply(): Uint8Array | null {
    return this.steps[0]!.reply;
  }
}

/** Answers reads without locks. Returns their number for each pipeline, or null after a failure. */
export async function readPipelines(
  { gateway: { commandReads: reads, acceptsBatches } }: CrossShardServices,
  map: SlotMap,
  pipelines: readonly CrossShardPipeline[],
): Promise<number[] | null> {
  const owners = slotOwnersOf(map);
  const plans = pipelines.map(({ operations, shards }) => {
    const planned: PlannedRead[] = [];
    for (const { bytes, target, command } of operations) {
      if (command.long !== undefined && !acceptsBatches) break;
      const shard = shards[planned.length]!;
      const read =
        shard === 0
          ? reads.divide(decodeCall(bytes, target.protocol), owners)
          : new WholeRead(shard, target.protocol, bytes);
      if (read === null) break;
      planned.push(read);
    }
    return planned;
  });
  const all = await reads.run(plans);
  if (all === null) return null;
  return all.map((replies, index) => {
    const { operations } = pipelines[index]!;
    for (let at = 0; at < replies.length; at++) {
      const { target, sequence } = operations[at]!;
      const { divided, usec = 0 } = plans[index]![at]!;
      target.rawReply(sequence, replies[at]!, true);
      if (divided !== undefined) target.onTimed?.(divided.command, usec, divided.args, 0);
    }
    return replies.length;
  });
}

/**
 * Runs operations in one cross-shard transaction, each with its own limits and reply. Reads run as
 * one `EXEC` instead, which needs no locks if their values are small enough to fetch.
 */
export async function runTogether(
  services: CrossShardServices,
  map: SlotMap,
  operations: readonly QueuedOperation[],
  kind: PipelineKind,
): Promise<PipelineOutcome> {
  const { gateway } = services;
  const isRead = kind === "reads";
  if (!gateway.acceptsPipelines || !(isRead || gateway.acceptsBatches)) return "notDone";
  const parts = operations.map(({ bytes }) => bytes);
  const args = argsOfParts(isRead ? [NO_WATCHED_KEYS, ...parts] : parts);
  const outcome = await runAsTransaction(services, map, {
    command: isRead ? execCommand : scriptPipelineCommand,
    args,
    database: 0,
    protocol: operations[0]!.target.protocol,
    budgetCode: budgetCodeOf(limits.pipelineValueBytesMax + args.bytes.length * BUDGET_PER_BYTE),
    slots: isRead ? undefined : slotsOf(operations),
    writers: writersOf(operations[0]!),
    isAbandoned: abandonmentOf(operations),
  });
  if (outcome.outcome === "again") return "notDone";
  if (outcome.outcome === "notDone") return outcome.isTooLarge === true ? "tooLarge" : "notDone";
  if (outcome.outcome !== "done" && injectedBugs.uncertainPipelineRetried) return "notDone";
  // Without the stored reply, it is unknown how many of the operations have run.
  if (outcome.outcome !== "done" || isError(outcome.reply)) {
    const failure = outcome.outcome === "done" ? REPLY_DISCARDED : outcome;
    for (const { target, sequence, bytes } of operations)
      target.failReply(sequence, failureFor(failure, bytes));
    return operations.length;
  }
  const items = itemsOf(Buffer.from(outcome.reply));
  for (let at = 0; at < items.length; at++) {
    const [{ target, sequence, isWrite, bytes }, item] = [operations[at]!, items[at]!];
    if (isLostItem(item)) target.failReply(sequence, failureFor(REPLY_DISCARDED, bytes));
    else target.rawReply(sequence, isRead ? item : stringAt(item, 0).content, !isWrite);
  }
  if (!isRead) reportTime(operations, outcome);
  return items.length;
}

function slotsOf(operations: readonly QueuedOperation[]): Set<number> {
  const all = new Set<number>();
  for (const { slots } of operations) {
    if (typeof slots === "object") for (const slot of slots) all.add(slot);
    else if (typeof slots === "number" && slots !== NO_SLOT) all.add(slots);
  }
  return all;
}
