// An EXEC whose session commands depend on its outcome, so the session's input waits for it. If it
// does not commit, the session and the server stay as they were, and no message is published.
import type { CommandContext, DataCommand } from "../../../commands/command.ts";
import { notExecuted } from "../../../replica/outcome.ts";
import type { Args } from "../../../resp/args.ts";
import { replaceElements } from "../../../resp/replace-elements.ts";
import { RespWriter } from "../../../resp/writer.ts";
import { CORRUPT_VALUE_ERROR, unlessCorrupt } from "../../../storage/disk/value-log.ts";
import type { SessionState } from "../../core/session-state.ts";
import type { Session } from "../../core/session.ts";
import { noteFailedTransaction } from "../../core/setup-commands.ts";
import type { OpenTransaction } from "../../core/transaction-state.ts";
import { type PreparedOperations, withReplies } from "./queued-commands.ts";
import { SessionRequest } from "./session-request.ts";

export class WaitingExec extends SessionRequest {
  /** The operations to submit, with this object as their reply target. */
  readonly prepared: PreparedOperations;
  readonly #before: Pick<SessionState, "database" | "readConsistency">;
  readonly #transaction: OpenTransaction;
  readonly #afterCommit: (() => void)[] = [];

  constructor(session: Session, transaction: OpenTransaction) {
    super(session, session.protocol);
    const { state } = session;
    this.#before = { database: state.database, readConsistency: state.readConsistency };
    this.#transaction = transaction;
    state.afterCommit = this.#afterCommit;
    this.prepared = withReplies(session, transaction);
    state.afterCommit = null;
  }

  /** Runs a read-only transaction locally instead of submitting it. */
  readNow(command: DataCommand, context: CommandContext, args: Args): void {
    const { session } = this;
    const writer = RespWriter.for(session, 4096);
    writer.protocol = session.protocol;
    const isCorrupt = unlessCorrupt(() => command.apply(context, args, writer)) === null;
    if (writer.overflowed) writer.rejectOverflow(0, true);
    const error = isCorrupt ? CORRUPT_VALUE_ERROR : session.longReplyError(writer.length);
    if (error === null) this.rawReply(session.order.last, writer.take());
    else this.failReply(session.order.last, { ...notExecuted(error), isCorrupt });
  }

  protected onFailure(): void {
    Object.assign(this.session.state, this.#before);
    noteFailedTransaction(this.session, this.#transaction);
  }

  isAbandoned(sequence: number, waitedMs: number): boolean {
    return this.session.isAbandoned(sequence, waitedMs);
  }

  onTimed(command: DataCommand, usec: number, args: Args, sampledRuns: number): void {
    this.session.onTimed(command, usec, args, sampledRuns);
  }

  rawReply(_sequence: number, bytes: Uint8Array): void {
    const { starts, postponed } = this.prepared;
    const { server, state } = this.session;
    // Compare the length too, because a token that a status query has used returns an empty array.
    const header = Buffer.from(`*${starts.length}\r\n`);
    const isCommitted = header.equals(bytes.subarray(0, header.length));
    if (isCommitted) for (const publish of this.#afterCommit) publish();
    else Object.assign(state, this.#before);
    if (!isCommitted || postponed.length === 0) {
      this.finish((reply) => reply.raw(bytes));
      return;
    }
    // A batch may be in the middle of being applied, so arbitrary commands cannot run now.
    const copy = Buffer.from(bytes);
    server.scheduler.soon(() => this.#runPostponed(copy));
  }

  #runPostponed(bytes: Buffer): void {
    const { state } = this.session;
    const selected = state.database;
    const replies = new Map<number, Uint8Array>();
    for (const { index, database, run } of this.prepared.postponed) {
      state.database = database;
      replies.set(index, run());
    }
    state.database = selected;
    this.finish((reply) => reply.raw(replaceElements(bytes, replies)));
    // Invalidations of the keys that the transaction has read were waiting for this reply.
    this.session.server.parts.deliverNotifications();
  }
}
