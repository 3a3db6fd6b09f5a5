// Sends the node's internal operations, called steps, to the Raft logs of shards, for example for
// transactions and slot migrations. They reach the leader in the same way as client operations,
// through internal sessions that retry them.
import { invariant } from "../../base/invariant.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { isLeaderRequest } from "../../commands/internal/leader-requests.ts";
import { isSlotStep } from "../../commands/internal/proposal-checks.ts";
import type { Clock } from "../../platform/clock.ts";
import type { EnabledNotifications } from "../../replica/cross-shard/txn-run.ts";
import type {
  InternalWriter,
  WriterIdentities,
} from "../../replica/forwarding/writer-identities.ts";
import {
  type DoneOutcome,
  type Failure,
  waitFailure,
  isTooOldToResend,
  type Outcome,
  waitTimeoutMs,
  notExecuted,
  REJECTED_ON_RETRY,
  replyOf,
  uncertainFailure,
} from "../../replica/outcome.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { Args } from "../../resp/args.ts";
import { RespWriter } from "../../resp/writer.ts";
import type { ShardEndpoint } from "../routing/shard-endpoint.ts";
import { SHARD_REMOVED, isError, type LogPort } from "./log-port.ts";

const REMOVED_AFTER_SEND = uncertainFailure("the shard has been removed from the cluster");
const NO_REPLY = uncertainFailure("the shard no longer has the reply");

interface PendingStep {
  readonly command: DataCommand;
  readonly args: Args;
  readonly database: number;
  readonly sinceMs: number;
  readonly onEnd: (outcome: Outcome) => void;
  /** Called if slots have left the shard. If it is absent, the step is resent to the same shard. */
  readonly onMoved?: () => void;
  /** With `onMoved`, the shard's epoch when the caller chose that shard. */
  readonly epoch?: number | undefined;
  /** Returns true if the caller no longer needs the reply. */
  readonly isGone?: (() => boolean) | undefined;
  /** True if an earlier attempt may have run. A rejection by a later leader does not reset it. */
  mayHaveRun: boolean;
}

/** Finds the shards to which steps are sent. */
export interface ShardDirectory {
  /** Returns undefined if this node has no record of the shard. */
  endpointOf(id: number): ShardEndpoint | undefined;
  /** Returns whether a shard has been removed from the cluster and from this node. */
  isRemoved(id: number): boolean;
  /**
   * Loads the keys that a scan will visit, if this node leads the shard. Returns null if none has
   * to be read from disk.
   */
  fetchSpan?(
    id: number,
    command: DataCommand,
    database: number,
    args: Args,
  ): Promise<unknown> | null;
}

/**
 * The internal sessions that a node has with each shard:
 * - `transactions`: steps that must run at most once.
 * - `borrower`: repeatable steps that may wait for a lock, and reads.
 * - `settler`: repeatable steps that release locks.
 * - `allKeys`: reads of all keys, which can run incrementally only in a dedicated session.
 */
type StepSessionKind = Extract<InternalWriter, "transactions" | "borrower" | "settler" | "allKeys">;

function sessionKindOf({ id, flags }: DataCommand): StepSessionKind {
  if (id === CommandId.commitParts) return "transactions";
  const mayWait =
    id === CommandId.prepareTxn || id === CommandId.lockTxn || id === CommandId.lockSlots;
  const changesNothing =
    id === CommandId.entryPosition || id === CommandId.evaluate || !flags.includes("write");
  if (mayWait || id === CommandId.exportSlots || changesNothing) return "borrower";
  const endsShard = id === CommandId.endShard || id === CommandId.abandonShards;
  return isSlotStep(id) || id === CommandId.queryTxnStatus || endsShard
    ? "settler"
    : "transactions";
}

export class ShardLogs implements LogPort {
  readonly notifications: EnabledNotifications;
  readonly #directory: ShardDirectory;
  readonly #identities: WriterIdentities;
  readonly #clock: Clock;
  readonly #rejectionOf: (args: Args) => string | null;
  /** The replica that each pending confirmation of leadership waits for, by its callback. */
  readonly #confirming = new Map<(isConfirmed: boolean) => void, ShardEndpoint>();
  /** The sessions of each kind, by shard. */
  readonly #sessions: Readonly<Record<StepSessionKind, Map<number, StepSession>>> = {
    transactions: new Map(),
    borrower: new Map(),
    settler: new Map(),
    allKeys: new Map(),
  };

  /**
   * @param rejectionOf Returns the error for an operation that is too large for the log, or null.
   */
  constructor(
    directory: ShardDirectory,
    identities: WriterIdentities,
    clock: Clock,
    rejectionOf: (args: Args) => string | null,
    notifications: EnabledNotifications,
  ) {
    this.notifications = notifications;
    this.#rejectionOf = rejectionOf;
    this.#directory = directory;
    this.#identities = identities;
    this.#clock = clock;
  }

  /** The number of steps that are in flight or waiting for a retry. */
  get openCount(): number {
    let count = 0;
    for (const sessions of Object.values(this.#sessions)) {
      for (const { openCount } of sessions.values()) count += openCount;
    }
    return count;
  }

  run(shard: number, command: DataCommand, args: Args, database = 0): Promise<Outcome> {
    const rejection = this.#rejectionOf(args);
    if (rejection !== null) return Promise.resolve(notExecuted(rejection));
    return new Promise((onEnd) => {
      const sinceMs = this.#clock.monotonicMs();
      const step = { command, args, database, sinceMs, onEnd, mayHaveRun: false };
      this.#sessionOf(shard, sessionKindOf(command)).submit(step);
    });
  }

  read(
    shard: number,
    command: DataCommand,
    args: Args,
    database: number,
    isGone?: () => boolean,
  ): Promise<Uint8Array | null> {
    return new Promise((resolve) => {
      const sinceMs = this.#clock.monotonicMs();
      const onMoved = (): void => resolve(null);
      const onEnd = (end: Outcome): void => {
        if (end.outcome === "done") resolve(end.reply);
        else resolve(end === SHARD_REMOVED ? null : replyOf(end));
      };
      const epoch = this.#directory.endpointOf(shard)?.epoch;
      const step = {
        command,
        args,
        database,
        sinceMs,
        onEnd,
        onMoved,
        epoch,
        isGone,
        mayHaveRun: false,
      };
      const isShared = command.id === CommandId.watchVersions || isLeaderRequest(command.id);
      const kind = isShared ? "borrower" : "allKeys";
      const submit = (): void => this.#sessionOf(shard, kind).submit(step);
      const arrival = this.#directory.fetchSpan?.(shard, command, database, args) ?? null;
      if (arrival === null) submit();
      else void arrival.then(submit);
    });
  }

  async confirmOwnLeadership(shard: number): Promise<boolean> {
    const endpoint = this.#directory.endpointOf(shard);
    if (endpoint?.replica?.serving !== true) return false;
    const { replica } = endpoint;
    return new Promise((resolve) => {
      const onEnd = (isConfirmed: boolean): void => {
        this.#confirming.delete(onEnd);
        resolve(isConfirmed);
      };
      this.#confirming.set(onEnd, endpoint);
      replica.confirmLeader(onEnd);
    });
  }

  /** Retries the steps that found no leader or were returned. Called on every node tick. */
  tick(): void {
    // A replica that has been removed never responds.
    for (const [onEnd, endpoint] of this.#confirming) {
      if (this.#directory.endpointOf(endpoint.id) !== endpoint) onEnd(false);
    }
    for (const sessions of Object.values(this.#sessions)) {
      for (const session of sessions.values()) session.tick();
    }
  }

  #sessionOf(shard: number, kind: StepSessionKind): StepSession {
    const sessions = this.#sessions[kind];
    const known = sessions.get(shard);
    if (known !== undefined) return known;
    const identity = this.#identities.allocate(kind, shard);
    const made = new StepSession(shard, kind, this.#directory, identity, this.#clock);
    sessions.set(shard, made);
    return made;
  }
}

/** One internal session with one shard, shared by many concurrent callers. */
class StepSession implements ReplyTarget {
  readonly protocol = 2;
  readonly sessionId: number;
  readonly isIdempotent: boolean;
  readonly isFullyUnordered = true;
  readonly #shard: number;
  readonly #directory: ShardDirectory;
  readonly #clock: Clock;
  readonly #reply = new RespWriter(4096);
  /** The steps in flight, in ascending order of sequence number. */
  readonly #open = new Map<number, PendingStep>();
  #retries: PendingStep[] = [];
  #next = 1;
  /**
   * The latest outcome. `onTimed` adds its duration right after the reply, before the caller
   * resumes.
   */
  #done: DoneOutcome | null = null;

  constructor(
    shard: number,
    kind: StepSessionKind,
    directory: ShardDirectory,
    sessionId: number,
    clock: Clock,
  ) {
    this.#shard = shard;
    this.isIdempotent = kind !== "transactions";
    this.#directory = directory;
    this.sessionId = sessionId;
    this.#clock = clock;
  }

  get acknowledged(): number {
    for (const sequence of this.#open.keys()) return sequence;
    return this.#next;
  }

  get openCount(): number {
    return this.#open.size + this.#retries.length;
  }

  submit(step: PendingStep): void {
    const { command, args, database } = step;
    invariant(
      !step.mayHaveRun || command.flags.includes("write"),
      "only a write can have an unknown outcome",
    );
    const endpoint = this.#directory.endpointOf(this.#shard);
    if (endpoint === undefined) {
      if (this.#directory.isRemoved(this.#shard)) this.#endForRemovedShard(step);
      else this.#retries.push(step);
      return;
    }
    // A retry gets the current epoch, so the leader would not notice that slots have left since.
    if (step.onMoved !== undefined && step.epoch !== endpoint.epoch) {
      step.onMoved();
      return;
    }
    const sequence = this.#next++;
    this.#open.set(sequence, step);
    const isWrite = command.flags.includes("write");
    const { longReads } = endpoint;
    const isLong = !isWrite && longReads?.isLong(command, database, args) === true;
    if (isLong && longReads.trySubmit(command, database, args, this, sequence)) return;
    endpoint.submit(command, isWrite, database, args, this, sequence);
  }

  tick(): void {
    if (this.openCount === 0) return;
    const isGone = this.#directory.isRemoved(this.#shard);
    for (const [sequence, step] of [...this.#open]) {
      if (step.isGone?.() === true) this.#take(sequence)?.onEnd(waitFailure("client", false));
      else if (isGone && this.#open.delete(sequence)) {
        step.mayHaveRun = step.command.flags.includes("write");
        this.#endForRemovedShard(step);
      }
    }
    const retries = this.#retries;
    this.#retries = [];
    for (const step of retries) {
      const isLate = isTooOldToResend(step.sinceMs, this.#clock);
      const isUnknown = this.#directory.endpointOf(this.#shard) === undefined && !isGone;
      if (isLate || (isUnknown && this.#hasTimedOut(step)))
        step.onEnd(waitFailure("shard", step.mayHaveRun));
      else this.submit(step);
    }
  }

  /**
   * Ends a step for a removed shard. If the step is repeatable, it does not matter whether it ran.
   */
  #endForRemovedShard({ onEnd, mayHaveRun }: PendingStep): void {
    onEnd(mayHaveRun && !this.isIdempotent ? REMOVED_AFTER_SEND : SHARD_REMOVED);
  }

  #hasTimedOut({ sinceMs }: PendingStep): boolean {
    return this.#clock.monotonicMs() - sinceMs > waitTimeoutMs("shard");
  }

  isGone(sequence: number): boolean {
    return !this.#open.has(sequence);
  }

  openReply(): RespWriter {
    this.#reply.reset(this.protocol);
    return this.#reply;
  }

  closeReply(sequence: number): void {
    this.rawReply(sequence, this.#reply.take());
  }

  onTimed(_command: DataCommand, usec: number, { bytes }: Args): void {
    if (this.#done !== null) [this.#done.usec, this.#done.timed] = [usec, bytes];
    this.#done = null;
  }

  rawReply(sequence: number, reply: Uint8Array): void {
    const step = this.#take(sequence);
    if (step === undefined) return;
    // Steps that write never reply with errors, so an error comes from the table of stored replies.
    const isLost = isError(reply) && step.command.flags.includes("write");
    this.#done = { outcome: "done", reply };
    step.onEnd(isLost ? NO_REPLY : this.#done);
  }

  failReply(sequence: number, failure: Failure): void {
    const step = this.#take(sequence);
    if (step === undefined) return;
    const isUnknown = failure.outcome === "unknown" && step.command.flags.includes("write");
    invariant(
      step.onMoved === undefined || !isUnknown,
      "a step that is canceled by a migration is a read",
    );
    step.mayHaveRun = isUnknown || (step.mayHaveRun && !injectedBugs.earlierStepAttemptsIgnored);
    const isTransient = failure.lacksLeader || failure.outcome === "unknown";
    if (isTransient && failure !== REJECTED_ON_RETRY && !this.#hasTimedOut(step))
      this.#retries.push(step);
    else if (isUnknown) step.onEnd(failure);
    else if (isTransient) step.onEnd(waitFailure("shard", step.mayHaveRun));
    else step.onEnd(step.mayHaveRun ? REJECTED_ON_RETRY : failure);
  }

  /**
   * Called if slots have left the shard. Resending is safe, because a step checks its own slots.
   */
  moved(sequence: number, wasSent: boolean): void {
    const step = this.#take(sequence);
    if (step === undefined) return;
    step.mayHaveRun ||= wasSent;
    if (step.onMoved === undefined) this.#retries.push(step);
    else step.onMoved();
  }

  /** Removes a step in flight. Returns undefined if it has already been canceled. */
  #take(sequence: number): PendingStep | undefined {
    const step = this.#open.get(sequence);
    this.#open.delete(sequence);
    this.#done = null;
    return step;
  }
}
