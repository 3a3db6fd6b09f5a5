// Runs a data command on the data of all shards, by the `crossShard` rule in its row. See
// docs/internals/cross-shard-commands.md.
import { usesUndeclaredKeys, visitSlots } from "../../../commands/internal/operation-keys.ts";
import type { NamedCrossShardRule } from "../../../commands/rules.ts";
import { type ClientCall, type ShardedData, takeRanks } from "../sharded-data.ts";
import { changesDatabases, countsKeys, listsKeys, picksKey, scansKeys } from "./all-keys.ts";
import { CommandFailure, CommandRun } from "./command-run.ts";
import { gathers } from "./gather.ts";
import { locks } from "./lock.ts";
import { movesElement, movesElements, movesMember } from "./moves.ts";
import { listsValues, popsFirst, setsAll, sumsCounts } from "./per-key.ts";
import { sorts } from "./sort.ts";
import { copies, renames, renamesIfFree, storesFromSource } from "./stores.ts";
import { readsStreams, releasesEntries } from "./streams.ts";

const RULES: Readonly<Record<NamedCrossShardRule, (run: CommandRun) => Uint8Array>> = {
  listsValues,
  sumsCounts,
  setsAll,
  popsFirst,
  readsStreams,
  movesElement: (run) => movesElement(run, run.args.is(3, "LEFT"), run.args.is(4, "LEFT")),
  movesLastElement: (run) => movesElement(run, false, true),
  movesElements,
  movesMember,
  releasesEntries,
  locks,
  renames,
  renamesIfFree,
  copies,
  storesFromSource,
  sorts,
  scansKeys,
  listsKeys,
  countsKeys,
  picksKey,
  changesDatabases,
};

/** Returns the RESP reply of a command whose arity and permissions have been checked. */
export function runCommand(data: ShardedData, call: ClientCall): Uint8Array {
  return needsRule(data, call) ? runRule(new CommandRun(data, call)) : data.call(call);
}

/**
 * Like {@link runCommand}, but logs an `EXISTS` of the missing keys that the command reads. Their
 * shards then emit each `keymiss` event once, and in order with the other events of its key.
 */
export function runLoggingMisses(data: ShardedData, call: ClientCall): Uint8Array {
  const [savepoint, { work }, missed] = [data.savepoint(), data, [] as Uint8Array[]];
  const run = new CommandRun(data, call, missed);
  const isDivided = needsRule(data, call);
  const reply = isDivided ? runRule(run) : data.call(call);
  // A write whose keys are in one shard emits its keymiss events when that shard applies it.
  if (!isDivided && !run.isWrite) run.keepLastMisses();
  if (missed.length === 0) return reply;
  // The keys are only certain to be missing before the command's writes.
  const hasWritten = data.savepoint() > savepoint;
  run.rollBack();
  const all = takeRanks(data, missed.length);
  for (const group of run.byShard([...missed.keys()], (at) => missed[at]!)) {
    const [keys, ranks] = [group.map((at) => missed[at]!), all && group.map((at) => all[at]!)];
    data.call({ ...run.callOf("exists", keys), isLogged: true, ranks });
  }
  if (!hasWritten) return reply;
  data.work = work;
  return runCommand(data, call);
}

function needsRule(data: ShardedData, call: ClientCall): boolean {
  return call.command.crossShard !== undefined && !isInOneShard(data, call);
}

function runRule(run: CommandRun): Uint8Array {
  const rule = run.command.crossShard!;
  try {
    return typeof rule === "string" ? RULES[rule](run) : gathers(run, rule);
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    run.rollBack();
    return error.reply;
  }
}

function isInOneShard(data: ShardedData, { command, args }: ClientCall): boolean {
  let first: number | undefined;
  const isSame = (slot: number): boolean => (first ??= data.shardOf(slot)) === data.shardOf(slot);
  return visitSlots(command, args, isSame) && !usesUndeclaredKeys(command, args);
}
