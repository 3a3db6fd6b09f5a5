// The shared implementation of HSCAN, SSCAN and ZSCAN: a cursor, MATCH and COUNT over the elements
// of a value.
import { commandSupports } from "../base/features.ts";
import type { HashedValue } from "../storage/values.ts";
import type { Args } from "../resp/args.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import { integerArgument, type ReadValue } from "./arguments.ts";
import type { CommandContext } from "./command.ts";
import { BAD_CURSOR, NOT_AN_INTEGER, SYNTAX_ERROR } from "./errors.ts";
import { globMatches, isMatchAll } from "./glob.ts";
import { isLegacyBadCursor, parseCursor } from "./keys/scan.ts";
import { SCAN_WORK_MAX, patternWorkOf } from "./long-reads.ts";

const DEFAULT_COUNT = 10;
/**
 * A value with up to this many elements is returned in one call and in storage order, as Redis does
 * for its compact encodings.
 */
const WHOLE_COUNT_MAX = 128;
const HASH_MAX: number = 2 ** 32 - 1;
const FIRST_OPTION = 3;
/** Matching this many bytes of a name against a pattern counts as one element of work. */
const NAME_BYTES = 1024;

/** Describes how the elements of a type are matched and written to the reply. */
export interface ScanFormat<Value> {
  /** The number of reply items that `write` writes for each element. */
  readonly parts: number;
  nameOffset(value: Value): number;
  nameLength(value: Value): number;
  write(value: Value, reply: ReplyWriter): void;
  /** The largest number of elements that is returned in one call. The default is 128. */
  readonly wholeCountMax?: number;
  /** An uppercase option that selects another reply format, such as `NOVALUES`. */
  readonly option?: { readonly word: string; readonly format: ScanFormat<Value> };
}

/** The parsed options of a scan. All commands reuse this instance. */
const options = {
  count: DEFAULT_COUNT,
  /** The index of the pattern argument, or 0 if there is none. */
  pattern: 0,
  /** Whether the option for another reply format was given. */
  hasFormatOption: false,
};

/**
 * Replies to `key cursor [options]` with elements of the key's value.
 *
 * @remarks It visits COUNT elements twice: first to find the matches, then to write them. It
 *   visits fewer if matching is slow, and never stops between elements with the same hash.
 */
export function replyScan<Value extends HashedValue>(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  read: ReadValue<Value>,
  format: ScanFormat<Value>,
): void {
  const cursor = parseCursor(args, 2);
  if (Number.isNaN(cursor) || isLegacyBadCursor(context, args, 2)) {
    reply.error(BAD_CURSOR);
    return;
  }
  const value = read(context, args, reply);
  if (value === null) return;
  const error = value.count === 0 ? undefined : parseOptions(args, format.option?.word);
  if (error !== undefined) {
    reply.error(error);
    return;
  }
  reply.array(2);
  const mayIgnore = isSmallValue(value, format) && commandSupports(context, "ignoredCursors");
  const start = mayIgnore && isIgnorable(value, cursor) ? 0 : cursor;
  if (value.count === 0 || start > HASH_MAX) {
    reply.bulkText("0");
    reply.array(0);
    return;
  }
  const other = options.hasFormatOption ? format.option?.format : undefined;
  walkTwice(value, start, args, other ?? format, reply);
}

/** Redis ignores the cursor of a small value. Do the same unless that would repeat elements. */
function isIgnorable(value: HashedValue, cursor: number): boolean {
  if (cursor === 0 || cursor > HASH_MAX || value.count === 0) return true;
  let remaining = 0;
  value.scan(cursor, () => ++remaining > 0);
  return remaining === value.count;
}

function isSmallValue<Value extends HashedValue>(value: Value, format: ScanFormat<Value>): boolean {
  return value.count <= (format.wholeCountMax ?? WHOLE_COUNT_MAX);
}

function walkTwice<Value extends HashedValue>(
  value: Value,
  cursor: number,
  args: Args,
  format: ScanFormat<Value>,
  reply: ReplyWriter,
): void {
  const { pattern } = options;
  const patternWork = pattern === 0 ? 1 : patternWorkOf(args.length(pattern));
  // Regardless of COUNT, a call must not take longer than other reads that do not yield.
  const limitMax = Math.ceil(SCAN_WORK_MAX / patternWork);
  const isSmall = isSmallValue(value, format);
  const limit = isSmall ? limitMax : Math.min(options.count, limitMax);
  // The positions of the matches among the visited elements.
  const found: number[] = [];
  let [left, position, written] = [limit, 0, 0];
  const find = (): boolean => {
    if (matches(value, format, args)) found.push(position);
    position++;
    // A long name counts as several elements, because the pattern is compared with all its bytes.
    left -= pattern === 0 ? 1 : Math.floor(format.nameLength(value) / NAME_BYTES) + 1;
    return left > 0;
  };
  const write = (): boolean => {
    if (written < found.length && found[written] === position++) {
      format.write(value, reply);
      written++;
    }
    return written < found.length;
  };
  const isWhole = isSmall && cursor === 0 && visitAll(value, find);
  if (!isWhole) [left, position, found.length] = [limit, 0, 0];
  reply.bulkText(String(isWhole ? 0 : value.scan(cursor, find)));
  reply.array(found.length * format.parts);
  position = 0;
  if (isWhole) visitAll(value, write);
  else if (found.length > 0) value.scan(cursor, write);
}

/**
 * Visits the elements in storage order. Returns false if the visitor stopped, even at the last
 * element.
 */
function visitAll(value: HashedValue, visit: () => boolean): boolean {
  for (let more = value.first(); more; more = value.next()) if (!visit()) return false;
  return true;
}

function matches<Value extends HashedValue>(
  value: Value,
  format: ScanFormat<Value>,
  args: Args,
): boolean {
  const { pattern } = options;
  if (value.isExpired) return false;
  if (pattern === 0) return true;
  return globMatches(
    args.bytes,
    args.offset(pattern),
    args.length(pattern),
    value.bytes,
    format.nameOffset(value),
    format.nameLength(value),
  );
}

/** Parses the options into `options`. Returns an error message, or undefined on success. */
function parseOptions(args: Args, word: string | undefined): string | undefined {
  options.count = DEFAULT_COUNT;
  options.pattern = 0;
  options.hasFormatOption = false;
  for (let index = FIRST_OPTION; index < args.count; index++) {
    if (word !== undefined && args.is(index, word)) {
      options.hasFormatOption = true;
      continue;
    }
    const hasValue = index + 1 < args.count;
    if (hasValue && args.is(index, "COUNT")) {
      options.count = integerArgument(args, index + 1);
      if (Number.isNaN(options.count)) return NOT_AN_INTEGER;
      if (options.count < 1) return SYNTAX_ERROR;
    } else if (hasValue && args.is(index, "MATCH")) {
      const isAll = isMatchAll(args.bytes, args.offset(index + 1), args.length(index + 1));
      options.pattern = isAll ? 0 : index + 1;
    } else {
      return SYNTAX_ERROR;
    }
    index++;
  }
  return undefined;
}
