// Tests that the RDB file of a full resync is written without loading a large collection.
import { expect, onTestFinished, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { PinnedCut } from "../../src/cluster/backup/pinned-cut.ts";
import { FOOTER_BYTES } from "../../src/commands/rdb/rdb-format.ts";
import { RdbWriter } from "../../src/commands/rdb/rdb-writer.ts";
import { sleep } from "../../src/platform/clock.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";

const KEYS = ["list", "set", "zset", "hash", "stream"];
const NAMES = Array.from({ length: 400 }, (_, at) => `${at}`.padEnd(3_000, "x"));

test.each(["all", "none"] as const)("values are written in steps (on disk: %s)", async (onDisk) => {
  changeLimits({ changeValueBytesMax: 100_000, pagedValueBytesMin: 50_000 });
  onTestFinished(() => changeLimits({}));
  const site = await ChangeFeedFixture.withRetention(1, 1, "no", 1, { onDisk });
  const [client, { node }] = [site.client(), site.fleet.leader!.server!.cluster];
  const writes = NAMES.flatMap((name, at) => [
    ["RPUSH", "list", name],
    ["SADD", "set", name],
    ["ZADD", "zset", `${at}`, name],
    ["HSET", "hash", `${at}`, name],
    ["XADD", "stream", "*", "field", name],
    ["SET", `small:${at}`, "1"],
  ]);
  writes.push(
    ["HEXPIRE", "hash", "9000", "FIELDS", "1", "7"],
    ["ZEXPIRE", "zset", "9000", "MEMBERS", "1", NAMES[7]!],
    ["XGROUP", "CREATE", "stream", "group", "0"],
    ["XREADGROUP", "GROUP", "group", "ann", "COUNT", "5", "STREAMS", "stream", ">"],
  );
  await site.world.settle(client.callAll(writes));
  const dumps = await site.world.settle(client.callAll(KEYS.map((key) => ["DUMP", key])));
  await site.advance(3_000);
  const cut = await site.world.settle(PinnedCut.create(node));
  await site.send("DEL", "list", "hash");
  await site.send("ZPOPMIN", "zset", "10");
  const [pieces, sizes]: [Buffer[], number[]] = [[], []];
  const file = new RdbWriter("any", (bytes) => pieces.push(Buffer.from(bytes)));
  const walk = cut.walk(
    function* (context, database, ref) {
      sizes.push(context.keyspace.stats().liveBytes);
      yield* file.addInSteps(context, database, ref);
      sizes.push(context.keyspace.stats().liveBytes);
    },
    () => sleep(node.environment.scheduler, 20),
  );
  await site.world.settle(walk, 60_000);
  cut.release();
  file.end();
  const found = dumps.map(
    (dump) =>
      dump.kind === "bulk" && Buffer.concat(pieces).includes(dump.bytes.subarray(1, -FOOTER_BYTES)),
  );
  expect([file.keys, ...found]).toEqual([405, true, true, true, true, true]);
  // The memory engine copies one value at a time, and a sorted set has each member twice.
  expect(Math.max(...sizes) - Math.min(...sizes)).toBeLessThan(onDisk === "all" ? 2e5 : 3.5e6);
});
