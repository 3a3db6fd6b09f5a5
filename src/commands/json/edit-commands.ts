// JSON commands that modify values of a specific type in place: numbers, strings, booleans and
// arrays.
import type { DataCommand } from "../command.ts";
import { JsonCommandError, requireDepth } from "./budget.ts";
import {
  type JsonCommandReply,
  type JsonCall,
  changeEach,
  defineJsonCommands,
  JSON_WRITE,
  numberReply,
} from "./call.ts";
import type { JsonContainer } from "./document.ts";
import { addOrMultiply } from "./numbers.ts";
import type { ParsedJson } from "./parse.ts";
import { missingPath } from "./path.ts";
import { lengthOfString } from "./read-commands.ts";
import { select } from "./select.ts";
import { outermost } from "./set-commands.ts";
import { isNumeric, typeOfText } from "./text.ts";

const GROWS = {
  flags: ["write", "denyoom"],
  keyAccess: ["RW access update"],
  ...JSON_WRITE,
  feed: "sameCommand",
} as const;
const SHRINKS = {
  flags: ["write"],
  keyAccess: ["RW access delete"],
  ...JSON_WRITE,
  feed: "sameCommand",
} as const;

export const editCommands: readonly DataCommand[] = defineJsonCommands([
  {
    ...GROWS,
    name: "json.numincrby",
    id: 609,
    summary: "Adds a number to each number at a path and returns the results.",
    syntax: "key path value",
    events: { class: "d", name: "json.numincrby" },
    run: (call) => changeNumbers(call, false),
  },
  {
    ...GROWS,
    name: "json.nummultby",
    id: 610,
    summary: "Multiplies each number at a path by a factor and returns the results.",
    syntax: "key path value",
    events: { class: "d", name: "json.nummultby" },
    run: (call) => changeNumbers(call, true),
  },
  {
    ...GROWS,
    name: "json.strappend",
    id: 619,
    summary: "Appends a JSON string to each string at a path and returns the new lengths.",
    syntax: "key [path] value",
    countMax: 4,
    events: { class: "d", name: "json.strappend" },
    run: appendString,
  },
  {
    ...GROWS,
    name: "json.toggle",
    id: 621,
    summary: "Inverts each boolean at a path and returns the results.",
    syntax: "key path",
    events: { class: "d", name: "json.toggle" },
    run: toggle,
  },
  {
    ...SHRINKS,
    name: "json.clear",
    id: 622,
    summary:
      "Empties the arrays and objects at a path and sets numbers to 0. Returns how many values " +
      "changed.",
    syntax: "key [path]",
    countMax: 3,
    events: { class: "d", name: "json.clear" },
    run: clear,
  },
  {
    ...GROWS,
    name: "json.arrappend",
    id: 611,
    summary: "Appends values to each array at a path and returns the new lengths.",
    syntax: "key path value [value ...]",
    events: { class: "d", name: "json.arrappend" },
    run: (call) => insert(call, null, 3),
  },
  {
    ...GROWS,
    name: "json.arrinsert",
    id: 613,
    summary: "Inserts values before an index in each array at a path and returns the new lengths.",
    syntax: "key path index:integer value [value ...]",
    complexity: "O(D log N), where D is the distance to the nearer end of the array",
    events: { class: "d", name: "json.arrinsert" },
    run: (call) => insert(call, call.integer(3), 4),
  },
  {
    ...SHRINKS,
    name: "json.arrpop",
    id: 615,
    summary: "Removes and returns one element, by default the last, of each array at a path.",
    syntax: "key [path [index:integer]]",
    complexity: "O(D log N), where D is the distance to the nearer end of the array",
    countMax: 4,
    events: { class: "d", name: "json.arrpop" },
    run: pop,
  },
  {
    ...SHRINKS,
    name: "json.arrtrim",
    id: 616,
    summary: "Keeps only a range of each array at a path and returns the new lengths.",
    syntax: "key path start:integer stop:integer",
    complexity: "O(M log N) for M elements removed",
    events: { class: "d", name: "json.arrtrim" },
    run: trim,
  },
]);

function valueOfType(call: JsonCall, index: number, wanted: "number" | "string"): string {
  const { text } = call.value(index);
  const type = typeOfText(text);
  if (wanted === (isNumeric(type) ? "number" : type)) return text;
  throw new JsonCommandError(`ERR expected a ${wanted} as JSON but found ${type}`);
}

function changeNumbers(call: JsonCall, isProduct: boolean): JsonCommandReply {
  const path = call.path(2);
  const operand = valueOfType(call, 3, "number");
  const document = call.openExisting();
  const results = select(document.root, path.steps).map((slot) => {
    if (!isNumeric(slot.type)) return null;
    call.budget.spend((slot.content.length + operand.length) >>> 3);
    slot.set(addOrMultiply(slot.content, operand, isProduct));
    return slot.content;
  });
  const last = results.findLast((result) => result !== null);
  // Followers apply the command without the client's RESP version, so the version must not affect
  // the data or the charged work.
  if (call.protocol === 3)
    return call.store(
      document,
      results.map((text) => text && numberReply(text)),
    );
  if (!path.isDotSyntax) return call.store(document, `[${results.map(String).join(",")}]`);
  if (last !== undefined) return call.store(document, last);
  throw new JsonCommandError(`${missingPath(path)} or does not contains a number`);
}

function appendString(call: JsonCall): JsonCommandReply {
  const { count } = call.args;
  const tail = valueOfType(call, count - 1, "string").slice(1);
  return changeEach(call, call.path(count === 4 ? 2 : count), "not a string", (slot) => {
    if (slot.type !== "string") return undefined;
    slot.set(slot.content.slice(0, -1) + tail);
    return lengthOfString(slot);
  });
}

function toggle(call: JsonCall): JsonCommandReply {
  const path = call.path(2);
  return changeEach(call, path, "not a bool", (slot) => {
    if (slot.type !== "boolean") return undefined;
    const value = slot.content === "false";
    slot.set(String(value));
    return path.isDotSyntax ? String(value) : Number(value);
  });
}

function clear(call: JsonCall): JsonCommandReply {
  const path = call.path(2);
  const document = call.openExisting();
  const full = select(document.root, path.steps).filter((slot) =>
    isNumeric(slot.type) ? Number(slot.content) !== 0 : (slot.container?.size ?? 0) > 0,
  );
  const slots = outermost(full);
  for (const slot of slots) {
    if (isNumeric(slot.type)) slot.set("0");
    else slot.set(slot.type === "array" ? "[]" : "{}");
  }
  return call.store(document, slots.length);
}

function changeArrays(
  call: JsonCall,
  change: (array: JsonContainer) => JsonCommandReply,
): JsonCommandReply {
  return changeEach(call, call.path(2), "not an array", (slot) =>
    slot.type === "array" ? change(slot.container!) : undefined,
  );
}

/** @param index The index to insert before, or null to append. */
function insert(call: JsonCall, index: number | null, firstValue: number): JsonCommandReply {
  const values: ParsedJson[] = [];
  for (let at = firstValue; at < call.args.count; at++) values.push(call.value(at));
  const depth = values.reduce((deepest, value) => Math.max(deepest, value.depth), 0);
  const texts = values.map(({ text }) => text);
  return changeArrays(call, (array) => {
    const at = index !== null && index < 0 ? array.size + index : (index ?? array.size);
    if (at < 0 || at > array.size) throw new JsonCommandError("ERR index out of bounds");
    requireDepth(array.slot.depth + 1 + depth);
    array.insert(at, texts);
    return array.size;
  });
}

/** Clamps an index to an array of `size` elements. A negative index counts from the end. */
function clampIndex(index: number, size: number): number {
  return index < 0 ? Math.max(0, size + index) : Math.min(index, size - 1);
}

function pop(call: JsonCall): JsonCommandReply {
  const index = call.integer(3, -1);
  return changeArrays(call, (array) => {
    if (array.size === 0) return null;
    const at = clampIndex(index, array.size);
    const text = call.replyText(array.at(at)!);
    array.removeRange(at, at + 1);
    return text;
  });
}

function trim(call: JsonCall): JsonCommandReply {
  const [start, stop] = [call.integer(3), call.integer(4)];
  return changeArrays(call, (array) => {
    const { size } = array;
    const from = start < 0 ? clampIndex(start, size) : start;
    const to = Math.min(size, clampIndex(stop, size) + 1);
    array.removeRange(from < to ? to : 0, size);
    if (from < to) array.removeRange(0, from);
    return array.size;
  });
}
