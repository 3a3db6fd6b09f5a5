// Validates the options of `open` at runtime, for callers without type checking.
import { COMPRESSIONS } from "../base/compression.ts";
import { DbError } from "../base/errors.ts";
import { findParameter } from "../server/config/parameters.ts";
import { readMemory } from "../server/config/values.ts";
import { parameters } from "../server/server.ts";
import { PORT_MAX } from "../bootstrap/node-config.ts";
import type { ListenOptions, OpenOptions } from "./open.ts";
import { warnOfUnknownOptions } from "../client/known-options.ts";

/** Returns null if a value is valid, otherwise a description of what it must be. */
type OptionCheck = (value: unknown) => string | null;
type OptionChecks<T> = Readonly<Record<keyof T, OptionCheck>>;

const listenChecks: OptionChecks<ListenOptions> = {
  port: wholeNumber(PORT_MAX),
  host: typed("string", "a string"),
  password: typed("string", "a string"),
  clusterSecret: typed("string", "a string"),
  peerPort: wholeNumber(PORT_MAX),
  standalone: typed("boolean", "true or false"),
};

const retention = setting(
  "log-keep",
  'a size and a duration such as "1gb 24h", one of the two, or "no"',
);

const openChecks: OptionChecks<OpenOptions> = {
  clock: oneOf("system", "virtual"),
  fsync: oneOf("always", "everysec", "no"),
  engine: oneOf("memory", "disk"),
  compression: oneOf(...COMPRESSIONS),
  listen: typed("object", "an object, such as { port: 6379 }"),
  maxMemoryBytes: nonNegative,
  memoryMax: memorySize,
  maxMemory: memorySize,
  changefeedRetention: retention,
  logKeep: retention,
  waitMs: nonNegative,
  report: typed("function", "a function"),
};

/**
 * Validates the options.
 *
 * @throws DbError `BAD_OPTION` for an invalid value.
 */
export function requireOptions(options: OpenOptions): void {
  check("", options, openChecks);
  if (options.memoryMax !== undefined && options.maxMemoryBytes !== undefined) {
    throw new DbError(
      "BAD_OPTION",
      "memoryMax and maxMemoryBytes set the same limit: pass only one of them",
    );
  }
  if (options.changefeedRetention !== undefined && options.logKeep !== undefined) {
    const text = "logKeep is the old name of changefeedRetention: pass only changefeedRetention";
    throw new DbError("BAD_OPTION", text);
  }
  if (options.listen === undefined) return;
  check("listen.", options.listen, listenChecks);
  if ((options.listen.port as number | undefined) === undefined) {
    throw new DbError("BAD_OPTION", "listen.port is required. Use 0 for any free port");
  }
}

/**
 * Validates options of `listen` that a call accepts directly.
 *
 * @throws DbError `BAD_OPTION` for an invalid value.
 */
export function requireListenValues(options: ListenOptions): void {
  check("", options, listenChecks);
}

/** Returns the memory limit in bytes from validated options, or 0 if none is set. */
export function memoryMaxOf({ maxMemory, memoryMax, maxMemoryBytes }: OpenOptions): number {
  return bytesOf(memoryMax ?? maxMemoryBytes ?? maxMemory) ?? 0;
}

/** Returns null if the value is not a valid memory size. */
function bytesOf(value: unknown): number | null {
  if (typeof value !== "string") return nonNegative(value) === null ? (value as number) : null;
  const read = readMemory(value, 0, Number.MAX_SAFE_INTEGER);
  return "value" in read ? read.value : null;
}

function check<T extends object>(prefix: string, options: T, checks: OptionChecks<T>): void {
  const known = Object.keys(checks) as (keyof T & string)[];
  warnOfUnknownOptions(prefix === "" ? "open" : "listen", options, known);
  for (const name of known) {
    const expected = options[name] === undefined ? null : checks[name](options[name]);
    if (expected !== null) throw new DbError("BAD_OPTION", `${prefix}${name} must be ${expected}`);
  }
}

function oneOf(...values: readonly string[]): OptionCheck {
  const expected = values.map((value) => `"${value}"`).join(" or ");
  return (value) => (values.includes(value as string) ? null : expected);
}

function typed(type: string, expected: string): OptionCheck {
  return (value) => (typeof value === type && value !== null ? null : expected);
}

/** Creates a check for a string that the CONFIG parameter `name` accepts. */
function setting(name: string, expected: string): OptionCheck {
  const { check: faultOf } = findParameter({ parameters }, name)!.startup!;
  return (value) => (typeof value === "string" && faultOf(value) === null ? null : expected);
}

function memorySize(value: unknown): string | null {
  return bytesOf(value) === null ? 'a number of bytes, or a string such as "256mb"' : null;
}

function nonNegative(value: unknown): string | null {
  return typeof value === "number" && value >= 0 ? null : "a number of 0 or more";
}

function wholeNumber(max: number): OptionCheck {
  const expected = `an integer from 0 to ${max}`;
  return (value) =>
    Number.isInteger(value) && Number(value) >= 0 && Number(value) <= max ? null : expected;
}
