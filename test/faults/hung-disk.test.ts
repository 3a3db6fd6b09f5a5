// Hangs the disk of a real leader, in a blocking call and in the thread pool.
import { setTimeout as pause } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { setDiskDelay, SLOW_DISK_OPTIONS } from "../support/slow-disks.ts";

/** The watchdog thread starts and learns its peers on a timer, and reports neither. */
const WATCHDOG_START_MS = 3_000;

test.each([0, 15])(
  "a leader whose disk took %i ms and then hangs is replaced and exits",
  async (ms) => {
    const lab = new Lab();
    onTestFinished(() => lab.close());
    const flags = ["--disk-stall-exit-ms", "6000"];
    const cluster = await ProcessCluster.start(lab, {
      http: true,
      flags,
      nodeOptions: SLOW_DISK_OPTIONS,
    });
    await pause(WATCHDOG_START_MS);
    const leader = await cluster.leaseholder();
    const [sick, healthy] = [cluster.nodes[leader]!, cluster.others(leader)[0]!];
    setDiskDelay(sick, ms);
    expect(await cluster.send(healthy, "INCR", "count")).toBe(":1");
    const idle = await sick.connect();
    setDiskDelay(sick, Infinity);
    for (const count of [2, 3, 4])
      expect(await cluster.send(healthy, "INCR", "count")).toBe(`:${count}`);
    await expect.poll(() => sick.program.output).toContain("disk stalled");
    // A blocked event loop does not answer at all.
    const probe = await fetch(`${cluster.url(leader)}/readyz`).then(
      ({ status }) => status,
      () => 0,
    );
    expect(ms === 0 ? [0, 503] : [503]).toContain(probe);
    expect(await sick.program.exited).toEqual({ code: null, signal: "SIGKILL" });
    await expect.poll(() => sick.program.output).toContain("disk stalled for too long");
    await idle.closed();
    setDiskDelay(sick, 0);
    await cluster.restart(leader);
    expect(await cluster.send(leader, "GET", "count")).toBe('"4"');
  },
);

test("the cluster resumes by itself after all disks have hung", async () => {
  const lab = new Lab();
  onTestFinished(() => lab.close());
  const flags = ["--disk-stall-exit-ms", "4000"];
  const cluster = await ProcessCluster.start(lab, { flags, nodeOptions: SLOW_DISK_OPTIONS });
  await pause(WATCHDOG_START_MS);
  const leader = await cluster.leaseholder();
  for (const node of cluster.nodes) setDiskDelay(node, Infinity);
  (await cluster.connect(leader)).write("SET first 1\r\n");
  await pause(7_000);
  // The disks do not return at the same instant, and the last node must still wait for its own.
  for (const node of cluster.nodes) {
    setDiskDelay(node, 0);
    await pause(700);
  }
  const running = cluster.others().filter((index) => cluster.isUp(index));
  // A node in a blocking call exits if both peers respond, because they hang in the thread pool.
  const responding = cluster.nodes.filter(({ program }) => program.output.includes("stall ended"));
  expect(running.length).toBeGreaterThanOrEqual(responding.length === 2 ? 2 : 3);
  await expect.poll(() => cluster.send(running[0]!, "SET", "second", "1")).toBe("+OK");
});

test("a single node with a hung disk closes connections, and serves again afterward", async () => {
  const lab = new Lab();
  onTestFinished(() => lab.close());
  const cluster = await ProcessCluster.start(lab, { nodes: 1, nodeOptions: SLOW_DISK_OPTIONS });
  const node = cluster.nodes[0]!;
  expect(await cluster.send(0, "SET", "kept", "1")).toBe("+OK");
  // The WAL is sealed in the thread pool. The next write is a blocking call if the disk is fast.
  await pause(1_500);
  setDiskDelay(node, Infinity);
  for (const key of ["during the hang", "on a later connection"]) {
    const client = await node.connect();
    client.write(`SET "${key}" 1\r\n`);
    await client.closed(25_000);
  }
  setDiskDelay(node, 0);
  await expect.poll(() => cluster.send(0, "GET", "kept")).toBe('"1"');
  expect(await cluster.send(0, "SET", "later", "1")).toBe("+OK");
  expect(node.program.output).not.toContain("watchdog failed");
});
