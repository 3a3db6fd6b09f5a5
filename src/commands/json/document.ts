// The in-memory view of a JSON document during one command. Its pieces (the stored map entries, see
// pieces.ts) are loaded on demand, changed in memory, and stored at the end. Recursion follows the
// nesting of values, which `jsonDepthMax` limits.
import { limits } from "../../base/limits/limits.ts";
import type { JsonValue } from "../../storage/values.ts";
import type { JsonBudget } from "./budget.ts";
import { divide } from "./divide.ts";
import {
  type JsonBranch,
  branchOf,
  contentOf,
  entryOf,
  keyOf,
  type ChildName,
  type Piece,
  Pieces,
  ROOT_KEY,
} from "./pieces.ts";
import { eachChildRange, isNumeric, isVector, type JsonType, typeOfText } from "./text.ts";

/** Up to this number of members, a search through them is cheaper than building a map. */
const SEARCHED_MEMBERS_MAX = 32;

/**
 * A document with the uncommitted changes of one command.
 *
 * @example
 * const document = new OpenDocument(map, budget);
 * document.root.container?.get("name")?.set('"Ann"');
 * document.prepare();
 * document.store();
 */
export class OpenDocument {
  readonly budget: JsonBudget;
  readonly pieces: Pieces;
  /** Contains the JSON value `null` if the document does not exist yet. */
  readonly root: JsonSlot;
  exists: boolean;
  isChanged = false;
  #dropped: JsonBranch[] | null = null;

  /** @param map Must be open on the document's key whenever a method is called. */
  constructor(map: JsonValue, budget: JsonBudget) {
    this.budget = budget;
    this.pieces = new Pieces(map, budget);
    const piece = this.pieces.find(0, "");
    this.exists = piece !== null;
    this.root = new JsonSlot(this, null, piece ?? { name: "", order: 1, content: "null" });
  }

  /** Records that a value was removed or replaced, so that `prepare` deletes its pieces. */
  drop(slot: JsonSlot): void {
    const branch = branchOf(slot.content);
    if (slot === this.root) this.exists = this.pieces.isReplaced = true;
    else if (branch !== null) (this.#dropped ??= []).push(branch);
  }

  /** Allocates the ID of a new branch: an array or object whose children are separate pieces. */
  nextId(): number {
    this.root.isDirty = true;
    return this.root.order++;
  }

  /**
   * Computes the entries to write. This is the last step that can reject the command, and the
   * document must not be read after it.
   */
  prepare(): void {
    const { pieces, root } = this;
    if (!this.isChanged) return;
    if (pieces.isReplaced) root.order = 1;
    else if (this.#dropped !== null) {
      const droppedIds = new Set<number>();
      for (const branch of this.#dropped) pieces.drop(branch, droppedIds);
    }
    root.flush();
    if (root.isDirty || !pieces.hasChanges) pieces.change(ROOT_KEY, entryOf(root));
    pieces.requireWithinLimits();
  }

  /** Writes the entries that `prepare` computed. */
  store(): void {
    if (this.isChanged) this.pieces.write();
  }
}

/** A location in a document, with the value at that location. */
export class JsonSlot implements Piece {
  readonly document: OpenDocument;
  readonly parent: JsonContainer | null;
  /** The number of enclosing arrays and objects. */
  readonly depth: number;
  name: ChildName;
  order: number;
  /** The content as read or set. Nested changes stay in the container until `flush` runs. */
  content: string;
  /** True if the slot differs from the entry that is stored under its key. */
  isDirty = false;
  #container: JsonContainer | null = null;
  /** The text of `content`, cached so that a value that is selected many times uses memory once. */
  #text: string | null = null;

  constructor(
    document: OpenDocument,
    parent: JsonContainer | null,
    { name, order, content }: Piece,
    isCharged = false,
  ) {
    if (!isCharged) document.budget.spend(1);
    this.document = document;
    this.parent = parent;
    this.depth = parent === null ? 0 : parent.slot.depth + 1;
    this.name = name;
    this.order = order;
    this.content = content;
  }

  get type(): JsonType {
    const branch = branchOf(this.content);
    if (branch !== null) return branch.isArray ? "array" : "object";
    const type = typeOfText(this.content);
    // Distinguishing an integer from another number reads all its digits.
    if (isNumeric(type)) this.document.budget.surcharge(this.content.length >>> 7);
    return type;
  }

  /** Whether the content is a long array of numbers, which stays one piece until it is edited. */
  get isVector(): boolean {
    const { content, document } = this;
    if (content.length <= limits.jsonPieceBytesMax || document.budget.dividesVectors) return false;
    return isVector(content);
  }

  /** The children of the value, or null if it is not an array or object. */
  get container(): JsonContainer | null {
    if (this.#container !== null) return this.#container;
    const { content } = this;
    const branch = branchOf(content);
    if (branch === null && content[0] !== "[" && content[0] !== "{") return null;
    return (this.#container = new JsonContainer(this, branch));
  }

  /** Returns the value as compact JSON text. */
  text(): string {
    const container = this.#container;
    if (container?.isChanged) return container.text();
    const { budget, pieces } = this.document;
    // Log entries from before `redis8` bypass the cache, so that their cost is unchanged.
    if (this.#text === null || budget.isLegacy) this.#text = pieces.textOf(this.content);
    return this.#text;
  }

  /**
   * Returns the slot that is currently at the same location, or null if the location no longer
   * exists. Enclosing values may have been replaced or removed, but no array may have changed its
   * length.
   */
  relocated(): JsonSlot | null {
    const { parent, name } = this;
    if (parent === null) return this;
    const container = parent.slot.relocated()?.container;
    const slot =
      typeof name === "string" ? container?.get(name) : container?.at(name - parent.edge);
    return slot ?? null;
  }

  /** @param text Compact JSON. The caller has checked the depth limit for this location. */
  set(text: string): void {
    this.document.budget.chargeOutput(text.length);
    this.document.drop(this);
    this.content = text;
    this.#container = this.#text = null;
    this.isDirty = true;
    this.touch();
  }

  /** Marks the ancestors as changed, because this value or a descendant has changed. */
  touch(): void {
    if (this.parent === null) this.document.isChanged = true;
    else this.parent.touch(this.name);
  }

  /** Updates `content` to the form to store, and queues the changes of all descendants. */
  flush(): void {
    const isLong = this.content.length > limits.jsonPieceBytesMax && !this.isVector;
    const container = this.#container;
    let { content } = this;
    if (container === null) {
      if (isLong && this.isDirty) content = divide(this.document, content);
    } else if (container.isChanged || (isLong && container.id === 0)) content = container.flush();
    this.isDirty ||= content !== this.content;
    this.content = content;
  }
}

/** An array or an object. Array elements have consecutive positions, starting at `edge`. */
export class JsonContainer implements JsonBranch {
  readonly slot: JsonSlot;
  readonly isArray: boolean;
  /** The branch ID, or 0 if the container is stored as text inside a piece. */
  id: number;
  size: number;
  edge: number;
  /** The stored branch, or null once all children are loaded. */
  #unread: JsonBranch | null;
  /** The elements of a vector. Reading one must not cost a slot for each of the others. */
  readonly #numbers: string[] | null = null;
  /** The text of a container that is no branch, and the offsets of each child and its value. */
  readonly #source: string;
  readonly #starts: number[] = [];
  /** The children by index, if all were read together and `#children` was not needed since. */
  #all: JsonSlot[] | null = null;
  #byName: Map<ChildName, JsonSlot | null> | null = null;
  #changed: Set<ChildName> | null = null;

  constructor(slot: JsonSlot, branch: JsonBranch | null) {
    const { budget } = slot.document;
    budget.spend(2);
    this.slot = slot;
    this.isArray = branch?.isArray ?? slot.content[0] === "[";
    this.id = branch?.id ?? 0;
    this.size = branch?.size ?? 0;
    this.edge = branch?.edge ?? 0;
    this.#unread = branch;
    this.#source = slot.content;
    if (branch !== null) return;
    if (slot.isVector) {
      budget.scan(slot.content.length);
      this.#numbers = slot.content.slice(1, -1).split(",");
      this.size = this.#numbers.length;
      return;
    }
    // Each child is charged now, but gets its slot only when it is used.
    eachChildRange(slot.content, budget, (at, from) => {
      budget.spend(1);
      this.size = this.#starts.push(at, from) >>> 1;
    });
    this.#all = new Array<JsonSlot>(this.size);
    if (!this.isArray) this.edge = this.size;
  }

  /** The loaded children. Null marks a removed child. */
  get #children(): Map<ChildName, JsonSlot | null> {
    const children = (this.#byName ??= new Map<ChildName, JsonSlot | null>());
    if (this.#all !== null) for (const slot of this.#listAll()) children.set(slot.name, slot);
    this.#all = null;
    return children;
  }

  get isChanged(): boolean {
    return this.#changed !== null;
  }

  /** Returns the object member with this name, or null. */
  get(name: string): JsonSlot | null {
    return this.isArray ? null : this.#child(name);
  }

  /** Returns the array element at this index, or null. */
  at(index: number): JsonSlot | null {
    return this.isArray && index >= 0 && index < this.size ? this.#child(this.edge + index) : null;
  }

  /** Returns all members or elements, in document order. */
  slots(): JsonSlot[] {
    const { budget, pieces } = this.slot.document;
    budget.spend(1 + (this.size >>> 2));
    if (this.#unread !== null && this.#byName === null) this.#all = [];
    for (const piece of this.#unread === null ? [] : pieces.childrenOf(this.#unread)) {
      if (typeof piece.name === "string") budget.chargeHash(piece.name.length);
      if (this.#all !== null) this.#all.push(new JsonSlot(this.slot.document, this, piece));
      else if (!this.#children.has(piece.name)) this.#cacheChild(piece);
    }
    this.#unread = null;
    if (this.isArray) return this.#range(0, this.size);
    if (this.#all !== null) return this.#listAll();
    const members = [...this.#children.values()].filter((slot) => slot !== null);
    return members.sort((left, right) => left.order - right.order);
  }

  text(): string {
    const texts = this.slots().map((slot) =>
      this.isArray ? slot.text() : `"${slot.name}":${slot.text()}`,
    );
    const inside = texts.join(",");
    this.slot.document.budget.scan(inside.length >>> 4);
    return this.isArray ? `[${inside}]` : `{${inside}}`;
  }

  /** Appends a member to an object, which must not have a member with that name. */
  add(name: string, text: string): JsonSlot {
    const slot = this.#createSlot(text);
    slot.order = this.edge++;
    this.size++;
    this.slot.document.budget.chargeOutput(name.length);
    this.#setChild(name, slot);
    return slot;
  }

  /** Inserts values into an array before `index`, which is between 0 and the size. */
  insert(index: number, texts: readonly string[]): void {
    const slots = texts.map((text) => this.#createSlot(text));
    this.#replace(index, index, slots);
  }

  /** Removes the array elements in the index range `[from, to)`. */
  removeRange(from: number, to: number): void {
    if (from < to) this.remove(new Set(this.#range(from, to)));
  }

  /** Removes the given children. The set must not be empty. */
  remove(slots: ReadonlySet<JsonSlot>): void {
    let [from, to] = [Infinity, 0];
    for (const slot of slots) {
      this.slot.document.drop(slot);
      if (typeof slot.name === "string") {
        this.size--;
        this.#setChild(slot.name, null);
      } else {
        from = Math.min(from, slot.name - this.edge);
        to = Math.max(to, slot.name - this.edge + 1);
      }
    }
    if (!this.isArray) return;
    const between = this.#range(from, to).filter((slot) => !slots.has(slot));
    this.#replace(from, to, between);
  }

  /** Records that a child or one of its descendants has changed. */
  touch(name: ChildName): void {
    if (this.#changed === null) this.slot.touch();
    (this.#changed ??= new Set()).add(name);
  }

  /** Returns the content to store. A text that has grown too long becomes a branch permanently. */
  flush(): string {
    const { document } = this.slot;
    if (this.id === 0) {
      const text = this.slot.text();
      if (text.length <= limits.jsonPieceBytesMax) return text;
      this.id = document.nextId();
      for (const slot of this.slots()) {
        slot.isDirty = true;
        this.#flushChild(slot.name, slot);
      }
    } else for (const name of this.#changed ?? []) this.#flushChild(name);
    return contentOf(this);
  }

  #flushChild(name: ChildName, slot: JsonSlot | null = this.#children.get(name) ?? null): void {
    slot?.flush();
    if (slot?.isDirty === false) return;
    this.slot.document.pieces.change(keyOf(this.id, name), slot === null ? null : entryOf(slot));
  }

  #listAll(): JsonSlot[] {
    for (let order = 0; order < this.#all!.length; order++) this.#nth(order);
    return this.#all!.slice();
  }

  #nth(order: number): JsonSlot {
    const known = this.#all![order];
    if (known !== undefined) return known;
    const [text, starts] = [this.#source, this.#starts];
    const from = starts[2 * order + 1]!;
    const name = this.isArray ? order : text.slice(starts[2 * order]! + 1, from - 2);
    const content = text.slice(from, (starts[2 * order + 2] ?? text.length) - 1);
    const piece = { name, order, content };
    return (this.#all![order] = new JsonSlot(this.slot.document, this, piece, true));
  }

  #child(name: ChildName): JsonSlot | null {
    if (this.#all !== null && typeof name === "number") return this.#nth(name - this.edge);
    if (this.#all !== null && this.id === 0 && this.size <= SEARCHED_MEMBERS_MAX) {
      const [starts, text] = [this.#starts, name as string];
      for (let at = 0; at < starts.length; at += 2) {
        const fits = starts[at + 1]! - starts[at]! - 3 === text.length;
        if (fits && this.#source.startsWith(text, starts[at]! + 1)) return this.#nth(at >>> 1);
      }
      return null;
    }
    const known = this.#children.get(name);
    if (known === undefined && this.#numbers !== null)
      return this.#cacheChild({ name, order: 0, content: this.#numbers[name as number]! });
    if (known !== undefined || this.#unread === null) return known ?? null;
    const piece = this.slot.document.pieces.find(this.id, name);
    return piece === null ? null : this.#cacheChild(piece);
  }

  #cacheChild(piece: Piece): JsonSlot {
    const slot = new JsonSlot(this.slot.document, this, piece);
    this.#children.set(piece.name, slot);
    return slot;
  }

  #createSlot(content: string): JsonSlot {
    this.slot.document.budget.chargeOutput(content.length);
    return new JsonSlot(this.slot.document, this, { name: 0, order: 0, content });
  }

  #setChild(name: ChildName, slot: JsonSlot | null): void {
    this.#children.set(name, slot);
    this.touch(name);
    if (slot === null) return;
    slot.name = name;
    slot.isDirty = true;
  }

  #range(from: number, to: number): JsonSlot[] {
    this.slot.document.budget.spend((to - from) >>> 1);
    const slots: JsonSlot[] = [];
    for (let index = from; index < to; index++) slots.push(this.at(index)!);
    return slots;
  }

  /** Replaces the elements in `[from, to)` with `slots`, and shifts the shorter side. */
  #replace(from: number, to: number, slots: JsonSlot[]): void {
    const { edge, size } = this;
    const movesFront = from < size - to;
    const run = movesFront
      ? this.#range(0, from).concat(slots)
      : slots.concat(this.#range(to, size));
    // In a branch, each shifted element is looked up twice: to read it and to write it.
    if (this.id !== 0) this.slot.document.budget.surcharge(3 * (run.length - slots.length));
    this.size += slots.length - (to - from);
    if (movesFront) this.edge -= this.size - size;
    for (let at = edge; at < this.edge; at++) this.#setChild(at, null);
    for (let at = this.edge + this.size; at < edge + size; at++) this.#setChild(at, null);
    const first = this.edge + (movesFront ? 0 : from);
    run.forEach((slot, at) => this.#setChild(first + at, slot));
  }
}
