// Applies `HIGHLIGHT` and `SUMMARIZE` to the fields of a hit. Tags and cuts are only ever placed at
// the ends of words, and no stored byte changes.
import { Buffer } from "node:buffer";
import { latin1 } from "../../base/bytes.ts";
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import type { IndexDefinition } from "../definition.ts";
import { SearchError, type Steps } from "../documents.ts";
import { jsonString } from "../index/field-values.ts";
import { countBits } from "../index/row-sets.ts";
import { ascending, Meter, sorted } from "../index/stepwise.ts";
import type { QueryMemory } from "../query-memory.ts";
import type { ShardQuery } from "../query.ts";
import type { Markup, Summary, Tags } from "../syntax/markup-syntax.ts";
import { type MarkedWords, WordMatcher } from "./word-matcher.ts";

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_BRACE = 0x7b;
/** It exceeds the number of words in a value. */
const WORD_SPAN = 2 ** 22;
/** The memory for marking one byte of a text. */
const WORKING_BYTES = 16;

type Field = readonly [name: string, value: Uint8Array];
/** The first word of a fragment, and the one after its last. */
type Fragment = [first: number, end: number];

/** What happens to one value. */
interface Task extends Markup {
  readonly fields: readonly number[];
}

/** Collects text. One long chain of strings would take many times the memory of its bytes. */
class Pieces {
  readonly #chunks: Buffer[] = [];
  #rest = "";

  add(text: string): void {
    this.#rest += text;
    if (this.#rest.length < 4_096) return;
    this.#chunks.push(Buffer.from(this.#rest, "latin1"));
    this.#rest = "";
  }

  join(): Buffer {
    return Buffer.concat([...this.#chunks, Buffer.from(this.#rest, "latin1")]);
  }
}

export class Highlighter {
  readonly #definition: IndexDefinition;
  readonly #request: ShardQuery;
  readonly #markup: Markup;
  readonly #memory: QueryMemory;
  readonly #meter = new Meter();
  readonly #paths: ReadonlyMap<string, string>;
  /** The indexed text fields of each path. */
  readonly #texts = new Map<string, number[]>();
  #matcher: WordMatcher | null = null;
  #addedBytes = 0;

  constructor(
    definition: IndexDefinition,
    request: ShardQuery,
    markup: Markup,
    memory: QueryMemory,
  ) {
    this.#memory = memory;
    this.#definition = definition;
    this.#request = request;
    this.#markup = markup;
    this.#paths = new Map(request.load.map(({ name, path }) => [name, path]));
    for (const [at, { type, path, isIndexed }] of definition.fields.entries()) {
      if (type !== "TEXT") continue;
      this.#texts.set(path, [...(this.#texts.get(path) ?? []), ...(isIndexed ? [at] : [])]);
    }
  }

  *apply(returned: readonly Field[]): Steps<Field[]> {
    if (this.#matcher === null) {
      this.#matcher = new WordMatcher(this.#definition, this.#meter);
      yield* this.#matcher.addQuery(this.#request.query.filter);
    }
    const result: Field[] = [];
    for (const [name, value] of returned) {
      const task = this.#taskOf(name);
      if (task === null || value.length > limits.searchDocumentBytesMax) result.push([name, value]);
      else if (this.#isArray(value)) result.push([name, yield* this.#array(value, task)]);
      else result.push([name, yield* this.#text(value, task)]);
      if (this.#meter.spend(20)) yield;
    }
    return result;
  }

  #taskOf(name: string): Task | null {
    const fields = this.#texts.get(this.#paths.get(name) ?? name);
    const ifChosen = <Part extends Tags | Summary>(part: Part | null): Part | null =>
      part?.names?.has(name) === false ? null : part;
    const [tags, summary] = [ifChosen(this.#markup.tags), ifChosen(this.#markup.summary)];
    return fields === undefined || (tags ?? summary) === null ? null : { fields, tags, summary };
  }

  /** Before dialect 3, a JSON string has no quotes, so only its form tells it from an array. */
  #isArray(value: Uint8Array): boolean {
    if (this.#definition.on === "HASH") return false;
    if (this.#request.loadsArrays) return true;
    if (!/^\[["n]/.test(latin1(value.subarray(0, 2)))) return false;
    try {
      return JSON.stringify(JSON.parse(latin1(value))) === latin1(value);
    } catch {
      return false;
    }
  }

  /** Treats each string of a JSON array as a text. An object makes the value invalid. */
  *#array(json: Uint8Array, task: Task): Steps<Uint8Array> {
    const result = new Pieces();
    let copied = 0;
    for (let at = 0; at < json.length && json[at] !== OPEN_BRACE; at++) {
      if (json[at] !== QUOTE) continue;
      const start = at++;
      for (; at < json.length && json[at] !== QUOTE; at++) if (json[at] === BACKSLASH) at++;
      const text = yield* this.#text(jsonString(json.subarray(start, at + 1))!, task);
      result.add(latin1(json.subarray(copied, start)) + JSON.stringify(latin1(text)));
      copied = at + 1;
    }
    result.add(latin1(json.subarray(copied)));
    return result.join();
  }

  *#text(text: Uint8Array, { fields, tags, summary }: Task): Steps<Uint8Array> {
    this.#memory.allocate(WORKING_BYTES * text.length);
    const words = yield* this.#matcher!.mark(text, fields);
    const { starts, ends, marks } = words;
    const fragments = summary === null ? [] : yield* fragmentsOf(words, summary, this.#meter);
    const separator = fragments.length > 0 ? summary!.separator : "";
    const head = Math.min(
      marks.length,
      summary === null ? Infinity : summary.count * summary.words,
    );
    if (fragments.length === 0) fragments.push([0, head]);
    const source = latin1(text);
    const result = new Pieces();
    for (const [first, end] of fragments) {
      let copied = first === 0 ? 0 : starts[first]!;
      for (let at = first; at < end; at++) {
        if (this.#meter.spend(marks[at] === 0 ? 1 : 40)) yield;
        if (tags === null || marks[at] === 0) continue;
        const start = starts[at]!;
        // Characters of a script without spaces share their tags.
        while (at + 1 < end && marks[at + 1] !== 0 && starts[at + 1] === ends[at]) at++;
        result.add(source.slice(copied, start) + this.#added(tags.open));
        result.add(source.slice(start, (copied = ends[at]!)) + this.#added(tags.close));
      }
      result.add(source.slice(copied, end === marks.length ? text.length : ends[end - 1]));
      result.add(this.#added(separator));
      if (this.#meter.spend(200)) yield;
    }
    this.#memory.free(WORKING_BYTES * text.length);
    return result.join();
  }

  #added(text: string): string {
    this.#memory.allocate(text.length);
    this.#addedBytes += text.length;
    if (this.#addedBytes <= limits.searchMarkupBytesMax) return text;
    const most = limitText(limits.searchMarkupBytesMax);
    throw new SearchError(`ERR HIGHLIGHT and SUMMARIZE can add at most ${most} to a result`);
  }
}

/** Chooses the fragments with the most different matches, and then with the most matches. */
function* fragmentsOf({ marks }: MarkedWords, summary: Summary, meter: Meter): Steps<Fragment[]> {
  const endOf = (first: number): number => Math.min(marks.length, first + summary.words);
  // A rank is a negated score and a position in one number.
  const ranks: number[] = [];
  for (let at = 0; at < marks.length;) {
    const first = at++;
    if (marks[first] === 0) continue;
    let [bits, count] = [marks[first]!, 1];
    for (; at < endOf(first); at++) {
      bits |= marks[at]!;
      if (marks[at] !== 0) count++;
    }
    ranks.push(first - (countBits(bits) * WORD_SPAN + count) * WORD_SPAN);
    if (meter.spend(10 + at - first)) yield;
  }
  const best = yield* sorted(ranks, ascending, summary.count, meter);
  const positions = best.map((rank) => rank - Math.floor(rank / WORD_SPAN) * WORD_SPAN);
  const firsts = yield* sorted(positions, ascending, Infinity, meter);
  const fragments: Fragment[] = [];
  for (const first of firsts) {
    let last = endOf(first) - 1;
    while (marks[last] === 0) last--;
    // The matches are in the middle, unless the text or the previous fragment ends nearby.
    const centered = first - ((summary.words - 1 - last + first) >> 1);
    const start = Math.max(
      fragments.at(-1)?.[1] ?? 0,
      Math.min(centered, marks.length - summary.words),
    );
    fragments.push([start, endOf(start)]);
    if (meter.spend(10 + endOf(first) - first)) yield;
  }
  return fragments;
}
