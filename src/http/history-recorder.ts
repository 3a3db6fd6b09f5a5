// Keeps this node's recent history in memory, so that a newly opened dashboard can show it: one
// metrics sample per second, and a list of cluster events.
import type { Timer } from "../platform/clock.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import { clusterTotals, usageOf } from "../server/report/state-report.ts";
import type { NodeReport, ClusterEvent } from "../server/report/types.ts";

const PERIOD_MS = 1_000;
/** 15 minutes of samples. */
const SAMPLES_MAX = 900;
const EVENTS_MAX = 1_000;

/** The recorded metrics, by their names in `/v1/state`. */
export const RECORDED_METRICS = [
  "atMs",
  "commandsPerSecond",
  "inputBytesPerSecond",
  "outputBytesPerSecond",
  "loopBusyRatio",
  "residentBytes",
  "dataBytes",
  "clients",
] as const;

/** The metrics of one second. */
export type MetricsSample = Readonly<Record<(typeof RECORDED_METRICS)[number], number>>;

/** Whether metrics cover this node or the whole cluster. */
export const SCOPES = ["node", "cluster"] as const;
type Scope = (typeof SCOPES)[number];

/** The state that is compared between samples to detect cluster events. */
export interface ObservedState {
  readonly nodes: readonly Pick<NodeReport, "id" | "isOnline" | "isVoter">[];
  /** The leader's node ID by shard number, or 0 if the shard has no leader. */
  readonly leaders: ReadonlyMap<number, number>;
  readonly isLogHealthy: boolean;
  readonly snapshot: { readonly lastAtMs: number; readonly isLastOk: boolean };
}

type UntimedEvent = Omit<ClusterEvent, "atMs">;

/** Samples metrics and detects cluster events once per second while the HTTP server runs. */
export class HistoryRecorder {
  readonly #server: RespServer;
  readonly #samples: Readonly<Record<Scope, MetricsSample>>[] = [];
  readonly #clusterEvents: ClusterEvent[] = [];
  #last: ObservedState | null = null;
  #timer: Timer | null = null;

  constructor(server: RespServer) {
    this.#server = server;
    this.#sample();
  }

  /** Returns one array per metric, with the oldest value first. */
  history(scope: Scope): Readonly<Record<string, readonly number[]>> {
    const samples = this.#samples.map((sample) => sample[scope]);
    const columns = RECORDED_METRICS.map((name) => [name, samples.map((sample) => sample[name])]);
    return Object.fromEntries(columns) as Record<string, number[]>;
  }

  /** Returns the cluster events, newest first. */
  clusterEvents(): readonly ClusterEvent[] {
    return this.#clusterEvents.toReversed();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #sample(): void {
    this.#timer = this.#server.scheduler.after(PERIOD_MS, () => this.#sample());
    const atMs = this.#server.nowMs();
    const usage = usageOf(this.#server);
    const observed = observeState(this.#server);
    this.#samples.push({
      node: { atMs, ...usage, loopBusyRatio: usage.busyPermille / 1000 },
      cluster: { atMs, ...clusterTotals(this.#server) },
    });
    if (this.#samples.length > SAMPLES_MAX) this.#samples.shift();
    const first: readonly UntimedEvent[] = [{ level: "info", text: "This node started" }];
    const events = this.#last === null ? first : eventsBetween(this.#last, observed);
    for (const each of events) this.#clusterEvents.push({ atMs, ...each });
    this.#clusterEvents.splice(0, this.#clusterEvents.length - EVENTS_MAX);
    this.#last = observed;
  }
}

function observeState({ node }: RespServer): ObservedState {
  const { lastAtMs, lastOk } = node.snapshots();
  return {
    nodes: node.report.nodes(),
    leaders: new Map(node.report.shards().map(({ number, leader }) => [number, leader ?? 0])),
    isLogHealthy: node.log().healthy,
    snapshot: { lastAtMs, isLastOk: lastOk },
  };
}

/** Describes the differences between two observations as cluster events. */
export function eventsBetween(before: ObservedState, now: ObservedState): readonly UntimedEvent[] {
  const events: UntimedEvent[] = [];
  const addEvent = (level: UntimedEvent["level"], text: string): void =>
    void events.push({ level, text });
  const known = new Map(before.nodes.map((node) => [node.id, node]));
  for (const { id, isOnline, isVoter } of now.nodes) {
    const old = known.get(id);
    known.delete(id);
    if (old === undefined) addEvent("info", `Node ${id} joined`);
    else if (old.isOnline && !isOnline) addEvent("warn", `Node ${id} is offline`);
    else if (!old.isOnline && isOnline) addEvent("info", `Node ${id} is back online`);
    if (isVoter && old?.isVoter === false)
      addEvent("info", `Node ${id} caught up and is now a voter`);
  }
  for (const id of known.keys()) addEvent("warn", `Node ${id} was removed`);
  for (const [shard, leader] of now.leaders) {
    // A shard that was just created has no leader at first, which is not an event.
    if ((before.leaders.get(shard) ?? 0) === leader) continue;
    if (leader === 0) addEvent("warn", `Shard ${shard} has no leader`);
    else addEvent("info", `Node ${leader} leads shard ${shard}`);
  }
  if (before.isLogHealthy && !now.isLogHealthy)
    addEvent("error", "The disk is full, so this node rejects writes");
  if (!before.isLogHealthy && now.isLogHealthy) addEvent("info", "The disk has free space again");
  if (now.snapshot.lastAtMs !== before.snapshot.lastAtMs) {
    if (now.snapshot.isLastOk) addEvent("info", "A snapshot was written");
    else addEvent("error", "A snapshot failed");
  }
  return events;
}
