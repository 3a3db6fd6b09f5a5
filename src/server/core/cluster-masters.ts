// The cluster as Redis Cluster's clients know one: each node is a master with slots, or the replica
// of one master. Here a node may lead some shards and follow in others. Such a client asks every
// master for what concerns no key, and adds up: each tells it of its own part.
import type { NodeView } from "../node-view.ts";
import type { Session } from "./session.ts";
import type { NodeDetail, ShardDetail } from "../report/cluster-report.ts";

/** A node that is named for slots, with all that it is named for. */
export interface Master {
  readonly member: NodeDetail;
  /** By number; those without slots are left out. */
  readonly shards: readonly ShardDetail[];
  /** Nodes that are no masters; each is the replica of one. */
  readonly replicas: readonly NodeDetail[];
}

/** All masters, by their first shard: each slot has one, and each node one role. */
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
    const isCopy = ({ shards }: Master): boolean =>
      shards.some(({ nodes }) => nodes.includes(member.id));
    const copied = masters.filter(isCopy);
    const [fewest] = (copied.length === 0 ? masters : copied).toSorted(
      (left, right) => left.replicas.length - right.replicas.length,
    );
    fewest?.replicas.push(member);
  }
  return masters;
}

/**
 * The leader; while it is sought or away another node, best one with a copy. Clients connect to
 * every master before they begin, and any node that is there takes all commands.
 */
function masterOf(
  { leader, nodes }: ShardDetail,
  members: ReadonlyMap<number, NodeDetail>,
): NodeDetail | undefined {
  const likely = [leader ?? 0, ...nodes, ...members.keys()];
  const named = likely.find((id) => members.get(id)?.isOnline === true);
  return named === undefined ? undefined : members.get(named);
}

/** Kvorum's own library looks at the topology, too, but asks one node for all. */
const OWN_LIBRARY = "kvorum";

/**
 * The master of whose part a node tells this client: itself, or whom it follows; null: of all.
 *
 * @param byState A look at the state of the cluster (`CLUSTER INFO`) makes a cluster client, too.
 */
export function partFor({ state, server }: Session, byState = false): Master | null {
  const isClusterClient =
    state.onClusterPort || state.asksTopology || (byState && state.asksClusterState);
  if (!isClusterClient || state.libraryName === OWN_LIBRARY) return null;
  const isHere = ({ isSelf }: NodeDetail): boolean => isSelf;
  const masters = mastersOf(server.node);
  return masters.find(({ member, replicas }) => isHere(member) || replicas.some(isHere)) ?? null;
}
