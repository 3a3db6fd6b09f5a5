// Tests idempotent producers, which name each entry with an idempotent ID (IID), and trimming with
// KEEPREF, DELREF and ACKED. test/differential/newer-streams.test.ts compares the exact replies
// with Redis 8.8.
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { SEMANTICS_OF, UPGRADE_REQUIRED } from "../../base/features.ts";
import { argsOf, CommandTester } from "../testing/command-tester.ts";
import { runLines } from "../testing/run-lines.ts";
import type { RecordedMap } from "../testing/reply-recorder.ts";
import { contentIid } from "./content-iid.ts";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
});
afterEach(() => changeLimits({}));

const send = (producer: string, name: string, key = "s"): unknown =>
  tester.run("xadd", key, "IDMP", producer, name, "*", "f", "v");

/** Returns the counts of live producers, live IIDs, IIDs ever added, and duplicates. */
function iidStats(key = "s"): unknown[] {
  const facts = new Map((tester.run("xinfo", "STREAM", key) as RecordedMap).pairs);
  const names = ["pids-tracked", "iids-tracked", "iids-added", "iids-duplicates"];
  return names.map((name) => facts.get(name));
}

const dumped = (key: string, ...words: string[]): Buffer =>
  Buffer.from(tester.run("dump", key, ...words) as string, "latin1");

describe("XADD IDMP", () => {
  test("adds an entry once per producer and IID, even after it is trimmed", () => {
    const id = send("p", "1");
    expect([send("p", "1"), send("p1", ""), send("q", "1")].map((got) => got === id)).toEqual([
      true,
      false,
      false,
    ]);
    tester.run("xtrim", "s", "MAXLEN", 0);
    expect(send("p", "1")).toBe(id);
    expect([tester.run("xlen", "s"), iidStats()]).toEqual([0, [2, 2, 2, 2]]);
  });

  test("keeps an IID live until the last millisecond of its duration", () => {
    const id = send("p", "1");
    tester.advance(99_999);
    expect([send("p", "1"), iidStats()]).toEqual([id, [1, 1, 1, 1]]);
    tester.advance(1);
    expect(iidStats()).toEqual([0, 0, 1, 1]);
    expect(send("p", "1")).not.toBe(id);
    expect(iidStats()).toEqual([1, 1, 2, 1]);
  });

  test("drops a producer's oldest IID at IDMP-MAXSIZE", () => {
    tester.run("xadd", "s", "1-1", "f", "v");
    tester.run("xcfgset", "s", "IDMP-MAXSIZE", 2);
    const other = send("q", "c");
    const ids = ["c", "b", "a"].map((name) => send("p", name));
    expect([send("q", "c"), send("p", "b"), send("p", "a")]).toEqual([other, ids[1], ids[2]]);
    expect(ids).not.toContain(send("p", "c"));
  });

  test("limits the total number of IIDs of all producers", () => {
    changeLimits({ idempotentIdsMax: 50 });
    const ids = Array.from({ length: 300 }, (_, at) => send(`producer ${at}`, "1"));
    expect(iidStats()).toEqual([50, 50, 300, 0]);
    expect(send("producer 250", "1")).toBe(ids[250]);
    expect(send("producer 249", "1")).not.toBe(ids[249]);
  });

  test("frees a limited number of expired IIDs with each new one", () => {
    const count = 2 * limits.idempotentIdsRemovedMax;
    for (let at = 0; at < count; at++) send(`gone ${at}`, "1");
    tester.advance(100_000);
    const left = (): number => dumped("s").toString("latin1").split("gone ").length - 1;
    expect([left(), send("p", "1") && left(), send("p", "2") && left()]).toEqual([
      count,
      count / 2,
      0,
    ]);
  });

  test("distinguishes long producer names and IIDs", () => {
    const [producer, name] = ["p".repeat(70_000), "n".repeat(70_000)];
    const ids = [send(producer, name), send(`${producer}n`, name.slice(1))];
    expect(ids[0]).not.toBe(ids[1]);
    expect(tester.run("restore", "t", 0, dumped("s"))).toEqual(tester.run("set", "ok", "ok"));
    expect([send(producer, name, "t"), send(`${producer}n`, name.slice(1), "t")]).toEqual(ids);
  });

  test("IDMPAUTO computes the same IID as Redis, regardless of the field order", () => {
    const nameOf = (...words: string[]): string =>
      Buffer.from(contentIid(argsOf(words), 1)).toString("hex");
    expect(nameOf("f", "v")).toBe("6e95729ee727f0814aedffba55730079");
    expect(nameOf("b", "2", "a", "1")).toBe("c5b282935f77a53123e1ff7a302a11f2");
    expect(nameOf("ab", "c")).not.toBe(nameOf("a", "bc"));
  });
});

describe("XIDMPFORGET", () => {
  test("frees the IIDs of visible, deleted and delayed entries, and no others", () => {
    const ids = ["a", "b", "c"].map((name) => send("p", name) as string);
    const later = tester.run("xadd", "s", "IDMP", "q", "d", "DELAY", 50, "*", "f", "v") as string;
    tester.run("xidmprecord", "s", "tool", "second name", ids[0]!);
    tester.run("xdel", "s", ids[2]!);
    expect(tester.run("xidmpforget", "s", ids[0]!, ids[2]!, later, "1-1")).toBe(4);
    expect([iidStats().slice(0, 2), send("p", "b")]).toEqual([[1, 1], ids[1]]);
    const again = [send("p", "a"), send("p", "c"), send("q", "d")];
    expect(new Set([...ids, later, ...again]).size).toBe(7);
  });

  test("changes nothing without a stream or with an invalid ID", () => {
    const id = send("p", "a") as string;
    tester.run("xgroup", "CREATE", "empty", "g", 0, "MKSTREAM");
    tester.run("xgroup", "DESTROY", "empty", "g");
    tester.run("set", "text", "v");
    const before = tester.keyspace.digest();
    expect(["none", "empty"].map((key) => tester.run("xidmpforget", key, id))).toEqual([0, 0]);
    expect(JSON.stringify(tester.run("xidmpforget", "text", id))).toContain("WRONGTYPE");
    expect(JSON.stringify(tester.run("xidmpforget", "s", id, "x"))).toContain("Invalid stream ID");
    expect(tester.keyspace.digest()).toBe(before);
  });
});

test("XDELAYED ends its reply with the entry that reaches MAXSIZE", () => {
  for (let at = 0; at < 5; at++) tester.run("xadd", "s", "DELAY", 9, "*", "f", "v".repeat(1000));
  const list = (...words: (string | number)[]): unknown =>
    tester.run("xdelayed", "s", "-", "+", ...words);
  const all = list() as unknown[];
  expect(list("MAXSIZE", 1)).toEqual(all.slice(0, 1));
  expect(list("COUNT", 4, "MAXSIZE", 2500)).toEqual(all.slice(0, 3));
  expect(list("MAXSIZE", 2500, "COUNT", 2)).toEqual(all.slice(0, 2));
  expect([list("MAXSIZE", 1e6), list()]).toEqual([all, all]);
  expect(JSON.stringify(list("MAXSIZE", 0))).toContain("positive integer");
  tester.context.semantics = SEMANTICS_OF.queuesAndLocks;
  expect(JSON.stringify(list("MAXSIZE", 1))).toContain("syntax error");
});

test("DUMP uses the newest stream type only if the stream needs it", () => {
  tester.run("xadd", "s", "1-1", "f", "v");
  const before = dumped("s");
  tester.run("xcfgset", "s", "IDMP-DURATION", 5);
  expect([dumped("s")[0], dumped("s", "FOR", "REDIS7")]).toEqual([27, before]);
  tester.run("xcfgset", "s", "IDMP-DURATION", 100);
  expect(dumped("s")).toEqual(before);
});

test("legacy log entries do not support producers", () => {
  send("p", "1");
  const payload = dumped("s");
  tester.context.semantics = SEMANTICS_OF.exactlyOnceRetries;
  const lines = runLines(tester, [
    ["XADD s IDMP p 2 * f v", `-${UPGRADE_REQUIRED}`],
    ["XTRIM s MAXLEN 0 KEEPREF", `-${UPGRADE_REQUIRED}`],
    [["RESTORE", "t", 0, payload], "+OK"],
    ["XLEN s", 1],
  ]);
  expect([lines, iidStats("t"), dumped("t")[0]]).toEqual([[], [0, 0, 0, 0], 19]);
});

describe("trimming with a reference policy", () => {
  beforeEach(() => {
    for (const id of [1, 2, 3, 4]) tester.run("xadd", "s", id, "f", "v");
    tester.run("xgroup", "CREATE", "s", "g", 0);
    tester.run("xreadgroup", "GROUP", "g", "c", "COUNT", 3, "STREAMS", "s", ">");
    tester.run("xack", "s", "g", 2);
  });

  test.each([
    ["KEEPREF", 3, ["4-0"], 2],
    ["DELREF", 3, ["4-0"], 0],
    ["ACKED", 1, ["1-0", "3-0", "4-0"], 2],
  ])("%s", (policy, removed, left, pending) => {
    expect(tester.run("xtrim", "s", "MAXLEN", 1, policy)).toBe(removed);
    expect((tester.run("xrange", "s", "-", "+") as string[][]).map(([id]) => id)).toEqual(left);
    expect((tester.run("xpending", "s", "g") as unknown[])[0]).toBe(pending);
  });
});
