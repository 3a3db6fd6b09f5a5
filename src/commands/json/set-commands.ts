// JSON commands that set, merge or delete whole values.
import { removeKey } from "../arguments.ts";
import type { DataCommand } from "../command.ts";
import { SYNTAX_ERROR, wrongArity } from "../errors.ts";
import { NOT_STATIC } from "../reworded-errors.ts";
import type { CommandEvents } from "../events.ts";
import { eventRanks } from "../internal/event-ranks.ts";
import { JsonCommandError, requireDepth } from "./budget.ts";
import {
  type JsonCommandReply,
  type JsonCall,
  defineJsonCommands,
  JSON_WRITE,
  OK,
} from "./call.ts";
import type { JsonContainer, OpenDocument, JsonSlot } from "./document.ts";
import { lastMultiSet } from "./last-multi-set.ts";
import type { ParsedJson } from "./parse.ts";
import { missingPath, type JsonPath, type PathStep } from "./path.ts";
import { select } from "./select.ts";
import { eachChild, typeOfText } from "./text.ts";

const NOT_AT_ROOT = "ERR new objects must be created at the root";
const BAD_INDEX = "ERR array index out of range";

const CONDITIONS = ["NX", "XX"] as const;

const REMOVES = {
  flags: ["write"],
  keyAccess: ["RW delete"],
  syntax: "key [path]",
  countMax: 3,
  run: remove,
  ...JSON_WRITE,
  events: { class: "d", name: "json.del" },
  feed: "removesFromDocument",
} as const;

export const setCommands: readonly DataCommand[] = defineJsonCommands([
  {
    name: "json.set",
    id: 601,
    flags: ["write", "denyoom"],
    keyAccess: ["RW update"],
    summary:
      "Replaces the values at a path, or adds an object member. Returns null if nothing was set.",
    syntax: "key path value [condition=NX|XX]",
    ...JSON_WRITE,
    events: { class: "d", name: "json.set" },
    feed: "sameCommand",
    run: set,
  },
  {
    name: "json.mset",
    id: 604,
    flags: ["write", "denyoom"],
    keyAccess: ["RW update"],
    summary:
      "Sets values in several documents atomically. All paths are resolved before the first " +
      "change.",
    syntax: "key path value [key path value ...]",
    ...JSON_WRITE,
    events: { class: "d", name: "json.mset", keys: "all" },
    feed: "setsDocuments",
    crossShard: "setsAll",
    run: setMany,
  },
  {
    name: "json.merge",
    id: 605,
    flags: ["write", "denyoom"],
    keyAccess: ["RW update"],
    summary:
      "Applies a merge patch (RFC 7396) to the values at a path. A null in the patch deletes a " +
      "member.",
    syntax: "key path value",
    ...JSON_WRITE,
    events: { class: "d", name: "json.merge" },
    feed: "sameCommand",
    run: merge,
  },
  {
    ...REMOVES,
    name: "json.del",
    id: 606,
    summary:
      "Deletes the values at a path and returns their count. Deletes the key if nothing is left.",
  },
  { ...REMOVES, name: "json.forget", id: 607, summary: "An alias of JSON.DEL." },
]);

/**
 * The destination of a write. If `newMember` is null, the values in `slots` are replaced.
 * Otherwise, `slots` has one object, to which a member of that name is added.
 */
interface WriteTarget {
  readonly slots: readonly JsonSlot[];
  readonly newMember: string | null;
}

const NO_TARGET: WriteTarget = { slots: [], newMember: null };

/** Whether a path consists of single names and indexes. */
function isStatic(steps: readonly PathStep[]): boolean {
  return steps.every(
    (step) =>
      (step.kind === "names" && step.names.length === 1) ||
      (step.kind === "indexes" && step.indexes.length === 1),
  );
}

/** @param condition With `NX` only a new value may be written, with `XX` only an existing one. */
function findTarget(
  document: OpenDocument,
  { steps }: JsonPath,
  condition: "NX" | "XX" | null,
): WriteTarget {
  const { root } = document;
  if (!document.exists) {
    if (condition === "XX") return NO_TARGET;
    if (steps.length > 0) throw new JsonCommandError(NOT_AT_ROOT);
    return { slots: [root], newMember: null };
  }
  const slots = select(root, steps);
  if (slots.length > 0) return condition === "NX" ? NO_TARGET : { slots, newMember: null };
  if (condition === "XX") return NO_TARGET;
  if (!isStatic(steps)) throw new JsonCommandError(NOT_STATIC);
  const last = steps.at(-1)!;
  if (last.kind !== "names") throw new JsonCommandError(BAD_INDEX);
  const parent = select(root, steps.slice(0, -1))[0];
  return parent?.type === "object" ? { slots: [parent], newMember: last.names[0]! } : NO_TARGET;
}

/** Writes a value to a target, and returns whether it was written anywhere. */
function put({ slots, newMember }: WriteTarget, value: ParsedJson): boolean {
  for (const slot of outermost(slots)) {
    requireDepth(slot.depth + (newMember === null ? 0 : 1) + value.depth);
    if (newMember === null) slot.set(value.text);
    else slot.container!.add(newMember, value.text);
  }
  return slots.length > 0;
}

/** Returns the current slot at the location of a slot that was selected before other changes. */
function relocate(slot: JsonSlot): JsonSlot | null {
  slot.document.budget.spend(1 + (slot.depth >>> 2));
  return slot.relocated();
}

/** Returns the slots without duplicates, and without those nested inside another given slot. */
export function outermost(slots: readonly JsonSlot[]): readonly JsonSlot[] {
  if (slots.length < 2) return slots;
  const all = new Set(slots);
  return [...all].filter((slot) => {
    slot.document.budget.spend(slot.depth >>> 3);
    let ancestor = slot.parent;
    while (ancestor !== null && !all.has(ancestor.slot)) ancestor = ancestor.slot.parent;
    return ancestor === null;
  });
}

function set(call: JsonCall): JsonCommandReply {
  const { args } = call;
  const condition = args.count === 5 ? CONDITIONS.find((word) => args.is(4, word)) : undefined;
  if (args.count > 4 && condition === undefined) throw new JsonCommandError(SYNTAX_ERROR);
  const document = call.open();
  const [path, value] = [call.path(2), call.value(3)];
  const target = findTarget(document, path, condition ?? null);
  return call.store(document, put(target, value) ? OK : null);
}

/** A key of JSON.MSET, with the index of the first argument that names it. */
interface OpenKey {
  readonly index: number;
  readonly document: OpenDocument;
  /**
   * True if this key's key-path-value triples may have a different effect as separate JSON.SETs.
   */
  isInterdependent: boolean;
}

/** A key, path and value of JSON.MSET, with the index of its first argument. */
interface Triple {
  readonly index: number;
  readonly key: OpenKey;
  readonly path: JsonPath;
  readonly value: ParsedJson;
  /** Null if the path can be resolved only after the preceding writes. */
  readonly target: WriteTarget | null;
}

/**
 * As in RedisJSON, all paths are resolved before the first write, and a value whose location does
 * not exist is skipped. Before `redis8`, each path sees the preceding writes, and a
 * missing location is an error.
 */
function setMany(call: JsonCall): JsonCommandReply {
  const { args } = call;
  const { isLegacy, isStrict } = call.budget;
  if (args.count % 3 !== 1) throw new JsonCommandError(wrongArity("json.mset"));
  const keys = new Map<string, OpenKey>();
  const triples: Triple[] = [];
  for (let index = 1; index < args.count; index += 3) {
    const name = call.text(index);
    const isRepeated = keys.has(name);
    if (isRepeated) call.switchTo(index);
    else keys.set(name, { index, document: call.open(index), isInterdependent: false });
    const key = keys.get(name)!;
    const [path, value] = [call.path(index + 1), call.value(index + 2)];
    const mayDefer = isRepeated && !isLegacy && !isStrict;
    const target = mayDefer
      ? tryFindTarget(key.document, path)
      : findTarget(key.document, path, null);
    if (isLegacy && !put(target!, value)) {
      throw new JsonCommandError(`${missingPath(path)}, and no object to make it in`);
    }
    triples.push({ index, key, path, value, target });
  }
  const written = isLegacy ? triples : triples.filter((triple) => putTriple(call, triple));
  for (const step of ["prepare", "store"] as const) {
    for (const { index, document } of keys.values()) {
      call.switchTo(index);
      document[step]();
    }
  }
  const indexOf = ({ index }: Triple | OpenKey): number => index;
  lastMultiSet.triples = written.filter(({ key }) => !key.isInterdependent).map(indexOf);
  lastMultiSet.wholeKeys = [...keys.values()].filter((key) => key.isInterdependent).map(indexOf);
  if (call.context.events) emitForTriples(call.context.events, triples, written);
  return OK;
}

/** Emits one event for each written key, in the place of its first triple. */
function emitForTriples(events: CommandEvents, all: readonly Triple[], written: Triple[]): void {
  const keys = new Set(written.map(({ key }) => key));
  for (const { index, key } of all) {
    if (index === key.index && (keys.has(key) || key.isInterdependent)) events.modified(index);
    eventRanks.advance();
  }
}

/**
 * Returns null instead of an error, which `putTriple` raises if the preceding writes do not help.
 */
function tryFindTarget(document: OpenDocument, path: JsonPath): WriteTarget | null {
  try {
    return findTarget(document, path, null);
  } catch (error) {
    if (!(error instanceof JsonCommandError)) throw error;
    return null;
  }
}

/** Writes to the locations of a triple's target that remain. Returns whether there were any. */
function putTriple(call: JsonCall, { index, key, path, value, target }: Triple): boolean {
  call.switchTo(index);
  if (target === null) {
    key.isInterdependent = true;
    return put(findTarget(key.document, path, null), value);
  }
  const { newMember } = target;
  const isFree = (slot: JsonSlot): boolean =>
    newMember === null || (slot.type === "object" && slot.container!.get(newMember) === null);
  const slots = outermost(target.slots)
    .map(relocate)
    .filter((slot): slot is JsonSlot => slot !== null && isFree(slot));
  if (slots.length > 0 && key.document.isChanged && !isFixed(path)) key.isInterdependent = true;
  return put({ slots, newMember }, value);
}

/** Whether a path names the same location in every document. */
function isFixed({ steps }: JsonPath): boolean {
  return isStatic(steps) && steps.every((step) => step.kind !== "indexes" || step.indexes[0]! >= 0);
}

function merge(call: JsonCall): JsonCommandReply {
  const document = call.open();
  const [path, value] = [call.path(2), call.value(3)];
  const target = findTarget(document, path, null);
  // A new value is stored as it is given, including its nulls.
  if (!document.exists || target.newMember !== null) {
    return call.store(document, put(target, value) ? OK : null);
  }
  const { isLegacy } = call.budget;
  for (const match of isLegacy ? outermost(target.slots) : target.slots) {
    // Patching an outer match may have replaced or removed an inner one.
    const slot = isLegacy ? match : relocate(match);
    if (slot === null) continue;
    requireDepth(slot.depth + value.depth);
    patch(slot, value.text);
  }
  return call.store(document, target.slots.length > 0 ? OK : null);
}

function patch(slot: JsonSlot, text: string): void {
  if (typeOfText(text) !== "object") {
    slot.set(text);
    return;
  }
  if (slot.type !== "object") slot.set("{}");
  const object = slot.container!;
  eachChild(text, slot.document.budget, (child, name) => {
    const member = object.get(name);
    if (child !== "null") patch(member ?? object.add(name, "null"), child);
    else if (member !== null) object.remove(new Set([member]));
  });
}

function remove(call: JsonCall): JsonCommandReply {
  const path = call.path(2);
  const document = call.open();
  if (!document.exists) return 0;
  if (path.steps.length === 0) return removeDocument(call, 1);
  const slots = outermost(select(document.root, path.steps));
  const byParent = new Map<JsonContainer, Set<JsonSlot>>();
  for (const slot of slots) {
    byParent.set(slot.parent!, (byParent.get(slot.parent!) ?? new Set<JsonSlot>()).add(slot));
  }
  const root = document.root.container;
  if (!call.budget.isLegacy && root !== null && byParent.get(root)?.size === root.size) {
    // As in RedisJSON 8, the key is removed together with the last child of its root.
    return removeDocument(call, slots.length);
  }
  for (const [parent, children] of byParent) parent.remove(children);
  return call.store(document, slots.length);
}

function removeDocument({ context, args }: JsonCall, count: number): number {
  removeKey(context, args, 1);
  context.events?.modified(1);
  return count;
}
