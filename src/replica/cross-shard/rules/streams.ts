// The rules for reads of several streams, and for a dead-letter stream in another shard.
import { sameArguments } from "../../../commands/arguments.ts";
import { DEAD_LETTER_IS_SOURCE } from "../../../commands/reworded-errors.ts";
import {
  beginStreams,
  noReply,
  type ReadBudget,
  ReadOptions,
} from "../../../commands/streams/read-options.ts";
import { argumentsOf } from "../../../resp/args-builder.ts";
import { numberAt } from "../../../resp/reply-parts.ts";
import { checked, type CommandRun } from "./command-run.ts";
import { contentsOf, elementsOf, isError, joined, NOTHING } from "./replies.ts";
import type { Argument } from "./scratch.ts";

const ENTRY_HEAD_BYTES = "*2\r\n".length;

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
  const served: Uint8Array[][] = [];
  let error: Uint8Array | undefined;
  for (let index = keysIndex; index < keysIndex + streamCount; index++) {
    const [key, id] = [args.bytesAt(index), args.bytesAt(index + streamCount)];
    const own = [...groupOptions(run, options), ...limitOptions(options), "STREAMS", key, id];
    // After the budget is spent, the remaining streams are only checked for errors.
    const reply = budget.isSpent ? run.dryRun(() => call(key, own, true)) : call(key, own);
    if (isError(reply)) error ??= reply;
    const stream = elementsOf(reply);
    if (budget.isSpent || stream.length === 0) continue;
    served.push(stream);
    if (budget.isLimited) charge(budget, (protocol === 2 ? elementsOf(stream[0]) : stream)[1]);
  }
  if (error !== undefined) return error;
  return joined(protocol, served.flat(), (reply) =>
    served.length === 0 ? reply.nilArray() : beginStreams(served.length, reply),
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
    budget.charge(isDeleted ? null : { replyBytes: ENTRY_HEAD_BYTES + id.length + fields.length });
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
  const reply = runAtSources((key, args, isDryRun = false) => {
    const head = [key, `${isDryRun ? 0 : countMax - letters.length}`, run.command.name];
    const [own, taken] = elementsOf(run.call("kvorum.take-dead-letters", [...head, ...args]));
    for (const letter of contentsOf(taken)) letters.push(letter);
    return own!;
  });
  const add = (): Uint8Array => run.tryCall("kvorum.add-dead-letters", [target, ...letters]);
  // The target is validated even if there are no dead letters.
  const added = letters.length === 0 ? run.dryRun(add) : add();
  checked(reply);
  const capacity = numberAt(checked(added));
  if (capacity === -1 || capacity >= countMax) return reply;
  // The target has run out of IDs, so the remaining entries must stay pending.
  run.rollBack();
  return withDeadLetters(run, target, runAtSources, capacity);
}
