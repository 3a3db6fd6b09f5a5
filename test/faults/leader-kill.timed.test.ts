// Repeatedly kills the leader with `kill -9` under load. No acknowledged write may be lost, no read
// may be stale, each INCR must count once, and the other nodes must resume service quickly.
import { randomInt } from "node:crypto";
import { performance } from "node:perf_hooks";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { timeLimit } from "../support/time-limit.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Workload } from "./workload.ts";
import { expectSameData } from "../support/same-data.ts";
import { counts } from "../support/scale.ts";

const ROUNDS = counts.leaderKills;
/** The maximum random delay before each kill, so that it hits a different phase every time. */
const KILL_DELAY_MS_MAX = 300;
/** The limit on the time from the kill to the next acknowledged write, on a busy host. */
const RECOVERY_MS_MAX = 4_000;
const ROUND_MS_MAX = 30_000;

describe("a cluster whose leaders are killed", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab, { formation: "join" });
  });

  afterAll(async () => {
    await lab.close();
  });

  test(`loses nothing in ${ROUNDS} kills`, { timeout: ROUNDS * ROUND_MS_MAX }, async () => {
    const { ports } = cluster;
    const load = new Workload({ ports, writers: 3, readers: 3, appenders: 3, counters: 3 });
    const backMs: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      await load.progress(100);
      await pause(randomInt(KILL_DELAY_MS_MAX));
      const leader = await cluster.leaseholder();
      const killedMs = performance.now();
      await cluster.kill(leader);
      // This write is sent after the old leader died, so a new leader has accepted it.
      const servedMs = await load.nextAck();
      backMs.push(servedMs - killedMs);
      await cluster.restart(leader);
      await cluster.untilHealthy();
    }
    const report = await load.stop(cluster.ports[0]!);
    await expectSameData(cluster);
    process.stdout.write(`back after ms: ${backMs.map(Math.round).join(" ")}\n`);
    expect(report.violations).toEqual([]);
    expect(report.timedOut, "commands that hung").toBe(0);
    expect(Math.max(...backMs), "ms until the next acknowledged write").toBeLessThan(
      timeLimit(RECOVERY_MS_MAX),
    );
    expect(report.acknowledged).toBeGreaterThan(ROUNDS * 100);
    expect(report.reads).toBeGreaterThan(ROUNDS * 100);
  });
});
