// Runs the differential test against redis-server through the two followers of a three-node
// cluster. Every command is forwarded, and blocked clients are woken by writes that arrived at
// another node.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { isInstalled, RedisServer } from "../support/redis-server.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { COMMANDS, ENDED_EARLY_MAX, compareRandomRuns, timeoutFor } from "./runs.ts";

/** Forwarding makes each command slower, and a fraction of the usual number is sufficient. */
const FORWARDED_COMMANDS: number = COMMANDS / 4;

describe.skipIf(!isInstalled("redis-server"))("Kvorum and Redis", () => {
  let lab: Lab;

  beforeAll(() => {
    lab = new Lab();
  });

  afterAll(async () => {
    await lab.close();
  });

  test(
    `give the same replies to ${FORWARDED_COMMANDS} commands sent through two followers`,
    { timeout: timeoutFor(FORWARDED_COMMANDS * 4) },
    async () => {
      const redis = await RedisServer.start(lab);
      const cluster = await ProcessCluster.start(lab, { formation: "join", fsync: "no" });
      const followers = await cluster.followerPorts();
      expect(followers).toHaveLength(2);
      let opened = 0;
      const openInTurn = (): Promise<RespConnection> => {
        return RespConnection.open(followers[opened++ % 2]!);
      };
      const undecided = await compareRandomRuns(FORWARDED_COMMANDS, openInTurn, redis);
      expect(undecided, "runs that ended early").toBeLessThan(ENDED_EARLY_MAX);
      await cluster.killAll();
    },
  );
});
