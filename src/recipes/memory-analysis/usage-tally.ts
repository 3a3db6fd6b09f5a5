// Sums the sizes of any number of keys by prefix, type and expiry, and keeps the largest keys, in
// bounded memory.
import { isUtf8 } from "node:buffer";
import { limits } from "../../base/limits/limits.ts";
import type { MeasuredKey } from "./measure-keys.ts";
import type { KeyName, KeyUsage, MemoryAnalysis, UsageGroup } from "./types.ts";

const HOUR_MS = 3_600_000;
/** The expiry groups, each with the TTL that its keys stay below. */
const EXPIRIES = [
  ["never", 0],
  ["hour", HOUR_MS],
  ["day", 24 * HOUR_MS],
  ["week", 7 * 24 * HOUR_MS],
  ["later", Infinity],
] as const;
/** A key with this share of a sample's bytes says nothing about other keys, so it counts once. */
const OUTLIER_SHARE = 1 / 10;

class Sum {
  keys = 0;
  bytes = 0;
  /** The part of the sum that is not extrapolated. */
  outliers = 0;
  outlierBytes = 0;

  add(keys: number, bytes: number): void {
    this.keys += keys;
    this.bytes += bytes;
  }

  usage(weight: number): KeyUsage {
    return {
      keys: Math.round(this.outliers + weight * (this.keys - this.outliers)),
      bytes: Math.round(this.outlierBytes + weight * (this.bytes - this.outlierBytes)),
      sampledKeys: this.keys,
    };
  }
}

const newSum = (): Sum => new Sum();

export class UsageTally {
  readonly #prefixBytes: number;
  readonly #delimiter: Buffer;
  readonly #total = new Sum();
  /** The names are in Latin-1, which preserves any bytes. Null stands for all other keys. */
  readonly #prefixes = new Map<string | null, Sum>();
  readonly #types = new Map<string, Sum>();
  readonly #expiries = new Map<string, Sum>();
  readonly #largest: MeasuredKey[] = [];
  #prefixErrorBytes = 0;

  /** Keys are grouped by the segment after `prefix`. */
  constructor(prefix: string, delimiter: string) {
    this.#prefixBytes = Buffer.byteLength(prefix);
    this.#delimiter = Buffer.from(delimiter);
  }

  get count(): number {
    return this.#total.keys;
  }

  add(key: MeasuredKey): void {
    for (const sum of this.#sumsOf(key)) sum.add(1, key.bytes);
    // This is lossy counting (Manku and Motwani, 2002). A prefix that returns starts from zero.
    if (this.#prefixes.size > limits.analysisGroupsMax)
      this.#prefixErrorBytes += this.#keepLargestPrefixes(limits.analysisGroupsMax >> 1);
    const largest = this.#largest;
    if (key.bytes <= (largest[limits.analysisLargestKeys - 1]?.bytes ?? 0)) return;
    const at = largest.findLastIndex(({ bytes }) => bytes >= key.bytes) + 1;
    // A copy does not keep the rest of its reply in memory.
    largest.splice(at, 0, { ...key, name: Buffer.from(key.name) });
    largest.splice(limits.analysisLargestKeys);
  }

  /** Ends the tally, and extrapolates it to `keys` keys. */
  finish(keys: number): Omit<MemoryAnalysis, "isSampled" | "isTruncated"> {
    const total = this.#total;
    for (const key of this.#largest.filter(({ bytes }) => bytes > OUTLIER_SHARE * total.bytes)) {
      for (const sum of this.#sumsOf(key)) {
        sum.outliers++;
        sum.outlierBytes += key.bytes;
      }
    }
    const weight = (keys - total.outliers) / Math.max(1, total.keys - total.outliers);
    this.#keepLargestPrefixes(limits.analysisPrefixesMax);
    const expiries = groupsOf(this.#expiries, weight, String);
    return {
      ...total.usage(weight),
      prefixErrorBytes: Math.round(weight * this.#prefixErrorBytes),
      largestKeys: this.#largest.map(({ name, type, bytes }) => ({
        name: keyNameOf(name),
        type,
        bytes,
      })),
      prefixes: groupsOf(this.#prefixes, weight, (name) =>
        name === null ? null : keyNameOf(Buffer.from(name, "latin1")),
      ),
      types: groupsOf(this.#types, weight, String),
      expiries: EXPIRIES.flatMap(([expiry]) => expiries.filter(({ name }) => name === expiry)),
    };
  }

  #sumsOf({ name, type, ttlMs }: MeasuredKey): Sum[] {
    const at = name.indexOf(this.#delimiter, this.#prefixBytes);
    const end = at + this.#delimiter.length;
    const hasPrefix = at >= 0 && end <= limits.analysisPrefixBytesMax;
    const [expiry] = EXPIRIES.find(([, belowMs]) => ttlMs < belowMs)!;
    return [
      this.#total,
      this.#prefixes.getOrInsertComputed(
        hasPrefix ? name.toString("latin1", 0, end) : null,
        newSum,
      ),
      this.#types.getOrInsertComputed(type, newSum),
      this.#expiries.getOrInsertComputed(expiry, newSum),
    ];
  }

  /** Counts the smaller prefixes as other keys, and returns the size of the largest of them. */
  #keepLargestPrefixes(count: number): number {
    const named = [...this.#prefixes].filter(([name]) => name !== null);
    const dropped = named.toSorted(([, left], [, right]) => right.bytes - left.bytes).slice(count);
    for (const [name, { keys, bytes }] of dropped) {
      this.#prefixes.delete(name);
      this.#prefixes.getOrInsertComputed(null, newSum).add(keys, bytes);
    }
    return dropped[0]?.[1].bytes ?? 0;
  }
}

function groupsOf<Key, Name>(
  sums: ReadonlyMap<Key, Sum>,
  weight: number,
  nameOf: (key: Key) => Name,
): UsageGroup<Name>[] {
  const groups = Array.from(sums, ([key, sum]) => ({ name: nameOf(key), ...sum.usage(weight) }));
  return groups.toSorted((left, right) => right.bytes - left.bytes);
}

function keyNameOf(bytes: Buffer): KeyName {
  return isUtf8(bytes) ? bytes.toString() : { base64: bytes.toString("base64") };
}
