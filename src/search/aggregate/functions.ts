// The functions and operators of the expressions in `APPLY` and `FILTER`.
import { distanceMeters } from "../../commands/geo/distance.ts";
import { SearchError } from "../documents.ts";
import { Substring } from "../text/substring.ts";
import { checkStringLength } from "./budget.ts";
import { DAY_SECONDS, formatTime, parseTime, type UtcTime, utcTimeOf } from "./times.ts";
import { compareValues, isList, isTrue, numberText, toNumber, type Value } from "./values.ts";

/** Computes a value from the arguments of a function or the operands of an operator. */
export type Compute = (args: readonly Value[]) => Value;
type Definition = readonly [argumentsMin: number, argumentsMax: number, compute: Compute];

/** The end of the year 9999. */
const SECONDS_MAX = 253_402_300_799;

function operand(value: Value | undefined): number {
  const number = toNumber(value);
  if (number === null) throw new SearchError("ERR could not convert a value to a number");
  return number;
}

function text(value: Value | undefined, name: string): string {
  if (typeof value !== "string") throw new SearchError(`ERR ${name}() expects a string`);
  checkStringLength(value.length);
  return value;
}

function printed(value: Value, name: string): string {
  if (value === null) return "(null)";
  return typeof value === "number" ? numberText(value) : text(value, name);
}

function numeric(compute: (value: number) => number): Definition {
  return [1, 1, ([value]) => compute(toNumber(value) ?? NaN)];
}

function dateOf(value: Value | undefined): UtcTime | null {
  const seconds = toNumber(value) ?? NaN;
  return seconds >= 0 && seconds <= SECONDS_MAX ? utcTimeOf(Math.floor(seconds)) : null;
}

function ofDate(compute: (date: UtcTime) => number): Definition {
  return [1, 1, ([value]) => withDate(value, compute)];
}

function withDate(value: Value | undefined, compute: (date: UtcTime) => Value): Value {
  const date = dateOf(value);
  return date === null ? null : compute(date);
}

function roundedTime(seconds: number): Definition {
  return ofDate((date) => seconds * Math.floor(date.seconds / seconds));
}

/** Changes the case of the 26 ASCII letters from `first` on. */
function changeCase(value: Value | undefined, name: string, first: number): Value {
  if (typeof value !== "string") return null;
  const bytes = Buffer.from(text(value, name), "latin1");
  for (let at = 0; at < bytes.length; at++) {
    if (bytes[at]! >= first && bytes[at]! < first + 26) bytes[at]! ^= 0x20;
  }
  return bytes.toString("latin1");
}

function substring([value, from, count]: readonly Value[]): string {
  const whole = text(value, "substr");
  let start = Math.trunc(operand(from));
  if (start < 0) start += whole.length;
  if (start < 0) return "";
  const length = Math.trunc(operand(count));
  return whole.slice(start, length < 0 ? length : start + length);
}

function occurrences(whole: string, part: string): number {
  const bytes = Buffer.from(whole, "latin1");
  return new Substring(Buffer.from(part, "latin1")).countIn(bytes, 0, bytes.length);
}

function format(args: readonly Value[]): string {
  const pattern = text(args[0], "format");
  let result = "";
  let from = 0;
  for (let at, next = 1; (at = pattern.indexOf("%", from)) >= 0; from = at + 2) {
    result += pattern.slice(from, at);
    if (pattern[at + 1] === "%") result += "%";
    else if (pattern[at + 1] !== "s") throw new SearchError("ERR format() supports only %s and %%");
    else if (next === args.length) throw new SearchError("ERR not enough arguments for format()");
    else result += printed(args[next++]!, "format");
    checkStringLength(result.length);
  }
  return text(result + pattern.slice(from), "format");
}

function byteSet(characters: string): Uint8Array {
  const set = new Uint8Array(256);
  for (let at = 0; at < characters.length; at++) set[characters.charCodeAt(at)] = 1;
  return set;
}

function split([value, separators = ",", padding = " "]: readonly Value[]): string[] {
  const whole = text(value, "split");
  const [divides, pads] = [byteSet(text(separators, "split")), byteSet(text(padding, "split"))];
  const parts: string[] = [];
  for (let at = 0, start = 0; at <= whole.length; at++) {
    if (at < whole.length && divides[whole.charCodeAt(at)] === 0) continue;
    let end = at;
    while (start < end && pads[whole.charCodeAt(start)] === 1) start++;
    while (start < end && pads[whole.charCodeAt(end - 1)] === 1) end--;
    if (start < end) parts.push(whole.slice(start, end));
    start = at + 1;
  }
  return parts;
}

/** Each of the two positions is either two numbers, or one string such as `13.4,52.5`. */
function geoDistance(args: readonly Value[]): number {
  const numbers = args
    .flatMap<Value>((each) => (typeof each === "string" ? each.split(/, ?| /, 3) : [each]))
    .map((each) => toNumber(each) ?? NaN);
  const isValid = numbers.every((each, at) => Math.abs(each) <= (at % 2 === 0 ? 180 : 90));
  if (numbers.length !== 4 || !isValid) return NaN;
  return Math.round(100 * distanceMeters(numbers[0]!, numbers[1]!, numbers[2]!, numbers[3]!)) / 100;
}

/** The functions by name, except for `exists` and `case`, which do not evaluate all arguments. */
export const FUNCTIONS: ReadonlyMap<string, Definition> = new Map(
  Object.entries<Definition>({
    abs: numeric(Math.abs),
    ceil: numeric(Math.ceil),
    exp: numeric(Math.exp),
    floor: numeric(Math.floor),
    log: numeric(Math.log),
    log2: numeric(Math.log2),
    sqrt: numeric(Math.sqrt),
    to_number: [1, 1, ([value]) => operand(value)],
    to_str: [1, 1, ([value]) => printed(value!, "to_str")],
    upper: [1, 1, ([value]) => changeCase(value, "upper", 0x61)],
    lower: [1, 1, ([value]) => changeCase(value, "lower", 0x41)],
    strlen: [1, 1, ([value]) => text(value, "strlen").length],
    startswith: [2, 2, ([a, b]) => +text(a, "startswith").startsWith(text(b, "startswith"))],
    contains: [2, 2, ([a, b]) => occurrences(text(a, "contains"), text(b, "contains"))],
    substr: [3, 3, substring],
    format: [1, Infinity, format],
    split: [1, 3, split],
    timefmt: [
      1,
      2,
      ([value, form = "%FT%TZ"]) =>
        withDate(value, (date) => formatTime(date, text(form, "timefmt"))),
    ],
    parsetime: [2, 2, ([a, b]) => parseTime(text(a, "parsetime"), text(b, "parsetime"))],
    minute: roundedTime(60),
    hour: roundedTime(3600),
    day: roundedTime(DAY_SECONDS),
    month: ofDate((date) => (Math.floor(date.seconds / DAY_SECONDS) - date.day + 1) * DAY_SECONDS),
    year: ofDate((date) => date.year),
    dayofweek: ofDate((date) => date.weekday),
    dayofmonth: ofDate((date) => date.day),
    dayofyear: ofDate((date) => date.yearDay),
    monthofyear: ofDate((date) => date.month),
    geodistance: [2, 4, geoDistance],
  }),
);

function arithmetic(compute: (left: number, right: number) => number): Compute {
  return ([left, right]) => compute(operand(left), operand(right));
}

function comparison(accepts: (order: number) => boolean): Compute {
  return ([left, right]) => +accepts(compareValues(left!, right!));
}

function areEqual(left: Value, right: Value): boolean {
  if (!isList(left) || !isList(right)) return compareValues(left, right) === 0;
  return left.length === right.length && left.every((each, at) => areEqual(each, right[at]!));
}

/** Unlike JavaScript, C defines the powers of 1 and -1 with an infinite exponent. */
function power(base: number, exponent: number): number {
  return base === 1 || (base === -1 && Math.abs(exponent) === Infinity) ? 1 : base ** exponent;
}

/** The operators with two operands. `&&` and `||` have no function, because they may skip one. */
export const OPERATORS: ReadonlyMap<string, readonly [precedence: number, compute?: Compute]> =
  new Map<string, readonly [number, Compute?]>([
    ["||", [1]],
    ["&&", [2]],
    ["==", [3, ([left, right]) => +areEqual(left!, right!)]],
    ["!=", [3, ([left, right]) => +!areEqual(left!, right!)]],
    ["<", [4, comparison((order) => order < 0)]],
    ["<=", [4, comparison((order) => order <= 0)]],
    [">", [4, comparison((order) => order > 0)]],
    [">=", [4, comparison((order) => order >= 0)]],
    ["+", [5, arithmetic((left, right) => left + right)]],
    ["-", [5, arithmetic((left, right) => left - right)]],
    ["*", [6, arithmetic((left, right) => left * right)]],
    ["/", [6, arithmetic((left, right) => (right === 0 ? NaN : left / right))]],
    ["%", [6, arithmetic((left, right) => left % right)]],
    ["^", [7, arithmetic(power)]],
  ]);

/** The operators with one operand. */
export const PREFIXES: ReadonlyMap<string, Compute> = new Map<string, Compute>([
  ["!", ([value]) => +!isTrue(value!)],
  ["-", ([value]) => -operand(value)],
  ["+", ([value]) => operand(value)],
]);
