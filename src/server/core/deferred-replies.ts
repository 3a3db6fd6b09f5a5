// Deferred replies, for session commands that cannot reply immediately.
import { DbError } from "../../base/errors.ts";
import type { Failure } from "../../replica/outcome.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { writeAuditRecord } from "./audit.ts";
import type { Session } from "./session.ts";
import { invariant } from "../../base/invariant.ts";

/**
 * A callback that writes a reply, the chunks of a large reply that is already encoded, or the
 * failure of an operation.
 */
export type LateReply = ((reply: ReplyWriter) => void) | readonly Buffer[] | Failure;

/**
 * Defers the reply to the current command and pauses the session's input.
 *
 * @param keepsReading See `InputHolds.pause`.
 * @returns A function that completes the command. Call it once, with a callback that writes the
 *   reply.
 */
export function deferReply(session: Session, keepsReading = false): (write: LateReply) => void {
  const { holds, server } = session;
  invariant(!holds.deferred, "a session has at most one deferred reply");
  holds.deferred = holds.isSerial = true;
  holds.pause(keepsReading);
  return (write) => {
    holds.deferred = false;
    if (session.closed) return;
    const sequence = session.order.last;
    if (typeof write === "function") {
      write(session.openReply(sequence));
      session.closeReply(sequence);
    } else if ("outcome" in write) session.writeNodeError(sequence, write);
    else session.longReply(sequence, write);
    // Do not resume the input here, because a batch may be in the middle of being applied. It
    // resumes at the next flush.
    server.replies.resumeSoon(session);
    server.replies.scheduleFlush();
  };
}

/**
 * Defers the reply until `work` resolves with a callback that writes it. If `work` throws a
 * `DbError`, its message is the error reply.
 */
export function replyLater(session: Session, work: () => Promise<LateReply>): void {
  const respond = deferReply(session);
  const finish = async (): Promise<void> => {
    try {
      respond(await work());
    } catch (error) {
      // Any other error is a bug, and must crash the process.
      if (!(error instanceof DbError)) throw error;
      respond((reply) => reply.error(error.message));
    }
  };
  void finish();
}

/**
 * Runs an asynchronous admin operation, and writes an audit record when it finishes. The operation
 * resolves with a callback that writes the reply, or with nothing for OK. If it throws a `DbError`,
 * its message is the error reply.
 *
 * @param subject The names of the affected objects, for the audit log.
 */
export function runAdminOperation(
  session: Session,
  subject: string,
  operation: () => Promise<((reply: ReplyWriter) => void) | void>,
): void {
  const command = session.lastEntry!.name;
  const user = session.state.user.name;
  const respond = deferReply(session);
  const finish = async (): Promise<void> => {
    try {
      const write = await operation();
      writeAuditRecord(session, { command, subject, user, outcome: "done" });
      respond(write ?? ((late) => late.ok()));
    } catch (error) {
      // Any other error is a bug, and must crash the process.
      if (!(error instanceof DbError)) throw error;
      const outcome = error.code === "UNCERTAIN" ? "uncertain" : "refused";
      writeAuditRecord(session, { command, subject, user, outcome });
      respond((late) => late.error(error.message));
    }
  };
  void finish();
}
