// Checks that the replicas of a real cluster have caught up and are equal.
import { setTimeout as pause } from "node:timers/promises";
import type { NodeInfo, ProcessCluster } from "../../test/support/process-cluster.ts";
import { expectSameData } from "../../test/support/same-data.ts";
import type { NemesisContext } from "./context.ts";
import type { Profile } from "./profiles.ts";

const POLL_MS = 20;
const SYSTEM_SHARD = 1;

/** The replication progress of one shard on one node. */
interface ShardProgress {
  readonly leads: boolean;
  readonly term: string;
  readonly lastIndex: number;
  readonly appliedIndex: number;
}

/** @throws Error if the healed cluster does not settle, or if its replicas differ. */
export async function checkReplicas(
  { cluster, report }: NemesisContext,
  { stallMs, comparesSnapshots }: Profile,
): Promise<void> {
  const isResharded = async (): Promise<boolean> => {
    const shards = await cluster.shards(0);
    return shards.length > 0 && shards.every(({ isThere }) => isThere);
  };
  await cluster.until("all slot migrations complete", isResharded, stallMs);
  if (!(await untilSettled(cluster, stallMs))) {
    throw new Error(`not all nodes are voters and have caught up within ${stallMs} ms`);
  }
  if (!comparesSnapshots) return;
  await expectSameData(cluster, stallMs);
  report.announce("the snapshots of all nodes are identical");
}

/**
 * Waits until all nodes are voters, and all but `except` have every write that was acknowledged so
 * far. Returns false on timeout.
 */
export async function untilSettled(
  cluster: ProcessCluster,
  limitMs: number,
  ...except: number[]
): Promise<boolean> {
  const settle = (): Promise<boolean> => untilApplied(cluster, cluster.others(...except), limitMs);
  // Check twice, to ensure that a membership change seen by the first check has completed.
  return (await settle()) && settle();
}

/**
 * Waits until all voters are members, and the given nodes have applied all entries that each
 * shard's leader had when it was first observed as leader. These include all entries that were
 * committed earlier. Returns false on timeout.
 */
async function untilApplied(
  cluster: ProcessCluster,
  indexes: readonly number[],
  limitMs: number,
): Promise<boolean> {
  const endMs = performance.now() + limitMs;
  const goals = new Map<number, ShardProgress>();
  while (performance.now() < endMs) {
    const members = cluster.members(indexes);
    const infos = await Promise.all(members.map((member) => cluster.info(member)));
    const nodes = infos.flatMap((info) => (info === null ? [] : [{ info, by: progressOf(info) }]));
    const isSame = nodes.length === members.length && areCaughtUp(nodes, indexes.length, goals);
    const first = nodes.find(({ by }) => by.get(SYSTEM_SHARD)?.leads === true)?.info;
    if (isSame && first !== undefined && areMembers(cluster, first, members.length)) {
      if (await haveExpectedVoters(cluster, indexes[0]!, first)) return true;
    }
    await pause(POLL_MS);
  }
  return false;
}

/** Returns the progress by shard. A single-shard node reports it in the top-level INFO fields. */
function progressOf(info: NodeInfo): ReadonlyMap<number, ShardProgress> {
  const shards = [...info].flatMap(([name, text]): [number, ShardProgress][] => {
    if (!name.startsWith("shard_")) return [];
    const fields = new Map(text.split(",").map((field) => field.split("=") as [string, string]));
    return [[Number(name.slice("shard_".length)), readProgress(fields)]];
  });
  return new Map(shards.length === 0 ? [[SYSTEM_SHARD, readProgress(info)]] : shards);
}

function readProgress(fields: ReadonlyMap<string, string>): ShardProgress {
  return {
    leads: fields.get("role") === "leader",
    term: fields.get("term") ?? "",
    lastIndex: Number(fields.get("last_index")),
    appliedIndex: Number(fields.get("applied_index")),
  };
}

/**
 * Whether every shard has a leader, and its replicas have applied the entries in `goals`.
 * @param replicasMin The replicas that a shard needs: one per server, not one per worker process.
 */
function areCaughtUp(
  nodes: readonly { readonly by: ReadonlyMap<number, ShardProgress> }[],
  replicasMin: number,
  goals: Map<number, ShardProgress>,
): boolean {
  const ids = new Set(nodes.flatMap(({ by }) => [...by.keys()]));
  return [...ids].every((id) => {
    // A node also reports shards of which it has no replica.
    const replicas = nodes
      .flatMap(({ by }) => by.get(id) ?? [])
      .filter((replica) => replica.lastIndex > 0);
    const leader = replicas.find(({ leads }) => leads);
    if (leader === undefined || replicas.length < replicasMin) return false;
    if (goals.get(id)?.term !== leader.term) goals.set(id, leader);
    const { term, lastIndex } = goals.get(id)!;
    return replicas.every((replica) => replica.term === term && replica.appliedIndex >= lastIndex);
  });
}

/**
 * Whether the member counts are right. They are not while a replaced node is still being removed.
 */
function areMembers(cluster: ProcessCluster, leader: NodeInfo, online: number): boolean {
  return (
    leader.get("voters") === `${cluster.others().length}` &&
    leader.get("members") === `${cluster.members().length}` &&
    Number(leader.get("members_online")) >= online
  );
}

/** Whether the other shards have the right voters. They follow the system shard with a delay. */
async function haveExpectedVoters(
  cluster: ProcessCluster,
  index: number,
  first: NodeInfo,
): Promise<boolean> {
  const members = [...first.keys()].filter((name) => /^member_\d/.test(name));
  const ids = new Set(members.map((name) => Number(name.slice("member_".length))));
  const shards = await cluster.shards(index);
  return (
    shards.length > 0 &&
    shards.every(({ id, voters }) => {
      return (
        id === SYSTEM_SHARD ||
        (voters.length === cluster.others().length && voters.every((node) => ids.has(node)))
      );
    })
  );
}
