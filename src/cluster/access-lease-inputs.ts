// Connects the lease on users and scripts to the node's replicas and its transport.
import { readSystemValue } from "../commands/internal/system.ts";
import {
  AccessLease,
  type AccessKind,
  type AccessVersions,
  versionNameOf,
} from "./access-lease.ts";
import { EMPTY_CONF } from "../raft/conf-change.ts";
import type { Clock } from "../platform/clock.ts";
import type { PeerTransport } from "../transport/peer-transport.ts";
import type { LocalShards } from "./local-shards.ts";
import type { Router } from "./routing/router.ts";

/** Creates the lease of a node. Its shards and router need not exist yet. */
export function accessLeaseOf(
  clock: Clock,
  nodeId: number,
  counterBase: number,
  transport: PeerTransport,
  shards: LocalShards,
  router: Pick<Router, "systemIndex">,
): AccessLease {
  let versions: AccessVersions | null = null;
  let [readIndex, readConf] = [-1, EMPTY_CONF];
  const read = (kind: AccessKind): number =>
    Number(readSystemValue(shards.system.replica.keyspace, versionNameOf(kind)) ?? 0);
  return new AccessLease({
    nodeId,
    clock,
    counterBase,
    versions: () => {
      const { systemIndex } = router;
      const { replica } = shards.system;
      // A new object also makes the lease recompute its quorums.
      if (systemIndex >= 0 && (systemIndex !== readIndex || replica.conf !== readConf)) {
        [readIndex, readConf] = [systemIndex, replica.conf];
        versions = { users: read("users"), scripts: read("scripts") };
      }
      return versions;
    },
    systemConf: () => shards.system.replica.conf,
    ledConfs: () =>
      [...shards.values()].flatMap((shard) => (shard.replica.isLeader ? [shard.replica.conf] : [])),
    shardVoters: () =>
      shards.plan.shards.map(({ id, nodes = [] }) => shards.get(id)?.replica.conf.voters ?? nodes),
    send: (to, message) => void transport.send(to, message),
  });
}
