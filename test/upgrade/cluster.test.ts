// Starts this build on the data directories of a three-node cluster of each release, which was
// killed under load, and restores the backups of these clusters. It needs no git history.
import { join } from "node:path";
import { afterAll, beforeEach, expect, test } from "vitest";
import { LATEST_LEVEL } from "../../src/base/features.ts";
import { kvorumPath, KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { RELEASE_TABLE, SHARDING_LEVEL } from "../support/releases.ts";
import { show } from "../support/reply.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import {
  ACCOUNTS,
  accountsOf,
  BACKUP,
  BALLAST,
  type ClusterRecord,
  NODES,
  readFeed,
  transact,
  transfer,
  unpackWithRecord,
  type Words,
} from "./cluster-record.ts";
import { call, FEATURES_LEVEL } from "./features.ts";

const WAIT_MS_MAX = 120_000;
const lab = new Lab();
beforeEach(() => lab.killAll());
afterAll(() => lab.close());

/** Node.js options that continue the clock from the end of a record, so that tokens are valid. */
function clockAfter({ timeMs }: ClusterRecord): string[] {
  const script = `const now = Date.now; Date.now = () => now() + ${timeMs - Date.now()};`;
  return ["--import", `data:text/javascript,${encodeURIComponent(script)}`];
}

async function valuesOf(connection: RespConnection, keys: Words): Promise<string[]> {
  const { items } = await call(connection, "MGET", ...keys);
  return items.map(({ kind, text }) => (kind === "null" ? "0" : text));
}

/** Checks the recorded reads, and that each acknowledged transfer counts once and none in part. */
async function checkData(connection: RespConnection, record: ClusterRecord): Promise<void> {
  const counters = record.sent.map((_, client) => `count:${client}`);
  const values = (await valuesOf(connection, [...counters, ...ACCOUNTS])).map(Number);
  const balances = ACCOUNTS.map(() => 0);
  for (const [client, made] of values.slice(0, counters.length).entries()) {
    expect(made).toBeGreaterThanOrEqual(record.acknowledged[client]!);
    expect(made).toBeLessThanOrEqual(record.sent[client]!);
    for (let count = 1; count <= made; count++) {
      const [from, to] = accountsOf(client, count);
      balances[from]! -= count;
      balances[to]! += count;
    }
  }
  expect(values.slice(counters.length)).toEqual(balances);
  expect(await valuesOf(connection, BALLAST)).toEqual(BALLAST);
  const replies = await connection.pipeline(record.reads.map(({ command }) => command));
  expect(record.reads.map(({ command }, at) => ({ command, reply: show(replies[at]!) }))).toEqual(
    record.reads,
  );
}

/** Checks that retries get their stored replies, and completes the transfers that had no reply. */
async function checkRetries(connection: RespConnection, record: ClusterRecord): Promise<void> {
  for (const { token, commands, reply } of record.transactions) {
    expect([token, show(await transact(connection, token, commands))]).toEqual([token, reply]);
  }
  for (const [client, last] of record.sent.entries()) {
    for (let count = record.acknowledged[client]!; count <= last; count++) {
      expect(await transfer(connection, client, count)).toBe(count);
    }
  }
}

function untilMigrated(cluster: ProcessCluster, count: number): Promise<boolean> {
  const isDone = async (): Promise<boolean> => {
    const shards = await cluster.shards(0);
    return (
      shards.length === count && shards.every(({ isThere, leader }) => isThere && leader !== 0)
    );
  };
  return cluster.until(`${count} shards have their planned slots`, isDone, WAIT_MS_MAX, 100);
}

test.each(RELEASE_TABLE)(
  "a killed cluster of $version keeps its writes and replies, and finishes its open work",
  async ({ commit, level }) => {
    const { directory, record } = unpackWithRecord(lab, `cluster-${commit}`, level);
    const cluster = await ProcessCluster.start(lab, {
      data: (index) => join(directory, NODES[index]!),
      nodeOptions: clockAfter(record),
      shards: 1,
    });
    for (const index of NODES.keys()) {
      const isRaised = async (): Promise<boolean> =>
        (await cluster.field(index, "level")) === `${LATEST_LEVEL}`;
      await cluster.until("the feature level rises", isRaised, WAIT_MS_MAX, 100);
    }
    const hasShards = level >= SHARDING_LEVEL;
    await untilMigrated(cluster, hasShards ? 3 : 1);
    await cluster.nodes[0]!.with(async (connection) => {
      await checkData(connection, record);
      // The replay also records the changes from before the feed was turned on.
      const from = `${Number.parseInt(record.feed[0] ?? "1") - 1}`;
      expect(await readFeed(connection, record.feed.length, from)).toEqual(record.feed);
    });
    await cluster.nodes[1]!.with((connection) => checkRetries(connection, record));
    if (hasShards) {
      // A shard cannot be removed while it has a lock or the record of a transaction.
      await cluster.nodes[0]!.with((connection) => call(connection, "KV.SHARD", "SPREAD", 1));
      await untilMigrated(cluster, 1);
    }
    const complete = { ...record, acknowledged: record.sent };
    await cluster.nodes[2]!.with((connection) => checkData(connection, complete));
    cluster.expectNoExits();
    await cluster.killAll();
  },
);

test.each(RELEASE_TABLE.filter(({ level }) => level >= FEATURES_LEVEL))(
  "a backup that $version took under load is restored from its log segments",
  async ({ commit, level }) => {
    const { directory, record } = unpackWithRecord(lab, `backup-${commit}-cluster`, level);
    const [data, nodeOptions] = [lab.freshDirectory("restored"), clockAfter(record)];
    const args = [kvorumPath, "restore", join(directory, BACKUP), "--to", data, "--keep-locks"];
    const restore = lab.start(process.execPath, [...nodeOptions, ...args]);
    const { code } = await restore.waitForExit();
    expect({ code, output: restore.output }).toMatchObject({ code: 0 });
    const server = await KvorumServer.start(lab, { ...SINGLE_NODE, data, nodeOptions });
    await server.with((connection) => checkData(connection, record));
    await server.kill();
  },
);
