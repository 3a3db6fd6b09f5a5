// The panel of the Cluster page that shows the running and queued snapshot transfers of all nodes.
import type { TransferReport, TransferSummary } from "../../../src/server/report/types.ts";
import { requestJson } from "../api.ts";
import { formatCount, formatDuration, formatSize } from "../format.ts";
import { type Coverage, GatheredPanel } from "./gathered-panel.tsx";
import { useLoaded } from "./states.tsx";
import { Table } from "./table.tsx";

const POLL_MS = 2000;
const TRANSFERS_SHOWN = 12;
const COLUMNS = ["Shard", "From", "To", "State", "Progress", "#Data", "#Speed", "#Time left"];
const STATES = { waits: "Queued", sends: "Sending", loads: "Loading", elsewhere: "Sending" };

interface Transfers extends TransferSummary, Coverage {
  readonly transfers: readonly TransferReport[];
}

/** Renders nothing while there are no transfers. */
export function TransfersPanel() {
  const loaded = useLoaded(
    () => requestJson<Transfers>("GET", "/v1/cluster/transfers"),
    [],
    POLL_MS,
  );
  if (loaded.data === null || loaded.data.transfers.length === 0) return null;
  return (
    <GatheredPanel title="Replica transfers" note={summaryText(loaded.data)} loaded={loaded}>
      {({ transfers }) => (
        <Table hasCards max={TRANSFERS_SHOWN} columns={COLUMNS} rows={transfers.map(cellsOf)} />
      )}
    </GatheredPanel>
  );
}

function summaryText({ running, queued, leftBytes, leftMs }: TransferSummary): string {
  const time = leftMs < 0 ? "" : `, about ${formatDuration(leftMs / 1000)}`;
  return `${formatCount(running)} running, ${formatCount(queued)} queued; ${formatSize(leftBytes)} left${time}`;
}

function cellsOf(transfer: TransferReport) {
  const { shard, from, to, phase, bytes, totalBytes, bytesPerSecond, leftMs, attempt } = transfer;
  const ratio = totalBytes === 0 ? 0 : Math.min(1, bytes / totalBytes);
  const done = phase === "waits" ? "" : `${formatSize(bytes)} of `;
  return [
    <b key="shard">{shard}</b>,
    `Node ${from}`,
    `Node ${to}`,
    `${STATES[phase]}${attempt > 1 ? ` (attempt ${attempt})` : ""}`,
    <svg
      key="progress"
      class="slot-bar"
      viewBox="0 0 1 1"
      preserveAspectRatio="none"
      role="progressbar"
      aria-label={`Shard ${shard} to node ${to}`}
      aria-valuenow={Math.round(ratio * 100)}
    >
      <rect class="bar" width={ratio} height="1" />
    </svg>,
    totalBytes === 0 ? "–" : `${done}${formatSize(totalBytes)}`,
    bytesPerSecond < 0 ? "–" : `${formatSize(bytesPerSecond)}/s`,
    leftMs < 0 ? "–" : formatDuration(leftMs / 1000),
  ];
}
