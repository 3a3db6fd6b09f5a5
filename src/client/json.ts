// The library's handle for a JSON document. It is bound to one key, and typed at compile time only.
import type { ReplyOrError, Word } from "../resp/values.ts";
import { textOfWord } from "./command-keys.ts";
import {
  type JsonPathSegment,
  type JsonSetOptions,
  jsonPopCommand,
  jsonSetCommands,
  pathOf,
  resolvePath,
  segmentOf,
} from "./json-commands.ts";
import { type Command, type CommandSender, latestOf, RetryPolicy } from "./link.ts";
import type { OrderedLink } from "./order/ordered-link.ts";
import { limitArguments } from "./input/argument-limits.ts";
import { aString, checked } from "./input/checks.ts";
import { decodeJson, encodeJson } from "./input/json-text.ts";

/** A JSON merge patch for `T`. Omitted members stay unchanged, and null removes a member. */
export type JsonPatch<T> = T extends readonly unknown[]
  ? T
  : T extends object
    ? { readonly [Name in keyof T]?: JsonPatch<T[Name]> | null }
    : T;

/** The element type of the array `T`. */
export type ElementOf<T> = unknown extends T
  ? unknown
  : T extends readonly (infer One)[]
    ? One
    : never;

/**
 * A handle for a JSON document, or for one path in it. Create it with `Database.json`. A value
 * that JSON cannot represent, such as `NaN` or a `Map`, fails with `BAD_CALL`. Typed arrays are
 * stored as arrays, and integers beyond 2^53 are read as `bigint`.
 *
 * @example
 * const user = db.json<{ name: string; visits: number }>("user:7");
 * await user.set({ name: "Ann", visits: 0 });
 * await user.at("visits").incr();
 */
export class JsonDocument<T = unknown> {
  /** The key that stores the document. */
  readonly key: string;
  /** The JSONPath of this handle. It is `$` for the whole document. */
  readonly path: string;
  readonly #link: OrderedLink;
  /** The transaction that runs the reads, if there is one. */
  readonly #reader: CommandSender | undefined;
  readonly #steps: readonly JsonPathSegment[];

  static {
    limitArguments(
      "json",
      this.prototype,
      { get: 0, select: 1, set: 2, merge: 1, del: 0, incr: 1, pop: 1 },
      { at: 1 },
    );
  }

  /** @internal */
  constructor(
    link: OrderedLink,
    key: string,
    steps: readonly JsonPathSegment[] = [],
    reader?: CommandSender,
  ) {
    this.#link = link;
    this.#reader = reader;
    this.key = key;
    this.#steps = steps;
    this.path = pathOf(steps);
  }

  /**
   * Returns a handle for an object member or array element. Negative indexes count from the end.
   */
  at<Name extends keyof NonNullable<T> & (string | number)>(
    name: Name,
  ): JsonDocument<NonNullable<T>[Name]>;
  /** Returns a handle for an object member or array element of an untyped document. */
  at(name: unknown extends T ? string | number : never): JsonDocument;
  at(name: string | number): JsonDocument {
    return new JsonDocument(this.#link, this.key, [...this.#steps, segmentOf(name)]);
  }

  /** Resolves with the value at this path, or with undefined if there is none. */
  async get(): Promise<T | undefined> {
    return (await this.select<T>(""))[0];
  }

  /**
   * Resolves with all values that match a JSONPath relative to this path, such as
   * `.books[?(@.price < 10)].title`.
   */
  async select<Found = unknown>(steps: string): Promise<Found[]> {
    checked("the path of select", steps, aString);
    const read = (link: CommandSender): Promise<ReplyOrError> =>
      this.#atValue(link, (path) =>
        link.call(["JSON.GET", this.key, path + steps], RetryPolicy.idempotent, false),
      );
    const text = await (this.#reader ? read(this.#reader) : this.#inTurn(false, read));
    return text === null ? [] : (decodeJson(text as string) as Found[]);
  }

  /**
   * Sets the value at this path. Resolves with false if the parent object does not exist, or if the
   * condition in `options` is not met.
   *
   * @example
   * await db.json("cart:7").set({ items: [] }, { ttlMs: 3_600_000 });
   */
  async set(value: T, options?: JsonSetOptions | "ifAbsent" | "ifPresent"): Promise<boolean> {
    return (await this.#put(jsonSetCommands(this.key, encodeJson(value), options))) !== null;
  }

  /** Applies a merge patch at this path (`JSON.MERGE`). Resolves with whether it was applied. */
  async merge(patch: JsonPatch<T>): Promise<boolean> {
    const text = encodeJson(patch);
    return (await this.#put((path) => [["JSON.MERGE", this.key, path, text]])) !== null;
  }

  /**
   * Removes the value, and resolves with whether there was one. Removing the root, or its last
   * member or element, also removes the key.
   */
  async del(): Promise<boolean> {
    return (await this.#write("JSON.DEL", [])) === 1;
  }

  /**
   * Adds `by` (default 1) to the number at this path. Resolves with the result, or with null if
   * there is no number at this path.
   */
  async incr(by: number | bigint = 1): Promise<number | null> {
    const reply = await this.#write("JSON.NUMINCRBY", [encodeJson(by)]);
    const [sum = null] = (typeof reply === "string" ? decodeJson(reply) : reply) as ReplyOrError[];
    return typeof sum === "string" ? (decodeJson(sum) as number) : (sum as number | null);
  }

  /** Appends to the array at this path. Resolves with its length, or null if there is no array. */
  async push(...values: readonly ElementOf<T>[]): Promise<number | null> {
    const lengths = await this.#write("JSON.ARRAPPEND", values.map(encodeJson));
    return (lengths as (number | null)[])[0] ?? null;
  }

  /**
   * Removes and returns the element at `index` (by default, the last one) of the array at this
   * path. Resolves with undefined if there is no such element or no array.
   */
  async pop(index = -1): Promise<ElementOf<T> | undefined> {
    const reply = await this.#change((path) => jsonPopCommand(this.key, path, index));
    const [text = null] = reply as (string | null)[];
    return text === null ? undefined : (decodeJson(text) as ElementOf<T>);
  }

  #write(name: string, args: readonly Word[]): Promise<ReplyOrError> {
    return this.#change((path) => [name, this.key, path, ...args]);
  }

  /** Runs a command that changes an existing value. */
  #change(commandFor: (path: string) => Command): Promise<ReplyOrError> {
    return this.#inTurn(true, (link) =>
      this.#atValue(latestOf(link), (path) =>
        link.call(commandFor(path), RetryPolicy.ifNotRun, false),
      ),
    );
  }

  /** Runs commands that may create the value. */
  #put(commandsFor: (path: string) => Command[]): Promise<ReplyOrError> {
    const put = (link: OrderedLink, path: string): Promise<ReplyOrError> => {
      const commands = commandsFor(path);
      if (commands.length === 1) return link.call(commands[0]!, RetryPolicy.ifNotRun, false);
      return link.atomic(commands, { rollsBack: true }).then((replies) => replies![0]!);
    };
    if (!this.#hasNumbers) return put(this.#link, this.path);
    return this.#inTurn(true, async (link) =>
      put(link, await resolvePath(latestOf(link), this.key, this.#steps)),
    );
  }

  /** A path with numbers can take several commands, which later calls must not overtake. */
  #inTurn<R>(isWrite: boolean, run: (link: OrderedLink) => Promise<R>): Promise<R> {
    if (!this.#hasNumbers) return run(this.#link);
    return this.#link.inTurn({ keys: [textOfWord(this.key)], isWrite }, run);
  }

  /** Treats numbers as indexes first, so that an array element costs only one round trip. */
  #atValue(
    link: CommandSender,
    run: (path: string) => Promise<ReplyOrError>,
  ): Promise<ReplyOrError> {
    if (!this.#hasNumbers) return run(this.path);
    return run(this.path).then(async (reply) => {
      const path = isNoMatch(reply) ? await resolvePath(link, this.key, this.#steps) : this.path;
      return path === this.path ? reply : run(path);
    });
  }

  get #hasNumbers(): boolean {
    return this.#steps.some((step) => typeof step === "number");
  }
}

/** Whether a JSON command replied that its path selects nothing. */
function isNoMatch(reply: ReplyOrError): boolean {
  return reply === 0 || reply === "[]" || (Array.isArray(reply) && reply.length === 0);
}
