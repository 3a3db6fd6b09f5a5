// The shared parts of all JSON commands: parsing arguments, opening documents, and writing the
// reply once the command can no longer be rejected.
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { RecordType, type Ref } from "../../storage/keyspace.ts";
import type { JsonValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, integerArgument, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand, type RequiredRules, type RowFields } from "../define.ts";
import { NOT_AN_INTEGER, WRONG_TYPE, wrongArity } from "../errors.ts";
import { errorFor } from "../../old-data/commands/error-texts.ts";
import { JsonBudget, JsonCommandError, tooLarge } from "./budget.ts";
import { OpenDocument, type JsonSlot } from "./document.ts";
import { type ParsedJson, parseJson } from "./parse.ts";
import { missingPath, parsePath, type JsonPath } from "./path.ts";
import { select } from "./select.ts";
import { typeOfText } from "./text.ts";

/**
 * A reply that is not written yet. A string is a bulk string with one character per byte. A
 * function writes any other RESP type.
 */
export type JsonCommandReply =
  | null
  | number
  | string
  | readonly JsonCommandReply[]
  | ((reply: ReplyWriter) => void);

export const OK: JsonCommandReply = (reply) => reply.ok();
export const NO_DOCUMENT = "ERR could not perform this operation on a key that doesn't exist";

/** The length of the longest 64-bit integer in decimal, including its sign. */
const INTEGER_LENGTH_MAX = 20;

const scratch = Buffer.alloc(16 * 1024);
const scratchView = viewOf(scratch);

/** One execution of a JSON command. Its methods throw {@link JsonCommandError}. */
export class JsonCall {
  readonly context: CommandContext;
  readonly args: Args;
  readonly budget: JsonBudget;
  /** The RESP version, 2 or 3. */
  readonly protocol: number;

  constructor(context: CommandContext, args: Args, protocol: number) {
    this.context = context;
    this.args = args;
    this.budget = new JsonBudget(context);
    this.protocol = protocol;
  }

  /** Parses a path argument. A missing argument is the root in the dot syntax (`.`). */
  path(index: number): JsonPath {
    return parsePath(index < this.args.count ? this.text(index) : ".", this.budget);
  }

  value(index: number): ParsedJson {
    return parseJson(this.text(index), this.budget);
  }

  text(index: number): string {
    if (this.args.length(index) > limits.jsonBytesMax) throw tooLarge();
    return this.args.text(index);
  }

  /** @param absent The value to return if the argument is missing. */
  integer(index: number, absent = 0): number {
    const value = index < this.args.count ? integerArgument(this.args, index) : absent;
    if (Number.isNaN(value)) throw new JsonCommandError(NOT_AN_INTEGER);
    return value;
  }

  /** Opens a key's document for reading. It is valid until another document is opened. */
  read(index = 1): OpenDocument {
    return this.documentOf(index, readKey(this.context, this.args, index));
  }

  /** Opens a key's document for writing. Pass it to {@link store} after the changes. */
  open(index = 1): OpenDocument {
    return this.documentOf(index, findKey(this.context, this.args, index));
  }

  /** Like `open`, but throws if the key does not exist. */
  openExisting(): OpenDocument {
    const document = this.open();
    if (!document.exists) throw new JsonCommandError(NO_DOCUMENT);
    return document;
  }

  documentOf(index: number, ref: Ref): OpenDocument {
    if (ref !== 0 && this.context.keyspace.typeOf(ref) !== RecordType.json) {
      throw new JsonCommandError(WRONG_TYPE);
    }
    return new OpenDocument(this.switchTo(index, ref), this.budget);
  }

  /**
   * Opens the map cursor that all documents share on a key. This makes that key's `OpenDocument`
   * usable again, and invalidates those of other keys.
   */
  switchTo(index: number, ref: Ref = findKey(this.context, this.args, index)): JsonValue {
    const { args, context } = this;
    const map = context.keyspace.documents.get(0);
    map.open(context.database, args.bytes, args.view, args.offset(index), args.length(index), ref);
    return map;
  }

  /** Returns the text of a value, and charges for including it in the reply. */
  replyText(slot: JsonSlot): string {
    const text = slot.text();
    this.budget.chargeOutput(text.length);
    this.budget.scan(text.length >>> 4);
    return text;
  }

  /** Stores the changes to the document in argument 1, and returns `result`. */
  store(document: OpenDocument, result: JsonCommandReply): JsonCommandReply {
    document.prepare();
    document.store();
    this.context.events?.modified(1);
    return result;
  }
}

/**
 * Changes each value that `path` selects in the key's document. The reply has one element per
 * value. For a path without `$`, it is the result for the last value that could be changed.
 *
 * @param mismatch Describes a value of the wrong type in the error, such as "not an array".
 * @param change Returns undefined if the value has the wrong type.
 */
export function changeEach(
  call: JsonCall,
  path: JsonPath,
  mismatch: string,
  change: (slot: JsonSlot) => JsonCommandReply | undefined,
): JsonCommandReply {
  const document = call.openExisting();
  const replies = select(document.root, path.steps).map(change);
  const result = path.isDotSyntax
    ? replies.findLast((one) => one !== undefined)
    : replies.map((one) => one ?? null);
  if (result === undefined) throw new JsonCommandError(`${missingPath(path)} or ${mismatch}`);
  return call.store(document, result);
}

/** The declaration of a JSON command in a command table. */
interface JsonRow extends Omit<RowFields, "apply" | "since"> {
  /** The maximum number of arguments, including the name, if the syntax does not imply it. */
  readonly countMax?: number;
  readonly run: (call: JsonCall) => JsonCommandReply;
}

/** The rules that all JSON writes share. */
export const JSON_WRITE = {
  replay: "unchanged",
  redisReplica: "needsJson",
  blind: false,
  memory: ["collects", "decodes"],
} as const;

/** Creates commands from their declarations, with the defaults that all JSON commands share. */
export function defineJsonCommands(rows: readonly (JsonRow & RequiredRules)[]): DataCommand[] {
  return rows.map(({ run, countMax = Infinity, ...row }) =>
    defineCommand("json", {
      since: "8.0.0",
      complexity: "O(log N) per step of a simple path, plus O(M) for M values searched or returned",
      costsByValue: true,
      memory: ["collects", "decodes"],
      ...row,
      apply(context, args, reply) {
        if (args.count > countMax) reply.error(wrongArity(row.name));
        else runAndReply(run, new JsonCall(context, args, reply.protocol), reply);
      },
    }),
  );
}

/** Calls `run` and writes its reply, or the error if it throws {@link JsonCommandError}. */
export function runAndReply(
  run: (call: JsonCall) => JsonCommandReply,
  call: JsonCall,
  reply: ReplyWriter,
): void {
  try {
    write(run(call), reply);
  } catch (error) {
    if (!(error instanceof JsonCommandError)) throw error;
    reply.error(errorFor(call.context, error.message));
  }
}

function write(value: JsonCommandReply, reply: ReplyWriter): void {
  if (value === null) reply.nil();
  else if (typeof value === "function") value(reply);
  else if (typeof value === "number") reply.integer(value);
  else if (typeof value !== "string") {
    reply.array(value.length);
    for (const element of value) write(element, reply);
  } else if (value.length <= scratch.length) {
    reply.bulk(scratch, scratchView, 0, scratch.write(value, "latin1"));
  } else {
    const bytes = Buffer.from(value, "latin1");
    reply.bulk(bytes, viewOf(bytes), 0, bytes.length);
  }
}

/** Returns the reply for a JSON number: an integer if it is a 64-bit integer, or else a double. */
export function numberReply(text: string): JsonCommandReply {
  const isInteger = text.length <= INTEGER_LENGTH_MAX && typeOfText(text) === "integer";
  // Adding zero turns -0 into 0.
  if (isInteger && Number.isSafeInteger(Number(text))) return Number(text) + 0;
  const fits = isInteger && BigInt.asIntN(64, BigInt(text)) === BigInt(text);
  return (reply) => (fits ? reply.integerText(String(BigInt(text))) : reply.double(text));
}
