// Combines the snapshot transfers that the nodes of a cluster report, and estimates when all of
// them will have finished.
import type { TransferReport, TransferSummary } from "./types.ts";

/**
 * Returns one report per transfer, with the queued ones last. The sender and the receiver both
 * report a transfer, and the sender's report is preferred because it has more detail.
 */
export function uniqueTransfers(reports: readonly TransferReport[]): readonly TransferReport[] {
  const found = new Map<string, TransferReport>();
  const byDetail = reports.toSorted((a, b) => a.attempt - b.attempt || a.totalBytes - b.totalBytes);
  for (const transfer of byDetail) {
    if (transfer.phase !== "elsewhere") found.set(`${transfer.to} ${transfer.shard}`, transfer);
  }
  const rankOf = ({ phase }: TransferReport): number => (phase === "waits" ? 1 : 0);
  return [...found.values()].toSorted(
    (a, b) => rankOf(a) - rankOf(b) || a.to - b.to || a.shard - b.shard,
  );
}

/** Summarizes the result of {@link uniqueTransfers}. */
export function summarizeTransfers(transfers: readonly TransferReport[]): TransferSummary {
  const queued = transfers.filter(({ phase }) => phase === "waits").length;
  return {
    running: transfers.length - queued,
    queued,
    leftBytes: leftBytesOf(transfers),
    leftMs: leftMsOf(transfers),
  };
}

function leftBytesOf(transfers: readonly TransferReport[]): number {
  return transfers.reduce((sum, { bytes, totalBytes }) => sum + Math.max(0, totalBytes - bytes), 0);
}

/** Each sender works through its own queue, so the one that needs longest decides. */
function leftMsOf(transfers: readonly TransferReport[]): number {
  const moving = transfers.filter(({ bytesPerSecond }) => bytesPerSecond > 0);
  if (moving.length === 0 || transfers.some(({ totalBytes }) => totalBytes === 0)) return -1;
  const speedOf = (some: readonly TransferReport[]): number =>
    some.reduce((sum, { bytesPerSecond }) => sum + bytesPerSecond, 0);
  const times = [...new Set(transfers.map(({ from }) => from))].map((sender) => {
    const isOwn = ({ from }: TransferReport): boolean => from === sender;
    // A transfer that has just started has no speed yet, and is assumed to be like the others.
    const speed = speedOf(moving.filter(isOwn)) || speedOf(moving) / moving.length;
    return (leftBytesOf(transfers.filter(isOwn)) * 1000) / speed;
  });
  return Math.round(Math.max(...times, ...moving.map(({ leftMs }) => leftMs)));
}
