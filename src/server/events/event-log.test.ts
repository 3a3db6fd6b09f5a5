// Tests the cluster events that the log derives from consecutive observations.
import { expect, test } from "vitest";
import { SINGLE_SHARD_PLAN } from "../../cluster/rebalance/shard-plan.ts";
import { EventLog } from "./event-log.ts";
import type { Observation } from "./observation.ts";
import type { ClusterEvent } from "./types.ts";

const node = (id: number, isOnline = true, isVoter = true) => ({ id, isOnline, isVoter });
const led = (leader: number | null, term: number, nodes = [1, 2, 3]) => ({
  shards: [{ number: 3, leader, term, nodes, slots: [] }],
});
const reported = (cause: string) => ({ elections: { find: () => ({ cause, from: 1 }) } });
const sick = (sickness: string) => ({ sickness: new Map([[2, sickness]]) });
const healthy: Observation = {
  nodes: [node(1), node(2), node(3)],
  ...led(1, 1),
  isLogHealthy: true,
  snapshot: { lastAtMs: 5, lastOk: true },
  plan: { ...SINGLE_SHARD_PLAN, lastId: 3 },
  isCurrent: true,
  sickness: new Map(),
  repairedEntries: 0,
  elections: { find: () => undefined },
};

/** Applies one change per second, and returns the resulting events, oldest first. */
function eventsAfter(...changes: Partial<Observation>[]): ClusterEvent[] {
  let [state, nowMs] = [healthy, 0];
  const timers: (() => void)[] = [];
  const after = (_ms: number, run: () => void) => {
    timers.push(run);
    return { cancel: () => {} };
  };
  const log = new EventLog({ scheduler: { after }, nowMs: () => nowMs, observe: () => state });
  for (const change of changes) {
    [state, nowMs] = [{ ...state, ...change }, nowMs + 1000];
    timers.pop()!();
  }
  return log
    .list(true)
    .filter(({ atMs }) => atMs > 0)
    .toReversed();
}

function textsAfter(...changes: Partial<Observation>[]): string[] {
  return eventsAfter(...changes).map(({ text, reason }) => (reason ? `${text}: ${reason}` : text));
}

test("reports no events without changes", () => expect(textsAfter({})).toEqual([]));

test("reports changes in membership and node status", () => {
  const nodes = [node(1), node(2, false), node(4, true, false)];
  expect(textsAfter({ nodes }, { nodes: [node(1), node(2), node(4)] })).toEqual([
    "Node 2 is down",
    "Node 4 joined",
    "Node 3 was removed",
    "Node 2 is up again",
    "Node 4 caught up and is now a voter",
  ]);
});

test("a node that joins before it has connected was never down", () => {
  const joined = (isOnline: boolean) => ({ nodes: [...healthy.nodes, node(4, isOnline, false)] });
  expect(textsAfter(joined(false), joined(true))).toEqual(["Node 4 joined", "Node 4 is up"]);
});

test("gives a leader change a cause only when a node reports one", () => {
  expect(eventsAfter(led(null, 1), led(2, 2))).toMatchObject([
    { level: "warn", text: "Shard 3 has no leader" },
    { text: "Node 2 leads shard 3", cause: "unknown" },
  ]);
  expect(textsAfter(led(2, 2), reported("sick"))).toEqual([
    "Node 2 leads shard 3: Node 1 was sick",
  ]);
});

test("many leader changes form one group, and displace no other events", () => {
  const changes = Array.from({ length: 1100 }, (_, at) => led(1 + (at % 3), 2 + at));
  expect(eventsAfter(sick("slow disk"), reported("balance"), ...changes)).toMatchObject([
    { kind: "node", cause: "sick", reason: expect.stringContaining("slow disk") },
    { text: "1000 leader changes", cause: "balance" },
  ]);
});

test("a sick node has recovered only when it says so", () => {
  const silent = [sick("slow disk"), { sickness: new Map() }];
  expect(textsAfter(...silent)).toHaveLength(1);
  expect(textsAfter(...silent, sick(""))[1]).toBe("Node 2 has recovered and can lead again");
});

test("distinguishes replica moves from repairs", () => {
  expect(textsAfter(led(1, 1, [1, 2, 3, 4]))).toEqual(["A replica of shard 3 was added on node 4"]);
  const plan = {
    lastId: 3,
    lost: [3],
    shards: [{ id: 3, voters: [], slots: [], nodes: [1, 2, 4] }],
  };
  expect(eventsAfter({ plan }, led(1, 1, [1, 2, 3, 4]), led(1, 1, [1, 2, 4]))).toMatchObject([
    { kind: "repair", cause: "lost", text: expect.stringMatching(/^Node 3 /) },
    { kind: "repair", cause: "lost", text: "2 replica changes" },
  ]);
});

test("reports a full disk, a failed snapshot and repaired values", () => {
  const snapshot = { lastAtMs: 9, lastOk: false };
  expect(textsAfter({ isLogHealthy: false, snapshot, repairedEntries: 2 })).toEqual([
    "The disk is full, so this node rejects writes",
    "A snapshot failed",
    "This node repaired 2 corrupt value log entries",
  ]);
});
