// Schedules the requests of one coordinator. Those that wait for the same slots run together as one
// transaction, so that a hot key is locked once for many requests.
import { failpoints } from "../../base/failpoints.ts";
import { limits } from "../../base/limits/limits.ts";
import type { TxnRequest } from "../../commands/internal/leader-requests.ts";
import type { Outcome } from "../../replica/outcome.ts";
import { GlobalLockTurns } from "./global-lock-turns.ts";
import { GroupMember } from "./group-member.ts";
import { GroupTxn } from "./group-txn.ts";
import type { TxnCoordinator } from "./txn-coordinator.ts";
import type { TxnHost } from "./txn-host.ts";

/** After a backlog, blind writes join groups for this multiple of `txnGroupWaitMsMax`. */
const BACKLOG_FACTOR = 10;
/** A batch ignores the rest of a longer queue, which may concern only one of its operations. */
const BATCH_QUEUE_LENGTH_MAX = 2;

/** Requests that will run together, with their numbers of operations and slots. */
interface Group {
  readonly members: GroupMember[];
  operations: number;
  slots: number;
}

export class TxnGroups {
  /** The transactions whose outcome is not decided yet. */
  readonly running: Set<GroupTxn> = new Set();
  readonly #host: TxnHost;
  readonly #coordinator: TxnCoordinator;
  readonly #turns: GlobalLockTurns;
  /** The outcomes of the unanswered requests, by their ID. */
  readonly #open = new Map<string, Promise<Outcome>>();
  #waiting: GroupMember[] = [];
  /** For each declared slot, the number of transactions that may have locked it. */
  readonly #busy = new Map<number, number>();
  /** The first declared slots of the scripts that will probably use undeclared ones again. */
  readonly #probed = new Set<number>();
  /** The unanswered blind writes, with the oldest first. */
  readonly #blindWrites = new Set<{ readonly sinceMs: number }>();
  #backlogAtMs: number = -Infinity;
  #isDispatchDue = false;
  #hasTimer = false;

  constructor(host: TxnHost, coordinator: TxnCoordinator) {
    this.#host = host;
    this.#coordinator = coordinator;
    this.#turns = new GlobalLockTurns(host.scripts.clock, host.scheduler, () =>
      host.mayHaveWaiters(),
    );
  }

  /** Runs a gateway's request at most once. The outcome has the client's reply or a `TxnStatus`. */
  async runRequest(request: TxnRequest): Promise<Outcome> {
    const { owner, number } = request.requestId;
    const name = `${owner}/${number}`;
    const known = this.#open.get(name);
    if (known !== undefined) return known;
    if (!this.#coordinator.replica.state.sessions.isNew(owner, number))
      return this.#coordinator.reject(request);
    const answered = new Promise<Outcome>((answer) => {
      const member = new GroupMember(request, this.#host.scripts.clock.monotonicMs(), answer);
      this.#waiting.push(member);
      if (this.#isBlocked(member)) this.#setTimer();
      else this.#dispatchSoon();
    });
    this.#open.set(name, answered);
    const outcome = await answered;
    this.#open.delete(name);
    return outcome;
  }

  /**
   * Runs a write that reads no values. Alone, it needs fewer steps. But if such writes queue for
   * locks, each would take its own turn, so they join groups for a while.
   */
  async runBlindWrite(request: TxnRequest): Promise<Outcome> {
    const write = { sinceMs: this.#host.scripts.clock.monotonicMs() };
    const [oldest = write] = this.#blindWrites;
    if (write.sinceMs - oldest.sinceMs > limits.txnGroupWaitMsMax)
      this.#backlogAtMs = write.sinceMs;
    const hasBacklog =
      write.sinceMs - this.#backlogAtMs < BACKLOG_FACTOR * limits.txnGroupWaitMsMax;
    this.#blindWrites.add(write);
    const outcome = await (hasBacklog ? this : this.#coordinator).runRequest(request);
    this.#blindWrites.delete(write);
    return outcome;
  }

  #isBlocked({ slots }: GroupMember): boolean {
    for (const slot of slots) if (this.#busy.has(slot)) return true;
    return false;
  }

  /** Returns the largest number of transactions that hold or await one of a request's slots. */
  #queueLengthOf({ slots, isBatch }: GroupMember): number {
    let length = 0;
    for (const slot of slots) length = Math.max(length, this.#busy.get(slot) ?? 0);
    return isBatch ? Math.min(length, BATCH_QUEUE_LENGTH_MAX) : length;
  }

  /** Dispatches after the requests that have arrived together. */
  #dispatchSoon(): void {
    if (this.#isDispatchDue) return;
    this.#isDispatchDue = true;
    Promise.resolve()
      .then(() => this.#dispatch())
      .catch(this.#host.onFatal);
  }

  #setTimer(): void {
    if (this.#hasTimer || this.#waiting.length === 0) return;
    this.#hasTimer = true;
    this.#host.scheduler.after(limits.txnGroupWaitMsMax / 2, () => {
      this.#hasTimer = false;
      this.#dispatchSoon();
    });
  }

  /**
   * Starts the requests whose slots are free. Overdue ones start anyway, and wait for the locks.
   * Behind a longer queue, a group starts later and so becomes larger. At a fixed interval, groups
   * could start faster than they commit, and the queue would grow without end.
   */
  #dispatch(): void {
    this.#isDispatchDue = false;
    const nowMs = this.#host.scripts.clock.monotonicMs();
    const groups = new Set<Group>();
    const bySlot = new Map<number, Group>();
    const reserved = new Set<number>();
    this.#waiting = this.#waiting.filter((member) => {
      const intervals = (nowMs - member.sinceMs) / limits.txnGroupWaitMsMax;
      const isOverdue = intervals >= 1;
      if (!isOverdue && (this.#isBlocked(member) || !member.slots.isDisjointFrom(reserved))) {
        // Otherwise, small requests could keep overtaking one with many slots.
        for (const slot of member.slots) reserved.add(slot);
        return true;
      }
      const overlapping = new Set([...member.slots].flatMap((slot) => bySlot.get(slot) ?? []));
      const joined = [...overlapping].find((group) => fits(group, member));
      if (!isOverdue && overlapping.size > (joined === undefined ? 0 : 1)) return true;
      if (isOverdue && joined === undefined && intervals < this.#queueLengthOf(member)) return true;
      const group = joined ?? { members: [], operations: 0, slots: 0 };
      groups.add(group);
      group.members.push(member);
      group.operations += member.operations.length;
      for (const slot of member.slots) {
        if (bySlot.get(slot) !== group) group.slots++;
        bySlot.set(slot, group);
      }
      return false;
    });
    for (const { members } of groups) this.#run(members).catch(this.#host.onFatal);
    this.#setTimer();
  }

  async #run(members: readonly GroupMember[]): Promise<void> {
    if (members.length > 1) failpoints.reached?.("txn.grouped");
    const txn = new GroupTxn(this.#host, this.#coordinator, members);
    const slots = new Set(members.flatMap((member) => [...member.slots]));
    const [firstSlot = 0] = slots;
    const isScript = members.some(({ request }) => request.isScript);
    const mode = isScript && this.#probed.has(firstSlot) ? "probed" : "noWait";
    this.#countBusy(slots, 1);
    this.running.add(txn);
    const remaining = await txn.run(this.#turns, mode);
    if (isScript && txn.hasFreeUndeclaredSlots) this.#probed.add(firstSlot);
    else if (isScript) this.#probed.delete(firstSlot);
    this.running.delete(txn);
    this.#waiting.unshift(...remaining);
    this.#setTimer();
    await txn.released;
    this.#countBusy(slots, -1);
    this.#dispatchSoon();
  }

  #countBusy(slots: ReadonlySet<number>, change: 1 | -1): void {
    for (const slot of slots) {
      const count = (this.#busy.get(slot) ?? 0) + change;
      if (count === 0) this.#busy.delete(slot);
      else this.#busy.set(slot, count);
    }
  }
}

function fits({ members, operations, slots }: Group, member: GroupMember): boolean {
  const first = members[0]!;
  // Only a group of batches gives up at a long lock.
  if (first.runsAlone || member.runsAlone || first.isBatch !== member.isBatch) return false;
  if (first.request.flags.allSlots !== member.request.flags.allSlots) return false;
  if (member.request.operation.length > limits.scriptedEntryBytesMax) return false;
  return (
    operations < limits.txnGroupOperationsMax &&
    slots + member.slots.size <= limits.txnLockedSlotsMax / 2
  );
}
