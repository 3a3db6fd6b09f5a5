// Tests that a cross-shard transaction reads the versions that its own writes get.
import { expect, test } from "vitest";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { plain } from "./testing/cluster-fixture.ts";

const KEYS = ["a", "b", "c"];
const COMMANDS = ["INCR", "KV.RECORD"].flatMap((name) => KEYS.map((key) => [name, key]));
type Rows = string[][];

test.each([1, 3])("with %i shards, the change feed and later reads agree", async (shards) => {
  const site = await ChangeFeedFixture.withRetention(3, shards);
  const run = async (): Promise<Rows> => {
    const replies = await site.client().callAll([["MULTI"], ...COMMANDS, ["EXEC"]]);
    return (plain(replies.at(-1)!) as Rows).slice(KEYS.length);
  };
  const changes = (await site.send("KV.CHANGES")) as Rows;
  const seen = await site.run(Promise.all([run(), run(), run(), run()]));
  seen.sort((left, right) => Number(left[0]![3]) - Number(right[0]![3]));
  await site.poll("all changes have arrived", async () => {
    changes.push(...((await site.send("KV.CHANGES", "FROM", changes.at(-1)![0]!)) as Rows));
    return changes.filter((row) => KEYS.includes(row[3]!)).length === 12;
  });
  for (const [at, key] of KEYS.entries()) {
    const versions = seen.map((records) => records[at]![2]);
    expect(await site.send("KV.RECORD", key)).toEqual(seen.at(-1)![at]);
    expect(changes.filter((row) => row[3] === key).map((row) => row[5])).toEqual(versions);
    expect(new Set(versions).size).toBe(4);
  }
});
