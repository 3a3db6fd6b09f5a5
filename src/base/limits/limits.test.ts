// Tests derived and overridden limits, and generates the reference page docs/reference/limits.md.
import { afterEach, expect, test } from "vitest";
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
import { sentinelLimits } from "./sentinel.ts";
import { transactionLimits } from "./transactions.ts";
import { waitLimits } from "./waits.ts";

afterEach(() => changeLimits({}));

const INTRODUCTION = `# Limits

This page lists the built-in limits of Kvorum, including timeouts and batch sizes, and what happens
when each one is exceeded. These limits are not configurable unless their description names a
setting or option. For settings, see [Configuration](configuration.md).

The names are those in the source code. This page is generated from \`src/base/limits/\`.`;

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
  Sentinel: sentinelLimits,
  "Cross-shard transactions": transactionLimits,
  "Standby clusters and imports": standbyLimits,
  HTTP: httpLimits,
  "Scripts and users": scriptLimits,
  "Node.js library": libraryLimits,
};

function shown(value: number, unit: LimitUnit): string {
  if (unit === "number") return value.toLocaleString("en-US");
  if (unit === "ms") return value % 1000 === 0 ? `${value / 1000} s` : `${value} ms`;
  return limitText(value);
}

function tableOf(title: string, table: Readonly<Record<string, Limit>>): string {
  const rows = Object.entries(table).map(([name, { unit, description, whenExceeded }]) => {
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
