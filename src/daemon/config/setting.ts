// The definition of a `kvorum server` setting, and the parsers for each kind of value.
import { InvalidArgumentError } from "commander";
import { DbError } from "../../base/errors.ts";
import { closestOf } from "../../base/closest-name.ts";

/** The heading under which the help text lists a setting. */
export type SettingGroup =
  | "Network"
  | "Data"
  | "Cluster"
  | "Security"
  | "Limits and logs"
  | "Tuning";

/**
 * One setting. Its name is also its key in the configuration file and, in uppercase with the prefix
 * `KVORUM_`, its environment variable.
 */
export interface ServerSetting {
  /** The flag without its leading dashes, such as `peer-port`. */
  readonly name: string;
  /** The placeholder for the value in the help text, such as `port`. */
  readonly value: string;
  readonly text: string;
  readonly group: SettingGroup;
  /** The default value, as it would be typed. Absent if there is none. */
  readonly defaultValue?: string;
  /** Parses a value. Throws an `InvalidArgumentError` that describes the valid values. */
  readonly parse: (text: string) => string | number | readonly string[];
  /** The name under which CONFIG SET changes the setting at runtime. */
  readonly parameter?: string;
  /** If true, the value is never shown. */
  readonly isSecret?: boolean;
  /** If true, the help text omits the setting. */
  readonly hidden?: boolean;
}

const UNITS: Readonly<Record<string, number>> = {
  "": 1,
  b: 1,
  k: 1000,
  kb: 1024,
  m: 1000 ** 2,
  mb: 1024 ** 2,
  g: 1000 ** 3,
  gb: 1024 ** 3,
};

/** A value as `ServerSetting.parse` returns it. */
export type SettingValue = ReturnType<ServerSetting["parse"]>;

/** An explicitly set value and its source. */
export interface GivenValue {
  readonly value: SettingValue;
  /** Where the value was set, such as `--port`, `KVORUM_PORT` or `kvorum.toml:3`. */
  readonly source: string;
  /** True for a value that only replaces the built-in default, and yields to every other source. */
  readonly isDefault?: true;
}

/** Returns the setting name that is closest to a mistyped one, or "" if none is close. */
export function closestName(typed: string, settings: readonly ServerSetting[]): string {
  return closestOf(
    typed,
    settings.map(({ name }) => name),
  );
}

/** Returns the name of a setting's environment variable. */
export function variableOf(name: string): string {
  return `KVORUM_${name.toUpperCase().replaceAll("-", "_")}`;
}

/** Parses a port to listen on. 0 selects any free port. */
export function parsePort(text: string): number {
  const port = Number(text);
  if (!/^\d+$/.test(text) || port > 65_535) {
    throw new InvalidArgumentError(
      "Expected a port number from 0 to 65535. Use 0 for any free port.",
    );
  }
  return port;
}

/** Parses a positive integer. */
export function parseCount(text: string): number {
  const count = Number(text);
  if (!/^\d+$/.test(text) || count < 1 || !Number.isSafeInteger(count)) {
    throw new InvalidArgumentError("Expected an integer of at least 1.");
  }
  return count;
}

/** Parses a size such as `500mb` into bytes. As in Redis, `k` is 1,000 and `kb` is 1,024. */
export function parseBytes(text: string): number {
  const match = /^(\d+)([a-z]*)$/.exec(text.toLowerCase());
  const unit = UNITS[match?.[2] ?? "?"];
  const bytes = Number(match?.[1] ?? Number.NaN) * (unit ?? Number.NaN);
  if (!Number.isSafeInteger(bytes)) {
    throw new InvalidArgumentError("Expected a size, such as 500mb, 2gb or 1073741824.");
  }
  return bytes;
}

/** Accepts any non-empty string. */
export function parseText(text: string): string {
  if (text === "") throw new InvalidArgumentError("The value must not be empty.");
  return text;
}

/** Parses a comma-separated list. */
export function parseList(text: string): readonly string[] {
  const parts = text.split(",").map((part) => part.trim());
  if (parts.some((part) => part === "")) {
    throw new InvalidArgumentError("Expected a comma-separated list without empty items.");
  }
  return parts;
}

/** Returns a case-insensitive parser that accepts one of the given values. */
export function choice(...allowed: readonly string[]): (text: string) => string {
  return (text) => {
    const word = allowed.find((each) => each.toLowerCase() === text.toLowerCase());
    if (word !== undefined) return word;
    throw new InvalidArgumentError(`Allowed values: ${allowed.join(", ")}.`);
  };
}

/** Creates a `BAD_CONFIG` error. @param hint Advice on how to fix the setting. */
export function badConfig(message: string, hint: string = ""): DbError {
  return new DbError("BAD_CONFIG", hint === "" ? message : `${message}: ${hint}`);
}
