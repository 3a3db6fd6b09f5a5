// The switch for the checks that run only in tests and in the simulator.
import { bufferPool } from "../buffer-pool.ts";
import { injectedBugs } from "../injected-bugs.ts";
import { InvariantError, strict } from "../invariant.ts";

/** Enables the strict invariants, and makes any use of a buffer after its release fail. */
export function enableStrictChecks(): void {
  bufferPool.enableStrictMode();
  strict.invariant = check;
}

function check(condition: boolean, message: string): void {
  // An injected bug tests a checker, so it must have the effects that it would have in production.
  if (!condition && !Object.values(injectedBugs).includes(true)) throw new InvariantError(message);
}
