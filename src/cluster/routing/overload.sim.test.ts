// Tests that overload slows clients down without failing them, and that an outage still fails them.
import { afterEach, expect, test, vi } from "vitest";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { SESSION_OPERATIONS_MAX } from "../../replica/operations/admission.ts";
import { MACHINES, ShardedCluster } from "../testing/sharded-cluster.ts";

const CLIENTS = 12;
const DEPTH = 3;
const ALL = CLIENTS * DEPTH;

afterEach(() => changeLimits({}));

/**
 * Starts clients of the first node that each pipeline transactions on the same two lists. The disks
 * are so slow that each transaction waits for longer than any timeout.
 */
async function overloaded() {
  const cluster = await ShardedCluster.of(5, 2);
  const [from, to] = [cluster.keyIn(1), cluster.keyIn(2)];
  await cluster.run(1, "rpush", from, ...Array.from({ length: ALL }, () => "job"));
  // Without groups and batches, each command needs its own transaction.
  changeLimits({ txnGroupOperationsMax: 1 });
  const { gateway } = cluster.nodeOf(1).transactions;
  vi.spyOn(gateway, "acceptsPipelines", "get").mockReturnValue(false);
  for (const number of MACHINES) {
    cluster.world.host(`n${number}`).storage.latencyMs = { min: 200, max: 200 };
  }
  const clients = Array.from({ length: CLIENTS }, () => cluster.client(1));
  const replies = Promise.all(
    clients.flatMap((client) =>
      Array.from({ length: DEPTH }, () => client.run("rpoplpush", from, to)),
    ),
  );
  const errors = async (): Promise<string[]> =>
    (await cluster.world.settle(replies, 300_000)).filter((reply) => reply.startsWith("-"));
  return { cluster, clients, to, errors };
}

test("overload fails only a client that has closed its side, and tells it why", async () => {
  const { cluster, clients, to, errors } = await overloaded();
  const startMs = cluster.world.nowMs;
  clients.at(-1)!.hasAbandoned = true;
  const error = expect.stringMatching(/^-TRYAGAIN the cluster is overloaded.*not executed/);
  expect(await errors()).toEqual([error, error]);
  expect(clients.at(-1)!.failures).toBe(2);
  expect(cluster.world.nowMs - startMs).toBeGreaterThan(DEPTH * limits.earlierCommandWaitMsMax);
  expect(await cluster.run(2, "llen", to)).toBe(`:${ALL - 2}\r\n`);
});

test("an outage fails a whole backlog after one timeout", async () => {
  const { cluster, errors } = await overloaded();
  await cluster.world.advance(100);
  for (const number of [2, 3]) cluster.kill(number);
  const startMs = cluster.world.nowMs;
  const all = await errors();
  expect(cluster.world.nowMs - startMs).toBeLessThan(limits.earlierCommandWaitMsMax + 1_000);
  expect(all.filter((error) => error.startsWith("-UNCERTAIN"))).toHaveLength(CLIENTS);
  expect(all.filter((error) => error.startsWith("-CLUSTERDOWN"))).toHaveLength(ALL - CLIENTS);
});

test("waiting connections share a limit, even on the leader of all shards", async () => {
  const cluster = await ShardedCluster.of(5, 2);
  for (const shard of [1, 2]) await cluster.transferLeadership(shard, 1);
  const keys = [cluster.keyIn(1), cluster.keyIn(2)];
  for (let count = 0; count < 15; count++) void cluster.client(1).run("rpoplpush", ...keys);
  const { router } = cluster.nodeOf(1);
  router.beforeIteration(false);
  expect(router.openMax).toBe(SESSION_OPERATIONS_MAX / 16);
});
