// Keeps the Redis compatibility page in sync with the command tables. To regenerate it, run `npx
// vitest run src/server/commands/compatibility -u`.
import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import type { CommandDescription } from "../../commands/command.ts";
import { memberExpiryCommands } from "../../commands/sorted-sets/member-expiry.ts";
import { dataCommands } from "../../commands/table.ts";
import { serverCommands } from "../server.ts";
import {
  missingNotes,
  missingGroupNotes,
  newerMissingNotes,
  newerMissingGroupNotes,
  newerPartialNotes,
  partialNotes,
} from "../testing/compatibility-notes.ts";
import {
  compareWithRedis,
  compatibilityTables,
  countSupport,
  readRedisCommands,
} from "../testing/compatibility-page.ts";

const LISTS = new URL("../../commands/testing/", import.meta.url);
const read = (file: string): string => readFileSync(new URL(file, LISTS), "utf8");
const redis = readRedisCommands(read("redis-7.2-commands.txt"));
const newer = readRedisCommands(read("newer-commands.txt"));
const ours: readonly CommandDescription[] = [...dataCommands, ...serverCommands];

const report = compareWithRedis(redis, ours, {
  partial: partialNotes,
  missing: missingNotes,
  missingGroups: missingGroupNotes,
});
const newerReport = compareWithRedis(newer, ours, {
  partial: newerPartialNotes,
  missing: newerMissingNotes,
  missingGroups: newerMissingGroupNotes,
});

const page = (): string => `# Redis compatibility

This page lists every Redis command and subcommand and shows whether Kvorum supports it. Supported
commands return the same replies and errors as Redis, except as described in
[Differences from Redis](redis-differences.md).

Several Redis versions appear in this documentation:

| Version | Role |
| --- | --- |
| 7.2 | The baseline for the command set, replies and error messages. |
| 7.4.2 | The version that \`HELLO\` reports, which clients use to decide what they can send. |
| 8.8 | The version up to which this page lists all newer commands. |
| 7.0 and 8.8 | The servers whose replies the test suite compares with those of Kvorum. |

This page is generated from the command tables and \`src/server/testing/compatibility-notes.ts\`.

## Redis 7.2

Support for the ${report.rows.length} commands and subcommands of Redis 7.2:
${countSupport(report.rows)}.

${compatibilityTables(report.rows)}
## Newer commands

This section lists all commands that were added after Redis 7.2 up to Redis 8.8, some later
commands, and frequently requested options. Of the modules that are bundled with Redis, it covers
only JSON, search and vector sets. Support: ${countSupport(newerReport.rows)}.

${compatibilityTables(newerReport.rows)}`;

test("the compatibility page is up to date", async () => {
  await expect(page()).toMatchFileSnapshot("../../../docs/reference/redis-compatibility.md");
});

test("every missing command has a reason, and no reason is unused", () => {
  expect([...report.problems, ...newerReport.problems]).toEqual([]);
});

test("lists each Redis command once, including all that Kvorum implements", () => {
  const listed = redis.map(({ name }) => name);
  expect(new Set(listed).size).toBe(listed.length);
  const known = new Set([...listed, ...newer.map(({ name }) => name)]);
  const listedOurs = ours.filter(
    ({ name }) => !/^((kv|cl)\..*|client\|atomic|xdelayed|xidmpforget)$/.test(name),
  );
  // Kvorum also has member expiration for sorted sets, which the lists have only for sets.
  for (const { name } of memberExpiryCommands) known.add(name);
  expect(listedOurs.filter(({ name }) => !known.has(name))).toEqual([]);
});

describe("compareWithRedis", () => {
  const command = (name: string, summary = "Does it."): CommandDescription => ({
    name,
    arity: 1,
    flags: [],
    keys: { first: 0, last: 0, step: 0 },
    group: "server",
    summary,
    syntax: "key [NX|XX]",
    since: "1.0.0",
    complexity: "O(1)",
  });
  const mine = [command("a"), command("b"), command("c", "Refused: use a."), command("x|y")];
  const compare = (name: string, notes: Readonly<Record<string, [string, string]>>) =>
    compareWithRedis([{ group: "g", name }], mine, {
      partial: new Map(notes["partial"] ? [notes["partial"]] : []),
      missing: new Map(notes["missing"] ? [notes["missing"]] : []),
      missingGroups: new Map(notes["group"] ? [notes["group"]] : []),
    });

  test.each([
    { name: "a", notes: {}, support: "yes", note: "" },
    { name: "a", notes: { partial: ["a", "P."] }, support: "partial", note: "P." },
    { name: "c", notes: {}, support: "no", note: "Refused: use a." },
    { name: "d", notes: { missing: ["d", "M."] }, support: "no", note: "M." },
    { name: "d|e", notes: { missing: ["d", "M."] }, support: "no", note: "M." },
    { name: "d", notes: { group: ["g", "G."] }, support: "no", note: "G." },
    { name: "x|y", notes: {}, support: "yes", note: "" },
    { name: "a NX", notes: {}, support: "yes", note: "" },
    { name: "a NY", notes: { missing: ["a NY", "M."] }, support: "no", note: "M." },
  ] as const)("$name with notes $notes has support $support", ({ name, notes, support, note }) => {
    const { rows, problems } = compare(name, notes as never);
    expect(rows[0]).toMatchObject({ support, note });
    expect(problems).toEqual([]);
  });

  test.each([
    { what: "a missing command without a reason", name: "d", notes: {} },
    { what: "a reason for a supported command", name: "a", notes: { missing: ["a", "M."] } },
    { what: "a reason for an unknown command", name: "a", notes: { missing: ["q", "M."] } },
    { what: "a reason for a fully supported group", name: "a", notes: { group: ["g", "G."] } },
    {
      what: "a partial-support note for a missing command",
      name: "d",
      notes: { partial: ["d", "P."] },
    },
  ])("reports $what", ({ name, notes }) => {
    expect(compare(name, notes as never).problems.length).toBeGreaterThan(0);
  });
});
