// Runs a wave of single commands and batches as one pipeline. A call that fails temporarily is sent
// again only if no later call on its keys has taken effect.
import { codeOf, DbError } from "../../base/errors.ts";
import { errorFrom, type ReplyOrError } from "../../resp/values.ts";
import {
  type Command,
  type DatabaseLink,
  isOutage,
  isTransientError,
  RetryPolicy,
  tokenExpiryCheck,
} from "../link.ts";
import { errorOf, type Lane, type OrderedCall, type Outcome } from "./call-order.ts";

/** A command, or a batch whose result is the array of its replies. */
export interface PipelinedCall extends OrderedCall {
  readonly isBatch: boolean;
  readonly retry: RetryPolicy;
  /** Whether a null reply means that the command did nothing, and the call must run alone. */
  readonly mayMiss: boolean;
  run(retry?: RetryPolicy): Promise<unknown>;
}

const OVERTAKEN =
  "TRYAGAIN the call had no effect, and was not retried because a later call on its key had run";
const NOT_SENT = "TRYAGAIN the call had no effect, because the cluster is unavailable";

export class PipelineLane implements Lane {
  readonly joinsUnrelated = true;
  readonly #link: DatabaseLink;
  readonly #asBytes: boolean;

  constructor(link: DatabaseLink, asBytes: boolean) {
    this.#link = link;
    this.#asBytes = asBytes;
  }

  async run(calls: readonly PipelinedCall[]): Promise<Outcome[]> {
    const isIdempotent = calls.every(({ retry }) => retry === RetryPolicy.idempotent);
    const mayHaveExpired = tokenExpiryCheck(this.#link.clock);
    const commands: Command[] = [];
    for (const call of calls) for (const command of call.commands) commands.push(command);
    let outcomes: Outcome[];
    try {
      const replies = await this.#link.callAll(
        commands,
        this.#asBytes,
        isIdempotent ? RetryPolicy.idempotent : RetryPolicy.ifNotRun,
      );
      outcomes = outcomesOf(calls, replies);
    } catch (reason) {
      outcomes = calls.map(() => ({ status: "rejected", reason }));
      // The link has already retried any other error for as long as it may.
      if (codeOf(reason) !== "UNCERTAIN") return outcomes;
    }
    let outage: unknown = null;
    for (const at of toRepeat(calls, outcomes)) {
      const call = calls[at]!;
      const isSent = call.retry === RetryPolicy.token && isUncertain(outcomes[at]!);
      if (isSent && (outage !== null || mayHaveExpired())) continue;
      const running =
        outage === null
          ? call.run(isSent ? RetryPolicy.sentToken : call.retry)
          : Promise.reject(outage);
      [outcomes[at]] = await Promise.allSettled([running]);
      const error = errorOf(outcomes[at]);
      if (isOutage(error)) outage = error;
      else if (codeOf(error) === "UNCERTAIN") outage = errorFrom(NOT_SENT, error);
    }
    return outcomes;
  }
}

function outcomesOf(calls: readonly PipelinedCall[], replies: readonly ReplyOrError[]): Outcome[] {
  let end = 0;
  return calls.map(({ commands, isBatch, mayMiss }): Outcome => {
    const from = end;
    end += commands.length;
    const first = replies[from];
    if (isBatch) {
      const value = replies.slice(from, end);
      if (!value.every(isTransientError)) return { status: "fulfilled", value };
    } else if (first === null && mayMiss)
      return { status: "rejected", reason: errorFrom(OVERTAKEN) };
    else if (!(first instanceof DbError)) return { status: "fulfilled", value: first };
    return { status: "rejected", reason: first };
  });
}

function isUncertain(outcome: Outcome): boolean {
  return codeOf(errorOf(outcome)) === "UNCERTAIN";
}

function needsRetry({ retry }: PipelinedCall, outcome: Outcome): boolean {
  return isOutage(errorOf(outcome)) || (retry !== RetryPolicy.ifNotRun && isUncertain(outcome));
}

/**
 * Returns the positions of the calls to run again, in order: those that need a retry, and the reads
 * after them, which may have missed their writes.
 */
function toRepeat(calls: readonly PipelinedCall[], outcomes: Outcome[]): number[] {
  const from = calls.findIndex((call, at) => needsRetry(call, outcomes[at]!));
  if (from < 0) return [];
  const positions: number[] = [];
  const finalKeys = new Set<string>();
  for (let at = calls.length - 1; at >= from; at--) {
    const [call, outcome] = [calls[at]!, outcomes[at]!];
    const keys = call.access.keys as readonly string[];
    const isOvertaken = keys.some((key) => finalKeys.has(key));
    if (!isOvertaken && (needsRetry(call, outcome) || !call.access.isWrite)) positions.push(at);
    else if (!isUncertain(outcome)) {
      if (!needsRetry(call, outcome)) for (const key of keys) finalKeys.add(key);
    } else if (!call.access.isWrite)
      outcomes[at] = { status: "rejected", reason: errorFrom(OVERTAKEN, errorOf(outcome)) };
  }
  return positions.toReversed();
}
