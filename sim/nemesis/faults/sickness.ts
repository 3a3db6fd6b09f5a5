// Gray failures of a real leader. Each fault checks that the cluster heals while it is active.
import { setTimeout as pause } from "node:timers/promises";
import { setDiskDelay } from "../../../test/support/slow-disks.ts";
import { timeLimit } from "../../../test/support/time-limit.ts";
import type { NemesisContext } from "../context.ts";
import { type Fault, fault, type FaultSchedule } from "./fault.ts";

/** The latency of a network volume, with which the WAL is written in the thread pool. */
const NORMAL_DISK_MS = 3;
/** Every fault delays a write by more than this. */
const FAST_MS = 100;
const FAST_WRITES = 20;

/** Makes a node sick, and returns the cure. */
type Ailment = (context: NemesisContext, index: number) => () => void;

function disk(ms: number): Ailment {
  return ({ cluster }, index) => {
    setDiskDelay(cluster.nodes[index]!, ms);
    return () => setDiskDelay(cluster.nodes[index]!, NORMAL_DISK_MS);
  };
}

/** The process runs in one of every twelve steps. No pause reaches an election timeout. */
const starvedCpu: Ailment = ({ cluster }, index) => {
  let step = 0;
  const timer = setInterval(() => cluster[++step % 12 === 0 ? "resume" : "pause"](index), 20);
  return () => {
    clearInterval(timer);
    cluster.resume(index);
  };
};

/** The proxies carry TCP, in which packet loss appears as the delay of a retransmission. */
function links(ms: number, chance: number): Ailment {
  return ({ cluster, random }, index) => {
    const timer = setInterval(() => {
      for (const other of cluster.others(index)) {
        cluster.network.delay(index, other, random.chance(chance) ? ms : 1);
        cluster.network.delay(other, index, random.chance(chance) ? ms : 1);
      }
    }, 20);
    return () => {
      clearInterval(timer);
      cluster.network.heal();
    };
  };
}

/** Returns when a healthy node began to serve writes quickly again, or null if it did not. */
async function healedAfterMs(
  { clients, cluster }: NemesisContext,
  sick: number,
  limitMs: number,
): Promise<number | null> {
  const client = clients.create({ ports: () => [cluster.nodes[cluster.others(sick)[0]!]!.port] });
  const startMs = performance.now();
  let healedMs = 0;
  await pause(FAST_MS);
  for (let fast = 0; fast < FAST_WRITES && healedMs <= limitMs; await pause(10)) {
    const sentMs = performance.now();
    const result =
      (await client.ensureConnected()) && (await client.send(["SET", `gray:${fast}`, "1"]));
    const isDone = result !== false && result.replies?.[0]?.kind === "simple";
    fast = isDone && performance.now() - sentMs < FAST_MS ? fast + 1 : 0;
    if (fast === 0) healedMs = Math.round(performance.now() - startMs);
  }
  client.disconnect();
  return healedMs <= limitMs ? healedMs : null;
}

function checked(name: string, ailment: Ailment, healingMsMax: number): Fault {
  const inject: Fault["inject"] = async (context, [index]) => {
    const { cluster, report } = context;
    for (const node of cluster.nodes) setDiskDelay(node, NORMAL_DISK_MS);
    // A node counts as sick only while most of the others are healthy.
    const isHealthy = (log: string): boolean =>
      log.lastIndexOf("node is sick") <= log.lastIndexOf("node has recovered");
    do if (!(await context.wait(2_000))) return null;
    while (!cluster.nodes.every(({ program }) => isHealthy(program.output)));
    const undo = ailment(context, index!);
    const ms = await healedAfterMs(context, index!, timeLimit(healingMsMax));
    if (ms === null) report.finding(`${name} on node ${index}: writes did not become fast again`);
    else report.announce(`${name} on node ${index}: writes were fast again after ${ms} ms`);
    return { what: "checked", undo };
  };
  return fault(name, 1, inject, "leader", [0, 3_000]);
}

export const SICKNESS: FaultSchedule = {
  faults: [
    checked("hung disk", disk(Infinity), 5_000),
    checked("slow disk", disk(400), 15_000),
    checked("starved CPU", starvedCpu, 15_000),
    checked("slow links", links(120, 1), 15_000),
    checked("lossy links", links(220, 0.3), 20_000),
  ],
  takesTurns: true,
  isExclusive: true,
};
