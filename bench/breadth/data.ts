// The data that the rows of the breadth benchmark work on, in two sizes.
import { valueOf } from "../load/keys.ts";

export interface Size {
  readonly name: string;
  /** The number of elements in each collection, and in the argument list of a bulk write. */
  readonly elements: number;
  /** The length of each string. */
  readonly bytes: number;
}

export const SMALL: Size = { name: "small", elements: 20, bytes: 64 };
export const LARGE: Size = { name: "large", elements: 1_000, bytes: 100_000 };

/** Visits the numbers below `count` in an order that is neither ascending nor descending. */
function each(count: number, make: (n: number) => string): string {
  return Array.from({ length: count }, (_, at) => make((at * 7_919) % count)).join(" ");
}

/** Replaces the upper-case words that stand for a string or a list of the given size. */
export function expand(text: string, { elements, bytes }: Size): string {
  const lists: Readonly<Record<string, () => string>> = {
    VALUE: () => valueOf(bytes, 1),
    MEMBERS: () => each(elements, (n) => `m${n}`),
    OTHERS: () => each(elements, (n) => `m${2 * n}`),
    INTEGERS: () => each(elements / 2, (n) => `${3 * n}`),
    EVENS: () => each(elements / 2, (n) => `${2 * n}`),
    FIELDS: () => each(elements, (n) => `m${n} ${valueOf(16, n)}`),
    SCORED: () => each(elements, (n) => `${n * 1.5} m${n}`),
    UNSCORED: () => each(elements, (n) => `0 m${2 * n}`),
    PLACES: () => each(elements, (n) => `${(n % 40) / 20} ${n / 500} m${n}`),
    VISITORS: () => each(elements * 10, (n) => `m${n}`),
    COUNT: () => `${elements}`,
  };
  return text.replaceAll(/\b[A-Z]{5,}\b/g, (word) => lists[word]?.() ?? word);
}

/** Returns the commands that create the data. */
export function dataOf(size: Size): string[][] {
  const entries = Array.from(
    { length: size.elements },
    (_, n) => `xadd x ${n + 1} name m${n} text ${valueOf(16, n)}`,
  );
  const lines = `flushall
mset a VALUE b ${valueOf(size.bytes, 2)} n 7 short ${valueOf(100, 3)} other ${valueOf(100, 4)}
mset FIELDS
set timed v ex 9000
rpush l MEMBERS
rpush l2 OTHERS
hset h n 1 FIELDS
hset ht FIELDS
hexpire ht 9000 fields COUNT MEMBERS
sadd s MEMBERS
sadd s2 OTHERS
sadd ints INTEGERS
sadd evens EVENS
zadd z SCORED
zadd z2 UNSCORED
geoadd g PLACES
pfadd p VISITORS
pfadd p2 OTHERS
${entries.join("\n")}
xgroup create x group 0
xgroup create x idle 0
xreadgroup group group c count ${size.elements / 2} streams x >`;
  return expand(lines, size)
    .split("\n")
    .map((line) => line.split(" "));
}
