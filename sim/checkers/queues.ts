// Checks queues. Each element that was pushed is popped at most once, and none is lost.
import {
  type Finding,
  type CheckResult,
  type Operation,
  printOperation,
  tookEffect,
} from "./history.ts";

/** A push of one element at the tail, or a pop at the head. */
export type QueueAction =
  | { readonly kind: "push"; readonly element: string }
  | { readonly kind: "pop" };

/** An operation on one queue. A pop's reply is the element, or null if the queue was empty. */
export type QueueOperation = Operation<QueueAction, string | null>;

/**
 * Checks each queue separately. No element is popped twice or without having been pushed. Each
 * acknowledged element is still in the queue or was popped, possibly by an indeterminate pop.
 *
 * @param finals The final contents of each queue.
 * @remarks O(n). Elements must be unique across all queues.
 */
export function checkQueues(
  history: readonly QueueOperation[],
  finals: ReadonlyMap<string, readonly string[]>,
): CheckResult {
  const findings: Finding[] = [];
  for (const [queue, left] of finals) {
    const operations = history.filter(({ keys }) => keys[0] === queue);
    findings.push(...checkQueue(operations, left));
  }
  return { checkedCount: history.length, findings, undecided: [] };
}

function checkQueue(operations: readonly QueueOperation[], left: readonly string[]): Finding[] {
  const findings: Finding[] = [];
  const pushes = new Map<string, QueueOperation>();
  const out = new Map<string, QueueOperation | null>();
  let unknownPops = 0;
  for (const one of operations) {
    if (one.action.kind === "push") pushes.set(one.action.element, one);
    else if (one.outcome === "unknown" || one.outcome === "applied") unknownPops++;
  }
  const accountFor = (element: string, by: QueueOperation | null): void => {
    const push = pushes.get(element);
    const other = out.get(element);
    const involved = [push, other, by].filter((one) => one !== undefined && one !== null);
    if (push === undefined || push.outcome === "failed") {
      findings.push(finding("never pushed", involved, element));
    }
    if (out.has(element)) findings.push(finding("popped twice", involved, element));
    out.set(element, by);
  };
  for (const one of operations) {
    const isPopped = one.action.kind === "pop" && one.outcome === "ok";
    if (isPopped && one.reply !== null) accountFor(one.reply, one);
  }
  for (const element of left) accountFor(element, null);
  const missing = [...pushes].filter(
    ([element, push]) => tookEffect(push.outcome) && !out.has(element),
  );
  // Each pop without a known reply may have removed one element.
  if (missing.length > unknownPops) {
    const lost = missing.map(([, push]) => push);
    const text = `${missing.length} elements are missing, ${unknownPops} pops have no reply`;
    findings.push(finding("lost element", lost, text));
  }
  return findings;
}

function finding(rule: string, operations: readonly QueueOperation[], what: string): Finding {
  const lines = operations.map((one) => `  ${printOperation(one, describe)}`);
  return { rule, text: [`${rule}: ${what}`, ...lines].join("\n") };
}

function describe(action: QueueAction, keys: readonly string[]): string {
  const element = action.kind === "push" ? ` ${action.element}` : "";
  return `${action.kind} ${keys.join(" ")}${element}`;
}
