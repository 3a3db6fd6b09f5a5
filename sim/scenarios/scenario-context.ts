// The environment in which a scenario runs: an idle sharded cluster, dedicated clients, and control
// over simulated time.
import { viewOf } from "../../src/base/bytes.ts";
import type { Failpoint } from "../../src/base/failpoints.ts";
import { slotOf } from "../../src/base/slot.ts";
import type { Shard } from "../../src/cluster/shard.ts";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Fleet } from "../cluster/fleet.ts";
import type { Machine } from "../cluster/machine.ts";
import { CLIENT_PORT } from "../cluster/server.ts";
import { synchronizeClocks } from "../faults/clocks.ts";
import type { FailpointMeter } from "../faults/failpoints.ts";
import type { FaultContext } from "../faults/fault-context.ts";
import type { InvariantName } from "../invariants/names.ts";
import { pendingWorkOf } from "../invariants/idle.ts";
import { WorkloadClient } from "../workloads/client.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";

const SHARDS_MIN = 3;
const BALANCED_MS = 180_000;
const POLL_EVERY_MS = 500;
/** The time within which a healed cluster must reply. */
const REPLY_MS_MAX = 60_000;
/** The time to wait for the failpoint that a scenario targets. */
const REACHED_MS = 10_000;
/** The default reply timeout, which is longer than any machine is down. */
const DEFAULT_TIMEOUT_MS = 3_600_000;
/** The maximum number of key names to try in order to find one in a given shard. */
const KEYS_TRIED_MAX = 1_000;

/** The parts of a run that a scenario needs. */
export interface ScenarioRun {
  readonly faults: FaultContext;
  readonly meter: FailpointMeter;
  /**
   * Runs the simulation until `isDone`. Returns false after `limitMs`, which omits the time that
   * the run's settings explain.
   */
  until(isDone: () => boolean, limitMs: number): Promise<boolean>;
  /** Runs the simulation for a fixed time. Returns true if the run has too many findings. */
  pause(ms: number): Promise<boolean>;
  /** Returns the part of a wait that the run's settings explain, up to `limitMs`. */
  explainedOf(waitedMs: number, limitMs: number): number;
  /** Enables slot migration on servers that have restarted. */
  settle(): void;
  log(text: string): void;
  reportFinding(rule: InvariantName, text: string): void;
}

export class ScenarioContext {
  readonly run: ScenarioRun;
  readonly fleet: Fleet;
  readonly random: SimRandom;
  #clients = 0;

  constructor(run: ScenarioRun) {
    this.run = run;
    this.fleet = run.faults.fleet;
    this.random = new SimRandom(this.fleet.world.seed ^ 0x7363656e);
  }

  /**
   * Reshards the cluster if necessary, and waits until it is balanced. Returns false on timeout.
   */
  async ensureSharded(): Promise<boolean> {
    const isLate = (ms: number): boolean =>
      ms >= BALANCED_MS + this.run.explainedOf(ms, BALANCED_MS);
    for (let waitedMs = 0; !isLate(waitedMs); waitedMs += POLL_EVERY_MS) {
      synchronizeClocks(this.fleet.machines);
      this.run.settle();
      const node = this.fleet.leader?.server?.cluster.node;
      const staying = node?.shardSet.plan.shards.filter(({ leaves }) => leaves !== true) ?? [];
      if (staying.length >= SHARDS_MIN && pendingWorkOf(this.fleet) === null) return true;
      if (node !== undefined && staying.length < SHARDS_MIN) {
        const { voters } = internalsOf(node.system.replica).raft.conf;
        // A failed change is retried at the next poll.
        node.sharding.change((plan) => reshardedPlan(plan, SHARDS_MIN, voters)).catch(() => {});
      }
      // Simulated time stops advancing once the run has reached the maximum number of findings.
      if (await this.run.pause(POLL_EVERY_MS)) return false;
    }
    return false;
  }

  /** Sets the replication factor to 1 for the rest of the run. Returns false on timeout. */
  async useSingleReplica(): Promise<boolean> {
    const node = this.fleet.leader?.server?.cluster.node;
    if (node === undefined) return false;
    this.run.log("the replication factor becomes 1");
    const change = node.sharding.change((plan) => ({ ...plan, copies: 1 }));
    // A failure is harmless, because scenarios work with any replication factor.
    const ended = change.catch(() => {});
    return (await this.within(ended, REPLY_MS_MAX)) && this.ensureSharded();
  }

  /** The leader's instance of each shard, sorted by shard ID. */
  get shards(): Shard[] {
    const all = this.fleet.serving.flatMap(({ server }) =>
      Array.from(server!.cluster.node.shards.values()),
    );
    return all.filter(({ replica }) => replica.serving).toSorted((a, b) => a.id - b.id);
  }

  /** Returns one key for each shard that owns slots, in ascending order of shard ID. */
  keys(name: string): Map<number, string> {
    const keys = new Map<number, string>();
    for (const { id, replica } of this.shards) {
      for (let at = 0; at < KEYS_TRIED_MAX && !keys.has(id); at++) {
        const key = `scenario:${name}:${at}`;
        const slot = slotOf(viewOf(Buffer.from(key)), 0, key.length);
        if (internalsOf(replica).applier.keyspace.ownership.has(slot)) keys.set(id, key);
      }
    }
    return keys;
  }

  /** Writes a key with the given TTL in each shard. Returns null if the cluster does not reply. */
  async expiringKeys(seconds: number): Promise<Map<number, string> | null> {
    const keys = this.keys("expiring");
    const client = this.client();
    const set = async (): Promise<void> => {
      for (const key of keys.values()) {
        await client.sendUntilOk(["SET", key, "1", "EX", `${seconds}`]);
      }
    };
    return (await this.expectReply(set())) ? keys : null;
  }

  /** Picks a random element. */
  pick<T>(of: readonly T[]): T {
    return of[this.random.between(0, of.length - 1)]!;
  }

  /** Creates a client that connects to the given machine, or to any machine. */
  client(machine?: Machine, replyTimeoutMs: number = DEFAULT_TIMEOUT_MS): WorkloadClient {
    const { world, machines } = this.fleet;
    const targets = machine === undefined ? machines : [machine];
    return new WorkloadClient({
      process: world.host(`scenario${++this.#clients}`).start(),
      random: this.random.fork(),
      servers: () => targets.map(({ name }) => ({ host: name, port: CLIENT_PORT })),
      nowMs: () => world.clock.wallMs(),
      nextClientNumber: () => 0,
      replyTimeoutMs,
      faultFreeId: () => null,
      onUnexpectedError: (text) => this.run.reportFinding("no unexpected error reply", text),
    });
  }

  /** Advances simulated time, and calls `onEvent` after each event. */
  async advance(ms: number, onEvent?: () => void): Promise<void> {
    let isOver = false;
    this.fleet.world.schedule(ms, () => {
      isOver = true;
    });
    await this.run.until(() => {
      onEvent?.();
      return isOver;
    }, ms + 1);
  }

  /**
   * Runs the simulation until a machine reaches a failpoint. Returns that machine, or null on
   * timeout.
   *
   * @param onReached Called synchronously at the failpoint.
   */
  async untilReached(name: Failpoint, onReached?: (at: Machine) => void): Promise<Machine | null> {
    let reached: Machine | null = null;
    const disarm = this.run.meter.arm({
      name,
      left: 1,
      strike: (process) => {
        reached = this.fleet.machines.find(({ host }) => host === process.host) ?? null;
        if (reached !== null) onReached?.(reached);
      },
    });
    await this.run.until(() => reached !== null, REACHED_MS);
    disarm();
    return reached;
  }

  /** Runs the simulation until a promise settles. Returns false on timeout. */
  async within(promise: Promise<unknown>, limitMs: number): Promise<boolean> {
    let isSettled = false;
    const onSettled = (): void => {
      isSettled = true;
    };
    promise.then(onSettled, onSettled);
    await this.run.until(() => isSettled, limitMs);
    if (isSettled) await promise;
    return isSettled;
  }

  /** Like `within`, but reports a timeout as a finding, because a healed cluster must reply. */
  async expectReply(promise: Promise<unknown>): Promise<boolean> {
    if (await this.within(promise, REPLY_MS_MAX)) return true;
    const text = `a scenario got no reply in ${REPLY_MS_MAX} ms: ${this.fleet.describe()}`;
    this.run.reportFinding("the cluster is available after faults", text);
    return false;
  }
}
