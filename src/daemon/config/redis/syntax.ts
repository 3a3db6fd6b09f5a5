// Reads the formats in which Redis is configured: `redis.conf`, its `include` patterns and the ACL
// file.
import { existsSync, readdirSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { globMatches } from "../../../commands/glob.ts";
import { splitWords } from "../../../resp/inline.ts";
import { badConfig } from "../setting.ts";

/** One line of a Redis configuration file, or one flag of `redis-server`. */
export interface Directive {
  /** The name in lowercase. */
  readonly name: string;
  readonly words: readonly string[];
  /** Where it was given, such as `redis.conf:3` or `--dir`. */
  readonly source: string;
  readonly isFlag: boolean;
}

/** Keeps a flag with several words from swallowing the name of a configuration file. */
export const NO_CONFIG_FILE: RegExp = /^(?!.*\.(conf|toml)$)/;

const WILDCARD = /[*?[]/;

/** Distinguishes `redis.conf` from TOML by the first line, because TOML files have any name. */
export function isRedisFormat(text: string, path: string): boolean {
  const [first] = significantLines(text, path);
  return !/\.toml$/i.test(path) && first !== undefined && !/^(\[|[^\s=]+\s*=)/.test(first.line);
}

/** Parses `redis.conf`. @throws DbError `BAD_CONFIG`. */
export function parseDirectives(text: string, path: string): Directive[] {
  return significantLines(text, path).map(({ line, source }) =>
    directiveOf(unquote(line, source), source),
  );
}

/** Parses an ACL file, in which quotes are ordinary characters. @throws DbError `BAD_CONFIG`. */
export function parseAclFile(text: string, path: string): Directive[] {
  return significantLines(text, path).map(({ line, source }) => {
    const directive = directiveOf(line.split(/ +/), source);
    if (directive.name === "user") return directive;
    throw badConfig(`${source}: each line of an ACL file must start with "user"`);
  });
}

/** Splits a line into words with Redis's quotes and escapes. @throws DbError `BAD_CONFIG`. */
export function unquote(line: string, source: string): string[] {
  const bytes = Buffer.from(line);
  const words = splitWords(bytes, 0, bytes.length);
  if (words === null) throw badConfig(`${source}: unbalanced quotes`);
  return words.map((word) => Buffer.from(word).toString());
}

/** Returns the files that an absolute `include` path selects, in alphabetical order. */
export function includedFiles(path: string): string[] {
  if (!WILDCARD.test(path) || existsSync(path)) return [path];
  const last = basename(path);
  const pattern = Buffer.from(last);
  const matches = (name: string): boolean => {
    if (name.startsWith(".") && !last.startsWith(".")) return false;
    const bytes = Buffer.from(name);
    return globMatches(pattern, 0, pattern.length, bytes, 0, bytes.length);
  };
  return includedFiles(dirname(path)).flatMap((parent) => {
    if (statSync(parent, { throwIfNoEntry: false })?.isDirectory() !== true) return [];
    const names = readdirSync(parent).filter(matches).toSorted();
    return names.map((name) => join(parent, name));
  });
}

function significantLines(text: string, path: string): { line: string; source: string }[] {
  return text
    .split(/\r\n?|\n/)
    .map((line, at) => ({ line: line.trim(), source: `${path}:${at + 1}` }))
    .filter(({ line }) => line !== "" && !line.startsWith("#"));
}

function directiveOf([name = "", ...words]: readonly string[], source: string): Directive {
  // Decoding has replaced the invalid bytes, which would change a password or a key pattern.
  if (words.some((word) => word.includes("\uFFFD"))) {
    throw badConfig(`${source}: the value is not valid UTF-8`);
  }
  return { name: name.toLowerCase(), words, source, isFlag: false };
}
