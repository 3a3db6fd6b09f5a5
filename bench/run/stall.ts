// The stall benchmark: the longest time for which a server does not respond while it writes a
// snapshot under load.
import { type Finding, makeFinding, type ServerResults } from "../finding.ts";
import { programArgs } from "../load/child.ts";
import { preload } from "../load/fill.ts";
import type { PingResult } from "../load/ping-load.ts";
import type { RespLoadSpec } from "../load/resp-load.ts";
import { type SpecialRow, VALUE_BYTES } from "../row.ts";
import { type Child, type Children, pause, until } from "../servers/children.ts";
import { request, infoFields } from "../servers/resp-control.ts";
import { attempt, type Bench } from "./bench.ts";
import {
  LASTSAVE_STEP_MS,
  saveNow,
  type SingleNode,
  singleFamilies,
  startSingle,
  untilSaved,
} from "./single.ts";

const BASELINE_MS = 3000;
const LOAD_MS_MAX = 600_000;
const SETTLE_MS = 500;
/** The INFO field in which Kvorum reports its longest event loop stall. */
const STALL_FIELD = "event_loop_stall_ms_max";

/** The results of one server. */
export interface StallResult {
  /** The PING latencies during a snapshot. `baseline` has those without a snapshot. */
  readonly snapshot: PingResult;
  readonly baseline: PingResult;
  /** The longest stall according to the server, or null if it does not report one. */
  readonly ownMs: string | null;
}

/** Loads many keys, and compares PING latency with and without BGSAVE under a mixed load. */
export async function runStall(row: SpecialRow, bench: Bench): Promise<Finding[]> {
  const problems: string[] = [];
  const notes: string[] = [];
  const sides = new Map<string, ServerResults>();
  for (const family of singleFamilies(bench)) {
    const stall = await attempt(bench, problems, family, async () => {
      const node = await startSingle(bench, family, "durable");
      return watchSnapshot(bench.children, node, row.keys);
    });
    if (stall === null) continue;
    const { snapshot, baseline, ownMs } = stall;
    const latency = { p50Ms: snapshot.p50Ms, p99Ms: snapshot.p99Ms };
    sides.set(family, { name: `${family}-durable`, rounds: [snapshot.maxMs], latency });
    const baselineNote = `longest PING without a snapshot ${baseline.maxMs.toFixed(1)} ms`;
    const own = ownMs === null ? "" : `, ${STALL_FIELD} ${ownMs}`;
    notes.push(`${family}: ${baselineNote}${own}`);
    bench.log(`  ${row.name} ${family}: ${snapshot.maxMs.toFixed(1)} ms; ${baselineNote}${own}`);
  }
  const finding = makeFinding({
    row: row.name,
    title: `${row.title}: longest PING at 1 ms pace`,
    unit: "ms",
    better: "lower",
    judged: "value",
    kvorum: sides.get("kvorum") ?? null,
    peer: sides.get("redis") ?? null,
    bar: row.thresholds[0] ?? null,
    problems,
    notes,
  });
  return [finding];
}

/**
 * Preloads a fresh node, measures PING under load without and with a snapshot, and stops the node.
 */
export async function watchSnapshot(
  children: Children,
  node: SingleNode,
  keys: number,
): Promise<StallResult> {
  let load: Child | null = null;
  try {
    await preload(node.port, keys, VALUE_BYTES);
    await untilSaved(node);
    load = startMixedLoad(children, node, keys);
    await pause(LASTSAVE_STEP_MS + SETTLE_MS);
    const baseline = await pingDuring(children, node, () => pause(BASELINE_MS));
    // Reset the server's stall metric, so that it covers only the snapshot.
    await request(node.port, "CONFIG", "RESETSTAT");
    const snapshot = await pingDuring(children, node, () => saveNow(node));
    if (!load.isAlive()) throw new Error(`the load ended: ${load.log().slice(-500)}`);
    const ownMs = (await infoFields(node.port, "all")).get(STALL_FIELD) ?? null;
    return { snapshot, baseline, ownMs };
  } finally {
    if (load !== null) await children.kill(load);
    await node.stop();
  }
}

/** Starts 50 clients that read and write the first `keys` keys until the process is killed. */
export function startMixedLoad(children: Children, node: SingleNode, keys: number): Child {
  const spec: RespLoadSpec = {
    port: node.port,
    mix: "mixed",
    clients: 50,
    pipeline: 2,
    wait: false,
    keys,
    valueBytes: VALUE_BYTES,
    warmupMs: 0,
    measureMs: LOAD_MS_MAX,
    seed: 1,
    roots: node.roots,
  };
  return children.start(process.execPath, programArgs("resp-load.ts", spec));
}

/** Pings the server every millisecond while `work` runs. */
export async function pingDuring(
  children: Children,
  node: Pick<SingleNode, "port">,
  work: () => Promise<void>,
): Promise<PingResult> {
  const args = programArgs("ping-load.ts", { port: node.port });
  const pinger = children.start(process.execPath, args);
  await until("PING is answered", [pinger], async () => pinger.log() !== "");
  await work();
  await children.stop(pinger);
  return JSON.parse(pinger.log()) as PingResult;
}
