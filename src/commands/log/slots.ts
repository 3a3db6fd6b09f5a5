// The steps by which slots move from one shard's log to another's: see
// docs/internals/slot-moves.md. Each may come twice, or when it is of no use any more.
import { argsOfParts } from "../../resp/argument-words.ts";
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { invariant } from "../../base/invariant.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { WHOLE_LOAN } from "../../keyspace/ownership.ts";
import type { SlotArrival } from "../../keyspace/slot-moves.ts";
import { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { NO_KEYS } from "../arguments.ts";
import type { CommandContext, DataCommand, SlotCompanions } from "../command.ts";
import { CommandId } from "../ids.ts";
import { hasEnded } from "./end-shard.ts";
import { slotsLentBy } from "./loans.ts";
import { takeTokens } from "./slot-tokens.ts";

/** Reply of a step that has happened, perhaps long ago. */
export const MOVE_DONE = 1;
/** Reply of a step that did not happen, and never will. */
export const MOVE_REFUSED = 0;
/** Reply of a taker that has ended, or lends all it has at present: it is to be declined. */
export const MOVE_LATER = 2;

/** What a taker gets. */
export interface SlotDelivery {
  /** Its highest version, and its time in Unix ms: nothing that a client saw there was later. */
  readonly version: number;
  readonly timeMs: number;
  readonly arrivals: readonly SlotArrival[];
  /** Keys, tokens, and replies of retried writes. */
  readonly keys: Uint8Array;
  readonly tokens: Uint8Array;
  readonly replies: Uint8Array;
}

const ARRIVAL_BYTES = 6;

const common = {
  flags: ["write"],
  keys: NO_KEYS,
  group: "server",
  since: "0.1.0",
  complexity: "O(N) in the keys of the slots",
  costsByValue: true,
} as const;

/** What a step does, where it happens for good. */
type Step = (
  context: CommandContext,
  args: Args,
  companions: SlotCompanions,
) => boolean | typeof MOVE_LATER;

/** In a working set, which is taken back, slots stay as they are: nothing there looks at them. */
function applying(step: Step): DataCommand["apply"] {
  return (context: CommandContext, args: Args, reply: Reply): void => {
    const { companions = null } = context;
    const result = companions !== null && step(context, args, companions);
    reply.integer(Number(result));
  };
}

/** Giver, first: slots stand still. Refused when one is not here, or the move is an old one. */
export const lockSlotsCommand: DataCommand = {
  ...common,
  id: CommandId.lockSlots,
  name: "kvorum.lock-slots",
  arity: 3,
  summary: "Internal: holds slots that are to move to another shard.",
  apply: applying(({ keyspace: { ownership, slotMoves } }, args) => {
    const head = fieldsOf(args, 1, 12);
    const [move, to] = [head.getFloat64(0, true), head.getUint32(8, true)];
    const slots = slotList(args);
    if (ownership.lockOf(move) !== undefined) return true;
    const isOpen = (slot: number, place: number): boolean =>
      ownership.has(slot) && !ownership.isLocked(slot) && slot > (slots[place - 1] ?? -1);
    const isNew = move > ownership.lastMove && to !== ownership.shard && slots.length > 0;
    if (!isNew || !slots.every(isOpen)) return false;
    slotMoves.lock({ move, to, slots });
    return true;
  }),
};

/** Taker: the slots are its own. Refused when it has declined them. */
export const takeSlotsCommand: DataCommand = {
  ...common,
  id: CommandId.takeSlots,
  name: "kvorum.take-slots",
  arity: 6,
  summary: "Internal: takes slots over from another shard.",
  apply: applying(({ keyspace }, args, companions) => {
    const { ownership, slotMoves } = keyspace;
    const head = fieldsOf(args, 1, 16);
    const arrivals = readArrivals(args);
    const known = arrivals.filter(({ slot, moves }) => ownership.movesOf(slot) >= moves);
    if (known.length > 0) {
      invariant(known.length === arrivals.length, "slots that move together come together");
      return !known.some((arrival) => isDeclined(keyspace, arrival));
    }
    if (hasEnded(keyspace)) return MOVE_LATER;
    // What empties databases here has not happened to these slots, or has already.
    if (ownership.lockOf(WHOLE_LOAN) !== undefined) return MOVE_LATER;
    // They are back before it was noted here that they had left.
    for (const lock of [...ownership.locks]) {
      if (arrivals.some(({ slot }) => lock.slots.includes(slot))) slotMoves.leave(lock);
    }
    companions.reachTime(head.getFloat64(8, true));
    slotMoves.take(arrivals, head.getFloat64(0, true), args.look(3));
    takeTokens(keyspace, args.look(4));
    companions.sessions.merge(args.look(5));
    return true;
  }),
};

/** Giver, last: the taker has the slots. Refused when no such move is under way. */
export const leaveSlotsCommand: DataCommand = {
  ...common,
  id: CommandId.leaveSlots,
  name: "kvorum.leave-slots",
  arity: 2,
  summary: "Internal: lets go of slots that another shard has taken.",
  apply: applying(({ keyspace: { ownership, slotMoves } }, args) => {
    const move = fieldsOf(args, 1, 8).getFloat64(0, true);
    const lock = ownership.lockOf(move);
    if (lock !== undefined) slotMoves.leave(lock);
    return lock !== undefined;
  }),
};

/** Taker: it will never take these slots by this move. Refused when it already has. */
export const declineSlotsCommand: DataCommand = {
  ...common,
  id: CommandId.declineSlots,
  name: "kvorum.decline-slots",
  arity: 3,
  summary: "Internal: makes sure that slots stay with the shard that has them.",
  apply: applying(({ keyspace }, args) => {
    const { ownership, slotMoves } = keyspace;
    const arrivals = readArrivals(args);
    if (arrivals.every(({ slot, moves }) => ownership.movesOf(slot) < moves)) {
      slotMoves.decline(arrivals, fieldsOf(args, 1, 4).getUint32(0, true));
    }
    return arrivals.every((arrival) => isDeclined(keyspace, arrival));
  }),
};

/** Giver, when the taker has declined: the slots go on here. Refused when no such move runs. */
export const unlockSlotsCommand: DataCommand = {
  ...common,
  id: CommandId.unlockSlots,
  name: "kvorum.unlock-slots",
  arity: 2,
  summary: "Internal: lets slots go on that another shard has declined.",
  apply: applying(({ keyspace: { ownership, slotMoves } }, args) => {
    const move = fieldsOf(args, 1, 8).getFloat64(0, true);
    const lock = ownership.lockOf(move);
    if (lock !== undefined) slotMoves.unlock(lock);
    return lock !== undefined;
  }),
};

/** All of them. */
export const slotCommands: readonly DataCommand[] = [
  lockSlotsCommand,
  takeSlotsCommand,
  leaveSlotsCommand,
  declineSlotsCommand,
  unlockSlotsCommand,
];

/**
 * Whether an operation is a step by which slots change hands or keys are lent. None of them waits
 * for a lock to end but those that lock.
 */
export function isSlotStep(commandId: number): boolean {
  return commandId >= CommandId.lockSlots && commandId <= CommandId.forgetLoans;
}

/** The slots that such a step locks. */
export function slotsLockedBy(commandId: number, args: Args): readonly number[] {
  if (commandId === CommandId.lendKeys) return slotsLentBy(args);
  return commandId === CommandId.lockSlots ? slotList(args) : [];
}

/**
 * Arguments of {@link lockSlotsCommand}.
 *
 * @param move Higher than `ownership.lastMove` and every number that is under way.
 * @param slots Ascending.
 */
export function lockArguments(move: number, to: number, slots: readonly number[]): Args {
  const head = new DataView(new ArrayBuffer(12));
  head.setFloat64(0, move, true);
  head.setUint32(8, to, true);
  const list = new DataView(new ArrayBuffer(slots.length * 2));
  for (const [place, slot] of slots.entries()) list.setUint16(place * 2, slot, true);
  return argsOfParts([head, list]);
}

/** Arguments of {@link takeSlotsCommand}. */
export function takeArguments(delivery: SlotDelivery): Args {
  const { version, timeMs, arrivals, keys, tokens, replies } = delivery;
  const head = new DataView(new ArrayBuffer(16));
  head.setFloat64(0, version, true);
  head.setFloat64(8, timeMs, true);
  return argsOfParts([head, arrivalBytes(arrivals), keys, tokens, replies]);
}

/** Arguments of {@link declineSlotsCommand}: of a move that comes from a shard. */
export function declineArguments(from: number, arrivals: readonly SlotArrival[]): Args {
  const head = new DataView(new ArrayBuffer(4));
  head.setUint32(0, from, true);
  return argsOfParts([head, arrivalBytes(arrivals)]);
}

/** Arguments of {@link leaveSlotsCommand} and {@link unlockSlotsCommand}. */
export function moveArguments(move: number): Args {
  const head = new DataView(new ArrayBuffer(8));
  head.setFloat64(0, move, true);
  return argsOfParts([head]);
}

function slotList(args: Args): number[] {
  const view = viewOf(args.look(2));
  const { byteLength } = view;
  return Array.from({ length: byteLength / 2 }, (_, at) => view.getUint16(at * 2, true));
}

/** Whether the shard knows that a slot did not come by this move. */
function isDeclined(
  { ownership }: CommandContext["keyspace"],
  { slot, moves }: SlotArrival,
): boolean {
  return ownership.movesOf(slot) === moves && !ownership.has(slot);
}

function arrivalBytes(arrivals: readonly SlotArrival[]): DataView {
  const view = new DataView(new ArrayBuffer(arrivals.length * ARRIVAL_BYTES));
  for (const [place, { slot, moves }] of arrivals.entries()) {
    view.setUint16(place * ARRIVAL_BYTES, slot, true);
    view.setUint32(place * ARRIVAL_BYTES + 2, moves, true);
  }
  return view;
}

function readArrivals(args: Args): SlotArrival[] {
  const view = viewOf(args.look(2));
  const arrivals: SlotArrival[] = [];
  for (let at = 0; at + ARRIVAL_BYTES <= view.byteLength; at += ARRIVAL_BYTES) {
    arrivals.push({ slot: view.getUint16(at, true), moves: view.getUint32(at + 2, true) });
  }
  const isSound = arrivals.length > 0 && arrivals.every(({ slot }) => slot < SLOT_COUNT);
  if (!isSound) throw new DbError("BAD_ENTRY", "slots in a log entry are damaged");
  return arrivals;
}

function fieldsOf(args: Args, index: number, length: number): DataView {
  if (args.length(index) === length) return viewOf(args.look(index));
  throw new DbError("BAD_ENTRY", "a move of slots in a log entry is damaged");
}
