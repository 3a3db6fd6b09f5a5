// XNACK, which releases pending entries to their consumer group for another attempt, immediately or
// after a retry delay, or moves them to a dead-letter stream.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, FIRST_KEY, integerArgument } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand } from "../define.ts";
import { NOT_AN_INTEGER } from "../errors.ts";
import { errorFor } from "../../old-data/commands/error-texts.ts";
import { BAD_PAUSE, SECOND_PAUSE } from "../reworded-errors.ts";
import { ConsumerGroup, RELEASED } from "./consumer-group.ts";
import { moveToDeadLetters, rejectBadDeadLetterKey } from "./dead-letters.ts";
import { idArgument } from "./id-text.ts";
import { Int64 } from "./int64.ts";
import { PendingEntries } from "./pending-entries.ts";
import { triesError } from "./read-options.ts";
import { argumentForError } from "./stream-errors.ts";
import { IdList, StreamId } from "./stream-id.ts";
import { StreamCursor } from "./stream-cursor.ts";

export const xnackCommand: DataCommand = defineCommand("stream", {
  name: "xnack",
  id: 574,
  flags: ["write", "fast"],
  keys: { ...FIRST_KEY, storeAt: deadLettersAt },
  keyAccess: ["RW update"],
  summary:
    "Releases pending entries to their consumer group for another attempt, and returns their " +
    "count.",
  syntax:
    "key group (mode=SILENT|FAIL|FATAL) IDS numids:integer id [id ...] " +
    "[RETRYCOUNT count:integer] [FORCE] " +
    "[DELAY ms:integer | AT unix-time-milliseconds:unix-time | " +
    "BACKOFF first-ms:integer max-ms:integer] " +
    "[TRIES tries:integer DEADLETTER destination:key] [REASON text]",
  since: "8.8.0",
  complexity: "O(M log N) for M IDs and N entries",
  events: "invalidatesKey",
  feed: "alreadyRecorded",
  replay: "unchanged",
  redisReplica: "sendAsClaim",
  blind: false,
  memory: [],
  crossShard: "releasesEntries",
  apply: xnack,
});

const MODE = 3;
const OPTIONS = 4;
const SOURCE_KEYS = { first: 1, last: 1 };
/** After this many doublings, any nonzero initial delay exceeds all valid times. */
const DOUBLINGS_MAX = 63;

/** The options that were parsed last. */
class NackOptions {
  readonly groupIndex = 2;
  idsIndex = 0;
  idCount = 0;
  readonly retryCount = new Int64();
  hasRetryCount = false;
  isForced = false;
  /**
   * The initial and the maximum retry delay (DELAY, BACKOFF), or its end in Unix ms (AT). 0 if
   * unset.
   */
  firstMs = 0;
  maxMs = 0;
  atMs = 0;
  tries = Infinity;
  deadIndex = 0;
  reasonIndex = 0;
  #hasDelay = false;
  /** The index of the last argument that was consumed. */
  #index = 0;

  /** Returns an error if the options are invalid. */
  parse(args: Args, from: number): string | undefined {
    this.idsIndex = this.deadIndex = this.reasonIndex = 0;
    this.firstMs = this.maxMs = this.atMs = 0;
    this.hasRetryCount = this.isForced = this.#hasDelay = false;
    this.tries = Infinity;
    for (this.#index = from; this.#index < args.count; this.#index++) {
      const error = this.#parseOption(args, this.#index);
      if (error !== undefined) return error;
    }
    return this.idsIndex === 0 ? "ERR syntax error, expected IDS keyword" : undefined;
  }

  #parseOption(args: Args, at: number): string | undefined {
    const rest = args.count - 1 - at;
    if (rest > 0 && args.is(at, "IDS")) return this.#parseIds(args, at, rest - 1);
    if (rest > 0 && args.is(at, "RETRYCOUNT")) return this.#parseRetryCount(args);
    if (rest > 0 && (args.is(at, "DELAY") || args.is(at, "AT")))
      return this.#parseDelay(args, at, 1);
    if (rest > 1 && args.is(at, "BACKOFF")) return this.#parseDelay(args, at, 2);
    if (rest > 0 && args.is(at, "TRIES")) return this.#parseTries(args, at);
    if (rest > 0 && args.is(at, "REASON")) this.reasonIndex = ++this.#index;
    else if (args.is(at, "FORCE")) this.isForced = true;
    else return `ERR Unrecognized XNACK option '${argumentForError(args, at)}'`;
    return undefined;
  }

  #parseIds(args: Args, at: number, countMax: number): string | undefined {
    this.idCount = integerArgument(args, at + 1);
    if (!(this.idCount >= 1)) return "ERR numids must be a positive integer";
    if (this.idCount > countMax) return "ERR number of IDs doesn't match numids";
    this.idsIndex = at + 2;
    this.#index += 1 + this.idCount;
    return undefined;
  }

  #parseRetryCount(args: Args): string | undefined {
    this.hasRetryCount = true;
    if (!this.retryCount.parse(args, ++this.#index)) return NOT_AN_INTEGER;
    return this.retryCount.isNegative ? "ERR Invalid RETRYCOUNT value, must be >= 0" : undefined;
  }

  #parseDelay(args: Args, at: number, values: number): string | undefined {
    if (this.#hasDelay) return SECOND_PAUSE;
    this.#hasDelay = true;
    this.#index += values;
    const [first, last] = [integerArgument(args, at + 1), integerArgument(args, at + values)];
    if (!(first >= 0 && last >= 0)) return BAD_PAUSE;
    if (args.is(at, "AT")) this.atMs = first;
    else [this.firstMs, this.maxMs] = [first, last];
    return undefined;
  }

  #parseTries(args: Args, at: number): string | undefined {
    const error = triesError(args, at, this.deadIndex);
    if (error !== undefined) return error;
    this.tries = integerArgument(args, at + 1);
    this.deadIndex = this.#index += 3;
    return undefined;
  }
}

// Scratch objects, valid only within one command. `keyOptions` is separate because key extraction
// can run at any time.
const options = new NackOptions();
const keyOptions = new NackOptions();
const stream = new StreamCursor();
const group = new ConsumerGroup(stream);
const pending = new PendingEntries(group);
const id = new StreamId();
const ids = new IdList();
const released = new IdList();

function deadLettersAt(args: Args, from: number): number {
  return keyOptions.parse(args, from + OPTIONS - 2) === undefined ? keyOptions.deadIndex : 0;
}

function xnack(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!group.open(context, args, findKey(context, args, 1), reply)) return;
  if (!parseArguments(context, args, reply)) return;
  released.clear();
  let count = 0;
  for (let position = 0; position < ids.count; position++) {
    ids.get(position, id);
    if (releaseEntry(context, args)) count++;
  }
  context.recorder?.onEntriesReleased(args, group, released);
  reply.integer(count);
}

/** Parses `options` and `ids`. If they are invalid, replies with an error and returns false. */
function parseArguments(context: CommandContext, args: Args, reply: ReplyWriter): boolean {
  const isMode = args.is(MODE, "FAIL") || args.is(MODE, "SILENT") || args.is(MODE, "FATAL");
  const error = isMode ? options.parse(args, OPTIONS) : "ERR mode must be SILENT, FAIL, or FATAL";
  if (error !== undefined) {
    reply.error(errorFor(context, error));
    return false;
  }
  const { idsIndex, idCount, deadIndex } = options;
  ids.clear();
  for (; ids.count < idCount; ids.push(id)) {
    if (!idArgument(args, idsIndex + ids.count, id, reply)) return false;
  }
  return deadIndex === 0 || !rejectBadDeadLetterKey(context, args, deadIndex, SOURCE_KEYS, reply);
}

/** Releases or dead-letters the entry `id`. Returns false if it is neither pending nor forced. */
function releaseEntry(context: CommandContext, args: Args): boolean {
  const { deliveries } = pending;
  if (!pending.find(id)) {
    if (!options.isForced || !stream.seek(id)) return false;
    pending.consumer = 0;
    deliveries.setNumber(0);
  }
  if (options.hasRetryCount) deliveries.copy(options.retryCount);
  else if (args.is(MODE, "SILENT") && !deliveries.isZero) deliveries.add(-1);
  const isFatal = args.is(MODE, "FATAL");
  if (options.deadIndex !== 0 && (isFatal || deliveries.signed >= options.tries)) {
    // A forced entry must become pending first, so that it can be acknowledged.
    if (pending.consumer === 0) pending.assignTo(RELEASED, id);
    moveToDeadLetters(context, args, 1, options, pending, id);
    return true;
  }
  if (isFatal && !options.hasRetryCount) deliveries.setMax();
  pending.timeMs = Math.min(endOfRetryDelay(context.nowMs), Number.MAX_SAFE_INTEGER);
  pending.assignTo(RELEASED, id);
  released.push(id);
  return true;
}

/** Returns the end of the loaded entry's retry delay in Unix ms, or 0 if there is no delay. */
function endOfRetryDelay(nowMs: number): number {
  const { firstMs, maxMs, atMs } = options;
  const doublings = Math.min(Math.max(0, Number(pending.deliveries.signed) - 1), DOUBLINGS_MAX);
  const delayMs = Math.min(maxMs, firstMs * 2 ** doublings);
  return delayMs === 0 ? atMs : nowMs + delayMs;
}
