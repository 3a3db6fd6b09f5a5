// Upgrades a sharded cluster to this build while cross-shard transactions and slot migrations are
// in progress.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, expect, test, vi } from "vitest";
import { LATEST_LEVEL } from "../../src/base/features.ts";
import { Failover } from "../support/failover.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { type ListedShard, shardsIn } from "../support/sharded-mode.ts";
import { kvorumPath } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { commandOf, missingHistory, PREVIOUS_RELEASE } from "../support/releases.ts";
import type { Reply } from "../support/reply.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { reshard } from "../support/shards.ts";

const CLIENTS = 4;
const ACCOUNTS = Array.from({ length: 12 }, (_, at) => `account:${at}`);
/** Enough data that a slot migration takes several steps. */
const FILLER_KEYS = Array.from({ length: 1_000 }, (_, at) => `ballast:${at}`);
const FILLER_BYTES = 4_000;
/**
 * For each node, the arguments of the `KV.SHARD MOVE` that it receives just before its upgrade.
 * Each migration takes slots from all other shards.
 */
const MIGRATIONS = [
  ["2", "0-4000", "12000-16000"],
  ["3", "2000-9000"],
  ["1", "1000-15000"],
];
/** For each node, how its old process is stopped. */
const STOP_METHODS = ["kill", "terminate", "kill"] as const;
const SOON = { timeout: 120_000, interval: 50 };
const lab = new Lab();
afterAll(() => lab.close());

/** Clients that transfer money between shards and count each transfer in the same transaction. */
class Transfers {
  /** The expected balance of each account, according to the acknowledged transfers. */
  readonly balances = ACCOUNTS.map(() => 0);
  readonly counts = Array.from({ length: CLIENTS }, () => 0);
  /** The replies that a single server would not have given. */
  readonly anomalies: string[] = [];
  readonly #cluster: ProcessCluster;
  readonly #clients: Promise<void>[];
  #isStopping = false;

  constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
    this.#clients = this.counts.map((_, client) => this.#run(client));
  }

  /** Resolves when each client has made five more transfers. */
  async more(): Promise<void> {
    const goals = this.counts.map((count) => count + 5);
    await vi.waitUntil(() => this.counts.every((count, at) => count >= goals[at]!), SOON);
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#clients);
  }

  async #run(client: number): Promise<void> {
    const failover = new Failover(RespConnection, this.#cluster.ports, client);
    for (let count = 1; !this.#isStopping; count++) {
      const [from, to] = [(count + client) % ACCOUNTS.length, (count * 5) % ACCOUNTS.length];
      const commands = [
        ["MULTI"],
        ["DECRBY", ACCOUNTS[from]!, `${count}`],
        ["INCRBY", ACCOUNTS[to]!, `${count}`],
        ["INCR", `count:${client}`],
        ["KV.ONCE", `${client}:${count}`, "EXEC"],
        ["MGET", ...ACCOUNTS],
      ];
      // The transfer is retried until it is acknowledged, and must count once.
      for (;;) {
        // A node that is down gives no replies.
        const replies = await failover.with((each) => each.pipeline(commands)).catch(() => []);
        if (this.#isDone(replies, count)) break;
        await pause(10);
      }
      this.balances[from]! -= count;
      this.balances[to]! += count;
      this.counts[client] = count;
    }
    failover.close();
  }

  #isDone(replies: readonly Reply[], count: number): boolean {
    const [exec, all] = replies.slice(-2);
    const sum = all?.items.reduce((total, { text }) => total + Number(text), 0) ?? 0;
    if (sum !== 0) this.anomalies.push(`the sum is ${sum}`);
    if (exec?.kind !== "array") return false;
    const counted = exec.items[2]?.text;
    if (counted !== `${count}`) this.anomalies.push(`transfer ${count} counts as ${counted}`);
    return true;
  }
}

async function call(cluster: ProcessCluster, place: number, ...words: string[]): Promise<Reply> {
  return cluster.nodes[place]!.with((connection) => connection.call(...words));
}

async function change(cluster: ProcessCluster, place: number, ...words: string[]): Promise<void> {
  await vi.waitFor(async () => {
    expect((await call(cluster, place, "KV.SHARD", ...words)).text).toMatch(/in total/);
  }, SOON);
}

/** Waits until there are `count` shards, each with exactly its planned slots. */
async function untilMigrated(cluster: ProcessCluster, count: number): Promise<ListedShard[]> {
  return vi.waitFor(async () => {
    const shards = shardsIn(await call(cluster, 0, "KV.SHARD", "LIST"));
    expect(shards.map(({ isThere }) => isThere)).toEqual(Array.from({ length: count }, () => true));
    return shards;
  }, SOON);
}

async function verify(cluster: ProcessCluster, load: Transfers): Promise<void> {
  const read = async (keys: readonly string[]): Promise<string[]> =>
    (await call(cluster, 1, "MGET", ...keys)).items.map(({ text }) => text);
  expect(load.anomalies).toEqual([]);
  expect((await read(ACCOUNTS)).map(Number)).toEqual(load.balances);
  expect((await read(load.counts.map((_, at) => `count:${at}`))).map(Number)).toEqual(load.counts);
  const values = await read(FILLER_KEYS);
  expect(FILLER_KEYS.filter((key, at) => values[at] !== key.padEnd(FILLER_BYTES))).toEqual([]);
  expect(await cluster.send(2, "DBSIZE")).toBe(
    `:${ACCOUNTS.length + CLIENTS + FILLER_KEYS.length}`,
  );
}

test("operations in progress complete when nodes upgrade after SIGTERM or kill -9", async ({
  skip,
}) => {
  const old = commandOf(PREVIOUS_RELEASE);
  skip(old === null, missingHistory(PREVIOUS_RELEASE));
  const cluster = await ProcessCluster.start(lab, { command: old! });
  await reshard(cluster.nodes[0]!.port, 3);
  const ballast = FILLER_KEYS.flatMap((key) => [key, key.padEnd(FILLER_BYTES)]);
  const accounts = ACCOUNTS.flatMap((key) => [key, "0"]);
  expect((await call(cluster, 0, "MSET", ...accounts, ...ballast)).text).toBe("OK");
  const load = new Transfers(cluster);
  cluster.command = kvorumPath;
  for (const [place, move] of MIGRATIONS.entries()) {
    await load.more();
    await change(cluster, place, "MOVE", ...move);
    // Leaders start the migration at their next tick.
    await pause(80);
    await cluster.nodes[place]!.program[STOP_METHODS[place]!]();
    await cluster.restart(place);
    await cluster.untilCaughtUp(place);
  }
  for (const place of [0, 1, 2]) {
    const isRaised = async (): Promise<boolean> =>
      (await cluster.field(place, "level")) === `${LATEST_LEVEL}`;
    await vi.waitUntil(isRaised, SOON);
  }
  await untilMigrated(cluster, 3);
  // These steps complete only if no lock or transaction record is left: a locked slot cannot
  // migrate, and a shard that has either cannot be removed.
  await change(cluster, 0, "MOVE", "2", "0-16383");
  expect((await untilMigrated(cluster, 3)).map(({ slotCount }) => slotCount)).toEqual([
    0, 16_384, 0,
  ]);
  await change(cluster, 0, "SPREAD", "1");
  await load.more();
  await load.stop();
  await untilMigrated(cluster, 1);
  await verify(cluster, load);
});
