// Finds one moment of all shards, and lets each of them pass it. No write waits for that.
import { DbError } from "../../base/errors.ts";
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { readSystemValue } from "../../commands/log/system.ts";
import { type LogPlace, readLogPlace, tellOrderCommand } from "../../commands/log/tell-order.ts";
import { FIRST_SHARD } from "../../keyspace/ownership.ts";
import { sleep } from "../../platform/clock.ts";
import { membersOf } from "../../raft/conf-change.ts";
import { argsOf } from "../../resp/argument-words.ts";
import type { ClusterNode } from "../cluster-node.ts";
import type { KvorumNode } from "../node.ts";
import { decodePlan, PLAN_NAME, type ShardPlan } from "../sharding/shard-plan.ts";
import { bulkOf } from "../transactions/log-port.ts";
import type { Cut, ShardEnd } from "./backup-types.ts";

const NO_ARGUMENTS = argsOf([""]);

/**
 * A cut that has all that was answered before the call, and nothing that is sent after its end.
 *
 * @throws DbError `REFUSED` with the text of an error reply; `TRYAGAIN ...` when shards came or
 *   went meanwhile.
 */
export async function makeCut({ node, membership }: ClusterNode, level: number): Promise<Cut> {
  const { timeMs, plan, places } = await cutShards(node);
  const shards = plan.shards.map(({ id: shard }, at): ShardEnd => {
    const { index, orderMs } = places[at]!;
    return { shard, index, orderMs, nodes: copiesOf(node, shard) };
  });
  const addresses = membership.book.members.map(({ id, host, clientPort, clusterPort }) => {
    // Workers share the other one.
    return { id, host, port: clusterPort || clientPort };
  });
  const { clusterId, hashSeed, nodeId } = node.identity;
  return { clusterId, hashSeed, level, timeMs, shards, lastShard: plan.lastId, nodeId, addresses };
}

/**
 * The time of such a cut, with the entries by which the shards of its plan have passed it.
 *
 * @param onChosen Hears of the time while no copy here has passed it.
 */
export async function cutShards(
  node: KvorumNode,
  onChosen?: (timeMs: number) => void,
): Promise<{ timeMs: number; plan: ShardPlan; places: LogPlace[] }> {
  const { order } = node.replicas;
  const plan = await planBehind(node, await placeOf(node, FIRST_SHARD));
  const planned = plan.shards.map(({ id }) => id);
  const all = (ids: readonly number[]): Promise<LogPlace[]> =>
    Promise.all(ids.map((id) => placeOf(node, id)));
  // Their answers bring their order times along.
  await all(planned.slice(1));
  const timeMs = order.next();
  onChosen?.(timeMs);
  failpoints.reached?.("backup.cut.chosen");
  // Else one cut after the other could drive the order faster than clocks go.
  if (planned.length > 1) await sleep(node.environment.scheduler, 1);
  order.hear(timeMs + 1);
  const places = await all(planned);
  const after = await planBehind(node, places[0]!);
  // No number is given twice.
  const isSame = after.lastId === plan.lastId && after.shards.length === planned.length;
  if (!isSame) throw notNow("shards have come or gone meanwhile");
  invariant(
    places.every(({ orderMs }) => orderMs > timeMs),
    "an operation takes the order time of its sender along",
  );
  return { timeMs, plan, places };
}

/** Puts an entry into the log of a shard, behind all that is there. */
async function placeOf(node: KvorumNode, shard: number): Promise<LogPlace> {
  const end = await node.transactions.logs.run(shard, tellOrderCommand, NO_ARGUMENTS);
  // It changes nothing: whether it has run matters to nobody.
  if (end.outcome !== "done") throw notNow(`shard ${shard} takes no entry: ${end.error}`);
  return readLogPlace(bulkOf(end.reply)!);
}

/** Resolves when the copy of a shard here has applied an entry. @throws as {@link makeCut}. */
export async function whenApplied(node: KvorumNode, shard: number, index: number): Promise<void> {
  const isThere = (): boolean => (node.shards.get(shard)?.replica.appliedIndex ?? 0) >= index;
  if (!isThere()) await node.applied.wait(isThere, limits.backupLagMsMax).done;
  if (isThere()) return;
  throw notNow(`node ${node.identity.nodeId} is behind in shard ${shard}`);
}

/** Resolves when this node has all that the first shard had before the call. @throws the same. */
export async function catchUpWithFirst(node: KvorumNode): Promise<void> {
  await whenApplied(node, FIRST_SHARD, (await placeOf(node, FIRST_SHARD)).index);
}

/** A plan that is no older than an entry of the first shard. */
async function planBehind(node: KvorumNode, { index }: LogPlace): Promise<ShardPlan> {
  await whenApplied(node, FIRST_SHARD, index);
  const text = readSystemValue(node.system.replica.applier.keyspace, PLAN_NAME);
  return decodePlan(text);
}

function copiesOf(node: KvorumNode, shard: number): number[] {
  const news = node.farShards.byId.get(shard)?.news ?? null;
  const raft = node.shards.get(shard)?.replica.raft;
  const leader = news?.leader ?? raft?.leader;
  const copies = news?.voters ?? (raft === undefined ? [] : [...membersOf(raft.conf)]);
  return copies.toSorted((left, right) => Number(left === leader) - Number(right === leader));
}

/** The error for what may work a moment later, or at another node. */
export function notNow(why: string): DbError {
  return new DbError("REFUSED", `TRYAGAIN ${why}`);
}
