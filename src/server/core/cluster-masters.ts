// Presents the cluster in the Redis Cluster model, in which a node is either a master with slots or
// a replica of one master. A Kvorum node can lead some shards and follow in others. Cluster clients
// send keyless commands to all masters, so a master reports only its own shards.
import type { NodeView } from "../node-view.ts";
import type { Session } from "./session.ts";
import { isKvorumLibrary } from "./session-state.ts";
import type { NodeDetail, ShardDetail } from "../report/cluster-report.ts";

/** A node that is presented as a master, with the shards whose slots are attributed to it. */
export interface Master {
  readonly member: NodeDetail;
  /** Ordered by shard ID. Shards without slots are omitted. */
  readonly shards: readonly ShardDetail[];
  /**
   * The nodes that are presented as its replicas. Each node that is not a master is listed under
   * exactly one master.
   */
  readonly replicas: readonly NodeDetail[];
}

/**
 * Returns all masters, ordered by their lowest shard ID. Each slot has one master, and each node
 * has one role.
 */
export function mastersOf(node: NodeView): readonly Master[] {
  const members = new Map(node.report.nodes().map((member) => [member.id, member]));
  const led = new Map<NodeDetail, ShardDetail[]>();
  for (const shard of node.report.shards()) {
    if (shard.slots.length === 0) continue;
    const master = masterOf(shard, members);
    if (master !== undefined) led.set(master, [...(led.get(master) ?? []), shard]);
  }
  const masters = [...led].map(([member, shards]) => {
    return { member, shards, replicas: new Array<NodeDetail>() };
  });
  for (const member of members.values()) {
    if (led.has(member)) continue;
    const isReplicaOf = ({ shards }: Master): boolean =>
      shards.some(({ nodes }) => nodes.includes(member.id));
    const replicated = masters.filter(isReplicaOf);
    const [fewest] = (replicated.length === 0 ? masters : replicated).toSorted(
      (left, right) => left.replicas.length - right.replicas.length,
    );
    fewest?.replicas.push(member);
  }
  return masters;
}

/**
 * Returns the node to present as the shard's master. This is the leader if it is known and online,
 * and otherwise another online node, preferably one with a replica. Clients connect to every master
 * at startup, and any online node accepts all commands.
 */
function masterOf(
  { leader, nodes }: ShardDetail,
  members: ReadonlyMap<number, NodeDetail>,
): NodeDetail | undefined {
  const likely = [leader ?? 0, ...nodes, ...members.keys()];
  const named = likely.find((id) => members.get(id)?.isOnline === true);
  return named === undefined ? undefined : members.get(named);
}

/**
 * Returns the master whose share of the cluster this node reports to the client: this node, or the
 * master that it is presented as a replica of. Returns null if the client expects results for the
 * whole cluster.
 *
 * @param countsClusterInfo Whether having sent `CLUSTER INFO` also makes the client a cluster
 * client.
 */
export function masterScopeOf(
  { state, server }: Session,
  countsClusterInfo = false,
): Master | null {
  const isClusterClient =
    state.onClusterPort ||
    state.hasRequestedTopology ||
    (countsClusterInfo && state.hasRequestedClusterInfo);
  // Kvorum's library reads the topology too, but expects one node to answer for the whole cluster.
  if (!isClusterClient || isKvorumLibrary(state)) return null;
  const isThisNode = ({ isSelf }: NodeDetail): boolean => isSelf;
  const masters = mastersOf(server.node);
  return (
    masters.find(({ member, replicas }) => isThisNode(member) || replicas.some(isThisNode)) ?? null
  );
}
