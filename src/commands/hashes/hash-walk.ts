// Commands that show a part of a hash: HRANDFIELD, HSCAN.
import { type HashValue, LISTED_FIELDS_MAX } from "../../keyspace/values.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { replyScan, type ScanShape } from "../element-scan.ts";
import { BAD_CURSOR, SYNTAX_ERROR } from "../errors.ts";
import {
  type ElementReply,
  parseRandomCount,
  randomIndex,
  replyRandomElements,
} from "../random-choice.ts";
import { parseCursor } from "../keys/scan.ts";
import { readFields, readHash, replyField, replyFieldValue } from "./open-hash.ts";

/** Commands that show a part of a hash. */
export const hashWalkCommands: readonly DataCommand[] = defineCommands("hash", [
  {
    name: "hrandfield",
    flags: ["readonly"],
    tips: ["nondeterministic_output"],
    summary: "Fields of a hash chosen at random; a negative count may choose one several times.",
    syntax: "key [count:integer [WITHVALUES]]",
    since: "6.2.0",
    complexity: "O(N log M) for N fields out of M",
    costsByValue: true,
    apply: hrandfield,
  },
  {
    name: "hscan",
    flags: ["readonly"],
    tips: ["nondeterministic_output"],
    summary: "Walks the fields of a hash in steps, from cursor to cursor.",
    syntax: "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [NOVALUES]",
    since: "2.8.0",
    complexity: "O(1) per call with the default COUNT, O(N) for a whole walk",
    costsByValue: true,
    apply: hscan,
  },
]);

const FIELDS: ElementReply<HashValue> = {
  announce: (reply, count) => reply.array(count),
  write: replyField,
  bytesOf: (hash) => hash.fieldLength,
};

const PAIRS: ElementReply<HashValue> = {
  announce: (reply, count) => reply.array(reply.protocol === 3 ? count : count * 2),
  write(hash, reply) {
    if (reply.protocol === 3) reply.array(2);
    replyField(hash, reply);
    replyFieldValue(hash, reply);
  },
  bytesOf: (hash) => hash.fieldLength + hash.valueLength,
};

const nameOffset = (hash: HashValue): number => hash.fieldOffset;
const nameLength = (hash: HashValue): number => hash.fieldLength;
const isOver = (hash: HashValue): boolean => hash.isExpired;
const SCANNED_FIELDS: ScanShape<HashValue> = {
  parts: 1,
  wholeCountMax: LISTED_FIELDS_MAX,
  nameOffset,
  nameLength,
  isOver,
  write: replyField,
};
const SCANNED_PAIRS: ScanShape<HashValue> = {
  parts: 2,
  wholeCountMax: LISTED_FIELDS_MAX,
  nameOffset,
  nameLength,
  isOver,
  write(hash, reply) {
    replyField(hash, reply);
    replyFieldValue(hash, reply);
  },
  option: { word: "NOVALUES", shape: SCANNED_FIELDS },
};

function hrandfield(context: CommandContext, args: Args, reply: Reply): void {
  if (args.count === 2) {
    replyOne(context, args, reply);
    return;
  }
  const isPairs = args.count === 4 && args.is(3, "WITHVALUES");
  const count = parseRandomCount(args, 2, isPairs, reply);
  if (Number.isNaN(count)) return;
  if (args.count > 3 && !isPairs) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const hash = readFields(context, args, reply);
  if (hash === null) return;
  replyRandomElements(context, hash, count, isPairs ? PAIRS : FIELDS, reply);
}

function replyOne(context: CommandContext, args: Args, reply: Reply): void {
  const hash = readFields(context, args, reply);
  if (hash === null) return;
  if (hash.seekIndex(randomIndex(context, hash.count))) replyField(hash, reply);
  else reply.nil();
}

function hscan(context: CommandContext, args: Args, reply: Reply): void {
  const cursor = parseCursor(args, 2);
  if (Number.isNaN(cursor)) {
    reply.error(BAD_CURSOR);
    return;
  }
  const hash = readHash(context, args, reply);
  if (hash === null) return;
  replyScan(hash, cursor, args, SCANNED_PAIRS, reply);
}
