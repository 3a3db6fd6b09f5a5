// The `TRIES n DEADLETTER key` option of XNACK and XREADGROUP, which moves an entry that has been
// delivered too often to another stream.
import { RecordType } from "../../storage/keyspace.ts";
import { Args } from "../../resp/args.ts";
import { argsOf, argumentsOf } from "../../resp/args-builder.ts";
import { NullReplyWriter, type ReplyWriter } from "../../resp/reply-writer.ts";
import { applyObserved, findKey, rejectWrongType } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import { eventRanks } from "../internal/event-ranks.ts";
import { errorFor } from "../../old-data/commands/error-texts.ts";
import { DEAD_LETTER_IS_SOURCE, NO_ID_FREE } from "../reworded-errors.ts";
import { entrySupports } from "../../base/features.ts";
import { RELEASED } from "./consumer-group.ts";
import { SEQUENCE_STEP } from "./delayed-entries.ts";
import { deleteCommands } from "./delete-commands.ts";
import { entryCommands } from "./entry-commands.ts";
import { idText } from "./id-text.ts";
import type { PendingEntries } from "./pending-entries.ts";
import { IDS_EXHAUSTED } from "./stream-errors.ts";
import { StreamId } from "./stream-id.ts";
import { StreamCursor } from "./stream-cursor.ts";

const XADD = entryCommands.find(({ name }) => name === "xadd")!;
const XACKDEL = deleteCommands.find(({ name }) => name === "xackdel")!;
const WORD_MAX = 0xffff_ffff;
/**
 * The first sequence number for dead letters in a millisecond, from `redis8` on. Ordinary
 * entries count up from 0, and delayed ones from a multiple of `SEQUENCE_STEP`, so an ID identifies
 * either an entry or a dead letter.
 */
const FIRST_SEQUENCE = SEQUENCE_STEP / 2;
/** Replicas store this text, so changing it requires a new semantics version. */
const ABANDONED = "its worker died or stopped responding during the attempt";

// Scratch objects, valid only within one call.
const target = new StreamCursor(1);
const freeId = new StreamId();
const fieldValues = new Args();
const noReply = new NullReplyWriter();

/** The indexes of the arguments with the group, the dead-letter key and the reason. */
export interface DeadLetterArgs {
  readonly groupIndex: number;
  readonly deadIndex: number;
  /** 0 if no reason was given. */
  readonly reasonIndex: number;
  /** Set only for XREADGROUP, whose CLAIM option takes entries from unresponsive consumers. */
  readonly claimMs?: number;
}

/** The fields and values of a dead letter. */
type DeadLetter = (string | Uint8Array)[];

/** Set only during {@link collectDeadLetters}. */
let collected: { readonly letters: Args[]; readonly countMax: number } | null = null;

/**
 * Runs a command whose dead-letter stream is in another shard, and returns the fields and values of
 * its dead letters instead of adding them. Entries after the first `countMax` stay pending.
 */
export function collectDeadLetters(countMax: number, run: () => void): Args[] {
  const letters: Args[] = [];
  collected = { letters, countMax };
  try {
    run();
  } finally {
    collected = null;
  }
  return letters;
}

/** Validates the dead-letter key before any change. If invalid, replies and returns true. */
export function rejectBadDeadLetterKey(
  context: CommandContext,
  args: Args,
  deadIndex: number,
  sources: { readonly first: number; readonly last: number },
  reply: ReplyWriter,
): boolean {
  if (collected !== null) return false;
  for (let index = sources.first; index <= sources.last; index++) {
    if (Buffer.compare(args.bytesAt(index), args.bytesAt(deadIndex)) !== 0) continue;
    reply.error(errorFor(context, DEAD_LETTER_IS_SOURCE));
    return true;
  }
  const ref = findKey(context, args, deadIndex);
  if (rejectWrongType(context, ref, reply, RecordType.stream)) return true;
  target.open(context, args, deadIndex, ref);
  // Require 2^32 free IDs, so that no command runs out of them halfway.
  const { msHigh, msLow, seqHigh } = target.lastId;
  const isFull = msHigh === WORD_MAX && msLow === WORD_MAX && seqHigh === WORD_MAX;
  if (!isFull && target.nextId(context.nowMs, freeId)) return false;
  reply.error(isFull ? IDS_EXHAUSTED : errorFor(context, NO_ID_FREE));
  return true;
}

/**
 * Moves the loaded pending entry of the stream in argument `keyIndex` to the dead-letter stream. It
 * runs XADD and XACKDEL, so that keyspace notifications and the change feed report those commands.
 * The source stream is reopened afterward.
 */
export function moveToDeadLetters(
  context: CommandContext,
  args: Args,
  keyIndex: number,
  { groupIndex, deadIndex, reasonIndex, claimMs }: DeadLetterArgs,
  { group: { stream }, deliveries, consumer }: PendingEntries,
  id: StreamId,
): void {
  const hasFreeId =
    collected === null
      ? hasFreeDeadLetterId(context, args, deadIndex)
      : collected.letters.length < collected.countMax;
  // The entry then stays pending, so that it is not lost.
  if (!hasFreeId) return;
  const isCurrent = entrySupports(context.semantics, "redis8");
  const [text, group] = [idText(id), args.bytesAt(groupIndex)];
  if (stream.seek(id)) {
    stream.readFieldValues(fieldValues);
    const letter: DeadLetter = argumentsOf(fieldValues, 0);
    letter.push("kv.id", text, "kv.group", group, "kv.tries", `${deliveries.signed}`);
    if (reasonIndex !== 0) letter.push("kv.reason", args.bytesAt(reasonIndex));
    else if (isCurrent && claimMs !== undefined && consumer !== RELEASED) {
      letter.push("kv.reason", ABANDONED);
    }
    if (collected === null) addDeadLetter(context, args.bytesAt(deadIndex), letter);
    else collected.letters.push(argsOf(letter));
    eventRanks.advance();
  }
  const commandArgs = ["XACKDEL", args.bytesAt(keyIndex), group, "ACKED", "IDS", "1", text];
  applyObserved(XACKDEL, context, argsOf(commandArgs), noReply);
  stream.open(context, args, keyIndex, findKey(context, args, keyIndex));
}

/** Whether the stream in an argument has an ID left below those of its delayed entries. */
export function hasFreeDeadLetterId(context: CommandContext, args: Args, index: number): boolean {
  target.open(context, args, index, findKey(context, args, index));
  return target.nextId(context.nowMs, freeId);
}

/** Adds a dead letter with the ID that {@link hasFreeDeadLetterId} has just found. */
export function addDeadLetter(context: CommandContext, key: Uint8Array, letter: DeadLetter): void {
  const isRaised = entrySupports(context.semantics, "redis8") && freeId.sequence < FIRST_SEQUENCE;
  if (isRaised) freeId.seqLow = FIRST_SEQUENCE;
  const args = argsOf(["XADD", key, isRaised ? idText(freeId) : "*", ...letter]);
  applyObserved(XADD, context, args, noReply);
}
