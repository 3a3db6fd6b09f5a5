// The code of the thread that runs long scripts. It runs Lua, and forwards every command, ACL check
// and log call to the event loop.
import { limits } from "../../base/limits/limits.ts";
import type { Clock } from "../../platform/clock.ts";
import { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RespWriter } from "../../resp/writer.ts";
import { LuaEngine } from "../lua-engine.ts";
import type { FunctionEngine, ScriptHost, ScriptLibrary } from "../script-engine.ts";
import { MessageBytes, ThreadSide } from "./exchange.ts";
import {
  JobField,
  kindOf,
  AclResult,
  protocolOf,
  ThreadRequest,
  readArgs,
  ThreadTask,
  writeArgs,
} from "./messages.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { RECYCLE_BYTES } from "../recycling-engine.ts";

/** The part of the thread's side of the exchange that a job uses. */
export type Requester = Pick<ThreadSide, "request" | "received">;

/** Runs the scripts that the event loop supplies, one at a time, until the thread is terminated. */
export async function runScripts(
  memory: SharedArrayBuffer,
  wakeLoop: () => void,
  clock: Clock,
): Promise<never> {
  const side = new ThreadSide(memory, wakeLoop);
  const engine = await LuaEngine.load(limits.scriptMemoryBytesMax);
  const jobs = new JobRunner(engine, side, clock);
  const message = new MessageBytes();
  for (let result: Uint8Array = Buffer.alloc(0); ; result = jobs.run()) {
    // A second argument asks for the thread to be ended, which is how its memory is released.
    const words = engine.memoryBytes > RECYCLE_BYTES ? [result, ""] : [result];
    writeArgs(message, ThreadRequest.next, 2, argsOf(words));
    side.request(message);
  }
}

/** Runs the jobs that the event loop sends in response to `ThreadRequest.next`. */
export class JobRunner {
  readonly #engine: FunctionEngine;
  readonly #side: Requester;
  readonly #host: RemoteScriptHost;
  readonly #reply = new RespWriter(64 * 1024);

  constructor(engine: FunctionEngine, side: Requester, clock: Clock) {
    this.#engine = engine;
    this.#side = side;
    this.#host = new RemoteScriptHost(side, clock);
  }

  /** Runs the job that was received last, and returns its result. */
  run(): Uint8Array {
    const [engine, host, reply] = [this.#engine, this.#host, this.#reply];
    const { received } = this.#side;
    const args = new Args();
    readArgs(received, args);
    const words = args.copy();
    const source = words.bytesAt(JobField.source);
    const task = kindOf(received);
    if (task !== ThreadTask.run) {
      const result = task === ThreadTask.check ? engine.check(source) : describe(engine, source);
      return Buffer.from(JSON.stringify(result));
    }
    reply.protocol = protocolOf(received);
    host.randomSeed = Number(words.text(JobField.seed));
    const name = words.text(JobField.functionName);
    const argumentsFrom = JobField.firstKey + Number(words.text(JobField.keyCount));
    const given = { words, keysFrom: JobField.firstKey, argumentsFrom };
    if (name === "") engine.run({ ...given, source }, host, reply);
    else {
      const library = { name: "", source, functions: [] };
      engine.runFunction({ ...given, library, name }, host, reply);
    }
    return reply.take();
  }
}

/** Loads a library and returns its name and functions, or an error text. */
function describe(
  engine: FunctionEngine,
  source: Uint8Array,
): Omit<ScriptLibrary, "source"> | string {
  const library = engine.loadLibrary(source);
  if (typeof library === "string") return library;
  const { name, functions } = library;
  return { name, functions };
}

/**
 * A host that forwards calls to the event loop. It never interrupts a script, because aborting one
 * terminates the thread.
 */
class RemoteScriptHost implements ScriptHost {
  randomSeed = 0;
  readonly #side: Requester;
  readonly #clock: Clock;
  readonly #message = new MessageBytes();

  constructor(side: Requester, clock: Clock) {
    this.#side = side;
    this.#clock = clock;
  }

  call(args: Args, reply: ReplyWriter): void {
    writeArgs(this.#message, ThreadRequest.call, reply.protocol, args);
    this.#side.request(this.#message);
    const { bytes, length } = this.#side.received;
    reply.raw(bytes.subarray(0, length));
  }

  mayRun(args: Args): boolean | null {
    writeArgs(this.#message, ThreadRequest.mayRun, 2, args);
    this.#side.request(this.#message);
    const result = this.#side.received.bytes[0];
    return result === AclResult.unknown ? null : result === AclResult.yes;
  }

  log(logLevel: number, text: string): void {
    const texts = [Buffer.from(String(logLevel)), Buffer.from(text)];
    writeArgs(this.#message, ThreadRequest.log, 2, argsOf(texts));
    this.#side.request(this.#message);
  }

  interruption(): null {
    return null;
  }

  clock(): number {
    return this.#clock.monotonicMs() / 1000;
  }

  seed(): number {
    return this.randomSeed;
  }
}
