// Limits of the product that a run lives beyond: some are small in it, all others as in a server.
import { type LimitName, limitList } from "../../src/base/limits/limits.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { hashText } from "../../src/platform/simulated/trace.ts";

/** Limits by name, with their values. */
export type LimitValues = Readonly<Partial<Record<LimitName, number>>>;

/** Of all runs, for each limit: where all were small at once, the first would hide the others. */
const SMALL_PART = 0.35;

/** Names of all limits. */
export const LIMIT_NAMES: readonly LimitName[] = Object.keys(limitList) as LimitName[];

/**
 * Those that are small in a run. Each by chance of its own: a new one changes no other.
 *
 * @param always Small whatever chance says.
 */
export function drawLimits(seed: number, always: readonly LimitName[] = []): LimitValues {
  const drawn = LIMIT_NAMES.flatMap((name): [LimitName, number][] => {
    const range = limitList[name].drawn;
    const random = new SimRandom(seed ^ hashText(name));
    if (range === undefined || !(random.chance(SMALL_PART) || always.includes(name))) return [];
    const [least, most] = range;
    // As many from 1 to 2 as from 10 to 20.
    return [[name, Math.round(least * (most / least) ** random.fraction())]];
  });
  return Object.fromEntries(drawn);
}

/** As `--limit` takes them. */
export function printLimits(limits: LimitValues): string {
  return Object.entries(limits)
    .map(([name, value]) => `${name}=${value}`)
    .join(" ");
}
