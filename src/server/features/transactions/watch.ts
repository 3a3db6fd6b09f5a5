// WATCH and UNWATCH. The session keeps the versions of the watched keys, which EXEC compares.
import { limits } from "../../../base/limits/limits.ts";
import {
  WATCH_VERSION_BYTES,
  watchVersionsCommand,
} from "../../../commands/internal/watch-versions.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import type { Session } from "../../core/session.ts";
import { noteFailedWatch } from "../../core/setup-commands.ts";
import { WatchedKeys } from "../../core/transaction-state.ts";
import { SessionRequest } from "./session-request.ts";

/** Handles WATCH. */
export function watch(session: Session, args: Args, reply: ReplyWriter): void {
  if (session.state.transaction !== null) reply.error("ERR WATCH inside MULTI is not allowed");
  else void new WatchRequest(session, args);
}

/** Handles UNWATCH. */
export function unwatch(session: Session, _args: Args, reply: ReplyWriter): void {
  session.state.watched = null;
  reply.ok();
}

function tooMany(): string {
  const most = `a connection can watch at most ${limits.watchedBytesMax} bytes of keys`;
  return `ERR ${most}. EXEC will be rejected unless you send UNWATCH first`;
}

/**
 * Fetches the versions of the keys to watch from the leader, in order with the session's other
 * operations.
 */
class WatchRequest extends SessionRequest {
  readonly #database: number;
  readonly #args: Args;

  constructor(session: Session, args: Args) {
    super(session, 2);
    this.#database = session.state.database;
    this.#args = args.copy();
    const backend = session.worker ?? session.server.backend;
    const sequence = session.order.last;
    backend.submit(watchVersionsCommand, false, this.#database, args, this, sequence);
  }

  protected onFailure(): void {
    noteFailedWatch(this.session, this.#args);
  }

  rawReply(_sequence: number, bytes: Uint8Array): void {
    const start = bytes.indexOf(0x0a) + 1;
    const args = this.#args;
    const expected = (args.count - 1) * WATCH_VERSION_BYTES;
    if (bytes[0] !== 0x24 || bytes.length < start + expected) {
      const error = Buffer.from(bytes).toString("latin1", 1).trimEnd();
      this.onFailure();
      this.finish((reply) => reply.error(error));
      return;
    }
    const view = new DataView(bytes.buffer, bytes.byteOffset + start, expected);
    const watched = (this.session.state.watched ??= new WatchedKeys());
    for (let key = 1; key < args.count; key++) {
      const at = (key - 1) * WATCH_VERSION_BYTES;
      const version = {
        database: this.#database,
        present: view.getUint8(at) === 1,
        index: view.getFloat64(at + 1, true),
        position: view.getUint16(at + 9, true),
      };
      if (watched.add(version, args, key)) continue;
      this.finish((reply) => reply.error(tooMany()));
      return;
    }
    this.finish((reply) => reply.ok());
  }
}
