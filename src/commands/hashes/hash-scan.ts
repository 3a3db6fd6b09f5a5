// HRANDFIELD and HSCAN, which return a subset of a hash's fields.
import type { HashValue } from "../../storage/values.ts";
import { SMALL_HASH_FIELDS_MAX } from "../../storage/keyspace.ts";
import type { DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { replyScan, type ScanFormat } from "../element-scan.ts";
import { type ElementReply, replyRandomOrPairs } from "../random-choice.ts";
import { FIELDS, readFields, readHash, replyField, replyPair } from "./open-hash.ts";

export const hashScanCommands: readonly DataCommand[] = defineCommands("hash", [
  {
    name: "hrandfield",
    id: 365,
    flags: ["readonly"],
    tips: ["nondeterministic_output"],
    summary: "Returns randomly chosen fields of a hash. With a negative count, fields can repeat.",
    syntax: "key [count:integer [WITHVALUES]]",
    since: "6.2.0",
    complexity: "O(N log M) for N fields returned out of M",
    costsByValue: true,
    apply: (context, args, reply) =>
      replyRandomOrPairs(context, args, reply, readFields, FIELDS, WITH_VALUES),
  },
  {
    name: "hscan",
    id: 366,
    flags: ["readonly"],
    tips: ["nondeterministic_output"],
    summary: "Iterates over a hash with a cursor, returning one batch of fields per call.",
    syntax: "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [NOVALUES]",
    since: "2.8.0",
    complexity: "O(1) per call with the default COUNT, O(N) for a full iteration",
    costsByValue: true,
    apply: (context, args, reply) => replyScan(context, args, reply, readHash, SCANNED_PAIRS),
  },
]);

const PAIRS: ElementReply<HashValue> = {
  writeHeader: (reply, count) => reply.array(reply.protocol === 3 ? count : count * 2),
  write(hash, reply) {
    if (reply.protocol === 3) reply.array(2);
    replyPair(hash, reply);
  },
  bytesOf: (hash) => hash.fieldLength + hash.valueLength,
};

const WITH_VALUES = { word: "WITHVALUES", shape: PAIRS };

const SCANNED_FIELDS: ScanFormat<HashValue> = {
  parts: 1,
  wholeCountMax: SMALL_HASH_FIELDS_MAX,
  nameOffset: (hash) => hash.fieldOffset,
  nameLength: (hash) => hash.fieldLength,
  write: replyField,
};
const SCANNED_PAIRS: ScanFormat<HashValue> = {
  ...SCANNED_FIELDS,
  parts: 2,
  write: replyPair,
  option: { word: "NOVALUES", format: SCANNED_FIELDS },
};
