// Generates the charts, and the parts of the benchmarks page and the README that lie between
// `<!-- bench: NAME -->` and `<!-- /bench -->`. The prose around them is written by hand.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../../test/support/lab.ts";
import { breadthChartOf, breadthTextOf, readBreadth } from "../breadth/report.ts";
import { select } from "../scenarios/all.ts";
import { chartOf } from "./chart.ts";
import {
  BUSIEST,
  CPU_TIME,
  CURRENT,
  DISK_READS,
  ONE_PROCESS,
  type Origin,
  P50,
  P99,
  ratiosOf,
  readResults,
  type Results,
  type Samples,
  SECONDS,
  THROUGHPUT,
} from "./results.ts";
import { formatFigure, formatInterval, formatRatio } from "./text.ts";

const PAGES = ["README.md", "docs/reference/benchmarks.md"];
const SHARDED_RESULTS = join(repository, "bench", "sharded-results.json");
const BLOCK = /(<!-- bench: ([\w-]+) -->\n)[^]*?(<!-- \/bench -->)/g;
/** The groups that have a chart. */
const CHARTS = {
  slow: "Disks that sync in 2 ms",
  durable: "A fast local disk",
  relaxed: "Without syncing",
};

const WARM_OF_COLD: Readonly<Record<string, string>> = {
  "cold-set-1": "durable-set-1",
  "cold-set": "durable-set",
};

interface Row {
  readonly name: string;
  readonly title: string;
  readonly samples: Samples;
}
type Column = readonly [heading: string, cell: (samples: Samples) => string];

const hasFixedRate = ({ name }: Row): boolean => name.endsWith("-rate");

function rowsOf({ scenarios }: Results, ...names: string[]): Row[] {
  return select(names)
    .filter(({ name }) => name in scenarios)
    .map(({ name, title }) => ({ name, title, samples: scenarios[name]!.samples }));
}

function throughputRows(results: Results, group: string): Row[] {
  return rowsOf(results, group).filter((row) => !hasFixedRate(row));
}

function othersIn(rows: readonly Row[]): string[] {
  const longestFirst = rows
    .map(({ samples }) => Object.keys(samples))
    .sort((a, b) => b.length - a.length);
  return [...new Set(longestFirst.flat())].filter((name) => name !== CURRENT);
}

function markdown(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => "---"), ...rows]
    .map((cells) => `| ${cells.join(" | ")} |`)
    .join("\n");
}

function table(rows: readonly Row[], columns: readonly Column[]): string {
  if (rows.length === 0) return "The result file has no figures for these scenarios.";
  return markdown(
    ["Scenario", ...columns.map(([heading]) => heading)],
    rows.map(({ title, samples }) => [title].concat(columns.map(([, cell]) => cell(samples)))),
  );
}

/** Kvorum's throughput, its ratios to all others, and its CPU time relative to the first. */
function throughputTable(rows: readonly Row[], ...more: Column[]): string {
  const [first = "", ...rest] = othersIn(rows);
  return table(rows, [
    ["Per second", (samples) => formatFigure(samples[CURRENT]![THROUGHPUT])],
    [`× ${first}`, (samples) => formatInterval(ratiosOf(samples, THROUGHPUT, first))],
    ...rest.map((name): Column => [
      `× ${name}`,
      (samples) => formatRatio(ratiosOf(samples, THROUGHPUT, name)),
    ]),
    [`CPU time, × ${first}`, (samples) => formatRatio(ratiosOf(samples, CPU_TIME, first))],
    ...more,
  ]);
}

/** The given figures of each contender, or else the first figure of each scenario. */
function figureTable(rows: readonly Row[], figures?: readonly string[]): string {
  const cell = (own: Samples[string] = {}): string =>
    (figures ?? Object.keys(own).slice(0, 1))
      .map((figure) => formatFigure(own[figure]))
      .join(" / ");
  return table(
    rows,
    [CURRENT, ...othersIn(rows)].map((name) => [name, (samples) => cell(samples[name])]),
  );
}

/** The throughput of new servers, beside that of warm ones with the same clients. */
function coldTable(results: Results): string {
  const cells = (samples: Samples = {}): string[] => [
    formatFigure(samples[CURRENT]?.[THROUGHPUT]),
    formatInterval(ratiosOf(samples, THROUGHPUT, "Redis")),
  ];
  const rows = rowsOf(results, ...Object.keys(WARM_OF_COLD));
  const builds = othersIn(rows).filter((name) => name !== "Redis");
  const head = [
    "Scenario",
    "Cold, per second",
    "Cold, × Redis",
    "Warm, per second",
    "Warm, × Redis",
  ];
  return markdown(
    [...head, ...builds.map((name) => `Cold, × ${name}`)],
    rows.map(({ name, title, samples }) =>
      [title].concat(
        cells(samples),
        cells(results.scenarios[WARM_OF_COLD[name]!]?.samples),
        builds.map((build) => formatRatio(ratiosOf(samples, THROUGHPUT, build))),
      ),
    ),
  );
}

function workersTable(rows: readonly Row[]): string {
  const alone = `${CURRENT}, ${ONE_PROCESS}`;
  return table(rows, [
    ["Per second", (samples) => formatFigure(samples[CURRENT]![THROUGHPUT])],
    [`× ${ONE_PROCESS}`, (samples) => formatInterval(ratiosOf(samples, THROUGHPUT, alone))],
    ["× Redis", (samples) => formatInterval(ratiosOf(samples, THROUGHPUT, "Redis"))],
    [`CPU time, × ${ONE_PROCESS}`, (samples) => formatRatio(ratiosOf(samples, CPU_TIME, alone))],
  ]);
}

/** These scenarios have their own result file, because they need no peers. */
function shardedText(): string {
  const results = readResults(SHARDED_RESULTS);
  const [one, three] = [`${CURRENT}, 1 shard`, `${CURRENT}, 3 shards`];
  const factor = (samples: Samples, figure: string): string =>
    formatRatio(ratiosOf(samples, figure, one, three));
  const text = table(rowsOf(results, "sharded"), [
    ["Per second", (samples) => formatFigure(samples[three]![THROUGHPUT])],
    ["× one shard", (samples) => factor(samples, THROUGHPUT)],
    ["CPU time in µs", (samples) => formatFigure(samples[three]![CPU_TIME])],
    ["CPU time, × one shard", (samples) => factor(samples, CPU_TIME)],
  ]);
  return `${text}\n\n${environmentOf(results, "sharded")}`;
}

function environmentOf(results: Results, ...names: string[]): string {
  const all = rowsOf(results, ...names).map(({ name }) => results.scenarios[name]!);
  const list = (field: keyof Origin): string =>
    [...new Set(all.map((each) => each[field]))].join(", ");
  const facts = Object.entries(results.environment).map((pair) => pair.join(" "));
  facts.push(`Linux ${list("linux")}`);
  return `Measured on ${list("date")} at commit ${list("commit")}, with ${facts.join("; ")}.`;
}

function summaryOf({ scenarios, environment }: Results): string {
  const ratio = (name: string, other = "Redis"): string =>
    formatRatio(ratiosOf(scenarios[name]?.samples ?? {}, THROUGHPUT, other));
  const range = (...names: string[]): string => {
    const sorted = names.map((name) => ratio(name)).sort((a, b) => Number(a) - Number(b));
    return `${sorted[0]} to ${sorted.at(-1)}`;
  };
  const [always, wait, none] = [
    "`appendfsync always`",
    "`appendfsync always`, two replicas, `WAIT 1`",
    "no persistence",
  ];
  const unmeasured = "not measured";
  const ratios = markdown(
    [
      "Workload",
      `Setup of Redis ${environment["Redis"]}`,
      "Fast local disk",
      "Disk with 2 ms syncs",
    ],
    [
      ["Durable `SET`, 8 clients", always, ratio("durable-set-8"), ratio("slow-set-8")],
      ["Durable `SET`, 50 clients", always, ratio("durable-set"), ratio("slow-set")],
      ["Durable `SET`, pipelined", always, ratio("durable-set-p16"), ratio("slow-set-p16")],
      ["`GET` beside durable writes", always, unmeasured, ratio("slow-get")],
      ["BullMQ jobs", always, ratio("bullmq"), ratio("slow-bullmq")],
      ["Three nodes, `SET`, 64 clients", wait, ratio("three-set"), ratio("slow-three-set")],
      ["Three nodes, `SET`, pipelined", wait, ratio("three-set-p16"), ratio("slow-three-set-p16")],
      ["`GET`, with or without pipelining", none, range("get", "get-p16"), unmeasured],
      [
        "Pipelined `SET`, `INCR`, `HSET`, `ZADD` and `XADD` without syncing",
        none,
        range("set-p16", "incr", "hset", "zadd", "xadd"),
        unmeasured,
      ],
    ],
  );
  const restart = (name: string): string =>
    formatFigure(scenarios["restart"]?.samples[name]?.[SECONDS]);
  return `${ratios}

On the local disk, a new server's first 100,000 durable \`SET\`s have a ratio of
${ratio("cold-set")}. A restart with a million keys takes
${restart(CURRENT)} s, against ${restart("Redis")} s for Redis. Three nodes write
${ratio("three-set", "etcd")} times as fast as three nodes of etcd ${environment["etcd"]}.`;
}

function blocksOf(results: Results): Record<string, string> {
  const groups = ["slow", "durable", "relaxed", "disk", "embedded"];
  return {
    ...Object.fromEntries(
      groups.map((group) => [group, throughputTable(throughputRows(results, group))]),
    ),
    environment: environmentOf(results),
    summary: summaryOf(results),
    breadth: breadthTextOf(readBreadth()),
    latency: figureTable(rowsOf(results).filter(hasFixedRate), [P50, P99]),
    "disk-reads": figureTable(rowsOf(results, "hot-get", "hot-set"), [DISK_READS]),
    scaling: throughputTable(rowsOf(results, "scaling"), [
      "Busiest node's CPU time, × control",
      (samples) => formatInterval(ratiosOf(samples, BUSIEST, "control")),
    ]),
    sharded: shardedText(),
    failover: figureTable(rowsOf(results, "failover")),
    workers: workersTable(rowsOf(results, "workers")),
    cold: coldTable(results),
    start: figureTable(rowsOf(results, "restart", "memory")),
  };
}

/** Returns the text that each page and chart should have, by its path. */
export function generatedFiles(results: Results): Map<string, string> {
  const blocks = blocksOf(results);
  const files = new Map<string, string>();
  for (const path of PAGES.map((page) => join(repository, page))) {
    const fill = (_: string, start: string, name: string, end: string): string => {
      if (!(name in blocks)) throw new RangeError(`${path} has the unknown block ${name}`);
      return `${start}\n${blocks[name]}\n\n${end}`;
    };
    files.set(path, readFileSync(path, "utf8").replaceAll(BLOCK, fill));
  }
  for (const [group, heading] of Object.entries(CHARTS)) {
    const bars = throughputRows(results, group)
      .map(({ title, samples }) => ({
        label: title,
        ratios: ratiosOf(samples, THROUGHPUT, "Redis"),
      }))
      .filter(({ ratios }) => ratios.length > 0);
    const chart = chartOf(`${heading}: Kvorum's throughput relative to Redis`, bars);
    files.set(join(repository, "docs", "images", `throughput-${group}.svg`), chart);
  }
  files.set(join(repository, "docs", "images", "breadth.svg"), breadthChartOf(readBreadth()));
  return files;
}
