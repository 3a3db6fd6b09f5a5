// Checks that each increment of a counter is applied exactly once. This is cheaper than a
// linearizability search, and works for histories of any length.
import {
  byInvocation,
  groupByKey,
  printOperation,
  type Finding,
  type CheckResult,
  type Operation,
  tookEffect,
} from "./history.ts";

/** INCR or GET. Counters start at 0. */
export type CounterAction = { readonly kind: "increment" } | { readonly kind: "read" };

/** An operation on one counter. Its reply is the value, or null for a read of a missing key. */
export type CounterOperation = Operation<CounterAction, number>;

/**
 * Checks each counter separately. The replies to increments must be unique, and values must never
 * decrease in real time. Each value must be between the number of increments that definitely
 * happened and the number that may have happened.
 *
 * @param finals The final values, read when no operation is in flight. If a counter has none, its
 *   final value is not checked.
 * @remarks O(n log n).
 */
export function checkCounters(
  history: readonly CounterOperation[],
  finals: ReadonlyMap<string, number> = new Map(),
): CheckResult {
  const findings: Finding[] = [];
  for (const [key, operations] of groupByKey(history)) {
    findings.push(...checkUnique(operations), ...checkValues(operations));
    findings.push(...checkFinal(key, operations, finals.get(key)));
  }
  return { checkedCount: history.length, findings, undecided: [] };
}

function checkUnique(operations: readonly CounterOperation[]): Finding[] {
  const seen = new Map<number, CounterOperation>();
  return operations.filter(isAcknowledged).flatMap((one) => {
    const other = seen.get(valueOf(one));
    seen.set(valueOf(one), one);
    return other === undefined ? [] : [finding("duplicate increment result", [other, one])];
  });
}

function checkValues(operations: readonly CounterOperation[]): Finding[] {
  const answered = operations.filter(({ outcome }) => outcome === "ok");
  const byReturn = operations
    .filter(({ outcome }) => tookEffect(outcome))
    .toSorted((a, b) => a.returnedAt - b.returnedAt);
  const mayHaveBegun = byInvocation(operations.filter(isIncrement)).map((one) => one.invokedAt);
  const findings: Finding[] = [];
  let highest: CounterOperation | null = null;
  let [returnedCount, doneCount] = [0, 0];
  for (const one of byInvocation(answered)) {
    for (; byReturn[returnedCount]!.returnedAt < one.invokedAt; returnedCount++) {
      const returned = byReturn[returnedCount]!;
      if (isIncrement(returned)) doneCount++;
      if (highest === null || valueOf(returned) > valueOf(highest)) highest = returned;
    }
    // The reply to an increment includes that increment.
    const own = isIncrement(one) ? 1 : 0;
    if (highest !== null && valueOf(one) < valueOf(highest) + own) {
      findings.push(finding("counter decreased", [highest, one]));
    } else if (valueOf(one) < doneCount + own) {
      const text = `${doneCount} increments had returned before`;
      findings.push(finding("increment lost", [one], text));
    }
    const begunCount = countUpTo(mayHaveBegun, one.returnedAt);
    if (valueOf(one) > begunCount) {
      const text = `only ${begunCount} increments had begun`;
      findings.push(finding("increment applied twice", [one], text));
    }
  }
  return findings;
}

function checkFinal(
  key: string,
  operations: readonly CounterOperation[],
  final: number | undefined,
): Finding[] {
  const atLeast = operations.filter((one) => isIncrement(one) && tookEffect(one.outcome)).length;
  const atMost = operations.filter(isIncrement).length;
  if (final === undefined || (final >= atLeast && final <= atMost)) return [];
  const rule = final < atLeast ? "increment lost" : "increment applied twice";
  return [{ rule, text: `${key} ended at ${final}, not in ${atLeast}..${atMost}` }];
}

function isIncrement({ action, outcome }: CounterOperation): boolean {
  return action.kind === "increment" && outcome !== "failed";
}

function isAcknowledged(one: CounterOperation): boolean {
  return isIncrement(one) && one.outcome === "ok";
}

function valueOf({ reply }: CounterOperation): number {
  return reply ?? 0;
}

/** Returns how many of the sorted times are at most `time`. */
function countUpTo(times: readonly number[], time: number): number {
  let [low, high] = [0, times.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (times[middle]! <= time) low = middle + 1;
    else high = middle;
  }
  return low;
}

function finding(rule: string, operations: readonly CounterOperation[], text = ""): Finding {
  const lines = operations.map(
    (one) => `  ${printOperation(one, ({ kind }, keys) => `${kind} ${keys.join(" ")}`)}`,
  );
  return { rule, text: [text === "" ? rule : text, ...lines].join("\n") };
}
