// Runs the operations of cross-shard pipelines together, and answers their sessions.
import { bufferOf } from "../../base/bytes.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { NO_SLOT } from "../../base/slot.ts";
import { limits } from "../../base/limits/limits.ts";
import { isLostItem } from "../../commands/internal/pipeline-reply.ts";
import { shareSources } from "../../commands/internal/repeated-sources.ts";
import { scriptPipelineCommand } from "../../commands/internal/script.ts";
import { execCommand } from "../../commands/internal/transaction.ts";
import { budgetCodeOf } from "../../commands/internal/txn-format.ts";
import { REPLY_DISCARDED } from "../../replica/apply/session-table.ts";
import { decodeCall } from "../../replica/cross-shard/sharded-data.ts";
import type { DoneOutcome, Failure } from "../../replica/outcome.ts";
import { failureFor } from "../../replica/read-failure.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import { itemsOf, stringAt } from "../../resp/reply-parts.ts";
import type { UndeclaredKeys } from "../../storage/txn-key-names.ts";
import type { CrossShardOperation } from "../transactions/cross-shard-operation.ts";
import type { PlannedRead, ReadStep } from "../transactions/divided-read.ts";
import { isError } from "../transactions/log-port.ts";
import type { MigrationPauses } from "../transactions/migration-pauses.ts";
import type { CrossShardOutcome, TxnGateway } from "../transactions/txn-gateway.ts";
import type { PipelineKind, QueuedOperation } from "./queued-operation.ts";
import type { CrossShardPipeline } from "./session-queue.ts";
import { type SlotMap, slotOwnersOf } from "./slot-map.ts";

/** The components that run a cross-shard operation on the node of its client. */
export interface CrossShardServices {
  readonly gateway: TxnGateway;
  readonly migrationPauses: MigrationPauses;
}

/** The attempts for a pipeline whose slots are migrating. Running it one by one is much slower. */
const PIPELINE_ATTEMPTS_MAX = 6;

/** The bytes of values that reads may fetch for each byte of their commands. */
const BUDGET_PER_BYTE = 4;
const NO_WATCHED_KEYS = new Uint8Array(0);

/**
 * How many of the first operations were answered, or why none was executed. `tooLarge` means that
 * the first one must run alone. A failure need not concern all operations.
 */
export type PipelineOutcome = number | "notDone" | "tooLarge" | Failure;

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
 *
 * @param undeclared The keys that the first script has already reported.
 */
export async function runTogether(
  services: CrossShardServices,
  map: SlotMap,
  operations: readonly QueuedOperation[],
  kind: PipelineKind,
  undeclared: UndeclaredKeys | null = null,
): Promise<PipelineOutcome> {
  const { gateway } = services;
  const isRead = kind === "reads";
  if (!gateway.acceptsPipelines) return "notDone";
  const { target: first } = operations[0]!;
  const isOneSession = operations.every(({ target }) => target.sessionId === first.sessionId);
  const parts = operations.map(({ bytes }) => bytes);
  if (isRead) parts.unshift(NO_WATCHED_KEYS);
  const args = argsOfParts(!isRead && gateway.acceptsBatches ? shareSources(parts) : parts);
  const request = {
    command: isRead ? execCommand : scriptPipelineCommand,
    args,
    database: 0,
    protocol: first.protocol,
    budgetCode: budgetCodeOf(limits.pipelineValueBytesMax + args.bytes.length * BUDGET_PER_BYTE),
    slots: isRead ? undefined : slotsOf(operations),
    writers: isOneSession ? writersOf(operations[0]!) : undefined,
    isAbandoned: abandonmentOf(operations),
    session: isOneSession ? first.sessionId : undefined,
  };
  const outcome = await runAsTransaction(services, map, request, undeclared);
  if (outcome.outcome === "again") return "notDone";
  if (outcome.outcome === "notDone") return outcome.isTooLarge === true ? "tooLarge" : outcome;
  if (outcome.outcome !== "done" && injectedBugs.uncertainPipelineRetried) return "notDone";
  // Without the stored reply, it is unknown how many of the operations have run.
  if (outcome.outcome !== "done" || isError(outcome.reply)) {
    failAll(operations, outcome.outcome === "done" ? REPLY_DISCARDED : outcome);
    return operations.length;
  }
  const items = itemsOf(bufferOf(outcome.reply));
  for (let at = 0; at < items.length; at++) {
    const [{ target, sequence, isWrite, bytes }, item] = [operations[at]!, items[at]!];
    if (isLostItem(item)) target.failReply(sequence, failureFor(REPLY_DISCARDED, bytes));
    else target.rawReply(sequence, isRead ? item : stringAt(item, 0).content, !isWrite);
  }
  if (!isRead) reportTime(operations, outcome);
  return items.length;
}

/** Answers operations with an error. Returns the remaining operations, which are none. */
export function failAll(operations: readonly QueuedOperation[], failure: Failure): [] {
  for (const { target, sequence, bytes } of operations)
    target.failReply(sequence, failureFor(failure, bytes));
  return [];
}

/** Runs an operation as a transaction, and repeats it a few times if its slots are migrating. */
export async function runAsTransaction(
  { gateway, migrationPauses }: CrossShardServices,
  map: SlotMap,
  operation: CrossShardOperation,
  undeclared: UndeclaredKeys | null = null,
): Promise<CrossShardOutcome> {
  const attempt = (): Promise<CrossShardOutcome> => {
    const owners = slotOwnersOf(map);
    return migrationPauses.during(operation, owners, gateway.run(operation, owners, undeclared));
  };
  let outcome = await attempt();
  for (let tries = 1; outcome.outcome === "again" && tries < PIPELINE_ATTEMPTS_MAX; tries++) {
    outcome = await attempt();
  }
  return outcome;
}

/** Returns the slots of some operations, or undefined if their keys do not determine those. */
function slotsOf(operations: readonly QueuedOperation[]): Set<number> | undefined {
  const all = new Set<number>();
  for (const { slots } of operations) {
    if (slots === "undeclared") return undefined;
    if (typeof slots === "object") for (const slot of slots) all.add(slot);
    else if (slots !== NO_SLOT) all.add(slots);
  }
  return all;
}

/** Reports the slowest of the operations that a local coordinator has run together. */
function reportTime(operations: readonly QueuedOperation[], { usec, timed }: DoneOutcome): void {
  if (usec === undefined || timed === undefined) return;
  const slowest = operations.find(({ bytes }) => Buffer.compare(bytes, timed) === 0);
  slowest?.target.onTimed?.(slowest.command, usec, decodeCall(timed, 2).args, 0);
}

/** Returns the function for `CrossShardOperation.isAbandoned`. */
export function abandonmentOf(
  operations: readonly QueuedOperation[],
): (waitedMs: number) => boolean {
  return (waitedMs) =>
    operations.every(({ target, sequence }) => target.isAbandoned?.(sequence, waitedMs) === true);
}

/** Returns the session for `TxnRequest.writers`, if it uses `NOLOOP`. */
export function writersOf({ target }: QueuedOperation): number[] | undefined {
  return target.noLoop === true ? [target.sessionId] : undefined;
}
