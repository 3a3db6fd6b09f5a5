// The reasons for which a session runs no commands, and what other components see of its waits.
import { limits } from "../../base/limits/limits.ts";
import type { Connection } from "../../platform/network.ts";
import type { CommandEntry } from "./command-entry.ts";
import type { ReplyOrder } from "./reply-order.ts";
import type { RespServerOptions } from "./server-options.ts";
import type { SessionState, SessionView } from "./session-state.ts";

/** A session, for the components that delay its commands, or measure and limit its waits. */
export interface WaitingSession extends SessionView {
  readonly holds: InputHolds;
  readonly order: ReplyOrder;
  readonly lastEntry: CommandEntry | null;
  readonly closed: boolean;
  isAbandoned(sequence: number, waitedMs: number): boolean;
  awaitsOutcome(): boolean;
  resume(): void;
  destroy(): void;
  closeFor(reason: string): void;
}

interface HeldInput {
  readonly server: { readonly options: RespServerOptions };
  readonly connection: Connection;
  readonly state: SessionState;
  readonly queryBufferBytes: number;
}

/** Tracks the reasons why a session's input is paused. The input resumes when none is left. */
export class InputHolds {
  /** Whether the input is paused. The other fields give the reasons. */
  paused = false;
  /** The next command, such as a barrier command, must wait for all earlier replies. */
  awaitsReplies = false;
  /** The client is not reading its replies. */
  awaitsDrain = false;
  /** An input batch has yielded, and continues in a later event loop iteration. */
  hasYielded = false;
  /** A feature, such as CLIENT PAUSE, has called {@link hold}. */
  held = false;
  /** Values that the next command needs are being loaded from disk. */
  awaitsValues = false;
  /** The next command waits until this node has the current users and scripts. */
  awaitsAccess = false;
  /** The error of such a wait. It applies to all buffered input, which has waited as well. */
  accessError: string | null = null;
  /** What the next command last waited for: space in the cache ("room"), or the values. */
  awaited: "nothing" | "room" | "values" = "nothing";
  /** A command has deferred its reply. The input is paused until that reply is written. */
  deferred = false;
  /** Whether a deferred reply or a wait for all earlier replies is among the reasons. */
  isSerial = false;
  /** The deferred command is blocked on data that may never arrive. */
  blocked = false;
  /** The blocked command has submitted an attempt, which even its timeout has to wait for. */
  isAttempting = false;
  /** The deferred command is `WAIT` or `WAITAOF`, for which the client has chosen the timeout. */
  awaitsReplicas = false;
  /** The total arguments of the reads submitted since the session last had no open operation. */
  #openReadArguments = 0;
  readonly #openReadArgumentsMax = limits.openReadArgumentsMax;
  readonly #session: HeldInput;

  constructor(session: HeldInput) {
    this.#session = session;
  }

  /**
   * Pauses the input. The caller records the reason in one of the fields.
   *
   * @param keepsReading Whether the socket is still read, and the input is buffered up to a limit.
   *   This detects the disconnection of a blocked client, and avoids a deadlock with a client that
   *   writes its whole pipeline before it reads.
   */
  pause(keepsReading = false): void {
    if (keepsReading && !this.#isFull) this.#session.connection.resume();
    else if (!this.paused) this.#session.connection.pause();
    this.paused = true;
  }

  /** Pauses the input until all open operations have been answered. */
  awaitReplies(keepsReading = false): void {
    this.awaitsReplies = this.isSerial = true;
    this.pause(keepsReading);
  }

  /** Runs no further commands until `Session.release`. The current command finishes. */
  hold(keepsReading = false): void {
    this.held = true;
    this.pause(keepsReading);
  }

  /** Stops reading the socket if the buffered input exceeds the limit. */
  stopReadingIfFull(): void {
    if (this.#isFull) this.#session.connection.pause();
  }

  /** The maximum size of the buffered input, in bytes. */
  get inputBytesMax(): number {
    const { server, state } = this.#session;
    return state.isEmbedded ? Infinity : server.options.queryBufferBytesMax;
  }

  get #isFull(): boolean {
    const { queryBufferBytes } = this.#session;
    const bytesMax = this.inputBytesMax / 2;
    return (
      queryBufferBytes >
      (this.awaitsDrain ? bytesMax : Math.min(bytesMax, limits.blockedInputBytesMax))
    );
  }

  /**
   * Records a submitted operation. If the open reads have too many arguments in total, pauses the
   * input until all operations have been answered.
   *
   * @param argumentCount The number of arguments of a read, or 0 for a write.
   * @param isOnly Whether this is the session's only open operation.
   */
  noteOpen(argumentCount: number, isOnly: boolean): void {
    this.#openReadArguments = argumentCount + (isOnly ? 0 : this.#openReadArguments);
    if (this.#openReadArguments >= this.#openReadArgumentsMax) this.awaitReplies();
  }

  /** Whether the input may resume, given the number of open operations and its upper limit. */
  mayResume(open: number, openMax: number): boolean {
    if (this.awaitsDrain || this.deferred || this.hasYielded || this.held) return false;
    if (this.awaitsValues || this.awaitsAccess || (this.awaitsReplies && open > 0)) return false;
    return open <= openMax;
  }
}
