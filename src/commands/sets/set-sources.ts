// The source sets of a multi-key set command. They are looked up and type-checked first, and then
// opened on demand.
import { RecordType, type Ref } from "../../storage/keyspace.ts";
import type { SetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, readKey, rejectWrongType } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import { openSetAt } from "./open-set.ts";

/**
 * The number of sets that stay open in addition to the one being iterated. With more sources, some
 * are reopened repeatedly, which bounds the number of open sets for any command.
 */
const OPEN_MAX = 8;
const NONE_OPEN: readonly number[] = Array.from({ length: OPEN_MAX }, () => -1);

/**
 * The sets of consecutive key arguments, indexed from 0. The keyspace must not change during use.
 */
export class SetSources {
  readonly count: number;
  readonly #context: CommandContext;
  readonly #args: Args;
  readonly #first: number;
  readonly #refs: Ref[] = [];
  /**
   * The source that is open in each of the keyspace's set cursors 1 to `OPEN_MAX`, or -1 for none.
   */
  readonly #open: number[] = NONE_OPEN.slice();
  readonly #values: SetValue[] = [];
  readonly #sizes: number[] = [];

  private constructor(context: CommandContext, args: Args, first: number, count: number) {
    this.#context = context;
    this.#args = args;
    this.#first = first;
    this.count = count;
  }

  /**
   * Looks up `count` keys, starting at argument `first`. Missing keys are empty sets.
   *
   * @param isRead Whether to count keyspace hits and misses.
   * @returns The sources. If a key has another type, replies with WRONGTYPE and returns null.
   */
  static find(
    context: CommandContext,
    args: Args,
    first: number,
    count: number,
    isRead: boolean,
    reply: ReplyWriter,
  ): SetSources | null {
    const sources = new SetSources(context, args, first, count);
    for (let sourceIndex = 0; sourceIndex < count; sourceIndex++) {
      const index = first + sourceIndex;
      const ref = isRead ? readKey(context, args, index) : findKey(context, args, index);
      if (rejectWrongType(context, ref, reply, RecordType.set)) return null;
      sources.#set(sourceIndex, ref);
    }
    return sources;
  }

  /** Returns the number of members of a source. */
  sizeOf(sourceIndex: number): number {
    return this.#sizes[sourceIndex]!;
  }

  /** The total number of members. A key that is given twice counts twice. */
  get sizeSum(): number {
    return this.#sizes.reduce((sum, size) => sum + size, 0);
  }

  /** The number of members of the smallest source. */
  get sizeMin(): number {
    return this.#sizes.reduce((least, size) => Math.min(least, size), Infinity);
  }

  /** Opens the source to iterate over. Calls to `open` do not invalidate it. */
  openBase(sourceIndex: number): SetValue {
    return openSetAt(
      this.#context,
      0,
      this.#args,
      this.#first + sourceIndex,
      this.#refs[sourceIndex]!,
    );
  }

  /** Returns a source, and opens it unless it is still open. */
  open(sourceIndex: number): SetValue {
    const slot = sourceIndex % OPEN_MAX;
    if (this.#open[slot] === sourceIndex) return this.#values[slot]!;
    this.#open[slot] = sourceIndex;
    const [index, ref] = [this.#first + sourceIndex, this.#refs[sourceIndex]!];
    return (this.#values[slot] = openSetAt(this.#context, slot + 1, this.#args, index, ref));
  }

  /** Returns the indexes of all sources, smallest source first. */
  bySize(): number[] {
    const sizes = this.#sizes;
    const order = sizes.map((_size, sourceIndex) => sourceIndex);
    return order.sort((left, right) => sizes[left]! - sizes[right]!);
  }

  #set(sourceIndex: number, ref: Ref): void {
    this.#refs[sourceIndex] = ref;
    this.#sizes[sourceIndex] = ref === 0 ? 0 : this.openBase(sourceIndex).count;
  }
}
