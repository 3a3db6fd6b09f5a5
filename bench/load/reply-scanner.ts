// Counts and validates RESP2 replies in a byte stream, without allocating objects.

const CR = 13;
const LF = 10;
const MINUS = 45;
const DIGIT_0 = 48;
const DIGIT_9 = 57;
const TYPE_STATUS = 43;
const TYPE_ERROR = 45;
const TYPE_INTEGER = 58;
const TYPE_BULK = 36;
const TYPE_ARRAY = 42;
const ERROR_TEXT_MAX = 200;

/** The wrong replies on all connections of one load generator. */
export interface ReplyErrors {
  /** The number of wrong replies: errors, missing values, wrong lengths, or too few replicas. */
  errors: number;
  /** A description of the first wrong reply, or "" if there was none. */
  firstError: string;
}

/** The conditions that valid replies meet. */
export interface Expectation {
  /** The length of every bulk string. -1 accepts any length, but not a null reply. */
  readonly bulkBytes: number;
  /** The lowest valid integer reply, such as 1 for `WAIT 1`. */
  readonly integerMin: number;
}

/**
 * Scans the replies of one connection: simple strings, errors, integers, bulk strings and arrays.
 */
export class ReplyScanner {
  readonly #tally: ReplyErrors;
  readonly #expected: Expectation;
  #type = 0;
  #number = 0;
  #isNegative = false;
  #errorText = "";
  #skipBytes = 0;
  /** The number of elements that the current reply still needs, including nested ones. */
  #missing = 1;

  constructor(tally: ReplyErrors, expected: Expectation) {
    this.#tally = tally;
    this.#expected = expected;
  }

  /**
   * Consumes the next `length` bytes, and returns the number of replies that they complete.
   *
   * @throws RangeError on a reply type that no command of the load generators returns.
   */
  feed(bytes: Uint8Array, length: number): number {
    let completed = 0;
    let at = 0;
    while (at < length) {
      if (this.#skipBytes > 0) {
        const step = Math.min(this.#skipBytes, length - at);
        this.#skipBytes -= step;
        at += step;
        if (this.#skipBytes === 0) completed += this.#endElements(1);
        continue;
      }
      const byte = bytes[at++]!;
      if (this.#type === 0) this.#begin(byte);
      else if (byte === LF) completed += this.#endElements(this.#endLine());
      else if (byte >= DIGIT_0 && byte <= DIGIT_9) this.#onDigit(byte);
      else if (byte === MINUS) this.#isNegative = true;
      if (this.#type === TYPE_ERROR && byte !== CR && this.#errorText.length < ERROR_TEXT_MAX) {
        this.#errorText += String.fromCharCode(byte);
      }
    }
    return completed;
  }

  #begin(type: number): void {
    this.#type = type;
    this.#number = 0;
    this.#isNegative = false;
    this.#errorText = "";
  }

  #onDigit(byte: number): void {
    this.#number = this.#number * 10 + byte - DIGIT_0;
  }

  /** Returns 1 if these elements complete a reply, and otherwise 0. */
  #endElements(count: number): number {
    this.#missing -= count;
    if (this.#missing > 0) return 0;
    this.#missing = 1;
    return 1;
  }

  /** Returns the number of elements that this line completes: 0 if a bulk string's body follows. */
  #endLine(): number {
    const type = this.#type;
    this.#type = 0;
    if (type === TYPE_STATUS) return 1;
    if (type === TYPE_BULK) return this.#endBulkHeader();
    if (type === TYPE_ARRAY) {
      if (this.#isNegative) this.#recordError("missing value");
      else this.#missing += this.#number;
      return 1;
    }
    if (type === TYPE_INTEGER) {
      if (this.#isNegative || this.#number < this.#expected.integerMin) {
        this.#recordError(`integer reply ${this.#isNegative ? "-" : ""}${this.#number}`);
      }
      return 1;
    }
    if (type === TYPE_ERROR) {
      this.#recordError(this.#errorText);
      return 1;
    }
    throw new RangeError(`unexpected reply type ${String.fromCharCode(type)}`);
  }

  #endBulkHeader(): number {
    if (this.#isNegative) {
      this.#recordError("missing value");
      return 1;
    }
    const { bulkBytes } = this.#expected;
    if (bulkBytes >= 0 && this.#number !== bulkBytes) {
      this.#recordError(`value of ${this.#number} bytes, not ${bulkBytes}`);
    }
    this.#skipBytes = this.#number + 2;
    return 0;
  }

  #recordError(text: string): void {
    this.#tally.errors++;
    if (this.#tally.firstError === "") this.#tally.firstError = text;
  }
}
