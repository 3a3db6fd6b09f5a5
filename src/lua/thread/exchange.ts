// A request and response channel in shared memory between a script thread and the event loop. The
// two sides take turns owning the buffer. Messages that are longer than the buffer are sent in
// chunks.
import { copyBytes, viewOf } from "../../base/bytes.ts";

// The indexes of the header's 32-bit words.
const TURN = 0;
const SLEEPS = 1;
const LENGTH = 2;
/** The bytes of the message that follow this chunk. */
const REMAINING = 3;
const HEADER_BYTES = 16;
const CHUNK_BYTES: number = 256 * 1024;
/** The size of the shared memory. */
export const EXCHANGE_BYTES: number = HEADER_BYTES + CHUNK_BYTES;

// The values of the `TURN` word, which identify the side that owns the buffer.
const THREAD = 0;
const LOOP = 1;

/**
 * How many times a side polls before it blocks, because waking up takes longer than most responses.
 * If the CPUs are busy, polling fails and takes time from the other side. The count then shrinks
 * toward `SPINS_MIN`, and the maximum is tried only once per `FULL_SPIN_INTERVAL` waits.
 */
const SPINS_MAX = 2000;
const SPINS_MIN = 8;
const FULL_SPIN_INTERVAL = 64;
const REUSED_BYTES = 64 * 1024;

/** A growable buffer that holds one message and is reused for the next. */
export class MessageBytes {
  bytes: Buffer = Buffer.allocUnsafeSlow(REUSED_BYTES);
  view: DataView = viewOf(this.bytes);
  length = 0;

  /** A long buffer is kept while the messages are long, so that a series leaves no garbage. */
  clear(): void {
    if (this.length <= REUSED_BYTES && this.bytes.length > REUSED_BYTES)
      this.#use(Buffer.allocUnsafeSlow(REUSED_BYTES));
    this.length = 0;
  }

  /** Reserves `size` more bytes and returns their offset. */
  add(size: number): number {
    const at = this.length;
    this.length += size;
    if (this.length > this.bytes.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(this.length, this.bytes.length * 2));
      this.bytes.copy(grown, 0, 0, at);
      this.#use(grown);
    }
    return at;
  }

  #use(bytes: Buffer): void {
    this.bytes = bytes;
    this.view = viewOf(bytes);
  }
}

/** The logic that both sides share. */
class ExchangeSide {
  /** The last message received. */
  readonly received: MessageBytes = new MessageBytes();
  protected readonly words: Int32Array;
  readonly #buffer: Buffer;
  readonly #bufferView: DataView;
  #spins = SPINS_MAX;
  #waits = 0;

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory, 0, HEADER_BYTES / 4);
    this.#buffer = Buffer.from(memory, HEADER_BYTES, CHUNK_BYTES);
    this.#bufferView = new DataView(memory, HEADER_BYTES, CHUNK_BYTES);
  }

  /**
   * Writes the chunk that starts at `from`. Returns the start of the next chunk, or 0 if this was
   * the last.
   */
  protected put(bytes: Uint8Array, view: DataView, from: number, end: number): number {
    const length = Math.min(end - from, CHUNK_BYTES);
    copyBytes(bytes, view, from, this.#buffer, this.#bufferView, 0, length);
    const next = from + length < end ? from + length : 0;
    this.words[LENGTH] = length;
    this.words[REMAINING] = end - from - length;
    return next;
  }

  /** Appends the received chunk to `received`. Returns whether more chunks follow. */
  protected receiveChunk(): boolean {
    const length = this.words[LENGTH]!;
    const remaining = this.words[REMAINING]!;
    // The first chunk makes room for the whole message, so that the buffer grows only once.
    const at = this.received.add(length + remaining);
    this.received.length -= remaining;
    copyBytes(
      this.#buffer,
      this.#bufferView,
      0,
      this.received.bytes,
      this.received.view,
      at,
      length,
    );
    return remaining > 0;
  }

  protected pass(to: number): void {
    Atomics.store(this.words, TURN, to);
    Atomics.notify(this.words, TURN);
  }

  /** Spins for a while. Returns true if it became this side's turn. */
  protected hasTurn(own: number): boolean {
    const isFullSpin = ++this.#waits % FULL_SPIN_INTERVAL === 0;
    const spins = isFullSpin ? SPINS_MAX : this.#spins;
    for (let spin = 0; spin < spins; spin++) {
      if (Atomics.load(this.words, TURN) !== own) continue;
      if (spin > SPINS_MIN) this.#spins = SPINS_MAX;
      return true;
    }
    this.#spins = Math.max(SPINS_MIN, spins >> 1);
    return false;
  }
}

/** The script thread's side, which sends requests. */
export class ThreadSide extends ExchangeSide {
  readonly #wakeLoop: () => void;
  /** The current request. `#next` is the start of its next chunk, or 0 if all have been sent. */
  #request: MessageBytes | null = null;
  #next = 0;

  /** @param wakeLoop Wakes the event loop when it is not polling. */
  constructor(memory: SharedArrayBuffer, wakeLoop: () => void) {
    super(memory);
    this.#wakeLoop = wakeLoop;
  }

  /** Sends a request and blocks until the response is in `received`. */
  request(message: MessageBytes): void {
    this.send(message);
    while (!this.poll()) if (!this.hasTurn(THREAD)) Atomics.wait(this.words, TURN, LOOP);
  }

  /** Starts a request, which must not change until {@link poll} has returned true. */
  send(message: MessageBytes): void {
    this.#request = message;
    this.received.clear();
    this.#sendChunk(0, message.length);
  }

  /** Continues the request without blocking. Returns true once its response is in `received`. */
  poll(): boolean {
    if (Atomics.load(this.words, TURN) !== THREAD) return false;
    if (this.#next > 0) this.#sendChunk(this.#next, this.#request!.length);
    else if (this.receiveChunk()) this.#sendChunk(0, 0);
    else return true;
    return false;
  }

  #sendChunk(from: number, end: number): void {
    const { bytes, view } = this.#request!;
    this.#next = this.put(bytes, view, from, end);
    this.pass(LOOP);
    if (Atomics.exchange(this.words, SLEEPS, 0) === 1) this.#wakeLoop();
  }
}

/** The event loop's side, which responds to requests. */
export class LoopSide extends ExchangeSide {
  /** The response that is being sent in chunks. `#next` is the start of its next chunk. */
  #response: Buffer | null = null;
  #next = 0;
  /** Whether more chunks of the current request are expected. */
  #isGathering = false;

  /** Whether a request, or a chunk of one, is waiting. */
  get hasRequest(): boolean {
    return Atomics.load(this.words, TURN) === LOOP;
  }

  /** Whether a chunk is waiting that does not complete a request. */
  get hasPartialRequest(): boolean {
    return this.hasRequest && (this.#response !== null || this.words[REMAINING]! > 0);
  }

  /**
   * Handles one chunk. Returns true if a complete request is in `received` and needs a response.
   */
  receive(): boolean {
    if (!this.hasRequest) return false;
    if (this.#response !== null) {
      this.#putResponse(this.#response);
      return false;
    }
    if (!this.#isGathering) this.received.clear();
    this.#isGathering = this.receiveChunk();
    if (!this.#isGathering) return true;
    this.put(this.received.bytes, this.received.view, 0, 0);
    this.pass(THREAD);
    return false;
  }

  /**
   * Sends the response.
   *
   * @param bytes Must not change until all chunks of a long response have been sent.
   */
  respond(bytes: Buffer, view: DataView, length: number): void {
    if (length > CHUNK_BYTES) this.#putResponse(bytes.subarray(0, length));
    else {
      this.put(bytes, view, 0, length);
      this.pass(THREAD);
    }
  }

  #putResponse(whole: Buffer): void {
    this.#next = this.put(whole, viewOf(whole), this.#next, whole.length);
    this.#response = this.#next === 0 ? null : whole;
    this.pass(THREAD);
  }

  /** Waits up to `ms` for a request. Returns false on a timeout. */
  wait(ms: number): boolean {
    if (this.hasTurn(LOOP)) return true;
    return Atomics.wait(this.words, TURN, THREAD, ms) !== "timed-out";
  }

  /** Marks the event loop as polling, so the thread does not need to wake it. */
  wake(): void {
    Atomics.store(this.words, SLEEPS, 0);
  }

  /**
   * Makes the thread wake the event loop with its next request. Returns false if a request is
   * already waiting.
   */
  sleep(): boolean {
    Atomics.store(this.words, SLEEPS, 1);
    return !this.hasRequest;
  }
}
