// A script engine that releases memory. WebAssembly memory can only grow, so a state that has grown
// large is replaced with a new one. The new state loads in the background, so scripts never wait
// for it.
import type { ReplyWriter } from "../resp/reply-writer.ts";
import { LuaEngine } from "./lua-engine.ts";
import type {
  FunctionCall,
  ScriptCall,
  FunctionEngine,
  ScriptHost,
  ScriptLibrary,
} from "./script-engine.ts";
import { noteDropped } from "../base/dropped-memory.ts";

/** A Lua state whose WebAssembly memory is larger than this is replaced. A new state has 20 MiB. */
export const RECYCLE_BYTES: number = 48 * 1024 * 1024;

export class RecyclingEngine implements FunctionEngine {
  #engine: LuaEngine;
  #isLoading = false;
  readonly #bytesMax: number;

  private constructor(engine: LuaEngine, bytesMax: number) {
    this.#engine = engine;
    this.#bytesMax = bytesMax;
  }

  /** @param bytesMax Lua's memory limit. */
  static async load(bytesMax: number): Promise<RecyclingEngine> {
    return new RecyclingEngine(await LuaEngine.load(bytesMax), bytesMax);
  }

  /** The size of the current state's WebAssembly memory. */
  get memoryBytes(): number {
    return this.#engine.memoryBytes;
  }

  check(source: Uint8Array): string | null {
    return this.#engine.check(source);
  }

  run(call: ScriptCall, host: ScriptHost, reply: ReplyWriter): void {
    this.#engine.run(call, host, reply);
    this.#recycleIfLarge();
  }

  loadLibrary(source: Uint8Array): ScriptLibrary | string {
    return this.#engine.loadLibrary(source);
  }

  runFunction(call: FunctionCall, host: ScriptHost, reply: ReplyWriter): void {
    this.#engine.runFunction(call, host, reply);
    this.#recycleIfLarge();
  }

  #recycleIfLarge(): void {
    if (this.#engine.memoryBytes <= RECYCLE_BYTES || this.#isLoading) return;
    this.#isLoading = true;
    const replace = (engine: LuaEngine): void => {
      const { memoryBytes } = this.#engine;
      this.#engine = engine;
      this.#isLoading = false;
      noteDropped(memoryBytes);
    };
    // If loading fails, the old state stays in use, and the next script tries again.
    const onFailure = (): void => {
      this.#isLoading = false;
    };
    LuaEngine.load(this.#bytesMax).then(replace, onFailure);
  }
}
