// Simulates a rolling upgrade of three machines from the previous release, under load, slot
// migrations and faults. See docs/internals/simulation.md.
import { SLOT_COUNT } from "../../src/base/slot.ts";
import { preparedTxns, committedTxns } from "../../src/commands/internal/txn-records.ts";
import { isTxnLock } from "../../src/storage/ownership.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { LATEST_LEVEL } from "../../src/base/features.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { Fleet } from "../cluster/fleet.ts";
import type { ServerExit, Machine } from "../cluster/machine.ts";
import { CLIENT_PORT, CURRENT_CODE, type ServerCode, type ServerKnobs } from "../cluster/server.ts";
import { FaultScheduler } from "../faults/fault-scheduler.ts";
import { FaultContext } from "../faults/fault-context.ts";
import { pendingWorkOf } from "../invariants/idle.ts";
import { BankWorkload } from "../workloads/bank.ts";
import { allSucceeded, type ClientEnvironment, WorkloadClient } from "../workloads/client.ts";
import { CounterWorkload } from "../workloads/counters.ts";
import { SessionWorkload } from "../workloads/sessions.ts";
import { TokenWorkload } from "../workloads/tokens.ts";
import type { Workload } from "../workloads/workload.ts";
import type { Transcript } from "../run/transcript.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import { CrossShardCounterWorkload } from "./workload.ts";

const SHARDS = 4;
const CLIENTS = 4;
/** The duration of a storm, which is a period of heavy load, migrations and faults. */
const STORM_MS = 5_000;
const THINK_MS_MAX = 200;
/** The command rate between storms, as a fraction of the rate during a storm. */
const QUIET_FRACTION = 0.005;
const MOVED_SLOTS_MAX = 4_000;
const DOWN_MS_MAX = 3_000;
/** The time within which a healed cluster must complete a request. */
const HEALED_MS = 180_000;
const POLL_MS = 500;
const BASE_LATENCY = { delayMs: { min: 0.2, max: 3 }, diskMs: { min: 0.1, max: 3 } };
const FAULTS = {
  classes: ["network", "process"],
  names: [
    "kill",
    "stop",
    "power cut",
    "crash all",
    "pause",
    "isolate",
    "isolate one way",
    "partition",
    "bridge",
    "one link",
    "resets",
  ],
  everyMs: [1_000, 4_000],
  without: new Set<number>(),
} as const;
const KNOBS: ServerKnobs = {
  sync: "always",
  segmentBytes: 256 * 1024,
  snapshotLogBytes: 64 * 1024,
  electionTicks: 10,
  entryBytesPerMessageMax: 1 << 20,
  inflightMessagesMax: 256,
  cachedLogBytes: 16 * 1024,
  onDisk: "none",
  downAfterMs: 60_000,
  maxMemoryBytes: 0,
  maxMemoryPolicy: "noeviction",
  iterationMs: 0.05,
};

/** The settings of an upgrade run. */
export interface UpgradePlan {
  readonly seed: number;
  /** The simulated time from the upgrade of the first machine to that of the last. */
  readonly minutes: number;
  /** The time between two storms. */
  readonly calmSeconds: number;
}

/** The result of an upgrade run. */
export interface UpgradeReport {
  readonly findings: string[];
  /** The number of successful requests. A pipeline counts as one. */
  answered: number;
  faults: number;
  /** The number of slot migrations that were accepted while old nodes remained. */
  moves: number;
  /** The migrations that upgraded leaders have worked on. */
  readonly inherited: Set<string>;
}

export class RollingUpgrade {
  readonly #plan: UpgradePlan;
  readonly #legacyCode: ServerCode;
  readonly #transcript: Transcript;
  readonly #world: SimWorld;
  readonly #random: SimRandom;
  readonly #fleet: Fleet;
  readonly #faultContext: FaultContext;
  readonly #operator: WorkloadClient;
  readonly #workloads: readonly Workload[] = [
    new BankWorkload(8),
    new CrossShardCounterWorkload(),
    new CounterWorkload(4),
    new TokenWorkload(),
  ];
  /** It runs only on upgraded nodes, because 0.4.0 lets a resent read see later writes. */
  readonly #sessions = new SessionWorkload(2);
  readonly #report: UpgradeReport = {
    findings: [],
    answered: 0,
    faults: 0,
    moves: 0,
    inherited: new Set(),
  };
  #clients = 0;
  #isStormy = false;
  #isWorking = true;

  constructor(plan: UpgradePlan, legacyCode: ServerCode, transcript: Transcript) {
    this.#plan = plan;
    this.#legacyCode = legacyCode;
    this.#transcript = transcript;
    this.#world = new SimWorld(plan.seed);
    this.#world.fabric.delayMs = BASE_LATENCY.delayMs;
    this.#random = new SimRandom(plan.seed ^ 0x6f766572);
    const messages = new MessageFaults(this.#random.fork());
    this.#fleet = new Fleet(
      this.#world,
      { knobs: KNOBS, messages },
      {
        onLine: ({ name }, level, message, fields) => transcript.line(name, level, message, fields),
        onExit: (machine, exit) => this.#onExit(machine, exit),
        onTerminating: () => {},
      },
    );
    this.#faultContext = new FaultContext(this.#fleet, messages, BASE_LATENCY, () => {});
    this.#operator = this.#newClient();
    transcript.nowMs = () => this.#world.nowMs;
  }

  /** Runs the upgrade. Failures are returned in the report. */
  async run(): Promise<UpgradeReport> {
    await this.#form();
    const work = Array.from({ length: CLIENTS }, () => this.#work(this.#newClient()));
    const [first, second, last] = this.#fleet.machines;
    await this.#storm(first);
    work.push(this.#work(this.#newClient([first!.name]), [this.#sessions]));
    const mixedMs = this.#plan.minutes * 60_000;
    const sinceMs = this.#world.nowMs;
    await this.#stormsUntil(sinceMs + mixedMs / 2);
    await this.#storm(second);
    await this.#stormsUntil(sinceMs + mixedMs);
    await this.#storm(last);
    // The feature level (the cluster-wide version that enables features once all nodes are
    // upgraded) rises during or after one of these storms.
    await this.#storm();
    await this.#storm();
    await this.#waitUntilIdle("after the last one");
    await this.#awaitWithin("a shard is removed", this.#command("KV.SHARD", "REMOVE", `${SHARDS}`));
    this.#isWorking = false;
    await this.#awaitWithin("clients are answered", Promise.all(work));
    await this.#waitUntilIdle("without a shard");
    await this.#awaitWithin("the final reads", this.#checkWorkloads());
    return this.#report;
  }

  async #form(): Promise<void> {
    await loadScripts();
    for (let at = 0; at < 3; at++) {
      const machine = this.#fleet.add();
      machine.code = this.#legacyCode;
      machine.host.storage.latencyMs = BASE_LATENCY.diskMs;
    }
    await this.#fleet.form(3, true);
    await this.#awaitWithin(
      "the cluster is sharded",
      this.#command("KV.SHARD", "SPREAD", `${SHARDS}`),
    );
    await this.#advance(STORM_MS);
    const prepared = this.#workloads.map(async (workload) => workload.prepare?.(this.#operator));
    await this.#awaitWithin("it is prepared", Promise.all(prepared));
  }

  async #stormsUntil(endMs: number): Promise<void> {
    while (this.#world.nowMs < endMs && this.#report.findings.length === 0) {
      await this.#advance(Math.min(this.#plan.calmSeconds * 1_000, endMs - this.#world.nowMs));
      if (this.#world.nowMs < endMs) await this.#storm();
    }
  }

  /**
   * Runs one storm. It stops `upgrading` and restarts it with the current release. Without
   * `upgrading`, it restarts a leader with the old release in the middle of a migration, if there
   * is one.
   */
  async #storm(upgrading?: Machine): Promise<void> {
    const random = this.#random;
    const faultScheduler = new FaultScheduler(
      this.#faultContext,
      FAULTS,
      [],
      random.between(0, 2 ** 30),
      (text) => this.#transcript.fault(text),
    );
    this.#isStormy = true;
    await this.#advance(THINK_MS_MAX);
    await this.#awaitWithin("a migration is requested", this.#requestMigration());
    faultScheduler.start();
    const among = upgrading === undefined ? this.#fleet.machines : [upgrading];
    const findSource = (): Machine | undefined =>
      among.find((one) => this.#isLegacyMigrationSource(one));
    await this.#advance(STORM_MS / 5, () => findSource() !== undefined);
    const toStop = upgrading ?? findSource();
    await this.#advance(random.between(0, 8));
    if (upgrading !== undefined) {
      this.#transcript.fault(`${upgrading.name} is upgraded`);
      upgrading.code = CURRENT_CODE;
    }
    if (toStop !== undefined) this.#stopAndRestart(toStop);
    await this.#advance(STORM_MS);
    faultScheduler.stop();
    this.#report.faults += faultScheduler.history.length;
    this.#isStormy = false;
  }

  #stopAndRestart(machine: Machine): void {
    if (machine.down) return;
    const methods = ["kill", "powerCut", "stop"] as const;
    const method =
      machine.server === null ? "kill" : methods[this.#random.between(0, methods.length - 1)]!;
    this.#transcript.fault(`${machine.name}: ${method}`);
    this.#report.faults++;
    this.#faultContext[method](machine);
    this.#world.schedule(this.#random.between(1, DOWN_MS_MAX), () =>
      this.#faultContext.restart(machine),
    );
  }

  async #requestMigration(): Promise<void> {
    const client = this.#operator;
    const first = this.#random.between(0, SLOT_COUNT - 1);
    const last = Math.min(SLOT_COUNT - 1, first + this.#random.between(0, MOVED_SLOTS_MAX));
    const args = ["KV.SHARD", "MOVE", `${this.#random.between(1, SHARDS)}`, `${first}-${last}`];
    for (let tries = 0; tries < 10; tries++) {
      client.disconnect();
      if (!(await client.ensureConnected()) || !allSucceeded(await client.send(args))) continue;
      this.#transcript.fault(args.join(" "));
      if (this.#hasOldNodes()) this.#report.moves++;
      return;
    }
  }

  #isLegacyMigrationSource({ server }: Machine): boolean {
    if (server?.code !== this.#legacyCode) return false;
    return [...server.cluster.node.shards.values()].some(({ replica }) => {
      const { locks } = internalsOf(replica).applier.keyspace.ownership;
      return replica.serving && [...locks].some(({ move }) => !isTxnLock(move));
    });
  }

  #hasOldNodes(): boolean {
    return this.#fleet.machines.some(({ code, server }) => (server?.code ?? code) !== CURRENT_CODE);
  }

  #noteInherited(): void {
    for (const { server } of this.#fleet.machines) {
      if (server?.code !== CURRENT_CODE) continue;
      for (const { id, replica } of server.cluster.node.shards.values()) {
        const { keyspace } = internalsOf(replica).applier;
        if (!replica.serving || !keyspace.ownership.hasLocks) continue;
        for (const { move } of keyspace.ownership.locks)
          if (!isTxnLock(move)) this.#report.inherited.add(`${id}/${move}`);
      }
    }
  }

  async #work(client: WorkloadClient, workloads = this.#workloads): Promise<void> {
    const { random } = client;
    while (this.#isWorking) {
      await client.sleep(random.between(0, THINK_MS_MAX));
      if (!(this.#isStormy || random.chance(QUIET_FRACTION)) || !(await client.ensureConnected()))
        continue;
      await workloads[random.between(0, workloads.length - 1)]!.step(client);
      if (random.chance(0.05)) client.disconnect();
    }
  }

  async #command(...args: string[]): Promise<void> {
    await this.#operator.sendUntilOk(args);
  }

  async #checkWorkloads(): Promise<void> {
    for (const workload of [...this.#workloads, this.#sessions]) {
      await this.#command("PING");
      await workload.readAll(this.#operator);
      const findings = workload.check().flatMap((result) => result.findings);
      for (const { rule, text } of findings)
        this.#reportFinding(`${workload.name}: ${rule}: ${text}`);
    }
  }

  async #waitUntilIdle(when: string): Promise<void> {
    const endMs = this.#world.nowMs + HEALED_MS;
    do await this.#advance(POLL_MS);
    while (this.#remainingWork() !== null && this.#world.nowMs < endMs);
    const left = this.#remainingWork();
    if (left !== null) this.#reportFinding(`not idle ${when}: ${left}: ${this.#fleet.describe()}`);
  }

  /**
   * Describes the remaining work. Returns null if the feature level has risen, the placement plan
   * is fulfilled, and no transaction records remain.
   */
  #remainingWork(): string | null {
    for (const { name, server } of this.#fleet.machines) {
      if (server?.resp.level.current !== LATEST_LEVEL) return `${name} is not at the level`;
      for (const { id, replica } of server.cluster.node.shards.values()) {
        const { keyspace } = internalsOf(replica).applier;
        const count = preparedTxns(keyspace).length + committedTxns(keyspace).length;
        if (count > 0) return `shard ${id} has ${count} transaction records on ${name}`;
      }
    }
    return pendingWorkOf(this.#fleet);
  }

  #newClient(hosts?: readonly string[]): WorkloadClient {
    const setting: ClientEnvironment = {
      process: this.#world.host(`client${++this.#clients}`).start(),
      random: this.#random.fork(),
      servers: () => (hosts ?? this.#fleet.names).map((host) => ({ host, port: CLIENT_PORT })),
      nowMs: () => this.#world.clock.wallMs(),
      nextClientNumber: () => ++this.#clients,
      replyTimeoutMs: 3_000,
      faultFreeId: () => null,
      onCompleted: (result) => {
        if (allSucceeded(result)) this.#report.answered++;
      },
    };
    return new WorkloadClient(setting);
  }

  #onExit(machine: Machine, { error }: ServerExit): void {
    // The paths in the stack trace show which release failed.
    this.#reportFinding(`${machine.name} exited: ${error.stack ?? error.message}`);
  }

  /** Advances simulated time by `ms`, or until `isDone`. */
  async #advance(ms: number, isDone: () => boolean = () => false): Promise<void> {
    let isOver = false;
    this.#world.schedule(ms, () => {
      isOver = true;
    });
    await this.#world.runUntil(() => {
      this.#noteInherited();
      return isOver || isDone();
    }, ms + 1);
  }

  async #awaitWithin(what: string, promise: Promise<unknown>): Promise<void> {
    let isSettled = false;
    const onSettled = (): void => {
      isSettled = true;
    };
    promise.then(onSettled, onSettled);
    await this.#advance(HEALED_MS, () => isSettled);
    if (isSettled) await promise;
    else this.#reportFinding(`timed out: ${what}: ${this.#fleet.describe()}`);
  }

  #reportFinding(text: string): void {
    this.#transcript.fault(`BROKEN: ${text}`);
    this.#report.findings.push(text);
  }
}
