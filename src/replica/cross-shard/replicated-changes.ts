// Applies changes from the primary cluster to several shards of a standby, with one `kvorum.follow`
// for each shard. See docs/internals/standby-replication.md.
import type { DataCommand } from "../../commands/command.ts";
import { encodedOperation } from "../../commands/internal/operation.ts";
import {
  lastNumberCommand,
  type NumberedChange,
  readNumberedChanges,
  replicateArguments,
  replicateCommand,
} from "../../commands/internal/standby-changes.ts";
import { rawReplyCommand } from "../../commands/internal/steps.ts";
import type { Args } from "../../resp/args.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { elementsOf, sumOf } from "./rules/replies.ts";
import { type ClientCall, decodeCall } from "./sharded-data.ts";
import type { TxnRun } from "./txn-run.ts";

const OK = Buffer.from("+OK\r\n");
const NO_OPERATION = encodedOperation(rawReplyCommand.id, 0, argsOf(["", ""]));

/** Returns the reply of `kvorum.follow`. If a change fails, all changes are rolled back. */
export function replicateAcrossShards(run: TxnRun, args: Args): Uint8Array {
  const savepoint = run.savepoint();
  const failure = applyUntilFailure(run, args);
  if (failure !== undefined) run.rollBackTo(savepoint);
  return failure ?? OK;
}

function applyUntilFailure(run: TxnRun, args: Args): Uint8Array | undefined {
  const waiting: NumberedChange[] = [];
  for (const change of readNumberedChanges(args)) {
    const call = decodeCall(change.operation, 2);
    if (call.command.crossShard !== "changesDatabases") {
      waiting.push(change);
      continue;
    }
    const failure = applyByShard(run, waiting.splice(0));
    if (failure !== undefined) return failure;
    // Only one shard has the number that shows whether all of them have applied this change.
    const query = callOf(lastNumberCommand, argsOf(["", `${change.slot}`]));
    if (sumOf([run.callSlots([change.slot], query)]) >= change.number) continue;
    for (const shard of run.allShards()) run.callShard(shard, call);
    waiting.push({ ...change, operation: NO_OPERATION });
  }
  return applyByShard(run, waiting);
}

/** Returns the reply that reports the earliest failure, if there is one. */
function applyByShard(run: TxnRun, changes: readonly NumberedChange[]): Uint8Array | undefined {
  const replies = Array.from(new Set(changes.map(({ slot }) => run.shardOf(slot))), (shard) => {
    const own = changes.filter(({ slot }) => run.shardOf(slot) === shard);
    const slots = new Set(own.map(({ slot }) => slot));
    return run.callSlots([...slots], callOf(replicateCommand, replicateArguments(own)));
  });
  const numberOf = (reply: Uint8Array): number => sumOf(elementsOf(reply).slice(0, 1));
  const failures = replies.filter((reply) => !OK.equals(reply));
  return failures.toSorted((left, right) => numberOf(left) - numberOf(right))[0];
}

function callOf(command: DataCommand, args: Args): ClientCall {
  return { command, args, database: 0, protocol: 2 };
}
