// Which nodes may fail together: those in one zone, and those on one machine.
import type { NodeReport } from "../../src/server/report/types.ts";

/** Nodes that have something in common. */
export interface Machine {
  /** Empty: a node that has its machine for itself. */
  readonly name: string;
  readonly nodes: readonly NodeReport[];
}

/** Machines that stand together. */
export interface Zone {
  /** Empty: nobody has said where they stand. */
  readonly name: string;
  readonly machines: readonly Machine[];
}

/** All nodes by zone and machine: zones by name, machines by their first nodes. */
export function zonesOf(nodes: readonly NodeReport[]): readonly Zone[] {
  const zones = grouped(nodes, ({ zone }) => zone);
  return [...zones]
    .toSorted(([left], [right]) => orderOf(left, right))
    .map(([name, own]) => ({ name, machines: machinesOf(own) }));
}

function machinesOf(nodes: readonly NodeReport[]): readonly Machine[] {
  const machines = grouped(nodes, ({ id, hostLabel }) => hostLabel || id);
  return [...machines.values()].map((own) => {
    return { name: own.length > 1 ? own[0]!.hostLabel : "", nodes: own };
  });
}

function grouped<K>(
  nodes: readonly NodeReport[],
  keyOf: (node: NodeReport) => K,
): Map<K, NodeReport[]> {
  const groups = new Map<K, NodeReport[]>();
  for (const node of nodes) groups.set(keyOf(node), [...(groups.get(keyOf(node)) ?? []), node]);
  return groups;
}

/** Those without a name come last. */
function orderOf(left: string, right: string): number {
  if (left === "" || right === "") return right.length - left.length;
  return left.localeCompare(right, undefined, { numeric: true });
}
