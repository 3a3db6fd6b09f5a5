// The problems that any node can see: those of quorums, members, backups and standby replication.
import { durationText } from "../../../base/durations.ts";
import { limits } from "../../../base/limits/limits.ts";
import { RUNBOOK } from "../../../base/runbook.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { listText } from "./problem-text.ts";
import { voterSetsOf } from "./quorums.ts";
import type { ClusterFacts, Finding, MemberFacts, Rule } from "./rule.ts";

const ELECTION = "An election is in progress, or the nodes cannot reach each other";

/** Rules of the same severity are shown in this order. */
export const clusterRules: readonly Rule<ClusterFacts>[] = [
  {
    code: "no-leader",
    severity: "critical",
    blocksWrites: true,
    meaning: "The system shard (shard 1) has no leader, or no quorum.",
    remedy: "Start the voters that are down, or restore the network between them",
    find: findNoLeader,
  },
  {
    code: "shard-unavailable",
    severity: "critical",
    blocksWrites: true,
    meaning: "Another shard that owns slots has no leader, or no quorum.",
    remedy:
      "Start the nodes that are down; if their data is lost, see kvorum shard abandon " +
      `in ${RUNBOOK}`,
    find: findUnavailableShards,
  },
  {
    code: "node-down",
    severity: "degraded",
    impairsVoter: true,
    meaning: "A member is disconnected, or has sent no heartbeat for `silentNodeMs`.",
    remedy: "Start it, or check its network. If it will not return, run kvorum node remove",
    find(facts) {
      const { up, quorum } = voterSetsOf(facts)[0]!;
      // A node cannot be removed without a quorum.
      const advice = up.length < quorum ? { remedy: "Start it, or check its network" } : {};
      return facts.members.flatMap(({ id, isUp }) =>
        isUp ? [] : [{ nodes: [id], summary: `node ${id} is down`, ...advice }],
      );
    },
  },
  {
    code: "node-lagging",
    severity: "degraded",
    impairsVoter: true,
    meaning: "A member is too far behind to take over immediately.",
    remedy: "If it does not catch up and is not receiving a snapshot, check its disk and network",
    find: ({ members }) =>
      members.flatMap(({ id, lagText }) => {
        if (lagText === null) return [];
        const state =
          lagText === "" ? "has not responded to the leader yet" : `is behind (${lagText})`;
        return [{ nodes: [id], summary: `node ${id} ${state}` }];
      }),
  },
  {
    code: "no-failover",
    severity: "degraded",
    meaning: "The cluster has fewer than three voters.",
    remedy: "Run nodes on three hosts",
    find: findNoFailover,
  },
  {
    code: "standby-stopped",
    severity: "critical",
    meaning: "A standby cluster could not apply a change, and no longer replicates.",
    remedy:
      "Run kvorum cluster follow to retry, or kvorum cluster promote --force to end replication",
    find({ report: { following } }) {
      if (following?.state !== "stopped") return null;
      return {
        summary:
          `this cluster has stopped replicating from ${following.source}: ` +
          `${following.problem}`,
      };
    },
  },
  {
    code: "standby-behind",
    severity: "warning",
    meaning: "A standby cluster receives no changes, or lags by more than `standbyLagWarningMs`.",
    remedy:
      "Check the primary cluster, the network and the clocks. Replication resumes automatically",
    find({ report: { following } }) {
      if (following === undefined || following.state === "stopped") return null;
      const { source, problem, behindMs } = following;
      if (problem !== null)
        return { summary: `replication from the primary cluster ${source} is stalled: ${problem}` };
      if (behindMs === null || behindMs <= limits.standbyLagWarningMs) return null;
      return { summary: `this standby cluster is ${durationText(behindMs)} behind ${source}` };
    },
  },
  {
    code: "backup-stale",
    severity: "warning",
    meaning:
      "The newest backup is older than `backupAgeMsMax`, or `continuousBackupAgeMsMax` " +
      "if it is continuous.",
    remedy: "Create a new backup",
    find({ report }) {
      const newest = report.backups[0];
      if (newest?.isOld !== true) return null;
      const { timeMs, ageMs, where, follows } = newest;
      const summary =
        `the latest backup is stale: up to ${new Date(timeMs).toISOString()} ` +
        `(${durationText(ageMs)} ago) in ${where}`;
      const remedy = "The continuous backup (--follow) has stopped or is delayed. Read its log";
      return follows ? { summary, remedy } : { summary };
    },
  },
];

function isMissing(leader: number, { members }: ClusterFacts): boolean {
  return leader === 0 || members.some(({ id, isUp }) => id === leader && !isUp);
}

function findNoLeader(facts: ClusterFacts): Finding | null {
  const { report, members } = facts;
  const { up, size, quorum } = voterSetsOf(facts)[0]!;
  if (up.length >= quorum && !isMissing(report.leaderId, facts)) return null;
  const summary = report.shards.some(
    ({ id, leader }) => id !== SYSTEM_SHARD && !isMissing(leader, facts),
  )
    ? "no leader for shard 1: commands on its keys and changes to the cluster fail"
    : "no leader: reads and writes fail with CLUSTERDOWN";
  const shards = [SYSTEM_SHARD];
  // A new node learns the voters from its first snapshot.
  if (size === 0)
    return {
      shards,
      summary: "this node is still joining",
      remedy: "For the whole cluster, connect to another member",
    };
  if (up.length >= quorum)
    return { shards, summary, remedy: `${ELECTION}. If this persists, see ${RUNBOOK}` };
  const count = `${up.length} of ${size} voters reachable, but a quorum requires ${quorum}`;
  const advice =
    size - members.filter(({ isEmpty }) => isEmpty).length < quorum
      ? "The quorum is lost, because nodes without data cannot vote:"
      : "Start the other voters; if their data is lost,";
  return { shards, summary, remedy: `${count}. ${advice} see ${RUNBOOK}` };
}

function findUnavailableShards(facts: ClusterFacts): Finding | null {
  const sets = voterSetsOf(facts);
  const lost = new Set(
    sets.flatMap(({ up, quorum, shards }) => (up.length < quorum ? shards : [])),
  );
  const shards = facts.report.shards
    .filter(
      ({ id, slots, leader }) =>
        id !== SYSTEM_SHARD && slots > 0 && (lost.has(id) || isMissing(leader, facts)),
    )
    .map(({ id }) => id);
  if (shards.length === 0) return null;
  const whose = shards.length === 1 ? "its" : "their";
  const which = listText("shard", shards);
  const summary = `no leader for ${which}: commands on ${whose} keys wait, then fail`;
  // Abandoning a shard requires the system shard.
  if (lost.has(SYSTEM_SHARD)) return { shards, summary, remedy: "Start the nodes that are down" };
  const hasQuorum = (id: number): boolean =>
    !lost.has(id) && sets.some((set) => set.shards.includes(id));
  if (!shards.every(hasQuorum)) return { shards, summary };
  return { shards, summary, remedy: `${ELECTION}. If this persists, see ${RUNBOOK}` };
}

function findNoFailover({ report: { voters, hosts }, members }: ClusterFacts): Finding | null {
  const { length } = members;
  // No host can be added while one of two voters is down.
  if (voters === 0 || voters > 2 || (voters === 2 && members.some(isVoterDown))) return null;
  if (length === 1)
    return {
      summary: "single node: no replication and no failover",
      remedy: "Add two nodes with kvorum server --join",
    };
  if (hosts === 1)
    return {
      summary: "single host: no replicas on other hosts and no failover",
      remedy: "Add two hosts with kvorum server --join",
    };
  const who = voters === 1 ? "only one of them votes" : "writes need both voters";
  if (hosts === 2)
    return { summary: `no failover yet: 2 hosts, and ${who}`, remedy: "Add a third host" };
  return {
    summary: `no failover yet: ${length} nodes, and ${who}`,
    remedy: "Wait until the learners have caught up",
  };
}

function isVoterDown({ isVoter, isUp }: MemberFacts): boolean {
  return isVoter && !isUp;
}
