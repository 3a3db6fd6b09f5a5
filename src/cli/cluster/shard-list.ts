// Parses the replies of KV.SHARD LIST and KV.SHARD PLAN, and formats them as tables.
import type { RespClient } from "../../client/resp-client.ts";
import { itemsOf, type ReplyValue, textOf } from "../../resp/reply-reader.ts";
import { oldServerError } from "../../base/old-server.ts";
import { bytesText } from "../../base/sizes.ts";
import { textTable, wrapIndented } from "../../terminal/text-table.ts";
import { changePhrases } from "../../server/report/pending-splits.ts";
import type { BalanceReport, PlannedShardReport } from "../../server/report/types.ts";
import { callOrThrow, fieldsOf, numberOf } from "../../client/replies.ts";
import { type ConnectFlags, withClient } from "../connect-flags.ts";

/**
 * One shard, in the form that `--json` prints, so the field names are fixed. `leaves` means that
 * the shard is being removed.
 */
export interface ListedShard extends Omit<PlannedShardReport, "leaderId" | "voterIds" | "slots"> {
  /** Null if no leader is known. */
  readonly leader: number | null;
  readonly voters: readonly number[];
  /** The slots and slot ranges, such as `0-99 200`. */
  readonly slots: string;
}

/** The reply of KV.SHARD LIST. */
export interface ShardList {
  /**
   * The time in Unix ms from which slots may migrate. 0 if they already may, and -1 if the time is
   * not known yet.
   */
  readonly movesFromMs: number;
  readonly shards: readonly ListedShard[];
}

type BalancerRecommendation = Omit<BalanceReport, "heat">;

const SLOTS_SHOWN = 40;
const CHANGES_SHOWN = 10;

/** Runs KV.SHARD LIST. @throws DbError `REFUSED` if the node replies with an error. */
export async function readShards(client: RespClient): Promise<ShardList> {
  const shardList = fieldsOf(await callOrThrow(client, "KV.SHARD", "LIST"));
  const shards = itemsOf(shardList.get("shards")).map((each): ListedShard => {
    const fields = fieldsOf(each);
    if (!fields.has("splitting-from")) throw oldServerError();
    const number = (name: string): number => numberOf(fields.get(name));
    const numbers = (name: string): number[] => itemsOf(fields.get(name)).map(numberOf);
    return {
      id: number("id"),
      leader: number("leader") || null,
      voters: numbers("voters"),
      slots: textOf(fields.get("slots")),
      slotCount: number("slot-count"),
      keys: number("keys"),
      bytes: number("bytes"),
      comingSlots: number("coming-slots"),
      goingSlots: number("going-slots"),
      largeSlots: numbers("large-slots"),
      leaves: number("leaves") === 1,
      splittingFrom: number("splitting-from"),
    };
  });
  return { movesFromMs: numberOf(shardList.get("moves-from")), shards };
}

/**
 * Runs a KV.SHARD subcommand that changes the desired shard layout, or its dry run. Returns the
 * server's description of the effect.
 */
export function changeShards(flags: ConnectFlags, ...args: readonly string[]): Promise<string> {
  return withClient(flags, async (client) =>
    textOf(await callOrThrow(client, "KV.SHARD", ...args)),
  );
}

/** Returns the number of slots that have yet to change shards, by migration or split. */
export function slotsLeft({ shards }: ShardList): number {
  return shards.reduce((sum, { comingSlots }) => sum + comingSlots, 0);
}

/** Describes when slot migration starts. Returns null if it is not delayed. */
export function migrationDelayText({ movesFromMs }: ShardList, nowMs: number): string | null {
  if (movesFromMs === 0) return null;
  if (movesFromMs < 0) return "slot migration starts when earlier writes can no longer be retried";
  const time = new Date(movesFromMs).toLocaleTimeString("en-GB");
  const minutes = Math.max(1, Math.ceil((movesFromMs - nowMs) / 60_000));
  return (
    `slot migration starts at ${time}, in ${minutes} min, ` +
    "when earlier writes can no longer be retried"
  );
}

/** Formats the shards as a table. */
export function shardsText(shardList: ShardList, nowMs: number): string {
  const rows = shardList.shards.map((shard) => [
    String(shard.id),
    leaderText(shard),
    shard.voters.join(" ") || "-",
    String(shard.slotCount),
    String(shard.keys),
    bytesText(shard.bytes),
    inProgressText(shard, shardList),
    shortened(shard.slots),
  ]);
  const table = textTable(
    [
      { heading: "SHARD", side: "right" },
      { heading: "LEADER" },
      { heading: "VOTERS" },
      { heading: "SLOTS", side: "right" },
      { heading: "KEYS", side: "right" },
      { heading: "DATA", side: "right" },
      { heading: "IN PROGRESS" },
      { heading: "RANGES" },
    ],
    rows,
  );
  const wait = slotsLeft(shardList) === 0 ? null : migrationDelayText(shardList, nowMs);
  return [...table, ...(wait === null ? [] : ["", wait])].join("\n");
}

function leaderText({ leader, splittingFrom }: ListedShard): string {
  if (leader !== null) return `node ${leader}`;
  return splittingFrom === 0 ? "none" : "-";
}

function inProgressText(shard: ListedShard, { shards }: ShardList): string {
  const { largeSlots, leaves } = shard;
  const parts = changePhrases(shard, shards);
  if (largeSlots.length > 0) parts.push(`${largeSlots.length} too large`);
  if (leaves) parts.push("being removed");
  return parts.length === 0 ? "-" : parts.join(", ");
}

function shortened(slots: string): string {
  if (slots.length <= SLOTS_SHOWN) return slots;
  return `${slots.slice(0, slots.lastIndexOf(" ", SLOTS_SHOWN))} ...`;
}

/**
 * Returns the balancer's recommendation and its past changes (KV.SHARD PLAN).
 *
 * @throws DbError `REFUSED` if the node replies with an error.
 */
export async function readRecommendation(client: RespClient): Promise<BalancerRecommendation> {
  const fields = fieldsOf(await callOrThrow(client, "KV.SHARD", "PLAN"));
  const maps = (name: string): Map<string, ReplyValue>[] => itemsOf(fields.get(name)).map(fieldsOf);
  return {
    balance: textOf(fields.get("balance")) as BalancerRecommendation["balance"],
    change: textOf(fields.get("change")) as BalancerRecommendation["change"],
    reason: textOf(fields.get("reason")),
    effect: textOf(fields.get("effect")),
    nodes: maps("nodes").map((node) => {
      return { id: numberOf(node.get("id")), busyPermille: numberOf(node.get("busy-permille")) };
    }),
    changes: maps("changes").map((each) => ({
      atMs: numberOf(each.get("at")),
      change: textOf(each.get("change")),
      reason: textOf(each.get("reason")),
    })),
  };
}

/** Formats the balancer's recommendation and its past changes as text. */
export function recommendationText(
  { balance, change, reason, effect, nodes, changes }: BalancerRecommendation,
  columns: number,
): string {
  const sentences = [change === "none" ? `nothing to do: ${reason}` : `${change}: ${reason}`];
  if (effect !== "") sentences.push(`effect: ${effect}`);
  if (change !== "none" && balance !== "on") {
    sentences.push(
      `this is not applied automatically, because balance is ${balance} (to enable it: ` +
        "CONFIG SET balance on)",
    );
  }
  const lines = sentences.map((sentence) => wrapIndented(sentence, columns).trimStart());
  const rows = nodes.map(({ id, busyPermille }) => [
    `node ${id}`,
    `${Math.round(busyPermille / 10)} %`,
  ]);
  lines.push("", ...textTable([{ heading: "NODE" }, { heading: "BUSY", side: "right" }], rows));
  if (changes.length === 0) return lines.join("\n");
  const done = changes
    .slice(0, CHANGES_SHOWN)
    .map((each) => [new Date(each.atMs).toISOString(), each.change, each.reason]);
  const head = [{ heading: "DONE AT" }, { heading: "CHANGE" }, { heading: "REASON" }];
  return [...lines, "", ...textTable(head, done)].join("\n");
}
