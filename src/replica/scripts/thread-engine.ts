// The script engine for long-running scripts. Lua runs in a thread, and the event loop serves its
// calls in time slices. Between slices, the script's writes are rolled back, so that reads see only
// committed data. Each slice first replays the earlier writes.
import { viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import type { Clock } from "../../platform/clock.ts";
import { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RespWriter } from "../../resp/writer.ts";
import type {
  FunctionCall,
  FunctionEngine,
  ScriptCall,
  ScriptHost,
  ScriptArgs,
} from "../../lua/script-engine.ts";
import { type LoopSide, MessageBytes } from "../../lua/thread/exchange.ts";
import {
  kindOf,
  AclResult,
  protocolOf,
  ThreadRequest,
  readArgs,
  ThreadTask,
  writeArgs,
} from "../../lua/thread/messages.ts";
import { ScriptProgress } from "./effects.ts";
import { replyAbort, ScriptCalls } from "./script-calls.ts";
import type { ScriptThread } from "./script-thread.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { limits } from "../../base/limits/limits.ts";
import { REPLY_TOO_LONG } from "../../lua/script-errors.ts";

/** The length of a slice. It is longer if replaying the earlier writes takes long. */
const SLICE_MS = 20;
const LONG_SLICE_MS = 150;
/**
 * How long a slice waits for the next call, or as long as the replay took if that is longer. A
 * script that only computes therefore does not block the event loop.
 */
const WAIT_MS = 1;
const REPLY_BYTES = 64 * 1024;

const TOO_MANY_WRITES =
  "ERR the script was aborted and had no effect: it writes so much data that the leader would " +
  "be unresponsive for too long";

/** Thrown to end a slice in the middle of a script. The next slice replays it, and continues. */
export class SliceEnded extends Error {
  override readonly name = "SliceEnded";
}

/** The progress of one of the operation's scripts. */
class SlicedRun extends ScriptProgress {
  isStarted = false;
  reply: Buffer | null = null;
}

/** Runs the scripts of one operation, which must be run in the same order in every slice. */
export class ThreadEngine implements FunctionEngine {
  /** Whether the current or last script is a function of a library. */
  isFunction = false;
  readonly #clock: Clock;
  readonly #thread: ScriptThread;
  readonly #exchange: LoopSide;
  readonly #runs: SlicedRun[] = [];
  #runIndex = 0;
  #sliceStartMs = 0;
  #replayMsMax = 0;
  /** The time that this slice has spent on replaying writes. */
  #replayedMs = 0;
  /** Whether the previous slice exceeded the limit. One excess can be a stall of the process. */
  #wasSlow = false;
  readonly #args = new Args();
  readonly #message = new MessageBytes();
  readonly #reply = new RespWriter(REPLY_BYTES, limits.scriptCallBytesMax);

  /** @param thread When it sends a notification, the caller must run another slice. */
  constructor(thread: ScriptThread, clock: Clock) {
    this.#clock = clock;
    this.#exchange = thread.exchange;
    this.#thread = thread;
  }

  /** Whether a slice has work to do. If not, the thread sends a notification as soon as it has. */
  get hasWork(): boolean {
    return !this.#exchange.sleep();
  }

  /** Whether the thread has become ready, and has received the first script. */
  get hasStarted(): boolean {
    return this.#runs[0]?.isStarted === true;
  }

  /**
   * Exchanges the chunks of a long call or reply, and returns whether a slice should follow. Chunks
   * need no data, whereas each slice allocates memory to replay the script's writes.
   */
  passChunks(): boolean {
    const exchange = this.#exchange;
    const untilMs = this.#clock.monotonicMs() + SLICE_MS;
    exchange.wake();
    while (exchange.hasPartialRequest) {
      exchange.receive();
      if (this.#clock.monotonicMs() >= untilMs || !exchange.wait(WAIT_MS)) return false;
    }
    return true;
  }

  /**
   * Call it before each slice.
   *
   * @param replayMsMax The script is aborted if replaying its writes takes longer than this in
   *   two consecutive slices.
   */
  begin(replayMsMax: number): void {
    this.#wasSlow = this.#isSlow;
    this.#replayedMs = 0;
    this.#replayMsMax = replayMsMax;
    this.#exchange.wake();
    this.#runIndex = 0;
    this.#sliceStartMs = this.#clock.monotonicMs();
  }

  /** Drops the scripts' saved writes, after the last slice. */
  dropProgress(): void {
    for (const { operations } of this.#runs) operations.recycle();
  }

  get #isSlow(): boolean {
    return this.#replayedMs > this.#replayMsMax;
  }

  end(): void {
    this.#thread.end();
  }

  check(): never {
    invariant(false, "only the engine on the event loop checks sources");
  }

  loadLibrary(): never {
    invariant(false, "only the engine on the event loop loads libraries");
  }

  run(call: ScriptCall, host: ScriptHost, reply: ReplyWriter): void {
    this.#run(call.source, "", call, host, reply);
  }

  runFunction(call: FunctionCall, host: ScriptHost, reply: ReplyWriter): void {
    this.#run(call.library.source, call.name, call, host, reply);
  }

  /** @throws SliceEnded if the slice ends before the script does. */
  #run(
    source: Uint8Array,
    name: string,
    words: ScriptArgs,
    host: ScriptHost,
    reply: ReplyWriter,
  ): void {
    invariant(host instanceof ScriptCalls, "the host of a script in a thread can be paused");
    if (host.abortReason !== null) {
      replyAbort(reply, host.abortReason);
      return;
    }
    this.isFunction = name !== "";
    const run = (this.#runs[this.#runIndex++] ??= new SlicedRun());
    const fromMs = this.#clock.monotonicMs();
    host.replay(run);
    this.#replayedMs += this.#clock.monotonicMs() - fromMs;
    if (this.#isSlow && this.#wasSlow) {
      this.end();
      host.abortReason = TOO_MANY_WRITES;
      reply.error(TOO_MANY_WRITES);
      return;
    }
    const start = (): void => {
      this.#start(source, name, words, host.seed(), reply.protocol);
      run.isStarted = true;
    };
    if (!run.isStarted && this.#thread.isIdle) start();
    if (run.reply === null) this.#serve(run, host, start);
    if (host.abortReason === null) reply.raw(run.reply!);
    else replyAbort(reply, host.abortReason);
  }

  #start(
    source: Uint8Array,
    name: string,
    { words, keysFrom, argumentsFrom }: ScriptArgs,
    seed: number,
    protocol: number,
  ): void {
    const texts = [source, Buffer.from(name, "latin1")];
    for (const number of [argumentsFrom - keysFrom, seed]) texts.push(Buffer.from(String(number)));
    for (let at = keysFrom; at < words.count; at++) texts.push(words.bytesAt(at));
    writeArgs(this.#message, ThreadTask.run, protocol, argsOf(texts));
    const { bytes, view, length } = this.#message;
    this.#thread.isIdle = false;
    this.#exchange.respond(bytes, view, length);
  }

  /** Serves the script's calls until it ends or is aborted, or until the slice is over. */
  #serve(run: SlicedRun, host: ScriptCalls, start: () => void): void {
    const exchange = this.#exchange;
    const nowMs = this.#clock.monotonicMs();
    // After a slow replay, the slice is short, so that the next replay is hardly longer.
    const replayMs = this.#isSlow ? 0 : Math.min(nowMs - this.#sliceStartMs, this.#replayMsMax);
    const untilMs = nowMs + Math.max(SLICE_MS, replayMs, Math.min(2 * replayMs, LONG_SLICE_MS));
    const waitMs = Math.max(WAIT_MS, replayMs);
    if (host.mustRepeatCall) this.#handleRequest(host);
    for (;;) {
      if (host.abortReason !== null) {
        this.end();
        return;
      }
      const leftMs = untilMs - this.#clock.monotonicMs();
      if (leftMs <= 0 || host.mustRepeatCall || !exchange.wait(Math.min(waitMs, leftMs))) {
        host.pause(run);
        if (host.abortReason !== null) continue;
        throw new SliceEnded();
      }
      if (!exchange.receive()) continue;
      if (kindOf(exchange.received) !== ThreadRequest.next) {
        this.#handleRequest(host);
        continue;
      }
      this.#thread.isIdle = true;
      if (run.isStarted) {
        readArgs(exchange.received, this.#args);
        this.#thread.isLarge = this.#args.count > 1;
        run.reply = Buffer.from(this.#args.bytesAt(0));
        host.saveProgress(run);
        return;
      }
      start();
    }
  }

  #handleRequest(host: ScriptCalls): void {
    const { received } = this.#exchange;
    const args = this.#args;
    const reply = this.#reply;
    readArgs(received, args);
    const kind = kindOf(received);
    if (kind === ThreadRequest.call) {
      reply.reset(protocolOf(received));
      host.mustRepeatCall = false as boolean;
      host.call(args, reply);
      if (host.mustRepeatCall) return;
    } else if (kind === ThreadRequest.mayRun) {
      const may = host.mayRun(args);
      const result = may === null ? AclResult.unknown : may ? AclResult.yes : AclResult.no;
      reply.raw(Buffer.of(result));
    } else host.log(Number(args.text(0)), Buffer.from(args.bytesAt(1)).toString());
    if (reply.overflowed || reply.length > limits.scriptCallBytesMax) {
      reply.drop(reply.length);
      reply.error(REPLY_TOO_LONG);
    }
    if (reply.length > REPLY_BYTES) {
      const long = reply.take();
      this.#exchange.respond(long, viewOf(long), long.length);
      return;
    }
    this.#exchange.respond(reply.bytes, reply.view, reply.length);
    reply.length = 0;
  }
}
