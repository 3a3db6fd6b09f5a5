// Interruptible replacements for the `string` functions that could otherwise run practically
// forever or exhaust memory.
import { ByteSink } from "../byte-sink.ts";
import { findTextArgument, integerArgument } from "../function-arguments.ts";
import { LuaType } from "../lua-memory.ts";
import type { Pointer } from "../lua-module.ts";
import { GLOBALS, type Lua, type LuaFunction } from "../lua.ts";
import { LuaPatternMatcher, PatternError, POSITION } from "./pattern.ts";

const SPECIALS = /[\^$*+?.([%-]/;
const CARET = 0x5e;
const PERCENT = 0x25;
/** A plain search scans this much text at a time for a prefix of at most `PREFIX_BYTES`. */
const CHUNK_BYTES = 64 * 1024;
const PREFIX_BYTES = 32;

/** Returns the replacements by name. `gfind` is Lua's deprecated name for `gmatch`. */
export function stringFunctions(lua: Lua): Record<string, LuaFunction> {
  const search = new PatternSearch(lua);
  const next = lua.code((state) => search.next(state));
  const gmatch: LuaFunction = (state) => {
    findTextArgument(lua, state, 1);
    findTextArgument(lua, state, 2);
    lua.module._lua_settop(state, 2);
    lua.module._lua_pushnumber(state, 0);
    lua.module._lua_pushcclosure(state, next, 3);
    return 1;
  };
  return {
    find: (state) => search.find(state, true),
    match: (state) => search.find(state, false),
    gmatch,
    gfind: gmatch,
    gsub: (state) => search.replace(state),
    rep: (state) => {
      findTextArgument(lua, state, 1);
      const { textAt, textLength } = lua;
      const count = Math.max(integerArgument(lua, state, 2) | 0, 0);
      if (textLength * count > lua.bytesMax) lua.fail(state, "not enough memory");
      lua.budget.spend((textLength * count) >> 5);
      lua.pushRepeated(state, textAt, textLength, count);
      return 1;
    },
  };
}

/** The address ranges of a text and a pattern in Lua's memory. */
interface SearchInput {
  readonly text: number;
  readonly textEnd: number;
  readonly pattern: number;
  readonly patternEnd: number;
}

class PatternSearch {
  readonly #lua: Lua;

  constructor(lua: Lua) {
    this.#lua = lua;
  }

  /** Implements `find` if `withPositions` is true, and otherwise `match`. */
  find(state: Pointer, withPositions: boolean): number {
    const lua = this.#lua;
    const input = this.#readInput(state, 1, 2);
    const { text, textEnd, pattern, patternEnd } = input;
    const length = textEnd - text;
    let init = integerArgument(lua, state, 3, 1);
    if (init < 0) init = Math.max(length + init + 1, 1);
    const from = text + Math.min(Math.max(init, 1) - 1, length);
    if (withPositions && this.#isPlain(state, input)) return this.#findPlain(state, input, from);
    const matcher = this.#matcher(input);
    const isAnchored = pattern < patternEnd && lua.bytes[pattern] === CARET;
    const items = isAnchored ? pattern + 1 : pattern;
    for (let at = from; at <= textEnd; at++) {
      const end = this.#matchAt(state, matcher, at, items);
      if (end >= 0) {
        if (!withPositions) return this.#pushCaptures(state, matcher, input, at, end);
        lua.module._lua_pushnumber(state, at - text + 1);
        lua.module._lua_pushnumber(state, end - text);
        return 2 + this.#pushCaptures(state, matcher, input, at, -1);
      }
      if (isAnchored) break;
    }
    lua.module._lua_pushnil(state);
    return 1;
  }

  #isPlain(state: Pointer, { pattern, patternEnd }: SearchInput): boolean {
    const lua = this.#lua;
    if (lua.argumentType(state, 4) > LuaType.nil && lua.module._lua_toboolean(state, 4) !== 0) {
      return true;
    }
    lua.textAt = pattern;
    lua.textLength = patternEnd - pattern;
    lua.budget.spend(lua.textLength >> 4);
    return !SPECIALS.test(lua.text());
  }

  #findPlain(
    state: Pointer,
    { text, textEnd, pattern, patternEnd }: SearchInput,
    from: number,
  ): number {
    const { module } = this.#lua;
    const length = patternEnd - pattern;
    const found = length === 0 ? from : this.#indexOf(pattern, length, from, textEnd);
    if (found < 0) {
      module._lua_pushnil(state);
      return 1;
    }
    module._lua_pushnumber(state, found - text + 1);
    module._lua_pushnumber(state, found - text + length);
    return 2;
  }

  /** Returns the address of the first occurrence of a string in `[from, end)`, or -1. */
  #indexOf(wanted: Pointer, length: number, from: Pointer, end: Pointer): number {
    const { bytes, budget } = this.#lua;
    const all = Buffer.from(bytes.buffer, 0, bytes.length);
    const prefix = bytes.subarray(wanted, wanted + Math.min(length, PREFIX_BYTES));
    for (let at = from; at + length <= end;) {
      const chunkEnd = Math.min(at + CHUNK_BYTES, end);
      const found = all.subarray(at, chunkEnd).indexOf(prefix);
      budget.spend(((found < 0 ? chunkEnd - at : found) >> 6) + 1);
      if (found < 0) {
        if (chunkEnd === end) return -1;
        // A match may start in this chunk and end in the next.
        at = chunkEnd - prefix.length + 1;
        continue;
      }
      at += found;
      if (at + length > end) return -1;
      budget.spend(length >> 6);
      if (all.compare(all, wanted, wanted + length, at, at + length) === 0) return at;
      at++;
    }
    return -1;
  }

  /** Implements one step of `gmatch`. The text, pattern and position are upvalues. */
  next(state: Pointer): number {
    const { module } = this.#lua;
    const input = this.#readInput(state, GLOBALS - 1, GLOBALS - 2);
    const from = input.text + module._lua_tonumber(state, GLOBALS - 3);
    const matcher = this.#matcher(input);
    for (let at = from; at <= input.textEnd; at++) {
      const end = this.#matchAt(state, matcher, at, input.pattern);
      if (end < 0) continue;
      module._lua_pushnumber(state, (end === at ? end + 1 : end) - input.text);
      module._lua_replace(state, GLOBALS - 3);
      return this.#pushCaptures(state, matcher, input, at, end);
    }
    return 0;
  }

  /** Implements `gsub`. */
  replace(state: Pointer): number {
    const lua = this.#lua;
    const input = this.#readInput(state, 1, 2);
    const { textEnd, pattern, patternEnd } = input;
    const kind = lua.argumentType(state, 3);
    if (kind < LuaType.number || kind > LuaType.function) {
      lua.failArgument(state, 3, "string/function/table expected");
    }
    if (kind === LuaType.number) lua.readText(state, 3);
    const most = integerArgument(lua, state, 4, textEnd - input.text + 1);
    const isAnchored = pattern < patternEnd && lua.bytes[pattern] === CARET;
    const items = isAnchored ? pattern + 1 : pattern;
    const matcher = this.#matcher(input);
    const sink = new ByteSink(lua, state);
    let at = input.text;
    let count = 0;
    while (count < most) {
      matcher.bytes = lua.bytes;
      const end = this.#matchAt(state, matcher, at, items);
      if (end >= 0) {
        count++;
        this.#addReplacement(state, matcher, input, sink, at, end);
      }
      if (end > at) at = end;
      else if (at < textEnd) sink.put(lua.bytes[at++]!);
      else break;
      if (isAnchored) break;
    }
    sink.append(lua.bytes, at, textEnd - at);
    sink.push(state);
    lua.module._lua_pushnumber(state, count);
    return 2;
  }

  #addReplacement(
    state: Pointer,
    matcher: LuaPatternMatcher,
    input: SearchInput,
    sink: ByteSink,
    from: number,
    end: number,
  ): void {
    const lua = this.#lua;
    const { module } = lua;
    const kind = lua.argumentType(state, 3);
    if (kind === LuaType.string) {
      this.#addText(state, matcher, input, sink, from, end);
      return;
    }
    if (kind === LuaType.table) {
      this.#pushCapture(state, matcher, input, 0, from, end);
      module._lua_gettable(state, 3);
    } else {
      module._lua_pushvalue(state, 3);
      const count = this.#pushCaptures(state, matcher, input, from, end);
      module._lua_call(state, count, 1);
    }
    const result = lua.top(state);
    const type = lua.type(result);
    if (type === LuaType.nil || (type === LuaType.boolean && !lua.boolean(result))) {
      sink.append(lua.bytes, from, end - from);
    } else if (type !== LuaType.string && type !== LuaType.number) {
      lua.fail(state, `invalid replacement value (a ${lua.typeName(type)})`, true);
    } else {
      lua.readText(state, -1);
      sink.append(lua.bytes, lua.textAt, lua.textLength);
    }
    module._lua_settop(state, -2);
  }

  /** Appends a replacement string, substituting captures for `%1` and so on. */
  #addText(
    state: Pointer,
    matcher: LuaPatternMatcher,
    input: SearchInput,
    sink: ByteSink,
    from: number,
    end: number,
  ): void {
    const lua = this.#lua;
    lua.findText(lua.argument(state, 3));
    const { textAt, textLength } = lua;
    for (let at = textAt, last = textAt + textLength; at < last; at++) {
      const byte = lua.bytes[at]!;
      if (byte !== PERCENT) {
        sink.put(byte);
        continue;
      }
      at++;
      const digit = at < last ? lua.bytes[at]! : 0;
      if (digit < 0x30 || digit > 0x39) sink.put(digit);
      else if (digit === 0x30) sink.append(lua.bytes, from, end - from);
      else {
        this.#pushCapture(state, matcher, input, digit - 0x31, from, end);
        lua.readText(state, -1);
        sink.append(lua.bytes, lua.textAt, lua.textLength);
        lua.module._lua_settop(state, -2);
      }
    }
  }

  /** Pushes all captures. If there are none, pushes the whole match, unless `end` is -1. */
  #pushCaptures(
    state: Pointer,
    matcher: LuaPatternMatcher,
    input: SearchInput,
    from: number,
    end: number,
  ): number {
    const count = matcher.captureCount === 0 && end >= 0 ? 1 : matcher.captureCount;
    if (this.#lua.module._lua_checkstack(state, count) === 0) {
      this.#lua.fail(state, "stack overflow (too many captures)", true);
    }
    for (let index = 0; index < count; index++) {
      this.#pushCapture(state, matcher, input, index, from, end);
    }
    return count;
  }

  #pushCapture(
    state: Pointer,
    matcher: LuaPatternMatcher,
    input: SearchInput,
    index: number,
    from: number,
    end: number,
  ): void {
    const lua = this.#lua;
    if (index >= matcher.captureCount) {
      if (index !== 0) lua.fail(state, "invalid capture index", true);
      this.#pushRange(state, from, end - from);
      return;
    }
    const length = matcher.lengths[index]!;
    const start = matcher.starts[index]!;
    if (length === POSITION) lua.module._lua_pushnumber(state, start - input.text + 1);
    else if (length < 0) lua.fail(state, "unfinished capture", true);
    else this.#pushRange(state, start, length);
  }

  /**
   * Pushes a range of a string that is already in Lua's memory. That string must not move during
   * the copy.
   */
  #pushRange(state: Pointer, from: number, length: number): void {
    this.#lua.module._lua_pushlstring(state, from, length);
  }

  #matcher({ text, textEnd, patternEnd }: SearchInput): LuaPatternMatcher {
    const matcher = new LuaPatternMatcher(this.#lua.budget);
    matcher.begin(this.#lua.bytes, text, textEnd, patternEnd);
    return matcher;
  }

  #matchAt(state: Pointer, matcher: LuaPatternMatcher, at: number, pattern: number): number {
    try {
      return matcher.matchAt(at, pattern);
    } catch (error) {
      if (!(error instanceof PatternError)) throw error;
      return this.#lua.fail(state, error.message, true);
    }
  }

  #readInput(state: Pointer, textIndex: number, patternIndex: number): SearchInput {
    const lua = this.#lua;
    this.#find(state, textIndex);
    const text = lua.textAt;
    const textEnd = text + lua.textLength;
    this.#find(state, patternIndex);
    return { text, textEnd, pattern: lua.textAt, patternEnd: lua.textAt + lua.textLength };
  }

  #find(state: Pointer, index: number): void {
    if (index > 0) findTextArgument(this.#lua, state, index);
    else this.#lua.readText(state, index);
  }
}
