// Parses the TOML file given with `--config`. Its keys are the flag names without leading dashes.
import { readFileSync } from "node:fs";
import { InvalidArgumentError } from "commander";
import { parse, TomlError } from "smol-toml";
import {
  type GivenValue,
  closestName,
  type ServerSetting,
  type SettingValue,
  badConfig,
} from "./setting.ts";

/**
 * Parses the text of a configuration file. `path` is used only to label values and errors.
 *
 * @returns The values by setting name.
 * @throws DbError `BAD_CONFIG` with the file, the line and a hint.
 */
export function parseConfig(
  text: string,
  path: string,
  settings: readonly ServerSetting[],
): Map<string, GivenValue> {
  const values = new Map<string, GivenValue>();
  const found = parseToml(text, path);
  const lines = linesOf(text);
  for (const [key, value] of Object.entries(found)) {
    const location = `${path}:${lines.get(key)!}`;
    const setting = settings.find(({ name }) => name === key);
    if (setting === undefined)
      throw badConfig(`${location}: unknown setting "${key}"`, hintFor(key, settings));
    values.set(key, { value: readValue(setting, value, location), source: location });
  }
  return values;
}

/** Reads and decodes a configuration file. @throws DbError `BAD_CONFIG` if it cannot be read. */
export function readText(path: string): string {
  try {
    return textFrom(readFileSync(path));
  } catch (error) {
    throw badConfig(`cannot read the configuration file ${path}`, String(error));
  }
}

/** Decodes UTF-8, or UTF-16 with a byte order mark, which some editors write. */
export function textFrom(bytes: Buffer): string {
  const [first, second] = bytes;
  if (first === 0xff && second === 0xfe) return bytes.toString("utf16le", 2);
  if (first === 0xfe && second === 0xff) {
    const even = Buffer.from(bytes.subarray(2, bytes.length - (bytes.length % 2)));
    return even.swap16().toString("utf16le");
  }
  return bytes.toString("utf8").replace(/^\uFEFF/, "");
}

function parseToml(text: string, path: string): Record<string, unknown> {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const line = text.split("\n")[error.line - 1] ?? "";
    // A no-break space looks like a space, and is easily copied from a web page or a document.
    const hint = line.includes("\u00A0")
      ? "this line contains a no-break space (U+00A0). Replace it with a normal space"
      : error.message.split("\n", 1)[0]!.replace("Invalid TOML document: ", "");
    throw badConfig(`${path}:${error.line}:${error.column}: invalid TOML`, hint);
  }
}

function readValue(setting: ServerSetting, value: unknown, location: string): SettingValue {
  const text = textOf(value);
  if (text === null) {
    throw badConfig(`${location}: "${setting.name}" must be a single value or a list of strings`);
  }
  try {
    return setting.parse(text);
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error;
    const shown = setting.isSecret === true ? "" : ` "${text}"`;
    throw badConfig(`${location}: invalid value${shown} for "${setting.name}". ${error.message}`);
  }
}

/** Converts a TOML value to its command-line form. Returns null if it has none. */
function textOf(value: unknown): string | null {
  if (typeof value === "string") return value;
  if (typeof value === "number") return String(value);
  if (typeof value === "boolean") return value ? "yes" : "no";
  if (!Array.isArray(value)) return null;
  return value.every((part) => typeof part === "string") ? value.join(",") : null;
}

/** Returns the 1-based line number on which each key is set. */
function linesOf(text: string): ReadonlyMap<string, number> {
  const lines = text.split("\n");
  const found = new Map<string, number>();
  let from = 0;
  // Extend each chunk until it parses as TOML, because a string or an array may span several lines.
  for (let end = 1; end <= lines.length; end++) {
    const keys = keysOf(`${lines.slice(from, end).join("\n")}\n`);
    if (keys === null) continue;
    for (const key of keys) if (!found.has(key)) found.set(key, from + 1);
    from = end;
  }
  return found;
}

function keysOf(text: string): string[] | null {
  try {
    return Object.keys(parse(text));
  } catch (error) {
    if (error instanceof TomlError) return null;
    throw error;
  }
}

function hintFor(key: string, settings: readonly ServerSetting[]): string {
  const near = closestName(key, settings);
  if (near !== "") return `did you mean "${near}"?`;
  return "`kvorum server --help` lists the settings. Use a flag's name without the leading dashes";
}
