// Encodes and decodes what a shard answers to the requests of shard-requests.ts.
import { ByteReader, ByteWriter } from "../base/byte-cursor.ts";
import { bufferOf } from "../base/bytes.ts";
import { limitText } from "../base/limits/limit.ts";
import { limits } from "../base/limits/limits.ts";
import { SearchError, type Steps } from "./documents.ts";
import type { Facet, Hit, ShardHits, SortKey, TermCounts } from "./query.ts";
import { HIT_BYTES, QueryMemory, VALUE_BYTES } from "./query-memory.ts";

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
/** In place of the number of hits, it says that `skipped` comes first. */
const HAS_SKIPPED = 0xffff_ffff;
/** In the number of distances, this flag tells that a rank follows them. */
const HAS_RANK = 2 ** 30;
/** The work between two yields, in bytes. Each hit counts as `HIT_WORK` more. */
const STEP_WORK = 256 * 1024;
const HIT_WORK = 2048;
const FACET_WORK = 256;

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

/** @throws SearchError if the hits are larger than a reply may be. */
export function* encodeHits(
  hits: ShardHits,
  memory: QueryMemory = new QueryMemory(),
): Steps<Uint8Array> {
  const size = yield* writeHits(hits, new ByteWriter(null));
  if (size > limits.replyBytesMax) {
    const most = limitText(limits.replyBytesMax);
    throw new SearchError(`ERR the results exceed ${most}. Return fewer documents or fields`);
  }
  memory.allocate(size);
  const bytes = Buffer.allocUnsafe(size);
  yield* writeHits(hits, new ByteWriter(bytes));
  return bytes;
}

function* writeHits(
  { total, hits, skipped, facets = [] }: ShardHits,
  output: ByteWriter,
): Steps<number> {
  output.f64(total);
  if (skipped !== undefined) output.u32(HAS_SKIPPED).f64(skipped);
  output.u32(hits.length);
  let yieldAt = STEP_WORK;
  for (const { key, score, sortKey, distances, rank, fields } of hits) {
    output.sized(key).f64(score);
    writeSortKey(sortKey, output);
    output.u32(distances.length | (rank === undefined ? 0 : HAS_RANK));
    for (const [alias, distance] of distances) output.sized(alias).f64(distance);
    if (rank !== undefined) output.f64(rank);
    output.u32(fields.length);
    for (const [name, value] of fields) {
      output.sized(name).sized(value);
      if (output.at < yieldAt) continue;
      yield;
      yieldAt = output.at + STEP_WORK;
    }
    if (output.at < (yieldAt -= HIT_WORK)) continue;
    yield;
    yieldAt = output.at + STEP_WORK;
  }
  for (const list of facets) {
    output.u32(list.length);
    for (const { value, count, key } of list) {
      writeSortKey(value, output);
      if (output.f64(count).sized(key).at < (yieldAt -= FACET_WORK)) continue;
      yield;
      yieldAt = output.at + STEP_WORK;
    }
  }
  return output.at;
}

function writeSortKey(sortKey: SortKey, output: ByteWriter): void {
  if (sortKey === null) output.u32(SortKeyType.missing);
  else if (typeof sortKey === "number") output.u32(SortKeyType.number).f64(sortKey);
  else output.u32(SortKeyType.text).sized(sortKey);
}

function readSortKey(input: ByteReader): SortKey {
  const type = input.u32();
  if (type === SortKeyType.missing) return null;
  return type === SortKeyType.number ? input.f64() : input.text();
}

/** The values of the fields share the memory of `answer`. */
export function* decodeHits(
  answer: Uint8Array,
  memory: QueryMemory = new QueryMemory(),
): Steps<ShardHits> {
  const input = new ByteReader(bufferOf(answer));
  const total = input.f64();
  const hits: Hit[] = [];
  let values = 0;
  const first = input.u32();
  const skipped = first === HAS_SKIPPED ? input.f64() : undefined;
  for (let left = skipped === undefined ? first : input.u32(); left > 0; left--) {
    const [key, score, sortKey] = [input.text(), input.f64(), readSortKey(input)];
    const head = input.u32();
    const distances = input.list(head & ~HAS_RANK, () => [input.text(), input.f64()] as const);
    const rank = head & HAS_RANK ? input.f64() : undefined;
    const fields: [string, Uint8Array][] = [];
    for (let fieldsLeft = input.u32(); fieldsLeft > 0; fieldsLeft--) {
      memory.allocate(VALUE_BYTES);
      fields.push([input.text(), input.sized()]);
      if (++values % 1024 === 0) yield;
    }
    memory.allocate(HIT_BYTES + key.length);
    hits.push({ key, score, sortKey, distances, rank, fields });
    if (++values % 1024 === 0) yield;
  }
  const facets: Facet[][] = [];
  while (input.left > 0) {
    const list: Facet[] = [];
    for (let left = input.u32(); left > 0; left--) {
      memory.allocate(VALUE_BYTES);
      list.push({ value: readSortKey(input), count: input.f64(), key: input.text() });
      if (++values % 1024 === 0) yield;
    }
    facets.push(list);
  }
  return facets.length > 0 ? { total, hits, facets } : { total, hits, skipped };
}
