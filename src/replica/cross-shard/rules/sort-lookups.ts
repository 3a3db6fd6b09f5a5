// Looks up the keys of a `SORT` pattern in batches. There can be millions, so nothing is allocated
// for a single key.
import { copyBytes, viewOf } from "../../../base/bytes.ts";
import { limits } from "../../../base/limits/limits.ts";
import { slotOf } from "../../../base/slot.ts";
import type { CommandContext } from "../../../commands/command.ts";
import { lookUpCommand } from "../../../commands/internal/value-transfer.ts";
import { RangeList } from "../../../commands/sorting/range-list.ts";
import { SortPattern } from "../../../commands/sorting/sort-pattern.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import type { Args } from "../../../resp/args.ts";
import { checked, type CommandRun } from "./command-run.ts";
import { addRanges } from "./replies.ts";

/** A batch is sent when its keys have this size. Each also counts as one byte. */
const BATCH_BYTES: number = 32 * 1024;

/** The lookups of one pattern in one shard. */
class ShardLookups {
  readonly values: RangeList = new RangeList(false);
  /** The index of the next value to use. */
  next = 0;
  /** The missing keys if they are wanted, and how many of them have been reported. */
  readonly #missed: Uint8Array[] = [];
  #reported = 0;
  readonly #run: CommandRun;
  readonly #args: Args;
  #end: number;

  constructor(run: CommandRun, field: Uint8Array) {
    this.#run = run;
    this.#args = argsOf(["", field]);
    this.#end = field.length;
  }

  get isFull(): boolean {
    return this.#end + this.#args.count >= BATCH_BYTES + this.#args.length(1);
  }

  add(name: Uint8Array, view: DataView, length: number): void {
    const args = this.#args;
    const at = this.#end;
    this.#end += length;
    if (this.#end > args.bytes.length) {
      const larger = Buffer.concat([args.bytes], 2 * this.#end);
      args.setMemory(larger, viewOf(larger));
    }
    copyBytes(name, view, 0, args.bytes, args.view, at, length);
    args.reserve(args.count + 1);
    args.offsets[args.count] = at;
    args.lengths[args.count++] = length;
  }

  /** Reports the next key without a value as missed, unless it exists. */
  reportMiss(name: Uint8Array): void {
    const key = this.#missed[this.#reported];
    if (key === undefined || Buffer.compare(key, name) !== 0) return;
    this.#run.missed!.push(key);
    this.#reported++;
  }

  get hasKeys(): boolean {
    return this.#args.count > 2;
  }

  /** Fetches the values of the first keys, usually all of them. Returns the size of the reply. */
  fetch(): number {
    const [{ data, database }, args, before] = [this.#run, this.#args, this.values.count];
    const reply = checked(data.call({ command: lookUpCommand, args, database, protocol: 2 }));
    if (this.#run.missed !== null) for (const key of data.lastMissed ?? []) this.#missed.push(key);
    addRanges(this.values, reply);
    // Only a guessed reply can have no values, or too many.
    const count = Math.min(this.values.count - before || Infinity, args.count - 2);
    args.offsets.copyWithin(2, 2 + count, args.count);
    args.lengths.copyWithin(2, 2 + count, args.count);
    args.count -= count;
    if (!this.hasKeys) this.#end = args.length(1);
    return reply.length;
  }
}

/** A pattern with keys in any shards. It finds only the elements that were prefetched. */
export class CrossShardPattern extends SortPattern {
  readonly #run: CommandRun;
  readonly #fetched: { bytes: number };
  readonly #byShard = new Map<number, ShardLookups>();
  /** The shard of each lookup, in order. */
  readonly #order: ShardLookups[] = [];
  #next = 0;
  #isPrefetching = false;

  /** @param fetched The size of the replies for all patterns of the command. */
  constructor(context: CommandContext, run: CommandRun, index: number, fetched: { bytes: number }) {
    super(context, run.args, index, null);
    this.#run = run;
    this.#fetched = fetched;
  }

  override prefetch(elements: RangeList, indexes?: Uint32Array): void {
    if (!this.hasStar) return;
    const count = indexes?.length ?? elements.count;
    this.#isPrefetching = true;
    for (let at = 0; at < count; at++) super.findFor(elements, indexes?.[at] ?? at);
    this.#isPrefetching = false;
    for (const lookups of this.#byShard.values()) this.#flush(lookups);
  }

  override findFor(elements: RangeList, index: number): boolean {
    if (!this.hasStar) return super.findFor(elements, index);
    const lookups = this.#order[this.#next++]!;
    const { values } = lookups;
    const at = lookups.next++;
    if (at >= values.count || values.isMissing(at))
      return this.#run.missed !== null && super.findFor(elements, index);
    this.set(values.bytesAt(at), values.viewAt(at), values.offsetAt(at), values.lengthAt(at));
    return true;
  }

  /** Adds the key to the batch of its shard. After the prefetch, it reports misses in order. */
  protected override lookUp(name: Uint8Array, view: DataView, length: number): boolean {
    if (!this.#isPrefetching) {
      this.#order[this.#next - 1]!.reportMiss(name.subarray(0, length));
      return false;
    }
    const shard = this.#run.data.shardOf(slotOf(view, 0, length));
    let lookups = this.#byShard.get(shard);
    if (lookups === undefined) {
      lookups = new ShardLookups(this.#run, this.field);
      this.#byShard.set(shard, lookups);
    }
    lookups.add(name, view, length);
    this.#order.push(lookups);
    if (lookups.isFull) this.#flush(lookups);
    return false;
  }

  #flush(lookups: ShardLookups): void {
    while (lookups.hasKeys) {
      this.#fetched.bytes += lookups.fetch();
      if (this.#fetched.bytes > limits.txnRememberedBytesMax) this.#run.abortAsTooLarge();
    }
  }
}
