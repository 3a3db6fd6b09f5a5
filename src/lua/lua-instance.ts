// Instantiates the WebAssembly build of Lua, with the few services of Emscripten's runtime that it
// uses. It has no access to files, the environment or a clock.
import { luaCode } from "./lua-code.ts";
import type { LuaModule, Pointer } from "./lua-module.ts";

/** The parts of the global `WebAssembly` object that this file uses. */
declare const WebAssembly: {
  compile(code: Uint8Array): Promise<object>;
  Module: { new (code: Uint8Array): object; imports(module: object): { name: string }[] };
  Instance: new (module: object, imports: object) => { exports: Record<string, unknown> };
};

/** The exports that are not part of Lua's C API. */
interface Runtime {
  readonly memory: { readonly buffer: ArrayBuffer; grow(pages: number): void };
  readonly __indirect_function_table: {
    get(pointer: Pointer): (state: Pointer, data?: Pointer) => number;
    grow(count: number, value: unknown): Pointer;
  };
  __wasm_call_ctors(): void;
  emscripten_stack_init(): void;
  setThrew(threw: number, value: number): void;
}

const PAGE_BYTES = 65_536;
/** Growth replaces all views, so the memory grows by at least this share. */
const GROWTH = 0.2;
/** What `longjmp` throws. An `Error` would capture a stack trace for each error of a script. */
const JUMP = Symbol("longjmp");

let compiled: Promise<object> | undefined;
const exporters = new Map<string, object>();

/** A table takes only WebAssembly functions, so a module imports `run` and exports it again. */
function exported(run: object, signature: string): unknown {
  const exporter =
    exporters.get(signature) ?? new WebAssembly.Module(exporterCode(signature.split("")));
  exporters.set(signature, exporter);
  return new WebAssembly.Instance(exporter, { e: { f: run } }).exports["f"];
}

function exporterCode([result, ...parameters]: string[]): Uint8Array {
  const [i32, e, f] = [0x7f, 0x65, 0x66];
  const sized = (bytes: number[]): number[] => [bytes.length, ...bytes];
  const type = [0x60, ...sized(parameters.map(() => i32)), ...sized(result === "v" ? [] : [i32])];
  const types = [1, ...sized([1, ...type])];
  const imports = [2, ...sized([1, 1, e, 1, f, 0, 0])];
  const exports = [7, ...sized([1, 1, f, 0, 0])];
  return Uint8Array.of(0, 0x61, 0x73, 0x6d, 1, 0, 0, 0, ...types, ...imports, ...exports);
}

function viewsOf({ memory: { buffer } }: Runtime): Pick<LuaModule, `HEAP${"U8" | "U32" | "F64"}`> {
  return {
    HEAPU8: new Uint8Array(buffer),
    HEAPU32: new Uint32Array(buffer),
    HEAPF64: new Float64Array(buffer),
  };
}

/** Loads a new instance of the module, with its own memory. */
export async function loadLuaModule(): Promise<LuaModule> {
  const code = await (compiled ??= WebAssembly.compile(luaCode()));
  const known: ((state: Pointer, data: Pointer) => void)[] = [];
  const services: Record<string, unknown> = {
    // This implements `setjmp`, and so every protected call of Lua.
    invoke_vii(pointer: Pointer, state: Pointer, data: Pointer): void {
      const run = (known[pointer] ??= table.get(pointer));
      const stack = module._emscripten_stack_get_current();
      try {
        run(state, data);
      } catch (error) {
        module.__emscripten_stack_restore(stack);
        if (error !== JUMP) throw error;
        runtime.setThrew(1, 0);
      }
    },
    _emscripten_throw_longjmp(): never {
      // oxlint-disable-next-line typescript/only-throw-error -- See `JUMP`.
      throw JUMP;
    },
    emscripten_resize_heap(wanted: number): boolean {
      const { byteLength } = runtime.memory.buffer;
      const added = Math.max((wanted >>> 0) - byteLength, byteLength * GROWTH);
      try {
        runtime.memory.grow(Math.ceil(added / PAGE_BYTES));
      } catch (error) {
        // Lua reports the failed allocation to the script.
        if ((error as Error).name === "RangeError") return false;
        throw error;
      }
      Object.assign(module, viewsOf(runtime));
      module.onGrowth?.();
      return true;
    },
    environ_sizes_get(count: Pointer, bytes: Pointer): number {
      module.HEAPU32[count >> 2] = module.HEAPU32[bytes >> 2] = 0;
      return 0;
    },
    environ_get: () => 0,
  };
  for (const { name } of WebAssembly.Module.imports(code)) {
    services[name] ??= (): never => {
      throw new Error(`Lua called ${name}, which its sandbox does not provide`);
    };
  }
  const imports = { env: services, wasi_snapshot_preview1: services };
  const { exports } = new WebAssembly.Instance(code, imports);
  const runtime = exports as unknown as Runtime;
  const table = runtime.__indirect_function_table;
  const module = {
    ...viewsOf(runtime),
    addFunction: (run: object, signature: string) => table.grow(1, exported(run, signature)),
    functionAt: (pointer: Pointer) => table.get(pointer),
    ...Object.fromEntries(Object.entries(exports).map(([name, run]) => [`_${name}`, run])),
  } as unknown as LuaModule;
  runtime.emscripten_stack_init();
  runtime.__wasm_call_ctors();
  return module;
}
