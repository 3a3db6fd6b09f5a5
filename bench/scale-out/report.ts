// Formats the results of one phase of the scale-out benchmark.
import { slotOfKey } from "../../src/base/slot.ts";
import { quantile } from "../stats.ts";
import { OLD_NODES } from "./cluster.ts";
import { ownerOf, sharesOf } from "./layout.ts";
import type { ScaleOutOptions } from "./options.ts";
import type { PhaseResult } from "./phase.ts";
import { coresBetween, type CoreWaits, sum } from "./usage.ts";
import type { Write } from "./workload.ts";

type Row = readonly [name: string, value: string];

/** Everything that was measured in one phase. */
export interface Measurements {
  readonly options: ScaleOutOptions;
  readonly phase: PhaseResult;
  /** The phase before, whose end shows the cost of the load alone. */
  readonly previous: PhaseResult;
  readonly writes: readonly Write[];
  readonly waits: CoreWaits;
  readonly oldIds: readonly number[];
  readonly lost: number;
}

/** Returns a table of the results. */
export function formatReport(title: string, measured: Measurements): string {
  const rows = [costRows, writeRows, placementRows, listRows].flatMap((rowsOf) => rowsOf(measured));
  return `${title}\n${rows.map(([name, value]) => `  ${name.padEnd(28)} ${value}\n`).join("")}`;
}

function costRows({ options: { dataBytes }, phase, previous }: Measurements): Row[] {
  const { start, calm, end, samples } = phase;
  const last = calm ?? end;
  const times = (bytes: number): string => `${(bytes / dataBytes).toFixed(2)} times the data`;
  const after = (atMs: number | null): string =>
    atMs === null ? "not within the time limit" : `${((atMs - start.atMs) / 1000).toFixed(0)} s`;
  const perGb = (seconds: number): string => (seconds / (dataBytes / 1e9)).toFixed(0);
  const loadCores = [previous, phase].flatMap((each) =>
    each.calm === null ? [] : [coresBetween(each.calm, each.end)],
  );
  const loadShares = loadCores.map((cores) => perGb((cores * (last.atMs - start.atMs)) / 1000));
  const peaks = (series: readonly (readonly number[])[]): string => {
    const peak = (from: number, to?: number): string =>
      (Math.max(...series.map((byNode) => Math.max(...byNode.slice(from, to)))) / 1e6).toFixed(0);
    return `old node ${peak(0, OLD_NODES)} MB, new node ${peak(OLD_NODES)} MB`;
  };
  const diskBefore = (Math.max(...previous.samples.at(-1)!.diskBytes) / 1e6).toFixed(0);
  return [
    ["sent between nodes", times(phase.peerBytes)],
    ["time until balanced", after(phase.balancedAtMs)],
    ["time until calm", after(calm?.atMs ?? null)],
    ["CPU seconds per GB", perGb(sum(last.cpuSeconds) - sum(start.cpuSeconds))],
    ["  of which the load", `${loadShares.join(" to ")}, at its cost before and after`],
    ["  cores for the load alone", loadCores.map((cores) => cores.toFixed(2)).join(" to ")],
    ["written to files and sockets", times(last.writtenBytes - start.writtenBytes)],
    ["read from files and sockets", times(last.readBytes - start.readBytes)],
    ["peak disk use", `${peaks(samples.map((each) => each.diskBytes))} (${diskBefore} MB before)`],
    ["peak memory", peaks(samples.map(({ usage }) => usage.residentBytes))],
  ];
}

function writeRows({ phase, writes: all, waits, lost }: Measurements): Row[] {
  const writes = all.filter(({ startMs, ms }) => startMs + ms >= phase.start.atMs);
  const { startMs, ms } = writes.reduce((longest, each) => (each.ms > longest.ms ? each : longest));
  const sample = phase.samples.find(({ usage }) => usage.atMs >= startMs) ?? phase.samples.at(-1)!;
  const second = ((startMs - phase.start.atMs) / 1000).toFixed(0);
  const errors = writes.flatMap(({ error }) => error ?? []);
  const latencies = writes.map((write) => write.ms);
  return [
    ["longest write", `${ms.toFixed(0)} ms, at ${second} s, while ${sample.activity}`],
    ["  a node waited for a core", `${waits.longestMs(startMs, startMs + ms).toFixed(0)} ms`],
    ["p99 write", `${quantile(latencies, 0.99).toFixed(0)} ms, of ${writes.length} writes`],
    ["writes refused", `${errors.length}`],
    ...[...new Set(errors)].slice(0, 5).map((error): Row => ["  with the error", error]),
    ["writes lost", `${lost}`],
  ];
}

function placementRows({ phase }: Measurements): Row[] {
  const { shards } = phase.layout;
  const owners = shards.filter(({ slotCount }) => slotCount > 0);
  const leaders = new Set(owners.map(({ leader }) => leader)).size;
  const percents = sharesOf(shards, "bytes").map((share) => (100 * share).toFixed(0));
  return [
    ["slots migrated", `${phase.migratedSlots}`],
    ["slots split off", `${phase.splitSlots}`],
    ["shards with slots", `${owners.length}, led by ${leaders} nodes`],
    ["share of the data per node", `${percents.join(" ")} %`],
  ];
}

function listRows({ options, phase, previous, oldIds }: Measurements): Row[] {
  if (options.listItems === 0) return [];
  const votersOf = ({ layout }: PhaseResult, key: string): readonly number[] =>
    ownerOf(layout.shards, slotOfKey(Buffer.from(key)))?.voters ?? [];
  const hasMoved = (key: string): boolean => {
    const [from, to] = [votersOf(previous, key), votersOf(phase, key)];
    return to.some((id) => !from.includes(id)) && from.some((id) => !to.includes(id));
  };
  const [from, to] = [previous, phase].map((each) =>
    votersOf(each, options.listKey)
      .map((id) => `${id} (${oldIds.includes(id) ? "old" : "new"})`)
      .join(", "),
  );
  if (hasMoved(options.listKey)) return [["large list", `moved from nodes ${from} to ${to}`]];
  // Half of the data stays on the old nodes in any case, so the list may need another slot.
  const other = Array.from({ length: 100 }, (_, at) => `queue-${at}`).find(hasMoved);
  const hint = other === undefined ? "" : `; the slot of --list-key ${other} moved`;
  return [["large list", `stayed on nodes ${to}${hint}`]];
}
