// XINFO STREAM ... PRODUCERS and RELEASED: paged listings of the state that no Redis command
// returns. Tools need them to copy and compare a stream that is too large for DUMP.
import { viewOf } from "../../base/bytes.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import { commandSupports } from "../../base/features.ts";
import { expectWork } from "../work.ts";
import { ConsumerGroup } from "./consumer-group.ts";
import { idArgument, replyId } from "./id-text.ts";
import { ClaimQueue } from "./stream-map-key.ts";
import { PendingEntries } from "./pending-entries.ts";
import { Producers } from "./producers.ts";
import { noGroupOfKey } from "./stream-errors.ts";
import { IdList, StreamId } from "./stream-id.ts";
import type { StreamCursor } from "./stream-cursor.ts";

const BAD_COUNT = "ERR count must be a positive integer";
const [KEY, LISTING, FIRST] = [2, 3, 4];

/** Replies with the listing that the arguments request. Returns false if they request none. */
export function replyListing(
  context: CommandContext,
  args: Args,
  stream: StreamCursor,
  reply: ReplyWriter,
): boolean {
  // Raft log entries from before `redis8` must still fail with a syntax error.
  if (!commandSupports(context, "redis8")) return false;
  const rest = args.count - FIRST;
  if (args.is(LISTING, "PRODUCERS") && (rest === 1 || rest === 2)) {
    replyProducers(context, args, stream, reply);
  } else if (args.is(LISTING, "RELEASED") && (rest === 2 || rest === 3)) {
    replyReleased(context, args, stream, reply);
  } else return false;
  return true;
}

/**
 * `PRODUCERS count [after]`: lists each producer with its idempotent IDs and their entry IDs, in
 * the order sent. The page ends with the producer that brings it to `count` idempotent IDs.
 */
function replyProducers(
  context: CommandContext,
  args: Args,
  stream: StreamCursor,
  reply: ReplyWriter,
): void {
  const iidsMax = integerArgument(args, FIRST);
  if (!(iidsMax > 0)) return reply.error(BAD_COUNT);
  const { value } = stream;
  const producers = new Producers(stream);
  const page: Uint8Array[] = [];
  let iidCount = 0;
  for (const producer of producers.all(
    0,
    args.count > FIRST + 1 ? args.bytesAt(FIRST + 1) : null,
  )) {
    page.push(producer);
    iidCount += producers.countOf(producer);
    expectWork(context, iidCount);
    if (iidCount >= iidsMax) break;
  }
  const id = new StreamId();
  reply.array(page.length);
  for (const producer of page) {
    const count = producers.countOf(producer);
    reply.array(2);
    replyBytes(producer, reply);
    reply.array(count);
    for (let left = count; left > 0; left--) {
      reply.array(2);
      replyBytes(producers.readIid(id), reply);
      replyId(id, reply);
      value.next();
    }
  }
}

/**
 * `RELEASED group count [cursor]`: lists the entries that XNACK released to a group, in claim
 * order. Each row has the ID, the end of the retry delay, the delivery count and a cursor.
 */
function replyReleased(
  context: CommandContext,
  args: Args,
  stream: StreamCursor,
  reply: ReplyWriter,
): void {
  const countMax = integerArgument(args, FIRST + 1);
  if (!(countMax > 0)) return reply.error(BAD_COUNT);
  const group = new ConsumerGroup(stream);
  if (!group.find(args, FIRST)) return reply.error(noGroupOfKey(args, KEY, FIRST));
  const pending = new PendingEntries(group);
  const [id, position] = [new StreamId(), new StreamId()];
  const hasCursor = args.count > FIRST + 2;
  if (hasCursor && !idArgument(args, FIRST + 2, position, reply)) return;
  const [ids, positions] = [new IdList(), new IdList()];
  let more = !hasCursor || position.increment();
  while (more && ids.count < countMax && pending.seekInQueue(ClaimQueue.released, position, id)) {
    ids.push(id);
    positions.push(position);
    expectWork(context, ids.count);
    more = position.increment();
  }
  reply.array(ids.count);
  for (let at = 0; at < ids.count; at++) {
    ids.get(at, id);
    positions.get(at, position);
    pending.find(id);
    reply.array(4);
    replyId(id, reply);
    reply.integer(pending.timeMs);
    pending.deliveries.reply(reply);
    replyId(position, reply);
  }
}

function replyBytes(bytes: Uint8Array, reply: ReplyWriter): void {
  reply.bulk(bytes, viewOf(bytes), 0, bytes.length);
}
