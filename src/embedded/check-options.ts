// Validates the options of `open` at runtime, for callers without type checking.
import { COMPRESSIONS } from "../base/compression.ts";
import { DbError } from "../base/errors.ts";
import { findParameter } from "../server/config/parameters.ts";
import { readMemory } from "../server/config/values.ts";
import { parameters } from "../server/server.ts";
import { PORT_MAX } from "../bootstrap/node-config.ts";
import type { ListenOptions, OpenOptions } from "./open.ts";
import {
  aBoolean,
  aFunction,
  aName,
  aNonNegativeNumber,
  aString,
  type Check,
  check,
  integerFrom,
  isRecord,
  oneOf,
} from "../client/input/checks.ts";
import { checkOptions, contradiction, type OptionChecks } from "../client/input/options.ts";

const REPORTING = { code: "BAD_OPTION" } as const;

const listenChecks: OptionChecks<ListenOptions> = {
  port: integerFrom(0, PORT_MAX),
  host: aName,
  password: aString,
  clusterSecret: aString,
  peerPort: integerFrom(0, PORT_MAX),
  standalone: aBoolean,
};

const retention = setting(
  "changefeed-retention",
  'a size and a duration such as "1gb 24h", one of the two, or "no"',
);

const openChecks: OptionChecks<OpenOptions> = {
  clock: oneOf("system", "virtual"),
  fsync: oneOf("always", "everysec", "no"),
  engine: oneOf("memory", "disk"),
  compression: oneOf(...COMPRESSIONS),
  listen: check("an object, such as { port: 6379 }", isRecord),
  maxMemory: memorySize,
  changefeedRetention: retention,
  waitMs: aNonNegativeNumber,
  report: aFunction,
};

/**
 * Validates the options.
 *
 * @throws DbError `BAD_CALL` for an unknown option, or `BAD_OPTION` for an invalid value.
 */
export function requireOptions(options: OpenOptions): void {
  checkOptions("open", options, openChecks, REPORTING);
  if (options.engine === "memory" && (options.compression ?? "no") !== "no")
    throw contradiction("open", 'engine: "memory"', "compression", REPORTING.code);
  if (options.listen === undefined) return;
  checkOptions("listen", options.listen, listenChecks, REPORTING);
  if ((options.listen.port as number | undefined) === undefined) {
    throw new DbError("BAD_OPTION", "listen.port is required. Use 0 for any free port");
  }
}

/** Validates the options of `startTestServer`. @throws DbError `BAD_CALL` or `BAD_OPTION` */
export function requireTestServerOptions(
  options: Partial<Pick<ListenOptions, "port" | "password">>,
): void {
  const { port, password } = listenChecks;
  checkOptions("startTestServer", options, { port, password }, REPORTING);
}

/** Returns the memory limit in bytes from validated options, or 0 if none is set. */
export function memoryMaxOf({ maxMemory }: OpenOptions): number {
  return bytesOf(maxMemory) ?? 0;
}

/** Returns null if the value is not a valid memory size. */
function bytesOf(value: unknown): number | null {
  if (typeof value !== "string")
    return aNonNegativeNumber(value) === null ? (value as number) : null;
  const read = readMemory(value, 0, Number.MAX_SAFE_INTEGER);
  return "value" in read ? read.value : null;
}

/** Creates a check for a string that the CONFIG parameter `name` accepts. */
function setting(name: string, expected: string): Check {
  const { check: faultOf } = findParameter({ parameters }, name)!.startup!;
  return (value) => (typeof value === "string" && faultOf(value) === null ? null : expected);
}

function memorySize(value: unknown): string | null {
  return bytesOf(value) === null ? 'a number of bytes, or a string such as "256mb"' : null;
}
