// Tests that the breadth benchmark has a row for every command that it can compare with Redis.
import { expect, test } from "vitest";
import { COMMANDS, ROWS } from "./rows.ts";

const WITHOUT_ROW = {
  "Redis 8.8 lacks it": `delifeq lmovem blmovem sunioncard sdiffcard xidmpforget xdelayed
    sexpire spexpire sexpireat spexpireat sttl spttl sexpiretime spexpiretime spersist saddex
    zexpire zpexpire zexpireat zpexpireat zttl zpttl zexpiretime zpexpiretime zpersist zaddex
    client|capa client|atomic script|show`,
  "it needs another configuration": "object|freq readonly readwrite asking",
  "it removes what other rows need": `flushall script|flush function|load function|delete
    function|flush function|restore`,
  "it has no reply, or needs a running script": "client|reply script|kill function|kill",
  "it is about Redis's allocator": "memory|malloc-stats memory|purge",
  "it is in the rows that connect": "quit",
};
/** Kvorum's own commands, those of Redis's modules and of its cluster mode, and help texts. */
const NOT_COMPARABLE = /^(?:kv|cl|ft|json)\.|^cluster\||\|help$/;

test("every command has a row, unless it is administrative or listed with a reason", () => {
  const timed = new Set(ROWS.flatMap(({ calls }) => calls.map(({ name }) => name)));
  const missing = COMMANDS.filter(({ name, flags, isContainer }) => {
    return (
      !timed.has(name) && !isContainer && !flags.includes("admin") && !NOT_COMPARABLE.test(name)
    );
  });
  const listed = Object.values(WITHOUT_ROW).flatMap((names) => names.split(/\s+/));
  expect(missing.map(({ name }) => name).toSorted()).toEqual(listed.toSorted());
});

test("no two rows have the same name", () => {
  expect(new Set(ROWS.map(({ name }) => name)).size).toBe(ROWS.length);
});

test("a write gets new copies of its keys, and a read does not", () => {
  const rowOf = (name) => ROWS.find((row) => row.name === name);
  expect(rowOf("sinterstore new s s2")).toMatchObject({ repeats: 1, calls: [{ keys: [1, 2, 3] }] });
  expect(rowOf("sinter s s2 (large)").repeats).toBe(Infinity);
  expect(rowOf("swapdb 2 3").repeats).toBe(Infinity);
});
