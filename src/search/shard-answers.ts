// Encodes and decodes what a shard answers to the requests of shard-requests.ts.
import { limitText } from "../base/limits/limit.ts";
import { limits } from "../base/limits/limits.ts";
import { SearchError, type Steps } from "./documents.ts";
import type { Hit, ShardHits, SortKey, TermCounts } from "./query.ts";

/** What `FT.INFO` needs from a shard. */
export interface IndexStats {
  readonly documents: number;
  readonly failures: number;
  readonly lastFailure: { readonly key: string; readonly reason: string } | null;
  readonly records: number;
  readonly terms: number;
  readonly bytes: number;
}

/** {@link TermCounts} in a form that JSON can represent. */
export type PlainCounts = readonly [documents: number, words: number, terms: [string, number][]];

const SortKeyType = { missing: 0, number: 1, text: 2 } as const;
/** The work between two yields, in bytes. Each hit counts as `HIT_WORK` more. */
const STEP_WORK = 256 * 1024;
const HIT_WORK = 2048;

/** Converts term counts for JSON. */
export function plainCounts({ documents, words, terms }: TermCounts): PlainCounts {
  return [documents, words, [...terms]];
}

/** The inverse of {@link plainCounts}. */
export function countsOf([documents, words, terms]: PlainCounts): TermCounts {
  return { documents, words, terms: new Map(terms) };
}

/** Encodes a small value as JSON. */
export function encodeJson(value: unknown): Uint8Array {
  return Buffer.from(JSON.stringify(value));
}

/** The inverse of {@link encodeJson}. */
export function decodeJson(bytes: Uint8Array): unknown {
  return JSON.parse(bufferOf(bytes).toString());
}

/** Decodes the answer to a request for term counts. */
export function decodeCounts(answer: Uint8Array): TermCounts {
  return countsOf(decodeJson(answer) as PlainCounts);
}

function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

/** Writes values to a buffer. Without a buffer, it only adds up their sizes. */
class Output {
  at = 0;
  readonly #bytes: Buffer | null;

  constructor(bytes: Buffer | null) {
    this.#bytes = bytes;
  }

  count(value: number): void {
    this.#bytes?.writeUInt32LE(value, this.at);
    this.at += 4;
  }

  number(value: number): void {
    this.#bytes?.writeDoubleLE(value, this.at);
    this.at += 8;
  }

  string(value: string | Uint8Array): void {
    this.count(value.length);
    if (typeof value === "string") this.#bytes?.write(value, this.at, "latin1");
    else this.#bytes?.set(value, this.at);
    this.at += value.length;
  }
}

/** Reads what {@link Output} has written. */
class Input {
  #at = 0;
  readonly #bytes: Buffer;

  constructor(bytes: Uint8Array) {
    this.#bytes = bufferOf(bytes);
  }

  count(): number {
    return this.#bytes.readUInt32LE((this.#at += 4) - 4);
  }

  number(): number {
    return this.#bytes.readDoubleLE((this.#at += 8) - 8);
  }

  bytes(): Buffer {
    const length = this.count();
    return this.#bytes.subarray(this.#at, (this.#at += length));
  }

  text(): string {
    const length = this.count();
    return this.#bytes.toString("latin1", this.#at, (this.#at += length));
  }

  pairs<Value>(read: () => Value): [string, Value][] {
    const pairs: [string, Value][] = [];
    for (let left = this.count(); left > 0; left--) pairs.push([this.text(), read()]);
    return pairs;
  }
}

/** @throws SearchError if the hits are larger than a reply may be. */
export function* encodeHits(hits: ShardHits): Steps<Uint8Array> {
  const size = yield* writeHits(hits, new Output(null));
  if (size > limits.replyBytesMax) {
    const most = limitText(limits.replyBytesMax);
    throw new SearchError(`ERR the results exceed ${most}. Return fewer documents or fields`);
  }
  const bytes = Buffer.allocUnsafe(size);
  yield* writeHits(hits, new Output(bytes));
  return bytes;
}

function* writeHits({ total, hits }: ShardHits, output: Output): Steps<number> {
  output.number(total);
  output.count(hits.length);
  let yieldAt = STEP_WORK;
  for (const { key, score, sortKey, distances, fields } of hits) {
    output.string(key);
    output.number(score);
    writeSortKey(sortKey, output);
    output.count(distances.length);
    for (const [alias, distance] of distances) {
      output.string(alias);
      output.number(distance);
    }
    output.count(fields.length);
    for (const [name, value] of fields) {
      output.string(name);
      output.string(value);
      if (output.at < yieldAt) continue;
      yield;
      yieldAt = output.at + STEP_WORK;
    }
    if (output.at < (yieldAt -= HIT_WORK)) continue;
    yield;
    yieldAt = output.at + STEP_WORK;
  }
  return output.at;
}

function writeSortKey(sortKey: SortKey, output: Output): void {
  if (sortKey === null) output.count(SortKeyType.missing);
  else if (typeof sortKey === "number") {
    output.count(SortKeyType.number);
    output.number(sortKey);
  } else {
    output.count(SortKeyType.text);
    output.string(sortKey);
  }
}

function readSortKey(input: Input): SortKey {
  const type = input.count();
  if (type === SortKeyType.missing) return null;
  return type === SortKeyType.number ? input.number() : input.text();
}

/** The values of the fields share the memory of `answer`. */
export function* decodeHits(answer: Uint8Array): Steps<ShardHits> {
  const input = new Input(answer);
  const total = input.number();
  const hits: Hit[] = [];
  let values = 0;
  for (let left = input.count(); left > 0; left--) {
    const [key, score, sortKey] = [input.text(), input.number(), readSortKey(input)];
    const distances = input.pairs(() => input.number());
    const fields: [string, Uint8Array][] = [];
    for (let fieldsLeft = input.count(); fieldsLeft > 0; fieldsLeft--) {
      fields.push([input.text(), input.bytes()]);
      if (++values % 1024 === 0) yield;
    }
    hits.push({ key, score, sortKey, distances, fields });
    if (++values % 1024 === 0) yield;
  }
  return { total, hits };
}
