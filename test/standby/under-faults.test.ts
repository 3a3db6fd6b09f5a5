// Tests a standby cluster of real nodes that replicates from a sharded primary, during
// transactions, node kills and slot migrations.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, expect, test } from "vitest";
import { connect, DbError } from "../../src/index.ts";
import { allTypes, contentsOf, runCommands, runOk } from "../backup/helpers.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { reshard } from "../support/shards.ts";

const lab = new Lab();
const WRITERS = [0, 1, 2];
/** Two keys (slots 3300 and 7365) in one shard of the primary, but in two shards of the standby. */
const pairOf = (writer: number): string[] => [`{b}${writer}`, `{c}${writer}`];

afterAll(() => lab.close());

/** The library does not retry a batch whose node was killed, because it may contain writes. */
function unlessUncertain(error: unknown): null {
  if (error instanceof DbError && error.code === "UNCERTAIN") return null;
  throw error;
}

async function startBoth() {
  const flags = ["--changefeed-retention", "1gb"];
  const [primary, standby] = await Promise.all([
    KvorumServer.start(lab, { flags, shards: 2, nodes: 1 }),
    ProcessCluster.start(lab),
  ]);
  const ports = standby.nodes.map(({ port }) => port);
  await reshard(ports[0]!, 3);
  await primary.with(async (client) => {
    await runCommands(client, "KV.SHARD MOVE 1 3300 7365");
    await runCommands(client, ...Array.from({ length: 100 }, (_, at) => allTypes(`${at}:`)).flat());
    await runCommands(client, "SELECT 3", ...allTypes(""));
  });
  await standby.send(0, "KV.SHARD", "MOVE", "2", "3300");
  await standby.send(0, "KV.SHARD", "MOVE", "3", "7365");
  return { primary, standby, ports };
}

test("each change is applied once, and no reader sees part of a transaction", async () => {
  const { primary, standby, ports } = await startBoth();
  const url = `kvorum://127.0.0.1:${primary.port}`;
  await using db = await connect(url);
  const work = { isWanted: true, rounds: 0, reads: 0 };
  const writers = WRITERS.map(async (writer) => {
    for (; work.isWanted; work.rounds++) {
      const pushes = pairOf(writer).map((key) => ["RPUSH", key, `${work.rounds}`]);
      await Promise.allSettled([
        db.batch(pushes, { atomic: true }),
        db.incr(`count:${work.rounds % 50}`),
        db.batch([["APPEND", `text:${work.rounds % 50}`, "x"]]),
      ]);
      await pause(5);
    }
  });
  expect(await runOk(lab, "cluster", "follow", url, "-p", ports[1]!)).toMatch(
    new RegExp(
      `^127.0.0.1:${ports[1]} is a standby of 127.0.0.1:${primary.port}: [\\d.]+ s behind`,
      // Progress lines come first if the initial copy takes a while.
      "m",
    ),
  );
  await using copy = await connect(`kvorum://${ports.map((port) => `127.0.0.1:${port}`).join()}`);
  const torn: unknown[] = [];
  const reader = (async () => {
    for (; work.isWanted; work.reads++) {
      const counts = pairOf(work.reads % WRITERS.length).map((key) => ["LLEN", key]);
      const lengths = await copy.batch(counts, { atomic: true }).catch(unlessUncertain);
      if (lengths !== null && lengths[0] !== lengths[1]) torn.push(lengths);
      await pause(10);
    }
  })();
  const expectProgress = async (): Promise<void> => {
    const wanted = await db.list("{b}0").size();
    await expect.poll(() => copy.list("{b}0").size(), { timeout: 60_000 }).toBeGreaterThan(wanted);
  };

  await expectProgress();
  const leader = Number(await standby.field(0, "leader_id")) || 1;
  const ids = await Promise.all([0, 1, 2].map((place) => standby.field(place, "node_id")));
  const killed = ids.indexOf(`${leader}`);
  await standby.send(0, "KV.SHARD", "MOVE", "1", "6000-12000");
  await standby.kill(killed);
  await expectProgress();
  await primary.kill();
  await Promise.all([primary.restart(), standby.restart(killed)]);
  await expectProgress();
  work.isWanted = false;
  await Promise.all([...writers, reader]);
  await db.set("last", "1");
  await expect.poll(() => copy.get("last"), { timeout: 60_000 }).toBe("1");

  expect(await runOk(lab, "cluster", "promote", "--yes", "-p", ports[killed]!)).toContain(
    "every write made there before this command",
  );
  const there = await standby.connect(killed);
  const contents = await primary.with((client) => contentsOf(client, [0, 3]));
  expect(await contentsOf(there, [0, 3])).toEqual(contents);
  await runCommands(there, "INCR count:0");
  there.close();
  expect(torn).toEqual([]);
  expect(work.reads).toBeGreaterThan(3);
});
