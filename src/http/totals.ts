// The figures of all nodes as one, by what each has told with its last heartbeat.
import { z } from "zod";
import { usageOf } from "../server/node-usage.ts";
import type { NodeUsage } from "../transport/generated/messages.ts";
import type { HttpContext } from "./route.ts";

/** Figures that are added up. */
const SUMS = [
  "commandsPerSecond",
  "inputBytesPerSecond",
  "outputBytesPerSecond",
  "clients",
  "waitingClients",
  "hits",
  "misses",
  "residentBytes",
  "dataBytes",
  "logBytes",
] as const;
type Sums = Readonly<Record<(typeof SUMS)[number], number>>;

/** The cluster in one second. */
export interface Totals extends Sums {
  /** Ids of those that are counted. */
  readonly nodes: readonly number[];
  /** Of the busiest node: a sum or a mean would hide the one that is at its limit. */
  readonly loopBusyRatio: number;
  readonly busiestNode: number;
  /** The node whose data take most of its `maxmemory`; null: none has a limit. */
  readonly fullest: { readonly node: number; readonly ratio: number } | null;
}

export const totalsSchema: z.ZodType = z
  .object({
    nodes: z.array(z.number()).describe("Who is counted: not who is away, or of an older release"),
    ...Object.fromEntries(SUMS.map((name) => [name, z.number()])),
    loopBusyRatio: z.number().describe("0 to 1, of the busiest node"),
    busiestNode: z.number(),
    fullest: z
      .object({ node: z.number(), ratio: z.number() })
      .nullable()
      .describe("Whose data take most of its maxmemory; null: no node has a limit"),
  })
  .describe("Added up over the nodes, copies of data included; up to two seconds old")
  .meta({ id: "Totals" });

/** Of this node, and of all that are online and tell their figures. */
export function clusterTotals(context: Pick<HttpContext, "server" | "cluster">): Totals {
  const { server, cluster } = context;
  const usages = new Map([[server.node.identity.nodeId, usageOf(server)]]);
  for (const { nodeId, online, isSelf } of server.node.members()) {
    const usage = online && !isSelf ? cluster.node.heartbeats.usageOf(nodeId) : undefined;
    if (usage !== undefined) usages.set(nodeId, usage);
  }
  return totalsOf(usages);
}

/** @param usages By node id; one at least. */
export function totalsOf(usages: ReadonlyMap<number, NodeUsage>): Totals {
  const all = [...usages].toSorted(([left], [right]) => left - right);
  const sums = SUMS.map((name) => [name, all.reduce((sum, [, usage]) => sum + usage[name], 0)]);
  const [busiestNode, { busyPermille }] = all.reduce((most, each) =>
    each[1].busyPermille > most[1].busyPermille ? each : most,
  );
  const [fullest = null] = all
    .filter(([, { maxBytes }]) => maxBytes > 0)
    .map(([node, { dataBytes, maxBytes }]) => ({ node, ratio: dataBytes / maxBytes }))
    .toSorted((left, right) => right.ratio - left.ratio);
  return {
    nodes: all.map(([id]) => id),
    ...(Object.fromEntries(sums) as Sums),
    loopBusyRatio: busyPermille / 1000,
    busiestNode,
    fullest,
  };
}
