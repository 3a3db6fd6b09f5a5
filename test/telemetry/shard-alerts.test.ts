// Checks that the files in deploy/prometheus are valid, and that real nodes report the metrics that
// the shard alerts read. sim/cluster/shard-alerts.sim.test.ts checks when these alerts fire.
import { afterAll, describe, expect, test } from "vitest";
import { ProcessCluster } from "../support/process-cluster.ts";
import { type ListedShard, shardsIn } from "../support/sharded-mode.ts";
import { Lab } from "../support/lab.ts";
import { isInstalled } from "../support/redis-server.ts";
import { runShardCli, runCli } from "../support/shards.ts";
import { CONFIG, promtool, RULES } from "./alert-rules.ts";

const lab = new Lab();
afterAll(() => lab.close());

describe.skipIf(!isInstalled("promtool"))("shard alerts", () => {
  test("the rules and the configuration are valid", async () => {
    expect(await promtool("check", "rules", RULES)).toMatch(/SUCCESS: \d+ rules found/);
    expect(await promtool("check", "config", "--syntax-only", CONFIG)).toContain("SUCCESS");
  });
});

test("real nodes report their CPU time, and a shard whose only replica is lost", async () => {
  const cluster = await ProcessCluster.start(lab, { http: true });
  const { port } = cluster.nodes[0]!;
  // The balancer derives how busy a node is from this measurement.
  expect(await cluster.send(0, "INFO", "stats")).toMatch(/eventloop_duration_sum:[1-9]/);
  await runShardCli(port, "reshard 3 --replication-factor 1 --yes");
  const ids = await Promise.all(cluster.nodes.map((_, place) => cluster.field(place, "node_id")));
  const connection = await cluster.connect(0);
  const list = async (): Promise<ListedShard[]> =>
    shardsIn(await connection.call("KV.SHARD", "LIST"));
  const isPlaced = ({ id, voters, leader }: ListedShard): boolean =>
    id === 1 || (voters.length === 1 && voters[0] === leader);
  await expect.poll(async () => (await list()).every(isPlaced)).toBe(true);
  const shards = await list();
  connection.close();
  const lost = shards.find(({ id, leader }) => id !== 1 && `${leader}` !== ids[0])!;
  const place = ids.indexOf(`${lost.leader}`);
  await cluster.kill(place);
  const metrics = async (): Promise<string> => {
    const answers = await Promise.all(
      [0, 3 - place].map((at) => fetch(`${cluster.url(at)}/metrics`)),
    );
    return (await Promise.all(answers.map((answer) => answer.text()))).join("");
  };
  await expect.poll(metrics).toMatch(/^kvorum_shards_without_leader 1$/m);
  const failure = (): Promise<unknown> => runCli(port, "status").catch((error: unknown) => error);
  await expect.poll(failure).toMatchObject({
    stdout: expect.stringContaining(`no leader for shard ${lost.id}:`),
  });
});
