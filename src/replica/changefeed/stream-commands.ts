// Lists the commands that rebuild a pinned stream, with its groups, producers and delayed entries.
// Like the change feed, they omit the times of consumers and the statistics of producers.
import { ConsumerGroup, RELEASED } from "../../commands/streams/consumer-group.ts";
import { DelayedEntries } from "../../commands/streams/delayed-entries.ts";
import { idText } from "../../commands/streams/id-text.ts";
import { NameIterator } from "../../commands/streams/name-iterator.ts";
import { PendingEntries } from "../../commands/streams/pending-entries.ts";
import { Producers } from "../../commands/streams/producers.ts";
import { StreamCursor } from "../../commands/streams/stream-cursor.ts";
import { StreamId } from "../../commands/streams/stream-id.ts";
import { ClaimQueue } from "../../commands/streams/stream-map-key.ts";
import { Args } from "../../resp/args.ts";
import type { StreamValue } from "../../storage/values.ts";

/** A write command in which null stands for the key. */
export type RebuildCommand = readonly (string | Uint8Array | null)[];
type Commands = Generator<RebuildCommand, void>;

/**
 * A pending entry or an idempotent ID outlives its entry, but can be created only while that entry
 * exists. They are therefore created first, with placeholder entries that these commands remove.
 */
const REMOVE_PLACEHOLDERS: readonly RebuildCommand[] = [
  ["XTRIM", null, "MAXLEN", "0"],
  ["XSETID", null, "0-0", "ENTRIESADDED", "0"],
];
const PLACEHOLDERS_MAX = 1024;

/** The value must just have been opened, because only this call reads its record. */
export function streamCommands(value: StreamValue): Commands {
  const stream = new StreamCursor();
  stream.attach(value);
  return allCommands(stream);
}

function* allCommands(stream: StreamCursor): Commands {
  const { value } = stream;
  const [groups, id, strings] = [new NameIterator(stream), new StreamId(), new Args()];
  const hasGroups = groups.groups();
  yield ["XADD", null, "0-1", "", ""];
  yield* REMOVE_PLACEHOLDERS;
  for (let more = hasGroups; more; more = groups.next()) {
    const { index } = value;
    yield* groupCommands(stream, nameOf(groups));
    value.seekIndex(index);
  }
  yield* producerCommands(stream);
  for (let more = stream.first(); more; more = value.next()) {
    stream.readId(id);
    yield ["XADD", null, idText(id), ...fieldValuesOf(stream, strings)];
  }
  const [added, deleted] = [`${stream.entriesAdded.signed}`, idText(stream.maxDeletedId)];
  yield ["XSETID", null, idText(stream.lastId), "ENTRIESADDED", added, "MAXDELETEDID", deleted];
  yield* delayedCommands(stream);
}

/** The cursor must be at the group. */
function* groupCommands(stream: StreamCursor, name: Uint8Array): Commands {
  const group = new ConsumerGroup(stream);
  group.readMetadata();
  const read = `${group.entriesRead.signed}`;
  yield ["XGROUP", "CREATE", null, name, idText(group.lastId), "ENTRIESREAD", read];
  const [consumers, names] = [new NameIterator(stream), new Map<number, Uint8Array>()];
  for (let more = consumers.consumers(group.number); more; more = consumers.next()) {
    const consumer = nameOf(consumers);
    group.readConsumer();
    names.set(group.consumer.number, consumer);
    yield ["XGROUP", "CREATECONSUMER", null, name, consumer];
  }
  const [pending, id, position] = [new PendingEntries(group), new StreamId(), new StreamId()];
  const nack = (atMs: number): RebuildCommand => {
    const delay = atMs > 0 ? ["AT", `${atMs}`] : [];
    return ["XNACK", null, name, "FAIL", "IDS", "1", idText(id), ...delay];
  };
  for (let more = pending.seek(id), count = 1; more; count++) {
    pending.read();
    pending.readId(id);
    const { consumer, timeMs, deliveries } = pending;
    const options = ["RETRYCOUNT", `${deliveries.signed}`, "FORCE"];
    yield ["XADD", null, idText(id), "", ""];
    if (consumer === RELEASED) yield [...nack(timeMs), ...options];
    else {
      options.push("TIME", `${timeMs}`, "JUSTID");
      yield ["XCLAIM", null, name, names.get(consumer)!, "0", idText(id), ...options];
    }
    more = stream.value.next() && pending.isOnPending;
    if (!more || count % PLACEHOLDERS_MAX === 0) yield* REMOVE_PLACEHOLDERS;
  }
  // Releasing the entries again puts them in the order of their next delivery.
  for (; pending.seekInQueue(ClaimQueue.released, position, id); position.increment()) {
    yield nack(position.ms);
  }
}

function* producerCommands(stream: StreamCursor): Commands {
  const [producers, id] = [new Producers(stream), new StreamId()];
  if (!producers.exist) return;
  producers.readMetadata();
  const { duration, maxSize } = producers.metadata;
  yield ["XCFGSET", null, "IDMP-DURATION", `${duration}`, "IDMP-MAXSIZE", `${maxSize}`];
  for (const producer of producers.all(0)) {
    for (let left = producers.countOf(producer); left > 0; left--, stream.value.next()) {
      const iid = Buffer.from(producers.readIid(id));
      yield ["XADD", null, idText(id), "", ""];
      yield ["XIDMPRECORD", null, producer, iid, idText(id)];
      // Delays put the IDs of a producer out of order.
      yield* REMOVE_PLACEHOLDERS;
    }
  }
}

function* delayedCommands(stream: StreamCursor): Commands {
  const { key, value } = stream;
  const { lastSequence } = new DelayedEntries(stream);
  const [id, strings] = [new StreamId(), new Args()];
  id.copy(stream.lastId);
  for (key.delayedStart().seek(value); stream.readDelayedId(id); value.next()) {
    yield ["XADD", null, "AT", `${id.ms}`, idText(id), ...fieldValuesOf(stream, strings)];
  }
  // New delayed entries continue the sequence of the one that was added last.
  const ms = Number.MAX_SAFE_INTEGER;
  if (lastSequence === 0 || id.ms >= ms) return;
  yield ["XADD", null, "AT", `${ms}`, `${ms}-${lastSequence}`, "", ""];
  yield ["XDEL", null, `${ms}-${lastSequence}`];
}

function fieldValuesOf(stream: StreamCursor, strings: Args): Uint8Array[] {
  stream.readFieldValues(strings);
  return Array.from({ length: strings.count }, (_, index) => strings.bytesAt(index));
}

function nameOf({ stream, nameOffset, nameLength }: NameIterator): Uint8Array {
  return Buffer.from(stream.value.bytes.subarray(nameOffset, nameOffset + nameLength));
}
