// What the steps of an import share: its plan, one database of both servers, and patience with a
// server that is away for a while.
import { quoted } from "../console/reply-format.ts";
import type { ClientAddress } from "../../client/resp-client.ts";
import type { ImportProgress } from "./import-progress.ts";
import { Link } from "./link.ts";
import type { Page } from "./pages.ts";
import { DbError } from "../../base/errors.ts";
import { setTimeout as pause } from "node:timers/promises";

/** What to do. */
export interface ImportPlan {
  readonly source: ClientAddress;
  readonly target: ClientAddress;
  /** Null: all. */
  readonly database: number | null;
  /** Keys that both have: taken from Redis, left as they are, or a reason not to begin. */
  readonly existing: "replace" | "keep" | "refuse";
  /** Whether keys that Redis does not have are deleted in Kvorum. */
  readonly deletes: boolean;
  readonly onlyCompares: boolean;
  /** Aborted when somebody wants the end. */
  readonly signal: AbortSignal;
}

/** One database on its way from Redis to Kvorum. */
export interface ImportContext {
  readonly source: Link;
  readonly target: Link;
  /** Aborted when somebody wants the end. */
  readonly signal: AbortSignal;
  /** Told why nothing moves. */
  readonly onWait: (reason: string) => void;
  /** Told of each part of a value that is done. */
  readonly onPage: (key: Buffer, page: Page) => void;
}

const PASSING: ReadonlySet<unknown> = new Set([
  "CLUSTERDOWN",
  "TRYAGAIN",
  "LOADING",
  "UNCERTAIN",
  "MISCONF",
  "OOM",
  "BUSY",
  "MASTERDOWN",
]);
const LOST: ReadonlySet<string> = new Set(["DISCONNECTED", "CONNECT_FAILED"]);
const FIRST_DELAY_MS = 100;
const DELAY_MS_MAX = 5_000;
/** Longer than elections, restarts and somebody who makes room. */
const PATIENCE_MS = 10 * 60_000;

/**
 * Runs a step that may be repeated, again and again while a server is away, without a leader or
 * full.
 *
 * @throws The step's error when it is of another kind, or stays for ten minutes.
 */
export async function patiently<T>(context: ImportContext, step: () => Promise<T>): Promise<T> {
  const startedMs = performance.now();
  for (let delayMs = FIRST_DELAY_MS; ; delayMs = Math.min(2 * delayMs, DELAY_MS_MAX)) {
    try {
      return await step();
    } catch (error) {
      const isLate = performance.now() - startedMs > PATIENCE_MS;
      if (isLate || !(error instanceof DbError) || !isPassing(error)) throw error;
      context.onWait(error.message);
      await pause(delayMs, undefined, { signal: context.signal });
    }
  }
}

/** Whether waiting may help against an error. */
export function isPassing(error: DbError): boolean {
  return LOST.has(error.code) || PASSING.has(error.facts["replyCode"]);
}

/** Runs `use` with connections to one database. */
export async function withContext(
  plan: ImportPlan,
  database: number,
  progress: ImportProgress,
  use: (context: ImportContext) => Promise<void>,
): Promise<void> {
  const source = new Link("Redis", plan.source, database);
  const target = new Link("Kvorum", plan.target, database);
  const onWait = (reason: string): void => progress.wait(reason);
  const onPage = (key: Buffer, page: Page): void => progress.addPage(key, page);
  try {
    await use({ source, target, signal: plan.signal, onWait, onPage });
  } finally {
    source.close();
    target.close();
  }
}

/** A key for people: `"user:1"`, `database 3, "user:1"`. */
export function keyText(database: number, key: Buffer): string {
  return database === 0 ? quoted(key) : `database ${database}, ${quoted(key)}`;
}
