// Sends deep pipelines through followers while the leader is killed. The new leader must work off
// the backlog, executing every command once and without errors.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { encode, type RespConnection } from "../support/resp-connection.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { expectSameData } from "../support/same-data.ts";

const CONNECTIONS = 16;
/** Over all connections, this far exceeds a node's limit on commands in flight to the leader. */
const COMMANDS = 8_000;
const KEYS = 4_000;
const REPLY_MS_MAX = 30_000;

describe("a flood of pipelined writes", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab, { formation: "join" });
  });

  afterAll(async () => {
    await lab.close();
  });

  test("is applied exactly once when the leader is killed", async () => {
    const leader = await cluster.leaseholder();
    const others = cluster.others(leader);
    const connections = await Promise.all(
      Array.from({ length: CONNECTIONS }, (_, at) => cluster.nodes[others[at % 2]!]!.connect()),
    );
    for (const [number, connection] of connections.entries()) flood(connection, number);
    // Kill the leader once the first reply has arrived, so that commands are in flight.
    const first = await connections[0]!.read(REPLY_MS_MAX);
    expect(first.text).toBe("1");
    await cluster.kill(leader);
    const counts = await Promise.all(
      connections.map(async (connection, number) => {
        const replies = await connection.readMany(COMMANDS - (number === 0 ? 1 : 0), REPLY_MS_MAX);
        connection.close();
        return replies.map(({ text }) => text);
      }),
    );
    counts[0]!.unshift(first.text);
    // Each connection increments each of its keys twice, in command order.
    const expected = Array.from({ length: COMMANDS }, (_, at) => (at < KEYS ? "1" : "2"));
    for (const replies of counts) expect(replies).toEqual(expected);
    await cluster.restart(leader);
    await cluster.untilHealthy();
    await expectSameData(cluster);
  });
});

function flood(connection: RespConnection, number: number): void {
  const commands = Array.from({ length: COMMANDS }, (_, at) =>
    encode(["INCR", `${number}:${at % KEYS}`]),
  );
  connection.write(Buffer.concat(commands));
}
