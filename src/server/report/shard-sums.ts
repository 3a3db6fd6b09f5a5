// Figures of several shards as one, for all who know a single log: Redis's words for a master and
// its replicas.
import type { Progress, ShardDetail } from "./cluster-report.ts";
import type { ShardReport } from "./types.ts";

/**
 * The shards of which a node knows how far the others are: those that it leads. All when it leads
 * none: then it knows that of itself alone.
 */
export function comparable(shards: readonly ShardDetail[]): readonly ShardDetail[] {
  const led = shards.filter(({ role }) => role === "leader");
  return led.length === 0 ? shards : led;
}

/** How many slots a shard has. */
export function slotCount({ slots }: Pick<ShardReport, "slots">): number {
  return slots.reduce((sum, [first, last]) => sum + last - first + 1, 0);
}

/** Adds up indexes; takes the highest term, and the shortest lease of those that are led. */
export function sumOf(shards: readonly ShardDetail[]): Progress {
  const add = (name: keyof Progress): number => shards.reduce((sum, each) => sum + each[name], 0);
  return {
    term: Math.max(...shards.map(({ term }) => term)),
    lastIndex: add("lastIndex"),
    commitIndex: add("commitIndex"),
    appliedIndex: add("appliedIndex"),
    snapshotIndex: add("snapshotIndex"),
    retriedWriteBytes: add("retriedWriteBytes"),
    leaseMs: Math.min(...comparable(shards).map(({ leaseMs }) => leaseMs)),
  };
}
