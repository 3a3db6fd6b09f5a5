// The fields with which a Sentinel describes the master, its replicas and the other Sentinels. All
// of Redis's fields are present, because clients parse them. Those without a counterpart are 0.
import { limits } from "../../base/limits/limits.ts";
import { clusterName, nodeName } from "../../cluster/names.ts";
import type { MasterWatch } from "./master-watch.ts";
import { addressOf, type Instance } from "./topology.ts";

/** The fields of one instance, in the order of the reply. */
export type InstanceFields = Readonly<Record<string, string | number>>;

/** The priority that a node also reports in `INFO replication`. */
const REPLICA_PRIORITY = 100;

/** Returns the ID of a node's Sentinel, which never changes. */
export function sentinelIdOf({ topology }: MasterWatch, { nodeId }: Instance): string {
  return nodeName(`sentinel of ${topology.clusterId}`, nodeId);
}

/** Returns the reply to `SENTINEL MASTER`. */
export function masterFields(watch: MasterWatch): InstanceFields {
  const { name, master, replicas, topology } = watch;
  return {
    ...nodeFields(watch, name, "master", master),
    "config-epoch": watch.epoch,
    "num-slaves": replicas.size,
    "num-other-sentinels": topology.sentinels.length,
    quorum: topology.quorum,
    "failover-timeout": 0,
    "parallel-syncs": 0,
  };
}

/** Returns one element of the reply to `SENTINEL REPLICAS`. */
export function replicaFields(watch: MasterWatch, replica: Instance): InstanceFields {
  const { master } = watch;
  return {
    ...nodeFields(watch, addressOf(replica), "slave", replica),
    "master-link-down-time": Math.round(watch.downMs),
    "master-link-status": master.isUp && replica.isUp ? "ok" : "err",
    "master-host": master.host,
    "master-port": master.port,
    "slave-priority": REPLICA_PRIORITY,
    "slave-repl-offset": 0,
    "replica-announced": 1,
  };
}

/** Returns one element of the reply to `SENTINEL SENTINELS`. */
export function sentinelFields(watch: MasterWatch, sentinel: Instance): InstanceFields {
  const id = sentinelIdOf(watch, sentinel);
  return {
    ...commonFields(id, id, "sentinel", sentinel),
    "last-hello-message": Math.round(sentinel.silentMs),
    "voted-leader": "?",
    "voted-leader-epoch": 0,
  };
}

function nodeFields(
  { topology }: MasterWatch,
  name: string,
  role: string,
  instance: Instance,
): InstanceFields {
  const id = nodeName(clusterName(topology.clusterId), instance.nodeId);
  return {
    ...commonFields(name, id, role, instance),
    "info-refresh": Math.round(instance.silentMs),
    "role-reported": role,
    "role-reported-time": 0,
  };
}

function commonFields(name: string, id: string, role: string, instance: Instance): InstanceFields {
  const silentMs = Math.round(instance.silentMs);
  return {
    name,
    ip: instance.host,
    port: instance.port,
    runid: id,
    flags: instance.isUp ? role : `s_down,${role},disconnected`,
    "link-pending-commands": 0,
    "link-refcount": 1,
    "last-ping-sent": 0,
    "last-ok-ping-reply": silentMs,
    "last-ping-reply": silentMs,
    "down-after-milliseconds": limits.sentinelDownAfterMs,
  };
}
