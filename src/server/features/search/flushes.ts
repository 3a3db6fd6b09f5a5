// Drops the index definitions when database 0 is flushed, as Redis does. The system shard may not
// take part in a flush, so the gateway does this between the commit and the reply.
import { DbError } from "../../../base/errors.ts";
import { viewOf } from "../../../base/bytes.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { CommandId } from "../../../commands/ids.ts";
import { hasTokenCommand, slotOfStamp } from "../../../commands/internal/once.ts";
import { decodeOperation } from "../../../commands/internal/operation.ts";
import { unscripted } from "../../../commands/internal/script.ts";
import { pointerOf } from "../../../commands/internal/slot-tokens.ts";
import type { Failure } from "../../../replica/outcome.ts";
import type { ReplyTarget } from "../../../replica/reply-target.ts";
import { Args } from "../../../resp/args.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import { ReplyReader, type ReplyValue } from "../../../resp/reply-reader.ts";
import { RawReplyTarget } from "../../core/backend.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { FeaturePart } from "../../core/feature.ts";
import type { FlushService, Submitter } from "../../core/services.ts";
import type { Session } from "../../core/session.ts";
import type { OpenTransaction } from "../../core/transaction-state.ts";
import { IndexCatalog, type NamedIndex } from "./catalog.ts";

const NOT_DROPPED =
  "UNCERTAIN the keys are deleted, but the search indexes may still exist. Use FT.DROPINDEX";

export class IndexFlushes implements FeaturePart, FlushService {
  submitterOf(session: Session, flush: CommandEntry | OpenTransaction): Submitter | null {
    const known = session.server.get(IndexCatalog).all;
    if (known.length === 0) return null;
    return {
      submit(command, _isWrite, database, args, target, sequence) {
        // A later FT.SEARCH or FT.CREATE of the connection must not overtake the drop.
        session.holds.awaitReplies();
        const request = new FlushRequest(session, target, sequence);
        void request.run(command, database, args.copy(), flush, known);
      },
    };
  }
}

/** Stands between the backend and the real target of an operation that contains a flush. */
class FlushRequest extends RawReplyTarget {
  readonly #session: Session;
  readonly #target: ReplyTarget;
  readonly #sequence: number;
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
    known: readonly NamedIndex[],
  ): Promise<void> {
    const hasToken = unscripted(command.id) === CommandId.stampedOnce;
    const isRetry = hasToken && (await this.#isTokenUsed(args));
    if (isRetry === null) return;
    let bytes = await this.#submit(command, true, database, args);
    if (bytes === null) return;
    const { server } = this.#session;
    if (!isRetry && hasFlushedIndexes(flush, database, replyOf(bytes))) {
      const catalog = server.get(IndexCatalog);
      const isKnown = ({ id }: NamedIndex): boolean => known.some((index) => index.id === id);
      try {
        await catalog.change(() => ({ remove: catalog.all.filter(isKnown) }));
      } catch (error) {
        if (!(error instanceof DbError)) throw error;
        bytes = Buffer.from(`-${NOT_DROPPED}\r\n`);
      }
    }
    this.#target.rawReply(this.#sequence, bytes);
    server.replies.scheduleFlush();
  }

  /** A retry deletes no keys, so it must not drop an index that was created in the meantime. */
  async #isTokenUsed(once: Args): Promise<boolean | null> {
    const pointer = pointerOf(slotOfStamp(once.bytesAt(2))!, once.bytesAt(1));
    const bytes = await this.#submit(hasTokenCommand, false, 0, argsOf(["", pointer]));
    return bytes && bytes.toString() === ":1\r\n";
  }

  /** Resolves with the reply, or with null if the target has received a failure. */
  #submit(command: DataCommand, isWrite: boolean, db: number, args: Args): Promise<Buffer | null> {
    return new Promise((resolve) => {
      this.#resolve = resolve;
      this.#session.server.backend.submit(command, isWrite, db, args, this, this.#sequence);
    });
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
