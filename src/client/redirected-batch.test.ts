// Tests which commands of a batch are sent again after MOVED.
import { expect, test } from "vitest";
import { errorFrom, type ReplyOrError } from "../resp/values.ts";
import { RedirectedBatch } from "./redirected-batch.ts";

const MOVED = errorFrom("MOVED 15495 127.0.0.1:7001");
const ABORTED = errorFrom("EXECABORT Transaction discarded because of previous errors.");

test.each<[string, string[], ReplyOrError[], number[]]>([
  ["does not resend a write to another key", ["SET a 1", "SADD b a"], [MOVED, 1], [0]],
  ["does not resend an earlier read", ["GET a", "SET a 1"], [null, MOVED], [1]],
  [
    "resends a later read of the same key",
    ["SET a 1", "MGET b a", "PING"],
    [MOVED, [], "PONG"],
    [0, 1],
  ],
  ["resends a later read of all keys", ["SET a 1", "DBSIZE"], [MOVED, 0], [0, 1]],
  [
    "resends a later read that is a subcommand",
    ["XADD a * f v", "XINFO GROUPS a"],
    [MOVED, []],
    [0, 1],
  ],
  [
    "does not resend a write that a later write has overtaken",
    ["SET a 1", "MSET b 2 a 2"],
    [MOVED, "OK"],
    [],
  ],
  [
    "does not resend a read of all keys that would see a later write",
    ["SET a 1", "DBSIZE", "SET b 1"],
    [MOVED, 0, "OK"],
    [],
  ],
  [
    "does not resend a read whose other key has been written since",
    ["SET a 1", "MGET b a", "SET b 1"],
    [MOVED, [], "OK"],
    [],
  ],
  ["treats a swap as overtaking every write", ["SET a 1", "SWAPDB 0 1"], [MOVED, "OK"], []],
  ["treats a script as an overtaking write", ["SET a 1", "EVAL x 2 b a"], [MOVED, null], []],
  ["treats a flush as overtaking every write", ["SET a 1", "FLUSHDB"], [MOVED, "OK"], []],
  ["resends a whole transaction", ["MULTI", "INCR a", "EXEC"], ["OK", MOVED, ABORTED], [0, 1, 2]],
])("%s", (_title, lines, replies, again) => {
  const commands = lines.map((line) => line.split(" "));
  const batch = new RedirectedBatch(commands);
  batch.recordReplies(replies);
  expect(batch.pending).toEqual(again.map((at) => commands[at]));
  expect(batch.replies).toEqual(replies);
});

test("a later failure affects only the redirected commands", () => {
  const batch = new RedirectedBatch(["a", "b", "c"].map((key) => ["INCR", key]));
  batch.recordReplies([MOVED, 1, MOVED]);
  expect([batch.hasBegun, batch.address]).toEqual([true, { host: "127.0.0.1", port: 7001 }]);
  batch.recordReplies([2, MOVED]);
  const failure = errorFrom("UNCERTAIN the connection broke");
  batch.fail(failure);
  expect(batch.replies).toEqual([2, 1, failure]);
});
