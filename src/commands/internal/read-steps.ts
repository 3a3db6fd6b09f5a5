// The internal read that runs one shard's part of cross-shard read pipelines. The shard runs the
// reads (steps), and later confirms that their keys are unchanged. See docs/internals/routing.md.
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { slotOf } from "../../base/slot.ts";
import { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RespWriter } from "../../resp/writer.ts";
import type { SlotOwnership } from "../../storage/ownership.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { applyCollecting, loadErrorOf } from "../read-memory.ts";
import { internalCommand } from "../define.ts";
import { isLongRead } from "../long-elements.ts";
import { visitKeys } from "../table.ts";
import { NameRanges } from "./txn-format.ts";
import { replyBytes } from "./txn-steps.ts";
import { operationDatabase } from "./operation.ts";
import { decodeStep, FIRST_STEP, releaseBytes } from "./steps.ts";

/**
 * The size of a read point, which identifies the state that was read: version (f64) and position
 * (u16).
 */
const POINT_BYTES = 10;
const END_BYTES = 4;
/** The offset of the earlier read point in the first argument of a read. */
const SINCE_AT = 3;
const NO_POINT = new Uint8Array(0);

const stepArgs = new Args();
const replies = new RespWriter(4096, limits.txnPrepareBytesMax);

/**
 * The arguments are the RESP version of the replies, or the read point to validate, and then
 * read-only operations. The command serves many connections, so it declares no keys and never waits
 * for a lock.
 */
export const readStepsCommand: DataCommand = internalCommand("transactions", {
  name: "kvorum.read-steps",
  since: "0.3.0",
  arity: -3,
  flags: ["readonly"],
  summary:
    "Internal: runs the reads of cross-shard pipelines, or checks that their keys are unchanged.",
  complexity: "The total of its commands",
  apply(context, args, reply) {
    const { database } = context;
    try {
      if (args.length(1) === POINT_BYTES) check(context, args, reply);
      else read(context, args, reply);
    } finally {
      context.database = database;
      releaseBytes(stepArgs);
    }
  },
});

/**
 * Encodes the arguments that run the steps.
 *
 * @param shares For a transaction, the number of requests among which its work limit is divided. If
 *   the steps exceed their share, none gets a reply.
 * @param since An earlier read point. The reply tells whose keys are unchanged since then.
 */
export function readStepsArguments(
  steps: readonly Uint8Array[],
  protocol: number,
  shares = 0,
  since: Uint8Array = NO_POINT,
): Args {
  const head = Buffer.concat([Uint8Array.of(protocol, shares & 0xff, shares >>> 8), since]);
  return argsOfParts([head, ...steps]);
}

/**
 * Encodes the arguments that validate steps. The reply has one byte per step, which is 1 if its
 * keys are unchanged since the read point.
 */
export function checkStepsArguments(steps: readonly Uint8Array[], point: Uint8Array): Args {
  return argsOfParts([point, ...steps]);
}

/** Gives access to the replies of the steps that a shard has run. */
export class StepReplies {
  /** The read point of the replies. */
  readonly point: Uint8Array;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #from: number;
  readonly #end: number;

  /** @param count The number of steps that were sent. */
  constructor(bytes: Uint8Array, count: number) {
    this.point = Uint8Array.from(bytes.subarray(0, POINT_BYTES));
    this.#bytes = bytes;
    this.#view = viewOf(bytes);
    this.#from = POINT_BYTES + count * END_BYTES;
    this.#end = this.#from + this.#view.getUint32(this.#from - END_BYTES, true);
  }

  /** Whether a step's keys were unchanged since the read point in the request, if it had one. */
  wasUnchanged(nth: number): boolean {
    return this.#bytes[this.#end + nth] === 1;
  }

  /** Returns the reply of a step, or null if the step was not run. */
  at(nth: number): Uint8Array | null {
    const endAt = POINT_BYTES + nth * END_BYTES;
    const start = nth === 0 ? 0 : this.#view.getUint32(endAt - END_BYTES, true);
    const end = this.#view.getUint32(endAt, true);
    return end === start ? null : this.#bytes.subarray(this.#from + start, this.#from + end);
  }
}

function read(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const { keyspace } = context;
  const head = Buffer.alloc(POINT_BYTES + (args.count - FIRST_STEP) * END_BYTES);
  head.writeDoubleLE(keyspace.writeVersion, 0);
  head.writeUInt16LE(keyspace.writing.writePosition, 8);
  replies.reset(args.bytes[args.offset(1)]!);
  const shares = args.length(1) > 1 ? args.view.getUint16(args.offset(1) + 1, true) : 0;
  const isBounded = keyspace.hasColdValues && context.index === 0;
  let isTooCold = false as boolean;
  const isOverLimit = (): boolean =>
    isTooCold || areTooLong() || context.work * shares > context.workMax;
  const since = usablePoint(context, args.length(1) > SINCE_AT ? pointAt(args, SINCE_AT) : null);
  const unchanged = Buffer.alloc(since === null ? 0 : args.count - FIRST_STEP);
  context.work = 0;
  for (let index = FIRST_STEP; index < args.count && !isOverLimit(); index++) {
    const command = enterStep(context, args, index);
    if (shares === 0) context.work = 0;
    const names =
      shares === 0 && mustRunAlone(context, command) ? null : readableKeys(context, command);
    if (names !== null) {
      if (since !== null && areUnchanged(context, names, since)) unchanged[index - FIRST_STEP] = 1;
      isTooCold = isBounded && loadErrorOf(keyspace, context.database, command, stepArgs) !== null;
      if (!isBounded) command.apply(context, stepArgs, replies);
      else if (!isTooCold) applyCollecting(command, context, stepArgs, replies);
    }
    head.writeUInt32LE(replies.length, POINT_BYTES + (index - FIRST_STEP) * END_BYTES);
  }
  const isRejected = isOverLimit();
  const bytes = replies.take();
  replyBytes(
    reply,
    isRejected ? head.fill(0, POINT_BYTES) : Buffer.concat([head, bytes, unchanged]),
  );
}

/** Whether a step of a pipeline would delay other clients, or risk the replies of other steps. */
function mustRunAlone({ keyspace, database }: CommandContext, { long }: DataCommand): boolean {
  if (replies.length > limits.txnPrepareBytesMax / 2) return true;
  return !!long && isLongRead(long, keyspace, database, stepArgs, keyspace.size(database));
}

/** Whether the replies exceed the size limit. If so, no step gets a reply. */
function areTooLong(): boolean {
  return replies.overflowed || replies.length > limits.txnPrepareBytesMax;
}

interface ReadPoint {
  readonly version: number;
  readonly position: number;
}

function pointAt(args: Args, offset: number): ReadPoint {
  const at = args.offset(1) + offset;
  return { version: args.view.getFloat64(at, true), position: args.view.getUint16(at + 8, true) };
}

/** For each replica, a read point since which it has had the same slots. */
const settled = new WeakMap<SlotOwnership, ReadPoint & { readonly changes: number }>();

/**
 * Returns null if slots may have arrived since a read point. Their keys have versions from another
 * shard, which can be lower although they were written later.
 */
function usablePoint({ keyspace }: CommandContext, point: ReadPoint | null): ReadPoint | null {
  const { ownership, writeVersion: version, writing } = keyspace;
  const { changes } = ownership;
  if (settled.get(ownership)?.changes !== changes)
    settled.set(ownership, { changes, version, position: writing.writePosition });
  const since = settled.get(ownership)!;
  if (point === null || point.version < since.version) return null;
  return point.version > since.version || point.position >= since.position ? point : null;
}

/** Whether keys have been neither written nor removed since a read point, and have not expired. */
function areUnchanged(
  { keyspace, nowMs }: CommandContext,
  names: NameRanges,
  { version, position }: ReadPoint,
): boolean {
  const { txnKeys, hasExpiries, writeVersion } = keyspace;
  if (version > writeVersion || !txnKeys.areUnchanged(names, version, position)) return false;
  return !hasExpiries || txnKeys.dueAt(names) > nowMs;
}

function check(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const { keyspace } = context;
  const point = pointAt(args, 0);
  const isValid = Buffer.alloc(args.count - FIRST_STEP, 1);
  // Locking or migrating slots also advances the write version, so this check covers them too.
  const isUnwritten =
    keyspace.writeVersion === point.version && keyspace.writing.writePosition === point.position;
  const end = isUnwritten && !keyspace.hasExpiries ? FIRST_STEP : args.count;
  for (let index = FIRST_STEP; index < end; index++) {
    const names = readableKeys(context, enterStep(context, args, index));
    if (names === null || !areUnchanged(context, names, point)) isValid[index - FIRST_STEP] = 0;
  }
  replyBytes(reply, isValid);
}

function enterStep(context: CommandContext, args: Args, index: number): DataCommand {
  const command = decodeStep(context, args, index, stepArgs);
  context.database = operationDatabase(args.bytes, args.offset(index));
  return command;
}

/** Returns the keys of the current step, or null if one is in another shard, locked or on disk. */
function readableKeys(
  { keyspace, database }: CommandContext,
  command: DataCommand,
): NameRanges | null {
  const { ownership, hasColdValues } = keyspace;
  const { view } = stepArgs;
  const names = new NameRanges(stepArgs);
  const unreadableAt = visitKeys(command.keys, stepArgs, (index) => {
    const [offset, length] = [stepArgs.offset(index), stepArgs.length(index)];
    const slot = slotOf(view, offset, length);
    names.addKey(offset, length);
    const isLocked = ownership.isLocked(slot) && !injectedBugs.readIgnoresSlotLocks;
    if (!ownership.has(slot) || isLocked) return false;
    return !hasColdValues || keyspace.coldBytesOf(database, view, offset, length, true) === 0;
  });
  return unreadableAt === 0 ? names : null;
}
