// Runs a continuous backup, and compares its point-in-time restores with the history.
import { rmSync } from "node:fs";
import { splitsIn } from "../../../bench/scale-out/splits.ts";
import type { RestorablePeriod } from "../../../src/backup/restorable-times.ts";
import { kvorumPath, KvorumServer } from "../../../test/support/kvorum-server.ts";
import type { Program } from "../../../test/support/program.ts";
import type { NemesisContext, Task } from "../context.ts";
import { STEADY_MS } from "../faults/scaling.ts";
import { type History, readContents } from "./history.ts";

const COMMAND_MS_MAX = 600_000;
const SHOWN_CHARACTERS = 2_000;
/** A split's targets elect their leaders and adopt their slots at about this time after it. */
const AFTER_SPLIT_MS = 300;

/** A time to restore. */
interface RestoreTarget {
  readonly name: string;
  readonly timeMs: number;
}

export class ContinuousBackup implements Task {
  readonly #context: NemesisContext;
  readonly #history: History;
  readonly #directory: string;
  readonly #targets: RestoreTarget[] = [];
  #program: Program | null = null;

  constructor(context: NemesisContext, history: History) {
    this.#context = context;
    this.#history = history;
    this.#directory = context.lab.freshDirectory("backup");
  }

  async prepare(): Promise<void> {
    const port = `${this.#context.cluster.ports[0]}`;
    this.#program = this.#kvorum("backup", this.#directory, "--follow", "--port", port);
    await this.#program.waitFor(/continuous backup is running/, COMMAND_MS_MAX);
  }

  async run(): Promise<void> {
    this.#targets.push({ name: "before the splits", timeMs: Date.now() + STEADY_MS / 2 });
    while (await this.#context.wait(COMMAND_MS_MAX));
    this.#targets.push({ name: "after the splits", timeMs: Date.now() - STEADY_MS / 2 });
  }

  /** Lets the backup fetch the last writes and exit. */
  async verify(): Promise<void> {
    const program = this.#program!;
    if (program.exitStatus !== null) return this.#reportFailure("the backup exited early", program);
    program.signal("SIGTERM");
    await this.#succeeds("the backup failed to fetch the last writes", program);
    this.#context.report.log(`the output of the backup:\n${program.output}`);
  }

  /** Verifies the files, restores each target, and compares the result with the history. */
  async analyze(): Promise<void> {
    const { report } = this.#context;
    await this.#succeeds(
      "backup --check failed",
      this.#kvorum("backup", this.#directory, "--check"),
    );
    const list = this.#kvorum("backup", this.#directory, "--list", "--json");
    if (!(await this.#succeeds("backup --list failed", list))) return;
    const periods = (JSON.parse(list.stdout) as { stretches: RestorablePeriod[] }).stretches;
    report.count("gaps in the backup", periods.length - 1);
    for (const [at, { fromMs }] of periods.entries()) {
      if (at === 0) continue;
      const { toMs } = periods[at - 1]!;
      report.announce(`the backup has a gap of ${fromMs - toMs} ms after ${textOf(toMs)}`);
    }
    for (const { name, timeMs } of [...this.#targets, ...this.#splitTargets()]) {
      // Gaps are allowed, for example where a shard was removed. The next time is restored instead.
      const period = periods.find(({ toMs }) => toMs >= timeMs);
      if (period === undefined) {
        report.finding(`the backup ends before ${textOf(timeMs)}, ${name}`);
        continue;
      }
      if (period.fromMs > timeMs) report.count("restores moved out of a gap");
      const target = { name, timeMs: Math.max(timeMs, period.fromMs) };
      await report.attempt(() => this.#checkRestore(target));
    }
  }

  async #checkRestore({ name, timeMs }: RestoreTarget): Promise<void> {
    const { lab, clients, report, settings } = this.#context;
    const what = `restore to ${textOf(timeMs)}, ${name}`;
    const data = lab.freshDirectory("restored");
    const restore = this.#kvorum("restore", this.#directory, "--to", data, "--at", textOf(timeMs));
    if (!(await this.#succeeds(`${what} failed`, restore))) return;
    // A restore keeps the storage engine of the backup.
    const flags = settings.engine === "disk" ? ["--engine", "disk", "--maxmemory", "256mb"] : [];
    const server = await KvorumServer.start(lab, { data, flags, nodes: 1, shards: 1 });
    const client = clients.create({ ports: () => [server.port], replyTimeoutMs: COMMAND_MS_MAX });
    try {
      report.compare(what, this.#history.differences(await readContents(client), timeMs));
    } finally {
      await server.kill();
      rmSync(data, { recursive: true });
    }
  }

  /** Returns the times of evenly spaced splits, or times shortly after them. */
  #splitTargets(): RestoreTarget[] {
    const { cluster, report, settings } = this.#context;
    const splits = splitsIn(cluster.processes.map(({ program }) => program.output));
    report.count("shards split off", splits.length);
    if (splits.length === 0) report.undecided("no shard was split");
    const count = Math.min(settings.restores, splits.length);
    return Array.from({ length: count }, (_, at) => {
      const { time } = splits[Math.floor((at * splits.length) / count)]!;
      if (at % 2 === 0) return { name: "at a split", timeMs: time };
      return { name: "just after a split", timeMs: time + AFTER_SPLIT_MS };
    });
  }

  #kvorum(...args: string[]): Program {
    return this.#context.lab.start(process.execPath, [kvorumPath, ...args]);
  }

  async #succeeds(failure: string, program: Program): Promise<boolean> {
    const { code } = await program.waitForExit(COMMAND_MS_MAX);
    if (code !== 0) this.#reportFailure(failure, program);
    return code === 0;
  }

  #reportFailure(failure: string, { output }: Program): void {
    this.#context.report.finding(`${failure}:\n${output.slice(-SHOWN_CHARACTERS)}`);
  }
}

function textOf(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
