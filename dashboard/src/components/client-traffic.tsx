// What clients experience: their current throughput, errors, latency and waits, and errors by code.
import {
  type ChartsReport,
  type ERROR_CODES,
  type ErrorKind,
  RECENT_SECONDS,
} from "../../../src/telemetry/charts.ts";
import { formatCount, formatDuration, formatMicros, formatRate, formatTime } from "../format.ts";
import { Table } from "./table.tsx";

export type Figure = readonly [name: string, value: string, note: string, isBad?: boolean];

const KIND_TEXTS: Readonly<Record<ErrorKind, string>> = {
  cluster: "Cluster",
  client: "Client",
  redirect: "Redirection",
};

const MEANINGS: Readonly<Record<string, string>> = {
  CLUSTERDOWN: "No leader or quorum responded in time.",
  UNCERTAIN: "A write was not confirmed, and may have taken effect.",
  TRYAGAIN: "The keys were locked or temporarily unavailable.",
  UNANSWERED: "The connection closed after a wait of a second or more.",
  CORRUPT: "A value is corrupt on disk. The client received ERR.",
  OOM: "A memory limit was reached.",
  MISCONF: "A node cannot store writes. Check its disk.",
  BUSY: "A shard was overloaded, or was running a long script.",
  LOADING: "A node had not loaded its data yet.",
  ERR: "Usually an invalid command or a failed script. A write to a corrupt value also causes it.",
  WRONGTYPE: "The key has another type.",
  NOAUTH: "The client had not logged in.",
  WRONGPASS: "The user name or password was wrong.",
  NOPERM: "The user lacks a permission. See ACL LOG.",
  NOSCRIPT: "The script was not loaded. Most clients then send it.",
  EXECABORT: "A transaction was discarded because of another error.",
  READONLY: "A write was sent where only reads are allowed.",
  OTHER: "Any other code, including those that scripts define.",
  MOVED: "A Redis Cluster client was sent to another node.",
  ASK: "A Redis Cluster client was sent to another node for one command.",
} satisfies Record<(typeof ERROR_CODES)[ErrorKind][number], string>;

export function Figures({ figures }: { figures: readonly Figure[] }) {
  return (
    <dl class="figures">
      {figures.map(([name, value, note, isBad]) => (
        <div key={name} class={isBad ? "failing" : undefined}>
          <dt>{name}</dt>
          <dd>{value}</dd>
          <dd class="note">{note}</dd>
        </div>
      ))}
    </dl>
  );
}

/** `data` is null if it is not current. The figures are then blank, so that they cannot mislead. */
export function trafficFigures(data: ChartsReport | null): Figure[] {
  const { succeeded, replyP50, replyP99, waiting, waitedMs } = data?.latest ?? {};
  const errorFigure = (name: string, wanted: ErrorKind): Figure => {
    const errors = data?.recentErrors.filter(({ kind }) => kind === wanted) ?? [];
    const rate = errors.reduce((sum, { count }) => sum + count, 0) / RECENT_SECONDS;
    const codes = errors.map(({ code }) => code).join(", ") || `none in ${RECENT_SECONDS} s`;
    return [name, formatRate(rate), codes, wanted === "cluster" && rate > 0];
  };
  const figures: Figure[] = [
    ["Commands", formatRate(succeeded ?? 0), "succeeded"],
    errorFigure("Cluster errors", "cluster"),
    errorFigure("Client errors", "client"),
    [
      "Latency (p99)",
      replyP99 ? formatMicros(replyP99) : "–",
      replyP50 ? `median ${formatMicros(replyP50)}` : "no replies",
    ],
    [
      "Waiting commands",
      formatCount(waiting ?? 0),
      waitedMs ? `longest over ${formatDuration(waitedMs / 1000)}` : "for more than 1 s",
      Boolean(waiting),
    ],
  ];
  return data === null ? figures.map(([name]) => [name, "–", "no data"]) : figures;
}

/** Lists the errors in the selected time range, with those of the cluster first. */
export function ErrorTable({ data: { errors } }: { data: ChartsReport }) {
  if (errors.length === 0) return null;
  const sorted = Object.keys(KIND_TEXTS).flatMap((each) =>
    errors.filter(({ kind }) => kind === each),
  );
  return (
    <section class="panel" aria-label="Errors by code">
      <header>
        <h2>Errors by code</h2>
        <span class="note">in the selected time range</span>
      </header>
      <Table
        max={6}
        hasCards
        columns={["Code", "Cause", "#Count", "Last seen", "Meaning"]}
        rows={sorted.map(({ code, kind, count, lastAtMs }) => [
          <b key="code" class="code">
            {code}
          </b>,
          KIND_TEXTS[kind],
          formatCount(count),
          formatTime(lastAtMs),
          MEANINGS[code],
        ])}
      />
    </section>
  );
}
