// Checks the rollback of atomic writes that increment several counters and may fail midway. A write
// must be visible completely or not at all, and a failed write must not be visible.
import { printOperation, type Finding, type CheckResult, type Operation } from "./history.ts";

/**
 * An `"increment"` adds one to all counters, and a `"read"` reads them. A `"failing increment"` is
 * an increment with a step that must fail, so it must be rolled back.
 */
export interface RollbackAction {
  readonly kind: "increment" | "failing increment" | "read";
}

/** An operation on all counters. Its reply has their values after the operation. */
export type RollbackOperation = Operation<RollbackAction, readonly number[]>;

/** Checks each reply against the increments that must and that may have preceded it. O(n²). */
export function checkRollbacks(history: readonly RollbackOperation[]): CheckResult {
  const increments = history.filter(({ action }) => action.kind === "increment");
  const answered = history.filter(({ outcome }) => outcome === "ok");
  const findings = answered.flatMap((operation): Finding[] => {
    const rule = violatedRule(operation, increments);
    const text = printOperation(operation, ({ kind }, keys) => `${kind} ${keys.join(" ")}`);
    return rule === null ? [] : [{ rule, text }];
  });
  return { checkedCount: answered.length, findings, undecided: [] };
}

function violatedRule(
  seen: RollbackOperation,
  increments: readonly RollbackOperation[],
): string | null {
  if (seen.action.kind === "failing increment") return "failure not reported";
  const [count = 0, ...others] = seen.reply ?? [];
  if (others.some((other) => other !== count)) return "partial write visible";
  const possible = increments.filter(
    ({ outcome, invokedAt }) => outcome !== "failed" && invokedAt <= seen.returnedAt,
  );
  if (count > possible.length) return "failed write visible";
  // Only the reply shows whether an increment that was executed has been rolled back.
  const done = increments.filter((increment) => increment.outcome === "ok" && increment !== seen);
  const isIncrement = seen.action.kind === "increment";
  const before = done.filter(({ returnedAt }) => returnedAt < seen.invokedAt);
  const least = Math.max(before.length, ...before.map(({ reply }) => reply?.[0] ?? 0));
  if (count < least + (isIncrement ? 1 : 0)) return "acknowledged write lost";
  const isDuplicate = isIncrement && done.some(({ reply }) => reply?.[0] === count);
  return isDuplicate ? "duplicate increment result" : null;
}
