// Takes backups during a simulated run, on a machine that occasionally loses power. After the
// faults have ended, several points in time are restored on other machines, started and checked.
import { Backup, type BackupHost } from "../../src/backup/backup.ts";
import { DirectoryStore } from "../../src/backup/directory-store.ts";
import { checkBackup } from "../../src/backup/check.ts";
import { BackupDirectory } from "../../src/backup/backup-directory.ts";
import { isTransientError } from "../../src/backup/source-nodes.ts";
import { restorableTimes } from "../../src/backup/restorable-times.ts";
import { removeExpired } from "../../src/backup/retention.ts";
import { timeText } from "../../src/backup/restore-chain.ts";
import { DbError } from "../../src/base/errors.ts";
import { sleep } from "../../src/platform/clock.ts";
import type { SimHost } from "../../src/platform/simulated/sim-host.ts";
import type { SimProcess } from "../../src/platform/simulated/sim-process.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { backupConnector, hasSettledSlots, startRestored } from "../cluster/backup-machines.ts";
import { CLIENT_PORT } from "../cluster/server.ts";
import type { BackupWorkload, GroupCounts } from "../workloads/backups.ts";
import { WorkloadClient } from "../workloads/client.ts";
import type { PhaseContext } from "./catch-up.ts";

const DIRECTORY = "/backup";
const PAUSE_MS_MAX = 600;
/** The time within which a healed cluster must be backed up, and a restored cluster must reply. */
const DONE_MS = 120_000;
/** The number of random restores from each list of candidate times, in addition to the newest. */
const RESTORES = 1;
/**
 * A clock offset for restored nodes. It is longer than the time for which shards store replies to
 * deduplicate retried writes.
 */
const LATER_MS = 20 * 60_000;

/**
 * A recovery point (a time to which a backup can be restored), with the lower and upper bounds of
 * the counts that it must contain.
 */
interface TakenRecoveryPoint {
  readonly timeMs: number;
  readonly least: GroupCounts;
  readonly most: GroupCounts;
}

export class BackupRun {
  readonly #phase: PhaseContext;
  readonly #workload: BackupWorkload;
  readonly #random: SimRandom;
  readonly #host: SimHost;
  readonly #isContinuous: boolean;
  /** The retention (`--keep`), or Infinity to keep everything. */
  readonly #keepMs: number;
  readonly #allowsPartial: boolean;
  readonly #taken: TakenRecoveryPoint[] = [];
  #isHealed = false;
  /** Whether a complete recovery point was taken that started after the faults ended. */
  #isDone = false;
  #restores = 0;

  constructor(phase: PhaseContext, workload: BackupWorkload) {
    this.#phase = phase;
    this.#workload = workload;
    this.#random = new SimRandom(phase.plan.seed ^ 0x6261636b);
    this.#host = phase.fleet.world.host("backup");
    this.#isContinuous = this.#random.chance(0.6);
    this.#keepMs = this.#random.chance(0.3) ? this.#random.between(500, 10_000) : Infinity;
    this.#allowsPartial = !this.#isContinuous && phase.plan.seed % 2 === 0;
  }

  /** Starts taking backups. */
  start(): void {
    const process = this.#host.start();
    this.#work(process).catch((error: unknown) =>
      this.#phase.reportFinding(`a backup failed: ${String(error)}`),
    );
    this.#phase.fleet.world.schedule(this.#random.between(200, 20_000), () => {
      if (this.#isHealed) return;
      this.#phase.log("the host of the backup loses power");
      this.#host.powerCut();
      this.start();
    });
  }

  /**
   * Restores and checks the backups. Call it after the faults have ended and the clients have
   * stopped.
   */
  async check(): Promise<void> {
    const { fleet, plan } = this.#phase;
    this.#isHealed = true;
    if (!(await this.#phase.until(() => this.#isDone, DONE_MS))) {
      this.#phase.reportFinding(
        `no backup within ${DONE_MS} ms of a healed cluster: ${fleet.describe()}`,
      );
    }
    // A backup cannot detect that a value was already corrupt on its node.
    const mayBeCorrupt =
      plan.knobs.onDisk !== "none" && fleet.machines.some(({ wasCorrupted }) => wasCorrupted);
    if (this.#isDone && !mayBeCorrupt) await this.#within("restoring", this.#restoreSome());
    this.#host.kill();
  }

  async #work(process: SimProcess): Promise<void> {
    const store = new DirectoryStore(process.disk, DIRECTORY, null);
    let backup: Backup | null = null;
    while (!this.#isDone) {
      const [least, isLast] = [[...this.#workload.least], this.#isHealed];
      try {
        backup ??= await Backup.open(this.#hostOf(process), store);
        const { timeMs, missingShards } = await backup.take();
        const isComplete = missingShards === undefined;
        if (isComplete) this.#taken.push({ timeMs, least, most: [...this.#workload.sent] });
        await removeExpired(backup.directory, this.#keepMs, process.clock.wallMs());
        if (!isComplete) await this.#requireLastComplete(backup.directory);
        this.#isDone = isLast && isComplete;
      } catch (error) {
        if (
          !isTransientError(error) &&
          !(error instanceof DbError && error.code === "CONNECT_FAILED")
        )
          throw error;
      }
      if (this.#isDone || !this.#isContinuous) {
        await backup?.close();
        backup = null;
      }
      await sleep(process.scheduler, this.#random.between(1, PAUSE_MS_MAX));
    }
  }

  /**
   * Checks that applying the retention after a partial backup has kept the last complete recovery
   * point.
   */
  async #requireLastComplete(directory: BackupDirectory): Promise<void> {
    const lastMs = this.#taken.at(-1)?.timeMs ?? 0;
    if (((await restorableTimes(directory)).newestComplete?.timeMs ?? 0) >= lastMs) return;
    this.#phase.reportFinding(`the last recovery point, ${timeText(lastMs)}, is missing`);
  }

  #hostOf(process: SimProcess): BackupHost {
    const { clock, scheduler, random } = process;
    const { machines } = this.#phase.fleet;
    const given = machines[this.#random.between(0, machines.length - 1)]!.name;
    const allowsPartial = this.#allowsPartial;
    const connect = backupConnector(process, given, allowsPartial);
    const keeping = { baseMsMax: this.#keepMs / 2, retryTimeoutMs: 3_000 };
    const onCorruption = ({ message }: DbError): void =>
      this.#phase.reportFinding(`a backup logged: ${message}`);
    return {
      clock,
      scheduler,
      random,
      connect,
      isContinuous: this.#isContinuous,
      allowsPartial,
      onCorruption,
      ...keeping,
    };
  }

  async #restoreSome(): Promise<void> {
    const directory = await BackupDirectory.open(
      new DirectoryStore(this.#host.process!.disk, DIRECTORY, null),
    );
    for (const { message } of (await checkBackup(directory)).damage)
      this.#phase.reportFinding(message);
    const { periods } = await restorableTimes(directory);
    const complete = periods.filter(({ missingShards }) => missingShards === undefined);
    const isListed = (timeMs: number): boolean =>
      complete.some(({ fromMs, toMs }) => fromMs <= timeMs && timeMs <= toMs);
    const pointTimes = this.#taken.map(({ timeMs }) => timeMs);
    const promised = this.#keepMs === Infinity ? pointTimes : pointTimes.slice(-1);
    for (const timeMs of promised.filter((each) => !isListed(each))) {
      this.#phase.reportFinding(`the recovery point ${timeText(timeMs)} is not listed`);
    }
    await this.#restore(directory, pointTimes.at(-1)!);
    // The steps of a cross-shard transaction happen in the last milliseconds before its reply, so
    // restore to those times.
    const between = this.#workload.timesMs.map(
      (timeMs) => Math.floor(timeMs) - this.#random.between(0, 3),
    );
    for (const times of [pointTimes, between, between]) {
      const listed = times.filter(isListed);
      for (let left = Math.min(RESTORES, listed.length); left > 0; left--) {
        await this.#restore(directory, listed[this.#random.between(0, listed.length - 1)]!);
      }
    }
  }

  async #restore(directory: BackupDirectory, atMs: number): Promise<void> {
    const { fleet, plan } = this.#phase;
    const host = fleet.world.host(`restored${++this.#restores}`);
    if (this.#random.chance(0.5)) host.wallSkewMs = LATER_MS;
    const what = `restored ${timeText(atMs)}`;
    const options = { atMs, shiftsExpiries: this.#random.chance(0.5) };
    const onEnd = ({ message }: Error): void =>
      this.#phase.reportFinding(`${what} ends: ${message}`);
    const machine = await startRestored(host, directory, options, plan.knobs, onEnd);
    const client = this.#clientOf(host);
    const reply = (await client.sendUntilOk(["MGET", ...this.#workload.keys])).replies![0]!;
    const before = this.#taken.findLast(({ timeMs }) => timeMs <= atMs);
    const after = this.#taken.find(({ timeMs }) => timeMs >= atMs)!;
    const least = before?.least ?? after.least.map(() => 0);
    this.#workload.checkRestored(what, "items" in reply ? reply.items : [], least, after.most);
    while (!hasSettledSlots(machine)) await client.sleep(100);
    client.disconnect();
    machine.kill();
  }

  #clientOf({ name }: SimHost): WorkloadClient {
    return new WorkloadClient({
      process: this.#host.process!,
      random: this.#random,
      servers: () => [{ host: name, port: CLIENT_PORT }],
      nowMs: () => 0,
      nextClientNumber: () => 0,
      replyTimeoutMs: DONE_MS,
      faultFreeId: () => null,
    });
  }

  async #within(what: string, work: Promise<void>): Promise<void> {
    let isOver = false;
    void work
      .catch((error: unknown) => this.#phase.reportFinding(`${what} fails: ${String(error)}`))
      .finally(() => (isOver = true));
    if (!(await this.#phase.until(() => isOver, DONE_MS))) {
      this.#phase.reportFinding(`${what} number ${this.#restores} does not end`);
    }
  }
}
