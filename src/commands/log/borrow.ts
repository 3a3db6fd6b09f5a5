// The step of a transaction over shards that happens in its home: the client's own operation, with
// the keys that other shards have lent for it. See docs/internals/loans.md.
import { limits } from "../../base/limits/limits.ts";
import { argsOfParts } from "../../resp/argument-words.ts";
import { viewOf } from "../../base/bytes.ts";
import { plantedBugs } from "../../base/planted-bugs.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import type { LentNames } from "../../keyspace/loans.ts";
import type { Workbench } from "../../keyspace/memory/slots/workbench.ts";
import { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { RespWriter } from "../../resp/writer.ts";
import { integerArgument } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import { BenchContext } from "./bench-context.ts";
import { hasEnded, keepOutcomes, keptOutcomes, packOutcomes, unpackOutcomes } from "./loan-book.ts";
import {
  BEHIND_LOAN,
  behindLoan,
  behindLock,
  BORROWED_COUNT_AT,
  BORROWED_KEYS,
  damaged,
  flagBits,
  flagsFrom,
  isStatus,
  type LentKeys,
  type Loan,
  LOAN_ID_BYTES,
  type LoanFlags,
  loanHead,
  type LoanId,
  loanIdAt,
  type LoanOutcome,
  type LoanPart,
  LoanStatus,
  LOCK_NUMBER_BYTES,
  NameRanges,
  type NamesToLend,
  packNames,
  packStrays,
  putLoanId,
  readLoan,
  type StepPlaces,
  withAllNames,
} from "./loan-format.ts";
import { answer, packLent, readLentKeys, slotsOfKeys, statusOf } from "./loans.ts";
import { stampedOnceCommand } from "./once.ts";
import { decodeOperation, operationCommandId, operationDatabase } from "./operation.ts";
import { checkSteps, letGo, runSteps } from "./steps.ts";
import { execCommand } from "./transaction.ts";

const PART_HEAD_BYTES = 8;
const REPLY_HEAD_BYTES = 13;
/** Behind the loan: flags and protocol. */
const HEAD_BYTES = 2;

const NOTHING = new Uint8Array(0);
const FORGOTTEN = Uint8Array.of(LoanStatus.forgotten);
const AGAIN = Uint8Array.of(LoanStatus.locked);
const capture = new RespWriter(4096);
const innerArgs = new Args();

/**
 * Runs an operation on keys of its own and on lent ones. Arguments: the loan, names in the system's
 * database, keys behind their number, two for each lender (its shard and names; what it gave), and
 * the operation.
 */
export const borrowCommand: DataCommand = internalCommand("transactions", {
  name: "kvorum.borrow",
  arity: -5,
  flags: ["write"],
  keys: BORROWED_KEYS,
  summary: "Internal: runs an operation on keys of several shards.",
  complexity: "That of the operation, and O(N) in the bytes of its keys",
  costsByValue: true,
  apply: borrow,
});

/** What the home does, but for the operation. */
export interface Borrowing {
  /** As the node of its client calls it: its reply is remembered by that. */
  readonly loan: Loan;
  /** As its lenders know it; null: by the same name, as below level 8. */
  readonly led: LoanId | null;
  readonly flags: LoanFlags;
  /** Of the reply to the client. */
  readonly protocol: number;
  readonly own: NamesToLend;
  readonly parts: readonly LoanPart[];
}

/** The same, read from the arguments: good as long as they are. */
export interface Borrowed {
  readonly loan: Loan;
  readonly led: LoanId | null;
  readonly flags: LoanFlags;
  readonly protocol: number;
  readonly own: LentNames;
  readonly parts: readonly BorrowedPart[];
}

/** What came from one lender. */
export interface BorrowedPart extends LentKeys {
  readonly shard: number;
  readonly names: LentNames;
  /** Null below level 8. */
  readonly lockNumber: number | null;
}

/** What the coordinator hears from the home. */
export interface BorrowReply {
  /** `LoanStatus.done`, or why it has not happened and never will. */
  readonly status: number;
  readonly timeMs: number;
  readonly outcomes: readonly LoanOutcome[];
  /** For the client, unless it begins with a status. */
  readonly reply: Uint8Array;
}

/** Arguments of {@link borrowCommand}. */
export function borrowArguments(borrowed: Borrowing, operation: Uint8Array): Args {
  const { loan, led, flags, protocol, own, parts } = borrowed;
  const head = loanHead(loan, HEAD_BYTES + (led === null ? 0 : LOAN_ID_BYTES));
  if (led !== null) putLoanId(head, BEHIND_LOAN + HEAD_BYTES, led);
  head.setUint8(BEHIND_LOAN, flagBits(flags));
  head.setUint8(BEHIND_LOAN + 1, protocol);
  const lent = parts.flatMap(({ shard, names, timeMs, slots, content }) => {
    const named = packNames([...names.system, ...names.keys], PART_HEAD_BYTES);
    named.writeUInt32LE(shard);
    named.writeUInt32LE(packNames(names.system).length, 4);
    return [named, packLent({ timeMs, slots, content })];
  });
  const count = Buffer.from(`${own.keys.length}`);
  return argsOfParts([head, packNames(own.system), count, ...own.keys, ...lent, operation]);
}

/** Reads them; the operation is the last argument. */
export function readBorrowed(args: Args): Borrowed {
  const led = ledOf(args);
  const loan = readLoan(args, HEAD_BYTES + (led === null ? 0 : LOAN_ID_BYTES));
  const count = integerArgument(args, BORROWED_COUNT_AT);
  const from = BORROWED_COUNT_AT + 1 + count;
  const last = args.count - 1;
  if (!(count >= 0) || from > last || (last - from) % 2 !== 0) throw damaged("its parts");
  const own = new NameRanges(args);
  for (let index = BORROWED_COUNT_AT + 1; index < from; index++) {
    own.addKey(args.offset(index), args.length(index));
  }
  own.addPacked(args.offset(2), args.offset(2) + args.length(2), false);
  const parts: BorrowedPart[] = [];
  for (let index = from; index < last; index += 2) parts.push(readPart(args, index, led));
  const at = behindLoan(args);
  const flags = flagsFrom(args.bytes[at]!);
  return { loan, led, flags, protocol: args.bytes[at + 1]!, own, parts };
}

function ledOf(args: Args): LoanId | null {
  const hasOne = args.length(1) === BEHIND_LOAN + HEAD_BYTES + LOAN_ID_BYTES;
  return hasOne ? loanIdAt(args.view, behindLoan(args) + HEAD_BYTES) : null;
}

/** See {@link StepPlaces}. */
export function borrowPlaces(args: Args): StepPlaces {
  const loan = ledOf(args);
  const times: number[] = [];
  const from = BORROWED_COUNT_AT + 1 + integerArgument(args, BORROWED_COUNT_AT);
  for (let index = from + 1; index < args.count - 1; index += 2) times.push(args.offset(index) + 1);
  return { times, decision: loan && { loan, flagsAt: behindLoan(args) } };
}

function readPart(args: Args, index: number, led: LoanId | null): BorrowedPart {
  const at = args.offset(index);
  const end = at + args.length(index);
  if (args.length(index) < PART_HEAD_BYTES) throw damaged("a part");
  const names = new NameRanges(args);
  const systemAt = at + PART_HEAD_BYTES;
  const keysAt = systemAt + args.view.getUint32(at + 4, true);
  if (keysAt > end) throw damaged("a part");
  names.addPacked(keysAt, end, true);
  names.addPacked(systemAt, keysAt, false);
  const shard = args.view.getUint32(at, true);
  const { timeMs, slots, content } = readLentKeys(args.look(index + 1));
  if (led === null) return { shard, names, timeMs, slots, content, lockNumber: null };
  if (content.length < LOCK_NUMBER_BYTES) throw damaged("a part");
  const lockNumber = viewOf(content).getFloat64(0, true);
  return { shard, names, timeMs, slots, content: content.subarray(LOCK_NUMBER_BYTES), lockNumber };
}

/** Reads the reply of {@link borrowCommand}. */
export function readBorrowReply(bytes: Uint8Array): BorrowReply {
  const status = bytes[0]!;
  if (status !== LoanStatus.done) return { status, timeMs: 0, outcomes: [], reply: bytes };
  const view = viewOf(bytes);
  const end = REPLY_HEAD_BYTES + view.getUint32(9, true);
  const outcomes = unpackOutcomes(bytes.subarray(REPLY_HEAD_BYTES, end));
  return { status, timeMs: view.getFloat64(1, true), outcomes, reply: bytes.subarray(end) };
}

/** The same at the home; null: the operation needs all keys, and they hold too much. */
export function readBorrowedAt({ keyspace }: CommandContext, args: Args): Borrowed | null {
  const borrowed = readBorrowed(args);
  if (!borrowed.flags.hasAllKeys) return borrowed;
  const own = withAllNames(keyspace, borrowed.own);
  return own === null ? null : { ...borrowed, own };
}

/** Puts all keys of an operation on a workbench; false when the home's own are too large. */
export function layOut(
  bench: Workbench,
  { keyspace }: CommandContext,
  { flags, own, parts }: Borrowed,
): boolean {
  if (flags.hasAllKeys) bench.holdAll();
  const content = keyspace.loans.read(own, limits.loanBytesMax, flags.isBrief);
  if (content === null) return false;
  if (!flags.isBrief && !flags.hasAllKeys) keyspace.loans.noteUse(own);
  bench.keyspace.fieldsAsPut = keyspace.fieldsAsPut;
  bench.add(own, content);
  for (const part of parts) bench.add(part.names, part.content);
  return true;
}

/** The time at which an operation runs: no shard has told of a later one. */
export function timeOf({ nowMs }: CommandContext, { parts }: Borrowed): number {
  return parts.reduce((latest, { timeMs }) => Math.max(latest, timeMs), nowMs);
}

function borrow(context: CommandContext, args: Args, reply: Reply): void {
  const borrowed = readBorrowed(args);
  const { coordinator, number, below } = borrowed.loan;
  const { companions = null } = context;
  const { sessions = null } = companions ?? {};
  const known = sessions?.replyTo(coordinator, number, below, context.nowMs) ?? null;
  const isKnown = known !== null && !plantedBugs.borrowedTwice;
  const { reply: bytes, packed } = isKnown
    ? { reply: known, packed: null }
    : decide(context, args, borrowed);
  // Of what has not happened a word is enough: "it has run" stands for what is too long to be kept.
  const isShort = borrowed.led !== null && isStatus(bytes) && bytes.length > 1;
  if (!isKnown) sessions?.remember(coordinator, number, isShort ? AGAIN : bytes);
  // When this very step has come before, it may have changed something.
  const due = packed ?? packOutcomes(keptOutcomes(context.keyspace, borrowed.led ?? borrowed.loan));
  answer(reply, replyOf(context, borrowed, bytes, due));
}

function decide(
  context: CommandContext,
  args: Args,
  borrowed: Borrowed,
): Result | { readonly reply: Uint8Array; readonly packed: null } {
  const timeMs = timeOf(context, borrowed);
  context.companions?.reachTime(timeMs);
  const refusal = refusalOfBorrowed(context, borrowed);
  const whole =
    refusal === null && borrowed.flags.hasAllKeys ? readBorrowedAt(context, args) : borrowed;
  const result =
    refusal ?? (whole === null ? LoanStatus.tooLarge : run(context, args, whole, timeMs));
  return typeof result === "number" ? { reply: Uint8Array.of(result), packed: null } : result;
}

/** Why the operation must not run here: the coordinator did not know where all slots are. */
export function refusalOfBorrowed({ keyspace }: CommandContext, borrowed: Borrowed): number | null {
  const { flags, own, parts } = borrowed;
  const { ownership } = keyspace;
  if (flags.isRefused === true) return LoanStatus.over;
  if (hasEnded(keyspace)) return LoanStatus.elsewhere;
  if (flags.isWhole) {
    if (ownership.hasLocks) return LoanStatus.locked;
    const count = parts.reduce((sum, { slots }) => sum + slots, ownership.count);
    if (count !== SLOT_COUNT) return LoanStatus.elsewhere;
  }
  const isStrange = parts.some(({ names }) =>
    slotsOfKeys(names).some((slot) => ownership.has(slot)),
  );
  const status = isStrange ? LoanStatus.elsewhere : statusOf(ownership, slotsOfKeys(own));
  return status === LoanStatus.done ? null : status;
}

interface Result {
  readonly reply: Uint8Array;
  /** What lenders get: see `packOutcomes`. */
  readonly packed: Uint8Array;
}

/** Runs the operation on a workbench, and takes over what has changed; or says why not. */
function run(
  context: CommandContext,
  args: Args,
  borrowed: Borrowed,
  timeMs: number,
): Result | number {
  const { keyspace } = context;
  const bench = context.workbench!;
  try {
    if (!layOut(bench, context, borrowed)) return LoanStatus.tooLarge;
    bench.keyspace.nowMs = timeMs;
    capture.protocol = borrowed.protocol;
    runInner(new BenchContext(context, bench.keyspace, timeMs), args, capture);
    const reply = capture.take();
    if (bench.isAstray) return { reply: packStrays(bench.strays), packed: NOTHING };
    if (bench.hasWholeChanges && !borrowed.flags.isWhole) return LoanStatus.needsAll;
    const outcomes: LoanOutcome[] = [];
    for (const { shard, names, lockNumber } of borrowed.parts) {
      const changed = bench.changesOf(names);
      if (changed.length === 0) continue;
      outcomes.push({
        shard,
        changes: lockNumber === null ? changed : behindLock(lockNumber, changed),
      });
    }
    const packed = packOutcomes(outcomes);
    if (packed.length > 2 * limits.loanBytesMax) return LoanStatus.tooLarge;
    keyspace.loans.take(bench.changesOf(borrowed.own));
    const isKept = packed.length > 0 && !plantedBugs.outcomesNotKept;
    if (isKept) keepOutcomes(keyspace, borrowed.led ?? borrowed.loan, timeMs, packed);
    return { reply, packed };
  } finally {
    bench.clear();
  }
}

/** Runs the operation that is the last argument. */
function runInner(context: CommandContext, args: Args, reply: Reply): void {
  const last = args.count - 1;
  const at = args.offset(last);
  const id = operationCommandId(args.view, at);
  const whole = [execCommand, stampedOnceCommand].find((command) => command.id === id);
  if (whole === undefined) {
    checkSteps(args, last);
    runSteps(context, args, reply, last);
    return;
  }
  decodeOperation(args.bytes, args.view, at, innerArgs);
  context.database = operationDatabase(args.bytes, at);
  whole.apply(context, innerArgs, reply);
  letGo(innerArgs);
}

/**
 * @param remembered The reply to the client, or a status in one byte; empty: forgotten.
 * @param packed What lenders get.
 */
function replyOf(
  { nowMs }: CommandContext,
  { led }: Borrowed,
  remembered: Uint8Array,
  packed: Uint8Array,
): Uint8Array {
  if (led === null && remembered.length === 0) return Uint8Array.of(LoanStatus.over);
  if (led === null && isStatus(remembered)) return remembered;
  const known = remembered.length === 0 ? FORGOTTEN : remembered;
  const bytes = Buffer.allocUnsafe(REPLY_HEAD_BYTES + packed.length + known.length);
  bytes[0] = LoanStatus.done;
  bytes.writeDoubleLE(nowMs, 1);
  bytes.writeUInt32LE(packed.length, 9);
  bytes.set(packed, REPLY_HEAD_BYTES);
  bytes.set(known, REPLY_HEAD_BYTES + packed.length);
  return bytes;
}
