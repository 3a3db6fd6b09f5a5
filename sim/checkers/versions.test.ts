import { expect, test } from "vitest";
import type { Outcome } from "./history.ts";
import { checkVersions, type VersionOperation } from "./versions.ts";

function read(client: number, at: number, version: number, ageMsMax = 0): VersionOperation {
  const action = { isWrite: false, ageMsMax, text: "GET" };
  const times = { invokedAt: at, returnedAt: at + 1 };
  return { client, ...times, keys: ["k"], action, outcome: "ok", reply: [version, version] };
}

function write(client: number, at: number, result: number | Outcome): VersionOperation {
  const action = { isWrite: true, ageMsMax: 0, text: "INCR" };
  if (typeof result === "number") return { ...read(client, at, result), action };
  return { ...read(client, at, 0), action, outcome: result, reply: null };
}

const REPEATED = "a write repeats a version";

test.each<[string, VersionOperation[], string?]>([
  ["a concurrent read misses a write", [write(1, 0, 1), read(2, 1, 0)]],
  ["a later read misses a write", [write(1, 0, 1), read(2, 2, 0)], "stale read"],
  ["a pipelined read misses a write", [write(1, 0, 1), read(1, 0, 0)], "stale read"],
  ["a stale read is recent enough", [write(1, 0, 1), read(2, 101, 0, 100)]],
  ["a stale read is too old", [write(1, 0, 1), read(2, 102, 0, 100)], "older than the maximum age"],
  ["a stale read has no maximum age", [write(1, 0, 1), read(1, 1e6, 0, Infinity)]],
  ["a stale read sees a later write", [read(1, 0, 1, Infinity), write(1, 0, 1)], REPEATED],
  ["two writes get one version", [write(1, 0, 1), write(2, 0, 1)], REPEATED],
  ["a read sees an indeterminate write", [write(1, 0, "unknown"), read(2, 9, 1)]],
  [
    "a read sees a failed write",
    [write(1, 0, "failed"), read(2, 9, 1)],
    "more writes than were sent",
  ],
])("%s", (_name, history, rule) => {
  expect(checkVersions(history).findings.map((each) => each.rule)).toEqual(rule ? [rule] : []);
});
