// The order of one session's replies: each has a sequence, and one that is ready early waits its
// turn.
import type { RespWriter } from "../../resp/writer.ts";
import { errorCodeIn } from "../../resp/error-replies.ts";

/** A power of two: for each operation it would cost a percent. */
export const ASKED_EVERY = 32;
/** Stands for no sequence. */
const NONE = -1;

/** Sequences given out and answered, and replies that are parked. */
export class ReplyOrder {
  /** Sequence of the next operation. */
  issued = 0;
  /** Sequence of the next operation to be answered. */
  answered = 0;
  /** Sequence whose reply is not sent (`CLIENT REPLY SKIP`). */
  #skipped = NONE;
  #parked: Map<number, Uint8Array> | null = null;
  /** Sequence whose reply somebody wants to know. */
  #watched = NONE;
  #onWatched: (errorCode: string) => void = () => {};
  /** Where the reply begins that is being written. */
  from = 0;

  /** Operations that may be issued before the server is asked again whether it takes more. */
  get untilAsked(): number {
    return -this.issued & (ASKED_EVERY - 1);
  }

  /** Operations without an answer. */
  get open(): number {
    return this.issued - this.answered;
  }

  /**
   * Nothing is open, and the next reply goes out as it is: a read may write it without ceremony.
   */
  get plain(): boolean {
    return this.issued === this.answered && this.#skipped === NONE;
  }

  /** The next operation is answered now; only while `plain`. */
  answerAtOnce(): void {
    this.issued++;
    this.answered++;
  }

  /** The reply of this operation goes out as it is, behind what was written. */
  isPlainNext(sequence: number): boolean {
    return sequence === this.answered && sequence !== this.#skipped;
  }

  /** The same for the replies of all operations from this one on. */
  isPlainFrom(sequence: number): boolean {
    const isPlain = this.#skipped === NONE && this.#parked === null && this.#watched === NONE;
    return isPlain && sequence === this.answered;
  }

  /** The replies of the next operations were written, while {@link isPlainFrom}. */
  endMany(count: number, writer: RespWriter): void {
    this.answered += count;
    this.from = writer.length;
  }

  /** Whether the reply of this operation is not sent. */
  isSkipped(sequence: number): boolean {
    return sequence === this.#skipped;
  }

  /** The reply of the next operation is not sent. */
  skipNext(): void {
    this.#skipped = this.issued;
  }

  skipNone(): void {
    this.#skipped = NONE;
  }

  /**
   * Tells the code of the error with which an open operation is answered; empty: it has worked. One
   * at a time.
   */
  watch(sequence: number, onAnswer: (errorCode: string) => void): void {
    this.#watched = sequence;
    this.#onWatched = onAnswer;
  }

  /** Sequence of the newest operation: of the command that runs now. */
  get last(): number {
    return this.issued - 1;
  }

  /** The reply of an operation is about to be written. */
  begin(writer: RespWriter): void {
    this.from = writer.length;
  }

  /**
   * It was written: it stays in the writer, with parked ones behind it, or is parked. True: in
   * turn.
   */
  end(sequence: number, writer: RespWriter): boolean {
    if (sequence === this.#watched) {
      this.#watched = NONE;
      this.#onWatched(errorCodeIn(writer.bytes.subarray(this.from, writer.length)));
    }
    if (sequence === this.#skipped) {
      this.#skipped = NONE;
      writer.length = this.from;
    }
    if (sequence === this.answered) {
      this.answered++;
      if (this.#parked !== null) this.#unpark(this.#parked, writer);
      return true;
    }
    this.#parked ??= new Map();
    this.#parked.set(sequence, writer.take(this.from));
    return false;
  }

  #unpark(parked: Map<number, Uint8Array>, writer: RespWriter): void {
    for (;;) {
      const bytes = parked.get(this.answered);
      if (bytes === undefined) break;
      parked.delete(this.answered);
      writer.raw(bytes);
      this.answered++;
    }
    if (parked.size === 0) this.#parked = null;
  }
}
