// Streams the change feed to one Redis replica, at the rate at which the replica reads it.
import { codeOf } from "../../../base/errors.ts";
import type { ChangeReader } from "../../../cluster/changefeed/change-reader.ts";
import type { FeedEvent } from "../../../cluster/changefeed/feed-types.ts";
import { comparePositions, parseChangeId } from "../../../cluster/changefeed/position.ts";
import type { KvorumNode } from "../../../cluster/node.ts";
import type { HistoryWriter } from "./history.ts";
import type { ReplicationLink } from "./replication-link.ts";

const EVENTS_MAX = 4_096;
/** The maximum delay before a change of functions is sent or an offset query is answered. */
const WAIT_MS = 250;
const PING_MS = 1_000;
const RETRY_MS = 200;
const ALL_CHANGES = { database: null, prefix: new Uint8Array(0) };

/**
 * Streams changes until an error occurs.
 *
 * @throws DbError `CLOSED` if the replica has disconnected. Any other error, such as `TOO_OLD` or
 *   `NO_FEED`, also ends the replication history, so that the replica needs a full resync.
 */
export async function sendChanges(
  link: ReplicationLink,
  { changeFeed }: KvorumNode,
  writer: HistoryWriter,
): Promise<never> {
  const { clock } = link.session.server;
  const reader = changeFeed.open(ALL_CHANGES, { from: writer.id, copy: false });
  const { holds } = changeFeed.sources;
  link.phase = "online";
  let isBehind = true;
  try {
    for (let pingMs = 0; ; await link.pause()) {
      const queryCount = link.offsetQueries.length;
      const { latestMs } = changeFeed;
      if (isBehind) holds.set(link, Number.parseInt(writer.id, 10));
      else holds.release(link);
      const events = await nextOf(reader, queryCount > 0 ? 0 : WAIT_MS);
      // Send no PING while the feed is stalled, so that the replica eventually detects a timeout.
      if (events === null) await link.pause(RETRY_MS);
      if (events === null) continue;
      for (const event of events) writer.add(event);
      isBehind &&= events.length > 0 && Number.parseInt(writer.id, 10) < latestMs;
      sendLibraries(link, writer);
      if (writer.isAtEnd && clock.monotonicMs() >= pingMs) {
        writer.insert(["PING"]);
        pingMs = clock.monotonicMs() + PING_MS;
      }
      if (writer.isAtEnd) answerOffsetQueries(link, writer, events.length === 0 ? queryCount : 0);
      await link.send(writer.take());
    }
  } catch (error) {
    writer.history.hasEnded ||= codeOf(error) !== "CLOSED";
    throw error;
  } finally {
    reader.close();
  }
}

/** Returns the next events, or null if the feed cannot currently make progress. */
async function nextOf(reader: ChangeReader, waitMs: number): Promise<FeedEvent[] | null> {
  try {
    return await reader.next(EVENTS_MAX, waitMs);
  } catch (error) {
    if (codeOf(error) === "REFUSED") return null;
    throw error;
  }
}

/** Sends the function libraries if they have changed. They are not keys, so the feed omits them. */
function sendLibraries({ session }: ReplicationLink, writer: HistoryWriter): void {
  const { libraries } = session.server.services;
  const { history } = writer;
  if (libraries === null || libraries.version === history.librariesVersion) return;
  if (!writer.isAtEnd) return;
  history.librariesVersion = libraries.version;
  writer.insert(["FUNCTION", "RESTORE", libraries.dump(), "FLUSH"]);
}

/**
 * Answers the offset queries whose position has been reached.
 *
 * @param satisfiedCount The number of queries that arrived before the feed reported no more
 * changes.
 */
function answerOffsetQueries(
  { offsetQueries }: ReplicationLink,
  writer: HistoryWriter,
  satisfiedCount: number,
): void {
  if (offsetQueries.length === 0) return;
  const { position } = parseChangeId(writer.id);
  const open = offsetQueries.findIndex(
    (each, at) => at >= satisfiedCount && comparePositions(each.position, position) > 0,
  );
  for (const { resolve } of offsetQueries.splice(0, open === -1 ? Infinity : open))
    resolve(writer.offset);
}
