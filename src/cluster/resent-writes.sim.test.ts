// Tests the order of a pipeline that is resent because the leader's responses were lost.
import { expect, test } from "vitest";
import { loadScripts } from "../lua/loaded-engine.ts";
import { semanticsAt } from "./feature-level.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const SET = ["SET", "key", "new"];
const DEL = ["DEL", "key"];

/**
 * Sends a pipeline through a follower, and loses the responses. The leader rejects the first
 * attempts of the first `rejections` commands. Returns the replies, and then the value of the key.
 */
async function runResent(
  pipeline: string[][],
  rejections: number,
  recovery = "reconnection",
  level = 14,
): Promise<string[]> {
  const cluster = new SimCluster(1);
  await cluster.form(3, 3);
  const { world } = cluster;
  for (const number of [1, 2, 3])
    cluster.machine(number).node!.node.replicas.semantics = semanticsAt(level);
  const leader = cluster.leader();
  const follower = (leader % 3) + 1;
  const client = cluster.client(follower);
  await world.settle(client.run("SET", "key", "old"));
  const { receiver } = cluster.machine(leader).node!.node.system;
  const onOperation = receiver.onOperation.bind(receiver);
  const respond = receiver.respond.bind(receiver);
  let [received, lost] = [0, 0];
  receiver.onOperation = (replica, from, operation, rejection) => {
    const isRejected = operation.session === client.sessionId && received++ < rejections;
    onOperation(replica, from, operation, isRejected ? "OOM no memory" : rejection);
  };
  receiver.respond = (session, request, response) => {
    if (session.sessionId !== client.sessionId || lost++ >= pipeline.length)
      respond(session, request, response);
  };
  const pending = Promise.all(pipeline.map((command) => client.run(...command)));
  await cluster.until("the responses are lost", () => lost === pipeline.length);
  if (recovery === "reconnection") world.fabric.resetConnections(`n${leader}`, `n${follower}`);
  else {
    const next = recovery === "promotion" ? follower : (follower % 3) + 1;
    const { replica } = cluster.machine(leader).node!.node.system;
    replica.raft.transferLeadership(cluster.machine(next).node!.node.system.replica.raft.id);
  }
  const replies = await world.settle(pending);
  await cluster.untilConverged();
  expect(new Set(cluster.digests()).size).toBe(1);
  return [...replies, await cluster.run(follower, "GET", "key")];
}

const OVERTAKEN = [expect.stringMatching(/^-TRYAGAIN .* not executed/), ":1\r\n", "$-1\r\n"];

test.each(["reconnection", "failover", "promotion"])(
  "a rejected write does not run after its successor, following a %s",
  async (recovery) => {
    expect(await runResent([SET, DEL], 1, recovery)).toEqual(OVERTAKEN);
  },
);

test("a rejected script does not run after its successor", async () => {
  await loadScripts();
  const script = ["kvorum.script", "", ":", "return redis.call('SET', KEYS[1], 'new')", "1", "key"];
  expect(await runResent([script, DEL], 1)).toEqual(OVERTAKEN);
});

test.each([0, 2])("both writes succeed in order after %i rejections", async (rejections) => {
  expect(await runResent([SET, DEL], rejections)).toEqual(["+OK\r\n", ":1\r\n", "$-1\r\n"]);
});

test("below level 14, a retry is applied as older releases apply it", async () => {
  expect((await runResent([SET, DEL], 1, "reconnection", 13))[0]).toBe("+OK\r\n");
});
