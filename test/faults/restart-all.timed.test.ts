// Kills all nodes at the same time with `kill -9` under load, and restarts them. The cluster must
// recover from its disks alone, because no running node has the data.
import { randomInt } from "node:crypto";
import { performance } from "node:perf_hooks";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { timeLimit } from "../support/time-limit.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Workload } from "./workload.ts";
import { expectSameData } from "../support/same-data.ts";

const ROUNDS = 3;
const KILL_DELAY_MS_MAX = 200;
/** The limit from process start to an elected leader: startup plus an election of 0.5 to 1 s. */
const LEADER_MS_MAX = 6_000;

describe("a cluster whose nodes are all killed", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab, { formation: "join" });
  });

  afterAll(async () => {
    await lab.close();
  });

  test("has every acknowledged write after the restart", async () => {
    const { ports } = cluster;
    const load = new Workload({ ports, writers: 3, readers: 3, appenders: 3, counters: 3 });
    const indexes = cluster.others();
    const leaderMs: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      await load.progress(200);
      // Later rounds start a snapshot first, so that the kill can hit during or just after it.
      if (round > 0) await cluster.nodes[round]!.with((connection) => connection.send("BGSAVE"));
      await pause(randomInt(KILL_DELAY_MS_MAX));
      await Promise.all(indexes.map((index) => cluster.kill(index)));
      const startedMs = performance.now();
      const starts = indexes.map((index) => cluster.restart(index));
      await cluster.leaseholder();
      leaderMs.push(performance.now() - startedMs);
      await Promise.all(starts);
      await load.nextAck();
    }
    await cluster.untilHealthy();
    const report = await load.stop(cluster.ports[0]!);
    await expectSameData(cluster);
    expect(report.violations).toEqual([]);
    expect(report.timedOut, "commands that hung").toBe(0);
    expect(Math.max(...leaderMs), "ms until a leader").toBeLessThan(timeLimit(LEADER_MS_MAX));
  });
});
