// One simulated run. It forms a cluster, runs workloads under faults, heals the faults, and then
// checks liveness and the client histories. Invariants are checked after every event.
import { CORRUPT_VALUE_TEXT, DbError } from "../../src/base/errors.ts";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { enableStrictChecks } from "../../src/base/testing/strict-checks.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { Trace } from "../../src/platform/simulated/trace.ts";
import { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import { workMeters } from "../../src/replica/cross-shard/work-budget.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { type ReshardingDriver, reshardingDriverOf } from "./resharding-driver.ts";
import { Fleet } from "../cluster/fleet.ts";
import type { ServerExit, Machine } from "../cluster/machine.ts";
import { Splitter } from "../cluster/splitter.ts";
import { CostWorkload } from "../equivalence/cost-workload.ts";
import { AIMED_FAULTS } from "../faults/aimed.ts";
import { runDeadNodesPhase } from "../faults/dead-nodes.ts";
import { synchronizeClocks } from "../faults/clocks.ts";
import { failpointFault, type FailpointMeter, splitFault } from "../faults/failpoints.ts";
import { FaultScheduler, OPTIONAL_FAULTS } from "../faults/fault-scheduler.ts";
import { FaultContext } from "../faults/fault-context.ts";
import { ZONE_FAULT } from "../faults/zones.ts";
import type { InvariantName } from "../invariants/names.ts";
import { checkMemoryBounds } from "../invariants/memory.ts";
import { IdleMonitor } from "../invariants/idle.ts";
import { ProgressCheck } from "../invariants/progress.ts";
import { checkServerExit } from "../invariants/server-exits.ts";
import { checkEngines } from "../invariants/engines.ts";
import { ClusterMonitor } from "../invariants/cluster-monitor.ts";
import { CLIENT_PORT } from "../cluster/server.ts";
import { BackupWorkload } from "../workloads/backups.ts";
import { ChangeFeedWorkload } from "../workloads/change-feed.ts";
import { WorkloadClient } from "../workloads/client.ts";
import type { Workload } from "../workloads/workload.ts";
import { runScenario } from "../scenarios/scenarios.ts";
import { BackupRun } from "./backups.ts";
import { ChangeFeedRun } from "./change-feed.ts";
import { isExpected } from "./expected.ts";
import { formatLimits } from "./limits.ts";
import type { SimPlan } from "./plan.ts";
import type { Omissions } from "./run-seed.ts";
import type { RunFinding, RunReport } from "./report.ts";
import { runCatchUpPhase, type PhaseContext } from "./catch-up.ts";
import { StandbyRun } from "./standby.ts";
import { workloadsOf } from "./workloads.ts";
import type { Transcript } from "./transcript.ts";
import { BEYOND_MEMORY, runBeyondMemory } from "../scenarios/beyond-memory.ts";
import type { ScenarioRun } from "../scenarios/scenario-context.ts";

// None of these deadlines counts the time that the run's settings explain.
/** The time within which a healed cluster must acknowledge a write. */
const HEALED_MS = 10_000;
/** The time within which the final reads must complete. */
const READ_MS = 120_000;
/** The further time within which all replicas must converge. */
const CONVERGED_MS = 60_000;
/**
 * The further time within which the cluster must become idle. A leader that fails to transfer a
 * shard retries after a minute.
 */
const IDLE_MS = 180_000;
const IDLE_CHECK_EVERY_MS = 1_000;
const DEEP_CHECK_EVERY_MS = 2_000;
/** The time for which a server stays down after it exits on its own. */
const RESTART_AFTER_MS = 200;
/** The number of starts after which a machine that exits is no longer restarted. */
const STARTS_MAX = 1_000;
const FINDINGS_MAX = 20;

/** Unwinds a run that has a finding of `SimPlan.stopAt`, or has used up its event budget. */
class RunStopped extends Error {}

/** Runs and checks one plan. */
export class SimRun {
  readonly #plan: SimPlan;
  readonly #transcript: Transcript;
  readonly #world: SimWorld;
  readonly #trace: Trace;
  readonly #fleet: Fleet;
  readonly #monitor: ClusterMonitor;
  readonly #faultContext: FaultContext;
  readonly #faultScheduler: FaultScheduler;
  readonly #meter: FailpointMeter;
  readonly #progress: ProgressCheck;
  readonly #workloads: readonly Workload[];
  readonly #reshardingDriver: ReshardingDriver | null;
  readonly #splitter: Splitter | null;
  readonly #backups: BackupRun | null;
  readonly #changes: ChangeFeedRun | null;
  readonly #standby: StandbyRun | null;
  readonly #findings: RunFinding[] = [];
  readonly #checked = new Map<string, number>();
  #commands = 0;
  #clientNumber = 0;
  #idleClients = 0;
  #isWorking = false;
  #mustStop = false;
  /**
   * Whether the scenario `beyond memory` is running. It disables the comparison of replicas, which
   * would fill the caches.
   */
  #isBeyondMemory = false;

  /**
   * @param without The faults to omit. Omitted limits must already have been removed from the plan.
   */
  constructor(plan: SimPlan, transcript: Transcript, without: Omissions = new Set()) {
    enableStrictChecks();
    this.#plan = plan;
    this.#transcript = transcript;
    this.#world = new SimWorld(plan.seed);
    const { fabric } = this.#world;
    fabric.delayMs = plan.delayMs;
    if (plan.bytesPerMs !== null) fabric.faults = { bytesPerMs: plan.bytesPerMs };
    this.#trace = new Trace(transcript.note);
    this.#world.trace = this.#trace;
    const messages = new MessageFaults(new SimRandom(plan.seed ^ 0x6d657373));
    this.#fleet = new Fleet(
      this.#world,
      { knobs: { ...plan.knobs, hasScriptThreads: true }, messages, zones: plan.zones },
      {
        onLine: (machine, level, message, fields) => {
          transcript.line(machine.name, level, message, fields);
          this.#changes?.onLine(machine.name, message, fields);
        },
        onExit: (machine, ending) => this.#onExit(machine, ending),
        onTerminating: (machine) => this.#monitor.onExiting(machine),
      },
    );
    this.#monitor = new ClusterMonitor(
      this.#fleet,
      (rule, text) => this.#reportFinding(rule, text),
      (change, machine) => this.#faultContext.notifyChange(change, machine),
    );
    this.#faultContext = new FaultContext(
      this.#fleet,
      messages,
      { delayMs: plan.delayMs, diskMs: plan.diskMs },
      (machine) => this.#monitor.onCorrupted(machine),
    );
    const { faultClasses: classes, faultNames: names, faultEveryMs: everyMs } = plan;
    const faults = { classes, names, everyMs, without };
    this.#meter = this.#faultContext.meter;
    const more = [failpointFault(), ...AIMED_FAULTS, ...(plan.zones > 0 ? [ZONE_FAULT] : [])];
    more.push(...OPTIONAL_FAULTS.filter(({ name }) => plan.optionalFaults.includes(name)));
    const onFault = (text: string): void => transcript.fault(text);
    const splitter = plan.splits ? new Splitter(this.#fleet, plan.seed, onFault) : null;
    if (splitter !== null) more.push(splitFault((random) => splitter.split(random)));
    this.#splitter = splitter;
    this.#faultScheduler = new FaultScheduler(this.#faultContext, faults, more, plan.seed, onFault);
    this.#progress = new ProgressCheck(plan, this.#fleet, this.#faultScheduler, (text) =>
      this.#reportFinding("commands make progress without faults", text),
    );
    this.#workloads = workloadsOf(plan, this.#fleet);
    const backupWorkload = this.#workloads.find((each) => each instanceof BackupWorkload);
    this.#backups =
      backupWorkload === undefined
        ? null
        : new BackupRun(this.#phase(backupWorkload.rule), backupWorkload);
    const feedWorkload = this.#workloads.find((each) => each instanceof ChangeFeedWorkload);
    const { history } = this.#faultScheduler;
    this.#changes =
      feedWorkload === undefined
        ? null
        : new ChangeFeedRun(this.#phase(feedWorkload.rule), feedWorkload, history);
    this.#standby = plan.workloads.includes("standby")
      ? new StandbyRun(this.#phase("a standby has the primary's data"), this.#meter, transcript)
      : null;
    this.#reshardingDriver = reshardingDriverOf(plan, this.#fleet, onFault);
    transcript.nowMs = () => this.#world.nowMs;
  }

  /** Runs the plan. Rule violations are returned in the report. */
  async run(): Promise<RunReport> {
    // Load the script engine now, because servers would load it on demand, in real time.
    await loadScripts();
    this.#meter.open();
    this.#measureWork();
    changeLimits(this.#plan.limits);
    this.#transcript.fault(`limits: ${formatLimits(this.#plan.limits) || "defaults"}`);
    this.#transcript.fault(`workloads: ${this.#plan.workloads.join(", ")}`);
    try {
      return await this.#runPhases();
    } catch (error) {
      if (error instanceof RunStopped) return this.#report([]);
      throw error;
    } finally {
      changeLimits({});
      this.#meter.close();
      workMeters.open = null;
    }
  }

  /** Stops the run at a request that costs too much, because each retry would cost as much. */
  #measureWork(): void {
    const workload = this.#workloads.find((each) => each instanceof CostWorkload);
    const onExcess = (text: string): void => {
      this.#reportFinding("work grows linearly with a request", text);
      this.#mustStop = true;
    };
    workMeters.open = (operations) => workload?.meterFor(operations, onExcess) ?? null;
  }

  async #runPhases(): Promise<RunReport> {
    const plan = this.#plan;
    await this.#fleet.form(plan.nodes, plan.bootstraps);
    if (plan.hasReadReplica) await this.#fleet.addReadReplica();
    for (const { host } of this.#fleet.machines) host.storage.latencyMs = plan.diskMs;
    await this.#standby?.form();
    this.#scheduleDeepChecks();
    const first = this.#newClient();
    await this.#awaitWithin("the preparation", this.#prepare(first), HEALED_MS);
    await this.#runWorkloads();
    this.#heal();
    await this.#checkLiveness(first);
    await runDeadNodesPhase(this.#phase("admin operations keep all shards available"));
    this.#monitor.checkDeep();
    return this.#report(this.#checkHistories());
  }

  // ---- phases

  async #prepare(client: WorkloadClient): Promise<void> {
    if (this.#plan.hasShardOrder)
      await client.sendUntilOk(["CONFIG", "SET", "connection-order", "shard"]);
    for (const workload of this.#workloads) {
      await this.#untilReady(client);
      client.expectedErrors = workload.expectedErrors ?? [];
      await workload.prepare?.(client);
    }
  }

  async #runWorkloads(): Promise<void> {
    this.#isWorking = true;
    this.#faultScheduler.start();
    this.#reshardingDriver?.start();
    this.#splitter?.start();
    this.#backups?.start();
    this.#changes?.start();
    this.#standby?.start();
    for (let at = 0; at < this.#plan.clients; at++) void this.#work(this.#newClient());
    await this.#runFor(this.#plan.workMsMax, () => this.#areClientsDone);
    this.#isWorking = false;
  }

  get #areClientsDone(): boolean {
    return this.#idleClients === this.#plan.clients;
  }

  async #work(client: WorkloadClient): Promise<void> {
    const { random } = client;
    const { commands, clients } = this.#plan;
    while (this.#isWorking && this.#commands < commands * clients) {
      if (!(await client.ensureConnected())) continue;
      const workload = this.#workloads[random.between(0, this.#workloads.length - 1)]!;
      client.expectedErrors = workload.expectedErrors ?? [];
      const sent = await workload.step(client);
      this.#commands += sent;
      if (random.chance(0.02)) client.disconnect();
      if (this.#plan.thinkMs > 0) await client.sleep(random.between(0, this.#plan.thinkMs));
    }
    this.#idleClients++;
  }

  #heal(): void {
    this.#transcript.fault("all faults have ended");
    this.#faultContext.healed = true;
    this.#faultScheduler.stop();
    this.#reshardingDriver?.stop();
    this.#splitter?.stop();
    this.#standby?.heal();
    this.#world.fabric.healAll();
    for (const machine of this.#fleet.machines) if (machine.down) machine.start();
  }

  async #checkLiveness(client: WorkloadClient): Promise<void> {
    // Packets that were queued on a slow link keep its speed after the fault has ended.
    const limitMs = HEALED_MS + Math.ceil(this.#world.fabric.backlogMs);
    await this.#awaitWithin("a write", this.#probe(client), limitMs);
    // Let the outstanding commands finish first, because they are part of the history.
    await this.#until(() => this.#areClientsDone, READ_MS);
    if (this.#plan.hasCatchUpPhase) {
      const phase = this.#phase("lagging nodes catch up");
      await this.#progress.duringFault(() => runCatchUpPhase(phase, client));
    }
    await this.#awaitWithin("the final reads", this.#readAll(client), READ_MS);
    await this.#backups?.check();
    await this.#standby?.check();
    if (this.#plan.isShort && this.#plan.scenario === "" && this.#changes === null) return;
    this.#changes?.pause();
    if (this.#findings.length === 0) await this.#runScenario();
    const equal = await this.#until(() => this.#fleet.isConverged, CONVERGED_MS);
    if (!equal) {
      const text = `the replicas differ after ${CONVERGED_MS} ms: ${this.#fleet.describe()}`;
      this.#reportFinding("the cluster is available after faults", text);
    } else await this.#checkBecomesIdle();
  }

  #phase(rule: InvariantName): PhaseContext {
    return {
      plan: this.#plan,
      fleet: this.#fleet,
      until: (isDone, limitMs) => this.#until(isDone, limitMs),
      pause: (ms) => this.#runFor(ms),
      transfers: () => this.#meter.counts.get("send.started") ?? 0,
      log: (text: string) => this.#transcript.fault(text),
      reportFinding: (text: string) => this.#reportFinding(rule, text),
    };
  }

  async #runScenario(): Promise<void> {
    const run: ScenarioRun = {
      faults: this.#faultContext,
      meter: this.#meter,
      until: (isDone, limitMs) => this.#until(isDone, limitMs),
      pause: (ms) => this.#runFor(ms),
      explainedOf: (waitedMs, limitMs) => this.#explainedOf(waitedMs, limitMs),
      settle: () => this.#reshardingDriver?.settle(),
      log: (text) => this.#transcript.fault(text),
      reportFinding: (rule, text) => this.#reportFinding(rule, text),
    };
    const { scenario } = this.#plan;
    this.#isBeyondMemory = scenario === BEYOND_MEMORY;
    this.#progress.isSuspended = this.#isBeyondMemory;
    if (this.#isBeyondMemory) await runBeyondMemory(run, () => this.#newClient());
    else await runScenario(scenario, run);
    this.#isBeyondMemory = false;
    this.#progress.isSuspended = false;
  }

  async #checkBecomesIdle(): Promise<void> {
    const idleMonitor = new IdleMonitor(this.#fleet);
    const startMs = this.#world.nowMs;
    for (let left = idleMonitor.check(); left !== null; left = idleMonitor.check()) {
      const waitedMs = this.#world.nowMs - startMs;
      if (waitedMs > IDLE_MS + this.#explainedOf(waitedMs, IDLE_MS)) {
        const text = `not within ${IDLE_MS} ms: ${left}: ${this.#fleet.describe()}`;
        this.#reportFinding("the cluster becomes idle after faults", text);
        return;
      }
      // Simulated time stops advancing once the run has reached the maximum number of findings.
      if (await this.#runFor(IDLE_CHECK_EVERY_MS)) return;
      // A node with a wrong clock is not given any shard to lead.
      synchronizeClocks(this.#fleet.machines);
      this.#reshardingDriver?.settle();
    }
    this.#transcript.fault("the cluster is idle");
    await this.#changes?.check();
  }

  /**
   * Retries a write until it is acknowledged. Uses DEL, which is accepted even if memory is full.
   */
  async #probe(client: WorkloadClient): Promise<void> {
    for (;;) {
      await this.#untilReady(client);
      const { replies } = await client.send(["DEL", "probe"]);
      if (replies?.[0]?.kind === "integer") return;
      client.disconnect();
      await client.sleep(20);
    }
  }

  async #readAll(client: WorkloadClient): Promise<void> {
    for (const workload of this.#workloads) {
      await this.#untilReady(client);
      client.expectedErrors = workload.expectedErrors ?? [];
      await workload.readAll(client);
    }
  }

  #checkHistories(): string[] {
    const undecided: string[] = [];
    for (const workload of this.#workloads) {
      for (const [at, result] of workload.check().entries()) {
        this.#checked.set(`${workload.name}, checker ${at + 1}`, result.checkedCount);
        for (const { rule, text } of result.findings)
          this.#reportFinding(workload.rule, `${rule}: ${text}`);
        undecided.push(...result.undecided);
      }
    }
    checkEngines(this.#fleet, (text) =>
      this.#reportFinding("storage engines are consistent", text),
    );
    return undecided;
  }

  // ---- helpers

  #newClient(): WorkloadClient {
    const number = ++this.#clientNumber;
    const process = this.#world.host(`client${number}`).start();
    const progress = this.#progress;
    return new WorkloadClient({
      process,
      random: new SimRandom(this.#plan.seed + Math.imul(number, 0x85ebca6b)),
      servers: () =>
        this.#fleet.machines.map(({ name, isReadReplica }) => ({
          host: name,
          port: CLIENT_PORT,
          isReadReplica,
        })),
      countOf: (failpoint) => this.#meter.counts.get(failpoint) ?? 0,
      nowMs: () => this.#world.clock.wallMs(),
      nextClientNumber: () => ++this.#clientNumber,
      get replyTimeoutMs() {
        return progress.replyTimeoutMs;
      },
      faultFreeId: () => this.#faultFreePeriodId(),
      hadFaultWithin: (ms) => progress.hadFaultWithin(ms),
      lockAllShardsMs: () => progress.lockAllShardsMs,
      listKeysMs: () => progress.listKeysMs,
      explainedWithin: (ms) => progress.explainedWithin(ms),
      onSent: (commands) => progress.onSent(commands),
      onUnexpectedError: (text) => this.#onUnexpectedError(text),
      onCompleted: (_result, completion) => progress.check(completion),
    });
  }

  #onUnexpectedError(text: string): void {
    // A disk fault can make a value unreadable on one node, until it is repaired.
    const { faultClasses, scenario } = this.#plan;
    const hasDiskFaults = faultClasses.includes("disk") || scenario === BEYOND_MEMORY;
    if (hasDiskFaults && text.includes(CORRUPT_VALUE_TEXT)) return;
    this.#reportFinding("no unexpected error reply", text);
  }

  #faultFreePeriodId(): string | null {
    const { linkFingerprint } = this.#fleet;
    // Some faults end on their own and are not tracked as active, such as a clogged link.
    const hasFault = this.#faultScheduler.hasActiveFault || this.#world.fabric.isBlocked;
    if (hasFault || linkFingerprint === null) return null;
    // A node that waits for its first snapshot rightly answers `LOADING`.
    const { serving } = this.#fleet;
    if (serving.some(({ server }) => server!.cluster.node.system.replica.appliedIndex === 0))
      return null;
    return `${this.#faultScheduler.history.length} ${linkFingerprint}`;
  }

  async #untilReady(client: WorkloadClient): Promise<void> {
    while (!(await client.ensureConnected()));
  }

  /**
   * Checks why a server exited, and schedules its restart unless it has exceeded `STARTS_MAX`. If
   * its data is corrupt and prevents startup, the machine is wiped and rejoins as a new member.
   */
  #onExit(machine: Machine, { error, served }: ServerExit): void {
    this.#transcript.fault(`${machine.name} exited: ${error.message}`);
    const { faultClasses } = this.#plan;
    checkServerExit(machine, error, faultClasses, (...finding) => this.#reportFinding(...finding));
    // With a relaxed sync mode, a failed sync can drop writes that were already acknowledged.
    if (machine.knobs.sync !== "always" && "code" in error && error.code === "WAL_FAILED")
      this.#monitor.onCorrupted(machine);
    if (machine.starts > STARTS_MAX) return;
    this.#world.schedule(RESTART_AFTER_MS, () => {
      if (!machine.down) return;
      // These errors can occur after the server has started serving, and recur at every start.
      const isLost =
        error instanceof DbError && (error.code === "LOG_LOST" || error.code === "SHARDS_CORRUPT");
      if (machine.corrupt && (!served || isLost)) this.#faultContext.wipe(machine);
      machine.start();
    });
  }

  #scheduleDeepChecks(): void {
    this.#world.schedule(DEEP_CHECK_EVERY_MS, () => {
      if (!this.#isBeyondMemory) this.#monitor.checkDeep();
      checkMemoryBounds(this.#fleet, (text) => this.#reportFinding("memory is bounded", text));
      if (this.#fleet.isConverged && this.#fleet.allVotersUp) {
        for (const machine of this.#fleet.machines) machine.corrupt = false;
      }
      this.#scheduleDeepChecks();
    });
  }

  /**
   * Returns the part of a wait that the run's settings explain. It is at most `limitMs`, because a
   * server that keeps a slow link busy would otherwise never be late.
   */
  #explainedOf(waitedMs: number, limitMs: number): number {
    return Math.min(limitMs, this.#progress.explainedWithin(waitedMs));
  }

  /** Like {@link #runFor}, but the limit omits the time that the run's settings explain. */
  async #until(isDone: () => boolean, limitMs: number): Promise<boolean> {
    const startMs = this.#world.nowMs;
    const waitedMs = (): number => this.#world.nowMs - startMs;
    for (let addedMs = 0; ;) {
      if (await this.#runFor(limitMs + addedMs - waitedMs(), isDone)) return true;
      const explainedMs = this.#explainedOf(waitedMs(), limitMs);
      if (explainedMs < addedMs + 1) return false;
      addedMs = explainedMs;
    }
  }

  /**
   * Runs the simulation until `isDone`, and checks the invariants after each event. Returns false
   * on timeout. Once the run has `FINDINGS_MAX` findings, it returns true immediately.
   *
   * @throws RunStopped as soon as the run must stop.
   */
  async #runFor(limitMs: number, isDone = (): boolean => false): Promise<boolean> {
    const isInTime = await this.#world.runUntil(() => {
      this.#monitor.check();
      this.#progress.observe();
      if (this.#world.eventsRun > this.#plan.eventsMax) this.#stopAtEventBudget();
      return this.#mustStop || this.#findings.length >= FINDINGS_MAX || isDone();
    }, limitMs);
    if (this.#mustStop) throw new RunStopped();
    return isInTime;
  }

  #stopAtEventBudget(): void {
    const text = `${this.#plan.eventsMax} events: ${this.#fleet.describe()}`;
    this.#reportFinding("a run stays within its event budget", text);
    this.#mustStop = true;
  }

  /** Runs the simulation until a promise settles. A timeout is a finding. */
  async #awaitWithin(what: string, promise: Promise<void>, limitMs: number): Promise<void> {
    let settled = false;
    const onSettled = (): void => {
      settled = true;
    };
    promise.then(onSettled, onSettled);
    await this.#until(() => settled, limitMs);
    if (settled) {
      await promise;
      return;
    }
    const text = `${what} did not complete within ${limitMs} ms: ${this.#fleet.describe()}`;
    this.#reportFinding("the cluster is available after faults", text);
  }

  #reportFinding(rule: InvariantName, text: string, cause?: string): void {
    if (this.#mustStop || this.#findings.length >= FINDINGS_MAX) return;
    this.#transcript.fault(`FINDING: ${rule}: ${text}`);
    const finding = { rule, atMs: this.#world.nowMs, text, ...(cause !== undefined && { cause }) };
    this.#findings.push(finding);
    this.#mustStop ||= isExpected(finding, this.#plan.stopAt);
  }

  #report(undecided: readonly string[]): RunReport {
    return {
      plan: this.#plan,
      findings: this.#findings,
      undecided,
      faults: this.#faultScheduler.history,
      simulatedMs: this.#world.nowMs,
      commands: this.#commands,
      events: this.#world.eventsRun,
      digest: this.#trace.digest(),
      checkCounts: this.#monitor.checkCounts,
      checkedOperations: this.#checked,
      failpoints: this.#meter.counts,
      crashes: this.#meter.crashes,
    };
  }
}
