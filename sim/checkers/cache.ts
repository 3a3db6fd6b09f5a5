// Checks keys that may be evicted. A value that is read must have been written, and a value that
// was seen to be evicted or overwritten must not reappear.
import {
  type Finding,
  groupByKey,
  type CheckResult,
  type Operation,
  printOperation,
  tookEffect,
} from "./history.ts";

/** A write of a unique value, or a read. */
export type CacheAction =
  | { readonly kind: "write"; readonly value: string }
  | { readonly kind: "read" };

/** An operation on one key. A read's reply is the value, or null if the key did not exist. */
export type CacheOperation = Operation<CacheAction, string | null>;

/** Checks each key separately. O(n²) in the operations on one key. */
export function checkCache(history: readonly CacheOperation[]): CheckResult {
  const findings: Finding[] = [];
  for (const ofKey of groupByKey(history).values()) {
    for (const read of ofKey) {
      if (read.action.kind === "read" && read.reply !== null) {
        findings.push(...checkRead(read, read.reply, ofKey));
      }
    }
  }
  return { checkedCount: history.length, findings, undecided: [] };
}

function checkRead(
  read: CacheOperation,
  value: string,
  ofKey: readonly CacheOperation[],
): Finding[] {
  const write = ofKey.find(({ action }) => action.kind === "write" && action.value === value);
  if (write === undefined || write.outcome === "failed" || write.invokedAt > read.returnedAt) {
    return [{ rule: "value never written", text: print(read) }];
  }
  const between = ofKey.find(
    (one) =>
      (one.action.kind === "write" ? tookEffect(one.outcome) : one.outcome === "ok") &&
      one.invokedAt > write.returnedAt &&
      one.returnedAt < read.invokedAt &&
      stateAfter(one) !== value,
  );
  if (between === undefined) return [];
  return [{ rule: "evicted value reappeared", text: [write, between, read].map(print).join("\n") }];
}

/** Returns the value that the key had when the operation took effect. */
function stateAfter({ action, reply }: CacheOperation): string | null {
  return action.kind === "write" ? action.value : reply;
}

function print(operation: CacheOperation): string {
  return printOperation(operation, (action, [key]) => {
    return action.kind === "write" ? `SET ${key} ${action.value}` : `GET ${key}`;
  });
}
