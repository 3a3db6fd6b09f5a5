// Polls a cluster until its splits and migrations are complete, and explains why if they stall.
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import { DbError } from "../../base/errors.ts";
import { RespClient } from "../../client/resp-client.ts";
import { splittingShardsOf } from "../../server/report/pending-splits.ts";
import { addressOf, type ConnectFlags } from "../connect-flags.ts";
import { ProgressLine } from "../../terminal/progress-line.ts";
import { type ShardList, readShards, slotsLeft, migrationDelayText } from "./shard-list.ts";
import { setTimeout as pause } from "node:timers/promises";

const POLL_MS = 200;
/** Migration counts as stalled after this long without progress. An election takes only seconds. */
const STALL_MS_MAX = 30_000;
/**
 * How long a layout that differs from the goal is tolerated. One address may lead to several nodes,
 * and the one that replies may not have received the new placement plan (the desired layout) yet.
 */
const PLAN_PROPAGATION_MS = 2_000;

/**
 * Resolves when no change is in progress and the layout satisfies `goal`.
 *
 * @throws DbError `NOT_DIVIDED` if migration stalls or ends in another layout, or the connection
 *   error if the node stays unreachable.
 */
export async function waitForShards(flags: ConnectFlags, goal: LayoutGoal): Promise<ShardList> {
  const progress = new ProgressLine();
  let client = await RespClient.connect(addressOf(flags));
  let [most, seen, progressedMs, hasPrintedDelay] = [1, "", performance.now(), false];
  let noMismatchMs = progressedMs;
  try {
    for (;;) {
      const isLate = performance.now() - progressedMs > STALL_MS_MAX;
      // The node may restart during the wait, so reconnect and continue.
      const shardList = await readShards(client).catch((error: unknown) => {
        if (client.open || isLate) throw error;
        return null;
      });
      if (shardList === null) {
        client = await RespClient.connect(addressOf(flags)).catch((error: unknown) => {
          if (isLate) throw error;
          return client;
        });
        await pause(POLL_MS);
        continue;
      }
      const isOver = isSettled(shardList);
      const mismatch = isOver ? goal(shardList) : null;
      if (isOver && mismatch === null) return shardList;
      const left = slotsLeft(shardList);
      most = Math.max(most, left);
      const wait = isOver ? null : migrationDelayText(shardList, Date.now());
      const state = `${left} ${shardList.shards.length}`;
      if (state !== seen || wait !== null) progressedMs = performance.now();
      seen = state;
      const stalledMs = performance.now() - progressedMs;
      if (mismatch === null) noMismatchMs = performance.now();
      else if (performance.now() - noMismatchMs > PLAN_PROPAGATION_MS) {
        throw new DbError(
          "NOT_DIVIDED",
          `the placement plan changed while this command was waiting: ${mismatch}`,
        );
      }
      const why = stallReason(shardList, stalledMs);
      if (why !== null) throw new DbError("NOT_DIVIDED", why);
      if (wait !== null && !hasPrintedDelay) process.stderr.write(`${wait}\n`);
      hasPrintedDelay ||= wait !== null;
      const status = wait ?? splitText(shardList);
      progress.show(status ?? `${left} slots to migrate`, status === null ? 1 - left / most : null);
      await pause(POLL_MS);
    }
  } finally {
    progress.end();
    client.close();
  }
}

function splitText({ shards }: ShardList): string | null {
  const splitting = splittingShardsOf(shards);
  return splitting.length === 0 ? null : `splitting shard ${splitting.join(", ")}`;
}

function isSettled(shardList: ShardList): boolean {
  const isStable = shardList.shards.every(({ leaves, leader }) => !leaves && leader !== null);
  return isStable && slotsLeft(shardList) === 0 && splitText(shardList) === null;
}

/** Returns why migration cannot continue, or null if it is progressing or may resume soon. */
function stallReason(shardList: ShardList, stalledMs: number): string | null {
  const { shards } = shardList;
  const large = shards.flatMap(({ largeSlots }) => largeSlots);
  if (large.length > 0 && large.length === slotsLeft(shardList)) {
    const slots = `${large.slice(0, 5).join(", ")}${large.length > 5 ? ", ..." : ""}`;
    return (
      "migration is complete except for slots larger than " +
      `${limitText(limits.slotBytesMax)}: ${slots}. ` +
      "They will migrate when they shrink. Run kvorum status to see their largest keys, or " +
      "give them their own shard with kvorum shard split, which has no size limit"
    );
  }
  if (stalledMs < STALL_MS_MAX) return null;
  const leaderless = shards
    .filter(({ leader, splittingFrom }) => leader === null && splittingFrom === 0)
    .map(({ id }) => id);
  if (leaderless.length > 0) {
    return (
      `no leader for shard ${leaderless.join(", ")}. A quorum of its voters must be up: ` +
      "see kvorum status"
    );
  }
  const what =
    splitText(shardList) === null ? "no slot has migrated" : "the split has been pending";
  return (
    `${what} for ${STALL_MS_MAX / 1000} s. The nodes keep trying. ` +
    "Check their server logs for the cause"
  );
}

/**
 * Checks a settled layout against what a command requested. Returns the difference, or null if
 * there is none. They can differ because another command may have replaced the placement plan.
 */
export type LayoutGoal = (shardList: ShardList) => string | null;

/** Requires `count` shards with equal shares of the slots. */
export function reshardGoal(count: number): LayoutGoal {
  return ({ shards }) => {
    if (shards.length !== count) return `the number of shards is ${shards.length}, not ${count}`;
    const counts = shards.map(({ slotCount }) => slotCount);
    const [least, most] = [Math.min(...counts), Math.max(...counts)];
    return most - least <= 1 ? null : `shards have from ${least} to ${most} slots`;
  };
}

/** Requires shard `id` to own these slots and ranges, such as `7` and `100-199`. */
export function moveGoal(id: number, slots: readonly string[]): LayoutGoal {
  return ({ shards }) => {
    const shard = shards.find((each) => each.id === id);
    if (shard === undefined) return `there is no shard ${id}`;
    const own = shard.slotCount === 0 ? [] : shard.slots.split(" ").map(rangeOf);
    const lacking = slots.find((text) => {
      const [first, last] = rangeOf(text);
      return !own.some(([from, to]) => from <= first && last <= to);
    });
    return lacking === undefined ? null : `shard ${id} does not own all of ${lacking}`;
  };
}

/** Requires `count` shards that own slots and are not in the list `before` the split. */
export function splitGoal(before: ShardList, count: number): LayoutGoal {
  const lastId = Math.max(...before.shards.map(({ id }) => id));
  return ({ shards }) => {
    const added = shards.filter(({ id, slotCount }) => id > lastId && slotCount > 0).length;
    return added >= count ? null : `the number of new shards with slots is ${added}, not ${count}`;
  };
}

/** Requires that shard `id` no longer exists. */
export function removeGoal(id: number): LayoutGoal {
  return ({ shards }) =>
    shards.some((shard) => shard.id === id) ? `shard ${id} still exists` : null;
}

function rangeOf(text: string): readonly [first: number, last: number] {
  const [first, last = first] = text.split("-");
  return [Number(first), Number(last)];
}
