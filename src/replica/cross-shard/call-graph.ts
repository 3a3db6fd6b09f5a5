// The calls that one run of a transaction makes in one shard, and the earlier writes on which each
// depends. To evaluate a call, a replica has to repeat only those writes.
import { SLOT_COUNT, slotOfKey } from "../../base/slot.ts";
import { CommandId } from "../../commands/ids.ts";
import type { SeededOperation } from "../../commands/internal/txn-part.ts";
import type { Evaluation } from "./evaluator.ts";
import type { RememberedCall } from "./remembered-replies.ts";
import type { ClientCall } from "./sharded-data.ts";

/** A scan depends on all writes if more than this many written slots are ahead of its cursor. */
const SLOTS_AHEAD_MAX = 32;

/** A command whose keys are in one shard. */
export interface ShardCall extends SeededOperation {
  readonly isWrite: boolean;
  /** Null if the command uses all keys of the shard. See also {@link withTokenSlot}. */
  readonly slots: readonly number[] | null;
  /** The calls on which it depends directly, and the length of the longest chain of them. */
  readonly after: readonly ShardCall[];
  readonly depth: number;
  /** Its position among all calls of the run. */
  readonly position: number;
  /** For a write that has been rolled back, the position of the first call after that. */
  undoneAt: number;
  /** Null if the local replica's result is authoritative. */
  readonly remembered: RememberedCall | null;
  /** The result that the run has used, which may be a guess. */
  result: Evaluation | null;
}

/**
 * If a call uses an idempotency token, adds a number above all slots that stands for that token.
 * Queries of different tokens are then independent, so one request can check all their guesses.
 */
export function withTokenSlot(
  slots: ShardCall["slots"],
  { command, args }: ClientCall,
): ShardCall["slots"] {
  if (command.id !== CommandId.findToken && command.id !== CommandId.storeToken) return slots;
  return [...(slots ?? []), SLOT_COUNT + slotOfKey(args.bytesAt(1))];
}

export class CallGraph {
  /** The writes that have not been rolled back, in order. */
  readonly writes: ShardCall[] = [];
  /** The last write to each slot since the last flush or swap, and that flush or swap. */
  #lastBySlot = new Map<number, ShardCall>();
  #lastFlush: ShardCall | undefined;
  /** Calls that together depend on all writes. */
  #frontier: ShardCall[] = [];
  /** For each write, the function that removes it from the graph. */
  readonly #undo: ((() => void) | null)[] = [];
  /** From the first scan on, it has a 1 for each slot that may have been written. */
  #isWritten: Buffer | null = null;

  /**
   * Returns the slots whose writes a scan can see, or null if there are many. A loop that changes
   * the keys of each page then does not have to repeat those changes for the next page.
   */
  slotsAheadOf(cursorSlot: number): number[] | null {
    if (this.#isWritten === null) {
      this.#isWritten = Buffer.alloc(SLOT_COUNT);
      for (const write of this.writes) this.#markWritten(write);
    }
    const slots = [cursorSlot];
    for (let slot = cursorSlot; slots.length <= SLOTS_AHEAD_MAX;) {
      slot = this.#isWritten.indexOf(1, slot + 1);
      if (slot === -1) return slots;
      if (this.#lastBySlot.has(slot)) slots.push(slot);
    }
    return null;
  }

  #markWritten({ slots }: ShardCall): void {
    if (this.#isWritten !== null) for (const slot of slots ?? []) this.#isWritten[slot] = 1;
  }

  /** Returns the calls on which a new call would depend directly. */
  predecessorsOf(slots: readonly number[] | null): ShardCall[] {
    if (slots === null) return [...this.#frontier];
    if (this.writes.length === 0) return [];
    return slots
      .map((slot) => this.#lastBySlot.get(slot) ?? this.#lastFlush)
      .filter((call) => call !== undefined);
  }

  add(call: ShardCall): void {
    const { isWrite, slots } = call;
    if (isWrite) this.#addWrite(call);
    if (slots === null && this.#frontier.length > 1) this.#frontier = [call];
  }

  /** Adds a read that its shard's part repeats. No later call depends on it. */
  addLoggedRead(call: ShardCall): void {
    this.writes.push(call);
    this.#undo.push(null);
  }

  #addWrite(call: ShardCall): void {
    const { slots } = call;
    const [lastBySlot, lastFlush, frontier] = [this.#lastBySlot, this.#lastFlush, this.#frontier];
    const replaced = (slots ?? []).map((slot) => [slot, lastBySlot.get(slot)] as const);
    this.writes.push(call);
    this.#markWritten(call);
    frontier.push(call);
    if (slots === null) [this.#lastBySlot, this.#lastFlush] = [new Map<number, ShardCall>(), call];
    else for (const slot of slots) lastBySlot.set(slot, call);
    this.#undo.push(() => {
      [this.#lastBySlot, this.#lastFlush, this.#frontier] = [lastBySlot, lastFlush, frontier];
      frontier.pop();
      for (const [slot, earlier] of replaced) {
        if (earlier === undefined) lastBySlot.delete(slot);
        else lastBySlot.set(slot, earlier);
      }
    });
  }

  /** Removes the last write, and returns it. */
  undoWrite(): ShardCall {
    this.#undo.pop()?.();
    return this.writes.pop()!;
  }
}

/**
 * Returns calls together with the writes on which they depend, in their original order.
 *
 * @param covered The calls whose effects the replica already has. The new ones are added to it.
 * @param coveredUpTo It also has those of all calls up to this position.
 */
export function withDependencies(
  calls: readonly ShardCall[],
  covered: Set<ShardCall>,
  coveredUpTo = -1,
): readonly ShardCall[] {
  for (const call of calls) if (call.isWrite) covered.add(call);
  const isCovered = (call: ShardCall): boolean => call.position <= coveredUpTo || covered.has(call);
  if (calls.length === 1 && calls[0]!.after.every(isCovered)) return calls;
  const [needed, unvisited] = [[...calls], [...calls]];
  for (let call = unvisited.pop(); call !== undefined; call = unvisited.pop()) {
    for (const earlier of call.after) {
      if (isCovered(earlier)) continue;
      covered.add(earlier);
      unvisited.push(earlier);
      if (earlier.isWrite) needed.push(earlier);
    }
  }
  return needed.sort(byPosition);
}

/** Orders calls as they were made. */
export function byPosition(left: ShardCall, right: ShardCall): number {
  return left.position - right.position;
}
