// Runs queued operations that span shards through the transaction gateway, and answers their
// sessions. It also runs scripts, which may turn out to use undeclared keys in other shards.
import { failpoints } from "../../base/failpoints.ts";
import { CommandId } from "../../commands/ids.ts";
import { hasOrigin, operationFlags } from "../../commands/internal/operation.ts";
import { readsAllKeys } from "../../commands/internal/operation-keys.ts";
import { isScripted } from "../../commands/internal/script.ts";
import { readUndeclared } from "../../commands/internal/txn-format.ts";
import { REPLY_DISCARDED } from "../../replica/apply/session-table.ts";
import { decodeCall } from "../../replica/cross-shard/sharded-data.ts";
import type { CrossShardOperation } from "../transactions/cross-shard-operation.ts";
import type { CrossShardOutcome, TxnGateway } from "../transactions/txn-gateway.ts";
import type { MigrationPauses } from "../transactions/migration-pauses.ts";
import type { UndeclaredKeys } from "../../storage/txn-key-names.ts";
import {
  answerScripts,
  encodeScripts,
  runScripts,
  scriptRepliesIn,
  ScriptRequest,
} from "./script-request.ts";
import type { QueuedOperation } from "./queued-operation.ts";
import { type CommandRoute, type SlotMap, slotOwnersOf } from "./slot-map.ts";
import { isError } from "../transactions/log-port.ts";
import type { DoneOutcome } from "../../replica/outcome.ts";
import { reportToBalancer } from "./cross-shard-feedback.ts";
import { failureFor } from "../../replica/read-failure.ts";
import type { KeyUseStats } from "../rebalance/colocation/key-use-stats.ts";
import type { LargeGathers } from "../rebalance/colocation/large-gathers.ts";

/** The components that run a cross-shard operation on the node of its client. */
export interface CrossShardServices {
  readonly gateway: TxnGateway;
  readonly migrationPauses: MigrationPauses;
}

/** The attempts for a pipeline whose slots are migrating. Running it one by one is much slower. */
const PIPELINE_ATTEMPTS_MAX = 6;

/** Runs an operation as a transaction, and repeats it a few times if its slots are migrating. */
export async function runAsTransaction(
  { gateway, migrationPauses }: CrossShardServices,
  map: SlotMap,
  operation: CrossShardOperation,
): Promise<CrossShardOutcome> {
  const attempt = (): Promise<CrossShardOutcome> => {
    const owners = slotOwnersOf(map);
    return migrationPauses.during(operation, owners, gateway.run(operation, owners));
  };
  let outcome = await attempt();
  for (let tries = 1; outcome.outcome === "again" && tries < PIPELINE_ATTEMPTS_MAX; tries++) {
    outcome = await attempt();
  }
  return outcome;
}

/**
 * Runs and answers one cross-shard operation, or several scripts of one connection.
 *
 * @returns The operations that were not executed and must be queued again.
 */
export async function runCrossShard(
  { gateway, migrationPauses }: CrossShardServices,
  map: SlotMap,
  route: CommandRoute,
  operations: readonly QueuedOperation[],
  keyUse: KeyUseStats,
  gathers: LargeGathers,
): Promise<readonly QueuedOperation[]> {
  const first = operations[0]!;
  const { bytes, command, slots, target, sequence, isWrite } = first;
  const owners = slotOwnersOf(map, readsAllKeys(command.id) ? target : undefined);
  let undeclared: UndeclaredKeys | null = null;
  if (typeof route === "string" && isWrite && hasOrigin(bytes, 0)) {
    const earlier = await gateway.findEarlierReply(bytes, owners);
    if (earlier.kind === "elsewhere") return operations;
    // An earlier attempt that only reported undeclared keys had no effect.
    if (earlier.kind === "known") undeclared = readUndeclared(earlier.reply);
    if (earlier.kind === "known" && undeclared === null) {
      failpoints.reached?.("sessionQueue.reply.found");
      if (earlier.reply.length > 0) target.rawReply(sequence, earlier.reply);
      else target.failReply(sequence, failureFor(REPLY_DISCARDED, bytes));
      return operations.slice(1);
    }
  }
  if (typeof route !== "string") {
    const outcome = await runScripts(route, operations);
    if (outcome.undeclared === null) return operations.slice(outcome.answered);
    ({ undeclared } = outcome);
  }
  if (target instanceof ScriptRequest && command.id === CommandId.scriptPipeline) {
    target.split();
    return [];
  }
  const [isAbandoned, session] = [abandonmentOf([first]), target.sessionId];
  const mayUseAll = undeclared?.wantsAll === true || slots === "undeclared";
  const attempt = (operation: CrossShardOperation): Promise<CrossShardOutcome> => {
    // A script may find more keys as it runs, so migrations pause if it has had to start over.
    const needsPause =
      mayUseAll || (isScripted(command.id) && migrationPauses.isRetry(first, owners));
    const running = gateway.run({ ...operation, isAbandoned, session }, owners, undeclared);
    return needsPause ? migrationPauses.during(first, owners, running) : running;
  };
  if (operations.length > 1 && gateway.acceptsPipelines) {
    const rest = await runScriptsAcrossShards(operations, attempt);
    const answered = operations.length - (rest ?? operations).length;
    if (undeclared !== null) keyUse.addCrossing(undeclared.keys, answered);
    if (rest !== null) return rest;
  }
  const operation = {
    ...decodeCall(bytes, target.protocol),
    isGone: (): boolean => target.isGone?.(sequence) === true,
    encoded: operationFlags(bytes, 0) === 0 ? bytes : undefined,
    needsQuorum: isWrite,
    writers: writersOf(first),
  };
  const outcome = await attempt(operation);
  if (outcome.outcome === "again") return operations;
  const moving = reportToBalancer(keyUse, gathers, first, undeclared, outcome);
  if (moving !== null && (await moving)) return operations;
  if (outcome.outcome === "done") {
    target.rawReply(sequence, outcome.reply, !isWrite);
    if (outcome.usec !== undefined) target.onTimed?.(command, outcome.usec, operation.args, 0);
  } else target.failReply(sequence, failureFor(outcome, bytes));
  return operations.slice(1);
}

/**
 * Runs scripts of one connection in one transaction, and answers those that ran. Returns the
 * others, or null if none has run and the first one must run separately.
 */
async function runScriptsAcrossShards(
  scripts: readonly QueuedOperation[],
  attempt: (operation: CrossShardOperation) => Promise<CrossShardOutcome>,
): Promise<readonly QueuedOperation[] | null> {
  const encoded = encodeScripts(scripts);
  const writers = writersOf(scripts[0]!);
  const pipeline = { ...decodeCall(encoded, scripts[0]!.target.protocol), encoded, writers };
  const outcome = await attempt(pipeline);
  if (outcome.outcome === "again") return scripts;
  if (outcome.outcome !== "done") {
    if (outcome.isTooLarge === true) return null;
    for (const { target, sequence } of scripts) target.failReply(sequence, outcome);
    return [];
  }
  // Without the stored reply, it is unknown how many of the scripts have run.
  if (isError(outcome.reply)) {
    for (const { target, sequence } of scripts) target.failReply(sequence, REPLY_DISCARDED);
    return [];
  }
  const replies = scriptRepliesIn(outcome.reply);
  answerScripts(scripts, replies);
  reportTime(scripts, outcome);
  return scripts.slice(replies.length);
}

/** Reports the slowest of the operations that a local coordinator has run together. */
export function reportTime(
  operations: readonly QueuedOperation[],
  { usec, timed }: DoneOutcome,
): void {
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
