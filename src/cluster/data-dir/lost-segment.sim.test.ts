// Tests that a node does not run on a write-ahead log whose newest segment file was deleted.
import { expect, test } from "vitest";
import { SimCluster } from "../testing/sim-cluster.ts";
import { checkDirectory } from "./check-directory.ts";
import { recoverShards } from "./convert-directory.ts";

const LOST = { code: "WAL_CORRUPT" };

test.each([
  { nodes: 1, end: "crash" },
  { nodes: 1, end: "clean stop" },
  { nodes: 3, end: "crash" },
])("a node of $nodes refuses to start without it after a $end", async ({ nodes, end }) => {
  const cluster = new SimCluster(5);
  const { world } = cluster;
  await cluster.form(nodes, nodes);
  const { node } = cluster.machine(1);
  for (let at = 0; node!.node.wal.activeSegment < 2; at++) {
    expect(await cluster.run(1, "set", `key:${at}`, "v".repeat(20_000))).toBe("+OK\r\n");
  }
  expect(await cluster.run(1, "set", "last", "value")).toBe("+OK\r\n");
  if (end === "crash") await world.advance(50);
  else await world.settle(node!.close());
  cluster.kill(1);
  const host = world.host("n1");
  const path = "/data/log/wal-00000002.log";
  const bytes = host.storage.contents(path);
  host.storage.names.remove(path);

  const process = host.start();
  const report = await world.settle(checkDirectory(process.disk, process.scheduler, "/data"));
  expect(report.findings).toMatchObject([LOST]);
  // A conversion and a repair begin with this.
  await expect(world.settle(recoverShards(process, "/data"))).rejects.toMatchObject(LOST);
  host.kill();
  const machine = cluster.boot(1);
  await cluster.until("the start ends", () => machine.failure !== null || machine.node !== null);
  expect(machine.failure).toMatchObject(LOST);

  cluster.kill(1);
  host.storage.putFile(path, bytes);
  cluster.boot(1);
  await cluster.until("it runs", () => machine.node !== null && cluster.leader() !== 0);
  await world.advance(2_000);
  expect(await cluster.run(1, "get", "last")).toContain("value");
});
