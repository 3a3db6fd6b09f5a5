// BITFIELD and BITFIELD_RO, which access integers of 1 to 64 bits at any bit offset in a string.
import type { Ref } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, readKey, rejectWrongType } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { parseSafeInteger } from "../integers.ts";
import { editString } from "../strings/string-edit.ts";
import { BAD_BIT_OFFSET, bitsMax, fieldOffsetArgument } from "./bit-arguments.ts";
import { FieldInteger } from "./field-integer.ts";

const OPERATION =
  "(operation=GET encoding offset:integer | " +
  "[OVERFLOW WRAP|SAT|FAIL] SET encoding offset:integer value:integer | " +
  "[OVERFLOW WRAP|SAT|FAIL] INCRBY encoding offset:integer increment:integer)";

export const bitFieldCommands: readonly DataCommand[] = defineCommands("bitmap", [
  {
    name: "bitfield",
    id: 46,
    flags: ["write", "denyoom"],
    keyAccess: ["RW access update variable_flags"],
    summary: "Reads, writes and increments integers of 1 to 64 bits at any bit offset in a string.",
    syntax: `key [${OPERATION} [${OPERATION} ...]]`,
    since: "3.2.0",
    complexity: "O(1) per operation, or O(N) if the string grows to N bytes",
    costsByValue: true,
    events: { class: "$", name: "setbit" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["padsToFields"],
    apply: (context, args, reply) => bitfield(context, args, reply, false),
  },
  {
    name: "bitfield_ro",
    id: 47,
    flags: ["readonly", "fast"],
    summary: "Reads integers of 1 to 64 bits at any bit offset in a string.",
    syntax: "key [GET encoding offset:integer [GET encoding offset:integer ...]]",
    since: "6.0.0",
    complexity: "O(1) per operation",
    apply: (context, args, reply) => bitfield(context, args, reply, true),
  },
]);

const BAD_TYPE =
  "ERR Invalid bitfield type. Use something like i16 u8. " +
  "Note that u64 is not supported but i64 is.";
const BAD_OVERFLOW = "ERR Invalid OVERFLOW type specified";

const LETTER_I = 0x69;
const LETTER_U = 0x75;

/** How to handle a result that does not fit in its field. */
type Overflow = "WRAP" | "SAT" | "FAIL";

const OVERFLOWS: readonly Overflow[] = ["WRAP", "SAT", "FAIL"];

/**
 * An iterator over the operations in the arguments. Its fields describe the current operation.
 *
 * @example
 * operations.restart();
 * while (operations.next(args)) visit(operations.offset);
 * if (operations.error !== "") reply.error(operations.error);
 */
class FieldOperations {
  kind: "GET" | "SET" | "INCRBY" = "GET";
  isSigned = false;
  /** The width of the field in bits: 1 to 64 if it is signed, 1 to 63 if it is unsigned. */
  width = 0;
  /** The offset of the field in bits. */
  offset = 0;
  /** The value to set or add. It is unspecified for GET. */
  readonly operand: FieldInteger = new FieldInteger();
  overflow: Overflow = "WRAP";
  /** The error that stopped `next`, or an empty string if there was none. */
  error = "";
  #index = 2;

  restart(): void {
    this.overflow = "WRAP";
    this.error = "";
    this.#index = 2;
  }

  /** Parses the next operation. Returns false at the end of the arguments or after an error. */
  next(args: Args): boolean {
    while (this.#index + 1 < args.count && args.is(this.#index, "OVERFLOW")) {
      const overflow = OVERFLOWS.find((word) => args.is(this.#index + 1, word));
      if (overflow === undefined) return this.#fail(BAD_OVERFLOW);
      this.overflow = overflow;
      this.#index += 2;
    }
    const index = this.#index;
    if (index >= args.count) return false;
    const remaining = args.count - 1 - index;
    if (remaining >= 2 && args.is(index, "GET")) this.kind = "GET";
    else if (remaining >= 3 && args.is(index, "SET")) this.kind = "SET";
    else if (remaining >= 3 && args.is(index, "INCRBY")) this.kind = "INCRBY";
    else return this.#fail(SYNTAX_ERROR);
    this.#index += this.kind === "GET" ? 3 : 4;
    return this.#readField(args, index);
  }

  /** Parses the type, offset and operand of the operation that starts at argument `index`. */
  #readField(args: Args, index: number): boolean {
    if (!this.#readType(args, index + 1)) return this.#fail(BAD_TYPE);
    this.offset = fieldOffsetArgument(args, index + 2, this.width);
    if (Number.isNaN(this.offset)) return this.#fail(BAD_BIT_OFFSET);
    if (this.kind === "GET") return true;
    if (this.offset + this.width > bitsMax()) return this.#fail(BAD_BIT_OFFSET);
    return this.operand.parse(args, index + 3) || this.#fail(NOT_AN_INTEGER);
  }

  /** Parses `i` or `u` followed by a width. As in Redis, the text ends at a NUL byte. */
  #readType(args: Args, index: number): boolean {
    const { bytes } = args;
    const at = args.offset(index);
    const end = at + args.length(index);
    let length = 0;
    while (at + length < end && bytes[at + length] !== 0) length++;
    if (length === 0 || (bytes[at] !== LETTER_I && bytes[at] !== LETTER_U)) return false;
    this.isSigned = bytes[at] === LETTER_I;
    this.width = parseSafeInteger(bytes, at + 1, length - 1);
    return this.width >= 1 && this.width <= (this.isSigned ? 64 : 63);
  }

  #fail(error: string): false {
    this.error = error;
    return false;
  }
}

const operations = new FieldOperations();
const oldValue = new FieldInteger();
const newValue = new FieldInteger();
const unboundedValue = new FieldInteger();

function bitfield(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  isReadOnly: boolean,
): void {
  let count = 0;
  let writtenBits = 0;
  operations.restart();
  for (; operations.next(args); count++) {
    if (operations.kind === "GET") continue;
    writtenBits = Math.max(writtenBits, operations.offset + operations.width);
  }
  if (operations.error !== "") {
    reply.error(operations.error);
    return;
  }
  if (isReadOnly && writtenBits > 0) {
    reply.error("ERR BITFIELD_RO only supports the GET subcommand");
    return;
  }
  const ref = writtenBits > 0 ? findKey(context, args, 1) : readKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  reply.array(count);
  runOperations(context, args, reply, ref, Math.ceil(writtenBits / 8));
  context.events?.modified(1);
}

/**
 * Runs the operations, which must already have been validated.
 *
 * @param found The key's record, or 0 if the key is missing.
 * @param neededLength The length in bytes that the writes need, or 0 if there are no writes.
 */
function runOperations(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  found: Ref,
  neededLength: number,
): void {
  const { keyspace } = context;
  const length = found === 0 ? 0 : keyspace.valueLengthOf(found);
  let isEdited = neededLength > length;
  let ref = isEdited ? editString(context, args, found, neededLength) : found;
  operations.restart();
  while (operations.next(args)) {
    const { offset, width, isSigned } = operations;
    const base = ref === 0 ? 0 : keyspace.valueOffsetOf(ref);
    const end = ref === 0 ? 0 : base + keyspace.valueLengthOf(ref);
    const bytes = ref === 0 ? args.bytes : keyspace.bytesOf(ref);
    oldValue.read(bytes, base, end, offset, width, isSigned);
    if (operations.kind === "GET") {
      oldValue.reply(reply);
      continue;
    }
    if (!computeNewValue()) {
      reply.nil();
      continue;
    }
    (operations.kind === "SET" ? oldValue : newValue).reply(reply);
    if (newValue.equals(oldValue)) continue;
    if (!isEdited) ref = editString(context, args, ref, neededLength);
    isEdited = true;
    const at = Math.floor(offset / 8);
    const target = keyspace.bytesToChange(ref, at, Math.ceil((offset + width) / 8) - at);
    newValue.write(target, keyspace.valueOffsetOf(ref), offset, width);
  }
}

/**
 * Computes `newValue` from `oldValue` and the current operation. Returns false on an overflow with
 * FAIL.
 */
function computeNewValue(): boolean {
  const { kind, isSigned, width, overflow, operand } = operations;
  unboundedValue.copy(operand);
  if (kind === "INCRBY") unboundedValue.add(oldValue);
  newValue.copy(unboundedValue);
  newValue.wrap(width, isSigned);
  if (newValue.equals(unboundedValue) || overflow === "WRAP") return true;
  if (overflow === "FAIL") return false;
  // A SET of an unsigned field treats a negative operand as an unsigned value of 2^63 or more.
  const isAbove = unboundedValue.high >= 0 || (kind === "SET" && !isSigned);
  newValue.saturate(width, isSigned, isAbove);
  return true;
}
