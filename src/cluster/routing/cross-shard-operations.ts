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
import type { UndeclaredKeys } from "../../storage/txn-key-names.ts";
import {
  abandonmentOf,
  type CrossShardServices,
  failAll,
  runTogether,
  writersOf,
} from "./pipeline-runs.ts";
import { runScripts, ScriptRequest } from "./script-request.ts";
import type { QueuedOperation } from "./queued-operation.ts";
import { type CommandRoute, type SlotMap, slotOwnersOf } from "./slot-map.ts";
import { reportToBalancer } from "./cross-shard-feedback.ts";
import { failureFor } from "../../replica/read-failure.ts";
import type { KeyUseStats } from "../rebalance/colocation/key-use-stats.ts";
import type { LargeGathers } from "../rebalance/colocation/large-gathers.ts";

/**
 * Runs and answers one cross-shard operation, or several scripts of one connection.
 *
 * @returns The operations that were not executed and must be queued again.
 */
export async function runCrossShard(
  services: CrossShardServices,
  map: SlotMap,
  route: CommandRoute,
  operations: readonly QueuedOperation[],
  keyUse: KeyUseStats,
  gathers: LargeGathers,
): Promise<readonly QueuedOperation[]> {
  const { gateway, migrationPauses } = services;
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
  if (operations.length > 1) {
    const answered = await runTogether(services, map, operations, "writes", undeclared);
    if (typeof answered === "object") return failAll(operations, answered);
    if (typeof answered === "number") {
      if (undeclared !== null) keyUse.addCrossing(undeclared.keys, answered);
      return operations.slice(answered);
    }
  }
  const operation = {
    ...decodeCall(bytes, target.protocol),
    isGone: (): boolean => target.isGone?.(sequence) === true,
    encoded: operationFlags(bytes, 0) === 0 ? bytes : undefined,
    needsQuorum: isWrite,
    writers: writersOf(first),
    isAbandoned: abandonmentOf([first]),
    session: target.sessionId,
  };
  // A script may find more keys as it runs, so migrations pause if it has had to start over.
  const needsPause =
    undeclared?.wantsAll === true ||
    slots === "undeclared" ||
    (isScripted(command.id) && migrationPauses.isRetry(first, owners));
  const running = gateway.run(operation, owners, undeclared);
  const outcome = await (needsPause ? migrationPauses.during(first, owners, running) : running);
  if (outcome.outcome === "again") return operations;
  const moving = reportToBalancer(keyUse, gathers, first, undeclared, outcome);
  if (moving !== null && (await moving)) return operations;
  if (outcome.outcome === "done") {
    target.rawReply(sequence, outcome.reply, !isWrite);
    if (outcome.usec !== undefined) target.onTimed?.(command, outcome.usec, operation.args, 0);
  } else target.failReply(sequence, failureFor(outcome, bytes));
  return operations.slice(1);
}
