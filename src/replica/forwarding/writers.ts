// For whom a shard keeps replies since this node has sent it writes.
import type { ReplyTarget } from "../reply-target.ts";
import type { Outstanding } from "./outstanding.ts";

/** One session, as the shard was told of it last. */
export interface Writer {
  /** Null: the shard knows which replies it has. */
  readonly target: Pick<ReplyTarget, "acknowledged"> | null;
  /** Of replies that the shard may keep for it. */
  readonly replyBytes: number;
}

export class Writers {
  readonly #bySession = new Map<number, Writer>();
  #replyBytes = 0;

  get bySession(): ReadonlyMap<number, Writer> {
    return this.#bySession;
  }

  /** Of all of them. */
  get replyBytes(): number {
    return this.#replyBytes;
  }

  /** A session waits for nothing more: this was its last operation on its way. */
  note({ target, waits }: Outstanding): void {
    if (!waits.hasWritten || target.isRepeatable === true) return;
    const before = this.#bySession.get(target.sessionId)?.replyBytes ?? 0;
    this.#replyBytes += waits.keptBytes;
    this.#bySession.set(target.sessionId, { target, replyBytes: before + waits.keptBytes });
  }

  /** The shard knows what was to be said of a session; there may be more by now. */
  onTold(session: number, told: Writer, isGone: boolean): void {
    const writer = this.#bySession.get(session);
    if (writer === undefined) return;
    this.#replyBytes -= told.replyBytes;
    if (writer !== told) {
      this.#bySession.set(session, { ...writer, replyBytes: writer.replyBytes - told.replyBytes });
    } else if (isGone) this.#bySession.delete(session);
    else this.#bySession.set(session, { target: null, replyBytes: 0 });
  }
}
