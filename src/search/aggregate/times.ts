// Formats and parses Unix times in UTC, like `strftime` and `strptime` in the C locale.
import { SearchError } from "../documents.ts";

export const DAY_SECONDS = 86_400;
const FORMAT_BYTES_MAX = 256;
const DAYS = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday".split(" ");
const MONTHS =
  "January February March April May June July August September October November December".split(
    " ",
  );

/** The directives that stand for several others. */
const SHORTHANDS: Readonly<Record<string, string>> = {
  c: "%a %b %e %H:%M:%S %Y",
  D: "%m/%d/%y",
  F: "%Y-%m-%d",
  h: "%b",
  n: "\n",
  r: "%I:%M:%S %p",
  R: "%H:%M",
  t: "\t",
  T: "%H:%M:%S",
  x: "%m/%d/%y",
  X: "%H:%M:%S",
};

/** A Unix time in the Gregorian calendar. All parts count from 0, except for `day`. */
export interface UtcTime {
  readonly seconds: number;
  readonly year: number;
  readonly month: number;
  readonly day: number;
  readonly hour: number;
  readonly weekday: number;
  readonly yearDay: number;
}

/** Returns the days from 1970 to the start of a month. It counts years from March. */
function daysUntil(year: number, month: number): number {
  const years = month < 2 ? year - 1 : year;
  const leapDays = Math.floor(years / 4) - Math.floor(years / 100) + Math.floor(years / 400);
  return 365 * years + leapDays + Math.floor((153 * ((month + 10) % 12) + 2) / 5) - 719_468;
}

/** Divides whole seconds into their parts. */
export function utcTimeOf(seconds: number): UtcTime {
  const days = Math.floor(seconds / DAY_SECONDS);
  let [year, month] = [1971 + Math.floor(days / 365.2425), 11];
  while (daysUntil(year, 0) > days) year--;
  while (daysUntil(year, month) > days) month--;
  const [day, yearDay] = [days - daysUntil(year, month) + 1, days - daysUntil(year, 0)];
  const hour = Math.floor(seconds / 3600) % 24;
  return { seconds, year, month, day, hour, weekday: (days + 4) % 7, yearDay };
}

function padded(value: number, width = 2, fill = "0"): string {
  return String(Math.floor(value)).padStart(width, fill);
}

/** Returns the Thursday of a date's week, which decides its year and week in ISO 8601. */
function thursdayOf(date: UtcTime): UtcTime {
  return utcTimeOf(date.seconds + (4 - (date.weekday || 7)) * DAY_SECONDS);
}

const WRITERS: Readonly<Record<string, (date: UtcTime) => string>> = {
  "%": () => "%",
  a: (date) => DAYS[date.weekday]!.slice(0, 3),
  A: (date) => DAYS[date.weekday]!,
  b: (date) => MONTHS[date.month]!.slice(0, 3),
  B: (date) => MONTHS[date.month]!,
  C: (date) => padded(date.year / 100),
  d: (date) => padded(date.day),
  e: (date) => padded(date.day, 2, " "),
  G: (date) => String(thursdayOf(date).year),
  H: (date) => padded(date.hour),
  I: (date) => padded(date.hour % 12 || 12),
  j: (date) => padded(date.yearDay + 1, 3),
  m: (date) => padded(date.month + 1),
  M: (date) => padded((date.seconds / 60) % 60),
  p: (date) => (date.hour < 12 ? "AM" : "PM"),
  s: (date) => String(date.seconds),
  S: (date) => padded(date.seconds % 60),
  u: (date) => String(date.weekday || 7),
  U: (date) => padded((date.yearDay + 7 - date.weekday) / 7),
  V: (date) => padded(thursdayOf(date).yearDay / 7 + 1),
  w: (date) => String(date.weekday),
  W: (date) => padded((date.yearDay + 8 - (date.weekday || 7)) / 7),
  y: (date) => padded(date.year % 100),
  Y: (date) => String(date.year),
  z: () => "+0000",
  Z: () => "GMT",
};

function expanded(format: string): string {
  if (format.length > FORMAT_BYTES_MAX) {
    throw new SearchError(`ERR a time format is longer than ${FORMAT_BYTES_MAX} bytes`);
  }
  return format.replaceAll(/%(.)/gs, (all, letter: string) => SHORTHANDS[letter] ?? all);
}

function unsupported(letter: string): never {
  const shown = /[!-~]/.test(letter) ? letter : "";
  throw new SearchError(`ERR the time format %${shown} is not supported`);
}

/** Formats a date. */
export function formatTime(date: UtcTime, format: string): string {
  const write = (_all: string, letter: string): string =>
    (WRITERS[letter] ?? unsupported(letter))(date);
  return expanded(format).replaceAll(/%(.?)/gs, write);
}

function namePattern(names: readonly string[]): RegExp {
  return new RegExp([...names, ...names.map((name) => name.slice(0, 3))].join("|"), "iy");
}

function monthOf(text: string): number {
  return 1 + MONTHS.findIndex((name) => name.toLowerCase().startsWith(text.toLowerCase()));
}

/** Returns the seconds of an offset such as `-05:30`. */
function offsetOf(text: string): number {
  const digits = text.slice(1).replace(":", "");
  const minutes = 60 * Number(digits.slice(0, 2)) + Number(digits.slice(2));
  return (text.startsWith("-") ? -60 : 60) * minutes;
}

type Part = "year" | "month" | "day" | "hour" | "half" | "minute" | "second" | "offset" | "unused";
type Reader = readonly [
  pattern: RegExp,
  part: Part,
  min: number,
  max: number,
  convert?: (text: string) => number,
];

const TWO_DIGITS = / ?\d\d?/y;
const MONTH_NAME: Reader = [namePattern(MONTHS), "month", 1, 12, monthOf];
const DAY_NAME: Reader = [namePattern(DAYS), "unused", 0, 0, () => 0];
const READERS: Readonly<Record<string, Reader>> = {
  "%": [/%/y, "unused", 0, 0, () => 0],
  a: DAY_NAME,
  A: DAY_NAME,
  b: MONTH_NAME,
  B: MONTH_NAME,
  d: [TWO_DIGITS, "day", 1, 31],
  e: [TWO_DIGITS, "day", 1, 31],
  H: [TWO_DIGITS, "hour", 0, 23],
  I: [/ ?(?:1[0-2]|0?[1-9])/y, "hour", 0, 11, (text) => Number(text) % 12],
  j: [/\d{1,3}/y, "day", 1, 366],
  m: [TWO_DIGITS, "month", 1, 12],
  M: [TWO_DIGITS, "minute", 0, 59],
  p: [/[ap]m/iy, "half", 0, 12, (text) => (/p/i.test(text) ? 12 : 0)],
  s: [/\d{1,12}/y, "second", 0, Infinity],
  S: [TWO_DIGITS, "second", 0, 61],
  y: [TWO_DIGITS, "year", 1969, 2068, (text) => 1969 + ((Number(text) + 31) % 100)],
  Y: [/\d{1,4}/y, "year", 0, 9999],
  z: [/Z|[+-]\d\d(?::?[0-5]\d)?/y, "offset", -86_400, 86_400, offsetOf],
  Z: [/GMT|UTC/y, "unused", 0, 0, () => 0],
};
const SPACES = /[\t-\r ]*/y;

/** Returns the Unix time at the start of a text, or null if the text does not fit the format. */
export function parseTime(text: string, format: string): number | null {
  const parts: Partial<Record<Part, number>> = {};
  let at = 0;
  const take = (pattern: RegExp): string | undefined => {
    pattern.lastIndex = at;
    const found = pattern.exec(text)?.[0];
    at += found?.length ?? 0;
    return found;
  };
  for (const [literal, letter] of expanded(format).matchAll(/%(.?)|./gs)) {
    if (letter !== undefined) {
      const [pattern, part, min, max, convert = Number] = READERS[letter] ?? unsupported(letter);
      const found = take(pattern);
      const value = found === undefined ? NaN : convert(found);
      if (!(value >= min && value <= max)) return null;
      parts[part] = value;
    } else if (/[\t-\r ]/.test(literal)) take(SPACES);
    else if (text[at++] !== literal) return null;
  }
  const { year = 1970, month = 1, day = 1, hour = 0, half = 0, minute = 0, second = 0 } = parts;
  const midnight = (daysUntil(year, month - 1) + day - 1) * DAY_SECONDS;
  const hours = hour < 12 ? hour + half : hour;
  return midnight + 3600 * hours + 60 * minute + second - (parts.offset ?? 0);
}
