// Drops the index definitions when database 0 is flushed, as Redis does. The system shard may not
// take part in a flush, so the gateway does this between the commit and the reply.
import { DbError } from "../../../base/errors.ts";
import { viewOf } from "../../../base/bytes.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { CommandId } from "../../../commands/ids.ts";
import { decodeOperation } from "../../../commands/internal/operation.ts";
import { unscripted } from "../../../commands/internal/script.ts";
import { type Failure, notExecuted } from "../../../replica/outcome.ts";
import type { ReplyTarget } from "../../../replica/reply-target.ts";
import { Args } from "../../../resp/args.ts";
import { ReplyReader, type ReplyValue } from "../../../resp/reply-reader.ts";
import { RawReplyTarget } from "../../core/backend.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { Submitter } from "../../core/services.ts";
import type { Session } from "../../core/session.ts";
import type { OpenTransaction } from "../../core/transaction-state.ts";
import type { TokenLookups } from "./token-lookups.ts";

const NOT_DROPPED =
  "UNCERTAIN the keys are deleted, but the search indexes may still exist. Use FT.DROPINDEX";
const NOT_MARKED = "TRYAGAIN the search indexes cannot be changed now; nothing was flushed";

/** What a flush needs from the catalog. */
interface FlushDrop {
  readonly tokens: TokenLookups;
  /** Stores the token in the indexes that existed before this attempt of the flush. */
  mark(token: string): Promise<void>;
  /** Drops the indexes that existed before the flush, or before its first attempt with a token. */
  run(token: string | null): Promise<void>;
}

/** Returns what submits a flush, or a transaction with one, and then drops the indexes. */
export function flushSubmitter(
  session: Session,
  flush: CommandEntry | OpenTransaction,
  drop: FlushDrop,
): Submitter {
  return {
    submit(command, _isWrite, database, args, target, sequence) {
      // A later FT.SEARCH or FT.CREATE of the connection must not overtake the drop.
      session.holds.awaitReplies();
      const request = new FlushRequest(session, target, sequence);
      void request.run(command, database, args.copy(), flush, drop);
    },
  };
}

/** Stands between the backend and the real target of an operation that contains a flush. */
class FlushRequest extends RawReplyTarget {
  readonly #session: Session;
  readonly #target: ReplyTarget;
  readonly #sequence: number;
  /** Receives the reply, or null if the target has received a failure. */
  #resolve: (bytes: Buffer | null) => void = () => {};

  constructor(session: Session, target: ReplyTarget, sequence: number) {
    super(target.protocol, target.sessionId);
    this.#session = session;
    this.#target = target;
    this.#sequence = sequence;
  }

  get acknowledged(): number {
    return this.#target.acknowledged;
  }

  get failures(): number | undefined {
    return this.#target.failures;
  }

  override get replyBytesMax(): number {
    return this.#session.replyBytesMax;
  }

  get shardScope(): readonly number[] | null {
    return this.#target.shardScope ?? null;
  }

  isAbandoned(sequence: number, waitedMs: number): boolean {
    return this.#session.isAbandoned(sequence, waitedMs);
  }

  rawReply(_sequence: number, bytes: Uint8Array): void {
    this.#resolve(Buffer.from(bytes));
  }

  failReply(sequence: number, failure: Failure): void {
    this.#target.failReply(sequence, failure);
    this.#resolve(null);
  }

  async run(
    command: DataCommand,
    database: number,
    args: Args,
    flush: CommandEntry | OpenTransaction,
    drop: FlushDrop,
  ): Promise<void> {
    const { server } = this.#session;
    const hasToken = unscripted(command.id) === CommandId.stampedOnce;
    const token = hasToken ? Buffer.from(args.bytesAt(1)).toString("base64") : null;
    const failure = token === null ? null : await markIndexes(drop, args, token);
    if (failure !== null) {
      this.failReply(this.#sequence, failure);
      server.replies.scheduleFlush();
      return;
    }
    let bytes = await new Promise<Buffer | null>((resolve) => {
      this.#resolve = resolve;
      server.backend.submit(command, true, database, args, this, this.#sequence);
    });
    if (bytes === null) return;
    if (hasFlushedIndexes(flush, database, replyOf(bytes))) {
      try {
        await drop.run(token);
      } catch (error) {
        if (!(error instanceof DbError)) throw error;
        bytes = Buffer.from(`-${NOT_DROPPED}\r\n`);
      }
    }
    this.#target.rawReply(this.#sequence, bytes);
    server.replies.scheduleFlush();
  }
}

/**
 * Marks the indexes unless the token is used. A retry deletes no keys, so it must drop only the
 * indexes that its first attempt has left, and none that were created in the meantime.
 */
async function markIndexes(drop: FlushDrop, once: Args, token: string): Promise<Failure | null> {
  const isUsed = await drop.tokens.isUsed(once);
  if (typeof isUsed !== "boolean") return isUsed;
  try {
    if (!isUsed) await drop.mark(token);
    return null;
  } catch (error) {
    if (!(error instanceof DbError)) throw error;
    return notExecuted(NOT_MARKED);
  }
}

function replyOf(bytes: Buffer): ReplyValue {
  const reader = new ReplyReader();
  reader.push(bytes);
  return reader.next()!;
}

/** Whether the reply shows that a flush of database 0 has succeeded. */
function hasFlushedIndexes(
  flush: CommandEntry | OpenTransaction,
  firstDatabase: number,
  reply: ReplyValue,
): boolean {
  let database = firstDatabase;
  const isHit = ({ isFlush, name }: CommandEntry, outcome: ReplyValue | undefined): boolean =>
    isFlush && outcome?.kind === "simple" && (name === "flushall" || database === 0);
  if (!("entries" in flush)) return isHit(flush, reply);
  if (reply.kind !== "array") return false;
  return flush.entries.some((entry, at) => {
    if (entry.name === "select" && reply.items[at]?.kind === "simple") {
      const [{ bytes }, args] = [flush.operations, new Args()];
      decodeOperation(bytes, viewOf(bytes), flush.starts[at]!, args);
      database = Number(args.text(1));
    }
    return isHit(entry, reply.items[at]);
  });
}
