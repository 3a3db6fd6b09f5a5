// Parses a stream of RESP2 or RESP3 replies, which may arrive in arbitrary chunks, into values. It
// is used by the library, by tools and by the HTTP API.
import { viewOf } from "../base/bytes.ts";
import { DbError } from "../base/errors.ts";
import { EncodedReply, SharedBulk } from "./shared-bulk.ts";
import { type ReplyOrError, textOrBytes, valueFrom } from "./values.ts";

/** A parsed reply. */
export type ReplyValue =
  | { readonly kind: "simple" | "error" | "double" | "number"; readonly text: string }
  /** The bytes of a `verbatim` string exclude its three-letter format prefix. */
  | { readonly kind: "bulk" | "verbatim"; readonly bytes: Buffer }
  | { readonly kind: "integer"; readonly text: string }
  | { readonly kind: "boolean"; readonly value: boolean }
  | { readonly kind: "nil" }
  /** The items of a map are alternating keys and values. */
  | { readonly kind: "array" | "set" | "push" | "map"; readonly items: readonly ReplyValue[] };

/** Returns the text of a string, number or error reply, or an empty string for any other reply. */
export function textOf(reply: ReplyValue | undefined): string {
  if (reply === undefined) return "";
  if ("text" in reply) return reply.text;
  return "bytes" in reply ? reply.bytes.toString("utf8") : "";
}

/** Returns the items of an aggregate reply, or an empty array for any other reply. */
export function itemsOf(reply: ReplyValue | undefined): readonly ReplyValue[] {
  return reply !== undefined && "items" in reply ? reply.items : [];
}

type AggregateKind = "array" | "set" | "push" | "map";

interface OpenAggregate {
  /** Null for RESP3 attributes, which are parsed and discarded. */
  readonly kind: AggregateKind | null;
  readonly items: Parsed[];
  left: number;
}

/** A reply as `next` or as `nextValue` returns it. */
type Parsed = ReplyValue | ReplyOrError;

const BEGUN = Symbol("the start of an aggregate");
const NIL: ReplyValue = { kind: "nil" };
const EMPTY = Buffer.alloc(0);
const CR = 0x0d;
const LF = 0x0a;
/** A longer unterminated line is treated as invalid input, unless `allowsLongLines` is set. */
const LINE_BYTES_MAX = 1024 * 1024;
/** Up to this length, a loop is faster than `indexOf`. */
const SHORT_LINE = 24;
const COPIED_BYTES_MAX = 64 * 1024;
const DEPTH_MAX = 1024;
const COUNT_MAX = 2 ** 31;

/** An incremental parser for replies. Add input with `push`, and read replies with `next`. */
export class ReplyReader {
  /** Whether `next` returns each bulk string as a {@link SharedBulk} instead of copying it. */
  sharesInput = false;
  #buffer: Buffer = EMPTY;
  #view: DataView | null = null;
  /** The chunks that have arrived after `#buffer`. */
  #more: Buffer[] = [];
  #moreBytes = 0;
  #at = 0;
  /** The number of unparsed bytes that must be available before parsing can make progress. */
  #neededBytes = 0;
  readonly #stack: OpenAggregate[] = [];
  readonly #allowsLongLines: boolean;
  /** The argument of `nextValue`, or null in `next`. */
  #asBytes: boolean | null = null;

  /** @param allowsLongLines Accepts status and error replies of any length. */
  constructor(allowsLongLines: boolean = false) {
    this.#allowsLongLines = allowsLongLines;
  }

  /** Whether the reply that `next` has just returned was the end of the input. */
  get isEmpty(): boolean {
    return this.#at === this.#buffer.length;
  }

  /** Adds input. The buffer is retained, so it must not be modified. */
  push(bytes: Buffer): void {
    this.#more.push(bytes);
    this.#moreBytes += bytes.length;
    if (this.#neededBytes === Infinity && bytes.includes(LF)) this.#neededBytes = 0;
  }

  /**
   * Returns the next complete reply, or null if more input is needed.
   *
   * @throws DbError `BAD_REPLY` if the input is not valid RESP. The stream is then unusable.
   */
  next(): ReplyValue | null {
    return (this.#read(null) as ReplyValue | undefined) ?? null;
  }

  /** A faster `valueFrom(next(), asBytes)`. If it returns undefined, repeat it after `push`. */
  nextValue(asBytes: boolean): ReplyOrError | undefined {
    return this.#read(asBytes) as ReplyOrError | undefined;
  }

  #read(asBytes: boolean | null): Parsed | undefined {
    if (this.#buffer.length - this.#at + this.#moreBytes < this.#neededBytes) return undefined;
    this.#join();
    if (this.isEmpty) return undefined;
    this.#asBytes = asBytes;
    this.#neededBytes = 0;
    for (;;) {
      const value = this.#element();
      if (value === undefined) return undefined;
      const whole = value === BEGUN ? undefined : this.#addToAggregate(value);
      if (whole !== undefined) return whole;
    }
  }

  #convert(reply: ReplyValue): Parsed {
    return this.#asBytes === null ? reply : valueFrom(reply, this.#asBytes);
  }

  #join(): void {
    if (this.#more.length === 0) return;
    if (this.#more.length === 1 && this.#at === this.#buffer.length) this.#buffer = this.#more[0]!;
    else this.#buffer = Buffer.concat([this.#buffer.subarray(this.#at), ...this.#more]);
    this.#view = null;
    this.#at = 0;
    this.#more = [];
    this.#moreBytes = 0;
  }

  /** Parses the next element. Returns undefined if more input is needed. */
  #element(): Parsed | typeof BEGUN | undefined {
    const buffer = this.#buffer;
    const from = this.#at + 1;
    // Most lines are short numbers, which are decoded without a call into C++.
    let [end, number] = [from, 0];
    for (const last = Math.min(from + 9, buffer.length - 2); end < last; end++) {
      const digit = buffer[end]! - 0x30;
      if (digit < 0 || digit > 9 || (number === 0 && end > from)) break;
      number = number * 10 + digit;
    }
    const isNumber = end > from && buffer[end] === CR && buffer[end + 1] === LF;
    if (!isNumber && (end = this.#lineEnd()) < 0) return undefined;
    const line = isNumber ? number : buffer.toString(undefined, from, end);
    const type = String.fromCharCode(buffer[from - 1]!);
    if (type === "$" || type === "=" || type === "!" || (type === "@" && this.sharesInput))
      return this.#blob(type, line, end + 2);
    this.#at = end + 2;
    switch (type) {
      case "*":
        return this.#begin("array", line, 1);
      case "+":
      case "-":
        return this.#convert({ kind: type === "+" ? "simple" : "error", text: String(line) });
      case ":":
        if (isNumber && this.#asBytes !== null) return number;
        return this.#convert({ kind: "integer", text: String(line) });
      case ",":
      case "(":
        return this.#convert({ kind: type === "," ? "double" : "number", text: String(line) });
      case "#":
        return this.#convert({ kind: "boolean", value: line === "t" });
      case "_":
        return this.#convert(NIL);
      case "~":
        return this.#begin("set", line, 1);
      case ">":
        return this.#begin("push", line, 1);
      case "%":
        return this.#begin("map", line, 2);
      case "|":
        return this.#begin(null, line, 2);
      default:
        throw badReply(`a reply of unknown type ${JSON.stringify(type)}`);
    }
  }

  #blob(type: string, line: string | number, from: number): Parsed | undefined {
    const length = countOf(line);
    if (length < 0) {
      this.#at = from;
      return this.#convert(NIL);
    }
    const [buffer, end] = [this.#buffer, from + length];
    if (buffer.length < end + 2) {
      this.#neededBytes = end + 2 - this.#at;
      return undefined;
    }
    if (buffer[end] !== CR || buffer[end + 1] !== LF) throw badReply("an unterminated string");
    this.#at = end + 2;
    if (type === "$" && this.#asBytes === false) {
      const text = buffer.toString(undefined, from, end);
      return text.includes("\ufffd") ? textOrBytes(buffer.subarray(from, end)) : text;
    }
    if (type === "@" || (type === "$" && this.sharesInput)) {
      const view = (this.#view ??= viewOf(buffer));
      return new (type === "@" ? EncodedReply : SharedBulk)(buffer, view, from, length);
    }
    // A long string that fills most of the input retains little else, so it needs no copy.
    const isLong = length > COPIED_BYTES_MAX && length > buffer.length * 0.9;
    const bytes = isLong ? buffer.subarray(from, end) : Buffer.from(buffer.subarray(from, end));
    if (type === "$") return this.#convert({ kind: "bulk", bytes });
    if (type === "=") return this.#convert({ kind: "verbatim", bytes: bytes.subarray(4) });
    return this.#convert({ kind: "error", text: bytes.toString("utf8") });
  }

  #begin(
    kind: AggregateKind | null,
    line: string | number,
    partsEach: number,
  ): Parsed | typeof BEGUN {
    const count = countOf(line);
    if (count < 0) return this.#convert(NIL);
    if (count === 0 && kind !== null) return this.#convert({ kind, items: [] });
    if (this.#stack.length >= DEPTH_MAX) throw badReply("a reply that is nested too deeply");
    if (count > 0) this.#stack.push({ kind, items: [], left: count * partsEach });
    return BEGUN;
  }

  /** Adds a value to the innermost open aggregate. Returns the whole reply if that completes it. */
  #addToAggregate(value: Parsed): Parsed | undefined {
    let part = value;
    for (;;) {
      const frame = this.#stack.at(-1);
      if (frame === undefined) return part;
      frame.items.push(part);
      if (--frame.left > 0) return undefined;
      this.#stack.pop();
      const { kind, items } = frame;
      if (kind === null) return undefined;
      part = (this.#asBytes === null ? { kind, items } : items) as Parsed;
    }
  }

  #lineEnd(): number {
    const buffer = this.#buffer;
    for (let at = this.#at, last = Math.min(at + SHORT_LINE, buffer.length - 1); at < last; at++) {
      if (buffer[at] === CR && buffer[at + 1] === LF) return at;
    }
    const end = buffer.indexOf("\r\n", this.#at, "latin1");
    if (end >= 0) return end;
    const length = this.#buffer.length - this.#at;
    const isLong = length > LINE_BYTES_MAX;
    if (isLong && !this.#allowsLongLines) throw badReply("an unterminated line");
    // Joining a long line after each chunk would take quadratic time, so `push` waits for its end.
    this.#neededBytes = isLong ? Infinity : length + 1;
    return -1;
  }
}

function countOf(line: string | number): number {
  if (typeof line === "number") return line;
  if (line === "-1") return -1;
  const count = Number(line);
  if (!/^\d+$/.test(line) || count > COUNT_MAX) {
    throw badReply(`an invalid length ${JSON.stringify(line.slice(0, 32))}`);
  }
  return count;
}

function badReply(what: string): DbError {
  return new DbError(
    "BAD_REPLY",
    `the server sent ${what}. Check that it is a Redis-compatible server`,
  );
}
