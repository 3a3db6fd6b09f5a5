// Capacity and load of the nodes, the balancer's recommendation, and its recent actions.
import { requestJson } from "../api.ts";
import { changeText } from "../balancer.ts";
import { capitalized, formatTime, formatPercent, formatSize, formatDuration } from "../format.ts";
import { type Bar, Bars, SlotLoad } from "./bars.tsx";
import { CrossShard } from "./cross-shard.tsx";
import { LoadedView, useLoaded } from "./states.tsx";
import { Table } from "./table.tsx";
import type { BalanceReport, CapacityReport } from "../../../src/server/report/types.ts";

const POLL_MS = 2000;
const CHANGES_SHOWN = 5;
/** A node that is less busy than this does not report its load, and appears as 0. */
const REPORTED_MIN = 0.05;
const MODES: Readonly<Record<BalanceReport["balance"], string>> = {
  on: "Automatic",
  advise: "Recommendations only",
  off: "Off",
};

/** The charts that the balancer's decisions are based on, followed by the decisions. */
export function Balance({ capacities }: { capacities: readonly CapacityReport[] }) {
  const loaded = useLoaded(
    () => requestJson<BalanceReport>("GET", "/v1/cluster/shards/plan"),
    [],
    POLL_MS,
  );
  return (
    <LoadedView loaded={loaded}>
      {(report) => (
        <>
          <section class="charts cluster-charts" aria-label="Capacity and load">
            <Bars
              title="Capacity"
              note="data stored on each node"
              bars={capacities.map(capacityBar)}
            />
            <Bars
              title="Utilization"
              note="event loop, last 10 seconds"
              bars={report.nodes.map(busyBar)}
            />
            <SlotLoad heat={report.heat} />
          </section>
          {report.crossShard !== undefined && <CrossShard {...report.crossShard} />}
          <Balancer {...report} />
        </>
      )}
    </LoadedView>
  );
}

function capacityBar({ nodeId, heldBytes, bytes, leftMs, isFilling }: CapacityReport): Bar {
  const notes = [
    ...(isFilling ? ["Near capacity."] : []),
    ...(leftMs === null
      ? []
      : [`Full in ${formatDuration(leftMs / 1000)} at the current growth rate.`]),
  ];
  return {
    label: `Node ${nodeId}`,
    ratio: heldBytes / Math.max(1, bytes),
    value: `${formatSize(heldBytes)} of ${formatSize(bytes)}`,
    isWarning: isFilling,
    ...(notes.length > 0 && { note: notes.join(" ") }),
  };
}

function busyBar({ id, busyPermille }: BalanceReport["nodes"][number]): Bar {
  const ratio = busyPermille / 1000;
  return {
    label: `Node ${id}`,
    ratio,
    value: ratio < REPORTED_MIN ? `under ${formatPercent(REPORTED_MIN)}` : formatPercent(ratio),
  };
}

function Balancer({ balance, change, reason, effect, changes }: BalanceReport) {
  return (
    <section class="panel" aria-label="Balancer">
      <header>
        <h2>Balancer</h2>
        <span class="badge">{MODES[balance]}</span>
      </header>
      <dl class="advice">
        <dt>{balance === "on" ? "Next action" : "Recommendation"}</dt>
        <dd>{changeText(change)}</dd>
        <dt>Reason</dt>
        <dd>{capitalized(reason)}</dd>
        {effect !== "" && <dt>Effect</dt>}
        {effect !== "" && <dd>{capitalized(effect)}</dd>}
      </dl>
      {changes.length > 0 && (
        <Table
          hasCards
          max={CHANGES_SHOWN}
          columns={["Time", "Recent action", "Reason"]}
          rows={changes.map((each) => [
            formatTime(each.atMs),
            changeText(each.change),
            capitalized(each.reason),
          ])}
        />
      )}
    </section>
  );
}
