// Evaluates commands of a cross-shard transaction on one replica: it runs them on tentative writes,
// which are always rolled back. See docs/internals/cross-shard-transactions.md.
import { strict } from "../../base/invariant.ts";
import { viewOf } from "../../base/bytes.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { isBlind } from "../../commands/blind-writes.ts";
import type { CommandObserver, DataCommand, PinnedValues } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import {
  decodeOperation,
  operationCommandId,
  operationDatabase,
} from "../../commands/internal/operation.ts";
import { visitSlots } from "../../commands/internal/operation-keys.ts";
import { readNumberedChanges } from "../../commands/internal/standby-changes.ts";
import type { TxnId } from "../../commands/internal/txn-format.ts";
import type { HeldLock } from "../../commands/internal/txn-lock.ts";
import { runSeeded, type SeededOperation } from "../../commands/internal/txn-part.ts";
import { preparedTxn } from "../../commands/internal/txn-records.ts";
import { Args } from "../../resp/args.ts";
import { RespWriter } from "../../resp/writer.ts";
import { isValueCorruption } from "../../storage/disk/value-log.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { ShardState } from "../apply/applier.ts";
import { ApplyContext } from "../apply/apply-context.ts";
import { diskAbortOf } from "../scripts/script-run.ts";
import { OverBudget, WriteMeter } from "../write-memory/write-meter.ts";
import { MissedKeys } from "./missed-keys.ts";

/** The version of evaluated writes. No applied write has it, so `WATCH` sees them as changes. */
export const TENTATIVE_VERSION: number = 2 ** 48 - 1;
const NOTHING = new Uint8Array(0);
const capture = new RespWriter(4096);

/** Whether a command has run to its end, or why not. The numbers are sent between nodes. */
export const EvaluationStatus = {
  done: 0,
  wrongShard: 1,
  corrupt: 2,
  overBudget: 3,
  cold: 4,
} as const;

/** The result of evaluating one command. */
export interface Evaluation {
  readonly status: number;
  readonly reply: Uint8Array;
  /** The number of keys that a read has found, and the missing keys that the command has read. */
  readonly hits: number;
  /** The names are packed, because `SORT` can miss millions of keys. */
  readonly missed: Uint8Array;
  /** For a write, what it adds to the memory that its part needs. See `WriteBudget`. */
  readonly costBytes: number;
  /** The number of elements that count toward `command-work-max`. */
  readonly work: number;
}

/** A local replica whose state is intact. It is valid until the event loop continues. */
export interface EvaluatingReplica {
  readonly state: ShardState;
  readonly isLeader: boolean;
  /** The memory that one entry of the shard may need. */
  readonly budgetBytes: number;
}

/** Returns an observer that only passes on a copy of each missing key that is read. */
export function missObserver(onKey: (key: Uint8Array) => unknown): CommandObserver {
  return {
    run: (command, context, args, reply) => command.apply(context, args, reply),
    onMiss(_context, view, offset, length) {
      onKey(Buffer.from(new Uint8Array(view.buffer, view.byteOffset + offset, length)));
    },
    onReplaced() {},
  };
}

/** Whether a replica has a transaction's slots in the state in which they were locked. */
export function holdsLock(
  { appliedIndex, keyspace }: ShardState,
  txn: TxnId,
  { index, lockNumber }: Pick<HeldLock, "index" | "lockNumber">,
): boolean {
  if (injectedBugs.evaluatedOnLaggingReplica) return true;
  return appliedIndex >= index && preparedTxn(keyspace, txn)?.lockNumber === lockNumber;
}

/**
 * Construction opens the tentative writes. They must be closed before the event loop continues, and
 * after any command whose status is not `done`.
 */
export class Evaluator {
  /** The disk reads that commands with the status `cold` have started. */
  readonly arrivals: Promise<unknown>[] = [];
  /** If false, cold data is read synchronously. */
  yieldsForDisk = true;
  readonly context: ApplyContext;
  readonly #pinned: PinnedValues;
  readonly #meter: WriteMeter | null;
  readonly #args = new Args(8);
  readonly #restore: () => void;
  readonly #missed = new MissedKeys();

  constructor(keyspace: ShardKeyspace, pinned: PinnedValues, budgetBytes: number) {
    const { store, signals, access } = keyspace;
    const { writeIndex, writePosition } = store;
    const [watchCount, wasMuted] = [signals.watchCount, access?.muted === true];
    this.context = new ApplyContext(keyspace);
    this.#pinned = pinned;
    this.#meter = budgetBytes === Infinity ? null : new WriteMeter(budgetBytes);
    keyspace.begin();
    keyspace.prefetch.reset();
    store.ignoresLocks = true;
    store.writeIndex = TENTATIVE_VERSION;
    store.writePosition = 0;
    // Blocked clients wake up when the part runs.
    signals.watchCount = 0;
    this.#restore = () => {
      store.writeIndex = writeIndex;
      store.writePosition = writePosition;
      // All shards share the signals, and their evaluators close in any order.
      signals.watchCount += watchCount;
      if (access !== null) access.muted = wasMuted;
    };
  }

  /** Opens tentative writes on a replica. */
  static on({ state, budgetBytes }: EvaluatingReplica, pinned: PinnedValues): Evaluator {
    const evaluator = new Evaluator(state.keyspace, pinned, budgetBytes);
    evaluator.context.onLongWork = state.context.onLongWork;
    return evaluator;
  }

  /** Rolls back all writes. */
  close(): void {
    const { keyspace } = this.context;
    if (injectedBugs.evaluatedWritesKept && keyspace.ownership.hasLocks) keyspace.commit();
    else keyspace.rollback();
    this.#restore();
  }

  /** Starts to load the values of a command, and returns the status that it would have now. */
  load({ operation }: Pick<SeededOperation, "operation">, args: Args = this.#args): number {
    const { keyspace } = this.context;
    const view = viewOf(operation);
    decodeOperation(operation, view, 0, args);
    const command = appliedCommands.byId(operationCommandId(view, 0))!;
    if (!visitSlots(command, args, (slot) => keyspace.ownership.has(slot)))
      return EvaluationStatus.wrongShard;
    if (!keyspace.hasColdValues || isBlind(command, args)) return EvaluationStatus.done;
    if (command.id === CommandId.follow) {
      const own = new Args(8);
      const statuses = readNumberedChanges(args).map((change) => this.load(change, own));
      return statuses.find((status) => status !== EvaluationStatus.done) ?? EvaluationStatus.done;
    }
    const database = operationDatabase(operation, 0);
    const abort = diskAbortOf(keyspace, database, command, args, this.yieldsForDisk);
    if (abort === null) return EvaluationStatus.done;
    if (abort.arrival === null) return EvaluationStatus.corrupt;
    this.arrivals.push(abort.arrival);
    return EvaluationStatus.cold;
  }

  run(call: SeededOperation): Evaluation {
    const { context } = this;
    const args = this.#args;
    let status = this.load(call);
    const command = appliedCommands.byId(operationCommandId(args.view, 0))!;
    const isWrite = command.flags.includes("write");
    const costBefore = this.#meter?.cost.divisibleBytes ?? 0;
    // The accesses of a write count when its part runs.
    if (context.keyspace.access !== null) context.keyspace.access.muted = isWrite;
    context.observer = this.#missed.observer;
    context.hits = 0;
    this.#missed.clear();
    if (status === EvaluationStatus.done) {
      context.runPinned(this.#pinned, () => {
        runSeeded(context, args, 0, call.seed, capture, () => {
          // A standby cannot reject what its primary has written.
          const isMetered = isWrite && command.id !== CommandId.follow;
          status = this.#apply(command, isMetered ? this.#meter : null);
        });
      });
    }
    return {
      status,
      reply: status === EvaluationStatus.done ? capture.take() : NOTHING,
      hits: isWrite ? 0 : context.hits,
      missed: this.#missed.packed,
      work: context.work,
      costBytes: (this.#meter?.cost.divisibleBytes ?? 0) - costBefore,
    };
  }

  /** Runs writes that have been evaluated before. Returns false if one could not run to its end. */
  repeat(writes: readonly SeededOperation[]): boolean {
    const { context } = this;
    const args = this.#args;
    let isDone = true as boolean;
    const apply = (): void => {
      const command = appliedCommands.byId(operationCommandId(args.view, 0))!;
      isDone = this.#apply(command, this.#meter) === EvaluationStatus.done;
    };
    if (context.keyspace.access !== null) context.keyspace.access.muted = true;
    context.runPinned(this.#pinned, () => {
      for (const write of writes) {
        isDone &&= this.load(write) === EvaluationStatus.done;
        if (isDone) runSeeded(context, args, 0, write.seed, capture, apply);
      }
    });
    return isDone;
  }

  #apply(command: DataCommand, meter: WriteMeter | null): number {
    const { context } = this;
    strict.invariant?.(context.keyspace.store.isTentative, "evaluated writes are tentative");
    const { pages } = context.keyspace;
    const run = (): void => {
      if (meter === null) command.apply(context, this.#args, capture);
      else meter.run(command, context, this.#args, capture);
    };
    try {
      if (pages?.hasPages !== true) {
        run();
        return EvaluationStatus.done;
      }
      const arrival = pages.attempt({ waits: this.yieldsForDisk, leavesMax: Infinity }, run);
      if (arrival === null) return EvaluationStatus.done;
      this.arrivals.push(arrival);
      return EvaluationStatus.cold;
    } catch (error) {
      if (error instanceof OverBudget) return EvaluationStatus.overBudget;
      if (isValueCorruption(error)) return EvaluationStatus.corrupt;
      throw error;
    }
  }
}
