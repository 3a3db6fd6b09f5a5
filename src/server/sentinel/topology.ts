// Reads what a Sentinel needs to know from its node. The master is the system shard's leader: every
// node has a replica of that shard, so all agree on it, and a leader reports `role:master`.
import type { ClusterNode } from "../../cluster/cluster-node.ts";
import { limits } from "../../base/limits/limits.ts";

/** A port of a cluster member: its client port, or its Sentinel port. */
export interface Instance {
  readonly nodeId: number;
  readonly host: string;
  readonly port: number;
  readonly isUp: boolean;
  /** The time since the node's last heartbeat. */
  readonly silentMs: number;
}

/** The cluster as one node sees it at one moment. */
export interface Topology {
  readonly clusterId: string;
  readonly self: Instance;
  /** The system shard's leader. Null if none is known, or if it is not up. */
  readonly leader: Instance | null;
  readonly term: number;
  /** The number of votes that elect a leader. */
  readonly quorum: number;
  /** The client ports of all members, including this node. */
  readonly nodes: readonly Instance[];
  /** The Sentinel ports that the other members have announced. */
  readonly sentinels: readonly Instance[];
}

/** Returns the current topology. It reads only memory. */
export function readTopology({ node, membership, transport }: ClusterNode): Topology {
  const { heartbeats, sickness } = node;
  const { replica } = node.system;
  // A node that has announced long-running work is silent, but has not failed.
  const busy = new Set<number>();
  heartbeats.forEachBusy((id) => busy.add(id));
  // A sick leader that has found no successor may still serve, and clients have no better node.
  const isUsable = (id: number): boolean => id === replica.leader || !sickness.isUnfit(id);
  const others = membership.memberList.members
    .filter(({ id }) => id !== membership.self.id)
    .map((member): Instance => {
      const { id } = member;
      // A node that restarted at another address announces it before the member list is updated.
      // The cluster port is never named, because Sentinel clients do not follow its redirections.
      const { host, clientPort: port } = membership.find(id) ?? member;
      const silentMs = Math.max(0, heartbeats.silentMs(id));
      const isResponsive = silentMs < limits.sentinelDownAfterMs || busy.has(id);
      const isUp = isResponsive && transport.isUp(id) && isUsable(id);
      return { nodeId: id, host, port, isUp, silentMs };
    });
  const { id: nodeId, host, clientPort: port } = membership.self;
  const isMember = membership.removal.message === null;
  const self = { nodeId, host, port, isUp: isMember && isUsable(nodeId), silentMs: 0 };
  const nodes = [...others, self].toSorted((left, right) => left.nodeId - right.nodeId);
  const leader = nodes.find((each) => each.nodeId === replica.leader);
  const sentinelOf = (each: Instance): Instance => ({
    ...each,
    port: heartbeats.sentinelPortOf(each.nodeId),
  });
  return {
    clusterId: node.identity.clusterId,
    self,
    leader: isMember && leader?.isUp === true ? leader : null,
    term: replica.term,
    quorum: Math.floor(replica.conf.voters.length / 2) + 1,
    nodes,
    sentinels: others.map(sentinelOf).filter((sentinel) => sentinel.port !== 0),
  };
}

/** Returns an instance's address as `HOST:PORT`. */
export function addressOf({ host, port }: Instance): string {
  return `${host}:${port}`;
}
