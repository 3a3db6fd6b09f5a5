// Tests how the clients of workloads classify error replies.
import { expect, onTestFinished, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import { outcomeOf } from "./client.ts";
import { unexpectedErrorsIn } from "./error-replies.ts";

const NOT_STORED = "ERR it has run; its reply was too long to be kept for repetitions";

function error(text: string): ReplyValue {
  return { kind: "error", text };
}

test.each([
  ["UNCERTAIN the leader failed", "unknown"],
  [NOT_STORED, "applied"],
  ["TRYAGAIN the slot is locked", "failed"],
])("the outcome of %j is %s", (text, outcome) => {
  expect(outcomeOf(error(text))).toBe(outcome);
});

test.each([
  "CLUSTERDOWN no leader",
  "EXECABORT Transaction discarded because of previous errors.",
  "EXECABORT Transaction discarded because of: OOM command not allowed",
  "ERR no such key",
])("accepts %j", (text) => {
  expect(unexpectedErrorsIn(error(text), [/^ERR no such key$/])).toEqual([]);
});

test("accepts the error for a reply that was not stored only with a token", () => {
  expect(unexpectedErrorsIn(error(NOT_STORED), [], true)).toEqual([]);
  expect(unexpectedErrorsIn(error(NOT_STORED), [/^/])).toEqual([NOT_STORED]);
});

test.each([
  "ERR Function not found",
  "WRONGTYPE Operation against a key holding the wrong kind of value",
  "MOVED 1 n1:7000",
  "EXECABORT Transaction discarded because of: ERR syntax error",
])("reports %j, also inside the reply to EXEC", (text) => {
  const exec: ReplyValue = { kind: "array", items: [{ kind: "simple", text: "OK" }, error(text)] };
  expect(unexpectedErrorsIn(error(text), [/^ERR no such key$/])).toEqual([text]);
  expect(unexpectedErrorsIn(exec, [/^ERR no such key$/])).toEqual([text]);
});

test.each([
  [{}, 1],
  [{ pendingReplyBytesMax: 65_536 }, 1],
  [{ replyChunkBytes: 1_024 }, 1],
  [{ pendingReplyBytesMax: 65_536, replyChunkBytes: 1_024 }, 0],
])("with the limits %j, a full reply queue causes %i findings", (lowered, count) => {
  changeLimits(lowered);
  onTestFinished(() => changeLimits({}));
  const reply = error("ERR too many large replies are queued on the leader for this node");
  expect(unexpectedErrorsIn(reply, [])).toHaveLength(count);
});
