// Validates the options of queue calls, which JavaScript programs pass without a type check.
import { DbError } from "../../base/errors.ts";
import { checkOptions, type OptionChecks } from "../input/options.ts";

/** Options of BullMQ that have another name here. */
const EQUIVALENTS: ReadonlyMap<string, string> = new Map([
  ["attempts", "the option attempts of db.queue"],
  ["backoff", "the option backoffMs of db.queue"],
  ["jobId", "the option key of add"],
]);
/** Options of BullMQ for features that these queues do not have. */
const ONLY_IN_BULLMQ: ReadonlySet<string> = new Set(["priority", "repeat", "parent", "limiter"]);

/** Checks options, with advice for those of BullMQ. @throws DbError `BAD_CALL` */
export function checkQueueOptions<T extends object>(
  call: string,
  options: T,
  checks: OptionChecks<T>,
): void {
  checkOptions(call, options, checks, { adviceFor });
}

function adviceFor(name: string): string {
  if (ONLY_IN_BULLMQ.has(name)) return "BullMQ has this feature, and it runs on Kvorum";
  return EQUIVALENTS.has(name) ? `Use ${EQUIVALENTS.get(name)}` : "";
}

/** Validates a numeric option and rounds it up. @throws DbError `BAD_CALL` */
export function wholeNumber(name: string, value: number, least: number): number {
  if (typeof value === "number" && value >= least && Number.isSafeInteger(Math.ceil(value))) {
    return Math.ceil(value);
  }
  throw new DbError("BAD_CALL", `${name} must be a number of ${least} or more, not ${value}`);
}

/** A negative delay means now, so that `runAt - Date.now()` works. @throws DbError `BAD_CALL` */
export function delayOf({ delayMs }: { readonly delayMs?: number }): number | undefined {
  if (delayMs === undefined) return undefined;
  return Number.isFinite(delayMs) && delayMs < 0 ? 0 : wholeNumber("delayMs", delayMs, 0);
}
