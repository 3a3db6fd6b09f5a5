// The capacity flag and the replication factor commands, with real processes.
// sim/cluster/capacity-rebalancing.sim.test.ts checks how the balancer distributes data by
// capacity.
import { afterAll, expect, test } from "vitest";
import type { StatusReport } from "../../src/server/report/types.ts";
import { shardsIn, defaultShards } from "../support/sharded-mode.ts";
import { Lab } from "../support/lab.ts";
import { runShardCli, runCli } from "../support/shards.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

const MIB = 1024 * 1024;

const lab = new Lab();
afterAll(() => lab.close());

test.skipIf(defaultShards > 1)(
  "nodes report their capacity, and an operator changes the replication factor",
  async () => {
    const flagsOf = (at: number): string[] => ["--capacity", at === 4 ? "4mb" : "8mb"];
    const cluster = await ProcessCluster.start(lab, { nodes: 5, flags: flagsOf });
    const { port } = cluster.nodes[0]!;
    const connection = await cluster.connect(0);
    const capacities = async (): Promise<number[]> => {
      const { text } = await connection.call("INFO", "REPORT");
      const status = JSON.parse(text.slice(text.indexOf("{"))) as StatusReport;
      const sizes = status.sharing?.capacities.map(({ bytes }) => bytes / MIB) ?? [];
      return sizes.toSorted((left, right) => left - right);
    };
    await expect.poll(capacities).toEqual([4, 8, 8, 8, 8]);
    expect(await cluster.send(3, "CONFIG", "GET", "replication-factor")).toContain('"3"');
    await runShardCli(port, "reshard 4 --replication-factor 3 --yes");
    await expect.poll(() => runCli(port, "status")).toContain("replication factor 3 on 5 hosts");

    expect(await runCli(port, "cluster replication-factor all --dry-run")).toContain(
      "every host stores all data",
    );
    expect(await cluster.send(0, "CONFIG", "GET", "replication-factor")).toContain('"3"');
    await runCli(port, "cluster replication-factor all --yes");
    const isEverywhere = async (): Promise<boolean> => {
      const shards = shardsIn(await connection.call("KV.SHARD", "LIST"));
      return shards.every(({ isThere, voters }) => isThere && voters.length === 5);
    };
    await expect.poll(isEverywhere).toBe(true);
    expect(await cluster.send(0, "CONFIG", "GET", "replication-factor")).toContain('"all"');
    connection.close();
  },
);
