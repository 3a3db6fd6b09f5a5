// The rules for reads of several streams, and for a dead-letter stream in another shard.
import { latin1 } from "../../../base/bytes.ts";
import { sameArguments } from "../../../commands/arguments.ts";
import { DEAD_LETTER_IS_SOURCE } from "../../../commands/reworded-errors.ts";
import {
  beginStreams,
  noReply,
  type ReadBudget,
  ReadOptions,
} from "../../../commands/streams/read-options.ts";
import { argumentsOf } from "../../../resp/args-builder.ts";
import { arrayOf, numberAt } from "../../../resp/reply-parts.ts";
import { takeRanks } from "../sharded-data.ts";
import { checked, type CommandRun } from "./command-run.ts";
import { contentOf, contentsOf, elementsOf, isError, joined, NOTHING } from "./replies.ts";
import type { Argument } from "./scratch.ts";

const PAIR_HEAD = Buffer.from("*2\r\n");

/** Runs the client's command on one stream. A dry run leaves no writes and no dead letters. */
type StreamCall = (key: Uint8Array, args: readonly Argument[], isDryRun?: boolean) => Uint8Array;

/** The rule for `XNACK`. */
export function releasesEntries(run: CommandRun): Uint8Array {
  const { args } = run;
  const target = args.bytesAt(run.keyIndexes()[1]!);
  return withDeadLetters(run, target, (call) => call(args.bytesAt(1), argumentsOf(args, 1)));
}

/** The rule for `XREAD` and `XREADGROUP`. */
export function readsStreams(run: CommandRun): Uint8Array {
  const { args, command } = run;
  const { deadIndex, keysIndex, streamCount } = optionsOf(run);
  if (deadIndex === 0) return checked(readEach(run, (_key, own) => run.tryCall(command.name, own)));
  return withDeadLetters(run, args.bytesAt(deadIndex), (call) => {
    const reply = readEach(run, call);
    for (let index = keysIndex; index < keysIndex + streamCount && !isError(reply); index++) {
      if (sameArguments(args, index, deadIndex)) run.fail(DEAD_LETTER_IS_SOURCE);
    }
    return reply;
  });
}

function optionsOf(run: CommandRun): ReadOptions {
  const options = new ReadOptions();
  if (!options.parse(run.args, run.isWrite, run.data.pinned.timeMs, noReply)) run.validate();
  return options;
}

/** Reads the streams in order. It continues after an error, which may only be a guess. */
function readEach(run: CommandRun, call: StreamCall): Uint8Array {
  const { args, protocol } = run;
  const options = optionsOf(run);
  const { budget, keysIndex, streamCount } = options;
  const served: { readonly index: number; readonly stream: Uint8Array[] }[] = [];
  const lastIndexes = new Map<string, number>();
  let error: Uint8Array | undefined;
  for (let index = keysIndex; index < keysIndex + streamCount; index++) {
    const [key, id] = [args.bytesAt(index), args.bytesAt(index + streamCount)];
    const own = [...groupOptions(run, options), ...limitOptions(options), "STREAMS", key, id];
    // After the budget is spent, the remaining streams are only checked for errors.
    const reply = budget.isSpent ? run.dryRun(() => call(key, own, true)) : call(key, own);
    if (isError(reply)) {
      error ??= reply;
      // One shard reads no further streams.
      run.missed = null;
    }
    lastIndexes.set(latin1(key), index);
    const stream = elementsOf(protocol === 2 ? elementsOf(reply)[0] : reply);
    if (budget.isSpent || stream.length === 0) continue;
    served.push({ index, stream });
    if (budget.isLimited) charge(budget, stream[1]);
  }
  if (error !== undefined) return error;
  const elements = served.flatMap(({ index, stream: [name = NOTHING, entries = NOTHING] }) => {
    const key = args.bytesAt(index);
    const mayHaveLost = options.deadIndex !== 0 && lastIndexes.get(latin1(key)) !== index;
    const pair = [name, mayHaveLost ? withoutDeletedFields(run, key, entries) : entries];
    return protocol === 2 ? [PAIR_HEAD, ...pair] : pair;
  });
  return joined(protocol, elements, (reply) =>
    served.length === 0 ? reply.nilArray() : beginStreams(served.length, reply),
  );
}

/** An entry has null fields if a later read of its stream has moved it to the dead letters. */
function withoutDeletedFields(run: CommandRun, key: Uint8Array, entries: Uint8Array): Uint8Array {
  const nil = joined(run.protocol, [], (reply) => reply.nilArray());
  return arrayOf(
    elementsOf(entries).map((entry) => {
      const [id = NOTHING, , ...claim] = elementsOf(entry);
      const bound = contentOf(id) ?? NOTHING;
      const isKept = elementsOf(run.call("xrange", [key, bound, bound])).length > 0;
      return isKept ? entry : arrayOf([id, nil, ...claim]);
    }),
  );
}

function groupOptions({ args }: CommandRun, options: ReadOptions): Argument[] {
  const { groupIndex, blockMs, noAcknowledge, claimMs, deadIndex } = options;
  if (groupIndex === 0) return [];
  return [
    ...argumentsOf(args, groupIndex - 1, groupIndex + 2),
    // The call never blocks, but the option affects when the consumer's seen time is updated.
    ...(blockMs === -1 ? [] : ["BLOCK", "0"]),
    ...(noAcknowledge ? ["NOACK"] : []),
    ...(claimMs === -1 ? [] : numberOption("CLAIM", claimMs)),
    ...(deadIndex === 0 ? [] : argumentsOf(args, deadIndex - 3, deadIndex + 1)),
  ];
}

function limitOptions({ budget, countMax }: ReadOptions): string[] {
  if (budget.isSpent) return ["COUNT", "1"];
  const count = Math.min(countMax, budget.entries);
  return [...numberOption("COUNT", count), ...numberOption("MAXSIZE", budget.bytes)];
}

function numberOption(name: string, value: number): string[] {
  return value === Infinity ? [] : [name, `${Math.min(value, Number.MAX_SAFE_INTEGER)}`];
}

function charge(budget: ReadBudget, entries: Uint8Array | undefined): void {
  for (const entry of elementsOf(entries)) {
    const [id = NOTHING, fields = NOTHING] = elementsOf(entry);
    const isDeleted = numberAt(fields) <= 0;
    budget.charge(isDeleted ? null : { replyBytes: PAIR_HEAD.length + id.length + fields.length });
  }
}

/** Calls `runAtSources`, and adds the dead letters of its calls to the stream `target`. */
function withDeadLetters(
  run: CommandRun,
  target: Uint8Array,
  runAtSources: (call: StreamCall) => Uint8Array,
  countMax: number = Number.MAX_SAFE_INTEGER,
): Uint8Array {
  const letters: Uint8Array[] = [];
  // Each letter is added and then deleted, and new consumers are reported last. The ranks of a
  // source therefore grow after its call.
  const [sourceRanks, targetRanks] = [[] as number[][], [] as number[]];
  const nextRank = (): number[] => takeRanks(run.data, 1) ?? [];
  const reply = runAtSources((key, args, isDryRun = false) => {
    const head = [key, `${isDryRun ? 0 : countMax - letters.length}`, run.command.name];
    const ranks = nextRank();
    sourceRanks.push(ranks);
    run.ranked(ranks);
    const [own, taken] = elementsOf(run.call("kvorum.take-dead-letters", [...head, ...args]));
    for (const letter of contentsOf(taken)) {
      letters.push(letter);
      targetRanks.push(...nextRank());
      ranks.push(...nextRank());
    }
    return own!;
  });
  for (const ranks of sourceRanks) ranks.push(...nextRank());
  const add = (): Uint8Array =>
    run.ranked(targetRanks).tryCall("kvorum.add-dead-letters", [target, ...letters]);
  // The target is validated even if there are no dead letters.
  const added = letters.length === 0 ? run.dryRun(add) : add();
  checked(reply);
  const capacity = numberAt(checked(added));
  if (capacity === -1 || capacity >= countMax) return reply;
  // The target has run out of IDs, so the remaining entries must stay pending.
  run.rollBack();
  return withDeadLetters(run, target, runAtSources, capacity);
}
