// Tracks the embedded calls that wait for the Raft log, by the sequence number of their operation.
// Calls that are still awaited keep the process alive.
import { invariant } from "../base/invariant.ts";
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import { errorFrom, type ReplyOrError } from "../resp/values.ts";
import { holdProcess, releaseProcess } from "../platform/system/process-hold.ts";

/** The callbacks of a pending call, and the form in which it wants strings. */
export interface PendingEmbeddedCall {
  readonly resolve: (value: ReplyOrError) => void;
  readonly reject: (error: DbError) => void;
  readonly asBytes: boolean;
}

/** The number of completed entries at the start of the list at which they are trimmed together. */
const TRIM_MIN = 1024;
const STALLED = "UNCERTAIN a disk or shard has stalled, so the command may or may not take effect";

/**
 * The pending calls. Sequence numbers start at 0 and have no gaps, and most calls complete in
 * order.
 */
export class PendingCalls {
  /** The lowest sequence number that has no reply yet. */
  first = 0;
  /** The sequence number of the first entry in `#calls`. */
  #base = 0;
  #calls: (PendingEmbeddedCall | null)[] = [];
  #whenAnswered: (() => void) | null = null;
  /** The checks of the current stall, each with the sequence number of the next call then. */
  readonly #stallChecks: { readonly atMs: number; readonly end: number }[] = [];
  /** The calls before this one have been rejected. They stay pending, because replies may come. */
  #abandonedEnd = 0;
  /** Whether a caller is still waiting. */
  #isAwaited = false;

  get isEmpty(): boolean {
    return this.#calls.length === 0;
  }

  /** Adds a call and returns its sequence number. */
  add(call: PendingEmbeddedCall): number {
    if (!this.#isAwaited) holdProcess();
    this.#isAwaited = true;
    return this.#base + this.#calls.push(call) - 1;
  }

  at(sequence: number): PendingEmbeddedCall {
    const call = this.#calls[sequence - this.#base];
    invariant(call !== null && call !== undefined, "each reply belongs to a pending call");
    return call;
  }

  settle(sequence: number, value: ReplyOrError): void {
    const { resolve, reject } = this.at(sequence);
    this.#calls[sequence - this.#base] = null;
    if (sequence === this.first) this.#advance();
    if (value instanceof DbError) reject(value);
    else resolve(value);
  }

  /** Rejects the calls that have waited too long during a stall. Called once a second. */
  checkStall(isStalled: boolean, nowMs: number): void {
    const checks = this.#stallChecks;
    if (isStalled) checks.push({ atMs: nowMs, end: this.#base + this.#calls.length });
    else checks.length = 0;
    while (checks.length > 0 && nowMs - checks[0]!.atMs >= limits.stalledReplyMs) {
      const { end } = checks.shift()!;
      for (let sequence = Math.max(this.first, this.#abandonedEnd); sequence < end; sequence++)
        this.#calls[sequence - this.#base]?.reject(errorFrom(STALLED));
      this.#abandonedEnd = end;
    }
    if (this.#abandonedEnd <= this.first) return;
    const later = this.#calls.slice(this.#abandonedEnd - this.#base);
    if (later.every((call) => call === null)) this.#onAnswered();
  }

  /** Resolves when no caller is waiting. May be called only once. */
  whenAnswered(): Promise<void> {
    return new Promise((resolve) => {
      this.#whenAnswered = resolve;
      if (!this.#isAwaited) resolve();
    });
  }

  failAll(error: DbError): void {
    const calls = this.#calls;
    this.#base += calls.length;
    this.first = this.#base;
    this.#calls = [];
    for (const call of calls) call?.reject(error);
    this.#onAnswered();
  }

  #advance(): void {
    let at = this.first - this.#base;
    while (at < this.#calls.length && this.#calls[at] === null) at++;
    this.first = this.#base + at;
    if (at === this.#calls.length) {
      this.#calls.length = 0;
      this.#base = this.first;
      this.#onAnswered();
    } else if (at >= TRIM_MIN) {
      this.#calls = this.#calls.slice(at);
      this.#base = this.first;
    }
  }

  #onAnswered(): void {
    if (!this.#isAwaited) return;
    this.#isAwaited = false;
    releaseProcess();
    this.#whenAnswered?.();
  }
}
