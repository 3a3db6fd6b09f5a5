// The state of one blocked client. An *attempt* is one submission of its command to the backend,
// without blocking. If the attempt finds no data, the client keeps waiting.
import { slotOf } from "../../../base/slot.ts";
import type { DataCommand, BlockingSpec, CommandContext } from "../../../commands/command.ts";
import { appliedCommands } from "../../../commands/internal/applied-commands.ts";
import { ArgsBuilder, argsOf, argumentsOf } from "../../../resp/args-builder.ts";
import type { Timer } from "../../../platform/clock.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyRecipient, ReplyWriter } from "../../../resp/reply-writer.ts";
import { unlessCorrupt } from "../../../storage/disk/value-log.ts";
import { RawReplyTarget } from "../../core/backend.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import { deferReply, type LateReply } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import type { Alarm } from "./alarm.ts";
import type { Failure } from "../../../replica/outcome.ts";

const EXISTS = appliedCommands.byName("exists")!;
const NO_SLOTS: ReadonlySet<number> = new Set();
/** These hold short arguments during the first attempt, because allocating a copy is slow. */
const spareBuilders: ArgsBuilder[] = [];
const SPARE_BUILDERS_MAX = 256;
const BUILDER_BYTES = 512;

/** A blocking command that has not found any data yet. */
export class BlockedClient {
  readonly session: Session;
  readonly entry: CommandEntry;
  readonly command: DataCommand;
  readonly spec: BlockingSpec;
  readonly database: number;
  /** The command's arguments. They are replaced when arguments such as `$` have been resolved. */
  args: Args;
  /** Writes the reply, after which the session resumes. */
  readonly respond: (write: LateReply) => void;
  /** The distinct slots of its keys. Empty during a first attempt that is expected to find data. */
  slots: ReadonlySet<number> = NO_SLOTS;
  /** The monotonic time at which the command times out. */
  readonly endMs: number;
  timer: Timer | null = null;
  /** Whether the passage of time can unblock the command. See `BlockingSpec.readyAt`. */
  readonly isTimed: boolean;
  /** Fires when the passage of time can unblock the command. */
  readonly alarm: Alarm;
  /**
   * Whether the request in flight queries the alarm's time, after an attempt that found nothing.
   */
  isQueryingTime = false;
  /** The sequence number of the attempt or query in flight, or -1 if there is none. */
  attempt = -1;
  /** Whether the request in flight resolves an argument such as `$`. */
  isResolvingArgs = false;
  /** Whether the next or current request queries the type of the awaited key. */
  isQueryingType = false;
  /** Whether a worker that exits at `UNCERTAIN` waits for a job. See python-workers.ts. */
  readonly isWorker: boolean;
  /** Whether the request in flight only asks whether any of the keys exists. */
  isProbing = false;
  /** The failure with which the last attempt ended instead of a reply. */
  failure: Failure | null = null;
  /** Whether a first check has found no data. Only then is the client reported as blocked. */
  hasChecked = false;
  /** Whether the client has been woken, so that its keys' contents arrived while it was waiting. */
  isWoken = false;
  /**
   * The round (a count of `BlockedClients.onApplied` calls) in which the attempt started, or -1.
   * The attempt sees all changes signaled until then.
   */
  startRound = -1;
  /** Whether its keys changed while the attempt was in flight. */
  needsRetry = false;
  /**
   * The round since which an attempt is due regardless of the local data, because a key has no
   * local replica or the alarm has fired. `Infinity` if none is due.
   */
  dueSinceRound: number = Infinity;
  /** Whether the last WRONGTYPE error appears to concern a key other than the awaited one. */
  suspectsOtherKey = false;
  /**
   * Whether the client has closed its sending side. It then stops waiting if the attempt finds
   * nothing.
   */
  inputEnded = false;
  /** Writes the reply if the attempt finds nothing. Set after a timeout or CLIENT UNBLOCK. */
  fallbackReply: ((reply: ReplyWriter) => void) | null = null;
  /** Whether the command has been answered or its client has disconnected. */
  isFinished = false;
  #builder: ArgsBuilder | null = null;

  constructor(session: Session, entry: CommandEntry, args: Args, alarm: Alarm) {
    this.session = session;
    this.entry = entry;
    this.command = entry.data!;
    this.spec = this.command.waits!;
    this.database = session.state.database;
    if (args.span <= BUILDER_BYTES) {
      this.#builder = spareBuilders.pop() ?? new ArgsBuilder(Buffer.allocUnsafeSlow(BUILDER_BYTES));
      this.#builder.begin(args.count, args.span);
      this.#builder.addArguments(args, 1);
    }
    this.args = this.#builder?.args ?? args.copy();
    this.respond = deferReply(session, true);
    this.alarm = alarm;
    this.isTimed = this.spec.readyAt !== undefined && (this.spec.isTimed?.(args) ?? true);
    this.isWorker = this.command.group === "list" && session.worker?.isWorker === true;
    const ms = this.spec.timeoutMs(args);
    this.endMs = ms === Infinity ? ms : session.server.clock.monotonicMs() + ms;
  }

  end(): void {
    this.isFinished = true;
    this.timer?.cancel();
    this.alarm.clear();
    this.session.holds.blocked = false;
    this.#releaseBuilder();
  }

  #releaseBuilder(): void {
    if (this.#builder !== null && spareBuilders.length < SPARE_BUILDERS_MAX)
      spareBuilders.push(this.#builder);
    this.#builder = null;
  }

  prepareToWait(): void {
    if (this.#builder !== null) this.args = this.args.copy();
    this.#releaseBuilder();
    const { args } = this;
    const { first, last } = this.spec.keys(args);
    const slots = new Set<number>();
    for (let index = first; index <= last; index++) {
      slots.add(slotOf(args.view, args.offset(index), args.length(index)));
    }
    this.slots = slots;
  }

  /** Whether the command would find data in the locally applied state. */
  get hasLocalData(): boolean {
    const { database, spec, args, slots } = this;
    const { backend } = this.session.server;
    if (!backend.isSharded) return isReady(spec, backend.localContext(database), args);
    for (const slot of slots) {
      if (!backend.hasReplica(slot)) continue;
      if (isReady(spec, backend.localContext(database, slot), args)) return true;
    }
    return false;
  }

  /** Whether the last attempt has failed in an outage, for whose end the client waits. */
  get mayRetry(): boolean {
    const { isWorker, failure, fallbackReply, inputEnded, session } = this;
    if (!isWorker || failure === null || (fallbackReply ?? timeOut) !== timeOut) return false;
    return !inputEnded && session.worker?.withholds(failure) === true;
  }

  /** Returns the read that must precede the next attempt: a probe, or one that resolves `$`. */
  nextInquiry(): { readonly command: DataCommand; readonly args: Args } | null {
    const { spec, args } = this;
    if (!this.isProbing) return spec.remoteResolver?.next(args) ?? null;
    const { first, last } = spec.keys(args);
    return { command: EXISTS, args: argsOf(["EXISTS", ...argumentsOf(args, first, last + 1)]) };
  }

  /**
   * Whether this command is certain to find nothing if the other one finds nothing. That is never
   * assumed for streams, whose readers also differ in other arguments.
   */
  waitsForSameAs({ command, database, args }: BlockedClient): boolean {
    // Each timed command has to query its own wake-up time.
    if (command !== this.command || database !== this.database || this.isTimed) return false;
    const [own, other] = [this.spec.keys(this.args), this.spec.keys(args)];
    if (command.group === "stream" || own.last !== other.last) return false;
    for (let index = own.first; index <= own.last; index++) {
      if (Buffer.compare(this.args.bytesAt(index), args.bytesAt(index)) !== 0) return false;
    }
    return true;
  }
}

/** Handles the reply to an attempt, which is RESP in the protocol version of the blocked client. */
type Settle = (waiter: BlockedClient, reply: Uint8Array) => void;

/**
 * The reply target of all attempts in one RESP version. The replies do not go directly to a
 * session.
 */
export class Attempts extends RawReplyTarget {
  readonly #settle: Settle;
  readonly #recipient: ReplyRecipient;
  /** The attempts in flight, in order of their sequence numbers. */
  readonly #open = new Map<number, BlockedClient>();
  #next = 0;

  constructor(protocol: number, sessionId: number, settle: Settle, recipient: ReplyRecipient) {
    super(protocol, sessionId);
    this.#settle = settle;
    this.#recipient = recipient;
  }

  override get replyBytesMax(): number | undefined {
    return this.#recipient.replyBytesMax;
  }

  onLongReply(): void {
    this.#recipient.onLongReply?.();
  }

  get acknowledged(): number {
    for (const sequence of this.#open.keys()) return sequence;
    return this.#next;
  }

  /** Registers an attempt and returns its sequence number. */
  begin(waiter: BlockedClient): number {
    waiter.attempt = this.#next++;
    waiter.session.holds.isAttempting = true;
    this.#open.set(waiter.attempt, waiter);
    return waiter.attempt;
  }

  failReply(sequence: number, failure: Failure): void {
    const waiter = this.#open.get(sequence);
    if (waiter !== undefined) waiter.failure = failure;
    this.openReply(sequence).error(failure.error);
    this.closeReply(sequence);
  }

  awaitsOutcome(sequence: number): boolean {
    const waiter = this.#open.get(sequence);
    if (waiter?.isWorker !== true || this.isAbandoned(sequence)) return false;
    // The client does not expect a reply before the command's own timeout.
    return waiter.fallbackReply === null || waiter.session.awaitsOutcome();
  }

  isAbandoned(sequence: number): boolean {
    const waiter = this.#open.get(sequence);
    return waiter === undefined || waiter.isFinished || waiter.inputEnded;
  }

  rawReply(sequence: number, reply: Uint8Array): void {
    const waiter = this.#open.get(sequence);
    if (waiter === undefined) return;
    this.#open.delete(sequence);
    this.#settle(waiter, reply);
  }
}

/** Writes Redis's reply for a blocking command that has timed out. */
export function timeOut(reply: ReplyWriter): void {
  reply.nilArray();
}

/** If the data is corrupt, the client counts as ready, so that its next attempt gets the error. */
function isReady(spec: BlockingSpec, context: CommandContext, args: Args): boolean {
  return unlessCorrupt(() => spec.isReady(context, args)) ?? true;
}

/** Like `BlockingSpec.readyAt`. If the data is corrupt, the client is due now. */
export function readyAt(spec: BlockingSpec, context: CommandContext, args: Args): number {
  return unlessCorrupt(() => spec.readyAt!(context, args)) ?? context.nowMs;
}
