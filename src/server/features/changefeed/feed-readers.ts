// Serves the connections that read the change feed. Each connection keeps its `ChangeReader`
// between commands, so that the next read continues without reopening it.
import { DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { ChangeReader } from "../../../cluster/changefeed/change-reader.ts";
import type { ChangeFeed } from "../../../cluster/changefeed/change-feed.ts";
import type { ChangeFilter, FeedEvent, FeedStart } from "../../../cluster/changefeed/feed-types.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { permissionErrorOf } from "../../core/admission.ts";
import type { FeaturePart } from "../../core/feature.ts";
import { deferReply } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import type { CommandLine, SessionUser } from "../../core/users.ts";
import { ReaderHold } from "./reader-hold.ts";

/** One command's request to read from the change feed. */
export interface FeedReadRequest extends FeedStart {
  readonly filter: ChangeFilter;
  /** Identifies the filter. A connection reuses its reader only if this is unchanged. */
  readonly name: string;
  readonly countMax: number;
  readonly waitMs: number;
  /** Whether the initial `position` event of a new reader is omitted from the reply. */
  readonly hidesStart: boolean;
  /** Returns the ID that the client passes as `from` to continue after an event. */
  readonly idOf: (event: FeedEvent) => string;
  readonly write: (events: readonly FeedEvent[], reply: ReplyWriter) => void;
}

interface CachedReader {
  readonly reader: ChangeReader;
  readonly name: string;
  readonly user: SessionUser;
  from: string | null;
}

interface PendingFeedRead {
  /** Ends the read with an error or, if `error` is null, as if it had timed out. */
  readonly end: (error: string | null) => void;
  /** Returns the error if the user may no longer run the command, and otherwise null. */
  readonly permissionError: () => string | null;
}

/**
 * Reads the next events. If the reader is lagging and requests many events, this combines several
 * batches in one reply, because the client may have a high round-trip time.
 */
async function gather(reader: ChangeReader, countMax: number, waitMs: number) {
  let events = await reader.next(countMax, waitMs);
  for (let [last, bytes] = [events, 0]; last.length > 0 && events.length < countMax;) {
    let lastBytes = 0;
    for (const { command } of last) for (const { length } of command ?? []) lastBytes += length;
    bytes += lastBytes;
    const isLagging = reader.isInInitialSnapshot || lastBytes >= limits.feedFetchBytes / 8;
    if (!isLagging || countMax <= limits.feedSnapshotKeysMax || bytes >= limits.feedReplyBytes)
      break;
    last = await reader.next(countMax - events.length, 1);
    events = events.concat(last);
  }
  return events;
}

export class FeedReaders implements FeaturePart {
  #feed: ChangeFeed | null = null;
  readonly #cached = new Map<Session, CachedReader>();
  /** A hold outlives the reader, which any read with other options replaces. */
  readonly #holds = new Map<Session, ReaderHold>();
  readonly #pendingReads = new Map<Session, PendingFeedRead>();

  /** @throws DbError `REFUSED` if the server is not attached to a node. */
  get feed(): ChangeFeed {
    if (this.#feed === null)
      throw new DbError(
        "REFUSED",
        "ERR this command is unavailable because the server is not attached to a node",
      );
    return this.#feed;
  }

  get count(): number {
    return this.#feed?.readers.size ?? 0;
  }

  get blockedCount(): number {
    return this.#pendingReads.size;
  }

  attach(feed: ChangeFeed): void {
    this.#feed = feed;
  }

  bytesOf(session: Session): number {
    return this.#cached.get(session)?.reader.bytes ?? 0;
  }

  /** Renews the hold on the changes that the standby on this connection has yet to read. */
  onStandbyActive(session: Session): void {
    this.#holds.get(session)?.onStandbyActive();
  }

  /**
   * Reads events and replies to the current command, which must already have its sequence number.
   */
  read(session: Session, args: Args, request: FeedReadRequest): void {
    const respond = deferReply(session);
    const [entry, words, { holds }] = [session.lastEntry!, args.copy(), session];
    const finish = (write: (reply: ReplyWriter) => void): void => {
      if (this.#pendingReads.get(session) !== wait) return;
      this.#pendingReads.delete(session);
      holds.blocked = false;
      holds.isAttempting = false;
      respond(write);
    };
    const end = (error: string | null): void => {
      if (this.#pendingReads.get(session) === wait) this.#closeReader(session);
      finish((reply) => (error === null ? request.write([], reply) : reply.error(error)));
    };
    const wait = { end, permissionError: () => permissionErrorOf(session, entry, words) };
    this.#pendingReads.set(session, wait);
    if (request.waitMs > 0) {
      holds.blocked = true;
      session.meter?.stopTiming();
      holds.isAttempting = true;
      holds.pause(true);
    }
    const run = async (): Promise<void> => {
      try {
        const events = await this.#next(session, { entry, args: words }, request);
        finish((reply) => request.write(events, reply));
      } catch (error) {
        // Any other error is a bug, and must crash the process.
        if (!(error instanceof DbError)) throw error;
        end(error.message);
      }
    };
    void run();
  }

  async #next(session: Session, by: CommandLine, request: FeedReadRequest): Promise<FeedEvent[]> {
    const { name, from, filter, countMax, waitMs } = request;
    let cached = this.#cached.get(session);
    if (
      cached?.name !== name ||
      cached.from !== from ||
      from === null ||
      cached.user !== session.state.user
    ) {
      this.#closeReader(session);
      const accepts = (key: Uint8Array): boolean => {
        const { user } = session.state;
        return (user.isUnlimited || user.mayRead(key, by)) && filter.accepts?.(key) !== false;
      };
      cached = {
        reader: this.feed.open({ ...filter, accepts }, request),
        name,
        from,
        user: session.state.user,
      };
      this.#cached.set(session, cached);
    }
    if (from === null && request.hidesStart) await cached.reader.next(1, 0);
    const { latestMs } = this.feed;
    const hold = request.copy ? this.#holdOf(session) : null;
    hold?.beforeRead(from, latestMs);
    const events = await gather(cached.reader, countMax, waitMs);
    if (this.#cached.get(session) === cached) hold?.afterRead(events, latestMs);
    if (events.length > 0) cached.from = request.idOf(events.at(-1)!);
    return events;
  }

  #holdOf(session: Session): ReaderHold {
    const hold = this.#holds.get(session) ?? new ReaderHold(this.feed.sources.holds);
    this.#holds.set(session, hold);
    return hold;
  }

  #closeReader(session: Session): void {
    this.#cached.get(session)?.reader.close();
    this.#cached.delete(session);
  }

  onPermissionsChanged(session: Session): void {
    const wait = this.#pendingReads.get(session);
    const rejection = wait?.permissionError() ?? null;
    // Drop an idle reader, because its buffered events were filtered with the old permissions.
    if (wait === undefined) this.#closeReader(session);
    else if (rejection !== null) wait.end(rejection);
  }

  onInputEnded(session: Session): void {
    if (session.holds.blocked && this.#pendingReads.has(session)) session.destroy();
  }

  onReset(session: Session): void {
    this.#closeReader(session);
    this.#holds.get(session)?.close();
    this.#holds.delete(session);
  }

  onClosed(session: Session): void {
    this.#pendingReads.delete(session);
    this.onReset(session);
  }

  unblockAll(
    error = "TRYAGAIN this node is shutting down. Continue reading from another node",
  ): void {
    for (const { end } of this.#pendingReads.values()) end(error);
  }
}
