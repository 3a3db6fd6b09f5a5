// Upgrades three nodes to this build under load: node by node from the previous release, and with a
// full stop from older ones. The cluster is sharded before the upgrade or, if the release has no
// shards, after it and also under load.
import { cpSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, expect, test } from "vitest";
import { LATEST_LEVEL } from "../../src/base/features.ts";
import { Failover } from "../support/failover.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import {
  commandOf,
  missingHistory,
  PREVIOUS_RELEASE,
  releaseOf,
  SAMPLED_RELEASES,
  SHARDING_LEVEL,
} from "../support/releases.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { type ShardList, runShardCli, reshard } from "../support/shards.ts";

const CLIENTS = 4;
const FIELDS = 60;
/**
 * A preload script. On SIGUSR2, the clock jumps 16 minutes ahead, past the wait for slot migration.
 */
const CLOCK_JUMP = `const now = Date.now; let ms = 0; Date.now = () => now() + ms;
  process.on("SIGUSR2", () => { ms = 16 * 60_000; });`;
/** Clusters created at this feature level or later have a replication factor of 3. */
const REPLICATION_FACTOR_LEVEL = 10;
const REFUSAL = /the releases are incompatible.*Stop every node of an older release/;
const lab = new Lab();
afterAll(() => lab.close());

/** Clients that write continuously to any node, and fail over to another node on an error. */
class Workload {
  /** The last acknowledged value of each key. */
  readonly written = new Map<string, string>();
  /** For each client, the expected contents of a hash whose fields are deleted and set again. */
  readonly fields = Array.from({ length: CLIENTS }, () => new Map<string, string>());
  increments = 0;
  /** The errors that clients have received. */
  errors: string[] = [];
  readonly #cluster: ProcessCluster;
  readonly #counts = Array.from({ length: CLIENTS }, () => 0);
  #clients: Promise<void>[] = [];
  #isStopping = false;

  constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
    this.start();
  }

  start(): void {
    this.#isStopping = false;
    this.#clients = this.#counts.map((_, client) => this.#run(client));
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#clients);
  }

  /** Resolves after `count` more rounds of writes have been acknowledged. */
  async more(count: number): Promise<void> {
    const goal = this.increments + count;
    while (this.increments < goal) await pause(10);
  }

  async #run(client: number): Promise<void> {
    const failover = new Failover(RespConnection, this.#cluster.ports, client);
    while (!this.#isStopping) {
      const count = this.#counts[client]!++;
      const [key, value] = [`key:${client}:${count % 500}`, `${count}`];
      const [gone, field] = [`field:${(count * 7) % FIELDS}`, `field:${count % FIELDS}`];
      for (let isDone = false; !isDone;) {
        try {
          // These writes are retried until they succeed. The INCR must count once across leader
          // changes.
          const replies = await failover.with((connection) =>
            connection.pipeline([
              ["SET", key, value],
              ["HDEL", `hash:${client}`, gone],
              ["HSET", `hash:${client}`, field, value],
              ["KV.ONCE", `${client}:${count}`, "INCR", "once"],
            ]),
          );
          const errors = replies.filter(({ kind }) => kind === "error");
          this.errors.push(...errors.map(({ text }) => text));
          isDone = errors.length === 0;
        } catch (error) {
          // The node is down.
          this.errors.push(String(error));
        }
        if (isDone) continue;
        failover.close();
        await pause(10);
      }
      this.written.set(key, value);
      this.fields[client]!.delete(gone);
      this.fields[client]!.set(field, value);
      this.increments++;
    }
    failover.close();
  }
}

/** Expects every acknowledged write to have been applied exactly once. */
async function verify(cluster: ProcessCluster, load: Workload): Promise<void> {
  expect(await cluster.send(0, "GET", "once")).toBe(`"${load.increments}"`);
  const connection = await cluster.connect(1);
  const keys = [...load.written.keys()];
  const { items } = await connection.call("MGET", ...keys);
  expect(items.map(({ text }) => text)).toEqual([...load.written.values()]);
  for (const [client, fields] of load.fields.entries()) {
    const names = [...fields.keys()];
    const values = await connection.call("HMGET", `hash:${client}`, ...names);
    expect(values.items.map(({ text }) => text)).toEqual([...fields.values()]);
    expect((await connection.call("HLEN", `hash:${client}`)).text).toBe(`${fields.size}`);
  }
  connection.close();
}

/**
 * Shards a cluster that was created at a feature level without shards. Slot migration must wait 15
 * minutes in such a cluster, so this advances the nodes' clocks.
 */
async function shardUnderLoad(cluster: ProcessCluster, load: Workload): Promise<void> {
  const { port } = cluster.nodes[0]!;
  const list = async (): Promise<ShardList> =>
    JSON.parse(await runShardCli(port, "list --json")) as ShardList;
  while ((await list()).movesFromMs <= 0) await pause(20);
  for (const { program } of cluster.nodes) program.signal("SIGUSR2");
  load.errors = [];
  load.start();
  const { shards } = await reshard(port, 4);
  expect(shards.map(({ slotCount }) => slotCount)).toEqual([4096, 4096, 4096, 4096]);
  await load.more(100);
  await load.stop();
  expect(load.errors).toEqual([]);
  await verify(cluster, load);
}

async function restartWith(cluster: ProcessCluster, place: number, command: string): Promise<void> {
  await cluster.nodes[place]!.program.terminate();
  cluster.command = command;
  await cluster.restart(place);
  await cluster.untilCaughtUp(place);
}

async function startUnderLoad(
  release: string,
  command: string,
): Promise<[ProcessCluster, Workload]> {
  const cluster = await ProcessCluster.start(lab, { command });
  cluster.nodeOptions = ["--import", `data:text/javascript,${encodeURIComponent(CLOCK_JUMP)}`];
  // Shard the cluster first, so that the upgrade also covers the messages between shards.
  // The CLI of this build refuses the oldest releases.
  if (releaseOf(release).level >= SHARDING_LEVEL) {
    while ((await cluster.call(0, "KV.SHARD", "SPREAD", "3"))?.kind === "error") await pause(50);
    const isSharded = async (): Promise<boolean> =>
      (await cluster.shards(0)).filter(({ isThere }) => isThere).length === 3;
    await cluster.until("three shards have their slots", isSharded, 120_000, 100);
  }
  const load = new Workload(cluster);
  await load.more(100);
  return [cluster, load];
}

async function untilFinalized(cluster: ProcessCluster, places: readonly number[]): Promise<void> {
  for (const place of places) {
    while ((await cluster.field(place, "level")) !== `${LATEST_LEVEL}`) await pause(20);
  }
}

/** Starts the stopped node 2 with an old release, which the others refuse, and then upgrades it. */
async function startLateNode(cluster: ProcessCluster, old: string): Promise<void> {
  cluster.command = old;
  const late = cluster.launch(2);
  // An old release exits if it finds entries that it cannot apply.
  await Promise.race([late.exited, cluster.nodes[0]!.program.waitFor(REFUSAL)]);
  expect(await cluster.send(0, "INCR", "after")).toBe(":1");
  await late.kill();
  cluster.command = kvorumPath;
  await cluster.restart(2);
  await cluster.untilCaughtUp(2);
  expect(await cluster.send(2, "GET", "after")).toBe('"1"');
}

/** Expects this build not to start on a copy of a running node, which it could later displace. */
async function expectCopyToStop(cluster: ProcessCluster): Promise<void> {
  const data = lab.freshDirectory("copy");
  cluster.pause(0);
  cpSync(cluster.nodes[0]!.data, data, { recursive: true, filter: (path) => !/LOCK/.test(path) });
  cluster.resume(0);
  const copy = (await KvorumServer.prepare(lab, { data })).launch();
  await copy.waitForExit();
  expect(copy.output).toContain("ORIGINAL_RUNS");
}

test("the previous release upgrades node by node, and can roll back until the last", async ({
  skip,
}) => {
  const old = commandOf(PREVIOUS_RELEASE);
  skip(old === null, missingHistory(PREVIOUS_RELEASE));
  const [cluster, load] = await startUnderLoad(PREVIOUS_RELEASE, old!);
  await restartWith(cluster, 0, kvorumPath);
  await restartWith(cluster, 1, kvorumPath);
  expect(await cluster.field(0, "level")).toBe(`${releaseOf(PREVIOUS_RELEASE).level}`);
  await restartWith(cluster, 1, old!);
  await restartWith(cluster, 0, old!);
  await load.more(100);
  for (const place of [0, 1, 2]) await restartWith(cluster, place, kvorumPath);
  await untilFinalized(cluster, [0, 1, 2]);
  await load.more(100);
  await load.stop();
  await verify(cluster, load);
  await cluster.nodes[2]!.program.terminate();
  await startLateNode(cluster, old!);
  await Promise.all(cluster.nodes.map(({ program }) => program.kill()));
});

test.for(SAMPLED_RELEASES.filter((release) => release !== PREVIOUS_RELEASE))(
  "release %s is refused as a peer, and upgrades with a full stop",
  async (release, { skip }) => {
    const [old, { level }] = [commandOf(release), releaseOf(release)];
    skip(old === null, missingHistory(release));
    const [cluster, load] = await startUnderLoad(release, old!);
    await expectCopyToStop(cluster);
    await cluster.nodes[0]!.program.terminate();
    cluster.command = kvorumPath;
    await cluster.launch(0).waitFor(REFUSAL);
    await load.more(100);
    await Promise.all(cluster.nodes.map(({ program }) => program.kill()));
    // A quorum is enough, although one of its nodes has missed the latest writes.
    await Promise.all([cluster.restart(0), cluster.restart(1)]);
    await untilFinalized(cluster, [0, 1]);
    await startLateNode(cluster, old!);
    await load.more(100);
    await load.stop();
    await verify(cluster, load);
    // The upgrade keeps the replication factor that the cluster had.
    const copies = level < REPLICATION_FACTOR_LEVEL ? '"all"' : '"3"';
    expect(await cluster.send(1, "CONFIG", "GET", "replication-factor")).toContain(copies);
    if (level < SHARDING_LEVEL) await shardUnderLoad(cluster, load);
    await Promise.all(cluster.nodes.map(({ program }) => program.kill()));
  },
);
