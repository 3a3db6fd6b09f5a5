// WATCH and UNWATCH. The session keeps the versions of the watched keys, which EXEC compares.
import { viewOf } from "../../../base/bytes.ts";
import { limits } from "../../../base/limits/limits.ts";
import {
  WATCH_VERSION_BYTES,
  watchVersionsCommand,
} from "../../../commands/internal/watch-versions.ts";
import { DEFAULT_READ_CONSISTENCY } from "../../../replica/reads/read-consistency.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { RespWriter } from "../../../resp/writer.ts";
import { readContextOf } from "../../core/reads.ts";
import type { Session } from "../../core/session.ts";
import { noteFailedWatch } from "../../core/setup-commands.ts";
import { WatchedKeys } from "../../core/transaction-state.ts";
import { SessionRequest } from "./session-request.ts";

/** Bounds the size of `versions`, which is never freed. */
const LOCAL_KEYS_MAX = 1024;
const versions = new RespWriter(256);

/** Handles WATCH. */
export function watch(session: Session, args: Args, reply: ReplyWriter): void {
  if (session.state.transaction !== null) reply.error("ERR WATCH inside MULTI is not allowed");
  else if (!watchNow(session, args, reply)) void new WatchRequest(session, args);
}

/** Reads the versions locally. Returns false unless a linearizable read could run now. */
function watchNow(session: Session, args: Args, reply: ReplyWriter): boolean {
  const { order, server } = session;
  if (order.open > 1 || server.batch.hasColdValues || args.count > LOCAL_KEYS_MAX) return false;
  const context = readContextOf(session, watchVersionsCommand, args, DEFAULT_READ_CONSISTENCY);
  if (context === null) return false;
  versions.reset(2);
  watchVersionsCommand.apply(context, args, versions);
  const start = versions.length - "\r\n".length - (args.count - 1) * WATCH_VERSION_BYTES;
  if (addVersions(session, args, versions.view, start)) reply.ok();
  else reply.error(tooMany());
  return true;
}

/** Watches the keys at the versions from offset `start` on. Returns false if they are too many. */
function addVersions({ state }: Session, args: Args, view: DataView, start: number): boolean {
  const watched = (state.watched ??= new WatchedKeys());
  for (let key = 1; key < args.count; key++) {
    const at = start + (key - 1) * WATCH_VERSION_BYTES;
    const version = {
      database: state.database,
      present: view.getUint8(at) === 1,
      index: view.getFloat64(at + 1, true),
      position: view.getUint16(at + 9, true),
    };
    if (!watched.add(version, args, key)) return false;
  }
  return true;
}

/** Handles UNWATCH. */
export function unwatch(session: Session, _args: Args, reply: ReplyWriter): void {
  session.state.watched?.release();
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
  readonly #args: Args;

  constructor(session: Session, args: Args) {
    super(session, 2);
    this.#args = args.copy(true);
    const backend = session.worker ?? session.server.backend;
    const sequence = session.order.last;
    backend.submit(watchVersionsCommand, false, session.state.database, args, this, sequence);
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
    const isAdded = addVersions(this.session, args, viewOf(bytes), start);
    this.finish((reply) => (isAdded ? reply.ok() : reply.error(tooMany())));
  }
}
