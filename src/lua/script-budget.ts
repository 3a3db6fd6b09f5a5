// Counts the work of a script and periodically checks whether its host wants to abort it. This
// covers both Lua's loops and long work in library functions.

/**
 * The work that library functions may do between two interruption checks. A step is a small,
 * roughly constant amount of work, such as visiting one table item.
 */
const STEPS_PER_CHECK = 20_000;

/** Aborts a script. It is not a Lua error, so `pcall` cannot catch it. */
export class ScriptAbort extends Error {
  override readonly name = "ScriptAbort";
}

/** Triggers an interruption check whenever a script has done enough work. */
export class ScriptBudget {
  /** Called periodically. Returns the error with which to abort the script, or null to continue. */
  interruption: () => string | null = () => null;
  /** The size of the long strings that library functions have begun, and not passed to Lua. */
  unfinishedBytes = 0;
  #left = STEPS_PER_CHECK;

  reset(): void {
    this.unfinishedBytes = 0;
    this.#left = STEPS_PER_CHECK;
  }

  /**
   * Checks for an interruption immediately.
   *
   * @throws ScriptAbort
   */
  check(): void {
    const reason = this.interruption();
    if (reason !== null) throw new ScriptAbort(reason);
  }

  /**
   * Counts steps of library functions, and checks for an interruption when enough have accumulated.
   *
   * @throws ScriptAbort
   */
  spend(steps: number): void {
    this.#left -= steps;
    if (this.#left > 0) return;
    this.#left = STEPS_PER_CHECK;
    this.check();
  }
}
