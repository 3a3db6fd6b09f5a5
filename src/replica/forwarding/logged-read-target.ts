// The reply target of a logged read. Shards and routers handle such a read as a write, so this
// converts the outcomes that only a write can have.
import { REPLY_NOT_STORED } from "../../commands/internal/once.ts";
import { RespWriter } from "../../resp/writer.ts";
import { type Failure, notExecuted } from "../outcome.ts";
import type { ReplyTarget } from "../reply-target.ts";
import { lengthOf } from "./response-queue.ts";

/** The read cannot run again, because it could see the later writes of its connection. */
const REPLY_LOST = notExecuted("CLUSTERDOWN the reply to this read was lost. Retry the command");

/**
 * The failure of a logged read that the leader rejected as a write, and that cannot be resent
 * because a later write of its connection may have run. The rejection does not apply to reads.
 */
export const READ_OVERTAKEN: Failure = notExecuted(
  "TRYAGAIN the read could not run before a later write of this connection. Retry the command",
);

export class LoggedReadTarget implements ReplyTarget {
  readonly protocol: number;
  readonly sessionId: number;
  readonly #client: ReplyTarget;
  #writer: RespWriter | null = null;

  constructor(client: ReplyTarget) {
    this.protocol = client.protocol;
    this.sessionId = client.sessionId;
    this.#client = client;
  }

  get acknowledged(): number {
    return this.#client.acknowledged;
  }

  get openOperations(): number {
    return this.#client.openOperations ?? 0;
  }

  get failures(): number | undefined {
    return this.#client.failures;
  }

  get replyBytesMax(): number | undefined {
    return this.#client.replyBytesMax;
  }

  get isUnordered(): boolean {
    return this.#client.isUnordered === true;
  }

  isGone(sequence: number): boolean {
    return this.#client.isGone?.(sequence) === true;
  }

  isAbandoned(sequence: number, waitedMs: number): boolean {
    return this.#client.isAbandoned?.(sequence, waitedMs) === true;
  }

  longReplyError(bytes: number, earlierBytes?: number): string | null {
    return this.#client.longReplyError?.(bytes, earlierBytes) ?? null;
  }

  openReply(): RespWriter {
    this.#writer ??= RespWriter.for(this, 256);
    this.#writer.reset(this.protocol);
    return this.#writer;
  }

  closeReply(sequence: number): void {
    const writer = this.#writer!;
    if (writer.overflowed) writer.rejectOverflow(0, true);
    this.rawReply(sequence, writer.take());
  }

  rawReply(sequence: number, bytes: Uint8Array): void {
    // Below feature level 15, this marker is stored in place of a long reply. No read produces it.
    const isLost =
      bytes.length === REPLY_NOT_STORED.length && Buffer.compare(bytes, REPLY_NOT_STORED) === 0;
    if (isLost) this.#client.failReply(sequence, REPLY_LOST);
    else this.#client.rawReply(sequence, bytes, true);
  }

  longReply(sequence: number, chunks: readonly Buffer[]): void {
    if (this.#client.longReply !== undefined && lengthOf(chunks) > REPLY_NOT_STORED.length)
      this.#client.longReply(sequence, chunks);
    else this.rawReply(sequence, Buffer.concat(chunks));
  }

  failReply(sequence: number, failure: Failure): void {
    this.#client.failReply(sequence, failure.outcome === "unknown" ? REPLY_LOST : failure);
  }
}
