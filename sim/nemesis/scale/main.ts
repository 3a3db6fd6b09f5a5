// The entry point of `npm run nemesis:scale`. Grows a real cluster from three nodes to nine and
// shrinks it again under kills, and checks the data, the change feed and restores of its backup.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";
import { parsePositive } from "../../../bench/options.ts";
import { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import { Lab } from "../../../test/support/lab.ts";
import { ContinuousBackup, type RestoreTarget } from "./backup.ts";
import { RetryingClient } from "./client.ts";
import { ScaleCluster } from "./cluster.ts";
import { History } from "./history.ts";
import { Mirror } from "./mirror.ts";
import { Tally } from "./tally.ts";
import { Writers } from "./writers.ts";

const HELP = `Usage: npm run nemesis:scale -- [OPTIONS]

Grows a real cluster with the disk engine from three nodes to nine and shrinks it again, repeatedly,
while nodes are killed and shards are split. Checks the acknowledged writes, a mirror that is built
from the change feed, and restores of a continuous backup from before, during and after the splits.

  --minutes M    time after which no further cycle starts (default: 20)
  --megabytes M  size of the data (default: 100)
  --restores N   number of splits to whose times the backup is restored (default: 4)
  --logs DIR     keep the logs in this directory, and also the backup if the run fails
  --seed N       seed for the faults and the workload (default: 1)

The exit code is 1 after a violation, or if a step did not finish within ten minutes.`;
/** How long the writers run before the first split. */
const WARM_UP_MS = 3_000;
const CATCH_UP_MS_MAX = 600_000;
/** A split's targets elect their leaders and adopt their slots at about this time after it. */
const AFTER_SPLIT_MS = 300;

const text = { type: "string" } as const;
const { values } = parseArgs({
  options: {
    minutes: { ...text, default: "20" },
    megabytes: { ...text, default: "100" },
    restores: { ...text, default: "4" },
    seed: { ...text, default: "1" },
    logs: text,
    help: { type: "boolean" },
  },
});
const durationMs = parsePositive("minutes", values.minutes, false) * 60_000;
const dataBytes = parsePositive("megabytes", values.megabytes, false) * 1e6;
const splitRestores = parsePositive("restores", values.restores, true);

class ScaleRun {
  readonly #lab = new Lab();
  readonly #random = new SimRandom(Number(values.seed));
  readonly #tally = new Tally();
  readonly #history = new History();
  readonly #cluster = new ScaleCluster(this.#lab, this.#random.fork(), this.#tally);
  readonly #backup = new ContinuousBackup(this.#lab, this.#tally);
  readonly #targets: RestoreTarget[] = [];

  /** Returns whether the run has passed. */
  async run(): Promise<boolean> {
    const tally = this.#tally;
    for (const signal of ["SIGINT", "SIGTERM"]) {
      process.once(signal, () => {
        this.#saveLogs();
        process.exit(1);
      });
    }
    await tally.attempt("the run", () => this.#runAndCheck());
    await this.#cluster.stop();
    const hasPassed = tally.violations + tally.unfinished === 0;
    this.#saveLogs();
    if (!hasPassed && values.logs !== undefined) this.#backup.copyTo(join(values.logs, "backup"));
    await this.#lab.close();
    process.stdout.write(`Summary\n${tally.summary()}`);
    return hasPassed;
  }

  #saveLogs(): void {
    if (values.logs === undefined) return;
    this.#cluster.saveLogs(values.logs);
    writeFileSync(join(values.logs, "backup.log"), this.#backup.log);
  }

  async #runAndCheck(): Promise<void> {
    const [tally, history, cluster] = [this.#tally, this.#history, this.#cluster];
    const newClient = (): RetryingClient => new RetryingClient(() => cluster.ports, tally);
    const writers = new Writers({ history, tally, random: this.#random, newClient }, dataBytes);
    const [client, mirror] = [newClient(), new Mirror(newClient(), tally)];
    await cluster.start();
    await writers.fill();
    await client.call(["CONFIG", "SET", "changefeed-retention", "1gb 24h"]);
    await Promise.all([this.#backup.start(cluster.ports[0]!), mirror.copy()]);
    tally.print(`${history.initial.size} keys are written, mirrored and backed up`);

    let isWriting = true;
    const writing = Promise.all([
      writers.run(() => isWriting),
      tally.attempt("the feed reader", () => mirror.follow(() => isWriting)),
    ]);
    await pause(WARM_UP_MS);
    this.#targets.push({ name: "before the splits", timeMs: Date.now() - WARM_UP_MS / 2 });
    await this.#scaleUnderKills();
    this.#targets.push({ name: "after the splits", timeMs: Date.now() });
    await pause(WARM_UP_MS);
    isWriting = false;
    await writing;

    await tally.attempt("stopping the backup", () => this.#backup.stop());
    await tally.attempt("reading the data", async () => {
      tally.reportDifferences("the data", history.differences(await client.readAll(), Infinity));
    });
    await tally.attempt("the feed", async () => {
      await mirror.catchUp(CATCH_UP_MS_MAX);
      tally.reportDifferences("the mirror", history.differences(mirror.contents, Infinity));
    });
    await cluster.stop();
    await this.#backup.verify(this.#restoreTargets(), history);
  }

  async #scaleUnderKills(): Promise<void> {
    const endMs = performance.now() + durationMs;
    let isScaling = true;
    const killing = this.#tally.attempt("kills", () => this.#cluster.killNodes(() => isScaling));
    await this.#tally.attempt("a cycle", async () => {
      do await this.#cluster.runCycle();
      while (performance.now() < endMs);
    });
    isScaling = false;
    await killing;
  }

  /** Adds the times of evenly spaced splits, and times shortly after them, to the targets. */
  #restoreTargets(): RestoreTarget[] {
    const times = this.#cluster.splitTimes();
    this.#tally.count("shards split off", times.length);
    if (times.length === 0) this.#tally.reportViolation("no shard was split");
    const count = Math.min(splitRestores, times.length);
    const during = Array.from({ length: count }, (_, at) => {
      const timeMs = times[Math.floor((at * times.length) / count)]!;
      if (at % 2 === 0) return { name: "at a split", timeMs };
      return { name: "just after a split", timeMs: timeMs + AFTER_SPLIT_MS };
    });
    return [...this.#targets, ...during].toSorted((left, right) => left.timeMs - right.timeMs);
  }
}

if (values.help === true) process.stdout.write(`${HELP}\n`);
else process.exit((await new ScaleRun().run()) ? 0 : 1);
