// A part: the write commands that a committed cross-shard transaction has for one shard, and the
// step that unlocks the shard's slots and runs them. See
// docs/internals/cross-shard-transactions.md.
import { ByteReader, pack } from "../../base/byte-cursor.ts";
import { LOOP_BYTES_MAX, viewOf } from "../../base/bytes.ts";
import { crc32 } from "../../base/checksum.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RespWriter } from "../../resp/writer.ts";
import type { Keyspace } from "../../storage/keyspace-interface.ts";
import { applyObserved, matchesArity } from "../arguments.ts";
import type { CommandContext, DataCommand, PinnedValues } from "../command.ts";
import { eventRanks } from "./event-ranks.ts";
import { internalCommand } from "../define.ts";
import { CommandTable, dataCommands } from "../table.ts";
import { ELEMENT_BYTES, expectCommands, LongWorkNotice } from "../work.ts";
import { commandHalves } from "./command-halves.ts";
import { storeTokenCommand } from "./once.ts";
import {
  decodeOperation,
  OPERATION_RESP3,
  operationCommandId,
  operationDatabase,
  operationFlags,
} from "./operation.ts";
import { replicateCommand } from "./standby-changes.ts";
import {
  afterTxnHeader,
  corrupt,
  LOCK_NUMBER_BYTES,
  readTxnHeader,
  type TxnHeader,
  unpackNames,
  putNames,
} from "./txn-format.ts";
import { type PreparedTxn, preparedTxn } from "./txn-records.ts";
import { finalizeHeader, release, stateOf } from "./txn-steps.ts";
import { storeValueCommand } from "./value-transfer.ts";

/** The index of the first write among the arguments of {@link runPartCommand}. */
export const FIRST_PART_WRITE = 3;
/** In a transaction record, a part has this in place of the lock number that precedes values. */
const PART_MARK = -1;
const HEAD_BYTES = 45;
const SEED_BYTES = 4;
/** If any write has a writer, the seeds are followed by the writers of all. */
const WRITER_BYTES = 8;
/**
 * This bit of the semantics byte means that the header ends with u32 words: the number of parts,
 * for each write the number of its ranks and those ranks, and the number of all these words.
 */
const HAS_RANKS = 0x80;
const WORD_BYTES = 4;
const NOTHING = new Uint8Array(0);

/** The replies of {@link runPartCommand}. */
export const PartResult = {
  /** The part's lock no longer exists, so the part has already run. */
  obsolete: 0,
  done: 1,
  /** The part has run, but its replies differ from those that its client has received. */
  diverged: 2,
} as const;

/** The commands that a part can contain. */
const partCommands: CommandTable<DataCommand> = new CommandTable([
  ...dataCommands,
  ...commandHalves,
  storeValueCommand,
  storeTokenCommand,
  replicateCommand,
]);
const capture = new RespWriter(4096);

/** An encoded command of a transaction. Its flags have the RESP version of its reply. */
export interface SeededOperation {
  readonly operation: Uint8Array;
  /** Each command has its own seed, so that it has the same result if others are omitted. */
  readonly seed: number;
  /** The session that gets no invalidation for this write. 0 or absent if there is none. */
  readonly writer?: number;
  /** The ranks of its keyspace events, if notifications are enabled. */
  readonly ranks?: readonly number[] | undefined;
}

/** What a part records besides its writes. */
export interface PartHeader extends PinnedValues {
  readonly lockNumber: number;
  /** The Raft log index of the transaction's last lock step in the shard. */
  readonly lockIndex: number;
  /** The CRC-32 of the replies that the writes had when they were evaluated. */
  readonly checksum: number;
  /** The version index that is reserved for the writes. 0 or absent if there is none. */
  readonly reservedVersion?: number;
}

/**
 * The arguments are the header of a finalize step, the header of the part with the seeds, and the
 * writes. Replies with a {@link PartResult}.
 */
export const runPartCommand: DataCommand = internalCommand("server", {
  name: "kvorum.run-part",
  since: "0.5.0",
  arity: -4,
  flags: ["write"],
  summary: "Internal: runs one shard's part of a committed cross-shard transaction.",
  complexity: "The total of its commands",
  costsByValue: true,
  apply: applyPart,
});

/**
 * Encodes a part as the changes of one shard in a transaction record.
 *
 * @param rankedParts The number of parts whose events are merged by rank, or 0.
 */
export function packPart(
  header: PartHeader,
  writes: readonly SeededOperation[],
  rankedParts = 0,
): Uint8Array {
  const { lockNumber, lockIndex, timeMs, workMax, checksum, semantics } = header;
  const attributed = writes.some(({ writer = 0 }) => writer !== 0) ? writes : [];
  const words = rankedParts === 0 ? [] : rankWords(rankedParts, writes);
  const head = pack((out) => {
    out.f64(lockNumber).f64(lockIndex).f64(timeMs).f64(workMax).u32(checksum);
    out.u8(semantics | (rankedParts === 0 ? 0 : HAS_RANKS)).f64(header.reservedVersion ?? 0);
    for (const { seed } of writes) out.u32(seed);
    for (const { writer = 0 } of attributed) out.f64(writer);
    for (const word of words) out.u32(word);
  });
  const names = [head, ...writes.map(({ operation }) => operation)];
  return pack((out) => putNames(out.f64(PART_MARK), names));
}

function rankWords(partCount: number, writes: readonly SeededOperation[]): number[] {
  const words = writes.flatMap(({ ranks }) => [ranks!.length, ...ranks!]);
  return [partCount, ...words, words.length + 2];
}

/** Returns the length of a part's header without its ranks. */
function ranksOffset(args: Args): number {
  const [view, at, length] = [args.view, args.offset(2), args.length(2)];
  if (length < HEAD_BYTES || (view.getUint8(at + 36) & HAS_RANKS) === 0) return length;
  return length - WORD_BYTES * view.getUint32(at + length - WORD_BYTES, true);
}

/** Returns the number of parts whose events are merged with this one's, including itself, or 0. */
export function rankedPartsOf(args: Args): number {
  const at = ranksOffset(args);
  return at === args.length(2) ? 0 : args.view.getUint32(args.offset(2) + at, true);
}

/** Returns the ranks of each write. */
function readRanks(args: Args): number[][] {
  const input = new ByteReader(args.bytes, args.offset(2) + ranksOffset(args) + WORD_BYTES);
  const next = (): number => input.u32();
  return input.list(args.count - FIRST_PART_WRITE, () => input.list(next(), next));
}

/** Whether a shard's changes in a transaction record are a part, as opposed to values. */
export function isPart(changes: Uint8Array): boolean {
  return changes.length > LOCK_NUMBER_BYTES && viewOf(changes).getFloat64(0, true) === PART_MARK;
}

/** Encodes the arguments of {@link runPartCommand}. The shard clock advances to `timeMs`. */
export function partArguments(txn: TxnHeader, timeMs: number, part: Uint8Array): Args {
  const head = finalizeHeader(txn, timeMs);
  return argsOfParts([head, ...unpackNames(part.subarray(LOCK_NUMBER_BYTES))]);
}

/** Decodes the header of the part in the arguments of {@link runPartCommand}. */
export function readPartHeader(args: Args): Required<PartHeader> {
  const writeBytes = (ranksOffset(args) - HEAD_BYTES) / (args.count - FIRST_PART_WRITE);
  if (writeBytes !== SEED_BYTES && writeBytes !== SEED_BYTES + WRITER_BYTES)
    throw corrupt("invalid part");
  const [view, at] = [args.view, args.offset(2)];
  return {
    lockNumber: view.getFloat64(at, true),
    lockIndex: view.getFloat64(at + 8, true),
    timeMs: view.getFloat64(at + 16, true),
    workMax: view.getFloat64(at + 24, true),
    checksum: view.getUint32(at + 32, true),
    semantics: view.getUint8(at + 36) & ~HAS_RANKS,
    reservedVersion: view.getFloat64(at + 37, true),
  };
}

/** Returns the record of the lock under which a part must run, or null if it has already run. */
export function lockOfPart(keyspace: Keyspace, args: Args): PreparedTxn | null {
  const prepared = preparedTxn(keyspace, readTxnHeader(args, 8));
  const isOwn = prepared?.lockNumber === readPartHeader(args).lockNumber;
  return isOwn || injectedBugs.partMatchesLaterLock ? prepared : null;
}

/** Prepares a context and a reply for the command at offset `at`, and calls `run`. */
export function runSeeded(
  context: CommandContext,
  { bytes }: Args,
  at: number,
  seed: number,
  reply: RespWriter,
  run: () => void,
): void {
  context.database = operationDatabase(bytes, at);
  context.work = 0;
  reply.reset((operationFlags(bytes, at) & OPERATION_RESP3) === 0 ? 2 : 3);
  context.withSeeds(seed, Math.imul(seed ^ (seed >>> 15), 0x2c1b3c6d), run);
}

/**
 * Runs the writes of a part, whose slots must be writable. Returns whether the checksum matches.
 */
export function runWrites(context: CommandContext, args: Args): boolean {
  const header = readPartHeader(args);
  const pinned = injectedBugs.partRunsAtEntryTime ? { ...header, timeMs: context.nowMs } : header;
  const { database, stepFilter } = context;
  const own = new Args(8);
  expectCommands(context, args.count - FIRST_PART_WRITE);
  const notice = new LongWorkNotice(() => context.onLongWork?.());
  const ranks = rankedPartsOf(args) === 0 ? null : readRanks(args);
  let checksum = 0;
  stateOf(context).runPinned(pinned, () => {
    for (let index = FIRST_PART_WRITE; index < args.count; index++) {
      const at = args.offset(index);
      const command = decodeWrite(args, at, own);
      const seedAt = args.offset(2) + HEAD_BYTES + (index - FIRST_PART_WRITE) * SEED_BYTES;
      context.partWriter = writerOf(args, index - FIRST_PART_WRITE);
      if (ranks !== null) eventRanks.begin(ranks[index - FIRST_PART_WRITE]!);
      const seed = injectedBugs.partIgnoresSeeds
        ? context.index
        : args.view.getUint32(seedAt, true);
      runSeeded(context, args, at, seed, capture, () => {
        if (stepFilter) stepFilter.run(command, context, own, capture, at);
        else applyObserved(command, context, own, capture);
      });
      // Taking a long reply also releases its buffer.
      const isShort = capture.length <= LOOP_BYTES_MAX && !capture.overflowed;
      const reply = isShort ? capture.bytes : capture.take();
      const { length } = isShort ? capture : reply;
      notice.add(context.work + length / ELEMENT_BYTES);
      checksum = crc32(reply, 0, length, checksum);
    }
  });
  context.database = database;
  return checksum === header.checksum;
}

function writerOf(args: Args, nth: number): number {
  const at = HEAD_BYTES + (args.count - FIRST_PART_WRITE) * SEED_BYTES + nth * WRITER_BYTES;
  return at < ranksOffset(args) ? args.view.getFloat64(args.offset(2) + at, true) : 0;
}

/** Visits the writes of a part in a transaction record. */
export function visitPartWrites(
  part: Uint8Array,
  visit: (command: DataCommand, args: Args, database: number) => void,
): void {
  const own = new Args(8);
  for (const bytes of unpackNames(part.subarray(LOCK_NUMBER_BYTES)).slice(1))
    visit(decodeWrite({ bytes, view: viewOf(bytes) }, 0, own), own, operationDatabase(bytes, 0));
}

function decodeWrite(
  { bytes, view }: Pick<Args, "bytes" | "view">,
  at: number,
  into: Args,
): DataCommand {
  decodeOperation(bytes, view, at, into);
  const command = partCommands.byId(operationCommandId(view, at));
  if (command === undefined || !matchesArity(command.arity, into.count))
    throw corrupt("a part has a command that this release does not support");
  return command;
}

function applyPart(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const prepared = lockOfPart(context.keyspace, args);
  if (prepared === null) {
    reply.integer(PartResult.obsolete);
    return;
  }
  stateOf(context).advanceClock(args.view.getFloat64(afterTxnHeader(args), true));
  release(context, prepared, NOTHING);
  // A step filter reports the writes that it skips.
  const run = (): boolean => runWrites(context, args) || !!context.stepFilter;
  const isExpected = context.keyspace.txnKeys.withVersion(
    readPartHeader(args).reservedVersion,
    () => context.recorder?.runPart(context, prepared, run) ?? run(),
  );
  reply.integer(isExpected ? PartResult.done : PartResult.diverged);
}
