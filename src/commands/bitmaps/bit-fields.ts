// BITFIELD and BITFIELD_RO: integers of any width at any bit of a string.
import type { Ref } from "../../keyspace/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { findKey, readKey, refuseWrongType } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { editString } from "../strings/string-room.ts";
import { FieldInteger } from "./field-integer.ts";
import { FieldOperations } from "./field-operations.ts";

const OPERATION =
  "(operation=GET encoding offset:integer | " +
  "[OVERFLOW WRAP|SAT|FAIL] SET encoding offset:integer value:integer | " +
  "[OVERFLOW WRAP|SAT|FAIL] INCRBY encoding offset:integer increment:integer)";

/** Commands on integers within strings. */
export const bitFieldCommands: readonly DataCommand[] = defineCommands("bitmap", [
  {
    name: "bitfield",
    flags: ["write", "denyoom"],
    keyAccess: ["RW access update variable_flags"],
    summary: "Reads, sets and adds to integers of 1 to 64 bits at any place in a string.",
    syntax: `key [${OPERATION} [${OPERATION} ...]]`,
    since: "3.2.0",
    complexity: "O(1) for each operation, O(N) in the bytes of a value that grows",
    costsByValue: true,
    apply: (context, args, reply) => bitfield(context, args, reply, false),
  },
  {
    name: "bitfield_ro",
    flags: ["readonly", "fast"],
    summary: "Reads integers of 1 to 64 bits at any place in a string.",
    syntax: "key [GET encoding offset:integer [GET encoding offset:integer ...]]",
    since: "6.0.0",
    complexity: "O(1) for each operation",
    apply: (context, args, reply) => bitfield(context, args, reply, true),
  },
]);

const operations = new FieldOperations();
const old = new FieldInteger();
const made = new FieldInteger();
const wanted = new FieldInteger();

function bitfield(context: CommandContext, args: Args, reply: Reply, readsOnly: boolean): void {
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
  if (readsOnly && writtenBits > 0) {
    reply.error("ERR BITFIELD_RO only supports the GET subcommand");
    return;
  }
  const ref = writtenBits > 0 ? findKey(context, args, 1) : readKey(context, args, 1);
  if (refuseWrongType(context, ref, reply)) return;
  reply.array(count);
  run(context, args, reply, ref, Math.ceil(writtenBits / 8));
}

/** Runs the operations, which are known to be right. */
function run(
  context: CommandContext,
  args: Args,
  reply: Reply,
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
    old.read(bytes, base, end, offset, width, isSigned);
    if (operations.kind === "GET") {
      old.reply(reply);
      continue;
    }
    if (!compute()) {
      reply.nil();
      continue;
    }
    (operations.kind === "SET" ? old : made).reply(reply);
    if (made.equals(old)) continue;
    if (!isEdited) ref = editString(context, args, ref, neededLength);
    isEdited = true;
    made.write(keyspace.bytesOf(ref), keyspace.valueOffsetOf(ref), offset, width);
  }
}

/** Works out `made` from `old` and the operation; false for an overflow that fails. */
function compute(): boolean {
  const { kind, isSigned, width, overflow, operand } = operations;
  wanted.copy(operand);
  if (kind === "INCRBY") wanted.add(old);
  made.copy(wanted);
  made.wrap(width, isSigned);
  if (made.equals(wanted) || overflow === "WRAP") return true;
  if (overflow === "FAIL") return false;
  // To a field without a sign, a negative number that is set is one above 2^63.
  const isAbove = wanted.high >= 0 || (kind === "SET" && !isSigned);
  made.saturate(width, isSigned, isAbove);
  return true;
}
