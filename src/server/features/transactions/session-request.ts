// Receives the reply to an operation on behalf of a session, whose input is paused until then.
import type { Failure } from "../../../replica/outcome.ts";
import { RawReplyTarget } from "../../core/backend.ts";
import { deferReply, type LateReply } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";

export abstract class SessionRequest extends RawReplyTarget {
  protected readonly session: Session;
  protected readonly finish: (write: LateReply) => void;

  constructor(session: Session, protocol: number) {
    super(protocol, session.sessionId);
    this.session = session;
    this.finish = deferReply(session);
  }

  /**
   * The session's count of answered operations. It can advance during the wait, because earlier
   * commands may be in flight in another shard.
   */
  get acknowledged(): number {
    return this.session.acknowledged;
  }

  override get replyBytesMax(): number {
    return this.session.replyBytesMax;
  }

  get failures(): number {
    return this.session.failures;
  }

  awaitsOutcome(): boolean {
    return this.session.awaitsOutcome();
  }

  /** Called before the error reply if the node has failed the operation. */
  protected abstract onFailure(): void;

  failReply(_sequence: number, failure: Failure): void {
    if (this.session.worker?.retries(failure) === true) return;
    this.onFailure();
    this.session.server.cron.evidence.onFailure(failure);
    this.finish(failure);
  }
}
