// Pauses the leader with SIGSTOP until its lease has expired. When it resumes, it is unaware of the
// new leader and has commands waiting in its sockets. It must not serve them from stale state.
import { randomInt } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { show } from "../support/reply.ts";
import { encode, type RespConnection } from "../support/resp-connection.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Workload } from "./workload.ts";
import { expectSameData } from "../support/same-data.ts";

const ROUNDS = 4;
const CONNECTIONS = 8;
const WRITES = 30;
/** Pause lengths around the lease (400 ms) and the election timeout (500 to 1,000 ms). */
const PAUSES_MS = [200, 380, 420, 480, 600, 900, 1_300] as const;
/** Shorter than the longest pause, so that clients of the paused node fail over. */
const REPLY_MS_MAX = 1_000;
const PAUSE_SPREAD_MS = 60;
/** The replies to {@link sendCommands} if all writes are visible. */
const EXPECTED = [`"${WRITES}"`, "+OK", "+QUEUED", `*["${WRITES}"]`, ":1", '"1"'];

describe("a leader that is paused and resumed", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab, { formation: "join" });
  });

  afterAll(async () => {
    await lab.close();
  });

  test("does not serve commands that waited in its sockets from stale state", async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const old = await cluster.leaseholder();
      const key = `paused:${round}`;
      const connections = await Promise.all(
        Array.from({ length: CONNECTIONS }, () => cluster.nodes[old]!.connect()),
      );
      await connections[0]!.call("SET", key, 0);
      // These connections have been served under the lease.
      for (const connection of connections) expect(await connection.send("GET", key)).toBe('"0"');
      cluster.pause(old);
      const next = await cluster.leaseholder(old);
      await cluster.nodes[next]!.with(async (connection) => {
        for (let value = 1; value <= WRITES; value++) {
          expect(await connection.send("SET", key, value)).toBe("+OK");
        }
      });
      for (const [number, connection] of connections.entries()) {
        sendCommands(connection, key, `${key}:${number}`);
      }
      cluster.resume(old);
      for (const connection of connections) {
        const replies = await connection.readMany(EXPECTED.length);
        expect(replies.map(show)).toEqual(EXPECTED);
        connection.close();
      }
      await cluster.untilHealthy();
    }
  });

  test("serves no stale read after any pause, under load", async () => {
    const { ports } = cluster;
    const load = new Workload({
      ports,
      writers: 3,
      readers: 6,
      appenders: 2,
      counters: 2,
      replyMsMax: REPLY_MS_MAX,
      prefix: "load:",
    });
    for (const pauseMs of PAUSES_MS) {
      await load.progress(50);
      const leader = await cluster.leaseholder();
      cluster.pause(leader);
      await pause(pauseMs + randomInt(PAUSE_SPREAD_MS));
      cluster.resume(leader);
      await load.nextAck();
      await cluster.untilHealthy();
    }
    const report = await load.stop(cluster.ports[0]!);
    expect(report.violations).toEqual([]);
    expect(report.acknowledged).toBeGreaterThan(PAUSES_MS.length * 50);
    await expectSameData(cluster);
  });
});

/** Sends a read, a read in a transaction, a write and another read, all in one packet. */
function sendCommands(connection: RespConnection, key: string, own: string): void {
  const commands = [["GET", key], ["MULTI"], ["GET", key], ["EXEC"], ["INCR", own], ["GET", own]];
  connection.write(Buffer.concat(commands.map((command) => encode(command))));
}
