// Where time goes in the cluster, or at one node: stages of writes, commands, slow ones, hot keys,
// and who is connected.
import { useState } from "preact/hooks";
import { ask, type Bytes } from "../api.ts";
import { shown } from "../bytes.ts";
import { clock, count, span, time } from "../format.ts";
import { state } from "../live.ts";
import { Confirm } from "../parts/dialog.tsx";
import { addressOf, Gathered, nodeName, useGathered } from "../parts/gathered.tsx";
import { Empty } from "../parts/states.tsx";
import { Table } from "../parts/table.tsx";
import { Text } from "../parts/text.tsx";
import { act } from "../parts/toast.tsx";
import { go, route } from "../router.ts";

/** Characters of a name or a command in a row. */
const WORDS_MAX = 80;
const STAGE_TEXTS: Readonly<Record<string, string>> = {
  queue: "waits for its batch",
  sync: "to the leader's disk",
  replicate: "to a majority",
  apply: "until the reply",
  total: "all of it",
};

interface Choice {
  /** Its address; empty: all nodes. */
  readonly node: string;
}

/** What is slow, and why. */
export function Performance() {
  const node = route.value.parameters.get("node") ?? "";
  // With keys, or the figures of the last choice would stand under the name of this one.
  return (
    <div class="stack">
      <Whose node={node} />
      <Stages key={`stages ${node}`} node={node} />
      <Commands key={`commands ${node}`} node={node} />
      <HotKeys key={`keys ${node}`} node={node} />
      <SlowLog key={`slow ${node}`} node={node} />
      <Clients key={`clients ${node}`} node={node} />
    </div>
  );
}

function Whose({ node }: Choice) {
  const nodes = state.value?.cluster.nodes ?? [];
  if (nodes.length <= 1 && node === "") return null;
  const isListed = node === "" || nodes.some((each) => addressOf(each) === node);
  return (
    <div class="whose">
      <select
        aria-label="Node"
        value={node}
        onChange={({ currentTarget: { value } }) =>
          go("performance", value === "" ? {} : { node: value })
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
          ? "Counts are added up; percentiles are those of all runs together."
          : "This node and its clients alone."}
      </span>
    </div>
  );
}

type Percentiles = Readonly<Record<"p50" | "p90" | "p99" | "p999", number | null>>;

interface Stage extends Percentiles {
  readonly stage: string;
  readonly count: number;
}

function Stages({ node }: Choice) {
  const loaded = useGathered<{ stages: readonly Stage[] }>("writes", node);
  return (
    <Gathered
      title="Writes by stage"
      note="at the node that leads, since its start"
      loaded={loaded}
    >
      {({ stages }) =>
        stages.every((stage) => stage.count === 0) ? (
          <Empty title="No writes yet">They are timed at the node that leads.</Empty>
        ) : (
          <Table
            columns={["Stage", "", "#p50", "#p90", "#p99", "#p99.9"]}
            rows={stages.map(({ stage, p50, p90, p99, p999 }) => [
              <b key="stage">{stage}</b>,
              <span key="text" class="note">
                {STAGE_TEXTS[stage]}
              </span>,
              timeOf(p50),
              timeOf(p90),
              timeOf(p99),
              timeOf(p999),
            ])}
          />
        )
      }
    </Gathered>
  );
}

function timeOf(usec: number | null): string {
  return usec === null ? "–" : time(usec);
}

interface Command extends Percentiles {
  readonly name: string;
  readonly calls: number;
  readonly failedCalls: number;
  readonly timedCalls: number;
  readonly usec: number;
}

interface Called {
  readonly commands: readonly Command[];
  readonly withoutHistograms: readonly number[];
}

const COMMAND_COLUMNS = [
  "Command",
  "#Calls",
  "#Failed",
  "#Timed",
  "#Average",
  "#p50",
  "#p99",
  "#p99.9",
];

function Commands({ node }: Choice) {
  const loaded = useGathered<Called>("commands", node);
  const note = "time in the command itself, of the runs that may take long";
  return (
    <Gathered title="Commands" note={note} loaded={loaded}>
      {({ commands, withoutHistograms }) => (
        <>
          {withoutHistograms.map((id) => (
            <p key={id} class="lacking">
              Node {nodeName(id)} runs an earlier release: it is in the counts, but not in the
              percentiles.
            </p>
          ))}
          <Table
            max={12}
            columns={COMMAND_COLUMNS}
            rows={commands.map((command) => [
              <b key="name" class="code">
                {command.name.replace("|", " ")}
              </b>,
              count(command.calls),
              count(command.failedCalls),
              count(command.timedCalls),
              timeOf(command.timedCalls === 0 ? null : command.usec / command.timedCalls),
              timeOf(command.p50),
              timeOf(command.p99),
              timeOf(command.p999),
            ])}
          />
        </>
      )}
    </Gathered>
  );
}

interface Hot {
  readonly accesses: number;
  readonly keys: readonly {
    readonly key: Bytes;
    readonly database: number;
    readonly accesses: number;
    readonly perSecond: number;
    readonly nodes: readonly number[];
  }[];
}

function HotKeys({ node }: Choice) {
  const loaded = useGathered<Hot>("hotkeys", node);
  return (
    <Gathered title="Hot keys" note="used most in the last minutes" loaded={loaded}>
      {({ keys, accesses }) =>
        keys.length === 0 ? (
          <Empty title="No key was used lately" />
        ) : (
          <Table
            columns={["Key", "At node", "#Database", "#Commands/s", "#Of all"]}
            rows={keys.map((hot) => [
              <span key="key" class="code">
                <Text value={hot.key} max={WORDS_MAX} />
              </span>,
              hot.nodes.length === 1 ? nodeName(hot.nodes[0]!) : hot.nodes.join(", "),
              hot.database,
              count(hot.perSecond),
              `${Math.round((100 * hot.accesses) / Math.max(accesses, 1))} %`,
            ])}
          />
        )
      }
    </Gathered>
  );
}

interface SlowEntry {
  readonly node: number;
  readonly atSeconds: number;
  readonly usec: number;
  readonly command: readonly unknown[];
  readonly client: string;
}

function SlowLog({ node }: Choice) {
  const loaded = useGathered<{ entries: readonly SlowEntry[] }>("slowlog", node);
  return (
    <Gathered title="Slow log" note="commands above slowlog-log-slower-than" loaded={loaded}>
      {({ entries }) =>
        entries.length === 0 ? (
          <Empty title="Nothing was slow" />
        ) : (
          <Table
            max={12}
            columns={["When", "Node", "#Took", "Command", "Client"]}
            rows={entries.map((entry) => [
              clock(entry.atSeconds * 1000),
              nodeName(entry.node),
              time(entry.usec),
              <span key="command" class="code">
                <Text value={entry.command.map(shown).join(" ")} max={WORDS_MAX} />
              </span>,
              <span key="client" class="code">
                {entry.client}
              </span>,
            ])}
          />
        )
      }
    </Gathered>
  );
}

interface Client {
  readonly node: number;
  readonly fields: Readonly<Record<string, string>>;
}

/** Clients that are fetched at first, and how many times as many with each wish for more. */
const CLIENTS_SHOWN = 12;
const MORE_FACTOR = 10;

function Clients({ node }: Choice) {
  const [wanted, setWanted] = useState(CLIENTS_SHOWN);
  // One more than is shown tells that there are others.
  const limit = String(wanted + 1);
  const loaded = useGathered<{ clients: readonly Client[] }>("clients", node, { limit });
  const [chosen, setChosen] = useState<Client | null>(null);
  return (
    <>
      <Gathered title="Clients" loaded={loaded}>
        {({ clients }) => (
          <>
            <Table
              columns={["Client", "Node", "User", "Last command", "#Connected", "#Idle", ""]}
              rows={clients.slice(0, wanted).map((client) => [
                <span key="client" class="code">
                  <Text value={client.fields["name"] || client.fields["addr"]} max={WORDS_MAX} />
                </span>,
                nodeName(client.node),
                client.fields["user"],
                client.fields["cmd"]?.replace("|", " "),
                span(Number(client.fields["age"])),
                span(Number(client.fields["idle"])),
                <button key="act" type="button" class="quiet" onClick={() => setChosen(client)}>
                  Disconnect
                </button>,
              ])}
            />
            {clients.length > wanted && (
              <button type="button" class="more" onClick={() => setWanted(wanted * MORE_FACTOR)}>
                More
              </button>
            )}
          </>
        )}
      </Gathered>
      {chosen !== null && (
        <Confirm
          title="Disconnect this client?"
          act="Disconnect"
          onClose={() => setChosen(null)}
          run={async () => {
            const path = `/v1/cluster/clients/${chosen.fields["id"]}?node=${chosen.node}`;
            const worked = await act("Disconnected", () => ask("DELETE", path));
            loaded.reload();
            return worked;
          }}
        >
          <p>
            <b class="code">{chosen.fields["addr"]}</b> may connect again at once.
          </p>
        </Confirm>
      )}
    </>
  );
}
