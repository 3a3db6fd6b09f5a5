// Tables of nodes and shards, for the Overview and Cluster pages.
import { type ComponentChildren, Fragment } from "preact";
import {
  formatCount,
  formatDuration,
  formatMicros,
  formatSize,
  lagText,
  pluralize,
} from "../format.ts";
import type { NodeReport, ShardReport, StateReport } from "../../../src/server/report/types.ts";
import { dashboardUrlOf } from "../dashboard-url.ts";
import { type HostGroup, type Zone, zonesOf } from "../failure-domains.ts";
import { SlotAxis } from "./bars.tsx";
import { Table } from "./table.tsx";

/** The maximum number of slot ranges that a row shows. */
const RANGES_MAX = 3;
const SLOTS = 16_384;
const SHARDS_SHOWN = 16;
const SHARD_COLUMNS = [
  "Shard",
  "Hash slots",
  "Leader",
  "Replicas on nodes",
  "#Term",
  "#Commit index",
  "#Not yet applied",
];

/** Renders the action buttons for a node. */
type RenderActions = (node: NodeReport) => ComponentChildren;

/** Lists all nodes, grouped by host, and by zone if there are several zones. */
export function NodeTable({
  cluster,
  actions,
}: {
  cluster: StateReport["cluster"];
  actions?: RenderActions;
}) {
  const { nodes } = cluster;
  const shards = cluster.shards.length;
  const zones = zonesOf(nodes);
  return (
    <div class="scroll">
      <table class="nodes cards">
        <thead>
          <tr>
            <th>Node</th>
            <th>Address</th>
            <th>Role</th>
            <th class="number">Replication lag</th>
            <th class="number">Disk latency</th>
            <th class="number">Free space</th>
            <th>Version</th>
            <th>Dashboard</th>
            {actions !== undefined && <th />}
          </tr>
        </thead>
        {zones.map((zone) => (
          <tbody key={zone.name}>
            {zones.length > 1 && <ZoneRow zone={zone} />}
            {zone.hosts.map((host) => (
              <Fragment key={host.nodes[0]!.id}>
                {host.name !== "" && (zones.length === 1 || zone.hosts.length > 1) && (
                  <FailureDomainRow name={`Host ${host.name}`} nodes={host.nodes} />
                )}
                {host.nodes.map((node) => (
                  <NodeRow
                    key={node.id}
                    node={node}
                    isShared={host.name !== ""}
                    isSharded={shards > 1}
                    actions={actions}
                  />
                ))}
              </Fragment>
            ))}
          </tbody>
        ))}
      </table>
    </div>
  );
}

/** The heading of a zone. It also names the host if the zone has only one. */
function ZoneRow({ zone: { name, hosts } }: { zone: Zone }) {
  const zone = name === "" ? "No zone" : `Zone ${name}`;
  const only = hosts.length === 1 ? hosts[0]!.name : "";
  const nodes = hosts.flatMap((host) => host.nodes);
  return (
    <FailureDomainRow isZone name={only === "" ? zone : `${zone}, host ${only}`} nodes={nodes} />
  );
}

interface FailureDomainRowProps {
  readonly name: string;
  readonly isZone?: boolean;
  readonly nodes: HostGroup["nodes"];
}

/** The heading of a failure domain, which is a zone or a host. */
function FailureDomainRow({ name, isZone = false, nodes }: FailureDomainRowProps) {
  const offline = nodes.filter(({ isOnline }) => !isOnline).length;
  return (
    <tr class={isZone ? "site zone" : "site"}>
      <th colSpan={9} scope="rowgroup">
        <span>
          {name} {nodes.length > 1 && <span class="note">{pluralize(nodes.length, "node")}</span>}{" "}
          {nodes.length > 1 && offline > 0 && (
            <span class="note bad">{offline === nodes.length ? "all" : offline} down</span>
          )}
        </span>
      </th>
    </tr>
  );
}

interface NodeRowProps {
  readonly node: NodeReport;
  readonly isShared: boolean;
  /** Whether the cluster has more than one shard. */
  readonly isSharded: boolean;
  readonly actions: RenderActions | undefined;
}

type RoleProps = Pick<NodeRowProps, "node" | "isSharded">;

function NodeRow({ node, isShared, isSharded, actions }: NodeRowProps) {
  return (
    <tr class={`${node.isOnline ? "" : "offline"} ${isShared ? "shared" : ""}`}>
      <td data-label="Node">
        <b>
          <i class={`dot ${node.isOnline ? "good" : "bad"}`} />
          {node.id}
        </b>
      </td>
      <td class="code" data-label="Address">
        {node.host}:{node.port}
      </td>
      <td data-label="Role">
        <Role node={node} isSharded={isSharded} />
      </td>
      <td class="number" data-label="Replication lag">
        {lagOf(node)}
      </td>
      <td class="number" data-label="Disk latency">
        {node.isOnline && node.diskLatencyUsec !== null ? formatMicros(node.diskLatencyUsec) : "–"}
      </td>
      <td class="number" data-label="Free space">
        {node.freeBytes === null ? "–" : formatSize(node.freeBytes)}
      </td>
      <td data-label="Version">{node.version ?? "–"}</td>
      <td data-label="Dashboard">
        {node.isSelf ? <span class="note">This node</span> : <DashboardLink node={node} />}
      </td>
      {actions !== undefined && (
        <td class="acts" data-label="">
          {actions(node)}
        </td>
      )}
    </tr>
  );
}

function DashboardLink({ node }: { node: NodeReport }) {
  if (!node.isOnline || node.httpPort === 0) return <span class="note">–</span>;
  return <a href={dashboardUrlOf(node)}>Open</a>;
}

function Role({ node: { leads, downMs, isVoter, isReplica }, isSharded }: RoleProps) {
  if (downMs !== null)
    return (
      <span>
        <span class="badge down">Down</span>{" "}
        <span class="note">for {formatDuration(Math.round(downMs / 1000))}</span>
      </span>
    );
  if (isReplica) return <span class="badge replica">Read replica</span>;
  if (leads.length > 0) {
    const text = isSharded ? `Leads ${pluralize(leads.length, "shard")}` : "Leader";
    return <span class="badge strong">{text}</span>;
  }
  return <span class="badge">{isVoter ? "Follower" : "Learner"}</span>;
}

function lagOf(node: NodeReport): string {
  return node.isOnline ? lagText(node) : "–";
}

/** Lists all shards, below a map of hash slots by leader. */
export function ShardTable({ cluster }: { cluster: StateReport["cluster"] }) {
  return (
    <>
      <SlotMap shards={cluster.shards} />
      <Table
        hasCards
        max={SHARDS_SHOWN}
        columns={SHARD_COLUMNS}
        rows={cluster.shards.map((shard) => shardCells(shard, cluster.self))}
      />
    </>
  );
}

function slotsText({ slots }: ShardReport): string {
  const shown = slots.slice(0, RANGES_MAX).map(([first, last]) => `${first}–${last}`);
  if (slots.length > RANGES_MAX) shown.push(`${slots.length - RANGES_MAX} more`);
  return shown.join(", ") || "none";
}

/** The indexes are those of the node that serves the page, if it has a replica. */
function shardCells(shard: ShardReport, self: number): ComponentChildren[] {
  const hasLocalReplica = shard.nodes.includes(self);
  return [
    <b key="number">{shard.number}</b>,
    <code key="slots">{slotsText(shard)}</code>,
    shard.leader === null ? (
      <b key="leader" class="bad">
        none
      </b>
    ) : (
      `Node ${shard.leader}`
    ),
    shard.nodes.join(", "),
    formatCount(shard.term),
    hasLocalReplica ? formatCount(shard.commitIndex) : "–",
    hasLocalReplica ? formatCount(shard.commitIndex - shard.appliedIndex) : "–",
  ];
}

/** A bar that spans all hash slots, with each range in the color of its leader. */
function SlotMap({ shards }: { shards: readonly ShardReport[] }) {
  const ranges = shards.flatMap(({ slots, leader }) =>
    slots.map(([first, last]) => ({ first, last, leader })),
  );
  const leaders = [...new Set(ranges.map(({ leader }) => leader))].toSorted(
    (left, right) => (left ?? 0) - (right ?? 0),
  );
  return (
    <figure class="slot-map">
      <figcaption class="legend">
        Hash slots by leader:
        {leaders.map((leader) => (
          <span key={leader}>
            <svg class="swatch" viewBox="0 0 1 1" aria-hidden="true">
              <rect class={slotClass(leader)} width="1" height="1" />
            </svg>
            {leaderName(leader)}
          </span>
        ))}
      </figcaption>
      <svg
        class="slot-bar"
        viewBox={`0 0 ${SLOTS} 10`}
        preserveAspectRatio="none"
        role="img"
        aria-label="Hash slots by leader"
      >
        {ranges.map(({ first, last, leader }) => (
          <rect
            key={first}
            class={slotClass(leader)}
            x={first}
            width={last - first + 1}
            height="10"
          >
            <title>{`Slots ${first} to ${last}: ${leaderName(leader)}`}</title>
          </rect>
        ))}
      </svg>
      <SlotAxis />
    </figure>
  );
}

function slotClass(leader: number | null): string {
  return leader === null ? "slot none" : `slot slot-${leader % 6}`;
}

function leaderName(leader: number | null): string {
  return leader === null ? "No leader" : `Node ${leader}`;
}
