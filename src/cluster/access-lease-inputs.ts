// Connects the lease on users and scripts to the node's replicas and its transport.
import { readSystemValue } from "../commands/internal/system.ts";
import {
  AccessLease,
  type AccessKind,
  type AccessVersions,
  versionNameOf,
} from "./access-lease.ts";
import { levelSupports } from "../base/features.ts";
import type { KvorumNode } from "./node.ts";
import { EMPTY_CONF } from "../raft/conf-change.ts";

/** Creates the lease of a node. Its shards and router need not exist yet. */
export function accessLeaseOf(node: KvorumNode): AccessLease {
  let versions: AccessVersions | null = null;
  let [readIndex, readConf] = [-1, EMPTY_CONF];
  const read = (kind: AccessKind): number =>
    Number(readSystemValue(node.system.replica.keyspace, versionNameOf(kind)) ?? 0);
  return new AccessLease({
    nodeId: node.identity.nodeId,
    clock: node.environment.clock,
    counterBase: node.counterBase,
    versions: () => {
      const { systemIndex } = node.router;
      const { replica } = node.system;
      // A new object also makes the lease recompute its quorums.
      if (systemIndex >= 0 && (systemIndex !== readIndex || replica.conf !== readConf)) {
        [readIndex, readConf] = [systemIndex, replica.conf];
        versions = { users: read("users"), scripts: read("scripts") };
      }
      return versions;
    },
    systemConf: () => node.system.replica.conf,
    ledConfs: () =>
      [...node.shards.values()].flatMap((shard) =>
        shard.replica.isLeader ? [shard.replica.conf] : [],
      ),
    shardVoters: () =>
      node.shardSet.plan.shards.map(
        ({ id, nodes = [] }) => node.shards.get(id)?.replica.conf.voters ?? nodes,
      ),
    send: (to, message) => {
      if (levelSupports(node.versionOf(to), "accessLeases")) node.send(to, message);
    },
  });
}
