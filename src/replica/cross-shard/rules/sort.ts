// The rule for `SORT` and `SORT_RO`. The source's shard sorts and applies `LIMIT`, unless the order
// depends on other keys. Patterns fetch single strings and hash fields.
import { latin1 } from "../../../base/bytes.ts";
import { usesUndeclaredKeys } from "../../../commands/internal/operation-keys.ts";
import { RangeList } from "../../../commands/sorting/range-list.ts";
import {
  parseSortOptions,
  sortElements,
  type SortOptions,
} from "../../../commands/sorting/sort-commands.ts";
import type { SortPattern } from "../../../commands/sorting/sort-pattern.ts";
import { RecordType } from "../../../storage/keyspace.ts";
import type { CommandRun } from "./command-run.ts";
import { addRanges, errorReply, isError } from "./replies.ts";
import { withScratch } from "./scratch.ts";
import { CrossShardPattern } from "./sort-lookups.ts";
import { storeResult } from "./values.ts";
import { COLLECTED_FACTOR } from "../../write-memory/memory-cost.ts";
import { OverBudget } from "../../write-memory/write-meter.ts";

const UNSORTED = ["BY", "nosort"];
const ALREADY_SORTED = {
  staysUnsorted: true,
  direction: 1,
  limitStart: 0,
  limitCount: -1,
} as const;

export function sorts(run: CommandRun): Uint8Array {
  const { args } = run;
  const fetched = { bytes: 0 };
  return withScratch(run.data, run, (scratch) => {
    const { context } = scratch;
    scratch.reply.recipient = { replyBytesMax: run.data.replyBytesMax };
    const patternAt = (at: number): SortPattern => new CrossShardPattern(context, run, at, fetched);
    const options = parseSortOptions(args, run.isWrite, patternAt);
    if (typeof options === "string") return errorReply(options);
    const hasWeights = options.by !== null && !options.staysUnsorted;
    const order = hasWeights ? UNSORTED : orderAtSource(run, options);
    const source = run.tryCall("sort_ro", [args.bytesAt(1), ...order]);
    if (isError(source)) return source;
    const elements = new RangeList(false);
    addRanges(elements, source);
    const remaining = hasWeights ? options : { ...options, ...ALREADY_SORTED };
    const { writeBytesMax = Infinity } = run.data;
    const storeError = (bytes: number): string | null =>
      bytes * COLLECTED_FACTOR > writeBytesMax ? new OverBudget(writeBytesMax).message : null;
    sortElements(context, args, elements, RecordType.list, remaining, scratch.reply, storeError);
    if (scratch.reply.overflowed) scratch.reply.rejectOverflow(0, true);
    const reply = scratch.reply.take();
    if (options.storeAt > 0 && !isError(reply)) {
      const target = args.bytesAt(options.storeAt);
      // No migration can bring the keys of a pattern together, so a result of any size is logged.
      const bytesMax = usesUndeclaredKeys(run.command, args) ? Infinity : undefined;
      storeResult(run, target, scratch.recordOf(target), bytesMax);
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
  const storesSet = storeAt > 0 && latin1(run.call("type", [run.args.bytesAt(1)])) === "+set\r\n";
  return [...order, ...(storesSet ? ["ALPHA"] : UNSORTED)];
}
