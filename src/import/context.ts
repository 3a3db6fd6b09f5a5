// The options and connections that all steps of an import share, and the retry loop for servers
// that are temporarily unavailable.
import { quoted } from "../terminal/reply-format.ts";
import type { ClientAddress } from "../client/resp-client.ts";
import { DATABASE_COUNT } from "../storage/keyspace.ts";
import type { ImportProgress } from "./import-progress.ts";
import { ServerLink, type LinkAddress } from "./server-link.ts";
import type { PagedCopy, ValuePage } from "./pages.ts";
import type { Omissions } from "./summary.ts";
import { DbError } from "../base/errors.ts";
import { setMaxListeners } from "node:events";
import { setTimeout as pause } from "node:timers/promises";

/**
 * The options that concern Kvorum, the target. They apply to imports from servers and from files.
 */
export interface TargetPlan {
  readonly target: LinkAddress;
  /** The only database to import, or null for all databases. */
  readonly database: number | null;
  /** What to do with keys that Kvorum already has. With `refuse`, the import does not start. */
  readonly existing: "replace" | "keep" | "refuse";
  /** Whether to delete the keys in Kvorum that the source does not have. */
  readonly deletes: boolean;
  readonly onlyCompares: boolean;
  /** Whether a file without keys is accepted. Otherwise it counts as the wrong file. */
  readonly allowsEmpty?: boolean;
  /** Collects what the command's final summary must mention. */
  readonly omissions: Omissions;
  /** Aborted when the import is interrupted. */
  readonly signal: AbortSignal;
}

/** The options of an import from a server. */
export interface ImportPlan extends TargetPlan {
  readonly source: ClientAddress;
  /** The name of the source in messages, such as `Redis`. */
  readonly sourceName: string;
  /**
   * Whether the expiration times in Kvorum are deferred: moved far into the future while commands
   * are replayed. See `replay/deferred-expiries.ts`.
   */
  readonly hasDeferredExpiries?: boolean;
  /** Only in a continuous import. Resolves when Kvorum has all of the source's writes so far. */
  readonly catchUp?: () => Promise<void>;
}

/** Lets {@link withRetries} be interrupted and report why it is waiting. */
export interface RetryContext {
  /** Aborted when the import is interrupted. */
  readonly signal: AbortSignal;
  /** Called with the error message before each retry delay. */
  readonly onWait?: (reason: string) => void;
}

/** The connections and callbacks for importing one database. */
export interface ImportContext extends RetryContext {
  /** Replaces `ValueType.copy` for a source in this process, unless it returns false. */
  readonly copyLocal?: (copy: PagedCopy) => Promise<boolean>;
  /** Whether a key of the source is a lock. Without this, only the form of its value tells. */
  readonly isLock?: (key: Buffer) => boolean;
  readonly source: ServerLink;
  readonly target: ServerLink;
  /** See {@link ImportPlan.catchUp}. */
  readonly catchUp?: (() => Promise<void>) | undefined;
  /** Called after each page of a value is copied or compared. */
  readonly onPage: (key: Buffer, page: ValuePage) => void;
}

const TRANSIENT_REPLY_CODES: ReadonlySet<unknown> = new Set([
  "CLUSTERDOWN",
  "TRYAGAIN",
  "LOADING",
  "UNCERTAIN",
  "MISCONF",
  "OOM",
  "BUSY",
  "MASTERDOWN",
  "NOMASTERLINK",
]);
const CONNECTION_ERROR_CODES: ReadonlySet<string> = new Set(["DISCONNECTED", "CONNECT_FAILED"]);
const FIRST_DELAY_MS = 100;
const DELAY_MS_MAX = 5_000;
/** Long enough for an election, a restart, or an operator who frees space. */
const RETRY_MS_MAX = 10 * 60_000;

/**
 * Runs an idempotent step, and retries it with exponential backoff while a server is unreachable,
 * has no leader or is full.
 *
 * @throws The step's error if it is not transient, or persists for ten minutes.
 */
export async function withRetries<T>(context: RetryContext, step: () => Promise<T>): Promise<T> {
  const startedMs = performance.now();
  for (let delayMs = FIRST_DELAY_MS; ; delayMs = Math.min(2 * delayMs, DELAY_MS_MAX)) {
    try {
      return await step();
    } catch (error) {
      const isLate = performance.now() - startedMs > RETRY_MS_MAX;
      if (isLate || !(error instanceof DbError) || !isTransient(error)) throw error;
      context.onWait?.(error.message);
      await pause(delayMs, undefined, { signal: context.signal });
    }
  }
}

/** Returns a controller without a limit on listeners, because each waiting key adds one. */
export function retryController(): AbortController {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  return controller;
}

/** Whether an error is transient, so that a retry may succeed. */
export function isTransient(error: DbError): boolean {
  return (
    CONNECTION_ERROR_CODES.has(error.code) || TRANSIENT_REPLY_CODES.has(error.facts["replyCode"])
  );
}

/** Whether an error affects only one command, and would recur on a retry. */
export function isRejection(error: unknown): error is DbError {
  return error instanceof DbError && error.code === "REFUSED" && !isTransient(error);
}

/** For `catch`: returns the message of a rejection, and throws any other error. */
export function rejectionText(error: unknown): string {
  if (!isRejection(error)) throw error;
  return error.message;
}

/** Whether a database is selected for the import. */
export function isDatabaseSelected(plan: TargetPlan, database: number): boolean {
  return (plan.database ?? database) === database;
}

/** The reason that is reported for keys in a database that Kvorum does not have. */
export const UNSUPPORTED_DATABASE: string =
  "Kvorum supports only databases 0 to " + String(DATABASE_COUNT - 1);

/** Runs `use` with connections to one database of both servers, and closes them afterward. */
export async function withContext(
  plan: ImportPlan,
  database: number,
  progress: ImportProgress,
  use: (context: ImportContext) => Promise<void>,
): Promise<void> {
  using source = new ServerLink(plan.sourceName, plan.source, database);
  using target = new ServerLink("Kvorum", plan.target, database, plan.hasDeferredExpiries);
  const onWait = (reason: string): void => progress.line.wait(reason);
  const onPage = (key: Buffer, page: ValuePage): void => progress.addPage(key, page);
  await use({ source, target, signal: plan.signal, onWait, onPage, catchUp: plan.catchUp });
}

/** Formats a key for messages: `"user:1"` or `database 3, "user:1"`. */
export function keyText(database: number, key: Uint8Array): string {
  return database === 0 ? quoted(key) : `database ${database}, ${quoted(key)}`;
}
