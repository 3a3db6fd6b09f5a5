// Tests that each command has the same ACL categories as in Redis, because users write their rules
// for those categories.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { categoriesOf } from "../../../commands/description/categories.ts";
import { dataCommands } from "../../../commands/table.ts";
import { CommandEntry } from "../../core/command-entry.ts";
import { serverCommands } from "../../server.ts";

const linesOf = (file: string): string[] =>
  readFileSync(new URL(`../../testing/${file}`, import.meta.url), "utf8")
    .trim()
    .split("\n");

/** The names and categories from `COMMAND` of redis-server 8.8.0, for the commands Kvorum has. */
const REDIS = linesOf("redis-8.8-categories.txt");

/**
 * Written by hand: commands of later Redis versions and of Valkey, and Kvorum's `zexpire` family.
 */
const LATER = linesOf("later-categories.txt");

/** Kvorum-specific commands, for which Redis has no categories to compare with. */
const OWN = /^((kv|cl)\..*|script\|show|client\|atomic|xdelayed|xidmpforget)$/;

/**
 * Commands of the JSON module, which that Redis lacks. They are in `json`, and in `read` or
 * `write`.
 */
const OF_JSON = /^json\./;

test("JSON commands have their own category", () => {
  const found = dataCommands
    .filter(({ name }) => OF_JSON.test(name))
    .map((one) => categoriesOf(one));
  expect(new Set(found.map(String))).toEqual(new Set(["write,slow,json", "read,slow,json"]));
});

test("search commands, which that Redis also lacks, have their own category", () => {
  const found = serverCommands
    .filter(({ name, isContainer }) => name.startsWith("ft.") && !isContainer)
    .map((one) => [one.name, categoriesOf(one).join(" ")]);
  expect(found.filter(([, categories]) => !categories.endsWith(" search"))).toEqual([]);
  expect(Object.fromEntries(found)).toMatchObject({
    "ft.create": "write slow search",
    "ft.dropindex": "write slow search",
    "ft.search": "read slow search",
    "ft.config|set": "admin slow dangerous search",
  });
});

test("all commands have the same categories as in Redis", () => {
  const entries = [...dataCommands, ...serverCommands]
    .map((command, place) => new CommandEntry(command, place))
    .filter(({ name }) => !OWN.test(name) && !OF_JSON.test(name) && !name.startsWith("ft."));
  const lines = entries.map(({ description, isContainer, name }) =>
    `${name} | ${categoriesOf(description, isContainer).toSorted().join(" ")}`.trimEnd(),
  );
  expect(lines.toSorted()).toEqual([...REDIS, ...LATER].toSorted());
});
