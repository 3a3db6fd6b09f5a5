// The history of client operations that every checker takes as input, and the result that it
// returns. These are plain data types that do not depend on what an operation does.

/**
 * The outcome of an operation. Jepsen calls `failed` and `unknown` `fail` and `info`.
 *
 * - `ok`: it took effect between its invocation and its return, with the recorded reply.
 * - `applied`: it was executed between its invocation and its return, but the server reported that
 *   it no longer has the reply.
 * - `failed`: it definitely did not take effect and never will (-CLUSTERDOWN, -TRYAGAIN, -OOM, or
 *   an error that the workload expects).
 * - `unknown`: it is indeterminate. It may have taken effect, may do so at any later time, or may
 *   never do so (a timeout, a closed connection, -UNCERTAIN).
 */
export type Outcome = "ok" | "applied" | "failed" | "unknown";

/**
 * One operation of one client.
 *
 * Times may be in any unit, but models with expiration need ms. They are real time, measured by one
 * clock for all clients. If one operation returns at the instant at which another is invoked, the
 * two are concurrent.
 */
export interface Operation<Action = unknown, Reply = unknown> {
  /**
   * Identifies a connection, like a Jepsen process. A client gets another number whenever it
   * reconnects.
   */
  readonly client: number;
  readonly invokedAt: number;
  /** When the reply arrived, or Infinity if there was no reply. */
  readonly returnedAt: number;
  /** The keys that the operation accesses. Single-key checkers use only the first. */
  readonly keys: readonly string[];
  readonly action: Action;
  readonly outcome: Outcome;
  /** The reply if the outcome is `ok`, with null for nil. Null for all other outcomes. */
  readonly reply: Reply | null;
}

/** An anomaly that a checker found. */
export interface Finding {
  /** A short, fixed name by which findings are grouped, such as "not linearizable" or "G1c". */
  readonly rule: string;
  /** A human-readable description, with one operation per line. */
  readonly text: string;
}

/**
 * The result of checking a history. The history is valid if both lists are empty and at least one
 * operation was checked.
 */
export interface CheckResult {
  /** The number of operations that were checked. If it is 0, the result proves nothing. */
  readonly checkedCount: number;
  readonly findings: readonly Finding[];
  /** The checks that exceeded their work limit. They must never be counted as valid. */
  readonly undecided: readonly string[];
}

/** Whether an operation definitely took effect before it returned. */
export function tookEffect(outcome: Outcome): boolean {
  return outcome === "ok" || outcome === "applied";
}

/** Returns the latest time at which the operation may take effect. */
export function latestEffectAt({ outcome, returnedAt }: Operation): number {
  return tookEffect(outcome) ? returnedAt : Infinity;
}

/** Returns a copy of the operation with an unknown outcome and no reply, but the same times. */
export function forgetReply<Action, Reply>(
  operation: Operation<Action, Reply>,
): Operation<Action, Reply> {
  return { ...operation, outcome: "unknown", reply: null };
}

/**
 * Returns an indeterminate copy of the operation, which may take effect at any time after its
 * invocation, or never.
 */
export function forgetOutcome<Action, Reply>(
  operation: Operation<Action, Reply>,
): Operation<Action, Reply> {
  return { ...operation, returnedAt: Infinity, outcome: "unknown", reply: null };
}

/** Groups operations by their first key, keeping the order of the history. */
export function groupByKey<Action, Reply>(
  history: readonly Operation<Action, Reply>[],
): Map<string, Operation<Action, Reply>[]> {
  const groups = new Map<string, Operation<Action, Reply>[]>();
  for (const operation of history) {
    const key = operation.keys[0] ?? "";
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [operation]);
    else group.push(operation);
  }
  return groups;
}

/** Sorts operations by invocation time. Ties keep the order of the history. */
export function byInvocation<Op extends Operation>(history: readonly Op[]): Op[] {
  return history.toSorted((a, b) => a.invokedAt - b.invokedAt);
}

/**
 * Formats an operation as one line.
 *
 * @param describeAction Formats the action, including its keys.
 * @example
 * printOperation(operation, describe); // "c3 12..15.5 GET a -> 7"
 */
export function printOperation<Action>(
  { client, invokedAt, returnedAt, keys, action, outcome, reply }: Operation<Action>,
  describeAction: (action: Action, keys: readonly string[]) => string,
): string {
  const times = `${timeText(invokedAt)}..${timeText(returnedAt)}`;
  const end = outcome === "ok" ? `-> ${replyText(reply)}` : outcome;
  return `c${client} ${times} ${describeAction(action, keys)} ${end}`;
}

function timeText(time: number): string {
  return time === Infinity ? "" : String(Math.round(time * 1000) / 1000);
}

function replyText(reply: unknown): string {
  if (reply === null) return "nil";
  if (Array.isArray(reply)) return `[${reply.map(replyText).join(" ")}]`;
  return typeof reply === "string" || typeof reply === "number"
    ? String(reply)
    : JSON.stringify(reply);
}
