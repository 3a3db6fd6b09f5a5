// The rules for commands that scan, count, flush or swap the keys of all shards.
import { SLOT_COUNT, slotOfKey } from "../../../base/slot.ts";
import { isScanWithType, scanBudgetOf } from "../../../commands/keys/scan.ts";
import { argumentsOf } from "../../../resp/args-builder.ts";
import {
  numberAt,
  type ReplyString,
  scanCursorOf,
  scanPageOf,
  scanReply,
  stringsAt,
} from "../../../resp/reply-parts.ts";
import type { ClientCall } from "../sharded-data.ts";
import { checked, type CommandRun } from "./command-run.ts";
import { contentOf, integerReply, joined, sumOf } from "./replies.ts";

/** The rule for `FLUSHALL`, `FLUSHDB` and `SWAPDB`. */
export function changesDatabases(run: CommandRun): Uint8Array {
  return callAll(run)[0]!;
}

/** The rule for `DBSIZE`. */
export function countsKeys(run: CommandRun): Uint8Array {
  return integerReply(sumOf(callAll(run)));
}

/** The rule for `KEYS`. */
export function listsKeys(run: CommandRun): Uint8Array {
  const keys = bySlot(callAll(run).map((reply) => stringsAt(reply))).map(({ whole }) => whole);
  return joined(run.protocol, keys, (reply) => reply.array(keys.length));
}

/** The rule for `RANDOMKEY`. It weights each shard that has a live key by its number of keys. */
export function picksKey(run: CommandRun): Uint8Array {
  const keys = callAll(run);
  const sizes = callAll(run, run.callOf("dbsize", []));
  const weights = sizes.map((size, at) => (contentOf(keys[at]) === null ? 0 : numberAt(size)));
  let rest = (run.data.random32() / 2 ** 32) * weights.reduce((sum, weight) => sum + weight, 0);
  return keys[weights.findIndex((weight) => (rest -= weight) < 0)] ?? keys[0]!;
}

/**
 * The rule for `SCAN`, which returns the same page and cursor as on one shard. If the page spans
 * shards, an unfiltered scan of all shows how the budget is divided. Each then uses its share.
 */
export function scansKeys(run: CommandRun): Uint8Array {
  const { args, data } = run;
  const scan = scanBudgetOf(args);
  if (typeof scan === "string") return run.fail(scan);
  let { budget } = scan;
  const shards = data.allShards();
  const whole = pageInOneShard(run);
  if (whole !== null) return whole;
  const ahead = callAll(run, run.callOf("scan", [args.bytesAt(1), "COUNT", `${budget}`]));
  const shares = new Map<number, number>();
  let lastShard = 0;
  for (const { content, list } of bySlot(ahead.map((reply) => scanPageOf(reply).keys))) {
    const cost = scan.costOf(content.length);
    lastShard = shards[list]!;
    shares.set(lastShard, (shares.get(lastShard) ?? 0) + cost);
    budget -= cost;
    if (budget <= 0) break;
  }
  const withType = isScanWithType(args);
  let cursor = "0";
  const lists = Array.from(shares, ([shard, share]) => {
    const call = run.callOf("scan", [...argumentsOf(args, 1), "COUNT", `${share}`]);
    const page = scanPageOf(checked(data.callShard(shard, call)), withType);
    if (shard === lastShard && budget <= 0) cursor = page.cursor;
    return page.keys;
  });
  return scanReply(cursor, bySlot(lists), withType);
}

/** Returns the page of the shard that owns the cursor's slot, unless it spans other shards. */
function pageInOneShard(run: CommandRun): Uint8Array | null {
  const { command, args, data } = run;
  const first = Math.min(command.spanOf!(args)!.slot, SLOT_COUNT - 1);
  const shard = data.shardOf(first);
  const reply = checked(data.callShard(shard, run));
  const cursor = Number(scanCursorOf(reply));
  const last = cursor === 0 ? SLOT_COUNT - 1 : Math.floor(cursor / 2 ** 32);
  for (let slot = first + 1; slot <= last; slot++) if (data.shardOf(slot) !== shard) return null;
  return reply;
}

function callAll(run: CommandRun, call: ClientCall = run): Uint8Array[] {
  const shards = run.data.allShards();
  // A run that lacks the locks is repeated, so no client receives this error.
  if (shards.length === 0) run.fail("ERR the shards are not locked");
  return shards.map((shard) => checked(run.data.callShard(shard, call)));
}

/** Merges the keys of shards into the order of one keyspace. Each has the index of its list. */
function bySlot(lists: readonly ReplyString[][]): (ReplyString & { readonly list: number })[] {
  return lists
    .flatMap((keys, list) =>
      keys.map(({ whole, content }) => ({ whole, content, list, slot: slotOfKey(content) })),
    )
    .sort((left, right) => left.slot - right.slot);
}
