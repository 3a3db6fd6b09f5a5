// Implements `cjson.encode`, which converts a Lua value to JSON.
import { ByteSink } from "../byte-sink.ts";
import { LuaType } from "../lua-memory.ts";
import type { Pointer } from "../lua-module.ts";
import type { Lua } from "../lua.ts";
import type { JsonSettings } from "./cjson.ts";

const ESCAPES: readonly (string | undefined)[] = makeEscapes();

const MISSING_ITEM = Buffer.from(",null");
const COMMA = 0x2c;

/** A table that has been partly written. */
interface OpenTable {
  readonly table: Pointer;
  /** The array's length, or 0 for an object. */
  readonly length: number;
  /** For an array, the number of items written. For an object, the next slot to scan. */
  done: number;
}

/** An iterative JSON encoder. One instance is reused for all scripts. */
export class JsonEncoder {
  readonly #lua: Lua;
  readonly #settings: JsonSettings;

  constructor(lua: Lua, settings: JsonSettings) {
    this.#lua = lua;
    this.#settings = settings;
  }

  /** Encodes the first argument and pushes the resulting string. */
  encode(state: Pointer): number {
    const sink = new ByteSink(this.#lua, state);
    // An explicit stack, because tables may be nested thousands of levels deep.
    const open: OpenTable[] = [];
    this.#value(state, sink, this.#lua.argument(state, 1), open);
    for (let last = open.at(-1); last !== undefined; last = open.at(-1)) {
      const isDone =
        last.length > 0
          ? this.#items(state, sink, last, open)
          : this.#fields(state, sink, last, open);
      if (isDone) open.pop();
    }
    sink.push(state);
    return 1;
  }

  /** Writes a value, or opens a table. */
  #value(state: Pointer, sink: ByteSink, value: Pointer, open: OpenTable[]): void {
    const lua = this.#lua;
    const type = lua.type(value);
    switch (type) {
      case LuaType.string:
        this.#text(sink, value);
        return;
      case LuaType.number:
        this.#number(state, sink, lua.number(value));
        return;
      case LuaType.boolean:
        sink.write(lua.boolean(value) ? "true" : "false");
        return;
      case LuaType.table:
        if (open.length >= this.#settings.encodeDepthMax) {
          const message = `Cannot serialise, excessive nesting (${open.length + 1})`;
          lua.fail(state, message, true);
        }
        open.push(this.#begin(state, sink, lua.object(value)));
        return;
      default:
        if (type === LuaType.nil || (type === LuaType.lightUserdata && lua.object(value) === 0)) {
          sink.write("null");
        } else this.#fail(state, type, "type not supported");
    }
  }

  #fail(state: Pointer, type: number, reason: string): never {
    return this.#lua.fail(state, `Cannot serialise ${this.#lua.typeName(type)}: ${reason}`, true);
  }

  /**
   * Returns the highest index of a table that is encoded as an array, or 0 if it is encoded as an
   * object.
   */
  #lengthOf(state: Pointer, table: Pointer): number {
    const lua = this.#lua;
    lua.budget.spend((lua.capacity(table) >> 2) + 1);
    const { count, highest } = lua.shapeOf(table);
    if (highest <= 0) return 0;
    const { sparseRatio, sparseSafe, convertsSparse } = this.#settings;
    if (sparseRatio > 0 && highest > count * sparseRatio && highest > sparseSafe) {
      if (convertsSparse) return 0;
      this.#fail(state, LuaType.table, "excessively sparse array");
    }
    // Holes in the array are written too, as null.
    const leastBytes = (highest - count) * MISSING_ITEM.length + count * 2;
    if (leastBytes > lua.bytesMax) lua.fail(state, "not enough memory");
    return highest;
  }

  #begin(state: Pointer, sink: ByteSink, table: Pointer): OpenTable {
    const length = this.#lengthOf(state, table);
    sink.put(length > 0 ? 0x5b : 0x7b);
    return { table, length, done: 0 };
  }

  /** Continues writing an array. Returns false if a nested table must be written first. */
  #items(state: Pointer, sink: ByteSink, array: OpenTable, open: OpenTable[]): boolean {
    const depth = open.length;
    while (array.done < array.length) {
      const from = array.done === 0 ? 1 : 0;
      const item = this.#lua.item(array.table, ++array.done);
      if (item === 0) {
        sink.append(MISSING_ITEM, from, MISSING_ITEM.length - from);
        continue;
      }
      if (from === 0) sink.put(COMMA);
      this.#value(state, sink, item, open);
      if (open.length > depth) return false;
    }
    sink.put(0x5d);
    return true;
  }

  /** Continues writing an object. Returns false if a nested table must be written first. */
  #fields(state: Pointer, sink: ByteSink, object: OpenTable, open: OpenTable[]): boolean {
    const lua = this.#lua;
    const depth = open.length;
    const { table } = object;
    for (;;) {
      const slot = lua.nextSlot(table, object.done);
      if (slot < 0) break;
      // No value ends with `{`, so that byte means that this is the first field.
      if (sink.bytes[sink.length - 1] !== 0x7b) sink.put(COMMA);
      object.done = slot + 1;
      this.#key(state, sink, table, slot);
      this.#value(state, sink, lua.valueAt(table, slot), open);
      if (open.length > depth) return false;
    }
    sink.put(0x7d);
    return true;
  }

  #key(state: Pointer, sink: ByteSink, table: Pointer, slot: number): void {
    const lua = this.#lua;
    const key = lua.keyAt(table, slot);
    const type = key === 0 ? LuaType.number : lua.type(key);
    if (type === LuaType.string) this.#text(sink, key);
    else if (type === LuaType.number) {
      sink.put(0x22);
      sink.writeNumber(key === 0 ? slot + 1 : lua.number(key), this.#settings.precision);
      sink.put(0x22);
    } else this.#fail(state, type, "table key must be a number or string");
    sink.put(0x3a);
  }

  #number(state: Pointer, sink: ByteSink, value: number): void {
    if (!Number.isFinite(value)) {
      const { encodesInvalid } = this.#settings;
      if (encodesInvalid === false) {
        this.#fail(state, LuaType.number, "must not be NaN or Inf");
      }
      if (encodesInvalid === "null") sink.write("null");
      else if (Number.isNaN(value)) sink.write("nan");
      else sink.write(value > 0 ? "inf" : "-inf");
      return;
    }
    sink.writeNumber(value, this.#settings.precision);
  }

  #text(sink: ByteSink, value: Pointer): void {
    const lua = this.#lua;
    lua.findText(value);
    const { bytes, textAt } = lua;
    const end = textAt + lua.textLength;
    lua.budget.spend(lua.textLength >> 3);
    sink.put(0x22);
    let from = textAt;
    for (let at = textAt; at < end; at++) {
      const escape = ESCAPES[bytes[at]!];
      if (escape === undefined) continue;
      sink.append(bytes, from, at - from);
      sink.write(escape);
      from = at + 1;
    }
    sink.append(bytes, from, end - from);
    sink.put(0x22);
  }
}

function makeEscapes(): (string | undefined)[] {
  const escapes: (string | undefined)[] = Array.from({ length: 256 });
  for (let byte = 0; byte < 0x20; byte++) {
    escapes[byte] = `\\u${byte.toString(16).padStart(4, "0")}`;
  }
  escapes[0x7f] = "\\u007f";
  for (const [letter, byte] of Object.entries({ b: 8, t: 9, n: 10, f: 12, r: 13 })) {
    escapes[byte] = `\\${letter}`;
  }
  for (const sign of ['"', "\\", "/"]) escapes[sign.charCodeAt(0)] = `\\${sign}`;
  return escapes;
}
