// Tests the alerts that the dashboard derives from the cluster state that a node reports.
import { expect, test } from "vitest";
import { alertsOf } from "../../dashboard/src/alerts.ts";
import type { StandbyReport, NodeReport, StateReport } from "../../src/server/report/types.ts";

function node(id: number, overrides: Partial<NodeReport> = {}): NodeReport {
  return {
    id,
    name: `${id}`.repeat(40),
    host: "127.0.0.1",
    port: 7000 + id,
    httpPort: 9000 + id,
    peerPort: 17_000 + id,
    isSelf: id === 1,
    isOnline: true,
    isVoter: true,
    zone: "",
    hostLabel: "",
    isReplica: false,
    leads: id === 1 ? ["shard"] : [],
    durableIndex: null,
    lag: null,
    lagBytes: 0,
    lagMs: 0,
    isBehind: false,
    isLogFull: false,
    ...overrides,
  };
}

function stateOf(...nodes: NodeReport[]): StateReport {
  const leader = nodes.find(({ leads }) => leads.length > 0)?.id ?? null;
  const shard = { id: "shard", leader, slots: [[0, 16_383]], nodes: nodes.map(({ id }) => id) };
  return {
    cluster: { id: "c", self: 1, version: "1", nodes, shards: [shard] },
    writeRefusal: null,
    loopBusyRatio: 0,
    memory: { dataBytes: 0, maxBytes: 0 },
    snapshot: { isLastOk: true },
    backups: [],
    following: null,
  } as unknown as StateReport;
}

const WORKER = { hostLabel: "10.0.0.1" };
const BEHIND = { lagBytes: 5_600_000, lagMs: 12_300, isBehind: true };

test.each([
  { name: "no alerts for a healthy cluster", nodes: [node(1), node(2), node(3)], says: [] },
  {
    name: "alerts when a disk is full",
    nodes: [node(1), node(2), node(3, { isLogFull: true })],
    says: [
      "The disk of node 3 (127.0.0.1:7003) is full. " +
        "The node is falling behind. Free up disk space, and it resumes automatically.",
    ],
  },
  {
    name: "alerts when a voter is lagging",
    nodes: [node(1), node(2, BEHIND), node(3)],
    says: [
      "Node 2 (127.0.0.1:7002) is lagging by 5.3 MiB, 12 s. " +
        "Another node failure would stall writes until it catches up. " +
        "If this persists and it is not receiving a snapshot, its disk or network is too slow.",
    ],
  },
  {
    name: "alerts when one of five nodes is down and one is lagging",
    nodes: [node(1), node(2, BEHIND), node(3), node(4), node(5, { isOnline: false })],
    says: [
      "Node 5 (127.0.0.1:7005) is down. " +
        "The cluster cannot tolerate another node failure. Restart that node, or remove it.",
      "Node 2 (127.0.0.1:7002) is lagging by 5.3 MiB, 12 s. " +
        "Another node failure would stall writes until it catches up. " +
        "If this persists and it is not receiving a snapshot, its disk or network is too slow.",
    ],
  },
  {
    name: "alerts when both workers are on one host",
    nodes: [node(1, WORKER), node(2, { ...WORKER, isVoter: false })],
    says: [
      "No failover: the cluster has only 1 host. " +
        "Three hosts tolerate one failure. To add one, start it with --join HOST:PORT.",
    ],
  },
  {
    name: "does not ask for more nodes while new ones catch up",
    nodes: [node(1), node(2, { isVoter: false }), node(3, { isVoter: false })],
    says: [
      "No failover: the cluster has only 1 voter. " +
        "New nodes become voters once they have caught up, unless the replication factor is 1.",
    ],
  },
  {
    name: "alerts when there is no quorum",
    nodes: [node(1, { leads: [] }), node(2, { isOnline: false }), node(3, { isOnline: false })],
    says: [
      "The cluster has no leader, so reads and writes are unavailable. " +
        "A quorum requires 2 of 3 voters, but 1 is up. Restart the nodes that are down. " +
        "If their data is lost, see docs/operations/disaster-recovery.md.",
      "Node 2 (127.0.0.1:7002) is down. Too few voters are up to form a quorum. Restart that node.",
      "Node 3 (127.0.0.1:7003) is down. Too few voters are up to form a quorum. Restart that node.",
    ],
  },
])("$name", ({ nodes, says }) => {
  expect(alertsOf(stateOf(...nodes)).map(({ title, advice }) => `${title}. ${advice}`)).toEqual(
    says,
  );
});

test.each([
  { holders: [3, 4, 5], says: "Too few replicas of a shard are up to form a quorum" },
  { holders: [1, 2, 5], says: "An election takes about a second" },
])("a leaderless shard on nodes $holders points to the runbook", ({ holders, says }) => {
  const state = stateOf(...[1, 2, 3, 4, 5].map((id) => node(id, { isOnline: id <= 3 })));
  const [first] = state.cluster.shards;
  const shards = [first!, { ...first!, leader: null, nodes: holders }];
  const [alert] = alertsOf({ ...state, cluster: { ...state.cluster, shards } });
  expect(alert!.title).toBe("1 shard has no leader");
  expect(alert!.advice).toContain(says);
  expect(alert!.advice).toContain("docs/operations/disaster-recovery.md");
});

test.each<[Partial<StandbyReport>, string[]]>([
  [{}, []],
  [{ state: "copying", behindMs: null }, []],
  [{ behindMs: 61_000 }, ["warning: This standby cluster is 1 min 1 s behind far"]],
  [
    { behindMs: 61_000, problem: "no answer" },
    ["warning: Replication from the primary cluster far is stalled"],
  ],
  [
    { state: "stopped", problem: "OOM" },
    ["bad: Replication from the primary cluster far has stopped"],
  ],
])("alerts for a standby cluster with %j", (facts, says) => {
  const well = { source: "far", timeMs: 1, behindMs: 400, copiedKeys: null, problem: null };
  const following: StandbyReport = { ...well, state: "following", ...facts };
  const alerts = alertsOf({ ...stateOf(node(1), node(2), node(3)), following });
  expect(alerts.map(({ level, title }) => `${level}: ${title}`)).toEqual(says);
});

test.each([
  [false, ["Memory is nearly full: 95 B of 100 B"]],
  [true, []],
])("nearly full memory is an alert unless it is a cache: %s", (isCache, titles) => {
  const state = stateOf(node(1), node(2), node(3));
  const memory = { ...state.memory, dataBytes: 95, maxBytes: 100, isCache };
  expect(alertsOf({ ...state, memory }).map(({ title }) => title)).toEqual(titles);
});
