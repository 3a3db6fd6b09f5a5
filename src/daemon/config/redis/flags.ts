// Separates the flags of `redis-server` from Kvorum's own. Commander cannot parse them, because
// their values have several words that can start with a dash, as in `--user app on -@all`.
import { ruleOf } from "./directives.ts";
import { type Directive, unquote } from "./syntax.ts";

/**
 * Returns Redis's flags as directives, and the remaining arguments. A flag that both servers have
 * keeps Kvorum's meaning, unless its value has a form that only Redis accepts.
 *
 * @param ownFlags The command's own flags that have a value, without their dashes.
 */
export function separateRedisFlags(
  args: readonly string[],
  ownFlags: ReadonlySet<string>,
): { readonly directives: Directive[]; readonly rest: string[] } {
  const directives: Directive[] = [];
  const rest: string[] = [];
  const left = [...args];
  while (left.length > 0 && left[0] !== "--") {
    const arg = left.shift()!;
    const [, typed = "", separator, attached = ""] = /^--([\w-]+)(?:([= ])(.*))?$/s.exec(arg) ?? [];
    const name = typed.toLowerCase();
    const source = `--${name}`;
    const rule = ruleOf(name);
    if (rule === undefined && !ownFlags.has(name)) {
      rest.push(arg);
      continue;
    }
    if (separator === "=") left.unshift(attached);
    else if (separator === " ") left.unshift(...unquote(attached, source));
    const next = left.findIndex((each) => /^--|^-h$/.test(each));
    const words = next < 0 ? [...left] : left.slice(0, next);
    const hasRedisForm =
      (rule?.isList === true && words.length > 1) || rule?.redisOnly?.test(words[0] ?? "") === true;
    if (ownFlags.has(name) && !hasRedisForm) {
      rest.push(source, ...left.splice(0, 1));
    } else {
      const count = rule?.isList === true ? words.length : Math.min(words.length, 1);
      directives.push({ name, words: left.splice(0, count), source, isFlag: true });
    }
  }
  return { directives, rest: [...rest, ...left] };
}
