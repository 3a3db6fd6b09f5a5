// The list of limits: how they follow from each other, and the page that is made from them.
import { afterEach, expect, test } from "vitest";
import { type Limit, limitText, type LimitUnit } from "./limit.ts";
import { changeLimits, type LimitName, limitList, limits } from "./limits.ts";
import { backups } from "./backups.ts";
import { betweenNodes } from "./between-nodes.ts";
import { channels } from "./channels.ts";
import { copies } from "./copies.ts";
import { data } from "./data.ts";
import { feed } from "./feed.ts";
import { http } from "./http.ts";
import { following } from "./following.ts";
import { library } from "./library.ts";
import { requests } from "./requests.ts";
import { scripts } from "./scripts.ts";
import { waits } from "./waits.ts";

afterEach(() => changeLimits({}));

const INTRODUCTION = `# Limits

What is refused, waits or goes another way when it is larger than this. No setting changes these
limits; for those that settings change see [configuration](configuration.md). This page is made from
\`src/base/limits/\`.`;

const TABLES: Record<string, Readonly<Record<string, Limit>>> = {
  "Requests and replies": requests,
  Data: data,
  "Messages between nodes": betweenNodes,
  "Waits, and what is remembered": waits,
  "Copies at other nodes": copies,
  Backups: backups,
  "The feed of changes": feed,
  Channels: channels,
  "Following another cluster": following,
  HTTP: http,
  "Scripts and users": scripts,
  "The library": library,
};

function shown(value: number, unit: LimitUnit): string {
  if (unit === "number") return value.toLocaleString("en-US");
  if (unit === "ms") return value % 1000 === 0 ? `${value / 1000} s` : `${value} ms`;
  return limitText(value);
}

function tableOf(title: string, table: Readonly<Record<string, Limit>>): string {
  const rows = Object.entries(table).map(([name, { unit, protects, beyond }]) => {
    const value = shown(limits[name as LimitName], unit);
    return `| \`${name}\` | ${value} | ${protects} | ${beyond} |`;
  });
  const head = "| limit | value | protects | beyond it |\n| --- | --- | --- | --- |";
  return `## ${title}\n\n${head}\n${rows.join("\n")}`;
}

// To renew the page: `npx vitest run src/base/limits -u`.
test("the reference page of limits is up to date", async () => {
  const tables = Object.entries(TABLES).map(([title, table]) => tableOf(title, table));
  const page = [INTRODUCTION, ...tables].join("\n\n") + "\n";
  await expect(page).toMatchFileSnapshot("../../../docs/reference/limits.md");
});

test("no two limits have the same name", () => {
  const names = Object.values(TABLES).flatMap((table) => Object.keys(table));
  expect(names.toSorted()).toEqual(Object.keys(limitList).toSorted());
});

test("limits that are changed go back to what they are in a server", () => {
  const { messageBytesMax } = limits;
  changeLimits({ messageBytesMax: 1000 });
  expect(limits.messageBytesMax).toBe(1000);
  changeLimits({ snapshotsMax: 1 });
  expect(limits).toMatchObject({ messageBytesMax, snapshotsMax: 1 });
});

test("what follows from other limits is a whole number", () => {
  changeLimits({ messageBytesMax: 1_821_571 });
  expect(limits.entryMessageBytesMax).toBe(455_392);
  expect(Object.values(limits).filter((value) => !Number.isInteger(value))).toEqual([]);
});
