// Reports the right outcome of a command that makes several changes to the system data.
import { DbError } from "../../base/errors.ts";

/** Starts changes that may run concurrently. */
export type ChangeStep = () => readonly Promise<unknown>[];

/**
 * Runs the steps in order, and stops after the first one in which a change fails.
 *
 * @throws DbError `REFUSED` only if all changes so far were rejected.
 */
export async function runChangeSteps(steps: readonly ChangeStep[]): Promise<void> {
  let hasChanged = false;
  for (const step of steps) {
    let rejection: DbError | null = null;
    for (const result of await Promise.allSettled(step())) {
      if (result.status === "fulfilled") hasChanged = true;
      else if (result.reason instanceof DbError && result.reason.code === "REFUSED")
        rejection ??= result.reason;
      else throw result.reason;
    }
    if (rejection === null) continue;
    if (!hasChanged) throw rejection;
    const message = `UNCERTAIN a part of the command may have taken effect: ${rejection.message}`;
    throw new DbError("UNCERTAIN", message);
  }
}
