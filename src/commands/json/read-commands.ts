// Read-only JSON commands. The reply for a missing key or path differs between commands, as it does
// in RedisJSON, because clients depend on it.
import { RecordType } from "../../storage/keyspace.ts";
import { readKey } from "../arguments.ts";
import type { DataCommand } from "../command.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import { JsonCommandError } from "./budget.ts";
import {
  type JsonCommandReply,
  type JsonCall,
  defineJsonCommands,
  NO_DOCUMENT,
  numberReply,
} from "./call.ts";
import type { OpenDocument, JsonSlot } from "./document.ts";
import { missingPath, type JsonPath } from "./path.ts";
import { areEqual, select } from "./select.ts";
import {
  escaped,
  isNumeric,
  type JsonType,
  prettyPrint,
  type Layout,
  typeOfText,
  unescaped,
} from "./text.ts";

const FORMATS = ["STRING", "STRINGS", "EXPAND", "EXPAND1"];
const LAYOUT_OPTIONS = ["INDENT", "NEWLINE", "SPACE"] as const;
const ONLY_STRING_FORMAT = "ERR JSON.GET supports only FORMAT STRING";
const ARRAY_START: JsonCommandReply = (reply) => reply.simple("[");
const OBJECT_START: JsonCommandReply = (reply) => reply.simple("{");
const TRUE: JsonCommandReply = (reply) => reply.simple("true");
const FALSE: JsonCommandReply = (reply) => reply.simple("false");
const READS_PATH = { flags: ["readonly"], syntax: "key [path]", countMax: 3 } as const;

export const readCommands: readonly DataCommand[] = defineJsonCommands([
  {
    name: "json.get",
    id: 602,
    flags: ["readonly"],
    summary: "Returns the values at one or more paths as JSON, or null if the key is missing.",
    syntax: "key [INDENT indent] [NEWLINE newline] [SPACE space] [path [path ...]]",
    run: get,
  },
  {
    name: "json.mget",
    id: 603,
    flags: ["readonly"],
    summary:
      "Returns the values at one path in several documents, with null for a key without a " +
      "document.",
    syntax: "key [key ...] path",
    crossShard: "listsValues",
    run: getMany,
  },
  {
    ...READS_PATH,
    name: "json.type",
    id: 608,
    summary: "Returns the JSON type of each value at a path.",
    run: type,
  },
  {
    ...READS_PATH,
    name: "json.strlen",
    id: 620,
    summary: "Returns the length in bytes of each string at a path.",
    run: (call) => inspectTyped(call, "string", lengthOfString),
  },
  {
    ...READS_PATH,
    name: "json.arrlen",
    id: 614,
    summary: "Returns the length of each array at a path.",
    run: (call) => inspectTyped(call, "array", (slot) => slot.container!.size),
  },
  {
    ...READS_PATH,
    name: "json.objlen",
    id: 618,
    summary: "Returns how many members each object at a path contains.",
    run: (call) => inspectTyped(call, "object", (slot) => slot.container!.size),
  },
  {
    ...READS_PATH,
    name: "json.objkeys",
    id: 617,
    summary: "Returns the member names of each object at a path, in document order.",
    run: (call) => inspectTyped(call, "object", namesOf),
  },
  {
    name: "json.arrindex",
    id: 612,
    flags: ["readonly"],
    summary:
      "Returns the first index of a value in each array at a path, or -1 if it is not found.",
    syntax: "key path value [start:integer [stop:integer]]",
    countMax: 6,
    run: indexOf,
  },
  {
    ...READS_PATH,
    name: "json.resp",
    id: 623,
    summary: "Returns the values at a path as nested RESP replies.",
    run: (call) => inspectAny(call, 1, null, null, respOf),
  },
  {
    ...READS_PATH,
    name: "json.debug|memory",
    id: 624,
    countMax: 4,
    summary: "Returns the size in bytes of each value at a path, measured as compact JSON.",
    run: (call) => inspectAny(call, 2, 0, [], (slot) => call.replyText(slot).length),
  },
]);

/** Returns the length of a string value in bytes, after unescaping. */
export function lengthOfString({ content, document }: JsonSlot): number {
  document.budget.scan(content.length >>> 2);
  return unescaped(content.slice(1, -1), document.budget).length;
}

function namesOf({ container, document }: JsonSlot): string[] {
  document.budget.surcharge(container!.size);
  return container!.slots().map(nameOf);
}

function nameOf({ name, document }: JsonSlot): string {
  document.budget.chargeOutput(String(name).length);
  return unescaped(String(name), document.budget);
}

/**
 * Returns the JSON text of all matches as an array. With `isFirst`, returns only the first match,
 * or null if there is none.
 */
function textAt(
  call: JsonCall,
  document: OpenDocument,
  path: JsonPath,
  isFirst: boolean,
): string | null {
  const slots = select(document.root, path.steps);
  if (isFirst) return slots[0] === undefined ? null : call.replyText(slots[0]);
  return `[${slots.map((slot) => call.replyText(slot)).join(",")}]`;
}

/** Unless the name of a format follows it, `FORMAT` is the path of a member with that name. */
function isFormatOption({ args, budget }: JsonCall, at: number): boolean {
  if (!args.is(at, "FORMAT") || budget.isLegacy) return false;
  return budget.isStrict || (at + 1 < args.count && FORMATS.some((name) => args.is(at + 1, name)));
}

function get(call: JsonCall): JsonCommandReply {
  const { args } = call;
  const paths = new Map<string, JsonPath>();
  let pathCount = 0;
  let layout: Layout | null = null;
  for (let at = 2; at < args.count; at++) {
    const word = LAYOUT_OPTIONS.find((one) => args.is(at, one));
    if (word !== undefined) {
      if (++at === args.count) throw new JsonCommandError(SYNTAX_ERROR);
      layout ??= { indent: "", newline: "", space: "" };
      layout[word.toLowerCase() as keyof Layout] = call.text(at);
    } else if (isFormatOption(call, at)) {
      if (++at === args.count) throw new JsonCommandError(SYNTAX_ERROR);
      if (!args.is(at, "STRING")) throw new JsonCommandError(ONLY_STRING_FORMAT);
    } else if (!args.is(at, "NOESCAPE")) {
      const path = call.path(at);
      pathCount++;
      paths.set(path.given, path);
    }
  }
  const document = call.read();
  if (!document.exists) return null;
  const all = paths.size === 0 ? [call.path(args.count)] : [...paths.values()];
  const areDotSyntax = all.every(({ isDotSyntax }) => isDotSyntax);
  const isSingle = (call.budget.isLegacy ? all.length : pathCount) <= 1;
  const texts = all.map((path) => {
    const text = textAt(call, document, path, areDotSyntax);
    if (text === null) throw new JsonCommandError(missingPath(path));
    call.budget.chargeOutput(path.given.length);
    return isSingle ? text : `"${escaped(path.given)}":${text}`;
  });
  const text = isSingle ? texts[0]! : `{${texts.join(",")}}`;
  return layout === null ? text : prettyPrint(text, layout, call.budget);
}

function getMany(call: JsonCall): JsonCommandReply {
  const { args, context } = call;
  const path = call.path(args.count - 1);
  return Array.from({ length: args.count - 2 }, (_, keyNumber) => {
    const ref = readKey(context, args, keyNumber + 1);
    if (ref === 0 || context.keyspace.typeOf(ref) !== RecordType.json) return null;
    return textAt(call, call.documentOf(keyNumber + 1, ref), path, path.isDotSyntax);
  });
}

function type(call: JsonCall): JsonCommandReply {
  const path = call.path(2);
  const { exists, root } = call.read();
  const types = exists ? select(root, path.steps).map((slot) => slot.type) : null;
  const result = path.isDotSyntax ? (types?.[0] ?? null) : types;
  return call.protocol === 3 ? [result] : result;
}

/**
 * Calls `replyFor` for each value of type `wanted` at the path in argument 2. A value of another
 * type yields null, or an error if the path has no `$`.
 */
function inspectTyped(
  call: JsonCall,
  wanted: JsonType,
  replyFor: (slot: JsonSlot) => JsonCommandReply,
): JsonCommandReply {
  const path = call.path(2);
  const { exists, root } = call.read();
  if (!exists && path.isDotSyntax) return null;
  if (!exists) throw new JsonCommandError(NO_DOCUMENT);
  const slots = select(root, path.steps);
  if (!path.isDotSyntax) return slots.map((slot) => (slot.type === wanted ? replyFor(slot) : null));
  const [first] = slots;
  if (first === undefined && wanted === "object") return null;
  if (first === undefined) throw new JsonCommandError(missingPath(path));
  if (first.type === wanted) return replyFor(first);
  throw new JsonCommandError(
    `WRONGTYPE wrong type of path value - expected ${wanted} but found ${first.type}`,
  );
}

/**
 * Like `inspectTyped`, for values of any type. The reply for a missing key is `missingDotSyntax` if
 * the path has no `$`, and `missing` otherwise.
 */
function inspectAny(
  call: JsonCall,
  keyIndex: number,
  missingDotSyntax: JsonCommandReply,
  missing: JsonCommandReply,
  replyFor: (slot: JsonSlot) => JsonCommandReply,
): JsonCommandReply {
  const path = call.path(keyIndex + 1);
  const { exists, root } = call.read(keyIndex);
  if (!exists) return path.isDotSyntax ? missingDotSyntax : missing;
  const slots = select(root, path.steps);
  if (!path.isDotSyntax) return slots.map(replyFor);
  if (slots[0] === undefined) throw new JsonCommandError(missingPath(path));
  return replyFor(slots[0]);
}

function indexOf(call: JsonCall): JsonCommandReply {
  const { text } = call.value(3);
  const wanted = typeOfText(text);
  const [start, stop] = [call.integer(4), call.integer(5)];
  const result = inspectTyped(call, "array", (slot) => {
    const array = slot.container!;
    const { size } = array;
    const end = stop > 0 ? Math.min(stop, size) : size + stop;
    const first = Math.max(0, start < 0 ? size + start : Math.min(start, size - 1));
    for (let at = first; at < end; at++) {
      const element = array.at(at)!;
      call.budget.scan(element.content.length);
      if (element.type === wanted && areEqual(element.text(), text, call.budget)) return at;
    }
    return -1;
  });
  if (result === null) throw new JsonCommandError(NO_DOCUMENT);
  return result;
}

function respOf(slot: JsonSlot): JsonCommandReply {
  const { container, content, document } = slot;
  document.budget.spend(1);
  if (container !== null) {
    const replies: JsonCommandReply[] = [container.isArray ? ARRAY_START : OBJECT_START];
    for (const child of container.slots()) {
      if (!container.isArray) replies.push(nameOf(child));
      replies.push(respOf(child));
    }
    return replies;
  }
  document.budget.chargeOutput(content.length);
  if (isNumeric(slot.type)) return numberReply(content);
  if (slot.type === "string") return unescaped(content.slice(1, -1), document.budget);
  if (slot.type === "null") return null;
  return content === "true" ? TRUE : FALSE;
}
