// Counts the work that real servers do for a lone command. The commands are sent in many short
// windows, and each count is the median of the windows, so that rare events do not affect it.
import { existsSync, readFileSync, rmSync } from "node:fs";
import type { Profiler } from "node:inspector";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { median } from "../../bench/stats.ts";
import type { KvorumServer } from "../support/kvorum-server.ts";
import { TimeoutError } from "../support/time-limit.ts";

/** The Node.js options that a measured server needs. */
export const METER_OPTIONS: readonly string[] = [
  // Optimized code does not count all of its calls, and allocates less from an unpredictable time.
  "--no-opt",
  "--no-maglev",
  // A window starts with an empty young generation and fits into it, so the growth of the heap is
  // what was allocated.
  "--expose-gc",
  "--min-semi-space-size=32",
  "--max-semi-space-size=32",
  "--require",
  fileURLToPath(new URL("probe.cjs", import.meta.url)),
];

const WINDOWS = 9;
const WINDOW_OPERATIONS = 100;
/** After one slow write, up to 4,096 log writes go to the thread pool. This outlasts it twice. */
const WINDOWS_MAX = 100;
/** Some timers run once per second. */
const IDLE_MS = 1_000;
const PROBE_MS_MAX = 60_000;
const POLL_MS = 2;
/** The function that queues a message for a peer. */
const SEND = { module: "transport/outbox", name: "end" };

/** The counters of the process that probe.cjs reads. */
type Counters = Record<"bytes" | "reads" | "writes" | "iterations", number>;

/** The work of one node for one operation. */
export interface Counts extends Counters {
  /** The calls of Kvorum's functions and those of its dependencies, without those of Node.js. */
  calls: number;
  /** The number of distinct functions among these calls. */
  functions: number;
  /** The messages that the node sends to its peers. */
  messages: number;
}

interface FunctionCalls {
  readonly module: string;
  readonly name: string;
  readonly calls: number;
}

export interface Work {
  readonly counts: Counts;
  /** The functions that run for most operations, including those of Node.js. */
  readonly functions: readonly FunctionCalls[];
}

interface Window {
  readonly before: Counters & { ms: number };
  readonly after: Counters & { ms: number };
  readonly scripts: readonly Profiler.ScriptCoverage[];
  readonly operations: number;
}

/** Ends a node's current window, and returns it. */
async function takeWindow({ program, data }: KvorumServer, operations: number): Promise<Window> {
  const file = `${data}.work`;
  program.signal("SIGWINCH");
  for (const endMs = performance.now() + PROBE_MS_MAX; !existsSync(file); await pause(POLL_MS)) {
    if (performance.now() > endMs) throw new TimeoutError(`no counts:\n${program.output}`);
  }
  const window: Window = { ...JSON.parse(readFileSync(file, "utf8")), operations };
  rmSync(file);
  return window;
}

/** Whether many writes went to the thread pool, as they do after the disk has seemed slow. */
function usesThreadPool({ scripts, operations }: Window): boolean {
  const functions = scripts.find(({ url }) => url === "node:fs")?.functions ?? [];
  const writes = functions.find(({ functionName }) => functionName === "write")?.ranges[0]!.count;
  return (writes ?? 0) > operations / 10;
}

/** Whether a garbage collection has hidden the allocations. */
function hasCollected({ before, after }: Window): boolean {
  return after.bytes < before.bytes;
}

const sources = new Map<string, string>();

/** Finds the module of a function in a bundle, by the comment with which esbuild starts each. */
function locate(url: string, name: string, offset: number): Omit<FunctionCalls, "calls"> {
  if (!url.includes("/dist/") || url.includes("/node_modules/"))
    return { module: url.replace(/.*\/node_modules\//, ""), name: name || "(anonymous)" };
  if (!sources.has(url)) sources.set(url, readFileSync(new URL(url), "utf8"));
  const source = sources.get(url)!;
  const comment = source.lastIndexOf("\n// .build/", offset);
  const path = source.slice(comment + 1, source.indexOf("\n", comment + 1));
  return {
    module: path.replace(/^\/\/ \.build\/[^/]+\/|\.js$/g, ""),
    // The build may add a suffix to the name of a private member.
    name: name.replace(/\$\w+$/, "") || `(${source.slice(offset, offset + 40).split("\n")[0]})`,
  };
}

/**
 * Returns a count for one operation. The share of timers depends on the machine's speed, so this
 * subtracts what the node would have done in the same time without commands.
 */
function perOperation(
  idle: Window,
  busy: readonly Window[],
  count: (window: Window) => number,
): number {
  const msOf = ({ before, after }: Window): number => after.ms - before.ms;
  const perMs = count(idle) / msOf(idle);
  return median(busy.map((window) => count(window) - perMs * msOf(window))) / busy[0]!.operations;
}

function functionsOf(idle: Window, busy: readonly Window[]): FunctionCalls[] {
  const all = new Map<
    string,
    { url: string; name: string; offset: number; counts: Map<Window, number> }
  >();
  for (const window of [idle, ...busy]) {
    for (const { url, functions } of window.scripts) {
      for (const { functionName: name, ranges } of functions) {
        const { startOffset: offset, count } = ranges[0]!;
        const key = `${url} ${offset} ${name}`;
        if (!all.has(key)) all.set(key, { url, name, offset, counts: new Map() });
        all.get(key)!.counts.set(window, count);
      }
    }
  }
  return [...all.values()].flatMap(({ url, name, offset, counts }) => {
    // Rounding removes the remaining noise, and the functions that few operations call.
    const calls = Math.round(perOperation(idle, busy, (window) => counts.get(window) ?? 0));
    return calls > 0 ? [{ ...locate(url, name, offset), calls }] : [];
  });
}

/** Adds up the calls of some functions. */
export function callsOf(functions: readonly FunctionCalls[]): number {
  return functions.reduce((sum, { calls }) => sum + calls, 0);
}

function workOf(idle: Window, busy: readonly Window[]): Work {
  const functions = functionsOf(idle, busy);
  const own = functions.filter(({ module }) => !module.startsWith("node:"));
  // On a busy node, timers share these system calls with the commands, so nothing is subtracted.
  const growth = (name: keyof Counters): number =>
    median(busy.map(({ before, after }) => after[name] - before[name])) / busy[0]!.operations;
  const counts = {
    calls: callsOf(own),
    functions: own.length,
    bytes: perOperation(idle, busy, ({ before, after }) => after.bytes - before.bytes),
    reads: growth("reads"),
    writes: growth("writes"),
    iterations: growth("iterations"),
    messages: callsOf(
      own.filter(({ module, name }) => module === SEND.module && name === SEND.name),
    ),
  };
  return { counts, functions };
}

/** Runs `work` until it has had `count` undisturbed windows, and returns these for each node. */
async function sample(
  nodes: readonly KvorumServer[],
  count: number,
  operations: number,
  work: () => Promise<void>,
): Promise<Window[][]> {
  const kept: Window[][] = [];
  for (let taken = 0; kept.length < count; taken++) {
    if (taken === WINDOWS_MAX) throw new TimeoutError("too few windows were undisturbed");
    await work();
    const windows = await Promise.all(nodes.map((node) => takeWindow(node, operations)));
    if (!windows.some((each) => usesThreadPool(each) || hasCollected(each))) kept.push(windows);
  }
  return nodes.map((_, at) => kept.map((windows) => windows[at]!));
}

/**
 * Repeats an operation, and returns the work of each node for one.
 *
 * @param operations The number in one window. They must allocate less than about 8 MB.
 */
export async function measureWork(
  nodes: readonly KvorumServer[],
  operation: () => Promise<void>,
  operations = WINDOW_OPERATIONS,
): Promise<Work[]> {
  const repeat = async (): Promise<void> => {
    for (let count = 0; count < operations; count++) await operation();
  };
  // The first window includes the start of the process.
  await repeat();
  await Promise.all(nodes.map((node) => takeWindow(node, operations)));
  const busy = await sample(nodes, WINDOWS, operations, repeat);
  const idle = await sample(nodes, 1, operations, () => pause(IDLE_MS));
  return nodes.map((_, at) => workOf(idle[at]![0]!, busy[at]!));
}

/** Lists the calls per operation by module, with the most called modules and functions first. */
export function listCalls({ functions }: Work): string {
  const sorted = functions.toSorted((a, b) => b.calls - a.calls);
  const describe = ({ name, calls }: FunctionCalls): string =>
    calls === 1 ? name : `${name} ×${calls}`;
  return [...new Set(sorted.map(({ module }) => module))]
    .map((module) => sorted.filter((each) => each.module === module))
    .toSorted((a, b) => callsOf(b) - callsOf(a))
    .map((own) => {
      const total = String(callsOf(own)).padStart(4);
      return `${total} ${own[0]!.module}: ${own.map(describe).join(", ")}`;
    })
    .join("\n");
}
