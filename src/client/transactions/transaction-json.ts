// The handle for a JSON document in a transaction.
import {
  type JsonPathSegment,
  type JsonSetOptions,
  jsonPopCommand,
  jsonSetCommands,
  pathOf,
  resolvePath,
  segmentOf,
} from "../json-commands.ts";
import { type ElementOf, JsonDocument, type JsonPatch } from "../json.ts";
import type { Command } from "../link.ts";
import { NO_RESULT } from "./no-result.ts";
import type { Attempt } from "./attempt.ts";
import { limitArguments } from "../input/argument-limits.ts";
import { encodeJson } from "../input/json-text.ts";

/**
 * Like `JsonDocument`, but reads watch the key, and writes are buffered until the commit. The
 * transaction fails if the path of `set`, `merge`, `incr` or `push` selects nothing to write to.
 */
export class TransactionJson<T = unknown> {
  /** The key that stores the document. */
  readonly key: string;
  /** The JSONPath of this handle. It is `$` for the whole document. */
  readonly path: string;
  readonly #attempt: Attempt;
  readonly #steps: readonly JsonPathSegment[];

  static {
    limitArguments(
      "json",
      this.prototype,
      { get: 0, select: 1 },
      { at: 1, set: 2, merge: 1, del: 0, incr: 1, pop: 1 },
    );
  }

  /** @internal */
  constructor(attempt: Attempt, key: string, steps: readonly JsonPathSegment[] = []) {
    this.#attempt = attempt;
    this.#steps = steps;
    this.key = key;
    this.path = pathOf(steps);
  }

  /** Returns a handle for a member or element. A write through an index also watches the key. */
  at<Name extends keyof NonNullable<T> & (string | number)>(
    name: Name,
  ): TransactionJson<NonNullable<T>[Name]>;
  /** Returns a handle for an object member or array element of an untyped document. */
  at(name: unknown extends T ? string | number : never): TransactionJson;
  at(name: string | number): TransactionJson {
    const steps = [...this.#steps, segmentOf(name)];
    return new TransactionJson(this.#attempt, this.key, steps);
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
    const commandsFor = jsonSetCommands(this.key, text, options);
    const isConditional = /^(NX|XX)$/.test(commandsFor(this.path)[0]!.at(-1) as string);
    this.#write(commandsFor, !isConditional && this.#steps.length > 0);
  }

  /** Applies a merge patch at this path. */
  merge(patch: JsonPatch<T>): void {
    const text = encodeJson(patch);
    this.#write((path) => [["JSON.MERGE", this.key, path, text]], this.#steps.length > 0);
  }

  /** Removes the value at this path. */
  del(): void {
    this.#write((path) => [["JSON.DEL", this.key, path]]);
  }

  /** Adds `by` (default 1) to the number at this path. */
  incr(by: number | bigint = 1): void {
    this.#write((path) => [["JSON.NUMINCRBY", this.key, path, encodeJson(by)]], true);
    return NO_RESULT;
  }

  /** Appends to the array at this path. */
  push(...values: readonly ElementOf<T>[]): void {
    const texts = values.map(encodeJson);
    this.#write((path) => [["JSON.ARRAPPEND", this.key, path, ...texts]], true);
  }

  /** Removes the element at `index` (by default, the last one) of the array at this path. */
  pop(index = -1): void {
    this.#write((path) => [jsonPopCommand(this.key, path, index)]);
    return NO_RESULT;
  }

  /** A read can take several steps, which must all see the same writes. */
  get #reads(): JsonDocument<T> {
    const { link, writes } = this.#attempt;
    return new JsonDocument(link, this.key, this.#steps, this.#attempt.reader(writes.length));
  }

  /**
   * The commands take their place in the order now, and get their final path before they run.
   *
   * @param mustMatch Whether the transaction fails if the path selects nothing to write to.
   */
  #write(commandsFor: (path: string) => Command[], mustMatch = false): void {
    const attempt = this.#attempt;
    const earlier = attempt.writes.length;
    const writes = commandsFor(this.path).map((command) => attempt.write(command));
    if (mustMatch) attempt.writes.add(["KV.EXPECT", "MATCH"]);
    if (this.#steps.every((step) => typeof step === "string")) return;
    attempt.prepare(earlier, async (reader) => {
      const path = await resolvePath(reader, this.key, this.#steps);
      for (const [at, command] of commandsFor(path).entries()) writes[at]!.command = command;
    });
  }
}
