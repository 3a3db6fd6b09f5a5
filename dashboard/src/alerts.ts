// Derives the alerts that the dashboard shows to operators from the cluster's state.
import { lagText, pluralize, formatSize, formatDuration } from "./format.ts";
import type { StateReport } from "../../src/server/report/types.ts";
import { errorCodeOf } from "../../src/resp/error-replies.ts";

/** A problem or a possible improvement, with advice. */
export interface Alert {
  readonly level: "bad" | "warning" | "hint";
  readonly title: string;
  readonly advice: string;
}

const RUNBOOK = "docs/operations/disaster-recovery.md";
const BUSY_MAX = 0.9;
const BEHIND_MS_MAX = 60_000;
const MEMORY_RATIO_MAX = 0.9;

/** Returns all alerts, the most severe first. */
export function alertsOf(state: StateReport): Alert[] {
  const kinds = [shardAlerts, nodeAlerts, localNodeAlerts, backupAlerts, standbyAlerts];
  return kinds
    .flatMap((kind) => kind(state))
    .toSorted((left, right) => LEVELS.indexOf(left.level) - LEVELS.indexOf(right.level));
}

const LEVELS: readonly Alert["level"][] = ["bad", "warning", "hint"];

function shardAlerts({ cluster: { shards, nodes } }: StateReport): Alert[] {
  const online = new Set(nodes.filter(({ isOnline }) => isOnline).map(({ id }) => id));
  const leaderless = shards.filter(({ leader }) => leader === null || !online.has(leader));
  if (leaderless.length === 0) return [];
  const title =
    leaderless.length === shards.length
      ? "The cluster has no leader, so reads and writes are unavailable"
      : `${pluralize(leaderless.length, "shard")} ${leaderless.length === 1 ? "has" : "have"} no leader`;
  const voters = nodes.filter(({ isVoter }) => isVoter);
  const votersUp = voters.filter(({ isOnline }) => isOnline).length;
  const needed = Math.floor(voters.length / 2) + 1;
  const lacksReplicas = leaderless.some((shard) => {
    const holders = nodes.filter(({ id, isReplica }) => !isReplica && shard.nodes.includes(id));
    const present = holders.filter(({ isOnline }) => isOnline).length;
    return present < holders.length && present * 2 <= holders.length;
  });
  const remedy = `Restart the nodes that are down. If their data is lost, see ${RUNBOOK}.`;
  let advice =
    "An election takes about a second. If this persists, the nodes cannot reach each other, " +
    `or too many of them have lost their data. See ${RUNBOOK}.`;
  if (votersUp < needed) {
    const up = `${votersUp} ${votersUp === 1 ? "is" : "are"} up`;
    advice = `A quorum requires ${needed} of ${pluralize(voters.length, "voter")}, but ${up}. ${remedy}`;
  } else if (lacksReplicas)
    advice = `Too few replicas of a shard are up to form a quorum. ${remedy}`;
  return [{ level: "bad", title, advice }];
}

/**
 * Returns how many more replicas can fail before a shard loses its quorum. Only shards that own
 * slots and are on a subset of the nodes are considered.
 */
function spareReplicas({ nodes, shards }: StateReport["cluster"]): number {
  const eligible = nodes.filter(({ isReplica }) => !isReplica);
  const spares = shards.map(({ slots, nodes: ids }) => {
    const holders = eligible.filter(({ id }) => ids.includes(id));
    if (slots.length === 0 || holders.length === 0 || holders.length === eligible.length)
      return Infinity;
    return holders.filter(({ isOnline }) => isOnline).length - Math.floor(holders.length / 2) - 1;
  });
  return Math.min(...spares);
}

/** Explains why a cluster whose nodes are all up cannot tolerate a failure. */
function noFailoverAlert(nodes: StateReport["cluster"]["nodes"]): Alert {
  const eligible = nodes.filter(({ isReplica }) => !isReplica);
  const hosts = new Set(eligible.map(({ id, hostLabel }) => hostLabel || id)).size;
  if (hosts >= 3) {
    const voters = pluralize(nodes.filter(({ isVoter }) => isVoter).length, "voter");
    const advice =
      "New nodes become voters once they have caught up, unless the replication factor is 1.";
    return { level: "hint", title: `No failover: the cluster has only ${voters}`, advice };
  }
  const noun = hosts === eligible.length ? "node" : "host";
  const title = `No failover: the cluster has only ${pluralize(hosts, noun)}`;
  const advice = `Three ${noun}s tolerate one failure. To add one, start it with --join HOST:PORT.`;
  return { level: "hint", title, advice };
}

function nodeAlerts({ cluster }: StateReport): Alert[] {
  const { nodes } = cluster;
  const alerts: Alert[] = [];
  const voters = nodes.filter(({ isVoter }) => isVoter);
  const offline = nodes.filter(({ isOnline }) => !isOnline);
  const majority = Math.floor(voters.length / 2) + 1;
  const spare = voters.filter(({ isOnline }) => isOnline).length - majority;
  const behind = nodes.filter(({ isOnline, isBehind }) => isOnline && isBehind === true);
  const spareVotes = spare - behind.filter(({ isVoter }) => isVoter).length;
  const spareNow = Math.min(spareVotes, spareReplicas(cluster));
  for (const { id, host, port } of offline) {
    const rest =
      spareNow > 0
        ? `The cluster can tolerate ${pluralize(spareNow, "more node failure")}.`
        : "The cluster cannot tolerate another node failure.";
    // A node cannot be removed without a quorum.
    const advice =
      spare < 0
        ? "Too few voters are up to form a quorum. Restart that node."
        : `${rest} Restart that node, or remove it.`;
    alerts.push({
      level: spare < 0 ? "bad" : "warning",
      title: `Node ${id} (${host}:${port}) is down`,
      advice,
    });
  }
  if (offline.length === 0 && spare <= 0) alerts.push(noFailoverAlert(nodes));
  for (const { id, host, port } of nodes.filter(({ isLogFull }) => isLogFull)) {
    const advice = "The node is falling behind. Free up disk space, and it resumes automatically.";
    alerts.push({
      level: "warning",
      title: `The disk of node ${id} (${host}:${port}) is full`,
      advice,
    });
  }
  for (const node of behind) {
    const risk =
      node.isVoter && spareNow <= 0
        ? "Another node failure would stall writes until it catches up. "
        : "";
    const why = node.isLogFull
      ? "Its disk is full."
      : "If this persists and it is not receiving a snapshot, its disk or network is too slow.";
    const advice = `${risk}${why}`;
    alerts.push({
      level: "warning",
      title: `Node ${node.id} (${node.host}:${node.port}) is lagging by ${lagText(node)}`,
      advice,
    });
  }
  return alerts;
}

/**
 * Warns about an overdue backup. There is no alert without any backup, which may be intentional.
 */
export function backupAlerts({ backups: [newest] }: StateReport): Alert[] {
  if (newest?.isOld !== true) return [];
  const title = `The newest backup is ${formatDuration(newest.ageMs / 1000)} old`;
  const advice = newest.follows
    ? `The continuous backup has stopped or is receiving no data. Check ${newest.where}.`
    : `Take a new backup. The last one was written to ${newest.where}.`;
  return [{ level: "warning", title, advice }];
}

/**
 * Returns the alerts of a standby cluster. They match `KvorumSecondRegionBehind` in deploy/, except
 * that stalled replication is reported immediately.
 */
export function standbyAlerts({ following }: StateReport): Alert[] {
  if (following === null) return [];
  const { source, state, behindMs, problem } = following;
  if (state === "stopped") {
    const choice =
      "Run kvorum cluster follow to retry, or kvorum cluster promote --force to end replication.";
    const title = `Replication from the primary cluster ${source} has stopped`;
    return [{ level: "bad", title, advice: `Reason: ${problem}. ${choice}` }];
  }
  if (problem !== null) {
    const advice = `Reason: ${problem}. Replication resumes automatically once this is resolved.`;
    const title = `Replication from the primary cluster ${source} is stalled`;
    return [{ level: "warning", title, advice }];
  }
  if (behindMs === null || behindMs <= BEHIND_MS_MAX) return [];
  const title = `This standby cluster is ${formatDuration(behindMs / 1000)} behind ${source}`;
  const advice = "If this persists, the network or this cluster is too slow, or the clocks differ.";
  return [{ level: "warning", title, advice }];
}

function localNodeAlerts({ snapshot, memory, loopBusyRatio, writeRefusal }: StateReport): Alert[] {
  const alerts: Alert[] = [];
  if (writeRefusal !== null) {
    const [title, remedy] =
      errorCodeOf(writeRefusal) === "OOM"
        ? ["Writes are rejected because memory is full", "Delete keys or raise maxmemory"]
        : ["Writes are rejected because the disk is full", "Free up disk space"];
    const advice = `Reads still work. ${remedy}, and writes resume automatically. ${writeRefusal}`;
    alerts.push({ level: "bad", title, advice });
  }
  if (!snapshot.isLastOk) {
    const advice =
      "No data is lost, but the Raft log keeps growing. See the server log for the cause.";
    alerts.push({ level: "warning", title: "The last snapshot failed", advice });
  }
  if (
    writeRefusal === null &&
    !memory.isCache &&
    memory.maxBytes > 0 &&
    memory.dataBytes > memory.maxBytes * MEMORY_RATIO_MAX
  ) {
    const title = `Memory is nearly full: ${formatSize(memory.dataBytes)} of ${formatSize(memory.maxBytes)}`;
    const advice =
      "At the limit, keys are evicted or writes are rejected, depending on maxmemory-policy.";
    alerts.push({ level: "warning", title, advice });
  }
  if (loopBusyRatio > BUSY_MAX) {
    const advice =
      "Expect higher latency. Balance clients across the nodes, or check the slow log.";
    alerts.push({ level: "warning", title: "This node's event loop is saturated", advice });
  }
  return alerts;
}
