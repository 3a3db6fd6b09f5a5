// Rejects surplus arguments, which JavaScript would ignore. They usually mean that the caller
// expects the signature of another library, as in `list.pop(5)` or `hash.set("name", "Ann")`.
import { DbError } from "../../base/errors.ts";
import { isRecord } from "./checks.ts";

type Method = (this: unknown, ...args: unknown[]) => unknown;
type Limits<T, Result> = {
  readonly [Name in keyof T as T[Name] extends (...args: never) => Result ? Name : never]?: number;
};

/**
 * The limit of a method that ends something and has no parameters. It may be used as an event
 * handler, so it rejects only what looks like an option: an object literal or a Boolean.
 */
export const HANDLER = -1;

/**
 * Makes the methods of an object or prototype reject more arguments than their limit.
 *
 * @param rejecting The methods that return a promise. They never throw synchronously afterwards.
 * @param throwing The other methods.
 */
export function limitArguments<T extends object>(
  owner: string,
  target: T,
  rejecting: Limits<T, Promise<unknown>>,
  throwing: Limits<T, unknown> = {},
): T {
  const methods = target as Record<string, Method>;
  const limits = { ...throwing, ...rejecting } as Record<string, number>;
  for (const [name, limit] of Object.entries(limits)) {
    const [method, call, rejects] = [methods[name]!, `${owner}.${name}`, name in rejecting];
    methods[name] = function (...args) {
      try {
        if (args.length > limit) requireNoSurplus(call, limit, ...args);
        return method.apply(this, args);
      } catch (error) {
        if (rejects) return Promise.reject(error);
        throw error;
      }
    };
  }
  return target;
}

/** @throws DbError `BAD_CALL` if an argument after the first `limit` ones is not `undefined`. */
export function requireNoSurplus(call: string, limit: number, ...args: readonly unknown[]): void {
  const hasSurplus =
    limit === HANDLER
      ? args.some((arg) => typeof arg === "boolean" || isLiteral(arg))
      : args.some((arg, at) => at >= limit && arg !== undefined);
  if (!hasSurplus) return;
  const most = limit > 1 ? `${limit} arguments` : "one argument";
  const takes = limit > 0 ? `at most ${most}` : "no arguments";
  throw new DbError("BAD_CALL", `${call} takes ${takes}, but was called with ${args.length}`);
}

function isLiteral(value: unknown): boolean {
  return isRecord(value) && value.constructor?.name === "Object";
}
