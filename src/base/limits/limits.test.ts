// Tests derived and overridden limits, and generates the reference page docs/reference/limits.md.
import { afterEach, expect, test } from "vitest";
import { VOTERS_MAX } from "../../cluster/membership/membership-rules.ts";
import { SHARDS_MAX } from "../../cluster/rebalance/shard-plan.ts";
import { DEPTH_MAX, VALUES_MAX } from "../../http/json-body.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { type Limit, limitText, type LimitUnit } from "./limit.ts";
import { changeLimits, type LimitName, limitDefinitions, limits } from "./limits.ts";
import { backupLimits } from "./backups.ts";
import { peerLimits } from "./peers.ts";
import { channelLimits } from "./channels.ts";
import { replicationLimits } from "./replication.ts";
import { dataLimits } from "./data.ts";
import { feedLimits } from "./feed.ts";
import { httpLimits } from "./http.ts";
import { standbyLimits } from "./standby.ts";
import { libraryLimits } from "./library.ts";
import { requestLimits } from "./requests.ts";
import { scriptLimits } from "./scripts.ts";
import { healthLimits } from "./health.ts";
import { sicknessLimits } from "./sickness.ts";
import { searchLimits } from "./search.ts";
import { sentinelLimits } from "./sentinel.ts";
import { transactionLimits } from "./transactions.ts";
import { waitLimits } from "./waits.ts";

afterEach(() => changeLimits({}));

const INTRODUCTION = `# Limits

This page lists the limits that you can reach as an error, a refusal, a timeout or a cap. They are
fixed unless their description names a [setting](configuration.md) or option. The page is generated
from \`src/base/limits/\`, which also has the internal tuning values.

- A cluster has ${DATABASE_COUNT} databases and at most ${shown(SHARDS_MAX, "number")} shards,
  each with up to ${VOTERS_MAX} voters.
- The JSON body of an HTTP request can have ${DEPTH_MAX} levels of nesting and
  ${shown(VALUES_MAX, "number")} values.`;

const TABLES: Record<string, Readonly<Record<string, Limit>>> = {
  "Requests and replies": requestLimits,
  Data: dataLimits,
  "Messages between nodes": peerLimits,
  "Timeouts and retries": waitLimits,
  "Replication and slot migration": replicationLimits,
  Backups: backupLimits,
  "Change feed": feedLimits,
  "Pub/Sub and notifications": channelLimits,
  "Sick nodes": sicknessLimits,
  Health: healthLimits,
  Search: searchLimits,
  Sentinel: sentinelLimits,
  "Cross-shard transactions": transactionLimits,
  "Standby clusters and imports": standbyLimits,
  HTTP: httpLimits,
  "Scripts and users": scriptLimits,
  "Node.js library": libraryLimits,
};

function shown(value: number, unit: LimitUnit): string {
  if (unit === "number") return value.toLocaleString("en-US");
  if (unit === "bytes") return limitText(value);
  const units = Object.entries({ days: 86_400_000, h: 3_600_000, min: 60_000 });
  const [name, ms] = units.find(([, each]) => value > each && value % each === 0) ?? ["s", 1000];
  return value % ms === 0 ? `${value / ms} ${name}` : `${value} ms`;
}

function tableOf(title: string, table: Readonly<Record<string, Limit>>): string {
  const listed = Object.entries(table).filter(([, { isInternal }]) => isInternal !== true);
  const rows = listed.map(([name, { unit, description, whenExceeded }]) => {
    const value = shown(limits[name as LimitName], unit);
    return `| \`${name}\` | ${value} | ${description} | ${whenExceeded} |`;
  });
  const head =
    "| Limit | Value | What it limits | When it is exceeded |\n| --- | --- | --- | --- |";
  return `## ${title}\n\n${head}\n${rows.join("\n")}`;
}

// To update the page, run `npx vitest run src/base/limits -u`.
test("the reference page of limits is up to date", async () => {
  const tables = Object.entries(TABLES).map(([title, table]) => tableOf(title, table));
  const page = [INTRODUCTION, ...tables].join("\n\n") + "\n";
  await expect(page).toMatchFileSnapshot("../../../docs/reference/limits.md");
  const internal = Object.entries(limitDefinitions).filter(([, limit]) => limit.isInternal);
  const mentioned = internal.map(([name]) => name).filter((name) => page.includes(`\`${name}\``));
  expect(mentioned, "omitted limits that a listed one refers to").toEqual([]);
});

test("no two limits have the same name", () => {
  const names = Object.values(TABLES).flatMap((table) => Object.keys(table));
  expect(names.toSorted()).toEqual(Object.keys(limitDefinitions).toSorted());
});

test("changeLimits resets the limits that it does not override", () => {
  const { messageBytesMax } = limits;
  changeLimits({ messageBytesMax: 1000 });
  expect(limits.messageBytesMax).toBe(1000);
  changeLimits({ snapshotsMax: 1 });
  expect(limits).toMatchObject({ messageBytesMax, snapshotsMax: 1 });
});

test("derived limits are integers", () => {
  changeLimits({ messageBytesMax: 1_821_571 });
  expect(limits.entryMessageBytesMax).toBe(455_392);
  expect(Object.values(limits).filter((value) => !Number.isInteger(value))).toEqual([]);
});
