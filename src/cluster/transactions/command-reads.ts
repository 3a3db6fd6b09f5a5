// Runs a read with keys in several shards by sending its commands to the shards, without locks and
// without fetching values. The results count only if all shards confirm that the keys are
// unchanged.
import { invariant } from "../../base/invariant.ts";
import { NO_SLOT } from "../../base/slot.ts";
import type { PinnedValues } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { firstSlotOf } from "../../commands/internal/operation-keys.ts";
import {
  readStepsArguments,
  readStepsCommand,
  StepReplies,
} from "../../commands/internal/read-steps.ts";
import { FIRST_STEP } from "../../commands/internal/steps.ts";
import type { EmptyShard } from "../../replica/cross-shard/empty-shard.ts";
import { runCommand } from "../../replica/cross-shard/rules/run-command.ts";
import {
  type ClientCall,
  decodeCall,
  encodeCall,
  type ShardedData,
} from "../../replica/cross-shard/sharded-data.ts";
import { RUN_STOPPED } from "../../replica/cross-shard/txn-run.ts";
import type { SlotOwners } from "./cross-shard-operation.ts";
import { bytesOf, type LogPort } from "./log-port.ts";

/** The reads for one shard in one RESP version, and the number of replies that were used. */
interface ShardReads {
  readonly shard: number;
  readonly protocol: number;
  readonly steps: Uint8Array[];
  replies: StepReplies | null;
  used: number;
}

/** The read runs twice: first on no data, to find its calls, and then with their replies. */
export class CommandRead implements ShardedData {
  readonly pinned: PinnedValues;
  readonly hashSeed: readonly [number, number];
  work = 0;
  readonly #empty: EmptyShard;
  readonly #map: SlotOwners;
  readonly #reads = new Map<string, ShardReads>();
  #hasReplies = false;
  #isPossible = true;

  constructor(empty: EmptyShard, map: SlotOwners, pinned: PinnedValues) {
    this.#empty = empty;
    this.#map = map;
    this.hashSeed = empty.hashSeed;
    this.pinned = pinned;
  }

  /** Returns the reply, or null if the read needs another method. */
  async run(port: LogPort, read: ClientCall): Promise<Uint8Array | null> {
    if (this.#replyOf(read) === null) return null;
    const all = [...this.#reads.values()];
    await Promise.all(
      all.map(async (reads) => {
        const args = readStepsArguments(reads.steps, reads.protocol, all.length);
        const bytes = bytesOf(await port.run(reads.shard, readStepsCommand, args));
        reads.replies = bytes && new StepReplies(bytes, reads.steps.length);
      }),
    );
    this.#hasReplies = true;
    const reply = all.every(({ replies }) => replies !== null) ? this.#replyOf(read) : null;
    if (reply === null) return null;
    const checks = all.map(({ shard, steps, replies }) =>
      port.run(shard, readStepsCommand, replies!.checkArguments(steps)),
    );
    const isValid = (await Promise.all(checks)).every(
      (check) => bytesOf(check)?.includes(0) === false,
    );
    return isValid ? reply : null;
  }

  #replyOf(read: ClientCall): Uint8Array | null {
    const { command, args, protocol } = read;
    const replies: Uint8Array[] = [];
    if (command.id !== CommandId.exec) replies.push(runCommand(this, read));
    else if (args.length(1) > 0) return null;
    else {
      replies.push(Buffer.from(`*${args.count - FIRST_STEP}\r\n`));
      for (let index = FIRST_STEP; index < args.count; index++)
        replies.push(runCommand(this, decodeCall(args.bytesAt(index), protocol)));
    }
    return this.#isPossible ? Buffer.concat(replies) : null;
  }

  shardOf(slot: number): number {
    return this.#map.shardOf(slot);
  }

  call(call: ClientCall): Uint8Array {
    const [operation, slot] = [encodeCall(call), firstSlotOf(call.command, call.args)];
    const known = slot === NO_SLOT ? null : this.#fetched(this.shardOf(slot), call, operation);
    if (!this.#isPossible) return RUN_STOPPED;
    return known ?? this.#empty.evaluate({ operation, seed: 0 }, this.pinned).reply;
  }

  #fetched(
    shard: number,
    { command, protocol }: ClientCall,
    operation: Uint8Array,
  ): Uint8Array | null {
    const name = `${shard} ${protocol}`;
    const reads = this.#reads.get(name) ?? { shard, protocol, steps: [], replies: null, used: 0 };
    this.#reads.set(name, reads);
    if (!this.#hasReplies) {
      this.#isPossible &&= !command.name.startsWith("kvorum.");
      reads.steps.push(operation);
      return null;
    }
    const step = reads.steps[reads.used];
    const isSame = step !== undefined && Buffer.compare(step, operation) === 0;
    const reply = isSame ? reads.replies!.at(reads.used++) : null;
    this.#isPossible &&= reply !== null;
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
    this.#isPossible = false;
  }
}
