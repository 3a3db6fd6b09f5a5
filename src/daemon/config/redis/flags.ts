// Separates the flags of `redis-server` from Kvorum's own. Commander cannot parse them, because
// their values have several words that can start with a dash, as in `--user app on -@all`.
import { ruleOf } from "./directives.ts";
import { type Directive, unquote } from "./syntax.ts";
import { isOutOfRange } from "./translations.ts";

const INCLUDE = /^--include($|[= ])/i;

/**
 * Returns Redis's flags as directives, the remaining arguments, and whether one of them was `-`. A
 * flag that both servers have keeps Kvorum's meaning, unless only Redis accepts its value.
 *
 * @param ownFlags The command's own flags that have a value, without their dashes.
 */
export function separateRedisFlags(
  args: readonly string[],
  ownFlags: ReadonlySet<string>,
): { readonly directives: Directive[]; readonly rest: string[]; readonly readsStdin: boolean } {
  const directives: Directive[] = [];
  let rest: string[][] = [];
  let readsStdin = false;
  const left = [...args];
  while (left.length > 0 && left[0] !== "--") {
    const arg = left.shift()!;
    const [, typed = "", separator, attached = ""] =
      /^--([\w.-]+)(?:([= ])(.*))?$/s.exec(arg) ?? [];
    const name = typed.toLowerCase();
    const source = `--${name}`;
    const rule = ruleOf(name);
    if (rule === undefined && !ownFlags.has(name)) {
      if (arg === "-") readsStdin = true;
      else rest.push([arg]);
      continue;
    }
    if (separator === "=") left.unshift(attached);
    else if (separator === " ") left.unshift(...unquote(attached, source));
    const next = left.findIndex((each) => /^--|^-h?$/.test(each));
    // As in Redis, a single value can start with dashes.
    const words =
      rule?.isList === true ? left.slice(0, next < 0 ? undefined : next) : left.slice(0, 1);
    // Commander does not keep the order of flags, and a later file must override this one.
    const isBeforeFile = rule?.translate !== undefined && left.some((each) => INCLUDE.test(each));
    const isOwn = !hasRedisForm(name, words) && !(isBeforeFile && words.length > 0);
    if (ownFlags.has(name) && isOwn) {
      rest.push([source, ...left.splice(0, 1)]);
    } else {
      rest = rest.filter(([earlier]) => earlier !== source);
      directives.push({ name, words: left.splice(0, words.length), source, isFlag: true });
    }
  }
  return { directives, rest: [...rest.flat(), ...left], readsStdin };
}

function hasRedisForm(name: string, [first, ...more]: readonly string[]): boolean {
  if (first === undefined) return false;
  return (
    more.length > 0 || ruleOf(name)?.redisOnly?.test(first) === true || isOutOfRange(name, first)
  );
}
