// The rules that run the client's own command on subsets of its keys.
import { latin1 } from "../../../base/bytes.ts";
import { slotOf } from "../../../base/slot.ts";
import { argsAt, argsOf, argumentsOf } from "../../../resp/args-builder.ts";
import { type ClientCall, takeRanks } from "../sharded-data.ts";
import { checked, type CommandRun } from "./command-run.ts";
import { firstJsonError } from "./json-errors.ts";
import { elementsOf, integerReply, isError, joined, sumOf } from "./replies.ts";

const NOT_SET = integerReply(0);
const NIL = Buffer.from("$-1\r\n");

/** The keys of a command, each of which may be followed by its own arguments. */
export class KeyList {
  readonly indexes: readonly number[];
  /** The index of the first argument after the list. */
  readonly end: number;
  readonly #run: CommandRun;
  readonly #step: number;
  readonly #ranks: readonly number[] | undefined;

  constructor(run: CommandRun) {
    const { countAt, countStep = 1, step } = run.command.keys;
    this.#run = run;
    this.#step = countAt === undefined ? step : countStep;
    this.indexes = run.keyIndexes();
    this.end = this.indexes.at(-1)! + this.#step;
    this.#ranks = run.isWrite ? takeRanks(run.data, this.indexes.length) : undefined;
  }

  byShard(): number[][] {
    const { args, data } = this.#run;
    const groups = new Map<number, number[]>();
    for (const index of this.indexes) {
      const shard = data.shardOf(slotOf(args.view, args.offset(index), args.length(index)));
      groups.getOrInsertComputed(shard, () => []).push(index);
    }
    return [...groups.values()];
  }

  /** Puts the missed keys, which the calls have found by shard, in the order of the arguments. */
  sortMisses(): void {
    const { args, missed } = this.#run;
    if (missed === null || missed.length === 0) return;
    const names = new Set(missed.splice(0).map(latin1));
    for (const index of this.indexes)
      if (names.has(latin1(args.bytesAt(index)))) missed.push(args.bytesAt(index));
  }

  /** Returns the command with only the keys at these indexes. */
  callOf(indexes: readonly number[]): ClientCall {
    const { args, command, database, protocol } = this.#run;
    const all = this.#ranks;
    const ranks = all && indexes.map((index) => all[(index - this.indexes[0]!) / this.#step]!);
    const kept: number[] = [];
    for (let index = 0; index < this.indexes[0]!; index++) kept.push(index);
    for (const index of indexes)
      for (let at = 0; at < this.#step && index + at < args.count; at++) kept.push(index + at);
    for (let index = this.end; index < args.count; index++) kept.push(index);
    const [own, { countAt }] = [argsAt(args, kept), command.keys];
    if (countAt === undefined) return { command, args: own, database, protocol, ranks };
    const words = [...argumentsOf(own, 0, countAt), `${indexes.length}`];
    const counted = argsOf([...words, ...argumentsOf(own, countAt + 1)]);
    return { command, args: counted, database, protocol, ranks };
  }

  /** Runs {@link callOf}. */
  callWith(indexes: readonly number[]): Uint8Array {
    const reply = this.#run.data.call(this.callOf(indexes));
    this.#run.keepLastMisses();
    return reply;
  }

  /** Merges the arrays that have one element for each key of a group. */
  merge(groups: readonly number[][], replies: readonly Uint8Array[]): Uint8Array {
    const values: Uint8Array[] = this.indexes.map(() => NIL);
    for (const [nth, group] of groups.entries()) {
      const found = elementsOf(replies[nth]);
      for (let at = 0; at < group.length; at++)
        values[group[at]! - this.indexes[0]!] = found[at] ?? NIL;
    }
    return joined(this.#run.protocol, values, (reply) => reply.array(values.length));
  }
}

/** The rule for a command that returns one element for each key. */
export function listsValues(run: CommandRun): Uint8Array {
  const keys = new KeyList(run);
  const groups = keys.byShard();
  const replies = groups.map((group) => checked(keys.callWith(group)));
  keys.sortMisses();
  return keys.merge(groups, replies);
}

/** The rule for a command that returns a number of keys. */
export function sumsCounts(run: CommandRun): Uint8Array {
  const keys = new KeyList(run);
  const counts = keys.byShard().map((group) => checked(keys.callWith(group)));
  keys.sortMisses();
  return integerReply(sumOf(counts));
}

/** The rule for a command that sets all of its keys, or none if it fails or returns 0. */
export function setsAll(run: CommandRun): Uint8Array {
  const keys = new KeyList(run);
  if (keys.end > run.args.count) return run.validate();
  const groups = keys.byShard();
  const replies = groups.map((group) => keys.callWith(group));
  const errors = replies.filter(isError);
  const refusal = errors[0] ?? replies.find((reply) => Buffer.compare(reply, NOT_SET) === 0);
  if (refusal === undefined) return replies[0]!;
  run.rollBack();
  // JSON.MSET is the only such command whose shards can fail differently.
  if (errors.length < 2 || run.command.group !== "json") return refusal;
  const results = groups.map((indexes, at) => ({ indexes, reply: replies[at]! }));
  const failures = results.filter(({ reply }) => isError(reply));
  return firstJsonError(run, failures);
}

/** The rule for a command that pops from the first of its keys that exists. */
export function popsFirst(run: CommandRun): Uint8Array {
  const empty = run.validate();
  const keys = new KeyList(run);
  // Checking all keys takes one round trip. Stopping at the first could take one for each key.
  const exists = keys.indexes.map((index) => run.exists(run.args.bytesAt(index)));
  const first = keys.indexes[exists.indexOf(true)];
  return first === undefined ? empty : checked(keys.callWith([first]));
}
