// Change feed rules for streams. The recorded commands have explicit IDs and times, and exact
// trims. The time at which a consumer was last seen is not recorded.
import type { GroupIds, GroupDelivery } from "../../commands/command.ts";
import type { ConsumerGroup } from "../../commands/streams/consumer-group.ts";
import { idText } from "../../commands/streams/id-text.ts";
import { lastWrite } from "../../commands/streams/last-write.ts";
import { PendingEntries } from "../../commands/streams/pending-entries.ts";
import { noReply } from "../../commands/streams/read-options.ts";
import { type IdList, StreamId } from "../../commands/streams/stream-id.ts";
import { StreamCursor } from "../../commands/streams/stream-cursor.ts";
import { TrimOptions } from "../../commands/streams/trim.ts";
import { Args } from "../../resp/args.ts";
import { type ChangeWriter, EVENT } from "./change-format.ts";
import type { ChangeRuleKind } from "./rule-kinds.ts";
import { ELEMENTS_MAX, type WriteChanges } from "./write-changes.ts";

// Scratch objects, which hold no state between calls.
const stream = new StreamCursor();
const options = new TrimOptions();
const id = new StreamId();
const pieces = new Args();
const NO_STREAM = -1;

/**
 * Records `XADD` with the assigned ID, its idempotent producer, and `XTRIM` if it trimmed the
 * stream.
 */
export const addsEntry: ChangeRuleKind = {
  before: (changes, args) => (changes.peek(args) === 0 ? NO_STREAM : changes.countOf(args, 1)),
  record(changes, args, event, before) {
    const { isRepeated, idempotentId } = lastWrite;
    if (isRepeated) return;
    if (!lastWrite.delayedId.isZero) {
      recordDelayed(changes, args, before);
      return;
    }
    stream.open(changes.context, args, 1, changes.peek(args));
    const out = changes.begin(event, "XADD", args);
    out.text(idText(stream.lastId));
    out.arguments(args, options.parse(args, true, noReply) + 1);
    out.end();
    if (idempotentId !== null) {
      changes.begin(EVENT.xidmprecord, "XIDMPRECORD", args).bytesArgument(idempotentId.producer);
      out.bytesArgument(idempotentId.iid);
      out.text(idText(stream.lastId));
      out.end();
    }
    if (stream.length <= Math.max(0, before)) recordTrim(changes, args, stream.length);
  },
};

/**
 * Records a delayed entry, which becomes visible at a later time. If it created the stream, the
 * whole value is recorded, because a reader that skips delayed entries must still get the stream.
 */
function recordDelayed(changes: WriteChanges, args: Args, before: number): void {
  if (before === NO_STREAM) {
    changes.recordWhole(EVENT.xdelay, changes.context.database, args.bytesAt(1));
    return;
  }
  const out = changes.begin(EVENT.xdelay, "XADD", args);
  const { delayedId, idempotentId } = lastWrite;
  for (const word of ["AT", `${delayedId.ms}`]) out.text(word);
  if (idempotentId !== null) {
    out.text("IDMP");
    for (const word of [idempotentId.producer, idempotentId.iid]) out.bytesArgument(word);
  }
  out.text(idText(delayedId));
  out.arguments(args, options.parse(args, true, noReply) + 1);
  out.end();
  const length = changes.countOf(args, 1);
  if (length < before) recordTrim(changes, args, length);
}

/** Records an `XADD` for each delayed entry that has become visible. */
export const releasesEntries: ChangeRuleKind = {
  before: (changes, args) => changes.countOf(args, 1),
  record(changes, args, event, before) {
    stream.open(changes.context, args, 1, changes.peek(args));
    const { length, value } = stream;
    for (let more = value.seekIndex(value.count - length + before); more; more = value.next()) {
      stream.readId(id);
      stream.readFieldValues(pieces);
      const out = changes.begin(event, "XADD", args);
      out.text(idText(id));
      out.arguments(pieces, 0);
      out.end();
    }
  },
};

/** Records an exact `XTRIM` to the remaining length. */
export const trims: ChangeRuleKind = {
  record: (changes, args) => recordTrim(changes, args, changes.countOf(args, 1)),
};

function recordTrim(changes: WriteChanges, args: Args, length: number): void {
  const { out } = changes;
  const { gaps } = lastWrite;
  const begin = (left: number): void => {
    changes.begin(EVENT.xtrim, "XTRIM", args).text("MAXLEN");
    out.text(`${left}`);
  };
  begin(length + gaps.count);
  out.end();
  if (gaps.count === 0) return;
  // The trim also removed entries after some that it kept. `XTRIM ACKED` repeats that without
  // changing the maximum deleted ID. The `XDEL` is for targets that lack that option.
  begin(length);
  out.text("ACKED");
  out.end();
  recordIds(changes, gaps, () => changes.begin(EVENT.xdel, "XDEL", args));
}

/** Records how a read or claim by a consumer has changed its consumer group. */
export function recordGroupDelivery(
  changes: WriteChanges,
  args: Args,
  delivery: GroupDelivery,
): void {
  const { group, groupIndex } = delivery;
  const { out } = changes;
  if (delivery.isNewConsumer) {
    beginGroup(changes, args, delivery, "createconsumer").argument(args, groupIndex + 1);
    out.end();
  }
  recordClaims(changes, args, delivery);
  if (delivery.dropped !== null) recordDropped(changes, args, delivery, delivery.dropped);
  if (!delivery.lastIdChanged) return;
  beginGroup(changes, args, delivery, "setid").text(idText(group.lastId));
  out.text("ENTRIESREAD");
  out.text(`${group.entriesRead.signed}`);
  out.end();
}

function beginGroup(
  changes: WriteChanges,
  args: Args,
  { keyIndex, groupIndex }: GroupDelivery,
  subcommand: "createconsumer" | "setid",
): ChangeWriter {
  const out = changes.open(EVENT[`xgroup-${subcommand}`], 2);
  out.text("XGROUP");
  out.text(subcommand.toUpperCase());
  out.argument(args, keyIndex);
  out.argument(args, groupIndex);
  return out;
}

/** Records one `XCLAIM` for consecutive entries with the same delivery count and time. */
function recordClaims(changes: WriteChanges, args: Args, delivery: GroupDelivery): void {
  const { group, keyIndex, groupIndex, delivered } = delivery;
  const { out } = changes;
  const pending = new PendingEntries(group);
  let [count, timeMs] = [0, 0];
  let deliveries: number | bigint = 0;
  const end = (): void => {
    if (count === 0) return;
    const words = ["TIME", `${timeMs}`, "RETRYCOUNT", `${deliveries}`, "FORCE", "JUSTID"];
    for (const word of words) out.text(word);
    out.end();
    count = 0;
  };
  for (let place = delivery.deliveredFrom; place < delivery.deliveredEnd; place++) {
    delivered.get(place, id);
    if (!group.stream.seek(id) || !pending.find(id)) continue;
    const isAlike = pending.timeMs === timeMs && pending.deliveries.signed === deliveries;
    if (!isAlike || count === ELEMENTS_MAX) end();
    if (count++ === 0) {
      [timeMs, deliveries] = [pending.timeMs, pending.deliveries.signed];
      changes.begin(EVENT.xclaim, "XCLAIM", args, keyIndex);
      out.arguments(args, groupIndex, groupIndex + 2);
      out.text("0");
    }
    out.text(idText(id));
  }
  end();
}

/** Records an `XNACK` for each entry, with its explicit delivery count and the end of its delay. */
export function recordNacks(
  changes: WriteChanges,
  args: Args,
  group: ConsumerGroup,
  ids: IdList,
): void {
  const pending = new PendingEntries(group);
  for (let place = 0; place < ids.count; place++) {
    ids.get(place, id);
    if (!pending.find(id)) continue;
    const out = changes.begin(EVENT.xnack, "XNACK", args);
    out.argument(args, 2);
    const count = `${pending.deliveries.signed}`;
    for (const word of ["FAIL", "IDS", "1", idText(id), "RETRYCOUNT", count, "FORCE"])
      out.text(word);
    if (pending.timeMs !== 0) for (const word of ["AT", `${pending.timeMs}`]) out.text(word);
    out.end();
  }
}

function recordDropped(
  changes: WriteChanges,
  args: Args,
  delivery: GroupDelivery,
  ids: IdList,
): void {
  recordIds(changes, ids, () =>
    changes.begin(EVENT.xack, "XACK", args, delivery.keyIndex).argument(args, delivery.groupIndex),
  );
}

/** Records `XDELEX` and `XACKDEL` as `XACK` and `XDEL`, which every Redis with streams supports. */
export function recordDeleted(
  changes: WriteChanges,
  args: Args,
  deleted: IdList,
  acknowledged: Iterable<GroupIds>,
): void {
  for (const { name, ids } of acknowledged) {
    recordIds(changes, ids, () => changes.begin(EVENT.xack, "XACK", args).bytesArgument(name));
  }
  recordIds(changes, deleted, () => changes.begin(EVENT.xdel, "XDEL", args));
}

/** @param begin Writes the part of each change that precedes the IDs. */
function recordIds({ out }: WriteChanges, ids: IdList, begin: () => unknown): void {
  for (let from = 0; from < ids.count; from += ELEMENTS_MAX) {
    begin();
    for (let place = from; place < Math.min(ids.count, from + ELEMENTS_MAX); place++) {
      ids.get(place, id);
      out.text(idText(id));
    }
    out.end();
  }
}
