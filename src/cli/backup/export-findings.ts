// Detects key state that an RDB export omits or changes, or that the target server may reject.
import { limits } from "../../base/limits/limits.ts";
import { openValue } from "../../commands/arguments.ts";
import type { CommandContext } from "../../commands/command.ts";
import { delayedCount } from "../../commands/rdb/delayed-payload.ts";
import type { DumpTarget } from "../../commands/rdb/rdb-format.ts";
import { JsonBudget } from "../../commands/json/budget.ts";
import { OpenDocument } from "../../commands/json/document.ts";
import { ConsumerGroup, RELEASED } from "../../commands/streams/consumer-group.ts";
import { NameIterator } from "../../commands/streams/name-iterator.ts";
import { PendingEntries } from "../../commands/streams/pending-entries.ts";
import { Producers } from "../../commands/streams/producers.ts";
import { IdList, StreamId } from "../../commands/streams/stream-id.ts";
import { StreamCursor } from "../../commands/streams/stream-cursor.ts";
import { RecordType, type Ref } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { keyText } from "../../import/context.ts";
import { isDeferred } from "../../import/replay/deferred-expiries.ts";

/**
 * The kinds of findings. `export-report.ts` has a message for each. The names are fixed, because
 * `--json` prints them. `heldExpiries` are expiration times that an unfinished import has
 * postponed.
 */
export type FindingKind =
  | "delayedEntries"
  | "retryPauses"
  | "releasedEntries"
  | "producers"
  | "consumerTimes"
  | "fieldExpiries"
  | "memberExpiries"
  | "jsonDocuments"
  | "jsonTooDeep"
  | "jsonNumbersOutOfRange"
  | "jsonIntegersRounded"
  | "rateLimits"
  | "heldExpiries";

/** The number of occurrences of one kind of finding, and the first keys that are affected. */
export interface ExportFinding {
  count: number;
  keyCount: number;
  readonly keys: string[];
}

/** The findings by kind. A kind that did not occur is absent. */
export type Findings = Partial<Record<FindingKind, ExportFinding>>;

type RecordFinding = (kind: FindingKind, count: number) => void;

/** The maximum nesting depth of the RedisJSON parser, where it applies a limit. */
const MODULE_DEPTH_MAX = 127;
const [INT64_MIN, UINT64_MAX] = [-(2n ** 63n), 2n ** 64n - 1n];
/** The state of `CL.THROTTLE` with a fraction of a nanosecond, which redis-cell cannot parse. */
const FRACTIONAL_RATE = /^\d{19}\+\d+\/\d+$/;
const RATE_BYTES = { min: 23, max: 64, plusAt: 19 } as const;
const PLUS = 0x2b;

/** Collects the findings of all keys of one export. */
export class ExportFindings {
  readonly findings: Findings = {};
  readonly #dumpTarget: DumpTarget;

  constructor(dumpTarget: DumpTarget) {
    this.#dumpTarget = dumpTarget;
  }

  /** Records the findings of one key. The caller must have begun a read on `context`. */
  inspect(context: CommandContext, database: number, ref: Ref): void {
    const { keyspace } = context;
    const record: RecordFinding = (kind, count) => {
      if (count === 0) return;
      const finding = (this.findings[kind] ??= { count: 0, keyCount: 0, keys: [] });
      finding.count += count;
      if (finding.keyCount++ < limits.exportListedKeysMax)
        finding.keys.push(keyText(database, keyspace.keyOf(ref)));
    };
    record("heldExpiries", Number(isDeferred(keyspace.expireAtOf(ref))));
    const type = keyspace.typeOf(ref);
    if (type === RecordType.string) {
      record("rateLimits", Number(isFractionalRate(context, ref)));
      return;
    }
    const args = argsOf(["", keyspace.keyOf(ref)]);
    if (type === RecordType.stream) inspectStream(context, args, ref, this.#dumpTarget, record);
    else if (type === RecordType.json) {
      const map = openValue(keyspace.documents, context, args, 1, ref);
      inspectJson(new OpenDocument(map, new JsonBudget(null)).root.text(), record);
    } else if (type === RecordType.hash && this.#dumpTarget === "redis7") {
      record(
        "fieldExpiries",
        Number(openValue(keyspace.hashes, context, args, 1, ref).hasExpiries),
      );
    } else if (type === RecordType.set) {
      record("memberExpiries", Number(openValue(keyspace.sets, context, args, 1, ref).hasExpiries));
    } else if (type === RecordType.zset) {
      const { hasExpiries } = openValue(keyspace.sortedSets, context, args, 1, ref);
      record("memberExpiries", Number(hasExpiries));
    }
  }
}

function isFractionalRate({ keyspace }: CommandContext, ref: Ref): boolean {
  const length = keyspace.valueLengthOf(ref);
  if (length < RATE_BYTES.min || length > RATE_BYTES.max) return false;
  if (keyspace.bytesOf(ref)[keyspace.valueOffsetOf(ref) + RATE_BYTES.plusAt] !== PLUS) return false;
  return FRACTIONAL_RATE.test(Buffer.from(keyspace.valueBytesOf(ref)).toString("latin1"));
}

function inspectStream(
  context: CommandContext,
  args: Args,
  ref: Ref,
  dumpTarget: DumpTarget,
  record: RecordFinding,
): void {
  record("delayedEntries", delayedCount(context, args, ref));
  const [stream, groups, consumers] = [
    new StreamCursor(),
    new NameIterator(new StreamCursor(1)),
    new NameIterator(new StreamCursor(2)),
  ] as const;
  for (const each of [stream, groups.stream, consumers.stream]) each.open(context, args, 1, ref);
  const [walked, group] = [new ConsumerGroup(groups.stream), new ConsumerGroup(stream)];
  const counts = { released: 0, paused: 0, idleConsumers: 0 };
  for (let more = groups.groups(); more; more = groups.next()) {
    walked.readMetadata();
    group.copy(walked);
    const pending = new PendingEntries(group);
    counts.released += pending.countOf(RELEASED);
    counts.paused += pausedCount(pending, context.keyspace.nowMs);
    if (dumpTarget === "redis7") counts.idleConsumers += idleCount(consumers, group.number);
  }
  record("retryPauses", counts.paused);
  record("consumerTimes", counts.idleConsumers);
  if (dumpTarget === "any") return;
  record("releasedEntries", counts.released);
  record("producers", Number(new Producers(stream).exist));
}

function pausedCount(pending: PendingEntries, nowMs: number): number {
  const [ids, id] = [new IdList(), new StreamId()];
  pending.listReleased(ids);
  let count = 0;
  for (let index = 0; index < ids.count; index++) {
    ids.get(index, id);
    if (pending.find(id) && pending.timeMs > nowMs) count++;
  }
  return count;
}

/**
 * Counts the consumers of a group whose last activity (`seenMs`) differs from their last delivery
 * (`activeMs`). The format of Redis 7.0 stores only one of these times.
 */
function idleCount(consumers: NameIterator, group: number): number {
  const walked = new ConsumerGroup(consumers.stream);
  let count = 0;
  for (let more = consumers.consumers(group); more; more = consumers.next()) {
    walked.readConsumer();
    if (walked.consumer.activeMs !== walked.consumer.seenMs) count++;
  }
  return count;
}

/** Records the findings of one JSON document. `text` must be valid JSON. */
function inspectJson(text: string, record: RecordFinding): void {
  const token = /[[\]{}"]|-?\d[\d.eE+-]*/g;
  let [depth, isTooDeep, isOutOfRange, isRounded] = [0, false, false, false];
  for (let found = token.exec(text); found !== null; found = token.exec(text)) {
    const [word] = found;
    if (word === '"') token.lastIndex = endOfString(text, token.lastIndex);
    else if (word === "[" || word === "{") isTooDeep = ++depth > MODULE_DEPTH_MAX || isTooDeep;
    else if (word === "]" || word === "}") depth--;
    else if (!Number.isFinite(Number(word))) isOutOfRange = true;
    else if (/^-?\d{19,}$/.test(word)) {
      isRounded ||= BigInt(word) < INT64_MIN || BigInt(word) > UINT64_MAX;
    }
  }
  record("jsonDocuments", 1);
  record("jsonTooDeep", Number(isTooDeep));
  record("jsonNumbersOutOfRange", Number(isOutOfRange));
  record("jsonIntegersRounded", Number(isRounded));
}

/** Returns the offset after the closing quote of the string whose contents begin at `from`. */
function endOfString(text: string, from: number): number {
  let at = from;
  while (at < text.length && text[at] !== '"') at += text[at] === "\\" ? 2 : 1;
  return at + 1;
}
