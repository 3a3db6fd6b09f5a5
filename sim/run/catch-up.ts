// The catch-up phase of a run. Stopped machines restart and new machines join during heavy writing,
// with slow links and slow snapshot files. All of them must catch up.
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Fleet } from "../cluster/fleet.ts";
import type { Machine } from "../cluster/machine.ts";
import type { WorkloadClient } from "../workloads/client.ts";
import type { SimPlan } from "./plan.ts";

/** The time within which the machines must catch up. */
const CAUGHT_UP_MS = 60_000;
/** The maximum number of snapshot transfers per machine and shard. */
const TRANSFERS_MAX = 3;
const MACHINES_MAX = 5;
/** Enough keys for a snapshot that exceeds the transfer window, unless there is a memory limit. */
const KEYS = 50;
const FEW_KEYS = 4;
/** The slow links must carry several times the write rate, or no machine could catch up. */
const WRITE_EVERY_MS = [40, 100] as const;
const LINK_BYTES_PER_MS = [3_000, 8_000] as const;
const VALUE = "r".repeat(30_000);
/**
 * The leader's disk must keep up too: a reader needs four accesses per log file, times three as a
 * margin.
 */
const ACCESSES_PER_FILE = 12;
/** The disk accesses that are needed to load the small snapshot of one shard. */
const ACCESSES_PER_SNAPSHOT = 4;

/** The parts of a run that one of its phases needs. */
export interface PhaseContext {
  readonly plan: SimPlan;
  readonly fleet: Fleet;
  /**
   * Runs the simulation until `isDone`. Returns false after `limitMs`, which omits the time that
   * the run's settings explain.
   */
  until(isDone: () => boolean, limitMs: number): Promise<boolean>;
  /** Runs the simulation for a fixed time. Returns true if the run has too many findings. */
  pause(ms: number): Promise<boolean>;
  /** Returns the number of snapshot transfers that have started so far. */
  transfers(): number;
  log(text: string): void;
  reportFinding(text: string): void;
}

/** Runs the catch-up phase, and uses `client` for the writes. */
export async function runCatchUpPhase(phase: PhaseContext, client: WorkloadClient): Promise<void> {
  const { plan, fleet } = phase;
  const random = new SimRandom(plan.seed ^ 0x72657475);
  const { leader, machines, world } = fleet;
  if (leader === null) return;
  const others = machines.filter((machine) => machine !== leader);
  const stopped = others.slice(0, random.between(0, Math.floor((machines.length - 1) / 2)));
  for (const machine of stopped) machine.kill();
  const keys = plan.knobs.maxMemoryBytes > 0 ? FEW_KEYS : KEYS;
  const writer = { isWanted: true, isOver: false };
  const readersMax = stopped.length + Math.max(0, MACHINES_MAX - machines.length);
  // The log files that one value fills, plus the file that is being written.
  const files = VALUE.length / plan.knobs.segmentBytes + 1;
  const readMs = readersMax * files * ACCESSES_PER_FILE * plan.diskMs.max;
  void write(client, keys, Math.max(readMs, random.between(...WRITE_EVERY_MS)), writer);
  await phase.pause(random.between(500, 5_000));

  const joining = random.between(0, Math.max(0, MACHINES_MAX - machines.length));
  // Either delay the writing of each snapshot chunk, or delay the loading of the whole snapshot.
  const isWriting = random.chance(0.5);
  const slowMs = random.between(0, isWriting ? 400 : 2_500);
  const bytesPerMs = random.between(...LINK_BYTES_PER_MS);
  const starting: Machine[] = [...stopped, ...Array.from({ length: joining }, () => fleet.add())];
  const names = starting.map(({ name }) => name).join(" ");
  const what = isWriting ? "reading snapshots" : "loading snapshots";
  phase.log(`${names} start: ${what} takes ${slowMs} ms per chunk, links have ${bytesPerMs} B/ms`);
  const paths = (path: string): boolean =>
    isWriting ? path.includes(".snap") : path.endsWith(".snap");
  for (const { host } of starting) {
    host.storage.faults = { slowChance: 1, slowMs: { min: slowMs, max: slowMs }, paths };
  }
  const { faults } = world.fabric;
  world.fabric.faults = { bytesPerMs };
  const before = phase.transfers();
  // The stopped machines may have been voters, so there may be no leader to ask.
  const shardCount = (): number =>
    Math.max(
      1,
      ...fleet.serving.map(({ server }) => server!.cluster.node.shardSet.plan.shards.length),
    );
  // Shards may be removed during the phase.
  const shardsBefore = shardCount();
  // A machine may already be running, because the run restarts servers that exit on their own.
  for (const machine of starting) if (machine.down) machine.start();
  // Each further shard has two slow snapshots to load: the one at startup, and the one it receives.
  const msMax = CAUGHT_UP_MS + (shardsBefore - 1) * 2 * ACCESSES_PER_SNAPSHOT * slowMs;
  const isCaughtUp = await phase.until(() => starting.every((one) => fleet.isCaughtUp(one)), msMax);
  const transfers = phase.transfers() - before;
  const transfersMax = starting.length * Math.max(shardsBefore, shardCount()) * TRANSFERS_MAX;
  if (!isCaughtUp || transfers > transfersMax) {
    const when = isCaughtUp ? "have caught up" : `have not caught up after ${msMax} ms`;
    phase.reportFinding(`${names} ${when}, ${transfers} snapshots were sent: ${fleet.describe()}`);
  }
  writer.isWanted = false;
  for (const { host } of starting) host.storage.faults = null;
  world.fabric.faults = faults;
  await phase.until(() => writer.isOver, CAUGHT_UP_MS);
}

/** Writes long values in a loop for as long as `writer.isWanted`. */
async function write(
  client: WorkloadClient,
  keys: number,
  everyMs: number,
  writer: { readonly isWanted: boolean; isOver: boolean },
): Promise<void> {
  for (let number = 0; writer.isWanted; number++) {
    if (!(await client.ensureConnected())) continue;
    const { replies } = await client.send(["SET", `return:${number % keys}`, VALUE]);
    if (replies === null) client.disconnect();
    if (number > keys) await client.sleep(everyMs);
  }
  writer.isOver = true;
}
