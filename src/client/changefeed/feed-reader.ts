// Fetches changes with `KV.CHANGES` on a dedicated connection, and switches to another node if the
// current one is down or cannot serve the feed. The only position that it keeps is the last ID.
import { DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import { oldestPositionIn } from "../../resp/error-replies.ts";
import {
  type Command,
  isConnectionLost,
  isTransientError,
  type DatabaseLink,
  type LinkSession,
} from "../link.ts";
import { detailOf, type ReplyOrError, valueOrThrow } from "../../resp/values.ts";
import { type Change, changeFrom } from "./change.ts";

/** The delay between failed attempts. The first failure is retried immediately. */
const PAUSE_MS = 100;

export class FeedReader {
  readonly #link: DatabaseLink;
  readonly #args: Command;
  readonly #signal: AbortSignal;
  #from: string | null;
  #session: LinkSession | null = null;
  /** Cancels the wait of the current `read`. */
  #cancelRead: () => void = () => {};

  /**
   * @param args The arguments of `KV.CHANGES` that select the changes.
   * @param signal Stops the reader. `read` then throws the signal's reason.
   */
  constructor(link: DatabaseLink, args: Command, from: string | null, signal: AbortSignal) {
    this.#link = link;
    this.#args = args;
    this.#from = from;
    this.#signal = signal;
    const end = (): void => {
      this.#cancelRead();
      this.#session?.destroy();
    };
    signal.addEventListener("abort", end, { once: true });
  }

  /**
   * Returns the next events, including `position` events.
   *
   * @param blocks Whether to block until there is an event.
   */
  async read(blocks: boolean): Promise<Change[]> {
    for (let failures = 0; ; failures++) {
      this.#signal.throwIfAborted();
      const events = await new Promise<Change[] | null>((resolve, reject) => {
        this.#cancelRead = () => resolve(null);
        this.#attempt(blocks, failures > 1).then(resolve, reject);
      });
      if (events === null) continue;
      this.#from = events.at(-1)?.id ?? this.#from;
      return events;
    }
  }

  /** Returns null if another node should be tried. */
  async #attempt(blocks: boolean, pauses: boolean): Promise<Change[] | null> {
    if (pauses) await this.#link.pause(PAUSE_MS);
    const from = this.#from === null ? [] : ["FROM", this.#from];
    const block = blocks ? ["BLOCK", limits.feedUnresponsiveMsMax] : [];
    try {
      const session = this.#session ?? (await this.#connect());
      const command = ["KV.CHANGES", ...from, ...this.#args, ...block];
      const [reply] = await session.callAll([command], true);
      const events = valueOrThrow(reply!) as readonly ReplyOrError[];
      // An up-to-date node sends at least a position, so an empty reply to a blocking read means
      // that the node is cut off from its cluster.
      if (events.length > 0 || !blocks) return events.map(changeFrom);
    } catch (error) {
      // Without a session, the link has already retried all addresses for long enough.
      const isTransient =
        isTransientError(error) || (isConnectionLost(error) && this.#session !== null);
      if (!isTransient) throw toLibraryError(error);
    }
    if (!this.#signal.aborted) this.#session?.leaveNode();
    this.#session = null;
    return null;
  }

  async #connect(): Promise<LinkSession> {
    this.#signal.throwIfAborted();
    const session = await this.#link.session();
    if (this.#signal.aborted) session.release();
    this.#signal.throwIfAborted();
    return (this.#session = session);
  }
}

/** Maps the server's change feed errors to the library's error codes. */
function toLibraryError(error: unknown): unknown {
  if (!(error instanceof DbError)) return error;
  const { code } = error;
  const message = detailOf(error);
  if (code === "TOOOLD")
    return new DbError("TOO_OLD", message, { oldest: oldestPositionIn(message) });
  if (code !== "NOFEED") return error;
  const advice = 'With open(), pass { changefeedRetention: "1gb 24h" }';
  return new DbError("NO_FEED", `${message}. ${advice}`);
}
