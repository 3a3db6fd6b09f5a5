// WATCH: the versions that keys have now, as the transaction will want them.
import { limits } from "../../../base/limits/limits.ts";
import { WATCH_VERSION_BYTES, watchVersionsCommand } from "../../../commands/log/watch-versions.ts";
import type { Args } from "../../../resp/args.ts";
import type { Reply } from "../../../resp/reply.ts";
import { RawReplyTarget } from "../../core/backend.ts";
import { deferReply } from "../../core/late-replies.ts";
import type { Session } from "../../core/session.ts";
import { WatchedKeys } from "../../core/transaction-state.ts";
import type { Failure } from "../../../replica/outcome.ts";

function tooMany(): string {
  const most = `one connection watches at most ${limits.watchedBytesMax} bytes of keys`;
  return `ERR ${most}; EXEC is refused unless UNWATCH comes first`;
}

/** Asks the leader, in order with the session's other operations, for the versions of the keys. */
export class WatchRequest extends RawReplyTarget {
  readonly #session: Session;
  readonly #database: number;
  readonly #args: Args;
  readonly #finish: (write: (reply: Reply) => void) => void;

  static begin(session: Session, args: Args): WatchRequest {
    return new WatchRequest(session, args);
  }

  constructor(session: Session, args: Args) {
    super(2, session.sessionId);
    this.#session = session;
    this.#database = session.state.database;
    this.#args = args.copy();
    this.#finish = deferReply(session);
    const { backend } = session.server;
    const sequence = session.order.last;
    backend.submit(watchVersionsCommand, false, this.#database, args, this, sequence);
  }

  /** Moves on while this waits: commands before it may be open in another shard. */
  get acknowledged(): number {
    return this.#session.acknowledged;
  }

  failReply(_sequence: number, { error }: Failure): void {
    this.#finish((reply) => reply.error(error));
  }

  rawReply(_sequence: number, bytes: Uint8Array): void {
    const start = bytes.indexOf(0x0a) + 1;
    const args = this.#args;
    const expected = (args.count - 1) * WATCH_VERSION_BYTES;
    if (bytes[0] !== 0x24 || bytes.length < start + expected) {
      const error = Buffer.from(bytes).toString("latin1", 1).trimEnd();
      this.#finish((reply) => reply.error(error));
      return;
    }
    const view = new DataView(bytes.buffer, bytes.byteOffset + start, expected);
    const watched = (this.#session.state.watched ??= new WatchedKeys());
    for (let key = 1; key < args.count; key++) {
      const at = (key - 1) * WATCH_VERSION_BYTES;
      const version = {
        database: this.#database,
        present: view.getUint8(at) === 1,
        index: view.getFloat64(at + 1, true),
        position: view.getUint16(at + 9, true),
      };
      if (watched.add(version, args, key)) continue;
      this.#finish((reply) => reply.error(tooMany()));
      return;
    }
    this.#finish((reply) => reply.ok());
  }
}
