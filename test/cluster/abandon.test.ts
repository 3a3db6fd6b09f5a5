// `kvorum shard abandon` with real processes. The simulator covers the protocol under faults.
import { rmSync } from "node:fs";
import { afterAll, expect, test } from "vitest";
import { resultOf, run, runOk } from "../backup/helpers.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

const lab = new Lab();
afterAll(() => lab.close());

test("the slots of a lost shard come back empty, and the lost node can be removed", async () => {
  const cluster = await ProcessCluster.start(lab, {
    fsync: "no",
    flags: ["--balance", "off"],
    http: true,
  });
  const first = cluster.nodes[0]!;
  await runOk(lab, "shard", "reshard", 3, "--replication-factor", 1, "--yes", "-p", first.port);
  const keys = Array.from({ length: 30 }, (_, at) => `key:${at}`);
  await cluster.send(0, "MSET", ...keys.flatMap((key) => [key, "1"]));
  const { shards } = (await resultOf(lab, "shard", "list", "-p", first.port)) as {
    shards: { leader: number; keys: number }[];
  };
  const lostId = shards[1]!.leader;
  const ids = await Promise.all([0, 1, 2].map((place) => cluster.field(place, "node_id")));
  const lost = cluster.nodes[ids.indexOf(`${lostId}`)]!;
  const place = cluster.nodes.findIndex((node) => node !== lost);
  const at = ["-p", cluster.nodes[place]!.port];
  await lost.program.kill();
  rmSync(lost.data, { recursive: true });
  await expect.poll(async () => (await run(lab, "status", ...at)).output).toContain("abandon");

  const unconfirmed = () => run(lab, "shard", "abandon", 2, ...at);
  await expect
    .poll(async () => (await unconfirmed()).output)
    .toMatch(/abandoning shard 2 cannot be undone.*data is lost.*NOT_CONFIRMED/);
  expect(await resultOf(lab, "shard", "abandon", 2, "--yes", ...at)).toMatchObject({
    done: true,
    shards: [{ id: 1 }, { id: 3 }, { id: 4, slotCount: 5461, keys: 0 }],
  });
  const size = await cluster.send(place, "DBSIZE");
  expect(size).toMatch(/^:[12]\d$/);
  expect(await cluster.send(place, "EXISTS", ...keys)).toBe(size);
  expect((await unconfirmed()).output).toContain("shard 2 is already abandoned");
  expect(await resultOf(lab, "node", "remove", lostId, "--yes", ...at)).toMatchObject({
    done: true,
    effect: expect.stringMatching(/is down, so make sure that its service does not restart$/),
  });
});
