// Job queues keep a large backlog while three nodes grow to six, the data is split, and a leader is
// killed. The clients' own node survives, because Sidekiq, Celery and RQ lose a job with any server
// if the reply to a pop is lost. That node hides a failover, so the clients must see no error.
import { rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import type { Program } from "../support/program.ts";
import { counts } from "../support/scale.ts";
import { APPLICATIONS, type QueueApplication } from "./applications.ts";

const BACKLOG_JOBS = 250;
const JOB_BYTES = (counts.queueBacklogMb * 1e6) / BACKLOG_JOBS;
/** More than a worker prefetches, so that progress requires the database. */
const JOBS_PER_PHASE = 20;
const NODES = 6;
const SHARDS = 6;
const PHASE_MS_MAX = 240_000;
const POLL_MS = 200;
const PROBLEM = /error|exception|traceback|\bfail/i;

/** A running application. Its producer replaces each completed job until {@link drain}. */
class QueueRun {
  readonly #cluster: ProcessCluster;
  readonly #control: string;
  readonly #programs: Program[] = [];
  readonly #start: (role: "producer" | "worker") => void;
  readonly #refill = setInterval(() => this.#requestJobs(), POLL_MS);
  #wanted = 0;

  constructor(lab: Lab, cluster: ProcessCluster, port: number, application: QueueApplication) {
    lab.onClose(() => clearInterval(this.#refill));
    this.#cluster = cluster;
    this.#control = lab.freshDirectory("application");
    const path = join(this.#control, application.fileName);
    writeFileSync(path, application.source);
    for (const name of ["wanted", "slow"]) writeFileSync(join(this.#control, name), "");
    const environment = {
      PORT: `${port}`,
      JOB_BYTES: `${JOB_BYTES}`,
      CONTROL: this.#control,
      PYTHONPATH: this.#control,
      C_FORCE_ROOT: "1",
    };
    this.#start = (role) => {
      const [command, ...args] = application[role](path);
      this.#programs.push(lab.start(command!, args, environment));
    };
  }

  /** Builds the backlog, and then starts the worker. */
  async start(): Promise<void> {
    this.#start("producer");
    await this.until("the backlog is complete", () => this.#lines("added").length >= BACKLOG_JOBS);
    this.#start("worker");
  }

  /** Waits until more jobs have been completed and replaced. */
  async expectProgress(when: string): Promise<void> {
    const added = this.#wanted + JOBS_PER_PHASE;
    await this.until(`jobs complete ${when}`, () => this.#lines("added").length >= added);
  }

  /** Stops adding jobs, and returns their number and the reports of the worker. */
  async drain(): Promise<{ added: number; done: string[] }> {
    clearInterval(this.#refill);
    rmSync(join(this.#control, "slow"));
    await this.until("all jobs are done", () => this.#lines("done").length >= this.#wanted);
    return { added: this.#wanted, done: this.#lines("done") };
  }

  /** Waits for a condition, and fails as soon as a program exits or reports an error. */
  async until(what: string, isMet: () => boolean | Promise<boolean>): Promise<void> {
    const poll = async (): Promise<boolean> => {
      this.#cluster.expectNoExits();
      for (const { output, exitStatus } of this.#programs) {
        const at = output.search(PROBLEM);
        if (at === -1 && exitStatus === null) continue;
        const excerpt = output.slice(at === -1 ? -4_000 : Math.max(0, at - 200)).slice(0, 8_000);
        throw new Error(`a program failed before ${what}:\n${excerpt}`);
      }
      return isMet();
    };
    const describe = (): string =>
      `${what} (${this.#lines("done").length} of ${this.#wanted} done)`;
    await this.#cluster.until(describe, poll, PHASE_MS_MAX, POLL_MS);
  }

  #requestJobs(): void {
    this.#wanted = this.#lines("done").length + BACKLOG_JOBS;
    truncateSync(join(this.#control, "wanted"), this.#wanted);
  }

  #lines(verb: "added" | "done"): string[] {
    const pattern = new RegExp(`^${verb} [\\d ]+(?=\\n)`, "gm");
    return this.#programs.flatMap(({ stdout }) => stdout.match(pattern) ?? []);
  }
}

/** Returns the leader of a key's shard, or that of another shard if the former is `spared`. */
async function leaderToKill(cluster: ProcessCluster, spared: number, key: string): Promise<number> {
  return cluster.until("another node leads a shard", async () => {
    const slot = await cluster.call(spared, "CLUSTER", "KEYSLOT", key);
    const ranges = await cluster.call(spared, "CLUSTER", "SLOTS");
    if (slot === null || ranges === null) return null;
    const leaders = ranges.items
      .map(({ items: [first, last, leader] }) => ({
        hasKey: Number(first!.text) <= Number(slot.text) && Number(slot.text) <= Number(last!.text),
        index: cluster.nodes.findIndex((it) => it.clusterPort === Number(leader!.items[1]!.text)),
      }))
      .filter(({ index }) => index !== spared);
    return (leaders.find(({ hasKey }) => hasKey) ?? leaders[0])?.index ?? null;
  });
}

test.for(APPLICATIONS)("$name completes every job while the cluster grows", async (application) => {
  const lab = new Lab("disk");
  onTestFinished(() => lab.close());
  const cluster = await ProcessCluster.start(lab, {
    shards: 1,
    hasClusterPort: false,
    flags: (index) => ["--host-label", `host-${index}`],
  });
  const home = cluster.others(await cluster.leader())[0]!;
  const { port } = cluster.nodes[home]!;
  const run = new QueueRun(lab, cluster, port, application);
  await run.start();
  await run.expectProgress("on one shard");

  while (cluster.nodes.length < NODES) await cluster.add();
  await run.until("all nodes have joined", async () => {
    return (await cluster.field(home, "members_online")) === `${NODES}`;
  });
  // The cluster may have begun to shard itself, in which case it rejects a split for a while.
  let reply = "";
  const split = async (): Promise<boolean> => {
    const [largest] = (await cluster.shards(home)).toSorted((a, b) => b.slotCount - a.slotCount);
    if (largest === undefined) return false;
    reply = await cluster.send(home, "KV.SHARD", "SPLIT", `${largest.id}`, "PARTS", `${SHARDS}`);
    return !reply.startsWith("-");
  };
  await cluster.until(() => `the split is accepted: ${reply}`, split, PHASE_MS_MAX, POLL_MS);
  await run.until("every node stores a part of the data", async () => {
    const shards = (await cluster.shards(home)).filter(({ slotCount }) => slotCount > 0);
    return (
      shards.length >= SHARDS &&
      shards.some(({ voters }) => voters.length < NODES) &&
      new Set(shards.flatMap(({ voters }) => voters)).size === NODES
    );
  });
  await run.expectProgress("after the split");

  await cluster.kill(await leaderToKill(cluster, home, application.queueKey));
  await run.expectProgress("after the failover");
  const { added, done } = await run.drain();
  const eachOnce = Array.from({ length: added }, (_, at) => `done ${at + 1} ${JOB_BYTES}`);
  expect(done.toSorted()).toEqual(eachOnce.toSorted());
  for (const line of [`LLEN ${application.queueKey}`, ...application.leftovers]) {
    const isZero = async (): Promise<boolean> =>
      (await cluster.send(home, ...line.split(" "))) === ":0";
    await run.until(`${line} is 0`, isZero);
  }
});
