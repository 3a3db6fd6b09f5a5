// Enables injected bugs, which are the positive control that shows that the simulator can find
// bugs.
import { type InjectedBug, injectedBugs } from "../../src/base/injected-bugs.ts";

/** The names of all injected bugs. */
export const INJECTED_BUGS: readonly InjectedBug[] = Object.keys(injectedBugs) as InjectedBug[];

/** Enables one bug and disables all others. An empty name disables all bugs. */
export function injectBug(name: string): void {
  if (name !== "" && !INJECTED_BUGS.includes(name as InjectedBug)) {
    throw new Error(`unknown injected bug "${name}". Valid names: ${INJECTED_BUGS.join(", ")}`);
  }
  for (const each of INJECTED_BUGS) injectedBugs[each] = each === name;
}
