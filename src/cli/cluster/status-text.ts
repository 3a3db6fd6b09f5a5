// Formats the output of `kvorum status` as text or JSON: a table of nodes, followed by warnings and
// advice for the operator.
import type {
  BackupReport,
  CrossShardPrefix,
  StandbyReport,
  DistributionReport,
  StatusReport,
} from "../../server/report/types.ts";
import { type QueriedNode, startupText } from "./cluster-status.ts";
import { crossShardLines } from "./cross-shard-text.ts";
import { standbyText } from "./standby-text.ts";
import { busyValueLines, corruptionLines, scrubLines } from "./scrub-text.ts";
import { placementLines } from "./placement-text.ts";
import { durationText, lagText } from "../../base/durations.ts";
import { transferLines } from "./transfer-text.ts";
import { RUNBOOK } from "../../base/runbook.ts";
import { bytesText } from "../../base/sizes.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { type Column, textTable, wrapIndented } from "../../terminal/text-table.ts";

type QueriedNodes = readonly QueriedNode[];
type Prefixes = readonly CrossShardPrefix[] | null;

const COLUMNS: readonly Column[] = [
  { heading: "NODE", side: "right" },
  { heading: "ZONE" },
  { heading: "ADDRESS" },
  { heading: "ROLE" },
  { heading: "TERM", side: "right" },
  { heading: "APPLIED", side: "right" },
  { heading: "LAG", side: "right" },
  { heading: "KEYS", side: "right" },
  { heading: "MEMORY", side: "right" },
  { heading: "DISK", side: "right" },
  { heading: "FREE", side: "right" },
  { heading: "LEADS", side: "right" },
];
/** The tolerated lag in entries, for older releases that report only log indexes. */
const LAG_ENTRIES = 100;

const DAY_MS = 24 * 60 * 60_000;
/** The same threshold as for the warning in the server log. */
const CERTIFICATE_NOTICE_MS = 14 * DAY_MS;
const DISK_FULL_NOTICE_MS = 2 * DAY_MS;

/** Formats the status as text. The lines below the table are wrapped at `columns`. */
export function statusText(
  nodes: QueriedNodes,
  columns: number = Infinity,
  prefixes: Prefixes = null,
): string {
  const leader = leaderOf(nodes);
  const hidden = new Set<string>();
  if (nodes.every(({ zone }) => zone === "")) hidden.add("ZONE");
  if (nodes.every(({ report }) => (report?.diskBytes ?? null) === null)) hidden.add("DISK");
  if (nodes.every(({ report }) => report?.room === undefined)) hidden.add("FREE");
  if ((leader?.shards.length ?? 0) <= 1) hidden.add("LEADS");
  const isShown = (_: unknown, at: number): boolean => !hidden.has(COLUMNS[at]!.heading);
  const rows = nodes.map((node) =>
    [...rowOf(node, leader), leadsText(node, leader)].filter(isShown),
  );
  const following = standbyReportOf(nodes);
  const follows = following === null ? [] : [`this cluster ${standbyText(following)}`];
  const crossing = crossShardLines(leader?.sharing?.crossShard, prefixes);
  const lines = [
    ...adviceOn(nodes),
    ...crossing,
    ...follows,
    ...scrubLines(nodes),
    ...backupLines(nodes),
  ];
  const advice = lines.map((line) => wrapIndented(line, columns));
  return [...textTable(COLUMNS.filter(isShown), rows), "", ...advice].join("\n");
}

/**
 * Returns the report of the self-declared leader with the highest term. With several shards, the
 * leader of the system shard (shard 1) is preferred, because that shard holds the cluster-wide
 * state. Falls back to {@link leaderStandInOf}.
 */
function leaderOf(nodes: QueriedNodes): StatusReport | null {
  const leaders = membersOf(nodes).flatMap(({ report }) =>
    report?.role === "leader" ? [report] : [],
  );
  const systemShardLeaders = leaders.filter(({ nodeId, leaderId, shards }) => {
    return shards.length === 0 || leaderId === nodeId;
  });
  let leader: StatusReport | null = null;
  for (const report of systemShardLeaders.length === 0 ? leaders : systemShardLeaders) {
    if (report.term >= (leader?.term ?? 0)) leader = report;
  }
  return leader ?? leaderStandInOf(nodes);
}

function isRemoved({ report }: QueriedNode): boolean {
  return report?.isRemoved === true;
}

function membersOf(nodes: QueriedNodes): QueriedNodes {
  return nodes.filter((node) => !isRemoved(node));
}

/** A removed node no longer receives membership changes, so its member list may be stale. */
function isListOutdated(nodes: QueriedNodes): boolean {
  return nodes.some((node) => node.isSeed && isRemoved(node));
}

/** Returns a follower's report in place of a leader that is up but unreachable from here. */
function leaderStandInOf(nodes: QueriedNodes): StatusReport | null {
  const indirect = new Set(
    nodes.filter(({ isUpIndirectly }) => isUpIndirectly).map(({ nodeId }) => nodeId),
  );
  return (
    nodes.find(({ report }) => report !== null && indirect.has(report.leaderId))?.report ?? null
  );
}

/** Returns the entry for `nodeId` in another node's report. */
function seenBy(
  observer: StatusReport | null,
  nodeId: number | null,
): StatusReport["nodes"][number] | undefined {
  return observer?.nodes.find(({ id }) => id === nodeId);
}

/** Returns `2/6` if the node leads two of six shards. */
function leadsText(node: QueriedNode, leader: StatusReport | null): string {
  if (leader === null || isRemoved(node) || (node.report === null && !node.isUpIndirectly))
    return "-";
  const led = leader.shards.filter((shard) => shard.leader === node.nodeId);
  return `${led.length}/${leader.shards.length}`;
}

function rowOf(
  { address, nodeId, zone, report, start, isUpIndirectly }: QueriedNode,
  leader: StatusReport | null,
): readonly string[] {
  const place = [String(nodeId ?? "?"), zone || "-", address];
  if (isUpIndirectly && leader !== null) {
    const { isVoter = false, lagBytes = null, lagMs = null } = seenBy(leader, nodeId) ?? {};
    const follows = isVoter ? "follower" : "learner";
    const role = leader.leaderId === nodeId ? "leader" : follows;
    const lag = lagBytes === null ? "-" : lagText(lagBytes, lagMs!);
    return [...place, role, "?", "?", lag, "?", "?", "?", "?"];
  }
  const waiting = start?.isJoining === true ? "empty" : "starting";
  const absence = start === null ? "down" : waiting;
  if (report === null) return [...place, absence, "-", "-", "-", "-", "-", "-", "-"];
  if (report.isRemoved === true) return [...place, "removed", "-", "-", "-", "-", "-", "-", "-"];
  return [
    ...place,
    report.role === "follower" && !isVoting(report, leader) ? "learner" : report.role,
    String(report.term),
    String(report.appliedIndex),
    // A node that leads some shards is a follower in others, so it can lag too.
    report.role === "leader" && report.shards.length === 0
      ? "-"
      : (lagOf(report, leader)?.text ?? "-"),
    String(report.keys),
    bytesText(report.residentBytes),
    report.diskBytes === null ? "-" : bytesText(report.diskBytes),
    report.room === undefined ? "-" : bytesText(report.room.freeBytes),
  ];
}

/** Prefers the leader's view, because a node that has just joined may not know its role yet. */
function isVoting({ nodeId, role }: StatusReport, leader: StatusReport | null): boolean {
  if (leader === null || leader.nodes.length === 0) return role !== "learner";
  return seenBy(leader, nodeId)?.isVoter === true;
}

/** How far a node is behind the leader's log. */
interface Lag {
  /** For example `5.9 MiB, 12 s`, or `0` if the node is caught up. */
  readonly text: string;
  /** True if the node is too far behind to take over immediately. */
  readonly isBehind: boolean;
}

/** Returns null if there is no leader. */
function lagOf(report: StatusReport, leader: StatusReport | null): Lag | null {
  if (leader === null) return null;
  if (leader.nodes.length === 0) {
    const entries = Math.max(0, leader.lastIndex - report.appliedIndex);
    return { text: `${entries} entries`, isBehind: entries > LAG_ENTRIES };
  }
  const { lagBytes = null, lagMs, isBehind } = seenBy(leader, report.nodeId) ?? {};
  if (lagBytes === null) return { text: "unknown", isBehind: true };
  return { text: lagText(lagBytes, lagMs!), isBehind: isBehind! };
}

/** Returns the reports of the reachable nodes that lag too much. */
function behindNodes(nodes: QueriedNodes, leader: StatusReport): StatusReport[] {
  const others = nodes.flatMap(({ report }) => {
    const isLeader = report === leader && report.role === "leader";
    return report === null || (isLeader && report.shards.length === 0) ? [] : [report];
  });
  return others.filter((report) => lagOf(report, leader)?.isBehind === true);
}

/** Returns the IDs of the nodes that lag too much and are up but unreachable from here. */
function behindIndirectNodes(nodes: QueriedNodes, leader: StatusReport): number[] {
  const indirect = nodes.flatMap(({ isUpIndirectly, nodeId }) => (isUpIndirectly ? [nodeId!] : []));
  return indirect.filter((id) => seenBy(leader, id)?.isBehind === true);
}

/**
 * Whether every node is up, caught up and accepts writes, and there are several voters. A rolling
 * upgrade waits for this before each node.
 */
function isHealthy(listed: QueriedNodes): boolean {
  const nodes = membersOf(listed);
  const leader = leaderOf(nodes);
  return (
    !isListOutdated(listed) &&
    leader !== null &&
    leader.voters > 1 &&
    leaderlessShards(leader).length === 0 &&
    nodes.every(
      ({ report, isUpIndirectly }) =>
        isUpIndirectly || (report?.writeRefusal === "" && !report.isLogFull),
    ) &&
    behindIndirectNodes(nodes, leader).length === 0 &&
    behindNodes(nodes, leader).length === 0
  );
}

/**
 * Returns the lines about the cluster as a whole: urgent problems, its overall state, then details.
 */
export function adviceOn(nodes: QueriedNodes): string[] {
  const members = membersOf(nodes);
  const removed = nodes.filter(isRemoved).map(({ nodeId, address }) => {
    return (
      `node ${nodeId} (${address}) was removed from the cluster and no longer serves ` +
      "requests. Stop it"
    );
  });
  if (!isListOutdated(nodes)) return [...adviceOnMembers(members), ...removed];
  const member = members.find(({ report }) => report !== null);
  const example = member === undefined ? "" : `, such as ${member.address}`;
  return [
    ...removed,
    `this list is from a removed node and may be outdated. Connect to a member${example}`,
  ];
}

function adviceOnMembers(nodes: QueriedNodes): string[] {
  const leader = leaderOf(nodes);
  const count = nodes.length;
  const unresponsive = nodes.filter(({ report, start }) => report === null && start === null);
  const down = unresponsive.filter(({ isUpIndirectly }) => !isUpIndirectly);
  const transfers = nodes.flatMap(({ report }) => report?.transfers ?? []);
  // A new node learns the members from its first snapshot.
  if (transfers.length > 0 && nodes.every(({ report }) => (report?.voters ?? 0) === 0)) {
    const advice = "this node is still joining. For the whole cluster, connect to another member";
    return [advice, ...transferLines(transfers, false)];
  }
  if (leader === null) {
    const effect = "no leader: reads and writes fail with CLUSTERDOWN";
    return [effect, noLeaderText(nodes), ...downLines(down), ...startingLines(nodes)];
  }
  const { voters } = leader;
  const behind = behindNodes(nodes, leader);
  const failover =
    voters === 1
      ? singleVoterText(count, leader.hosts)
      : failoverText(weakestVoters(nodes, leader, behind), leader.shards.length > 0);
  const first = isHealthy(nodes) ? `healthy: ${failover}` : failover;
  const waiting = behind.filter(({ nodeId }) => transfers.every(({ to }) => to !== nodeId));
  return [
    ...writeRejectionLines(nodes),
    ...fullDiskLines(nodes),
    ...corruptionLines(nodes),
    ...leaderlessShardLines(leader),
    first,
    ...placementLines(placementOf(nodes, leader), leader.hosts),
    ...downLines(down),
    ...unresponsive.filter(({ isUpIndirectly }) => isUpIndirectly).map(unreachableText),
    ...nodes.flatMap(diskSpaceLines),
    ...busyValueLines(nodes),
    ...certificateLines(nodes),
    ...startingLines(nodes),
    ...transferLines(transfers, leader.shards.length > 0),
    ...waiting.map((report) => behindText(report, leader)),
  ];
}

/**
 * Returns the distribution report, without the capacity forecast of nodes that already get a
 * warning about disk space.
 */
function placementOf(
  nodes: QueriedNodes,
  { sharing }: StatusReport,
): DistributionReport | undefined {
  if (sharing === undefined) return undefined;
  const short = new Set(
    nodes.filter((node) => diskSpaceLines(node).length > 0).map(({ nodeId }) => nodeId),
  );
  const capacities = sharing.capacities.map((each) =>
    short.has(each.nodeId) ? Object.assign({}, each, { leftMs: null }) : each,
  );
  return { ...sharing, capacities };
}

function startingLines(nodes: QueriedNodes): string[] {
  return nodes.flatMap(({ start, nodeId, address }) => {
    return start === null ? [] : [startupText(start, nodeId === null ? address : `node ${nodeId}`)];
  });
}

/** Returns the shards that own slots but have no leader, so that their keys are unavailable. */
function leaderlessShards({ shards }: StatusReport): StatusReport["shards"] {
  return shards.filter(({ slots, leader }) => slots > 0 && leader === 0);
}

function leaderlessShardLines(report: StatusReport): string[] {
  const ids = leaderlessShards(report).map(({ id }) => id);
  if (ids.length === 0) return [];
  const [noun, whose] = ids.length === 1 ? ["shard", "its"] : ["shards", "their"];
  return [
    `no leader for ${noun} ${ids.join(", ")}: commands on ${whose} keys wait, then fail`,
    `start the nodes that are down; if their data is lost, see kvorum shard abandon in ${RUNBOOK}`,
  ];
}

function behindText(report: StatusReport, leader: StatusReport): string {
  const name = `node ${report.nodeId}`;
  if (seenBy(leader, report.nodeId)?.lagBytes === null)
    return `${name} has not responded to the leader yet`;
  return `${name} is behind (${lagOf(report, leader)!.text}) and catching up`;
}

/** Explains why there is no leader. Usually too few voters are reachable. */
function noLeaderText(nodes: QueriedNodes): string {
  const voters = Math.max(...nodes.map(({ report }) => report?.voters ?? 0));
  const reachable = voters - lostVoters(nodes, voters);
  const needed = Math.floor(voters / 2) + 1;
  if (reachable >= needed)
    return "an election is in progress, or the nodes cannot reach each other";
  const count = `${reachable} of ${voters} voters reachable, but a quorum requires ${needed}`;
  const empty = nodes.filter(({ start }) => start?.isJoining === true).length;
  if (voters - empty < needed) {
    return `${count}. The quorum is lost, because nodes without data cannot vote: see ${RUNBOOK}`;
  }
  return `${count}. Start the other voters; if their data is lost, see ${RUNBOOK}`;
}

/** Counts the missing voters by subtraction, because a down node cannot report whether it votes. */
function lostVoters(nodes: QueriedNodes, voters: number): number {
  const leader = leaderOf(nodes);
  const reachableVoters = nodes.filter(({ report, isUpIndirectly, nodeId }) => {
    if (isUpIndirectly) return seenBy(leader, nodeId)?.isVoter === true;
    return report !== null && isVoting(report, leader);
  });
  return Math.max(0, voters - reachableVoters.length);
}

function singleVoterText(count: number, hosts: number): string {
  if (count === 1)
    return "single node: no replication and no failover. Add two nodes with kvorum server --join";
  if (hosts === 1) {
    return (
      "single host: no replicas on other hosts and no failover. " +
      "Add two hosts with kvorum server --join"
    );
  }
  if (hosts === 2 && count > 2) {
    return "no failover yet: 2 hosts, and only one of them votes. Add a third host";
  }
  if (count === 2) return "no failover yet: 2 nodes, one voter and one learner. Add a third node";
  return `no failover yet: ${count} nodes, learners are catching up`;
}

/** The number of voters in a shard, and how many of them are down or lagging. */
interface VoterHealth extends Readonly<Record<"voters" | "down" | "behind", number>> {
  /** The shards that have this set of voters. Empty if an older release does not report them. */
  readonly shards: readonly number[];
}

function spareVotersOf({ voters, down, behind }: VoterHealth): number {
  return Math.floor((voters - 1) / 2) - down - behind;
}

/**
 * Finds the set of voters that tolerates the fewest further failures. The system shard alone is not
 * enough, because it often has more voters than other shards.
 */
function weakestVoters(
  nodes: QueriedNodes,
  leader: StatusReport,
  late: readonly StatusReport[],
): VoterHealth {
  const { voters, sharing } = leader;
  const indirectLate = behindIndirectNodes(nodes, leader);
  const lateVoters =
    late.filter((report) => isVoting(report, leader)).length +
    indirectLate.filter((id) => seenBy(leader, id)!.isVoter).length;
  const lateIds = new Set([...late.map(({ nodeId }) => nodeId), ...indirectLate]);
  const up = new Set(
    nodes.flatMap(({ report, isUpIndirectly, nodeId }) =>
      report || isUpIndirectly ? [nodeId] : [],
    ),
  );
  const others = (sharing?.voterSets ?? []).map((ids, at) => ({
    shards: sharing?.voterSetShards?.[at] ?? [],
    voters: ids.length,
    down: ids.filter((id) => !up.has(id)).length,
    behind: ids.filter((id) => lateIds.has(id)).length,
  }));
  const first = {
    shards: [SYSTEM_SHARD],
    voters,
    down: lostVoters(nodes, voters),
    behind: lateVoters,
  };
  return others.reduce(
    (weakest, each) => (spareVotersOf(each) < spareVotersOf(weakest) ? each : weakest),
    first,
  );
}

function failoverText(weakest: VoterHealth, isSharded: boolean): string {
  const { shards, voters, down, behind } = weakest;
  if (voters === 1)
    return "some shards have only one voter, so their keys are unavailable if its host fails";
  const tolerated = Math.floor((voters - 1) / 2);
  const left = spareVotersOf(weakest);
  const failures = tolerated === 1 ? "failure" : "failures";
  const whole = `${voters} voters, tolerates ${tolerated} ${failures}`;
  if (down + behind === 0) return whole;
  if (down > tolerated) {
    const lost = `lost quorum (${down} of ${voters} voters unreachable)`;
    if (!isSharded) return `the cluster has ${lost}: writes are blocked`;
    if (shards.length > 1)
      return `shards ${shards.join(", ")} have ${lost}: writes to them are blocked`;
    const name = shards.length === 0 ? "a shard" : `shard ${shards[0]}`;
    return `${name} has ${lost}: writes to it are blocked`;
  }
  const state = [
    `${voters} voters`,
    ...(down > 0 ? [`${down} down`] : []),
    ...(behind > 0 ? [`${behind} behind`] : []),
  ].join(", ");
  if (left > 0) return `${state}: tolerates ${left} more ${left === 1 ? "failure" : "failures"}`;
  return `${state}: one more failure will block writes`;
}

function downLines(down: QueriedNodes): string[] {
  return down.map(({ address, failure }) => {
    return failure.includes(address) ? failure : `${address} is unreachable: ${failure}`;
  });
}

/** The other nodes can reach this node, so the problem is on the host that runs the command. */
function unreachableText({ nodeId, address, failure }: QueriedNode): string {
  return `node ${nodeId} (${address}) is up, but cannot be reached from here: ${failure}`;
}

/** Warns about expiring certificates. A cluster's certificates often all expire on the same day. */
function certificateLines(nodes: QueriedNodes): string[] {
  const nowMs = Date.now();
  return nodes.flatMap(({ report, nodeId, address }) => {
    const endMs = report?.certificateEndMs ?? Infinity;
    if (endMs - nowMs > CERTIFICATE_NOTICE_MS) return [];
    const days = Math.floor((endMs - nowMs) / DAY_MS);
    const verb = endMs < nowMs ? "expired" : `expires in ${days} ${days === 1 ? "day" : "days"},`;
    const date = new Date(endMs).toISOString().slice(0, 10);
    return [`a certificate of node ${nodeId} (${address}) ${verb} on ${date}. Renew it`];
  });
}

/** Prefers the leader's report. Undefined if no reachable node's release reports backups. */
function backupsOf(nodes: QueriedNodes): readonly BackupReport[] | undefined {
  return leaderOf(nodes)?.backups ?? nodes.find(({ report }) => report?.backups)?.report?.backups;
}

/** Returns the standby status, preferably the leader's. Null if the cluster is not a standby. */
function standbyReportOf(nodes: QueriedNodes): StandbyReport | null {
  const report = leaderOf(nodes) ?? nodes.find((node) => node.report !== null)?.report;
  return report?.following ?? null;
}

/** Describes the newest backup. Backups do not affect whether the cluster counts as healthy. */
function backupLines(nodes: QueriedNodes): string[] {
  const backups = backupsOf(nodes);
  if (backups === undefined) return [];
  if (backups.length === 0) return ["no backup yet. To create one, run kvorum backup DIR"];
  const { where, timeMs, ageMs, follows, isOld } = backups[0]!;
  const reach = `up to ${new Date(timeMs).toISOString()} (${durationText(ageMs)} ago) in ${where}`;
  if (!isOld) return [`backup: ${reach}${follows ? ", continuous" : ""}`];
  const advice = follows ? "The continuous backup (--follow) has stopped" : "Create a new backup";
  return [`the latest backup is stale: ${reach}. ${advice}`];
}

/** Groups nodes that reject writes for the same reason, because one node is usually the cause. */
function writeRejectionLines(nodes: QueriedNodes): string[] {
  const idsBy = new Map<string, number[]>();
  for (const { report } of nodes) {
    if (report === null || report.writeRefusal === "") continue;
    idsBy.set(report.writeRefusal, [...(idsBy.get(report.writeRefusal) ?? []), report.nodeId]);
  }
  return [...idsBy].map(([reason, ids]) => {
    const who = ids.length === 1 ? `node ${ids[0]} rejects` : `nodes ${ids.join(", ")} reject`;
    return `${who} writes: ${reason}`;
  });
}

/** Covers followers with a full disk, which still accept writes. A leader would reject them. */
function fullDiskLines(nodes: QueriedNodes): string[] {
  const full = nodes.filter(
    ({ report }) => report?.isLogFull === true && report.writeRefusal === "",
  );
  return full.map(({ nodeId, address }) => {
    const who = `node ${nodeId} (${address})`;
    return `the disk of ${who} is full. The node will fall behind until you free disk space`;
  });
}

/** Warns about a disk that is low on space or will soon be full. */
function diskSpaceLines({ nodeId, address, report }: QueriedNode): string[] {
  if (report?.room === undefined || report.isLogFull) return [];
  const { freeBytes, neededBytes, leftMs, isFull } = report.room;
  const disk = `the disk of node ${nodeId} (${address})`;
  const usage = `${bytesText(freeBytes)} free, ${bytesText(neededBytes)} needed for maintenance`;
  if (isFull)
    return [`warning: ${disk} is too full for new data (${usage}). Delete keys or free disk space`];
  if (leftMs !== null && leftMs > 0 && leftMs < DISK_FULL_NOTICE_MS) {
    return [
      `warning: ${disk} will be full in ${durationText(leftMs)} at the current rate (${usage})`,
    ];
  }
  return freeBytes < 2 * neededBytes ? [`warning: ${disk} is low on space (${usage})`] : [];
}

/**
 * Whether the cluster accepts writes, and the seed node (the one queried first) is still a member.
 */
export function isServing(nodes: QueriedNodes): boolean {
  const leader = leaderOf(nodes);
  if (isListOutdated(nodes)) return false;
  return leader?.writeRefusal === "" && leaderlessShards(leader).length === 0;
}

/** Formats the status as JSON. */
export function statusJson(nodes: QueriedNodes, prefixes: Prefixes = null): string {
  const leader = leaderOf(nodes);
  const summary = {
    healthy: isHealthy(nodes),
    leader: leader?.role === "leader" ? leader.nodeId : (leader?.leaderId ?? null),
    term: leader?.term ?? null,
    voters: leader?.voters ?? null,
    advice: adviceOn(nodes),
    backups: backupsOf(nodes) ?? [],
    following: standbyReportOf(nodes),
    sharing: leader?.sharing ?? null,
    ...(prefixes !== null && { crossShardPrefixes: prefixes }),
    nodes: nodes.map((node) => nodeJson(node, leader)),
    ...(leader === null || leader.shards.length === 0 ? {} : { shards: leader.shards }),
  };
  return JSON.stringify(summary, null, 2);
}

function nodeJson(node: QueriedNode, leader: StatusReport | null): object {
  const { address, name, nodeId, zone, report, failure, start, isUpIndirectly } = node;
  const who = { address, name, nodeId, zone, online: report !== null || isUpIndirectly };
  if (report === null) return { ...who, failure, start, lag: null, lagBytes: null, lagMs: null };
  const { peerTls: _a, nodes: _b, shards: _c, backups: _d, sharing: _e, ...rest } = report;
  const { joinSettings: _f, ...details } = rest;
  const lag = leader === null ? null : entriesBehind(leader, report);
  const { lagBytes = null, lagMs = null } = seenBy(leader, nodeId) ?? {};
  return { ...who, ...details, lag, lagBytes, lagMs };
}

/**
 * Returns a node's lag in log entries. The reported indexes are sums over a node's shards, so they
 * cannot be compared if nodes store different shards. The result is then null.
 */
function entriesBehind(leader: StatusReport, { appliedIndex }: StatusReport): number | null {
  const { sharing, shards, nodes, lastIndex } = leader;
  const copies = sharing?.copies ?? 0;
  const hasDifferentShards = shards.length > 1 && copies > 0 && copies < nodes.length;
  return hasDifferentShards ? null : Math.max(0, lastIndex - appliedIndex);
}
