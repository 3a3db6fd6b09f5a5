// The library's handle for a JSON document. It is bound to one key, and typed at compile time only.
import { DbError } from "../base/errors.ts";
import { type DatabaseLink, latestOf, RetryPolicy } from "./link.ts";
import type { ReplyOrError, Word } from "../resp/values.ts";
import { warnOfUnknownOptions } from "./known-options.ts";

/** A JSON merge patch for `T`. Omitted members stay unchanged, and null removes a member. */
export type JsonPatch<T> = T extends readonly unknown[]
  ? T
  : T extends object
    ? { readonly [Name in keyof T]?: JsonPatch<T[Name]> | null }
    : T;

/** A member name, or a number, which is an index in an array and a member name in an object. */
type JsonPathSegment = string | number;

/** The element type of the array `T`. */
type ElementOf<T> = unknown extends T ? unknown : T extends readonly (infer One)[] ? One : never;

/**
 * A handle for a JSON document, or for one path in it. Create it with `Database.json`. Values are
 * converted with `JSON.stringify` and `JSON.parse`. Writing a value that JSON cannot represent,
 * such as undefined, fails with a `TypeError`.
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
  readonly #link: DatabaseLink;
  readonly #steps: readonly JsonPathSegment[];

  constructor(link: DatabaseLink, key: string, steps: readonly JsonPathSegment[] = []) {
    this.#link = link;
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
    const step = Number.isSafeInteger(name) ? name : String(name);
    return new JsonDocument(this.#link, this.key, [...this.#steps, step]);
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
    const text = await this.#atValue(this.#link, (path) =>
      this.#read(this.#link, "JSON.GET", path + steps),
    );
    return text === null ? [] : (JSON.parse(text as string) as Found[]);
  }

  /**
   * Sets the value at this path. Resolves with false if the parent object does not exist, or if the
   * condition `only` is not met.
   */
  async set(value: T, only?: "ifAbsent" | "ifPresent"): Promise<boolean> {
    const condition = only === undefined ? [] : conditionOf(only);
    return (await this.#put("JSON.SET", [textOf(value), ...condition])) !== null;
  }

  /** Applies a merge patch at this path (`JSON.MERGE`). Resolves with whether it was applied. */
  async merge(patch: JsonPatch<T>): Promise<boolean> {
    return (await this.#put("JSON.MERGE", [textOf(patch)])) !== null;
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
  async incr(by = 1): Promise<number | null> {
    const reply = await this.#write("JSON.NUMINCRBY", [textOf(by)]);
    const [sum = null] = (typeof reply === "string" ? JSON.parse(reply) : reply) as ReplyOrError[];
    return sum === null ? null : Number(sum);
  }

  /** Appends to the array at this path. Resolves with its length, or null if there is no array. */
  async push(...values: readonly ElementOf<T>[]): Promise<number | null> {
    const lengths = await this.#write("JSON.ARRAPPEND", values.map(textOf));
    return (lengths as (number | null)[])[0] ?? null;
  }

  /**
   * Removes and returns the element at `index` (by default, the last one) of the array at this
   * path. Resolves with undefined if the array is empty or there is no array.
   */
  async pop(index = -1): Promise<ElementOf<T> | undefined> {
    const [text = null] = (await this.#write("JSON.ARRPOP", [index])) as (string | null)[];
    return text === null ? undefined : (JSON.parse(text) as ElementOf<T>);
  }

  #read(link: DatabaseLink, name: string, path: string): Promise<ReplyOrError> {
    return link.call([name, this.key, path], RetryPolicy.idempotent, false);
  }

  /** Runs a command that changes an existing value. */
  #write(name: string, args: readonly Word[]): Promise<ReplyOrError> {
    return this.#atValue(latestOf(this.#link), (path) =>
      this.#link.call([name, this.key, path, ...args], RetryPolicy.ifNotRun, false),
    );
  }

  /** Runs a command that may create the value. */
  async #put(name: string, args: readonly Word[]): Promise<ReplyOrError> {
    const path = this.#hasNumbers ? await this.#resolvedPath(latestOf(this.#link)) : this.path;
    return this.#link.call([name, this.key, path, ...args], RetryPolicy.ifNotRun, false);
  }

  /** Treats numbers as indexes first, so that an array element costs only one round trip. */
  async #atValue(
    link: DatabaseLink,
    run: (path: string) => Promise<ReplyOrError>,
  ): Promise<ReplyOrError> {
    const reply = await run(this.path);
    if (!this.#hasNumbers || !isNoMatch(reply)) return reply;
    const path = await this.#resolvedPath(link);
    return path === this.path ? reply : run(path);
  }

  get #hasNumbers(): boolean {
    return this.#steps.some((step) => typeof step === "number");
  }

  /** Returns the path with each number that applies to an object turned into a member name. */
  async #resolvedPath(link: DatabaseLink): Promise<string> {
    const steps: JsonPathSegment[] = [];
    for (const step of this.#steps) {
      const isName = typeof step === "string" || (await this.#isObject(link, pathOf(steps)));
      steps.push(isName ? String(step) : step);
    }
    return pathOf(steps);
  }

  async #isObject(link: DatabaseLink, path: string): Promise<boolean> {
    try {
      return [await this.#read(link, "JSON.TYPE", path)].flat(2)[0] === "object";
    } catch (error) {
      // A user who may only write the key can still write array elements.
      if (error instanceof DbError && error.code === "NOPERM") return false;
      throw error;
    }
  }
}

/** JavaScript programs also pass the Redis spellings, or an object as for `Database.set`. */
function conditionOf(only: string | Readonly<Record<string, unknown>>): Word[] {
  const options: Record<string, unknown> =
    typeof only === "string" ? { [only]: true } : { ...only };
  for (const [name, value] of Object.entries(options)) {
    if (!/^[nx]x$/i.test(name)) continue;
    options[name] = undefined;
    options[name.toUpperCase()] ||= Boolean(value);
  }
  warnOfUnknownOptions("json.set", options, ["ifAbsent", "ifPresent", "NX", "XX"]);
  if (options["ifAbsent"] === true || options["NX"] === true) return ["NX"];
  // A mistyped condition must not make the write unconditional.
  const isConditional = typeof only === "string" || options["ifPresent"] === true;
  return isConditional || options["XX"] === true ? ["XX"] : [];
}

function pathOf(steps: readonly JsonPathSegment[]): string {
  return `$${steps.map((step) => `[${JSON.stringify(step)}]`).join("")}`;
}

/** Whether a JSON command replied that its path selects nothing. */
function isNoMatch(reply: ReplyOrError): boolean {
  return reply === 0 || reply === "[]" || (Array.isArray(reply) && reply.length === 0);
}

function textOf(value: unknown): string {
  const text = JSON.stringify(value) as string | undefined;
  if (text === undefined)
    throw new TypeError(`JSON cannot represent a value of type ${typeof value}: use null instead`);
  return text;
}
