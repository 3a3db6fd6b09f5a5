// Assertions. A violated invariant is a bug, and stops the node.

/** Thrown by {@link invariant}. Only the top-level handler of the process should catch it. */
export class InvariantError extends Error {
  override readonly name = "InvariantError";
  /** Identifies the invariant: the rule as it was passed to {@link invariant}. */
  readonly rule: string;

  constructor(rule: string) {
    super(rule);
    this.rule = rule;
  }
}

/**
 * Stops the node if a condition that must always hold is false.
 *
 * @param condition The condition that must be true.
 * @param message The rule that must hold, rather than the symptom of its violation.
 * @throws InvariantError if `condition` is false.
 * @example
 * invariant(term >= termBefore, "term never decreases");
 */
export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantError(message);
}

/**
 * Has {@link invariant} only in tests and in the simulator. Use it if a condition is expensive, is
 * on a hot path, or depends on stored or received data. The condition must have no side effects.
 *
 * @example
 * strict.invariant?.(isSorted(entries), "entries are in hash order");
 */
export const strict: { invariant: ((condition: boolean, message: string) => void) | null } = {
  invariant: null,
};
