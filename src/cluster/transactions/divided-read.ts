// Divides a read with keys in several shards into reads of single shards, and combines the replies.
import { invariant } from "../../base/invariant.ts";
import { NO_SLOT } from "../../base/slot.ts";
import type { PinnedValues } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { firstSlotOf } from "../../commands/internal/operation-keys.ts";
import { FIRST_STEP } from "../../commands/internal/steps.ts";
import type { EmptyShard } from "../../replica/cross-shard/empty-shard.ts";
import { CommandRun } from "../../replica/cross-shard/rules/command-run.ts";
import { KeyList } from "../../replica/cross-shard/rules/per-key.ts";
import { isError } from "../../replica/cross-shard/rules/replies.ts";
import { runCommand } from "../../replica/cross-shard/rules/run-command.ts";
import {
  type ClientCall,
  decodeCall,
  encodeCall,
  type ShardedData,
} from "../../replica/cross-shard/sharded-data.ts";
import { RUN_STOPPED } from "../../replica/cross-shard/txn-run.ts";
import type { SlotOwners } from "./cross-shard-operation.ts";

/** An encoded read of one shard. */
export interface ReadStep {
  readonly shard: number;
  readonly protocol: number;
  readonly bytes: Uint8Array;
  /** Null until the shard has run it. */
  reply: Uint8Array | null;
  /** Whether its keys were unchanged during the interval that was last checked. */
  isValid: boolean;
}

/** A read as the steps that it needs. */
export interface PlannedRead {
  readonly steps: readonly ReadStep[];
  /** For a divided read, the client's command. No shard sees it, so none can time it. */
  readonly divided?: ClientCall;
  /** The time that it took to combine the replies. */
  usec?: number;
  /** Returns the reply once the steps have theirs, or null if the read needs another method. */
  reply(): Uint8Array | null;
}

/** The read runs twice: first on no data, to find its steps, and then with their replies. */
export class DividedRead implements ShardedData, PlannedRead {
  readonly pinned: PinnedValues;
  readonly hashSeed: readonly [number, number];
  readonly steps: ReadStep[] = [];
  readonly divided: ClientCall;
  usec = 0;
  work = 0;
  /** False if the read needs another method. */
  isPossible = true;
  readonly #empty: EmptyShard;
  readonly #map: SlotOwners;
  /** The number of replies that the second run has used, or null during the first. */
  #used: number | null = null;
  /** Replaces the second run of a command such as `MGET`. */
  #merge: ((replies: Uint8Array[]) => Uint8Array) | null = null;

  constructor(empty: EmptyShard, map: SlotOwners, pinned: PinnedValues, read: ClientCall) {
    this.#empty = empty;
    this.#map = map;
    this.divided = read;
    this.hashSeed = empty.hashSeed;
    this.pinned = pinned;
    if (read.command.crossShard === "listsValues") this.#divideByKey();
    else this.#run();
  }

  #divideByKey(): void {
    const keys = new KeyList(new CommandRun(this, this.divided));
    const groups = keys.byShard();
    for (const group of groups) {
      const call = keys.callOf(group);
      this.#replyOf(this.shardOf(firstSlotOf(call.command, call.args)), call, encodeCall(call));
    }
    this.#merge = (replies) => replies.find(isError) ?? keys.merge(groups, replies);
  }

  reply(): Uint8Array | null {
    if (this.#merge !== null) {
      const replies = this.steps.map(({ reply }) => reply);
      return replies.every((reply) => reply !== null) ? this.#merge(replies) : null;
    }
    this.#used = 0;
    const reply = this.#run();
    return this.isPossible ? reply : null;
  }

  #run(): Uint8Array {
    const { command, args, protocol } = this.divided;
    if (command.id !== CommandId.exec) return runCommand(this, this.divided);
    this.isPossible &&= args.length(1) === 0;
    const replies: Uint8Array[] = [Buffer.from(`*${args.count - FIRST_STEP}\r\n`)];
    for (let index = FIRST_STEP; index < args.count && this.isPossible; index++)
      replies.push(runCommand(this, decodeCall(args.bytesAt(index), protocol)));
    return Buffer.concat(replies);
  }

  shardOf(slot: number): number {
    return this.#map.shardOf(slot);
  }

  call(call: ClientCall): Uint8Array {
    const [bytes, slot] = [encodeCall(call), firstSlotOf(call.command, call.args)];
    const known = slot === NO_SLOT ? null : this.#replyOf(this.shardOf(slot), call, bytes);
    if (!this.isPossible) return RUN_STOPPED;
    return known ?? this.#empty.evaluate({ operation: bytes, seed: 0 }, this.pinned).reply;
  }

  #replyOf(shard: number, { command, protocol }: ClientCall, bytes: Uint8Array): Uint8Array | null {
    if (this.#used === null) {
      this.isPossible &&= !command.name.startsWith("kvorum.");
      this.steps.push({ shard, protocol, bytes, reply: null, isValid: false });
      return null;
    }
    const step = this.steps[this.#used++];
    const isSame = step?.protocol === protocol && Buffer.compare(step.bytes, bytes) === 0;
    const reply = isSame ? step.reply : null;
    this.isPossible &&= reply !== null;
    return reply;
  }

  allShards(): never {
    invariant(false, "a read of all keys has its own method");
  }

  callShard(): never {
    this.allShards();
  }

  random32(): never {
    this.allShards();
  }

  savepoint(): number {
    return 0;
  }

  rollBackTo(): void {}

  /** No values are gathered here, and the shards announce their own work. */
  announceLongWork(): void {}

  abortAsTooLarge(): void {
    this.isPossible = false;
  }
}
