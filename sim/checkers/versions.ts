// Checks reads in every read mode against data that has a version, which each write increments. A
// read may be old only as far as its mode allows, and never shows a write that had not been sent.
import { type CheckResult, type Finding, type Operation, printOperation } from "./history.ts";

/** The versions that are compatible with a reply. Most replies show exactly one. */
export type VersionRange = readonly [least: number, most: number];

export interface VersionAction {
  readonly isWrite: boolean;
  /** How far a read may be behind, including the error of the clocks. 0 for the latest data. */
  readonly ageMsMax: number;
  /** The read mode and the command, for findings. */
  readonly text: string;
}

/** The reply of a write is the version that it created. */
export type VersionOperation = Operation<VersionAction, VersionRange>;

/**
 * Checks the history of one piece of data.
 *
 * @param history The operations of each connection are in the order in which they were sent.
 */
export function checkVersions(history: readonly VersionOperation[]): CheckResult {
  const writes = history.filter(({ action, outcome }) => action.isWrite && outcome !== "failed");
  const answered = history.filter(({ reply }) => reply !== null);
  const findings = answered.flatMap((operation, at): Finding[] => {
    const sent = writes.filter(({ invokedAt }) => invokedAt <= operation.returnedAt).length;
    if (operation.reply![0] > sent) return [finding("more writes than were sent", operation)];
    const missed = answered.find((other, otherAt) => misses(operation, other, otherAt < at));
    if (missed === undefined) return [];
    const { isWrite, ageMsMax } = operation.action;
    const readRule = ageMsMax === 0 ? "stale read" : "older than the maximum age";
    return [finding(isWrite ? "a write repeats a version" : readRule, missed, operation)];
  });
  return { checkedCount: answered.length, findings, undecided: [] };
}

/** Whether `operation` had to see the version that `other` shows, but did not. */
function misses(operation: VersionOperation, other: VersionOperation, isEarlier: boolean): boolean {
  const { isWrite, ageMsMax } = operation.action;
  const [seen, known] = [operation.reply![1] - Number(isWrite), other.reply![0]];
  if (seen >= known) return false;
  if (isEarlier && isWrite && other.action.isWrite && seen + 1 === known) return true;
  if (isEarlier && ageMsMax === 0 && other.client === operation.client) return true;
  return other.returnedAt < operation.invokedAt - ageMsMax;
}

function finding(rule: string, ...operations: readonly VersionOperation[]): Finding {
  const lines = operations.map((each) => printOperation(each, ({ text }) => text));
  return { rule, text: lines.join("\n") };
}
