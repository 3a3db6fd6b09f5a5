// Replies of the server's own commands that cannot answer at once.
import { DbError } from "../../base/errors.ts";
import type { Reply } from "../../resp/reply.ts";
import { reportAct } from "./audit.ts";
import type { Session } from "./session.ts";
import { invariant } from "../../base/invariant.ts";

/**
 * Takes charge of the reply to the command that runs: the session's input is held until the
 * returned function is called, with what writes the reply.
 */
export function deferReply(session: Session): (write: (reply: Reply) => void) => void {
  const { holds, server } = session;
  invariant(!holds.deferred, "one deferred reply at a time");
  holds.deferred = true;
  holds.pause();
  const sequence = session.order.last;
  return (write) => {
    holds.deferred = false;
    if (session.closed) return;
    write(session.openReply(sequence));
    session.closeReply(sequence);
    // Never at once: this may be the middle of applying a batch. The input goes on with the next
    // flush.
    server.replies.resumeSoon(session);
    server.replies.wantFlush();
  };
}

/** Answers with what the work resolves with, or with the error reply that a `DbError` holds. */
export function replyLater(session: Session, work: () => Promise<(reply: Reply) => void>): void {
  const answer = deferReply(session);
  const finish = async (): Promise<void> => {
    try {
      answer(await work());
    } catch (error) {
      // A bug is one for the whole process.
      if (!(error instanceof DbError)) throw error;
      answer((reply) => reply.error(error.message));
    }
  };
  void finish();
}

/**
 * Runs an administrative act that takes a while, and reports it when it is done. It answers with
 * what the act resolves with (nothing: OK), or with the error reply that a `DbError` holds.
 *
 * @param subject Names of what it is done to, for the audit log.
 */
export function actLater(
  session: Session,
  subject: string,
  act: () => Promise<((reply: Reply) => void) | void>,
): void {
  const command = session.lastEntry!.name;
  const user = session.state.user.name;
  const answer = deferReply(session);
  const finish = async (): Promise<void> => {
    try {
      const write = await act();
      reportAct(session, { command, subject, user, outcome: "done" });
      answer(write ?? ((late) => late.ok()));
    } catch (error) {
      // A bug is one for the whole process.
      if (!(error instanceof DbError)) throw error;
      const outcome = error.code === "UNCERTAIN" ? "uncertain" : "refused";
      reportAct(session, { command, subject, user, outcome });
      answer((late) => late.error(error.message));
    }
  };
  void finish();
}
