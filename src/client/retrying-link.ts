// A `DatabaseLink` decorator for `retryWrites`. It gives each write an idempotency token, so that
// the write can be resent after a lost reply.
import { codeOf, DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import { OPTIONAL_TOKEN_PREFIX } from "../base/optional-token.ts";
import { errorFrom, markAsExecuted, rejectionCodeOf, type ReplyOrError } from "../resp/values.ts";
import { AtomicBatches } from "./transactions/atomic-batches.ts";
import { kindOf } from "./command-keys.ts";
import {
  type Command,
  type DatabaseLink,
  isTemporary,
  RetryPolicy,
  type WriteRetries,
} from "./link.ts";
import { LinkDecorator } from "./link-decorator.ts";
import { isCausedByCommand, randomToken } from "./transactions/commit.ts";
import { warnOnce } from "../platform/system/process-warning.ts";

/** How long writes carry no idempotency tokens after the memory for tokens was full. */
const TOKEN_PAUSE_MS = 1_000;

const NO_TOKEN_WARNING =
  "The cluster had no memory for an idempotency token, so retryWrites sent a write without one. " +
  "Such a write can fail with UNCERTAIN. Check used_memory_tokens in INFO.";

export class RetryingLink extends LinkDecorator {
  readonly latest: DatabaseLink | undefined;
  override readonly writeRetries: WriteRetries;
  readonly #atomic = new AtomicBatches(this);
  readonly #tokenPrefix: string;
  #tokenCount = 0;
  #pausedUntilMs = 0;

  constructor(link: DatabaseLink) {
    super(link);
    this.latest = link.latest && new RetryingLink(link.latest);
    this.#tokenPrefix = `${OPTIONAL_TOKEN_PREFIX}${randomToken(link.random)}:`;
    this.writeRetries = {
      covers: (commands) =>
        !this.#isPaused &&
        commands.every((each) => kindOf(each) !== "other" || each[0] === "KV.EXPECT"),
      pauseTokens: () => {
        this.#pausedUntilMs = this.clock.monotonicMs() + TOKEN_PAUSE_MS;
        warnOnce("KVORUM_NO_TOKEN", "retryWrites", () => NO_TOKEN_WARNING);
      },
    };
  }

  /** @throws DbError `NOPERM` if the user may not use idempotency tokens. */
  async requirePermission(): Promise<void> {
    // The server checks the permission before it rejects PING for not being a write.
    const probe = this.#withToken(["PING"]);
    const [reply] = await this.inner.callAll([probe], false, RetryPolicy.idempotent);
    if (reply instanceof DbError && reply.code === "NOPERM")
      throw errorFrom("NOPERM retryWrites requires the ACL rule +kv.once", reply);
  }

  call(command: Command, retry: RetryPolicy, asBytes: boolean): Promise<ReplyOrError> {
    const kind = retry === RetryPolicy.ifNotRun ? kindOf(command) : "other";
    if (kind === "read") return this.inner.call(command, RetryPolicy.idempotent, asBytes);
    if (kind === "other" || this.#isPaused) return this.inner.call(command, retry, asBytes);
    return this.#write(command, asBytes);
  }

  callAll(
    commands: readonly Command[],
    asBytes: boolean,
    retry: RetryPolicy = RetryPolicy.ifNotRun,
  ): Promise<ReplyOrError[]> {
    if (retry !== RetryPolicy.ifNotRun) return this.inner.callAll(commands, asBytes, retry);
    return this.#runParts(partsOf(commands), asBytes);
  }

  async close(): Promise<void> {
    await this.latest?.close();
    await this.inner.close();
  }

  get #isPaused(): boolean {
    return this.clock.monotonicMs() < this.#pausedUntilMs;
  }

  #withToken(command: Command): Command {
    return ["KV.ONCE", this.#tokenPrefix + (this.#tokenCount++).toString(36), ...command];
  }

  async #write(command: Command, asBytes: boolean): Promise<ReplyOrError> {
    try {
      return await this.inner.call(this.#withToken(command), RetryPolicy.token, asBytes);
    } catch (error) {
      if (codeOf(error) === "UNCERTAIN") {
        // The original message advises a retry with the token, which the caller does not have.
        const text = "UNCERTAIN the retries failed, so the write may or may not have been applied";
        throw errorFrom(text, error);
      }
      // The link reports OOM only if no earlier attempt can have run.
      if (rejectionCodeOf(error) !== "OOM") throw error;
    }
    const reply = await this.inner.call(command, RetryPolicy.ifNotRun, asBytes);
    this.writeRetries.pauseTokens();
    return reply;
  }

  /** Runs each part after the previous one has its outcome, and stops at a lasting outage. */
  async #runParts(parts: readonly Command[][], asBytes: boolean): Promise<ReplyOrError[]> {
    const replies: ReplyOrError[] = [];
    let unsent: DbError | null = null;
    for (const part of parts) {
      try {
        replies.push(...(unsent ? part.map(() => unsent) : await this.#runPart(part, asBytes)));
      } catch (error) {
        if (!(error instanceof DbError)) throw error;
        if (isTemporary(error) || error.code === "CLOSED") {
          if (replies.length === 0) throw error;
          unsent = errorFrom("TRYAGAIN the batch stopped before this command was sent", error);
        }
        replies.push(...part.map(() => error));
      }
    }
    return replies;
  }

  /**
   * Runs writes as one transaction. In a resent pipeline, a read would see the writes after it, and
   * a write that was rejected the first time would run after them.
   */
  async #runPart(part: readonly Command[], asBytes: boolean): Promise<readonly ReplyOrError[]> {
    if (kindOf(part[0]!) === "other") return this.inner.callAll(part, asBytes);
    if (part.length === 1) return [await this.call(part[0]!, RetryPolicy.ifNotRun, asBytes)];
    if (part.every((command) => kindOf(command) === "read"))
      return this.inner.callAll(part, asBytes, RetryPolicy.idempotent);
    try {
      const replies = (await this.#atomic.run(part, { asBytes }))!;
      replies.forEach(markAsExecuted);
      return replies;
    } catch (error) {
      if (!isCausedByCommand(error)) throw error;
      // In a pipeline, a command that is rejected or aborted does not stop the others.
      const singles = part.map((command) => [command]);
      return this.#runParts(singles, asBytes);
    }
  }
}

/** Splits a batch wherever it changes between data commands and others. */
function partsOf(commands: readonly Command[]): Command[][] {
  const parts: Command[][] = [];
  let wasData: boolean | null = null;
  for (const command of commands) {
    const isData = kindOf(command) !== "other";
    if (isData !== wasData || parts.at(-1)!.length === limits.retriedBatchMax) parts.push([]);
    parts.at(-1)!.push(command);
    wasData = isData;
  }
  return parts;
}
