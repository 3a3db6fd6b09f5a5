// The Overview page: cluster health, key metrics, charts, nodes, shards and backups.
import {
  capitalized,
  formatCount,
  pluralize,
  formatPercent,
  formatRate,
  formatSize,
  formatDuration,
} from "../format.ts";
import type { StateReport, ClusterTotals } from "../../../src/server/report/types.ts";
import { connectionStatus, state } from "../live.ts";
import { BackupTable } from "../components/backups.tsx";
import { Chart } from "../components/chart.tsx";
import { ChartGroup, useCharts } from "../components/chart-group.tsx";
import { ErrorTable, type Figure, Figures, trafficFigures } from "../components/client-traffic.tsx";
import { LatencyChart } from "../components/latency-chart.tsx";
import type { ChartsReport } from "../../../src/telemetry/charts.ts";
import { Icon } from "../components/icon.tsx";
import { NodeTable, ShardTable } from "../components/cluster-tables.tsx";
import { NoState } from "../components/no-state.tsx";
import { linkTo } from "../router.ts";

/** Summarizes the cluster from the live state. */
export function Overview() {
  const now = state.value;
  if (now === null) return <NoState />;
  const { nodes, shards } = now.cluster;
  return (
    <div class="stack">
      {connectionStatus.value === "live" && <Health state={now} />}
      <Metrics state={now} />
      <section class="panel">
        <header>
          <h2>Nodes</h2>
          <span class="note">{nodes.length}</span>
        </header>
        <NodeTable cluster={now.cluster} />
      </section>
      <section class="panel">
        <header>
          <h2>Shards</h2>
          <span class="note">{shards.length}</span>
        </header>
        <ShardTable cluster={now.cluster} />
      </section>
      <section class="panel" aria-label="Backups">
        <header>
          <h2>Backups</h2>
          <span class="note">{now.backups.length === 0 ? "none yet" : now.backups.length}</span>
          <span class="grow" />
          <a href={linkTo("backups")}>{now.backups.length === 0 ? "Set up backups" : "View all"}</a>
        </header>
        {now.backups.length > 0 && <BackupTable backups={now.backups} max={3} />}
      </section>
    </div>
  );
}

/** As in `kvorum status`, a cluster that has only warnings is healthy. */
function Health({ state: { problems, tolerance, cluster } }: { state: StateReport }) {
  if (problems.some(({ severity }) => severity !== "warning")) return null;
  const { nodes, shards } = cluster;
  return (
    <p class="health good">
      <Icon name="check" />
      <span>
        <strong>The cluster is healthy.</strong> All {pluralize(nodes.length, "node")} are up, and{" "}
        {shards.length === 1 ? "the shard has" : `all ${formatCount(shards.length)} shards have`} a
        leader. {tolerance !== null && `${capitalized(tolerance)}.`}
      </span>
    </p>
  );
}

function Metrics({ state: now }: { state: StateReport }) {
  const loaded = useCharts();
  const { totals, cluster } = now;
  const isSingleNode = cluster.nodes.length === 1;
  const isCurrent = loaded.failure === null && connectionStatus.value === "live";
  const current = isCurrent ? (loaded.data?.charts ?? null) : null;
  const traffic = trafficFigures(current);
  const isServing = Boolean(current?.latest.succeeded) && !traffic.some(([, , , isBad]) => isBad);
  const figures: readonly Figure[] = [
    ...traffic,
    ["Clients", formatCount(totals.clients), `${totals.waitingClients} blocked`],
    ["Keys", formatCount(now.keys), "in all databases"],
    ["Hit rate", isServing ? hitRate(totals) : "–", "of reads since startup"],
    [
      "Event loop",
      formatPercent(totals.loopBusyRatio),
      isSingleNode ? "busy" : `busiest: node ${totals.busiestNode}`,
    ],
    ["Data in memory", formatSize(totals.dataBytes), limitNote(now)],
    ["Write-ahead log", formatSize(totals.logUsedBytes), "recent writes on disk"],
    [`Node ${cluster.self} uptime`, formatDuration(now.uptimeSeconds), snapshotNote(now)],
  ];
  return (
    <>
      <section aria-label="Metrics">
        <Figures figures={figures} />
        {!isSingleNode && <p class="note counted">{coverageNote(now, current?.missing ?? [])}</p>}
      </section>
      <ChartGroup loaded={loaded}>
        {(data) => <Charts data={data} isSingleNode={isSingleNode} />}
      </ChartGroup>
    </>
  );
}

/** States which nodes the totals include, so that a partial sum is not mistaken for the whole. */
function coverageNote({ totals, cluster }: StateReport, withoutTraffic: readonly number[]): string {
  const ids = cluster.nodes.map(({ id }) => id);
  const missing = ids.filter((id) => !totals.nodes.includes(id));
  const partial = withoutTraffic.filter((id) => !missing.includes(id));
  const included =
    missing.length === 0
      ? `all ${ids.length} nodes`
      : `${ids.length - missing.length} of ${ids.length} nodes (no data from node ${missing.join(", ")})`;
  const except = partial.length === 0 ? "" : `, without the commands of node ${partial.join(", ")}`;
  return `Metrics are summed over ${included}${except}. Each key counts once, but sizes include all replicas.`;
}

function limitNote({ totals: { fullest }, cluster, memory }: StateReport): string {
  if (fullest === null) return "no limit set";
  if (cluster.nodes.length === 1) return `of ${formatSize(memory.maxBytes)}`;
  return `node ${fullest.node}: ${formatPercent(fullest.ratio)} full`;
}

function snapshotNote({ snapshot, atMs }: StateReport): string {
  if (snapshot.isRunning) return "snapshot running";
  if (snapshot.lastBytes === 0) return "no snapshot yet";
  return `snapshot ${formatDuration((atMs - snapshot.lastAtMs) / 1000)} ago`;
}

function hitRate({ hits, misses }: ClusterTotals): string {
  return hits + misses === 0 ? "–" : formatPercent(hits / (hits + misses));
}

function Charts({ data, isSingleNode }: { data: ChartsReport; isSingleNode: boolean }) {
  return (
    <>
      <Chart
        title="Throughput"
        data={data}
        format={formatRate}
        least={10}
        lines={{ highest: "succeeded", ...(data.stepMs > 1000 && { lowest: "succeededMin" }) }}
      />
      <Chart
        title="Errors"
        data={data}
        format={formatRate}
        least={4}
        lines={{ client: "clientErrors", cluster: "clusterErrors" }}
      />
      <LatencyChart data={data} of="reply" />
      <Chart
        title="Commands waiting for more than 1 s"
        data={data}
        format={formatCount}
        least={4}
        lines={{ waiting: "waiting" }}
      />
      <ErrorTable data={data} />
      <Chart
        title={isSingleNode ? "Event loop utilization" : "Event loop utilization (busiest node)"}
        data={data}
        format={(permille) => formatPercent(permille / 1000)}
        least={200}
        lines={{ busy: "busyPermille" }}
      />
      <Chart
        title="Network traffic"
        data={data}
        format={(value) => `${formatSize(value)}/s`}
        isBytes
        least={1024}
        lines={{ in: "inputBytes", out: "outputBytes" }}
      />
      <Chart
        title="Memory"
        data={data}
        format={formatSize}
        isBytes
        lines={{ resident: "residentBytes", data: "dataBytes" }}
      />
    </>
  );
}
