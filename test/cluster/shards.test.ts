// Reshards clusters into several shards and back into one under load, with a node restart in
// between. No client may see an error, and no data may be lost.
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { afterAll, beforeEach, expect, onTestFinished, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { show } from "../support/reply.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { type ShardList, runShardCli, reshard, SteadyLoad, runCli } from "../support/shards.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

const KEYS = Array.from({ length: 1_000 }, (_, at) => `key:${at}`);
const lab = new Lab();
beforeEach(() => lab.killAll());
afterAll(() => lab.close());

async function fill(port: number): Promise<void> {
  const connection = await RespConnection.open(port);
  await connection.pipeline(KEYS.map((key) => ["SET", key, `value of ${key}`]));
  connection.close();
}

/** Returns the keys that are missing or have a wrong value, each with its reply. */
async function missing(port: number): Promise<string[]> {
  const connection = await RespConnection.open(port);
  const replies = await connection.pipeline(KEYS.map((key) => ["GET", key]));
  connection.close();
  return KEYS.flatMap((key, at) =>
    replies[at]!.text === `value of ${key}` ? [] : [`${key}: ${show(replies[at]!)}`],
  );
}

function slotCounts({ shards }: ShardList): number[] {
  return shards.map(({ slotCount }) => slotCount);
}

test("one server reshards to four shards under load, restarts, and merges back", async () => {
  const server = await KvorumServer.start(lab, { shards: 1, fsync: "no" });
  const { port } = server;
  await fill(port);
  expect(await runShardCli(port, "reshard 4 --dry-run")).toMatch(
    /^dry run: 4 shards in total, 3 of them new, 12288 slots to migrate, about \d+ MiB\n$/,
  );
  let load = new SteadyLoad([port, port]);
  expect(slotCounts(await reshard(port, 4))).toEqual([4096, 4096, 4096, 4096]);
  await load.stop();
  expect(load.anomalies).toEqual([]);
  expect(await missing(port)).toEqual([]);
  await server.kill();
  await server.restart();
  expect(await missing(port)).toEqual([]);
  load = new SteadyLoad([port, port]);
  expect(slotCounts(await reshard(port, 1))).toEqual([16384]);
  await load.stop();
  expect(load.anomalies).toEqual([]);
  expect(await missing(port)).toEqual([]);
});

test("a shard is added, given slots and removed manually", async () => {
  const server = await KvorumServer.start(lab, { shards: 1, fsync: "no" });
  const { port } = server;
  await fill(port);
  await runShardCli(port, "add --yes");
  await runShardCli(port, "move 2 0-99 200 --yes");
  const list = async (): Promise<ShardList> =>
    JSON.parse(await runShardCli(port, "list --json")) as ShardList;
  expect(slotCounts(await list())).toEqual([16283, 101]);
  expect(await missing(port)).toEqual([]);
  await expect(runShardCli(port, "remove 1 --yes")).rejects.toThrow("shard 1 cannot be removed");
  await runShardCli(port, "remove 2 --yes");
  expect(slotCounts(await list())).toEqual([16384]);
  expect(await missing(port)).toEqual([]);
});

/**
 * Starts a proxy to the server and returns its port. When a subcommand first polls its progress
 * through the proxy, the proxy first changes the placement plan with `change`.
 */
async function startInterferingProxy(port: number, change: string): Promise<number> {
  let changed: Promise<string> | null = null;
  const relay = createServer((near) => {
    near.once("readable", () => {
      const first = (near.read() as Buffer | null) ?? Buffer.alloc(0);
      if (first.includes("LIST")) changed ??= runShardCli(port, `${change} --yes`);
      void Promise.resolve(changed).then(() => {
        const far = connect(port, "127.0.0.1");
        far.write(first);
        return pipeline(near, far, near, () => far.destroy());
      });
    });
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void relay.close());
  return (relay.address() as AddressInfo).port;
}

test("a command fails if the placement plan changes while it waits", async () => {
  const { port } = await KvorumServer.start(lab, { shards: 1, fsync: "no" });
  const failure = runShardCli(
    await startInterferingProxy(port, "move 1 16000-16383"),
    "reshard 2 --yes",
  );
  await expect(failure).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/plan changed.* 7808 to 8576 .*\[NOT_DIVIDED]/),
  });
});

test("an oversized slot migrates only after it shrinks, and does not block others", async () => {
  const server = await KvorumServer.start(lab, { shards: 1, fsync: "no" });
  const { port } = server;
  const names = Array.from({ length: 66 }, (_, at) => `{big}:${at}`);
  const value = "x".repeat(1024 * 1024);
  await server.with(async (connection) => {
    for (const name of names) expect(await connection.send("SET", name, value)).toBe("+OK");
  });
  await expect(runShardCli(port, "reshard 4 --yes")).rejects.toThrow("larger than 64 MiB");
  const list = async (): Promise<number[]> =>
    slotCounts(JSON.parse(await runShardCli(port, "list --json")) as ShardList);
  expect(await list()).toEqual([4097, 4095, 4096, 4096]);
  expect(await runCli(port, "status")).toMatch(/too large.* "\{big\}:\d+"/);
  await server.with((connection) => connection.call("DEL", ...names.slice(1)));
  await expect.poll(list, { timeout: 60_000 }).toEqual([4096, 4096, 4096, 4096]);
});

test("clients on all three nodes see no errors during resharding", async () => {
  const cluster = await ProcessCluster.start(lab, { fsync: "no" });
  const ports = cluster.nodes.map(({ port }) => port);
  await fill(ports[0]!);
  let load = new SteadyLoad(ports);
  const { shards } = await reshard(ports[1]!, 3);
  await load.stop();
  expect(load.anomalies).toEqual([]);
  expect(new Set(shards.map(({ leader }) => leader)).size).toBeGreaterThan(1);
  const follower = (await cluster.leader()) === 0 ? 1 : 0;
  await cluster.kill(follower);
  await cluster.restart(follower);
  for (const port of ports) expect(await missing(port)).toEqual([]);
  load = new SteadyLoad(ports);
  expect(slotCounts(await reshard(ports[2]!, 1))).toEqual([16384]);
  await load.stop();
  expect(load.anomalies).toEqual([]);
  for (const port of ports) expect(await missing(port)).toEqual([]);
});

test("five nodes with a replication factor of 3 tolerate the loss of a node", async () => {
  const cluster = await ProcessCluster.start(lab, { nodes: 5, fsync: "no" });
  const ports = cluster.nodes.map(({ port }) => port);
  await fill(ports[0]!);
  const load = new SteadyLoad(ports);
  await runShardCli(ports[1]!, "reshard 4 --replication-factor 3 --yes");
  await load.stop();
  expect(load.anomalies).toEqual([]);
  for (const port of ports) expect(await missing(port)).toEqual([]);
  await cluster.kill(4);
  for (const port of ports.slice(0, 4)) expect(await missing(port)).toEqual([]);
  await cluster.restart(4);
  for (const port of ports) expect(await missing(port)).toEqual([]);
});

test("a node is drained under load and then removed", async () => {
  const cluster = await ProcessCluster.start(lab);
  const { port } = cluster.nodes[0]!;
  await fill(port);
  await reshard(port, 3);
  const id = Number(await cluster.field(2, "node_id"));
  const name = await cluster.field(2, "node_name");
  const load = new SteadyLoad([port, cluster.nodes[1]!.port]);
  const said = await runCli(port, `node drain ${id} --yes`);
  expect(said).toMatch(new RegExp(`^node ${id} .* kvorum node remove ${id}\n$`));
  const list = async (): Promise<string> => cluster.send(0, "KV.SHARD", "LIST");
  const emptied = `"drained" *[:${id}]`;
  expect(await list()).toContain(emptied);
  expect(await cluster.send(0, "CLUSTER", "FORGET", name)).toBe("+OK");
  await cluster.kill(2);
  await load.stop();
  expect(load.anomalies).toEqual([]);
  expect(await missing(port)).toEqual([]);
  await expect.poll(list).not.toContain(emptied);
});
