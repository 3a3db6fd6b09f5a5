// Makes the log entry of a batch with scripts in it: runs the batch on a working set, takes that
// back, and writes in each script's place what it has done. Replicas never run a script.
import { limits } from "../../base/limits/limits.ts";
import { viewOf } from "../../base/bytes.ts";
import { failpoints } from "../../base/failpoints.ts";
import { largeBuffers } from "../../base/large-buffers.ts";
import { Microseconds } from "../../base/microseconds.ts";
import { OperationBuffer, operationCommandId } from "../../commands/log/operation.ts";
import { isScripted } from "../../commands/log/script.ts";
import { letGo } from "../../commands/log/steps.ts";
import { Semantics } from "../../commands/semantics.ts";
import type { Workbench } from "../../keyspace/memory/slots/workbench.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Random } from "../../platform/random.ts";
import type { Threads } from "../../platform/threads.ts";
import type { Entry } from "../../raft/types.ts";
import type { FunctionEngine, ScriptLibrary } from "../../scripts/script-engine.ts";
import { Args } from "../../resp/args.ts";
import { RespWriter } from "../../resp/writer.ts";
import { BySource } from "../../scripts/by-source.ts";
import { loadScripts, scriptEngine } from "../../scripts/loaded-engine.ts";
import type { Applier } from "../apply/applier.ts";
import { ApplyContext } from "../apply/apply-context.ts";
import { type Batch, LOGGED } from "../operations/batch.ts";
import {
  emptyHeader,
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  readEntryHeader,
  writeEntryHeader,
} from "../apply/entry-header.ts";
import { Effects } from "./effects.ts";
import type { EndedScript } from "./script-run.ts";
import { noServices, type ScriptMessage, type ScriptServices } from "./script-services.ts";
import { SpareThread } from "./script-thread.ts";
import { WorkingEntry, type WorkingRules } from "./working-entry.ts";

/** Scripts of one entry take about so long together, unless one alone takes longer. */
const ENTRY_MS_MAX = 20;
/** What is under way is run ahead of its time if that takes no longer. */
const AHEAD_MS_MAX = 3;
const LIBRARIES_MAX = 64;
/** To load so much takes a hundred milliseconds. */
const LONG_LIBRARY_BYTES = 256 * 1024;

/** The entry of a batch, or of the first part of it. */
export interface SealedEntry {
  readonly data: Uint8Array;
  /** Operations of the batch that are in it, reads included. */
  readonly count: number;
  /** To be published when it has been applied. */
  readonly messages: readonly ScriptMessage[];
}

/** Nothing came of a batch: the script at this place takes long. */
export interface LongPlace {
  readonly longAt: number;
}

/** What one script after the other works with, so that none needs memory of its own. */
export class ScriptDesk {
  readonly args: Args = new Args();
  readonly reply: RespWriter = new RespWriter(4096, limits.scriptEffectsBytesMax);
  readonly effects: Effects = new Effects();
  /** An operation before it gets its origin. */
  readonly done: OperationBuffer = new OperationBuffer(4096);
}

/** What scripts need of the machine. */
export interface RunnerHost {
  readonly clock: Clock;
  readonly random: Random;
  readonly threads: Threads | null;
}

export class ScriptRunner {
  services: ScriptServices = noServices;
  readonly clock: Clock;
  readonly random: Random;
  readonly microseconds: Microseconds = new Microseconds();
  #contexts: { readonly writing: ApplyContext; readonly reading: ApplyContext } | null = null;
  readonly #libraries = new BySource<ScriptLibrary>();
  readonly desk: ScriptDesk = new ScriptDesk();
  #isLoading = false;

  /** For scripts that take long; null: they are ended. */
  readonly threads: Threads | null;
  readonly spare: SpareThread = new SpareThread();

  constructor({ clock, random, threads }: RunnerHost) {
    this.clock = clock;
    this.random = random;
    this.threads = threads;
  }

  /** Whether scripts can run. If not, `onReady` is called when they can. */
  isReady(onReady: () => void): boolean {
    if (scriptEngine() !== null) return true;
    if (this.#isLoading) return false;
    this.#isLoading = true;
    void this.#load(onReady);
    return false;
  }

  async #load(onReady: () => void): Promise<void> {
    await loadScripts();
    this.#isLoading = false;
    onReady();
  }

  /** The library that a source is, found once; or why it is none. */
  libraryOf(engine: FunctionEngine, source: Uint8Array): ScriptLibrary | string {
    // The engine loads a long one while its function runs: that may end, and go on in a thread.
    if (source.length > LONG_LIBRARY_BYTES) return { name: "", source, functions: [] };
    const known = this.#libraries.get(source);
    if (known !== undefined) return known;
    // Other versions of libraries that were replaced.
    if (this.#libraries.size >= LIBRARIES_MAX) this.#libraries.clear();
    const library = engine.loadLibrary(Uint8Array.from(source));
    if (typeof library !== "string") this.#libraries.set(source, library);
    return library;
  }

  /** A batch has been applied: who listens may hear of it. */
  publish({ messages }: Batch): void {
    for (const message of messages) this.services.publish(message);
  }

  /**
   * Runs the operations of a batch that becomes the next entry.
   *
   * @param ahead All entries before it that are not applied, in order.
   * @returns Null: those before it take too long to be run here as well, and must be applied first.
   */
  seal(
    batch: Batch,
    header: EntryHeader,
    applier: Applier,
    ahead: readonly Entry[],
    index: number,
    rules: WorkingRules,
  ): SealedEntry | LongPlace | null {
    failpoints.reached?.("scripts.run");
    const { keyspace } = applier;
    const { writeIndex, writePosition } = keyspace;
    // A script that was ended in the middle must leave no trace: all run again, without it.
    const ended = new Map<number, EndedScript>();
    for (;;) {
      keyspace.begin();
      try {
        const working = new WorkingEntry(this, rules, this.#contextsOf(applier), applier);
        if (!this.#runAhead(working, applier, ahead)) return null;
        this.#begin(applier, header, index, working.reachedMs);
        const entry = this.#run(working, batch, header, applier, ended);
        if (entry !== null) return entry;
      } finally {
        keyspace.rollback();
        keyspace.writeIndex = writeIndex;
        keyspace.writePosition = writePosition;
        keyspace.nowMs = applier.timeMs;
        letGo(this.desk.args);
      }
    }
  }

  #run(
    working: WorkingEntry,
    batch: Batch,
    header: EntryHeader,
    applier: Applier,
    ended: Map<number, EndedScript>,
  ): SealedEntry | LongPlace | null {
    const { writing } = this.#contextsOf(applier);
    const into = new OperationBuffer(undefined, largeBuffers);
    into.skip(ENTRY_HEADER_BYTES);
    const startMs = this.clock.monotonicMs();
    let [count, logged, left] = [0, 0, batch.scripts];
    let isCut = false;
    let isVoid = false;
    let longAt = -1;
    batch.forEach((kind, { bytes, view }, at, length, target) => {
      if (isCut || isVoid) return;
      const isScript = kind === LOGGED && isScripted(operationCommandId(view, at));
      const isLate = this.clock.monotonicMs() - startMs > ENTRY_MS_MAX;
      const isFull = into.length + (isScript ? 0 : length) > limits.scriptedEntryBytesMax;
      if (kind === LOGGED && logged > 0 && (isFull || (isScript && isLate))) {
        isCut = true;
        return;
      }
      if (kind === LOGGED) {
        const operation = { bytes, view, at, length, protocol: target.protocol };
        if (isScript) {
          left--;
          isVoid = !working.runScripted(operation, into, count, ended);
          if (working.isLate && this.threads !== null) {
            longAt = count;
            isVoid = true;
          }
        } else working.runPlain(operation, into, left > 0);
        logged++;
        writing.position++;
        applier.keyspace.writePosition = writing.position;
      }
      count++;
    });
    if (longAt >= 0) return { longAt };
    if (isVoid) return null;
    header.operations = logged;
    writeEntryHeader(into.view, header);
    return { data: into.part(), count, messages: working.messages };
  }

  /** Puts the working set into the state that the next entry will find; false: it takes long. */
  #runAhead(working: WorkingEntry, applier: Applier, ahead: readonly Entry[]): boolean {
    if (ahead.length === 0) return true;
    failpoints.reached?.("scripts.ahead");
    const { access } = applier.keyspace;
    const untilMs = this.clock.monotonicMs() + AHEAD_MS_MAX;
    const header = emptyHeader();
    // Keys count as used when these entries are applied.
    if (access !== null) access.muted = true;
    const isDone = ahead.every(({ data, index }) => {
      readEntryHeader(viewOf(data), header);
      this.#begin(applier, header, index, working.reachedMs);
      return working.runAhead(data, header.operations, untilMs);
    });
    if (access !== null) access.muted = false;
    return isDone;
  }

  #contextsOf({ keyspace }: Applier): WorkingContexts {
    if (this.#contexts?.writing.keyspace !== keyspace) {
      this.#contexts = { writing: new ApplyContext(keyspace), reading: new ApplyContext(keyspace) };
    }
    return this.#contexts;
  }

  /** Makes the contexts what those of the entry will be when it is applied. */
  #begin(applier: Applier, header: EntryHeader, index: number, reachedMs: number): void {
    const { keyspace } = applier;
    const { writing, reading } = this.#contextsOf(applier);
    const nowMs = Math.max(header.timeMs, applier.timeMs, reachedMs);
    writing.seed(header.seed1, header.seed2);
    reading.seed(this.random.uint32(), this.random.uint32());
    for (const context of [writing, reading]) {
      context.nowMs = nowMs;
      context.workMax = header.workMax;
      context.onLongWork = applier.context.onLongWork;
      context.semantics = header.semantics;
      context.index = index;
      context.position = 0;
    }
    keyspace.prefetch.forget();
    keyspace.nowMs = nowMs;
    keyspace.writeIndex = index;
    keyspace.writePosition = 0;
    keyspace.fieldsAsPut = header.semantics >= Semantics.fieldsAsPut;
  }
}

/** Of writes, which every replica will run, and of reads, which leave no trace. */
export interface WorkingContexts {
  readonly writing: ApplyContext;
  readonly reading: ApplyContext;
  /** Where the keys are, when several shards have lent them. */
  readonly bench?: Workbench;
}
