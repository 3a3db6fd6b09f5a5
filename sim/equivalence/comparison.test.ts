import { describe, expect, test } from "vitest";
import { ReplyReader, type ReplyValue } from "../../src/resp/reply-reader.ts";
import { compare, exchangesOf, isUnknown } from "./comparison.ts";
import type { Dialect } from "./draw.ts";
import type { Call } from "./generators.ts";
import { comparable } from "./normalize.ts";

const call = (line: string): Call => ({ words: line.split(" "), isWrite: true });

/** Parses RESP in which `|` ends a line. */
function parse(text: string): ReplyValue[] {
  const reader = new ReplyReader();
  reader.push(Buffer.from(`${text}|`.replaceAll("|", "\r\n")));
  const replies: ReplyValue[] = [];
  for (let reply = reader.next(); reply !== null; reply = reader.next()) replies.push(reply);
  return replies;
}

/** Compares one unit. Returns what the reference got, and whether the replies differ. */
async function run(lines: string, actual: string, expected: string): Promise<[string, boolean]> {
  let sent = "";
  const send = async (commands: readonly (readonly string[])[]): Promise<ReplyValue[]> => {
    sent = commands.map((words) => words.join(" ")).join("; ");
    return parse(expected);
  };
  const units = exchangesOf([lines.split("; ").map(call)], parse(actual));
  const finding = await compare(units, { send, close() {} }, "kvorum");
  return [sent, finding !== null];
}

describe("the comparison with the reference", () => {
  test("reports a different value or RESP type", async () => {
    expect(await run("INCR k", ":1", ":1")).toEqual(["INCR k", false]);
    expect(await run("INCR k", ":2", ":1")).toEqual(["INCR k", true]);
    expect(await run("GET k", "+1", "$1|1")).toEqual(["GET k", true]);
  });

  test("skips a command that was not applied, and so notices if it was", async () => {
    expect(await run("INCR k; GET k", "-TRYAGAIN later|$-1", "$-1")).toEqual(["GET k", false]);
    expect(await run("INCR k; GET k", "-TRYAGAIN later|$1|1", "$-1")).toEqual(["GET k", true]);
  });

  test("discards a transaction whose EXEC was rejected", async () => {
    const result = await run(
      "MULTI; INCR k; EXEC",
      "+OK|+QUEUED|-CLUSTERDOWN no",
      "+OK|+QUEUED|+OK",
    );
    expect(result).toEqual(["MULTI; INCR k; DISCARD", false]);
  });

  test.each([
    { mayBeFull: true, mode: "pcall", position: 2, last: "DISCARD" },
    { mayBeFull: false, mode: "pcall", position: 2, last: "EXEC" },
    { mayBeFull: true, mode: "call", position: 2, last: "EXEC" },
    { mayBeFull: true, mode: "pcall", position: 1, last: "EXEC" },
  ])("discards a rollback only if it may hide a caught OOM: %j", async (row) => {
    const inner = [call(`EVALSHA sha 0 ${row.mode}`), call("RENAME a b")];
    const unit = [call("MULTI ATOMIC"), ...inner, { ...call("EXEC"), inner }];
    const error = `-ERR no such key (at command ${row.position} of the transaction, RENAME)`;
    const units = exchangesOf([unit], parse(`+OK|+QUEUED|+QUEUED|${error}`));
    let last = "";
    const send = async (commands: readonly (readonly string[])[]): Promise<ReplyValue[]> => {
      last = commands.at(-1)![0]!;
      return parse("+OK|+QUEUED|+QUEUED|+OK");
    };
    const finding = await compare(units, { send, close() {} }, "kvorum", row.mayBeFull);
    expect([last, finding === null]).toEqual([row.last, row.last === "DISCARD"]);
  });

  test("sends no token, read mode or reply mode to the reference", async () => {
    const lines = "KV.CONSISTENCY quorum; CLIENT REPLY SKIP; INCR k; KV.ONCE t INCR k";
    expect(await run(lines, "+OK|:2", ":1|:2")).toEqual(["INCR k; INCR k", false]);
  });

  test("allows an abort without a change only if a watched key is missing", async () => {
    const lines = "WATCH k; EXISTS k; MULTI; INCR k; EXEC";
    const sent = "WATCH k; EXISTS k; MULTI; EXEC";
    expect(await run(lines, "+OK|:0|+OK|+QUEUED|*-1", "+OK|:0|+OK|*0")).toEqual([sent, false]);
    expect(await run(lines, "+OK|:1|+OK|+QUEUED|*-1", "+OK|:1|+OK|*0")).toEqual([sent, true]);
    expect(await run(lines, "+OK|:1|+OK|+QUEUED|*-1", "+OK|:1|+OK|*-1")).toEqual([sent, false]);
  });

  test("requires an abort after a rejected WATCH", async () => {
    const lines = "WATCH k; EXISTS k; MULTI; INCR k; EXEC";
    const sent = "EXISTS k; MULTI; GET; INCR k; EXEC";
    const [start, reference] = ["-CLUSTERDOWN no|:1|+OK|+QUEUED", ":1|+OK|-ERR|+QUEUED|-EXECABORT"];
    expect(await run(lines, `${start}|-EXECABORT`, reference)).toEqual([sent, false]);
    expect(await run(lines, `${start}|*1|:1`, reference)).toEqual([sent, true]);
  });

  test("treats UNCERTAIN and missing replies as unknown outcomes", () => {
    const unit = ["INCR a", "INCR b", "INCR c", "INCR d"].map(call);
    const [exchanges] = exchangesOf([unit], parse(":1|-OOM full|-UNCERTAIN lost"));
    expect(exchanges!.map(isUnknown)).toEqual([false, false, true, true]);
  });
});

test.each<[string, string, string, Dialect, boolean]>([
  ["TTL k", ":86400", ":86390", "kvorum", true],
  ["TTL k", ":86400", ":172800", "kvorum", false],
  ["TTL k", ":-1", ":-2", "kvorum", false],
  ["EXPIRETIME k", ":4000000001", ":4000000002", "kvorum", false],
  ["SRANDMEMBER k 1", "*1|$1|a", "*1|$1|b", "kvorum", true],
  ["SRANDMEMBER k 1", "*1|$1|a", "*0", "kvorum", false],
  ["HKEYS k", "*2|$1|a|$1|b", "*2|$1|b|$1|a", "kvorum", false],
  ["HKEYS k", "*2|$1|a|$1|b", "*2|$1|b|$1|a", "redis", true],
  ["HGETALL k", "*2|$1|a|$1|b", "*2|$1|b|$1|a", "redis", false],
  ["GET k", "-ERR one", "-ERR other", "kvorum", false],
  ["GET k", "-ERR one", "-ERR other", "redis", true],
])(
  "%s with the replies %s and %s in the dialect %s matches: %s",
  (line, one, other, dialect, matches) => {
    const [left, right] = [one, other].map((text) =>
      comparable(call(line), parse(text)[0]!, dialect),
    );
    expect(left === right).toBe(matches);
  },
);
