// Tests that a standby stores only whole cross-shard transactions, wherever its reader restarts.
import { afterEach, expect, it } from "vitest";
import { changeLimits } from "../../../base/limits/limits.ts";
import type { FeedEvent } from "../../../cluster/changefeed/feed-types.ts";
import { BatchBuilder } from "./batch-builder.ts";
import { describeStoredChange, readBatch } from "./batch.ts";
import { byteArgsOf } from "./primary-link.ts";
import type { StandbyPosition } from "./standby-state.ts";

afterEach(() => changeLimits({}));

/** Parses `TIME event arguments...`. An operation's events are separated by commas. */
function feedOf(...operations: string[]): FeedEvent[] {
  let count = 0;
  return operations.flatMap((operation) => {
    const lines = operation.replace(/^\d+ /, "").split(", ");
    return lines.map((line, at) => {
      const [event = "", ...words] = line.split(" ");
      const key = event === "del" ? Buffer.from(words[0]!) : null;
      const command = words.length === 0 ? null : byteArgsOf(...(key ? ["DEL"] : []), ...words);
      const id = `${Number.parseInt(operation)}-${++count}`;
      return { id, event, database: 0, key, command, version: "1.0", more: at < lines.length - 1 };
    });
  });
}

/** Returns the keys that are stored from each consistent state to the next. */
async function replicate(feed: FeedEvent[], restarts = false, isCaughtUp = false) {
  let position: StandbyPosition = { id: "1-0", copiedKeys: null, isWhole: true, ahead: [] };
  const [steps, crash] = [[""], new Error("crash")];
  const link = {
    readKey: () => expect.unreachable(),
    nowMs: async () => 5_000,
    closeSiblings: () => {},
  };
  const read = async (): Promise<boolean> => {
    const builder = new BatchBuilder(
      position,
      link,
      async ({ buffer }, next) => {
        for (const change of readBatch(buffer.share(), 0))
          steps[steps.length - 1] += describeStoredChange(change).split('"')[1] ?? "!";
        if (next.isWhole) steps.push("");
        position = structuredClone(next);
        if (restarts) throw crash;
      },
      () => expect.unreachable(),
    );
    for (const event of feed.slice(feed.findIndex(({ id }) => id === position.id) + 1))
      if (!(await builder.addEvents([event]))) return false;
    return builder.addEvents([], isCaughtUp);
  };
  const survive = (error: unknown): boolean => {
    if (error !== crash) throw error;
    return false;
  };
  while (!(await read().catch(survive)));
  return steps.slice(0, -1).filter((step) => step !== "");
}

const OVERLAPPING = feedOf(
  "2 part T, del a",
  "2 commit T 2, del b",
  "3 del x",
  "3 commit U 2",
  "4 part U, del e",
  "5 part T, del c, del d",
  "5 commit V 1, del g",
  "6 part U, del f",
  "7 del y",
  "8 part V, del h",
  "9 commit W 2",
  "10 part W, del i",
);

it.each([
  [{}, false],
  [{}, true],
  [{ transactionBytesMax: 10 }, true],
  [{ standbyWaitingBytesMax: 1 }, false],
  [{ standbyWaitingBytesMax: 1_000 }, false],
])("orders overlapping transactions by commit with %o, restarts %s", async (limits, restarts) => {
  changeLimits({ standbyBatchBytes: 1, ...limits });
  expect(await replicate(OVERLAPPING, restarts)).toEqual(["abcd", "x", "ef", "gh", "y"]);
});

it.each([false, true])("ends a snapshot with its open transactions, restarts %s", async (is) => {
  const start = ["2 commit S 1", "3 reset", "3 part R, del a", "4 commit T 2", "5 del b"];
  const feed = feedOf(...start, "6 part T, del c", "7 copied", "8 del e", "9 part T, del d");
  expect(await replicate(feed, is)).toEqual(["!abcd", "e"]);
});

it("continues without a part only when the primary has shown that it is lost", async () => {
  const start = ["2 commit T 1, del a", "4000 del b", "5000 del c"];
  expect(await replicate(feedOf(...start))).toEqual([]);
  expect(await replicate(feedOf(...start, "5001 del d"))).toEqual(["a", "bcd"]);
  expect(await replicate(feedOf(start[0]!), false, true)).toEqual(["a"]);
});
