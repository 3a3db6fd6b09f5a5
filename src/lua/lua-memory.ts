// Reads Lua 5.1 values directly from the 32-bit WebAssembly memory, because a call into the module
// costs more than the work of most functions. This code never writes.
import { viewOf } from "../base/bytes.ts";
import type { LuaModule, Pointer } from "./lua-module.ts";

/** The type tags, as returned by `lua_type`. */
export const LuaType = {
  none: -1,
  nil: 0,
  boolean: 1,
  lightUserdata: 2,
  number: 3,
  string: 4,
  table: 5,
  function: 6,
} as const;

/** Lua's type names, indexed by tag. */
const TYPE_NAMES = [
  "nil",
  "boolean",
  "userdata",
  "number",
  "string",
  "table",
  "function",
  "userdata",
  "thread",
];

const STATE_TOP = 8;
const STATE_BASE = 12;
/** The distance between two values on the stack or in an array. */
export const VALUE_BYTES = 16;
const VALUE_TYPE = 8;
const STRING_HASH = 8;
const STRING_LENGTH = 12;
const STRING_TEXT = 16;
const TABLE_NODES_LOG = 7;
const TABLE_ITEMS = 12;
const TABLE_NODES = 16;
const TABLE_SIZE = 28;
/**
 * A hash node holds a value, then a key with the same layout, then the next node of its collision
 * chain.
 */
const NODE_BYTES = 32;
const NODE_NEXT = 28;

/** Up to this length, building a string by character is faster than creating a buffer. */
const BUILT_TEXT_MAX = 12;

const number = new Float64Array(1);
const numberWords = new Uint32Array(number.buffer);

/**
 * Accesses Lua values by address. An address stays valid while Lua is not running. `bytes` and
 * `view` may be replaced by any call that allocates.
 */
export class LuaMemory {
  readonly module: LuaModule;
  /** The address and length of the current string, as set by `findText` and similar methods. */
  textAt = 0;
  textLength = 0;
  /** Lua's shared dummy node, which tables without a hash part point to. */
  protected dummyNode: Pointer = 0;
  /** The module's entire memory, and a view of it. */
  bytes: Uint8Array;
  view: DataView;

  constructor(module: LuaModule) {
    this.module = module;
    this.bytes = module.HEAPU8;
    this.view = viewOf(this.bytes);
    module.onGrowth = () => {
      this.bytes = module.HEAPU8;
      this.view = viewOf(this.bytes);
    };
  }

  /**
   * Returns the number of values in the running function's stack frame. At first, these are its
   * arguments.
   */
  count(state: Pointer): number {
    const words = this.module.HEAPU32;
    return (words[(state + STATE_TOP) >> 2]! - words[(state + STATE_BASE) >> 2]!) / VALUE_BYTES;
  }

  /** Returns the address of an argument of the running function. Indexes start at 1. */
  argument(state: Pointer, index: number): Pointer {
    return this.module.HEAPU32[(state + STATE_BASE) >> 2]! + (index - 1) * VALUE_BYTES;
  }

  /** Returns the address of the value on top of the stack. */
  top(state: Pointer): Pointer {
    return this.module.HEAPU32[(state + STATE_TOP) >> 2]! - VALUE_BYTES;
  }

  /** Returns the type of an argument, or `none` past the last one. */
  argumentType(state: Pointer, index: number): number {
    if (index > this.count(state)) return LuaType.none;
    return this.type(this.argument(state, index));
  }

  type(value: Pointer): number {
    return this.module.HEAPU32[(value + VALUE_TYPE) >> 2]!;
  }

  typeName(type: number): string {
    return TYPE_NAMES[type] ?? "no value";
  }

  number(value: Pointer): number {
    return this.module.HEAPF64[value >> 3]!;
  }

  boolean(value: Pointer): boolean {
    return this.module.HEAPU32[value >> 2] !== 0;
  }

  /** Returns the address of the table, string or function that a value refers to. */
  object(value: Pointer): Pointer {
    return this.module.HEAPU32[value >> 2]!;
  }

  /** Points `textAt` and `textLength` at a string value. Returns false for other types. */
  findText(value: Pointer): boolean {
    const words = this.module.HEAPU32;
    if (words[(value + VALUE_TYPE) >> 2] !== LuaType.string) return false;
    const at = words[value >> 2]!;
    this.textAt = at + STRING_TEXT;
    this.textLength = words[(at + STRING_LENGTH) >> 2]!;
    return true;
  }

  /** Returns the current string (see `textAt`), with one character per byte. */
  text(): string {
    const { textAt, textLength } = this;
    if (textLength > BUILT_TEXT_MAX) return this.textBuffer().toString("latin1");
    const bytes = this.module.HEAPU8;
    let text = "";
    for (let at = textAt; at < textAt + textLength; at++) text += String.fromCharCode(bytes[at]!);
    return text;
  }

  /** Returns a view of the current string, without copying it. */
  textBuffer(): Buffer {
    return Buffer.from(this.module.HEAPU8.buffer, this.textAt, this.textLength);
  }

  /** Whether tables have no allocated slots, which shows that nothing was stored in them. */
  areUntouched(tables: readonly Pointer[]): boolean {
    const words = this.module.HEAPU32;
    for (const table of tables) {
      const hasNodes = words[(table + TABLE_NODES) >> 2] !== this.dummyNode;
      if (hasNodes || words[(table + TABLE_SIZE) >> 2] !== 0) return false;
    }
    return true;
  }

  /** Whether a table has only an array part, and no hash part. */
  isPlainArray(table: Pointer): boolean {
    return this.nodes(table) === this.dummyNode;
  }

  protected nodes(table: Pointer): Pointer {
    return this.module.HEAPU32[(table + TABLE_NODES) >> 2]!;
  }

  /** Returns the number of allocated slots in a table's array and hash parts. */
  capacity(table: Pointer): number {
    const items = this.module.HEAPU32[(table + TABLE_SIZE) >> 2]!;
    return items + (this.isPlainArray(table) ? 0 : this.#nodeCount(table));
  }

  #nodeCount(table: Pointer): number {
    return 1 << this.module.HEAPU8[table + TABLE_NODES_LOG]!;
  }

  /** Returns the address of a table's value for an integer key, or 0 if it is nil. */
  item(table: Pointer, index: number): Pointer {
    const words = this.module.HEAPU32;
    if (index > 0 && index <= words[(table + TABLE_SIZE) >> 2]!) {
      const at = words[(table + TABLE_ITEMS) >> 2]! + (index - 1) * VALUE_BYTES;
      return this.type(at) === LuaType.nil ? 0 : at;
    }
    if (this.isPlainArray(table)) return 0;
    // Lua hashes a number by adding its two halves, modulo an odd number.
    number[0] = index;
    const hash = (numberWords[0]! + numberWords[1]!) >>> 0;
    let node = this.nodes(table) + (hash % ((this.#nodeCount(table) - 1) | 1)) * NODE_BYTES;
    for (; node !== 0; node = words[(node + NODE_NEXT) >> 2]!) {
      const key = node + VALUE_BYTES;
      if (this.type(key) !== LuaType.number || this.number(key) !== index) continue;
      return this.type(node) === LuaType.nil ? 0 : node;
    }
    return 0;
  }

  /** Yields a table's values at 1, 2 and so on, up to the first nil. */
  *items(table: Pointer): Generator<Pointer> {
    for (let index = 1; ; index++) {
      const item = this.item(table, index);
      if (item === 0) return;
      yield item;
    }
  }

  /** Returns the address of a table's value for a name from `Lua.internName`, or 0 if it is nil. */
  field(table: Pointer, name: Pointer): Pointer {
    const words = this.module.HEAPU32;
    // The dummy node needs no special case, because its key is nil.
    const slot = words[(name + STRING_HASH) >> 2]! & (this.#nodeCount(table) - 1);
    let node = this.nodes(table) + slot * NODE_BYTES;
    for (; node !== 0; node = words[(node + NODE_NEXT) >> 2]!) {
      // Lua interns all strings, so comparing addresses is enough.
      const key = node + VALUE_BYTES;
      if (words[key >> 2] !== name || this.type(key) !== LuaType.string) continue;
      return this.type(node) === LuaType.nil ? 0 : node;
    }
    return 0;
  }

  /**
   * Returns the first slot at or after `from` that holds a value, or -1. The slots of the array
   * part come first.
   */
  nextSlot(table: Pointer, from: number): number {
    for (let slot = from, end = this.capacity(table); slot < end; slot++) {
      if (this.type(this.valueAt(table, slot)) !== LuaType.nil) return slot;
    }
    return -1;
  }

  valueAt(table: Pointer, slot: number): Pointer {
    const size = this.module.HEAPU32[(table + TABLE_SIZE) >> 2]!;
    if (slot >= size) return this.nodes(table) + (slot - size) * NODE_BYTES;
    return this.module.HEAPU32[(table + TABLE_ITEMS) >> 2]! + slot * VALUE_BYTES;
  }

  /**
   * Returns the address of a slot's key, or 0 in the array part, where the key is the slot number
   * plus 1.
   */
  keyAt(table: Pointer, slot: number): Pointer {
    const size = this.module.HEAPU32[(table + TABLE_SIZE) >> 2]!;
    return slot < size ? 0 : this.valueAt(table, slot) + VALUE_BYTES;
  }

  /** Calls `visit` for each key and value in a table's hash part. */
  eachField(table: Pointer, visit: (key: Pointer, value: Pointer) => void): void {
    if (this.isPlainArray(table)) return;
    const from = this.nodes(table);
    const end = from + this.#nodeCount(table) * NODE_BYTES;
    for (let at = from; at < end; at += NODE_BYTES) {
      if (this.type(at) !== LuaType.nil) visit(at + VALUE_BYTES, at);
    }
  }

  /** Returns a table's number of values, and its highest key, or -1 unless all are indexes. */
  shapeOf(table: Pointer): { count: number; highest: number } {
    let [count, highest] = [0, 0];
    for (let slot = this.nextSlot(table, 0); slot >= 0; slot = this.nextSlot(table, slot + 1)) {
      count++;
      const key = this.keyAt(table, slot);
      const index = key === 0 ? slot + 1 : this.type(key) === LuaType.number ? this.number(key) : 0;
      const isIndex = highest >= 0 && Number.isInteger(index) && index > 0;
      highest = isIndex ? Math.max(highest, index) : -1;
    }
    return { count, highest };
  }
}
