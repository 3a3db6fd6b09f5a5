// `db.scan`: iterates over all keys with SCAN, as an async iterator.
import { escapeGlob } from "../base/escape-glob.ts";
import { type DatabaseLink, RetryPolicy } from "./link.ts";
import { aSignal, aString, integerFrom, oneOf } from "./input/checks.ts";
import { checkOptions, type OptionChecks } from "./input/options.ts";

/** Options of `Database.scan`. */
export interface ScanOptions {
  /**
   * A glob pattern as in `KEYS`, such as `user:*`. With `prefix`, it applies to the rest of the
   * key. Default: all keys.
   */
  readonly match?: string;
  /** Returns only keys with this literal prefix. */
  readonly prefix?: string;
  /** Returns only keys of this type. JSON documents have the type `ReJSON-RL`. */
  readonly type?: "string" | "list" | "set" | "zset" | "hash" | "stream" | "ReJSON-RL";
  /** The approximate number of keys to scan per request. Default: 512. */
  readonly batch?: number;
  /** Stops the scan before its next request. The loop then throws the signal's reason. */
  readonly signal?: AbortSignal;
}

const CHECKS: OptionChecks<ScanOptions> = {
  match: aString,
  prefix: aString,
  type: oneOf("string", "list", "set", "zset", "hash", "stream", "ReJSON-RL"),
  batch: integerFrom(1),
  signal: aSignal,
};

/** See `Database.scan`. */
export async function* scan(
  link: DatabaseLink,
  options: ScanOptions,
): AsyncGenerator<string, void> {
  checkOptions("db.scan", options, CHECKS);
  const { match, prefix, type, batch = 512, signal } = options;
  const pattern = prefix === undefined ? match : `${escapeGlob(prefix)}${match ?? "*"}`;
  const args = ["COUNT", batch];
  if (pattern !== undefined) args.push("MATCH", pattern);
  if (type !== undefined) args.push("TYPE", type);
  let cursor = "0";
  do {
    signal?.throwIfAborted();
    const reply = await link.call(["SCAN", cursor, ...args], RetryPolicy.idempotent, false);
    const [next, keys] = reply as unknown as [string, string[]];
    cursor = next;
    yield* keys;
  } while (cursor !== "0");
}
