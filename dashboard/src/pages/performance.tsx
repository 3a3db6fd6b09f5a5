// The Performance page, for the cluster or for one node: write latency by stage, command
// statistics, hot keys, the slow log and clients.
import { useState } from "preact/hooks";
import { requestJson, type Bytes } from "../api.ts";
import { toText } from "../bytes.ts";
import {
  formatTime,
  formatCount,
  formatPercent,
  formatDuration,
  formatMicros,
  formatRate,
} from "../format.ts";
import { state } from "../live.ts";
import { ChartGroup, useCharts } from "../components/chart-group.tsx";
import { Confirm } from "../components/dialog.tsx";
import {
  addressOf,
  type Coverage,
  GatheredPanel,
  nodeName,
  useGathered,
} from "../components/gathered-panel.tsx";
import { LatencyChart } from "../components/latency-chart.tsx";
import { Empty, type Loaded } from "../components/states.tsx";
import { Table } from "../components/table.tsx";
import { Text } from "../components/text.tsx";
import { navigate, route } from "../router.ts";
import type { CommandCounts } from "../../../src/server/report/types.ts";

/** The maximum number of characters of a name or command that a row shows. */
const TEXT_MAX = 80;
const STAGE_TEXTS: Readonly<Record<string, string>> = {
  queue: "waiting to be batched",
  sync: "writing to the leader's disk",
  replicate: "replicating to a quorum, in parallel with sync",
  apply: "applying the committed write",
  total: "all stages",
};

interface NodeSelection {
  /** The address of the selected node, or empty for all nodes. */
  readonly node: string;
}

/** Shows the performance panels for the node in the URL, or for all nodes. */
export function Performance() {
  const node = route.value.parameters.get("node") ?? "";
  return (
    <div class="stack">
      <NodeSelector node={node} />
      <Latency node={node} />
      <HotKeys node={node} />
      <SlowLog node={node} />
      <Clients key={node} node={node} />
    </div>
  );
}

function NodeSelector({ node }: NodeSelection) {
  const nodes = state.value?.cluster.nodes ?? [];
  if (nodes.length <= 1 && node === "") return null;
  const isListed = node === "" || nodes.some((each) => addressOf(each) === node);
  return (
    <div class="whose">
      <select
        aria-label="Node"
        value={node}
        onChange={({ currentTarget: { value } }) =>
          navigate("performance", value === "" ? {} : { node: value })
        }
      >
        <option value="">All nodes</option>
        {nodes.map((each) => (
          <option key={each.id} value={addressOf(each)}>
            Node {nodeName(each.id)}
          </option>
        ))}
        {!isListed && <option value={node}>{node}</option>}
      </select>
      <span class="note">
        {node === ""
          ? "Counts are summed, and percentiles come from the merged histograms of all nodes."
          : "Showing only this node and its clients."}
      </span>
    </div>
  );
}

type ReportedPercentiles = Readonly<Record<"p50" | "p90" | "p99" | "p999", number | null>>;

interface Stage extends ReportedPercentiles {
  readonly stage: string;
  readonly count: number;
}

interface WritesResponse {
  readonly stages: readonly Stage[];
}

function Latency({ node }: NodeSelection) {
  const charts = useCharts(node);
  const writes = useGathered<WritesResponse>("writes", node);
  const commands = useGathered<CommandsResponse>("commands", node);
  return (
    <>
      <ChartGroup loaded={charts}>
        {(data) =>
          (["reply", "write", "run"] as const).map((of) => (
            <LatencyChart key={of} data={data} of={of} />
          ))
        }
      </ChartGroup>
      <Stages loaded={writes} />
      <Commands loaded={commands} />
    </>
  );
}

function Stages({ loaded }: { loaded: Loaded<WritesResponse & Coverage> }) {
  return (
    <GatheredPanel
      title="Write latency by stage"
      note="measured on the leader, since it started"
      loaded={loaded}
    >
      {({ stages }) =>
        stages.every((stage) => stage.count === 0) ? (
          <Empty title="No writes yet">Writes are measured on the leader of each shard.</Empty>
        ) : (
          <Table
            hasCards
            columns={["Stage", "#p50", "#p90", "#p99", "#p99.9"]}
            rows={stages.map(({ stage, p50, p90, p99, p999 }) => [
              <span key="stage">
                <b>{stage}</b> <span class="note stage">{STAGE_TEXTS[stage]}</span>
              </span>,
              timeOf(p50),
              timeOf(p90),
              timeOf(p99),
              timeOf(p999),
            ])}
          />
        )
      }
    </GatheredPanel>
  );
}

function timeOf(usec: number | null): string {
  return usec === null ? "–" : formatMicros(usec);
}

type Command = CommandCounts & ReportedPercentiles;

interface CommandsResponse {
  readonly commands: readonly Command[];
}

const COMMAND_COLUMNS = [
  "Command",
  "#Calls",
  "#Failed",
  "#Sampled",
  "#Average",
  "#p50",
  "#p99",
  "#p99.9",
];

function countsOf({ calls, failedCalls, timedCalls }: Command): number[] {
  return [calls, failedCalls, timedCalls];
}

function timesOf({ usec, timedCalls, p50, p99, p999 }: Command): (number | null)[] {
  return [timedCalls === 0 ? null : usec / timedCalls, p50, p99, p999];
}

function Commands({ loaded }: { loaded: Loaded<CommandsResponse & Coverage> }) {
  const note = "execution time since startup; fast commands are sampled";
  return (
    <GatheredPanel title="Commands" note={note} loaded={loaded}>
      {({ commands }) => (
        <Table
          hasCards
          columns={COMMAND_COLUMNS}
          sortValues={commands.map((command) => [
            command.name,
            ...countsOf(command),
            ...timesOf(command),
          ])}
          rows={commands.map((command) => [
            <b key="name" class="code">
              {command.name.replace("|", " ")}
            </b>,
            ...countsOf(command).map(formatCount),
            ...timesOf(command).map(timeOf),
          ])}
        />
      )}
    </GatheredPanel>
  );
}

interface HotKeysResponse {
  readonly accesses: number;
  readonly keys: readonly {
    readonly key: Bytes;
    readonly database: number;
    readonly accesses: number;
    readonly perSecond: number;
    readonly nodes: readonly number[];
  }[];
}

function HotKeys({ node }: NodeSelection) {
  const loaded = useGathered<HotKeysResponse>("hotkeys", node);
  return (
    <GatheredPanel title="Hot keys" note="most accessed in the last 1 to 2 minutes" loaded={loaded}>
      {({ keys, accesses }) =>
        keys.length === 0 ? (
          <Empty title="No recent key accesses" />
        ) : (
          <Table
            hasCards
            columns={["Key", "Nodes", "#Database", "#Commands", "#Share"]}
            rows={keys.map((hot) => [
              <span key="key" class="code">
                <Text value={hot.key} max={TEXT_MAX} />
              </span>,
              hot.nodes.length === 1 ? nodeName(hot.nodes[0]!) : hot.nodes.join(", "),
              hot.database,
              formatRate(hot.perSecond),
              formatPercent(hot.accesses / Math.max(accesses, 1)),
            ])}
          />
        )
      }
    </GatheredPanel>
  );
}

interface SlowEntry {
  readonly node: number;
  readonly atSeconds: number;
  readonly usec: number;
  readonly command: readonly unknown[];
  readonly client: string;
  readonly name: Bytes;
}

function ClientLabel({ address, name }: { address: string | undefined; name: Bytes | undefined }) {
  return (
    <span class="code">
      {address} {Boolean(name) && <Text value={name} max={TEXT_MAX} />}
    </span>
  );
}

/** The commands that the dashboard sends. On an overloaded host, they can fill the slow log. */
const MONITORING =
  /^(HOTKEYS GET|COMMAND (DOCS|LIST)|CLUSTER INFO|SLOWLOG GET|CLIENT LIST|INFO|SCAN .* WITHUSAGE)\b/i;

function SlowLog({ node }: NodeSelection) {
  const loaded = useGathered<{ entries: readonly SlowEntry[] }>("slowlog", node, { limit: "1000" });
  const [showsAll, setShowsAll] = useState(false);
  const all = loaded.data?.entries ?? [];
  const others = all.filter(({ command }) => !MONITORING.test(command.map(toText).join(" ")));
  const entries = showsAll ? all : others;
  const toggle = others.length < all.length && (
    <label class="check">
      <input
        type="checkbox"
        checked={showsAll}
        onChange={(event) => setShowsAll(event.currentTarget.checked)}
      />
      Include monitoring commands ({all.length - others.length})
    </label>
  );
  return (
    <GatheredPanel
      title="Slow log"
      note="commands that exceeded slowlog-log-slower-than"
      control={toggle}
      loaded={loaded}
    >
      {() =>
        entries.length === 0 ? (
          <Empty title="No slow commands" />
        ) : (
          <Table
            max={12}
            hasCards
            columns={["Time", "Node", "#Duration", "Command", "Client"]}
            rows={entries.map((entry) => [
              formatTime(entry.atSeconds * 1000),
              nodeName(entry.node),
              formatMicros(entry.usec),
              <span key="command" class="code">
                <Text value={entry.command.map(toText).join(" ")} max={TEXT_MAX} />
              </span>,
              <ClientLabel key="client" address={entry.client} name={entry.name} />,
            ])}
          />
        )
      }
    </GatheredPanel>
  );
}

interface Client {
  readonly node: number;
  readonly fields: Readonly<Record<string, string>>;
}

/** The number of clients that are fetched at first. "Show more" multiplies it by `MORE_FACTOR`. */
const CLIENTS_SHOWN = 12;
const MORE_FACTOR = 10;

function Clients({ node }: NodeSelection) {
  const [wanted, setWanted] = useState(CLIENTS_SHOWN);
  // Fetch one extra client to detect whether there are more.
  const limit = String(wanted + 1);
  const loaded = useGathered<{ clients: readonly Client[] }>("clients", node, { limit });
  const [chosen, setChosen] = useState<Client | null>(null);
  return (
    <>
      <GatheredPanel title="Clients" loaded={loaded}>
        {({ clients }) => (
          <>
            <Table
              hasCards
              columns={["Client", "Node", "User", "Last command", "#Connected", "#Idle", ""]}
              rows={clients.slice(0, wanted).map((client) => [
                <ClientLabel
                  key="client"
                  address={client.fields["addr"]}
                  name={client.fields["name"]}
                />,
                nodeName(client.node),
                client.fields["user"],
                client.fields["cmd"]?.replace("|", " "),
                formatDuration(Number(client.fields["age"])),
                formatDuration(Number(client.fields["idle"])),
                <button key="act" type="button" class="quiet" onClick={() => setChosen(client)}>
                  Disconnect
                </button>,
              ])}
            />
            {clients.length > wanted && (
              <button type="button" class="more" onClick={() => setWanted(wanted * MORE_FACTOR)}>
                Show more
              </button>
            )}
          </>
        )}
      </GatheredPanel>
      {chosen !== null && (
        <Confirm
          title="Disconnect this client?"
          confirmLabel="Disconnect"
          onClose={() => setChosen(null)}
          run={async () => {
            const path = `/v1/cluster/clients/${chosen.fields["id"]}?node=${chosen.node}`;
            await requestJson("DELETE", path).finally(loaded.reload);
            return `Disconnected ${chosen.fields["addr"]}`;
          }}
        >
          <p>
            The connection from{" "}
            <b>
              <ClientLabel address={chosen.fields["addr"]} name={chosen.fields["name"]} />
            </b>{" "}
            to node {nodeName(chosen.node)} will be closed. The client can reconnect immediately.
          </p>
        </Confirm>
      )}
    </>
  );
}
