// The rule for `SORT` and `SORT_RO`. The source's shard sorts and applies `LIMIT`, unless the order
// depends on other keys. Patterns fetch single strings and hash fields.
import { viewOf } from "../../../base/bytes.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { CommandContext } from "../../../commands/command.ts";
import { RangeList } from "../../../commands/sorting/range-list.ts";
import {
  parseSortOptions,
  sortElements,
  type SortOptions,
} from "../../../commands/sorting/sort-commands.ts";
import { SortPattern } from "../../../commands/sorting/sort-pattern.ts";
import { errorCodeIn } from "../../../resp/error-replies.ts";
import { RecordType } from "../../../storage/keyspace.ts";
import { checked, type CommandRun } from "./command-run.ts";
import { contentOf, contentsOf, errorReply, isError, textOf } from "./replies.ts";
import { withScratch } from "./scratch.ts";
import { storeResult } from "./values.ts";

const UNSORTED = ["BY", "nosort"];
const ALREADY_SORTED = {
  staysUnsorted: true,
  direction: 1,
  limitStart: 0,
  limitCount: -1,
} as const;

/** Returns a string, or a field of a hash if `field` is not empty. Null if there is none. */
type Fetch = (key: Uint8Array, field: Uint8Array) => Uint8Array | null;

class CrossShardPattern extends SortPattern {
  readonly #fetch: Fetch;

  constructor(context: CommandContext, { args }: CommandRun, index: number, fetch: Fetch) {
    super(context, args, index, null);
    this.#fetch = fetch;
  }

  protected override lookUp(name: Uint8Array, nameLength: number): boolean {
    const value = this.#fetch(name.subarray(0, nameLength), this.field);
    if (value !== null) this.set(value, viewOf(value), 0, value.length);
    return value !== null;
  }
}

export function sorts(run: CommandRun): Uint8Array {
  const { args } = run;
  const fetch = cachedFetch(run);
  return withScratch(run.data, run, (scratch) => {
    const { context } = scratch;
    const patternAt = (at: number): SortPattern => new CrossShardPattern(context, run, at, fetch);
    const options = parseSortOptions(args, run.isWrite, patternAt);
    if (typeof options === "string") return errorReply(options);
    const hasWeights = options.by !== null && !options.staysUnsorted;
    const order = hasWeights ? UNSORTED : orderAtSource(run, options);
    const source = run.tryCall("sort_ro", [args.bytesAt(1), ...order]);
    if (isError(source)) return source;
    const elements = new RangeList(false);
    const view = viewOf(source);
    for (const { byteOffset, length } of contentsOf(source))
      elements.add(source, view, length === 0 ? 0 : byteOffset - source.byteOffset, length);
    const remaining = hasWeights ? options : { ...options, ...ALREADY_SORTED };
    sortElements(context, args, elements, RecordType.list, remaining, scratch.reply);
    const reply = scratch.reply.take();
    if (options.storeAt > 0 && !isError(reply)) {
      const target = args.bytesAt(options.storeAt);
      storeResult(run, target, scratch.recordOf(target));
    }
    return reply;
  });
}

/** Returns the options with which `SORT_RO` selects the same elements in the same order. */
function orderAtSource(run: CommandRun, options: SortOptions): string[] {
  const { direction, isAlphabetic, limitStart, limitCount, staysUnsorted, storeAt } = options;
  const range = [limitStart, limitCount].map(
    (value) => `${Math.max(-1, Math.min(value, Number.MAX_SAFE_INTEGER))}`,
  );
  const order = ["LIMIT", ...range, direction === 1 ? "ASC" : "DESC"];
  if (!staysUnsorted) return isAlphabetic ? [...order, "ALPHA"] : order;
  // The members of a set are always sorted before they are stored.
  const storesSet = storeAt > 0 && textOf(run.call("type", [run.args.bytesAt(1)])) === "+set\r\n";
  return [...order, ...(storesSet ? ["ALPHA"] : UNSORTED)];
}

/** Fetches each value once, up to the total size that the results of `SORT` can have. */
function cachedFetch(run: CommandRun): Fetch {
  const values = new Map<string, Uint8Array | null>();
  let bytes = 0;
  return (key, field) => {
    const name = `${key.length} ${textOf(key)}${textOf(field)}`;
    let value = values.get(name);
    if (value !== undefined) return value;
    const reply = field.length > 0 ? run.tryCall("hget", [key, field]) : run.tryCall("get", [key]);
    value = errorCodeIn(reply) === "WRONGTYPE" ? null : contentOf(checked(reply));
    bytes += value?.length ?? 0;
    if (bytes > limits.stringBytesMax) run.abortAsTooLarge();
    values.set(name, value);
    return value;
  };
}
