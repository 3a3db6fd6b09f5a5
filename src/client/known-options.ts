// Reports options that a library call does not have, which JavaScript would otherwise ignore
// silently. Most calls only warn, because programs that pass such options must keep working.
import { closestOf } from "../base/closest-name.ts";
import { DbError } from "../base/errors.ts";
import { warnOnce } from "../platform/system/process-warning.ts";

/** The names that other libraries use for an option, in lowercase, with the candidates here. */
const SYNONYMS: ReadonlyMap<string, readonly string[]> = new Map([
  ["block", ["waitMs"]],
  ["count", ["batch"]],
  ["duration", ["perMs", "ttlMs"]],
  ["expire", ["ttlMs"]],
  ["expiresin", ["ttlMs"]],
  ["limit", ["count"]],
  ["maxmemory", ["maxMemory"]],
  ["pattern", ["match"]],
  ["retries", ["attempts", "retry", "retryMs"]],
  ["timeout", ["waitMs", "connectTimeoutMs"]],
  ["tries", ["attempts"]],
]);

/** Former names, which are accepted but never suggested. */
const FORMER_NAMES: ReadonlySet<string> = new Set([
  "backoffMsMax",
  "bufferBytesMax",
  "delay",
  "logKeep",
  "maxMemoryBytes",
  "memoryMax",
  "tries",
]);

/** Returns a sentence of advice about an unknown option, or "" if there is none. */
type OptionAdvice = (name: string) => string;

/**
 * Emits a process warning for each defined property of `options` that is not in `known`. The same
 * call and name are reported once per process.
 */
export function warnOfUnknownOptions<Options extends object>(
  call: string,
  options: Options,
  known: readonly (keyof Options & string)[],
  adviceFor?: OptionAdvice,
): void {
  for (const name of unknownNames(options, known)) {
    const message = (): string =>
      `${describe(call, name, known, adviceFor)} The call ignores the option.`;
    warnOnce("KVORUM_UNKNOWN_OPTION", `${call} ${name}`, message);
  }
}

/**
 * Rejects unknown options, for a call that would do irreversible harm by ignoring one.
 *
 * @throws DbError `BAD_CALL`
 */
export function requireKnownOptions<Options extends object>(
  call: string,
  options: Options,
  known: readonly (keyof Options & string)[],
): void {
  const [name] = unknownNames(options, known);
  if (name !== undefined) throw new DbError("BAD_CALL", describe(call, name, known));
}

/** Null stands for options that are not an object. */
function unknownNames(options: unknown, known: readonly string[]): (string | null)[] {
  if (typeof options !== "object" || options === null) return [null];
  const values = options as Readonly<Record<string, unknown>>;
  return Object.keys(values).filter((name) => !known.includes(name) && values[name] !== undefined);
}

function describe(
  call: string,
  name: string | null,
  accepted: readonly string[],
  adviceFor?: OptionAdvice,
): string {
  const known = accepted.filter((each) => !FORMER_NAMES.has(each));
  const all = known.length === 0 ? "" : ` Its options are ${known.join(", ")}.`;
  if (name === null) return `The options argument of ${call} is not an object.${all}`;
  const synonym = SYNONYMS.get(name.toLowerCase())?.find((each) => known.includes(each));
  const meant = synonym ?? closestOf(name, known);
  const advice = adviceFor?.(name) || (meant === "" ? "" : `Did you mean "${meant}"?`);
  return `${call} has no option "${name}".${advice === "" ? all : ` ${advice}`}`;
}
