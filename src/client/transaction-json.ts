// The handle for a JSON document in a transaction.
import {
  isObjectAt,
  type JsonPathSegment,
  type JsonSetOptions,
  jsonPopCommand,
  jsonSetCommands,
  resolvePath,
  segmentOf,
} from "./json-commands.ts";
import { type ElementOf, JsonDocument, type JsonPatch } from "./json.ts";
import type { Command } from "./link.ts";
import type { TransactionScope } from "./transaction-handles.ts";
import { limitArguments } from "./input/argument-limits.ts";
import { decodeJson, encodeJson } from "./input/json-text.ts";

/** A value or patch that a transaction has buffered. */
export interface BufferedJson {
  readonly key: string;
  readonly steps: readonly JsonPathSegment[];
  readonly text: string;
}

/** Like `JsonDocument`, but reads watch the key, and writes are buffered until the commit. */
export class TransactionJson<T = unknown> {
  /** The key that stores the document. */
  readonly key: string;
  /** The JSONPath of this handle. It is `$` for the whole document. */
  readonly path: string;
  readonly #scope: TransactionScope;
  readonly #buffered: BufferedJson[];
  readonly #steps: readonly JsonPathSegment[];
  readonly #reads: JsonDocument<T>;

  static {
    limitArguments(
      "json",
      this.prototype,
      { get: 0, select: 1 },
      { at: 1, set: 2, merge: 1, del: 0, incr: 1, pop: 1 },
    );
  }

  constructor(
    scope: TransactionScope,
    buffered: BufferedJson[],
    key: string,
    steps: readonly JsonPathSegment[] = [],
  ) {
    this.#scope = scope;
    this.#buffered = buffered;
    this.#steps = steps;
    this.#reads = new JsonDocument(scope.reader, scope.atomic, key, steps);
    this.key = key;
    this.path = this.#reads.path;
  }

  /** Returns a handle for a member or element. A write through an index also watches the key. */
  at<Name extends keyof NonNullable<T> & (string | number)>(
    name: Name,
  ): TransactionJson<NonNullable<T>[Name]>;
  /** Returns a handle for an object member or array element of an untyped document. */
  at(name: unknown extends T ? string | number : never): TransactionJson;
  at(name: string | number): TransactionJson {
    const steps = [...this.#steps, segmentOf(name)];
    return new TransactionJson(this.#scope, this.#buffered, this.key, steps);
  }

  /** Resolves with the value at this path, or with undefined if there is none. */
  get(): Promise<T | undefined> {
    return this.#reads.get();
  }

  /** Resolves with all values that match a JSONPath relative to this path. */
  select<Found = unknown>(steps: string): Promise<Found[]> {
    return this.#reads.select(steps);
  }

  /** Sets the value. If a condition is not met, the other writes are still committed. */
  set(value: T, options?: JsonSetOptions | "ifAbsent" | "ifPresent"): void {
    const text = encodeJson(value);
    this.#write(jsonSetCommands(this.key, text, options));
    this.#buffered.push({ key: this.key, steps: this.#steps, text });
  }

  /** Applies a merge patch at this path. */
  merge(patch: JsonPatch<T>): void {
    const text = encodeJson(patch);
    this.#write((path) => [["JSON.MERGE", this.key, path, text]]);
    this.#buffered.push({ key: this.key, steps: this.#steps, text });
  }

  /** Removes the value at this path. */
  del(): void {
    this.#write((path) => [["JSON.DEL", this.key, path]]);
  }

  /** Adds `by` (default 1) to the number at this path. */
  incr(by: number | bigint = 1): void {
    this.#write((path) => [["JSON.NUMINCRBY", this.key, path, encodeJson(by)]]);
  }

  /** Appends to the array at this path. */
  push(...values: readonly ElementOf<T>[]): void {
    const texts = values.map(encodeJson);
    this.#write((path) => [["JSON.ARRAPPEND", this.key, path, ...texts]]);
  }

  /** Removes the element at `index` (by default, the last one) of the array at this path. */
  pop(index = -1): void {
    this.#write((path) => [jsonPopCommand(this.key, path, index)]);
  }

  /** The commands take their place in the order now, and get their final path before the commit. */
  #write(commandsFor: (path: string) => Command[]): void {
    const commands = commandsFor(this.path);
    for (const command of commands) this.#scope.write(command);
    if (this.#steps.every((step) => typeof step === "string")) return;
    const earlier = this.#buffered.length;
    this.#scope.beforeCommit(commands, async () => {
      const path = await resolvePath(this.#steps, (steps) => this.#isObject(steps, earlier));
      for (const [at, final] of commandsFor(path).entries()) Object.assign(commands[at]!, final);
    });
  }

  /** Looks at the transaction's `earlier` values first, because they may create the object. */
  async #isObject(wanted: readonly JsonPathSegment[], earlier: number): Promise<boolean> {
    for (let index = earlier - 1; index >= 0; index--) {
      const { key, steps, text } = this.#buffered[index]!;
      if (key !== this.key || steps.some((step, at) => `${step}` !== `${wanted[at]}`)) continue;
      const value = wanted.slice(steps.length).reduce<unknown>(childOf, decodeJson(text));
      if (value !== undefined) return typeof value === "object" && !Array.isArray(value);
    }
    return isObjectAt(this.#scope.reader, this.key, wanted);
  }
}

function childOf(value: unknown, step: JsonPathSegment): unknown {
  if (Array.isArray(value)) return value.at(Number(step));
  return (value as Readonly<Record<string, unknown>> | null | undefined)?.[step];
}
