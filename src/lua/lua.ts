// Wraps one Lua state with a memory limit, string conversion and error handling. It can restore the
// state from a memory image that was taken after setup. Nothing here is specific to Redis.
import { copyBytes, viewOf } from "../base/bytes.ts";
import { invariant } from "../base/invariant.ts";
import type { Args } from "../resp/args.ts";
import { ScriptBudget } from "./script-budget.ts";
import { LuaMemory, LuaType } from "./lua-memory.ts";
import type { LuaModule, Pointer } from "./lua-module.ts";

/** `LUA_REGISTRYINDEX` */
export const REGISTRY = -10_000;
/** `LUA_GLOBALSINDEX` */
export const GLOBALS = -10_002;

/**
 * A Lua C function. It takes its arguments from the stack, and returns the number of results that
 * it pushed.
 */
export type LuaFunction = (state: Pointer) => number;

/** Strings up to this length are copied through a fixed scratch buffer. */
const SCRATCH_BYTES = 64 * 1024;
/** Up to this length, writing characters one by one is faster than creating a buffer. */
const SHORT_TEXT = 64;
const EMPTY_BYTES = 64 * 1024;
const LARGE_BLOCK_BYTES = 1024;
/** The compiler receives the source in chunks of this length. */
const SOURCE_CHUNK_BYTES = 16 * 1024;
/** The first byte of a precompiled chunk. */
export const COMPILED_CHUNK = 27;
/** The allocator's overhead per block. */
const BLOCK_OVERHEAD_BYTES = 8;
/** Freed blocks of up to this size are kept for reuse, which saves two calls into the module. */
const SPARE_BYTES_MAX = 260;
/** They are kept only in this much of the heap, so that they cannot fragment the rest. */
const SPARE_AREA_BYTES = 2 * 1024 * 1024;

/** The blocks of class N have 8 N + 4 bytes, which is how `malloc` rounds sizes too. */
function sizeClassOf(bytes: number): number {
  return (bytes + 3) >>> 3;
}

/** A Lua state. Views of `module.HEAPU8` are valid only until the next call that may allocate. */
export class Lua extends LuaMemory {
  readonly state: Pointer;
  /**
   * Counts the work of library functions that grows with their arguments, so that a script can be
   * interrupted during them.
   */
  readonly budget: ScriptBudget = new ScriptBudget();
  /**
   * Called for each large allocation, because filling the block takes time. It may throw, after
   * which the state is unusable until `restore`.
   */
  onLargeBlock: (bytes: number) => void = () => {};
  /** A registry reference to Lua's built-in `string.format`. */
  format = 0;
  /** The memory that Lua currently has allocated. */
  usedBytes = 0;
  readonly bytesMax: number;
  readonly #scratch: Pointer;
  readonly #length: Pointer;
  /** The C stack pointer outside of all calls. */
  readonly #stack: Pointer;
  readonly #sourceReader: Pointer;
  /** The part of the source that the compiler has not read yet. */
  #sourceAt: Pointer = 0;
  #sourceLeft = 0;
  #image: Uint8Array | null = null;
  #imageUsedBytes = 0;
  /** The highest end address of any block that was allocated. */
  #blocksEnd = 0;
  /** The first spare block of each size class. Each block starts with the address of the next. */
  readonly #spares = new Int32Array(sizeClassOf(SPARE_BYTES_MAX) + 1);
  #sparesEnd: Pointer = 0;

  constructor(module: LuaModule, bytesMax: number) {
    super(module);
    this.bytesMax = bytesMax;
    this.#scratch = module._malloc(SCRATCH_BYTES);
    this.#length = module._malloc(8);
    this.#stack = module._emscripten_stack_get_current();
    const allocator = module.addFunction(this.#allocate, "iiiii");
    this.state = module._lua_newstate(allocator, 0);
    invariant(this.state !== 0, "there is memory for an empty Lua state");
    const read = (_state: Pointer, _data: number, size: Pointer): Pointer => this.#readSource(size);
    this.#sourceReader = module.addFunction(read, "iiii");
    this.#checkLayout();
  }

  /** Saves an image of the module's memory for `restore`. */
  saveImage(): void {
    this.module._lua_gc(this.state, 2, 0);
    const bytes = this.module.HEAPU8;
    let end = bytes.length;
    // Most of the memory is zero. Trim that tail by comparing large chunks.
    const empty = Buffer.alloc(EMPTY_BYTES);
    while (end - EMPTY_BYTES > this.#blocksEnd) {
      if (!empty.equals(bytes.subarray(end - EMPTY_BYTES, end))) break;
      end -= EMPTY_BYTES;
    }
    this.#image = bytes.slice(0, end);
    this.#imageUsedBytes = this.usedBytes;
    this.#sparesEnd = this.#blocksEnd + SPARE_AREA_BYTES;
  }

  /** Restores the memory to the image from `saveImage`, regardless of what has happened since. */
  restore(): void {
    invariant(this.#image !== null, "a state is restored only after an image was saved");
    const bytes = this.module.HEAPU8;
    bytes.set(this.#image);
    // The allocator assumes that unused memory is zero, and keeps some bookkeeping after the last
    // block.
    bytes.fill(0, this.#image.length, this.#blocksEnd + SCRATCH_BYTES);
    this.#blocksEnd = this.#image.length;
    this.usedBytes = this.#imageUsedBytes;
    this.#spares.fill(0);
    // An exception from JavaScript does not unwind the C stack.
    this.module.__emscripten_stack_restore(this.#stack);
  }

  /**
   * Runs a C function in protected mode. Returns Lua's status, which is 0 on success. After an
   * error, the message is on the stack.
   *
   * @throws Any JavaScript exception from the function. The state is then unusable until `restore`.
   */
  protect(code: Pointer): number {
    return this.module._lua_cpcall(this.state, code, 0);
  }

  /** Returns a C function pointer for `run`, for use with `lua_pushcclosure` and `protect`. */
  code(run: LuaFunction): Pointer {
    return this.module.addFunction(run, "ii");
  }

  /**
   * Points `textAt` and `textLength` at a string on the stack. A number is converted in place.
   * Returns false for other types.
   */
  readText(state: Pointer, index: number): boolean {
    this.textAt = this.module._lua_tolstring(state, index, this.#length);
    if (this.textAt === 0) return false;
    this.textLength = this.module.HEAPU32[this.#length >> 2]!;
    return true;
  }

  /** Pushes a range of bytes as a string. */
  pushBytes(
    state: Pointer,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
  ): void {
    const { module } = this;
    if (length <= SCRATCH_BYTES) {
      copyBytes(bytes, view, offset, module.HEAPU8, this.view, this.#scratch, length);
      module._lua_pushlstring(state, this.#scratch, length);
      return;
    }
    const block = module._lua_newuserdata(state, length);
    module.HEAPU8.set(bytes.subarray(offset, offset + length), block);
    module._lua_pushlstring(state, block, length);
    module._lua_remove(state, -2);
  }

  /** Pushes a string that repeats a range of Lua's memory, without a copy outside that memory. */
  pushRepeated(state: Pointer, from: Pointer, textLength: number, count: number): void {
    const { module } = this;
    const length = textLength * count;
    const isLong = length > SCRATCH_BYTES;
    const block = isLong ? module._lua_newuserdata(state, length) : this.#scratch;
    if (length > 0) module.HEAPU8.copyWithin(block, from, from + textLength);
    for (let done = textLength; done < length; done *= 2)
      module.HEAPU8.copyWithin(block + done, block, block + Math.min(done, length - done));
    module._lua_pushlstring(state, block, length);
    if (isLong) module._lua_remove(state, -2);
  }

  /** Pushes an array table of the arguments in `[from, end)`. */
  pushArgs(
    state: Pointer,
    { bytes, view, offsets, lengths }: Args,
    from: number,
    end: number,
  ): void {
    const { module } = this;
    module._lua_createtable(state, end - from, 0);
    for (let index = from; index < end; index++) {
      this.pushBytes(state, bytes, view, offsets[index]!, lengths[index]!);
      module._lua_rawseti(state, -2, index - from + 1);
    }
  }

  /**
   * Compiles a source and pushes the function. Returns the error message if it does not compile,
   * and otherwise null.
   *
   * @param name The chunk name, from `allocateCString`.
   */
  compile(state: Pointer, source: Uint8Array, name: Pointer): string | null {
    // A precompiled chunk could corrupt the Lua state.
    if (source[0] === COMPILED_CHUNK) return "compiled chunks are not allowed";
    this.pushBytes(state, source, viewOf(source), 0, source.length);
    this.findText(this.top(state));
    const status = this.load(state, name);
    this.module._lua_remove(state, -2);
    if (status === 0) return null;
    this.readText(state, -1);
    return this.text();
  }

  /**
   * Compiles the string at `textAt`, and pushes the function or an error message. Returns Lua's
   * status, which is 0 on success.
   */
  load(state: Pointer, name: Pointer): number {
    this.#sourceAt = this.textAt;
    this.#sourceLeft = this.textLength;
    return this.module._lua_load(state, this.#sourceReader, 0, name);
  }

  /** The `lua_Reader` callback, which passes the next chunk of the source to the compiler. */
  #readSource(sizeAt: Pointer): Pointer {
    const at = this.#sourceAt;
    const size = Math.min(this.#sourceLeft, SOURCE_CHUNK_BYTES);
    this.budget.spend(size >> 2);
    this.#sourceAt += size;
    this.#sourceLeft -= size;
    this.module.HEAPU32[sizeAt >> 2] = size;
    return size === 0 ? 0 : at;
  }

  /** Allocates a permanent C string. Must be called before `saveImage`. */
  allocateCString(text: string): Pointer {
    invariant(this.#image === null, "permanent strings are allocated before the image is saved");
    const bytes = Buffer.from(`${text}\0`, "latin1");
    const at = this.module._malloc(bytes.length);
    this.bytes.set(bytes, at);
    return at;
  }

  /** Interns a permanent field name for use with `field`. Must be called before `saveImage`. */
  internName(text: string): Pointer {
    invariant(this.#image === null, "permanent names are interned before the image is saved");
    const { module, state } = this;
    this.pushText(state, text);
    const at = this.object(this.top(state));
    module._luaL_ref(state, REGISTRY);
    return at;
  }

  /** Pushes a string, with one byte per character. */
  pushText(state: Pointer, text: string): void {
    const { length } = text;
    if (length <= SHORT_TEXT) {
      const { bytes } = this;
      const at = this.#scratch;
      for (let place = 0; place < length; place++) bytes[at + place] = text.charCodeAt(place);
      this.module._lua_pushlstring(state, at, length);
      return;
    }
    const bytes = Buffer.from(text, "latin1");
    this.pushBytes(state, bytes, viewOf(bytes), 0, length);
  }

  /**
   * Formats a number with at most `digits` significant digits, like `%.17g`, and points `textAt`
   * and `textLength` at the result.
   */
  formatNumber(state: Pointer, value: number, digits: number): void {
    const { module } = this;
    module._lua_rawgeti(state, REGISTRY, this.format);
    this.pushText(state, `%.${digits}g`);
    module._lua_pushnumber(state, value);
    module._lua_call(state, 2, 1);
    this.findText(this.top(state));
    module._lua_settop(state, -2);
  }

  /** Returns a temporary C string, which is valid until the scratch buffer is used again. */
  cText(text: string): Pointer {
    const bytes = Buffer.from(`${text.slice(0, SCRATCH_BYTES - 1)}\0`, "latin1");
    this.module.HEAPU8.set(bytes, this.#scratch);
    return this.#scratch;
  }

  /** Raises a Lua error. If `withPosition` is true, the message starts with the source position. */
  fail(state: Pointer, message: string, withPosition = false): never {
    if (withPosition) this.module._luaL_where(state, 1);
    this.pushText(state, message);
    if (withPosition) this.module._lua_concat(state, 2);
    return this.raise(state);
  }

  /** Raises Lua's error for an invalid argument. */
  failArgument(state: Pointer, index: number, message: string): never {
    this.module._luaL_argerror(state, index, this.cText(message));
    throw new Error("luaL_argerror never returns");
  }

  /** Raises the value on top of the stack as a Lua error. */
  raise(state: Pointer): never {
    this.module._lua_error(state);
    throw new Error("lua_error never returns");
  }

  /** The `lua_Alloc` callback. */
  readonly #allocate = (_data: number, block: Pointer, before: number, after: number): Pointer => {
    const { module } = this;
    if (after === 0) {
      if (block === 0) return 0;
      if (before <= SPARE_BYTES_MAX && block < this.#sparesEnd) {
        module.HEAPU32[block >> 2] = this.#spares[sizeClassOf(before)]!;
        this.#spares[sizeClassOf(before)] = block;
      } else module._free(block);
      this.usedBytes -= before + BLOCK_OVERHEAD_BYTES;
      return 0;
    }
    const growth = after - before + (block === 0 ? BLOCK_OVERHEAD_BYTES : 0);
    // A size of 2 GiB or more arrives as a negative number.
    if (after < 0 || (growth > 0 && this.usedBytes + growth > this.bytesMax)) return 0;
    if (after >= LARGE_BLOCK_BYTES && growth > 0) this.onLargeBlock(after);
    const sizeClass = sizeClassOf(after);
    let moved = block === 0 && after <= SPARE_BYTES_MAX ? this.#spares[sizeClass]! : 0;
    if (moved !== 0) this.#spares[sizeClass] = module.HEAPU32[moved >> 2]!;
    else moved = module._realloc(block, sizeClass * 8 + 4);
    if (moved === 0) return 0;
    this.usedBytes += growth;
    this.#blocksEnd = Math.max(this.#blocksEnd, moved + after);
    return moved;
  };

  /**
   * Verifies the memory layout that `LuaMemory` assumes. Relying on that layout is acceptable
   * because it saves most calls into WebAssembly, and the version of the Lua package is fixed.
   */
  #checkLayout(): void {
    const { module, state } = this;
    const check = this.code((inner) => {
      module._lua_createtable(inner, 0, 0);
      module._lua_pushnumber(inner, 0.5);
      this.pushText(inner, "abc");
      const table = this.object(this.argument(inner, 2));
      this.dummyNode = module._lua_topointer(inner, 2) === table ? this.nodes(table) : 0;
      this.findText(this.argument(inner, 4));
      const isRight =
        this.count(inner) === 4 &&
        this.argumentType(inner, 2) === LuaType.table &&
        this.number(this.argument(inner, 3)) === 0.5 &&
        this.text() === "abc" &&
        this.areUntouched([table]);
      const name = this.internName("x");
      this.pushText(inner, "x");
      module._lua_pushnumber(inner, 7);
      module._lua_rawset(inner, 2);
      module._lua_pushnumber(inner, 8);
      module._lua_rawseti(inner, 2, 1_000_003);
      const isField =
        !this.areUntouched([table]) &&
        this.number(this.field(table, name)) === 7 &&
        this.number(this.item(table, 1_000_003)) === 8 &&
        this.item(table, 1_000_004) === 0;
      invariant(isRight && isField, "Lua's values have the expected memory layout");
      return 0;
    });
    invariant(
      module._lua_cpcall(state, check, 0) === 0,
      "the check of Lua's memory layout runs without an error",
    );
  }
}
