// The count of files and functions for one command: its arithmetic, and the program as a whole.
import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { type Calls, callsOf, inEveryRound, summaryOf } from "./journeys/calls.ts";

const ROOT = "file:///repository/";

/** One round: for each file, how often its functions ran. */
function round(files: Record<string, Record<string, number>>): Calls {
  const scripts = Object.entries(files).map(([path, counts]) => ({
    scriptId: path,
    url: new URL(path, ROOT).href,
    functions: Object.entries(counts).map(([functionName, count], startOffset) => ({
      functionName,
      isBlockCoverage: false,
      ranges: [{ startOffset, endOffset: startOffset + 1, count }],
    })),
  }));
  return callsOf(scripts, ROOT);
}

test("only the product counts, and a function without a name only for its file", () => {
  const calls = round({
    "src/a.ts": { get: 2, set: 0 },
    "src/b.ts": { "": 1, "<instance_members_initializer>": 1 },
    "src/c.ts": { idle: 0 },
    "src/platform/simulated/d.ts": { step: 1 },
    "sim/e.ts": { play: 1 },
    "../elsewhere/src/f.ts": { other: 1 },
  });
  const { files, ...figures } = summaryOf(calls);
  expect(Object.fromEntries(files)).toEqual({ "src/a.ts": ["get"], "src/b.ts": [] });
  expect(figures).toEqual({ functions: 1, calls: 2 });
});

test("what runs in some rounds only is left out", () => {
  const ticking = round({ "src/a.ts": { now: 5 }, "src/b.ts": { tick: 1 } });
  const quiet = round({ "src/a.ts": { now: 2 } });
  expect([...inEveryRound([ticking, quiet, ticking]).values()]).toEqual([
    { path: "src/a.ts", name: "now", count: 2 },
  ]);
});

test("a GET passes the parser and not the log, a SET both", () => {
  const args = ["--import", "tsx", "tools/journeys.ts", "--files", "GET", "SET, one"];
  const parts = execFileSync(process.execPath, args, { encoding: "utf8" }).split("\n\n");
  const [get, set] = ["GET at the leader", "SET, one node"].map((name) =>
    parts.find((part) => part.startsWith(name)),
  );
  expect(parts[0]!.match(/^[GS]ET.*( +[1-9]\d*){4}$/gm)).toHaveLength(2);
  expect(get).toContain("src/resp/parser.ts");
  expect(get).not.toContain("src/wal/");
  expect(set).toContain("src/resp/parser.ts");
  expect(set).toContain("src/wal/");
});
