// Tests pipelined scripts while slots migrate and nodes crash. Each script runs once and in order,
// whichever keys it turns out to use.
import { beforeAll, expect, test, vi } from "vitest";
import { loadScripts } from "../../lua/loaded-engine.ts";
import { reshardedPlan } from "../rebalance/shard-plan.ts";
import { SimCluster } from "../testing/sim-cluster.ts";

const VOTERS = [1, 2, 3];
const ROUNDS = 12;
const SCRIPTS = 24;
const LISTS = 5;
const APPEND = "return redis.call('rpush',KEYS[1],ARGV[1])";
/** A script that uses an undeclared key. */
const APPEND_TWICE = "redis.call('rpush','both'..ARGV[2],ARGV[1])" + APPEND;

/** Returns a script command in the form that sessions submit. */
function script(source: string, key: string, ...words: string[]): string[] {
  return ["kvorum.script", "", ":", source, "1", key, ...words];
}

/** Returns the connection that sent a token. Each node has one connection per round. */
function clientOf(token: string): string {
  return token.split(":")[0]!;
}

beforeAll(loadScripts);

test.each([1, 2])("pipelined scripts run once and in order, seed %i", async (seed) => {
  const cluster = new SimCluster(seed);
  await cluster.form(3, 3);
  const divide = async (count: number): Promise<void> => {
    for (const number of VOTERS) cluster.machine(number).node!.node.policy.mayMigrate = true;
    const { sharding } = cluster.machine(cluster.leader()).node!.node;
    void sharding.change((plan) => reshardedPlan(plan, count, VOTERS));
    await cluster.world.advance(20);
  };
  await divide(3);
  await cluster.world.advance(3_000);
  const replies = new Map<string, string>();
  let sent = 0;
  for (let round = 0; round < ROUNDS; round++) {
    for (const number of VOTERS) {
      const client = cluster.client(number);
      for (let place = 0; place < SCRIPTS; place++) {
        const token = `${number}-${round}:${sent++}`;
        const list = `list${Math.floor(place / 6 + round) % LISTS}`;
        const source = place % 11 === 10 ? APPEND_TWICE : APPEND;
        const words = script(source, list, token, `${round % 3}`);
        void client.run(...words).then((reply) => replies.set(token, reply));
      }
    }
    if (round % 3 === 1) await divide(2 + (round % 4));
    await cluster.world.advance((round * seed) % 9);
    if (round % 4 !== 3) continue;
    const number = 1 + (round % 3);
    cluster.kill(number);
    await cluster.untilLeader();
    cluster.boot(number);
    await cluster.world.advance(4_000);
  }
  await cluster.world.advance(15_000);
  const seen = new Map<string, number>();
  for (let list = 0; list < LISTS; list++) {
    const reply = await cluster.run(2, "lrange", `list${list}`, "0", "-1");
    const tokens = reply.split("\r\n").filter((line) => /^\d-\d+:\d+$/.test(line));
    for (const client of new Set(tokens.map(clientOf))) {
      const own = tokens.filter((token) => clientOf(token) === client);
      const numbers = own.map((token) => Number(token.split(":")[1]));
      expect(numbers).toEqual(numbers.toSorted((left, right) => left - right));
    }
    for (const token of tokens) seen.set(token, (seen.get(token) ?? 0) + 1);
  }
  expect([...seen].filter(([, times]) => times > 1)).toEqual([]);
  expect([...replies].filter(([, reply]) => !/^[:-]/.test(reply))).toEqual([]);
  const done = [...replies].filter(([, reply]) => reply.startsWith(":"));
  expect(done.filter(([token]) => !seen.has(token))).toEqual([]);
  const refused = [...replies].filter(([, reply]) => /^-(?!UNCERTAIN)/.test(reply));
  expect(refused.filter(([token]) => seen.has(token))).toEqual([]);
  expect(done.length).toBeGreaterThan(sent / 2);
});

test("scripts can use undeclared keys while the cluster is sharded and merged", async () => {
  const cluster = new SimCluster(5);
  await cluster.form(3, 3);
  const { node } = cluster.machine(cluster.leader()).node!;
  for (const number of VOTERS) cluster.machine(number).node!.node.policy.mayMigrate = true;
  const replies: string[] = [];
  let sent = 0;
  for (const count of [3, 1, 2, 1]) {
    void node.sharding.change((plan) => reshardedPlan(plan, count, VOTERS));
    for (let round = 0; round < 120; round++) {
      const client = cluster.client(1 + (round % 3));
      const words = script(APPEND_TWICE, `list${round % 50}`, `${sent++}`, `${round % 40}`);
      void client.run(...words).then((reply) => replies.push(reply));
      await cluster.world.advance(5);
    }
  }
  await cluster.world.advance(5_000);
  expect(replies).toHaveLength(sent);
  expect(replies.filter((reply) => !reply.startsWith(":"))).toEqual([]);
});

test("a write does not overtake a cross-shard one that starts over after a merge", async () => {
  const cluster = new SimCluster(7);
  await cluster.form(1, 1);
  const { node } = cluster.machine(1).node!;
  node.policy.mayMigrate = true;
  const reshard = async (count: number): Promise<void> => {
    void node.sharding.change((plan) => reshardedPlan(plan, count, [1]));
    await cluster.world.advance(3_000);
    expect(node.router.isSharded).toBe(count > 1);
  };
  await reshard(2);
  let startOver = (): void => {};
  vi.spyOn(node.transactions.gateway, "run").mockReturnValueOnce(
    new Promise((resolve) => {
      startOver = () => resolve({ outcome: "again" });
    }),
  );
  const client = cluster.client(1);
  const first = client.run("mset", "a", "first", "b", "first");
  await reshard(1);
  const second = client.run("set", "a", "second");
  await cluster.world.advance(100);
  startOver();
  expect(await cluster.world.settle(Promise.all([first, second]))).toEqual(["+OK\r\n", "+OK\r\n"]);
  expect(await cluster.run(1, "get", "a")).toBe("$6\r\nsecond\r\n");
});

test("writes are appended directly to a batch only until slots have moved", async () => {
  const cluster = new SimCluster(7);
  await cluster.form(1, 1);
  const { node } = cluster.machine(1).node!;
  node.policy.mayMigrate = true;
  const submit = node.router.submit.bind(node.router);
  const areAppendable: boolean[] = [];
  node.router.submit = (command, isWrite, database, args, target, sequence) => {
    submit(command, isWrite, database, args, target, sequence);
    if (database === 0) areAppendable.push(node.router.batchOf(target, sequence) !== null);
  };
  await cluster.run(1, "set", "a", "1");
  for (const count of [2, 1]) {
    void node.sharding.change((plan) => reshardedPlan(plan, count, [1]));
    await cluster.world.advance(3_000);
  }
  expect(node.router.isSharded).toBe(false);
  await cluster.run(1, "set", "a", "2");
  expect(areAppendable).toEqual([true, false]);
});
