// What an operation sees that runs on a workbench: the keys there, and else what its entry gives.
import type { Keyspace } from "../../keyspace/keyspace.ts";
import type { CommandContext, CommandObserver, Writer } from "../command.ts";
import type { SystemChanges } from "./system.ts";

/** Another context, with another keyspace. */
export class BenchContext implements CommandContext {
  readonly keyspace: Keyspace;
  readonly nowMs: number;
  database = 0;
  work = 0;
  readonly #outer: CommandContext;

  constructor(outer: CommandContext, keyspace: Keyspace, nowMs: number) {
    this.#outer = outer;
    this.keyspace = keyspace;
    this.nowMs = nowMs;
  }

  get index(): number {
    return this.#outer.index;
  }

  get position(): number {
    return this.#outer.position;
  }

  get workMax(): number {
    return this.#outer.workMax;
  }

  get semantics(): number {
    return this.#outer.semantics;
  }

  get hits(): number {
    return this.#outer.hits;
  }

  set hits(value: number) {
    this.#outer.hits = value;
  }

  get misses(): number {
    return this.#outer.misses;
  }

  set misses(value: number) {
    this.#outer.misses = value;
  }

  get evicted(): number {
    return this.#outer.evicted;
  }

  set evicted(value: number) {
    this.#outer.evicted = value;
  }

  get systemIndex(): number {
    return this.#outer.systemIndex;
  }

  set systemIndex(value: number) {
    this.#outer.systemIndex = value;
  }

  get systemChanges(): SystemChanges | undefined {
    return this.#outer.systemChanges;
  }

  get writer(): Writer {
    return this.#outer.writer ?? { session: 0, sequence: null };
  }

  get observer(): CommandObserver | null {
    return this.#outer.observer ?? null;
  }

  random32(): number {
    return this.#outer.random32();
  }

  withSeeds(seed1: number, seed2: number, run: () => void): void {
    this.#outer.withSeeds(seed1, seed2, run);
  }
}
