// Tests which calls of a wave run again after a failure, on a link with scripted replies.
import { expect, test } from "vitest";
import { DbError } from "../../base/errors.ts";
import { errorFrom } from "../../resp/values.ts";
import { RetryPolicy } from "../link.ts";
import { OrderedLink } from "./ordered-link.ts";

const AGAIN = errorFrom("TRYAGAIN later");
const LOST = errorFrom("UNCERTAIN the connection broke");
const DOWN = new DbError("UNREACHABLE", "no node can be reached");

/** Starts the calls behind a first one. Returns their results, and those that were sent alone. */
async function run(lines: string[], replies, alone = () => "again") {
  let nowMs = 0;
  const sent: string[] = [];
  const link = new OrderedLink({
    retryMs: 10,
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    callAll: async () => (Array.isArray(replies) ? replies : Promise.reject(replies)),
    call: async (command, retry) => {
      sent.push(command.join(" ") + (retry === RetryPolicy.sentToken ? " (sent)" : ""));
      await Promise.resolve();
      nowMs += 10;
      return command[0] === "MGET" && replies !== DOWN ? [] : alone();
    },
  });
  const policies = { GET: RetryPolicy.idempotent, "KV.ONCE": RetryPolicy.token };
  const calls = ["MGET a b", ...lines].map((line) => {
    const command = line.split(" ");
    return link.call(command, policies[command[0]] ?? RetryPolicy.ifNotRun, false);
  });
  const results = (await Promise.allSettled(calls)).map((one) => one.value ?? one.reason.code);
  return { results: results.slice(1), sent: sent.slice(1) };
}

test.each([
  ["a rejected write, and the read behind it", ["INCR a", "GET a"], [AGAIN, 0], ["again", "again"]],
  ["no write that has been overtaken", ["INCR a", "INCR a"], [AGAIN, 1], ["TRYAGAIN", 1]],
  ["no read that has been overtaken", ["GET a", "INCR a"], [LOST, 1], ["TRYAGAIN", 1]],
  ["a write beside another key's", ["INCR a", "INCR b"], [AGAIN, 1], ["again", 1]],
  [
    "no write that a final read has missed",
    ["INCR a", "EXISTS a b", "INCR b"],
    [AGAIN, 0, 1],
    ["TRYAGAIN", 0, 1],
  ],
  ["only the reads of a lost wave", ["INCR a", "GET a"], LOST, ["UNCERTAIN", "again"]],
])("repeats %s", async (_name, lines, replies, results) => {
  const sent = lines.filter((_, at) => results[at] === "again");
  expect(await run(lines, replies)).toEqual({ results, sent });
});

test("a write with a token stays uncertain if its retry cannot be sent", async () => {
  const lines = ["KV.ONCE 1 INCR a", "KV.ONCE 2 INCR a"];
  expect(await run(lines, LOST, () => Promise.reject(LOST))).toEqual({
    results: ["UNCERTAIN", "UNCERTAIN"],
    sent: ["KV.ONCE 1 INCR a (sent)"],
  });
});

test("calls that have waited through an outage fail with it", async () => {
  expect(await run(["INCR a", "KV.ONCE 1 INCR a"], DOWN, () => Promise.reject(DOWN))).toEqual({
    results: ["UNREACHABLE", "UNREACHABLE"],
    sent: [],
  });
});
