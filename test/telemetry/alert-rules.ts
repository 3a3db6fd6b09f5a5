// Evaluates the alert rules in deploy/ with promtool, using the metrics of real or simulated nodes.
// Each scrape is repeated for as long as a test specifies, so no test has to wait in real time.
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { repository } from "../support/lab.ts";

const DIRECTORY = join(repository, "deploy", "prometheus");
export const RULES: string = join(DIRECTORY, "kvorum-alerts.yml");
export const CONFIG: string = join(DIRECTORY, "prometheus.yml");
const SCRAPE_MS_MAX = 5_000;
/**
 * Matches the metrics that do not depend on the test host, unlike stalls and free disk space, for
 * example.
 */
const HOST_INDEPENDENT =
  /^(up\{|kvorum_(raft|shards|copies|balance|backup|following)_|kvorum_problems\{code="backup)/;

/** The value of each series, for all nodes at one point in time. */
export type Scrape = ReadonlyMap<string, string>;

/** A scrape, and how long its values remain constant. */
export interface Phase {
  readonly scrape: Scrape;
  readonly minutes: number;
}

/**
 * Labels the metrics of each node as Prometheus would, and keeps only the series that a rule reads.
 *
 * @param texts The metrics text of each node. Null for a node that did not respond, whose `up` is
 *   0.
 */
export function parseScrape(texts: readonly (string | null)[]): Scrape {
  const read = new Set(readFileSync(RULES, "utf8").match(/\w+/g));
  // Tests wait for these metrics.
  read.add("kvorum_shards_without_leader").add("kvorum_data_bytes");
  const series = new Map<string, string>();
  for (const [at, text] of texts.entries()) {
    const target = `instance="node${at + 1}:8379",job="kvorum"`;
    series.set(`up{${target}}`, text === null ? "0" : "1");
    for (const line of (text ?? "").split("\n")) {
      const [, name, labels = "", value] = /^(\w+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? [];
      if (name === undefined || !read.has(name)) continue;
      series.set(`${name}{${labels}${labels === "" ? "" : ","}${target}}`, value!);
    }
  }
  return series;
}

/** Scrapes real nodes over HTTP, omitting the metrics that depend on the test host. */
export async function scrape(urls: readonly string[]): Promise<Scrape> {
  const series = parseScrape(await Promise.all(urls.map(metricsOf)));
  return new Map([...series].filter(([name]) => HOST_INDEPENDENT.test(name)));
}

async function metricsOf(url: string): Promise<string | null> {
  try {
    const answer = await fetch(`${url}/metrics`, { signal: AbortSignal.timeout(SCRAPE_MS_MAX) });
    return answer.ok ? await answer.text() : null;
  } catch {
    // An unreachable node is a valid result: it is reported as down.
    return null;
  }
}

/**
 * Runs promtool and returns its output.
 * @throws Error with promtool's output if it finds a problem.
 */
export async function promtool(...args: readonly string[]): Promise<string> {
  const { stdout } = await promisify(execFile)("promtool", args);
  return stdout;
}

/**
 * Checks that exactly the expected alerts are firing at each given time. Resolves with promtool's
 * output, which contains `SUCCESS`.
 *
 * @param expected The alerts by elapsed seconds, written as `NAME` or `NAME of shard 2`.
 * @throws Error that lists the alerts that fire instead.
 */
export async function checkAlerts(
  directory: string,
  phases: readonly Phase[],
  expected: Readonly<Record<number, readonly string[]>>,
): Promise<string> {
  const [scrapeS, evaluationS] = ["scrape", "evaluation"].map(intervalOf);
  const ruleTest = {
    rule_files: [RULES],
    evaluation_interval: `${evaluationS}s`,
    tests: [
      {
        interval: `${scrapeS}s`,
        input_series: seriesOf(phases, scrapeS!),
        promql_expr_test: Object.entries(expected).map(([second, alerts]) => ({
          expr: 'group by (alertname, shard) (ALERTS{alertstate="firing"})',
          eval_time: `${second}s`,
          exp_samples: alerts.map((alert) => ({ labels: labelsOf(alert), value: 1 })),
        })),
      },
    ],
  };
  // JSON is valid YAML.
  const path = join(directory, "trial.json");
  writeFileSync(path, JSON.stringify(ruleTest));
  return promtool("test", "rules", path);
}

/** Returns the scrape or evaluation interval of the shipped configuration, in seconds. */
function intervalOf(what: string): number {
  return Number(new RegExp(`${what}_interval: (\\d+)s`).exec(readFileSync(CONFIG, "utf8"))![1]);
}

function labelsOf(alert: string): string {
  const [name, shard] = alert.split(" of shard ");
  return `{alertname="${name}"${shard === undefined ? "" : `,shard="${shard}"`}}`;
}

/**
 * Returns the input series in promtool's notation, in which `1x5` is a value followed by five
 * repetitions.
 */
function seriesOf(
  phases: readonly Phase[],
  intervalS: number,
): { readonly series: string; readonly values: string }[] {
  const names = new Set(phases.flatMap(({ scrape: found }) => [...found.keys()]));
  return [...names].map((series) => {
    const values = phases.map(({ scrape: found, minutes }) => {
      const more = (minutes * 60) / intervalS - 1;
      const value = found.get(series);
      // Prometheus marks a series as stale as soon as it disappears.
      return value === undefined ? `stale _x${more}` : `${value}x${more}`;
    });
    return { series, values: values.join(" ") };
  });
}
