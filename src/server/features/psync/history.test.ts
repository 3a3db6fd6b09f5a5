// Tests that a replication history regenerates the same bytes from any offset, and ends at a
// command that the replica might not support.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../../base/limits/limits.ts";
import type { FeedEvent } from "../../../cluster/changefeed/feed-types.ts";
import { ReplicationTranslator } from "./replication-translator.ts";
import { FullSyncBackoff } from "./full-sync.ts";
import { ReplicationHistory, type HistoryWriter } from "./history.ts";

afterEach(() => changeLimits({}));

function eventOf(line: string, place = 0): FeedEvent {
  const [database, ...words] = line.replace("+", "").split(" ");
  const command = words.map((word) => Buffer.from(word));
  const [id, key, more] = [String(place + 1), command[1]!, line.endsWith("+")];
  return { id, event: "", database: Number(database), key, command, version: "", more };
}

const EVENTS = ["0 SET a 1", "0 DEL a+", "3 DEL b+", "3 DEL c", "3 SET d 2", "0 DEL e"].map(
  eventOf,
);
const historyOf = (dialect = new ReplicationTranslator("redis7", false)): ReplicationHistory =>
  new ReplicationHistory("id", dialect, "0", 0);

/** Adds the remaining events, inserts a PING wherever allowed, and returns the output. */
function finish(writer: HistoryWriter): string {
  let text = "";
  for (const event of EVENTS.slice(Number(writer.id))) {
    writer.add(event);
    if (writer.isAtEnd && event.id !== "6") writer.insert(["PING"]);
    text += Buffer.from(writer.take()).toString();
  }
  return text;
}

test("resuming at any offset produces the original bytes", () => {
  const history = historyOf();
  const all = finish(history.writerAt(0)!);
  expect(all.replaceAll(/[*$]\d+\r\n/g, "").replaceAll("\r\n", " ")).toBe(
    "SELECT 0 SET a 1 PING MULTI DEL a SELECT 3 DEL b DEL c EXEC PING SET d 2 PING SELECT 0 DEL e ",
  );
  for (let offset = 0; offset <= all.length; offset++) {
    expect(finish(history.writerAt(offset)!)).toBe(all.slice(offset));
  }
  expect([history.writerAt(-2), history.writerAt(all.length + 1)]).toEqual([null, null]);
});

test("an undetected broken connection does not corrupt the history for the next one", () => {
  const history = historyOf();
  const [old, next] = [history.writerAt(0)!, history.writerAt(0)!];
  old.insert(["PING"]);
  for (const writer of [old, next]) writer.add(EVENTS[0]!);
  old.insert(["PING"]);
  expect(Buffer.from(next.take()).toString()).toBe(Buffer.from(old.take()).toString());
  expect(next.isAtEnd).toBe(true);
});

test("old checkpoints are dropped, and their offsets cannot be resumed", () => {
  changeLimits({ redisReplicaOffsetsMax: 2 });
  const history = historyOf();
  const all = finish(history.writerAt(0)!);
  const offset = all.indexOf("EXEC\r\n") + 6;
  expect(history.writerAt(offset - 1)).toBeNull();
  expect(finish(history.writerAt(offset)!)).toBe(all.slice(offset));
});

test("recent commands are sent only to replicas known to support them", () => {
  const tell = (line: string, dialect: ReplicationTranslator): string => {
    const writer = historyOf(dialect).writerAt(0)!;
    writer.add(eventOf(line));
    return Buffer.from(writer.take()).toString();
  };
  const [expiry, removal] = ["0 HPEXPIREAT h 1 FIELDS 1 f", "0 XDELEX s ACKED IDS 1 1-1"];
  expect(() => tell(expiry, new ReplicationTranslator("redis7", false))).toThrow(
    "requires Redis 7.4",
  );
  expect(tell(expiry, new ReplicationTranslator("any", false))).toContain("HPEXPIREAT");
  expect(() => tell(removal, new ReplicationTranslator("any", false))).toThrow(
    "may not support XDELEX",
  );
  expect(tell(removal, new ReplicationTranslator("valkey9", true))).toContain("XDELEX");
});

test("repeated full resyncs back off exponentially, separately for each replica", () => {
  const pauses = new FullSyncBackoff();
  const seconds = Array.from({ length: 9 }, () => pauses.next("one", 0) / 1000);
  expect(seconds).toEqual([0, 0, 1, 2, 4, 8, 16, 30, 30]);
  expect([pauses.next("other", 0), pauses.next("one", 600_000)]).toEqual([0, 0]);
});
