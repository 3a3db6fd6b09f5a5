// Observes one phase of the scale-out benchmark, such as growing, from its start until the cluster
// is balanced and calm.
import { pause } from "../servers/children.ts";
import { ALL_NODES, type ScaleOutCluster } from "./cluster.ts";
import { type Layout, OwnerChanges, sharesOf } from "./layout.ts";
import type { ScaleOutOptions } from "./options.ts";
import { coresBetween, diskBytes, loopbackBytes, sum, type Usage, usageOf } from "./usage.ts";

const SAMPLE_MS = 1000;
const PROGRESS_MS = 10_000;
/** The cluster is calm if it does little more than serve the load for this many samples. */
const CALM_SAMPLES = 5;
/** A node's share is even if it differs from the ideal one by at most this fraction of the data. */
const SHARE_TOLERANCE = 0.15;
/** An uneven layout is final if the balancer, which waits for 30 s, leaves it for this long. */
const UNCHANGED_MS = 90_000;

export type Activity = "waiting" | "moving slots" | "moving replicas" | "cleaning up";

export interface Sample {
  readonly usage: Usage;
  readonly diskBytes: readonly number[];
  readonly activity: Activity;
}

/** What a phase does to the cluster. */
export interface Change {
  readonly name: string;
  /** The number of nodes that store data afterward. */
  readonly nodes: number;
  /** Makes the change. The cluster is not balanced before the result has resolved. */
  readonly start: () => Promise<void>;
}

export interface PhaseResult {
  readonly samples: readonly Sample[];
  readonly start: Usage;
  /** Null if the cluster was not balanced within the time limit. */
  readonly balancedAtMs: number | null;
  /** The counters when the cluster became calm, or null if it did not within the time limit. */
  readonly calm: Usage | null;
  readonly end: Usage;
  readonly layout: Layout;
  readonly peerBytes: number;
  readonly splitSlots: number;
  readonly migratedSlots: number;
}

export interface PhaseContext {
  readonly cluster: ScaleOutCluster;
  readonly options: ScaleOutOptions;
  readonly log: (line: string) => void;
}

/** Decides since when a series of layouts has been balanced. */
export class BalanceWatch {
  readonly #nodes: number;
  #placement = "";
  #changedAtMs = 0;
  #sinceMs: number | null = null;

  constructor(nodes: number) {
    this.#nodes = nodes;
  }

  /** Returns the time since which the cluster has been balanced, or null if it is not. */
  observe({ shards, comingSlots, comingReplicas }: Layout, atMs: number): number | null {
    const placement = JSON.stringify(shards.map(({ voters, ranges }) => [voters, ranges]));
    const isMoving = comingSlots > 0 || comingReplicas > 0;
    if (isMoving || placement !== this.#placement) {
      [this.#placement, this.#changedAtMs, this.#sinceMs] = [placement, atMs, null];
    }
    const [slots, bytes] = [sharesOf(shards, "slotCount"), sharesOf(shards, "bytes")];
    if (isMoving || slots.length !== this.#nodes) return null;
    const isEven = (share: number): boolean => Math.abs(share - 3 / this.#nodes) <= SHARE_TOLERANCE;
    const isFinal = atMs - this.#changedAtMs >= UNCHANGED_MS;
    if (slots.every(isEven) || bytes.every(isEven) || isFinal) this.#sinceMs = this.#changedAtMs;
    return this.#sinceMs;
  }
}

/** Makes a change, and samples the cluster until it is balanced and calm or the time is up. */
export async function runPhase(context: PhaseContext, change: Change): Promise<PhaseResult> {
  const { cluster, options } = context;
  const usageNow = (): Usage => usageOf(cluster.servers.pids);
  const peerBytesNow = async (): Promise<number> => loopbackBytes() - (await cluster.clientBytes());
  const [owners, balance] = [new OwnerChanges(), new BalanceWatch(change.nodes)];
  let layout = await cluster.layout();
  owners.observe(layout.shards);
  const before = { peerBytes: await peerBytesNow(), splitSlots: cluster.splitSlots() };
  const start = usageNow();
  const state = { isChanged: false, failure: null as Error | null };
  change.start().then(
    () => (state.isChanged = true),
    (error: Error) => (state.failure = error),
  );
  const samples: Sample[] = [];
  let [logged, end] = [start, start];
  let balancedAtMs: number | null = null;
  let calm: Usage | null = null;
  while (calm === null && end.atMs - start.atMs < options.timeoutMs) {
    await pause(SAMPLE_MS);
    cluster.servers.expectNoExits();
    if (state.failure !== null) throw state.failure;
    layout = await cluster.layout();
    owners.observe(layout.shards);
    end = usageNow();
    balancedAtMs = state.isChanged ? balance.observe(layout, end.atMs) : null;
    const disks = await Promise.all(cluster.servers.nodes.map(({ data }) => diskBytes(data)));
    samples.push({ usage: end, diskBytes: disks, activity: activityOf(layout, balancedAtMs) });
    const from = samples.at(-1 - CALM_SAMPLES)?.usage;
    const isSettled = from !== undefined && balancedAtMs !== null && from.atMs >= balancedAtMs;
    if (isSettled && isCalm(from, end, options)) calm = from;
    if (end.atMs - logged.atMs < PROGRESS_MS) continue;
    const progress = await describeProgress(cluster, layout, logged, end);
    context.log(`${change.name}, ${samples.at(-1)!.activity}: ${progress}`);
    logged = end;
  }
  const peerBytes = (await peerBytesNow()) - before.peerBytes;
  const splitSlots = cluster.splitSlots() - before.splitSlots;
  const migratedSlots = Math.max(0, owners.count - splitSlots);
  return { samples, start, balancedAtMs, calm, end, layout, peerBytes, splitSlots, migratedSlots };
}

function activityOf(layout: Layout, balancedAtMs: number | null): Activity {
  if (balancedAtMs !== null) return "cleaning up";
  if (layout.comingSlots > 0) return "moving slots";
  return layout.comingReplicas > 0 ? "moving replicas" : "waiting";
}

/**
 * Whether the nodes did little more than serve the load. The limits are about twice what six nodes
 * need for it, and far below what a snapshot, a transfer or garbage collection takes.
 */
function isCalm(from: Usage, to: Usage, { writesPerSecond, valueBytes }: ScaleOutOptions): boolean {
  const bytes = to.writtenBytes - from.writtenBytes + to.readBytes - from.readBytes;
  const bytesPerSecondMax = 4e6 + writesPerSecond * (valueBytes + 1000) * 30;
  const coresMax = 0.15 * ALL_NODES + writesPerSecond / 400;
  const seconds = (to.atMs - from.atMs) / 1000;
  return bytes / seconds < bytesPerSecondMax && coresBetween(from, to) < coresMax;
}

async function describeProgress(
  cluster: ScaleOutCluster,
  { shards, comingSlots, comingReplicas }: Layout,
  from: Usage,
  to: Usage,
): Promise<string> {
  const transfers = await cluster.transfers();
  const queued = transfers.filter(({ phase }) => phase === "waits").length;
  const megabytes = (sum(transfers.map(({ bytes }) => bytes)) / 1e6).toFixed(0);
  const percents = to.cpuSeconds.map((seconds, node) =>
    ((100_000 * (seconds - (from.cpuSeconds[node] ?? 0))) / (to.atMs - from.atMs)).toFixed(0),
  );
  return (
    `${shards.length} shards, ${comingSlots} slots and ${comingReplicas} replicas to move, ` +
    `${transfers.length - queued} transfers at ${megabytes} MB, ${queued} queued, ` +
    `CPU ${percents.join(" ")} %`
  );
}
