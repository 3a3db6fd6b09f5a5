// The continuous backup of `npm run nemesis:scale`, and the check of its point-in-time restores.
import { cpSync, rmSync } from "node:fs";
import { basename } from "node:path";
import type { RestorablePeriod } from "../../../src/backup/restorable-times.ts";
import { kvorumPath, KvorumServer } from "../../../test/support/kvorum-server.ts";
import type { Lab } from "../../../test/support/lab.ts";
import type { Program } from "../../../test/support/program.ts";
import { RetryingClient } from "./client.ts";
import type { History } from "./history.ts";
import type { Tally } from "./tally.ts";

const COMMAND_MS_MAX = 600_000;
const SHOWN_CHARACTERS = 2_000;

/** A time to restore. */
export interface RestoreTarget {
  readonly name: string;
  readonly timeMs: number;
}

export class ContinuousBackup {
  readonly #lab: Lab;
  readonly #tally: Tally;
  readonly #directory: string;
  #program: Program | null = null;

  constructor(lab: Lab, tally: Tally) {
    this.#lab = lab;
    this.#tally = tally;
    this.#directory = lab.freshDirectory("backup");
  }

  get log(): string {
    return this.#program?.output ?? "";
  }

  /** Starts the backup, and waits for its first recovery point. */
  async start(port: number): Promise<void> {
    this.#program = this.#kvorum("backup", this.#directory, "--follow", "--port", `${port}`);
    await this.#program.waitFor(/continuous backup is running/, COMMAND_MS_MAX);
  }

  /** Lets the backup fetch the last writes and exit. */
  async stop(): Promise<void> {
    const program = this.#program!;
    if (program.exitStatus !== null) this.#reportFailure("the backup exited by itself", program);
    else {
      program.signal("SIGTERM");
      await this.#succeeds("the backup failed to fetch the last writes", program);
    }
  }

  /** Copies the backup for later analysis. */
  copyTo(directory: string): void {
    const filter = (path: string): boolean => basename(path) !== "LOCK";
    cpSync(this.#directory, directory, { recursive: true, filter });
  }

  /** Verifies the files, restores each target, and compares the result with the history. */
  async verify(targets: readonly RestoreTarget[], history: History): Promise<void> {
    await this.#succeeds(
      "backup --check failed",
      this.#kvorum("backup", this.#directory, "--check"),
    );
    const list = this.#kvorum("backup", this.#directory, "--list", "--json");
    if (!(await this.#succeeds("backup --list failed", list))) return;
    const periods = (JSON.parse(list.stdout) as { stretches: RestorablePeriod[] }).stretches;
    this.#tally.count("gaps in the backup", periods.length - 1);
    for (const [at, { fromMs }] of periods.entries()) {
      if (at === 0) continue;
      const { toMs } = periods[at - 1]!;
      this.#tally.print(`the backup has a gap of ${fromMs - toMs} ms after ${textOf(toMs)}`);
    }
    for (const { name, timeMs } of targets) {
      // Gaps are allowed, for example where a shard was removed. The next time is restored instead.
      const period = periods.find(({ toMs }) => toMs >= timeMs);
      if (period === undefined) {
        this.#tally.reportViolation(`the backup ends before ${textOf(timeMs)}, ${name}`);
        continue;
      }
      if (period.fromMs > timeMs) this.#tally.count("restores moved out of a gap");
      const target = { name, timeMs: Math.max(timeMs, period.fromMs) };
      await this.#tally.attempt(`restore ${name}`, () => this.#checkRestore(target, history));
    }
  }

  async #checkRestore({ name, timeMs }: RestoreTarget, history: History): Promise<void> {
    const what = `restore to ${textOf(timeMs)}, ${name}`;
    const data = this.#lab.freshDirectory("restored");
    const restore = this.#kvorum("restore", this.#directory, "--to", data, "--at", textOf(timeMs));
    if (!(await this.#succeeds(`${what} failed`, restore))) return;
    const flags = ["--engine", "disk", "--maxmemory", "256mb"];
    const server = await KvorumServer.start(this.#lab, { data, flags, nodes: 1, shards: 1 });
    const client = new RetryingClient(() => [server.port], this.#tally);
    try {
      this.#tally.reportDifferences(what, history.differences(await client.readAll(), timeMs));
      this.#tally.count("restores checked");
    } finally {
      client.close();
      await server.kill();
      rmSync(data, { recursive: true });
    }
  }

  #kvorum(...args: string[]): Program {
    return this.#lab.start(process.execPath, [kvorumPath, ...args]);
  }

  async #succeeds(failure: string, program: Program): Promise<boolean> {
    const { code } = await program.waitForExit(COMMAND_MS_MAX);
    if (code !== 0) this.#reportFailure(failure, program);
    return code === 0;
  }

  #reportFailure(failure: string, { output }: Program): void {
    this.#tally.reportViolation(`${failure}:\n${output.slice(-SHOWN_CHARACTERS)}`);
  }
}

function textOf(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
