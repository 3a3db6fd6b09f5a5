// Formats snapshot transfers between nodes for `kvorum status` and `kvorum top`.
import { durationText } from "../../base/durations.ts";
import { bytesText } from "../../base/sizes.ts";
import { summarizeTransfers, uniqueTransfers } from "../../server/report/transfer-summary.ts";
import type { TransferReport } from "../../server/report/types.ts";

/** Further queued transfers are only counted. */
const QUEUED_SHOWN = 8;

/**
 * Returns a line for each transfer that any node reports, after a summary if there are several.
 *
 * @param isSharded Whether there are several shards. If so, the lines name the shard.
 */
export function transferLines(reports: readonly TransferReport[], isSharded: boolean): string[] {
  const transfers = uniqueTransfers(reports);
  const { running, queued, leftBytes, leftMs } = summarizeTransfers(transfers);
  const senders = new Set(transfers.flatMap(({ from, phase }) => (phase === "waits" ? [] : from)));
  const lines = transfers
    .slice(0, running + QUEUED_SHOWN)
    .map((transfer) => transferText(transfer, isSharded, senders.has(transfer.from)));
  if (transfers.length <= 1) return lines;
  const time = leftMs < 0 ? "" : `, about ${durationText(leftMs)}`;
  const left = `${bytesText(leftBytes)} left${time}`;
  return [`snapshot transfers: ${running} running, ${queued} queued; ${left}`, ...lines];
}

/**
 * Returns text such as `node 4 is receiving a snapshot from node 1: 1.2 GiB of 4.0 GiB, 35.0 MiB/s,
 * 80 s left`.
 */
function transferText(transfer: TransferReport, isSharded: boolean, isSenderBusy: boolean): string {
  const { shard, from, to, phase, bytes, totalBytes, attempt } = transfer;
  const what = isSharded ? `a snapshot of shard ${shard}` : "a snapshot";
  const again = attempt > 1 ? ` (attempt ${attempt})` : "";
  if (phase === "waits") {
    const size = totalBytes > 0 ? ` (${bytesText(totalBytes)})` : "";
    const reason = isSenderBusy
      ? `node ${from} is sending other snapshots first`
      : `node ${from} has not started it, for example because a split comes first`;
    return `node ${to} is waiting for ${what}${size}: ${reason}${again}`;
  }
  const amount = totalBytes > 0 ? `${bytesText(bytes)} of ${bytesText(totalBytes)}` : "";
  const parts = [amount, speedText(transfer)].filter((part) => part !== "").join(", ");
  const activity =
    phase === "loads" ? `is loading ${what}` : `is receiving ${what} from node ${from}`;
  return `node ${to} ${activity}: ${parts}${again}`;
}

/** Returns text such as `35.0 MiB/s, 80 s left`, or "" if the speed is unknown. */
function speedText({ bytesPerSecond, leftMs }: TransferReport): string {
  if (bytesPerSecond < 0) return "";
  const left = leftMs < 0 ? "" : `, ${durationText(leftMs)} left`;
  return `${bytesText(bytesPerSecond)}/s${left}`;
}
