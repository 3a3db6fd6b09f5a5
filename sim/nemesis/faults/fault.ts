// The definition of a fault that the nemesis can inject into real nodes.
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import type { NemesisContext } from "../context.ts";

export type MsRange = readonly [min: number, max: number];

/** The nodes that a fault reserves. "free" means all that no other fault has reserved. */
export type NodeSelection = "one" | "two" | "leader" | "free" | "none";

/** A fault that has been injected. */
export interface ActiveFault {
  readonly what: string;
  /** Ends the fault. Null if the fault is instantaneous. */
  readonly undo: (() => void | Promise<void>) | null;
}

/** Injects a fault into the reserved nodes. Returns null if that is not currently possible. */
export type Inject = (
  context: NemesisContext,
  indexes: readonly number[],
  random: SimRandom,
) => ActiveFault | null | Promise<ActiveFault | null>;

export interface Fault {
  readonly name: string;
  /** The relative probability with which this fault is picked within its schedule. */
  readonly weight: number;
  /** The time until the fault is undone. */
  readonly forMs: MsRange;
  readonly reserves: NodeSelection;
  readonly inject: Inject;
}

/** Faults that are injected one after another. The schedules of a profile run concurrently. */
export interface FaultSchedule {
  readonly faults: readonly Fault[];
  /** The pause between two faults. The default is 0.3 to 2 s. */
  readonly gapMs?: MsRange;
  /** Whether the faults take turns, instead of being picked at random. */
  readonly takesTurns?: boolean;
  /** Whether no other fault may be active at the same time. */
  readonly isExclusive?: boolean;
}

export function fault(
  name: string,
  weight: number,
  inject: Inject,
  reserves: NodeSelection = "none",
  forMs: MsRange = [0, 0],
): Fault {
  return { name, weight, inject, reserves, forMs };
}
