// `GROUPBY` and its reducers. Groups and lists keep the order in which their values first occur.
import { limits } from "../../base/limits/limits.ts";
import { SearchError, type Steps } from "../documents.ts";
import { unsupported } from "../syntax/word-reader.ts";
import type { Budget } from "./budget.ts";
import { SHOWN } from "./loaded-values.ts";
import { sorted } from "./sort.ts";
import {
  bytesOf,
  type Row,
  ROW_BYTES,
  type Scalar,
  scalarsOf,
  sortOrder,
  toNumber,
  type Value,
} from "./values.ts";

/** A `REDUCE` clause. */
export interface Reducer {
  /** The properties that it reads. */
  readonly inputs: readonly string[];
  reduce(rows: readonly Row[], budget: Budget): Steps<Value> | number;
}

/** V8 hashes a string of more than 16,383 characters only by its length. */
const HASHED_LENGTH_MAX = 16_000;
/** Up to this many distinct values share one map. */
const FIRST_VALUES = 4_096;
/** The memory of a row's place in the list of a group. */
const MEMBER_BYTES = 12;

/** Hashes a text to a number below 64. */
function partOf(text: string): number {
  let hash = 0;
  for (let at = 0; at < text.length; at++)
    hash = Math.imul(hash ^ text.charCodeAt(at), 0x9e37_79b1);
  return hash >>> 26;
}

/** Numbers the distinct values from 0, in the order of their first occurrence. */
class Numbering {
  /** A map cannot pause while it grows, so the values after the first are spread over many. */
  readonly #first = new Map<Scalar, number>();
  readonly #later: Map<Scalar, number>[] = [];
  #count = 0;
  #pieces: Numbering | null = null;

  numberOf(value: Scalar): number {
    const key = typeof value === "string" ? this.#keyOf(value) : value;
    const first = this.#first.get(key);
    if (first !== undefined) return first;
    const isLate = this.#count >= FIRST_VALUES;
    const numbers = isLate
      ? (this.#later[partOf(String(key))] ??= new Map<Scalar, number>())
      : this.#first;
    const known = numbers.get(key);
    if (known !== undefined) return known;
    numbers.set(key, this.#count);
    return this.#count++;
  }

  /** A long string is replaced by the numbers of its pieces, after a character that is no byte. */
  #keyOf(text: string): string {
    if (text.length <= HASHED_LENGTH_MAX) return text;
    this.#pieces ??= new Numbering();
    let key = "\u0100";
    for (let at = 0; at < text.length; at += HASHED_LENGTH_MAX) {
      key += `${this.#pieces.numberOf(text.slice(at, at + HASHED_LENGTH_MAX))},`;
    }
    return key;
  }
}

/** Visits the values of a property, or the elements of its lists, except for missing ones. */
function* eachValue(
  rows: readonly Row[],
  name: string,
  budget: Budget,
  visit: (value: number | string) => void,
): Steps<void> {
  for (const row of rows) {
    budget.read(null);
    for (const value of scalarsOf(row.get(name) ?? null)) {
      if (value !== null) visit(value);
      budget.read(value);
      if (budget.endsStep()) yield;
    }
  }
}

/** Returns a reducer that folds the numbers of a property. Other values are skipped. */
function folding(
  name: string,
  start: () => readonly [add: (value: number, count: number) => void, end: () => Value],
): Reducer {
  return {
    inputs: [name],
    *reduce(rows, budget) {
      const [add, end] = start();
      let count = 0;
      yield* eachValue(rows, name, budget, (value) => {
        const number = toNumber(value);
        if (number !== null) add(number, ++count);
      });
      return end();
    },
  };
}

function running(name: string, initial: number, next: (a: number, b: number) => number): Reducer {
  return folding(name, (result = initial) => [(x) => (result = next(result, x)), () => result]);
}

function average(name: string): Reducer {
  return folding(name, () => {
    let [sum, result] = [0, NaN];
    return [(value, count) => (result = (sum += value) / count), () => result];
  });
}

/** The standard deviation of a sample, by Welford's algorithm. */
function deviation(name: string): Reducer {
  return folding(name, () => {
    let [mean, squares, variance] = [0, 0, 0];
    const add = (value: number, count: number): void => {
      const distance = value - mean;
      mean += distance / count;
      squares += distance * (value - mean);
      if (count > 1) variance = squares / (count - 1);
    };
    return [add, () => Math.sqrt(variance)];
  });
}

function distinct(name: string, result: (values: Scalar[]) => Value): Reducer {
  return {
    inputs: [name],
    *reduce(rows, budget) {
      const numbering = new Numbering();
      const values: Scalar[] = [];
      yield* eachValue(rows, name, budget, (value) => {
        if (numbering.numberOf(value) === values.length) checkRowCount(values.push(value));
      });
      return result(values);
    },
  };
}

/** The exact quantile, by nearest rank. */
function quantile(name: string, fraction: number): Reducer {
  return {
    inputs: [name],
    *reduce(rows, budget) {
      const numbers: number[] = [];
      yield* eachValue(rows, name, budget, (value) => {
        const number = toNumber(value) ?? NaN;
        if (!Number.isNaN(number)) checkRowCount(numbers.push(number));
      });
      const ascending = yield* sorted(numbers, budget, (a, b) => {
        budget.read(a);
        return a - b;
      });
      return ascending[Math.max(0, Math.ceil(fraction * numbers.length) - 1)] ?? NaN;
    },
  };
}

/** Reservoir sampling with a fixed seed, so that the same data gives the same reply. */
function sample(name: string, size: number): Reducer {
  return {
    inputs: [name],
    *reduce(rows, budget) {
      const values: Scalar[] = [];
      let [count, state] = [0, 1];
      yield* eachValue(rows, name, budget, (value) => {
        state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
        const at = count++ < size ? count - 1 : Math.floor((state / 2 ** 32) * count);
        if (at < size) values[at] = value;
        checkRowCount(values.length);
      });
      return values;
    },
  };
}

function firstValue(name: string, by: string | null, isDescending: boolean): Reducer {
  return {
    inputs: by === null ? [name] : [name, by],
    *reduce(rows, budget) {
      let first = rows[0]!;
      if (by === null) return first.get(name) ?? null;
      for (const row of rows) {
        const value = row.get(by) ?? null;
        if (sortOrder(value, first.get(by) ?? null, isDescending) < 0) first = row;
        budget.read(value);
        if (budget.endsStep()) yield;
      }
      return first.get(name) ?? null;
    },
  };
}

/** Removes the `@` from the name of a property. */
export function propertyName(word: string): string {
  return word.startsWith("@") ? word.slice(1) : word;
}

const WITH_ONE_PROPERTY: Readonly<Record<string, (name: string) => Reducer>> = {
  SUM: (name) => running(name, 0, (a, b) => a + b),
  MIN: (name) => running(name, Infinity, Math.min),
  MAX: (name) => running(name, -Infinity, Math.max),
  AVG: average,
  STDDEV: deviation,
  COUNT_DISTINCT: (name) => distinct(name, (values) => values.length),
  COUNT_DISTINCTISH: (name) => distinct(name, (values) => values.length),
  TOLIST: (name) => distinct(name, (values) => values),
};

/** Creates a reducer. `kind` is in upper case. */
export function parseReducer(kind: string, args: readonly string[]): Reducer {
  const name = propertyName(args[0] ?? "");
  const number = args.length === 2 ? (toNumber(args[1]) ?? NaN) : NaN;
  if (kind === "COUNT") {
    if (args.length === 0) return { inputs: [], reduce: (rows) => rows.length };
  } else if (kind === "QUANTILE") {
    if (number >= 0 && number <= 1) return quantile(name, number);
  } else if (kind === "RANDOM_SAMPLE") {
    if (Number.isInteger(number) && number >= 0) return sample(name, number);
  } else if (kind === "FIRST_VALUE") {
    if (args.length === 1) return firstValue(name, null, false);
    const direction = args[3]?.toUpperCase() ?? "ASC";
    const hasOrder = args.length > 2 && args.length <= 4 && args[1]!.toUpperCase() === "BY";
    if (hasOrder && (direction === "ASC" || direction === "DESC")) {
      return firstValue(name, propertyName(args[2]!), direction === "DESC");
    }
  } else if (!Object.hasOwn(WITH_ONE_PROPERTY, kind)) {
    throw unsupported(`the reducer ${kind}`);
  } else if (args.length === 1) return WITH_ONE_PROPERTY[kind]!(name);
  throw new SearchError(`ERR Bad arguments for ${kind}`);
}

function checkRowCount(count: number): void {
  if (count <= limits.aggregateRowsMax) return;
  const limit = limits.aggregateRowsMax;
  throw new SearchError(`ERR the aggregation has more than ${limit} groups or values in a group`);
}

/** Returns a row per group. A row with lists joins a group for each combination of elements. */
export function* groupRows(
  rows: readonly Row[],
  by: readonly string[],
  reducers: ReadonlyMap<string, Reducer>,
  budget: Budget,
): Steps<Row[]> {
  const [values, keys] = [new Numbering(), new Numbering()];
  const groups: Row[] = [];
  const members: Row[][] = [];
  for (const row of rows) {
    const lists = by.map((name) => scalarsOf(row.get(name) ?? null));
    const combinations = lists.reduce((product, list) => product * (list.length || 1), 1);
    checkRowCount(combinations);
    budget.allocate(combinations * MEMBER_BYTES);
    for (let combination = 0; combination < combinations; combination++) {
      let rest = combination;
      const chosen = lists.map((list) => {
        const value = list[rest % list.length] ?? null;
        rest = Math.floor(rest / (list.length || 1));
        return value;
      });
      budget.read(chosen);
      const number = keys.numberOf(chosen.map((value) => values.numberOf(value)).join());
      if (number === groups.length) {
        const group: Row = new Map();
        for (const [at, name] of by.entries()) {
          if (row.has(SHOWN + name)) group.set(SHOWN + name, row.get(SHOWN + name)!);
          group.set(name, chosen[at]!);
        }
        checkRowCount(groups.push(group));
        members.push([]);
        budget.allocate(ROW_BYTES + bytesOf(chosen));
      }
      members[number]!.push(row);
      if (budget.endsStep()) yield;
    }
  }
  for (const [number, group] of groups.entries()) {
    for (const [name, reducer] of reducers) {
      const steps = reducer.reduce(members[number]!, budget);
      const value = typeof steps === "number" ? steps : yield* steps;
      group.set(name, value);
      budget.allocate(bytesOf(value));
      if (budget.endsStep()) yield;
    }
  }
  return groups;
}
