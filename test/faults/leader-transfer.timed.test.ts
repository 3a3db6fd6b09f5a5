// Sends SIGTERM to the leader, which must transfer leadership before it exits so that clients are
// barely affected.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { timeLimit } from "../support/time-limit.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Workload } from "./workload.ts";

const ROUNDS = 3;
const GAP_MS_MAX = 1_000;

describe("a leader that receives SIGTERM", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab, { formation: "join" });
  });

  afterAll(async () => {
    await lab.close();
  });

  test("transfers leadership in less than a second", async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const leader = await cluster.leaseholder();
      const ports = cluster.others(leader).map((index) => cluster.nodes[index]!.port);
      const ending = cluster.nodes[leader]!.port;
      // Clients of the other nodes must not see any error. Clients of the leader fail over.
      const clients = { writers: 2, readers: 2, appenders: 2, counters: 2 };
      const staying = new Workload({ ports, ...clients, prefix: `stay:${round}:` });
      const leaving = new Workload({
        ports: [ending, ...ports],
        ...clients,
        prefix: `go:${round}:`,
      });
      await Promise.all([staying.progress(100), leaving.progress(100)]);
      staying.resetGaps();
      await cluster.stop(leader);
      await Promise.all([staying.nextAck(), leaving.nextAck()]);
      const gapMs = staying.longestGapMs;
      await cluster.restart(leader);
      await cluster.untilHealthy();
      const [stayed, left] = await Promise.all([staying.stop(ending), leaving.stop(ending)]);
      expect([...stayed.violations, ...left.violations]).toEqual([]);
      expect(stayed.uncertain + stayed.refused + stayed.timedOut).toBe(0);
      expect(gapMs, "ms without an acknowledged write").toBeLessThan(timeLimit(GAP_MS_MAX));
    }
  });
});
