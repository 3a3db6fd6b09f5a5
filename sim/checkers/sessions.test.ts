// Tests the session checker on handwritten and random histories.
import { describe, expect, test } from "vitest";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { checkSessions, parseStamp, printStamp, type SessionOperation } from "./sessions.ts";

/**
 * Parses lines such as `1 0..5 write x 7`, `2 0..5 read x 1:7` and `2 0..5 read x nil`. A line may
 * end with `unknown` or `failed`.
 */
function parse(lines: readonly string[]): SessionOperation[] {
  return lines.map((line) => {
    const [client, times = "", kind, key = "", value = "", end = "ok"] = line.split(" ");
    const [invokedAt = 0, returnedAt = 0] = times.split("..").map(Number);
    const outcome = end as SessionOperation["outcome"];
    return {
      client: Number(client),
      invokedAt,
      returnedAt: outcome === "ok" ? returnedAt : Infinity,
      keys: [key],
      action: kind === "write" ? { kind, count: Number(value) } : { kind: "read" },
      outcome,
      reply: kind === "read" ? parseStamp(value) : null,
    };
  });
}

const CASES: { name: string; history: readonly string[]; rules: readonly string[] }[] = [
  { name: "accepts an empty history", history: [], rules: [] },
  {
    name: "accepts pipelined reads that see the connection's own writes",
    history: ["1 0..9 write x 1", "1 0..9 read x 1:1", "1 0..9 write x 2", "1 0..9 read x 1:2"],
    rules: [],
  },
  {
    name: "accepts another connection's write that overwrites the reader's own",
    history: ["2 0..9 write x 1", "1 0..1 write x 1", "1 2..3 read x 2:1"],
    rules: [],
  },
  {
    name: "reports a pipelined read that sees a write sent after it",
    history: ["1 0..9 write x 1", "1 0..9 read x 1:2", "1 0..9 write x 2", "1 10..11 read x 1:2"],
    rules: ["later write seen"],
  },
  {
    name: "reports a pipelined read that sees the overwrite of a write sent after it",
    history: ["2 0..9 write x 1", "1 0..9 read x 2:1", "1 0..9 write x 1", "1 10..11 read x 2:1"],
    rules: ["own write not seen"],
  },
  {
    name: "reports two pipelined reads that run in reverse order",
    history: [
      "2 0..9 write x 1",
      "3 0..9 write x 1",
      "1 0..8 read x 2:1",
      "1 0..9 read x 3:1",
      "1 10..11 read x 2:1",
    ],
    rules: ["non-monotonic read"],
  },
  {
    name: "accepts an indeterminate write that becomes visible late",
    history: [
      "1 0..1 write x 1",
      "1 2..3 write x 2 unknown",
      "3 4..5 read x 1:1",
      "3 6..7 read x 1:2",
    ],
    rules: [],
  },
  {
    name: "reports a read that misses the connection's own write",
    history: ["1 0..1 write x 1", "1 2..3 write x 2", "1 4..5 read x 1:1"],
    rules: ["own write not seen"],
  },
  {
    name: "reports a read that misses the write pipelined just before it",
    history: ["1 0..1 write x 1", "1 2..9 write x 2", "1 2..9 read x 1:1"],
    rules: ["own write not seen"],
  },
  {
    name: "reports a read of the value that the connection has overwritten",
    history: ["2 0..1 write x 1", "1 2..3 read x 2:1", "1 4..5 write x 1", "1 6..7 read x 2:1"],
    rules: ["own write not seen"],
  },
  {
    name: "reports a non-monotonic read",
    history: ["1 0..9 write x 1", "1 0..9 write x 2", "2 1..2 read x 1:2", "2 3..4 read x 1:1"],
    rules: ["non-monotonic read"],
  },
  {
    name: "reports a non-monotonic read across two writers",
    history: [
      "1 0..9 write x 1",
      "2 0..9 write x 1",
      "3 1..2 read x 1:1",
      "3 3..4 read x 2:1",
      "3 5..6 read x 1:1",
    ],
    rules: ["non-monotonic read"],
  },
  {
    name: "reports a visible write whose predecessor on another key is not visible",
    history: [
      "1 0..1 write x 1",
      "1 2..9 write x 2",
      "1 2..9 write y 3",
      "2 3..4 read y 1:3",
      "2 5..6 read x 1:1",
    ],
    rules: ["writes out of order"],
  },
  {
    name: "reports a value that disappears",
    history: ["1 0..1 write x 1", "1 2..3 read x nil"],
    rules: ["value lost"],
  },
  {
    name: "reports a failed write that is visible",
    history: ["1 0..1 write x 1 failed", "2 2..3 read x 1:1"],
    rules: ["value never written"],
  },
  {
    name: "reports a value that is read too early, from the wrong key, or was never written",
    history: ["2 0..1 read x 1:1", "1 2..3 write x 1", "2 4..5 read y 1:1", "2 6..7 read x 1:2"],
    rules: ["value never written", "value never written", "value never written"],
  },
];

describe("checkSessions", () => {
  test.each(CASES)("$name", ({ history, rules }) => {
    const { findings, checkedCount } = checkSessions(parse(history));
    expect(findings.map(({ rule }) => rule)).toEqual(rules);
    expect(checkedCount).toBe(history.length);
  });

  test("parses the stamps that it prints", () => {
    expect(parseStamp(printStamp({ client: 12, count: 345 }))).toEqual({ client: 12, count: 345 });
    expect(parseStamp("12:x")).toBeNull();
  });

  test("accepts long histories of pipelined connections", () => {
    for (let seed = 0; seed < 20; seed++) {
      expect(checkSessions(randomRun(new SimRandom(seed), 2_000)).findings).toEqual([]);
    }
  });

  test("reports reads that lag by one write", () => {
    const history = randomRun(new SimRandom(1), 500).map((one) => {
      const stamp = one.reply;
      if (stamp === null || stamp.count < 2) return one;
      return Object.assign({}, one, { reply: { client: stamp.client, count: stamp.count - 1 } });
    });
    expect(checkSessions(history).findings).not.toEqual([]);
  });
});

/**
 * Generates a valid history of pipelined connections. Each operation runs between its invocation
 * and its return, in the order sent.
 */
function randomRun(random: SimRandom, operationCount: number): SessionOperation[] {
  const values = new Map<string, SessionOperation["reply"]>();
  const counts = new Map<number, number>();
  return Array.from({ length: operationCount }, (_, runsAt): SessionOperation => {
    const client = random.between(1, 4);
    const key = `k${random.between(1, 3)}`;
    const isRead = random.chance(0.5);
    const isUnknown = !isRead && random.chance(0.05);
    const count = (counts.get(client) ?? 0) + 1;
    const reply = isRead ? (values.get(key) ?? null) : null;
    if (!isRead) counts.set(client, count);
    if (!isRead && !(isUnknown && random.chance(0.5))) values.set(key, { client, count });
    return {
      client,
      // Invocation times increase through the history, which gives each connection's send order.
      invokedAt: runsAt - 10,
      returnedAt: isUnknown ? Infinity : runsAt + random.fraction(),
      keys: [key],
      action: isRead ? { kind: "read" } : { kind: "write", count },
      outcome: isUnknown ? "unknown" : "ok",
      reply,
    };
  });
}
