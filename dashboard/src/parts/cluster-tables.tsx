// Nodes and shards as tables, on the overview and beside the acts on them.
import { type ComponentChildren, Fragment } from "preact";
import { count, lagText, many } from "../format.ts";
import type { NodeReport, ShardReport, StateReport } from "../../../src/server/report/types.ts";
import { dashboardOf } from "../address.ts";
import { type Machine, type Zone, zonesOf } from "../sites.ts";

/** Ranges of slots that a row shows. */
const RANGES_MAX = 3;
const SLOTS = 16_384;

/** Adds a cell with what can be done with a node. */
type Acts = (node: NodeReport) => ComponentChildren;

/** All nodes; by zone when there are several, and those of one machine together. */
export function NodeTable({ cluster, acts }: { cluster: StateReport["cluster"]; acts?: Acts }) {
  const { nodes } = cluster;
  const shards = cluster.shards.length;
  const zones = zonesOf(nodes);
  return (
    <div class="scroll">
      <table class="nodes">
        <thead>
          <tr>
            <th>Node</th>
            <th>Address</th>
            <th>Role</th>
            <th class="number">Behind</th>
            <th>Dashboard</th>
            {acts !== undefined && <th />}
          </tr>
        </thead>
        {zones.map((zone) => (
          <tbody key={zone.name}>
            {zones.length > 1 && <ZoneRow zone={zone} />}
            {zone.machines.map((machine) => (
              <Fragment key={machine.nodes[0]!.id}>
                {machine.name !== "" && (zones.length === 1 || zone.machines.length > 1) && (
                  <SiteRow name={`Machine ${machine.name}`} nodes={machine.nodes} />
                )}
                {machine.nodes.map((node) => (
                  <NodeRow
                    key={node.id}
                    node={node}
                    isShared={machine.name !== ""}
                    isDivided={shards > 1}
                    acts={acts}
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

/** Where a zone has one machine, that needs no heading of its own. */
function ZoneRow({ zone: { name, machines } }: { zone: Zone }) {
  const zone = name === "" ? "No zone" : `Zone ${name}`;
  const only = machines.length === 1 ? machines[0]!.name : "";
  const nodes = machines.flatMap((machine) => machine.nodes);
  return <SiteRow isZone name={only === "" ? zone : `${zone}, machine ${only}`} nodes={nodes} />;
}

interface SiteFacts {
  readonly name: string;
  readonly isZone?: boolean;
  readonly nodes: Machine["nodes"];
}

/** The heading of nodes that may fail together. */
function SiteRow({ name, isZone = false, nodes }: SiteFacts) {
  const offline = nodes.filter(({ isOnline }) => !isOnline).length;
  return (
    <tr class={isZone ? "site zone" : "site"}>
      <th colSpan={6} scope="rowgroup">
        <span>
          {name} {nodes.length > 1 && <span class="note">{many(nodes.length, "node")}</span>}{" "}
          {nodes.length > 1 && offline > 0 && (
            <span class="note bad">{offline === nodes.length ? "all" : offline} offline</span>
          )}
        </span>
      </th>
    </tr>
  );
}

interface NodeRowFacts {
  readonly node: NodeReport;
  readonly isShared: boolean;
  /** There are several shards. */
  readonly isDivided: boolean;
  readonly acts: Acts | undefined;
}

type RoleFacts = Pick<NodeRowFacts, "node" | "isDivided">;

function NodeRow({ node, isShared, isDivided, acts }: NodeRowFacts) {
  return (
    <tr class={`${node.isOnline ? "" : "offline"} ${isShared ? "shared" : ""}`}>
      <td>
        <b>
          <i class={`dot ${node.isOnline ? "good" : "bad"}`} />
          {node.id}
        </b>
        <span class="note">{node.isOnline ? "" : " offline"}</span>
      </td>
      <td class="code">
        {node.host}:{node.port}
      </td>
      <td>
        <Role node={node} isDivided={isDivided} />
      </td>
      <td class="number">{lagOf(node)}</td>
      <td>{node.isSelf ? <span class="note">this one</span> : <DashboardLink node={node} />}</td>
      {acts !== undefined && <td class="acts">{acts(node)}</td>}
    </tr>
  );
}

function DashboardLink({ node }: { node: NodeReport }) {
  if (!node.isOnline || node.httpPort === 0) return <span class="note">–</span>;
  return <a href={dashboardOf(node)}>Open</a>;
}

function Role({ node: { leads, isVoter, isReplica }, isDivided }: RoleFacts) {
  if (isReplica) return <span class="badge replica">Replica, never votes</span>;
  if (leads.length > 0) {
    const text = isDivided ? `Leads ${many(leads.length, "shard")}` : "Leader";
    return <span class="badge strong">{text}</span>;
  }
  return <span class="badge">{isVoter ? "Follower" : "Learner"}</span>;
}

function lagOf(node: NodeReport): string {
  return node.isOnline ? lagText(node) : "–";
}

/** All shards, with a picture of who leads which slots. */
export function ShardTable({ cluster }: { cluster: StateReport["cluster"] }) {
  return (
    <>
      <SlotMap shards={cluster.shards} />
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>Shard</th>
              <th>Slots</th>
              <th>Leader</th>
              <th>Nodes</th>
              <th class="number">Term</th>
              <th class="number">Log</th>
              <th class="number">Not applied here</th>
            </tr>
          </thead>
          <tbody>
            {cluster.shards.map((shard) => (
              <ShardRow key={shard.id} shard={shard} self={cluster.self} />
            ))}
          </tbody>
        </table>
      </div>
    </>
  );
}

function slotsText({ slots }: ShardReport): string {
  const shown = slots.slice(0, RANGES_MAX).map(([first, last]) => `${first}–${last}`);
  if (slots.length > RANGES_MAX) shown.push(`${slots.length - RANGES_MAX} more`);
  return shown.join(", ") || "none";
}

function ShardRow({ shard, self }: { shard: ShardReport; self: number }) {
  const isHere = shard.nodes.includes(self);
  return (
    <tr>
      <td>
        <b>{shard.number}</b>
      </td>
      <td class="code">{slotsText(shard)}</td>
      <td>{shard.leader === null ? <b class="bad">none</b> : `Node ${shard.leader}`}</td>
      <td>{shard.nodes.join(", ")}</td>
      <td class="number">{count(shard.term)}</td>
      <td class="number">{isHere ? count(shard.commitIndex) : "–"}</td>
      <td class="number">{isHere ? count(shard.commitIndex - shard.appliedIndex) : "–"}</td>
    </tr>
  );
}

/** The line of all slots, each shard in the colour of its leader. */
function SlotMap({ shards }: { shards: readonly ShardReport[] }) {
  const ranges = shards.flatMap(({ slots, leader }) =>
    slots.map(([first, last]) => ({ first, last, leader })),
  );
  const label = ranges
    .map(({ first, last, leader }) => `${first} to ${last}: node ${leader ?? "none"}`)
    .join("; ");
  return (
    <svg class="slots" viewBox={`0 0 ${SLOTS} 10`} preserveAspectRatio="none" role="img">
      <title>{label}</title>
      {ranges.map(({ first, last, leader }) => (
        <rect
          key={first}
          class={leader === null ? "slot none" : `slot slot-${leader % 6}`}
          x={first}
          width={last - first + 1}
          height="10"
        />
      ))}
    </svg>
  );
}
