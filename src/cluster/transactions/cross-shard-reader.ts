// Runs multi-key reads across shards with optimistic validation, without writing to any Raft log.
// The client's node fetches the records, has every shard confirm that they are unchanged, and runs
// the command on them in a scratch keyspace.
import { viewOf } from "../../base/bytes.ts";
import { missObserver } from "../../replica/cross-shard/evaluator.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import { CommandId } from "../../commands/ids.ts";
import { TxnStatus, NameRanges } from "../../commands/internal/txn-format.ts";
import {
  readArguments,
  type KeysReadResult,
  readKeysCommand,
  readKeysReply,
  ReadPurpose,
  type ReadPurposeCode,
  validatedAtMs,
} from "../../commands/internal/read-keys.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { ScratchKeyspace } from "../../storage/slots/scratch-keyspace.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Random } from "../../platform/random.ts";
import { ApplyContext } from "../../replica/apply/apply-context.ts";
import type { DoneOutcome, Outcome } from "../../replica/outcome.ts";
import { RespWriter } from "../../resp/writer.ts";
import type { EmptyShard } from "../../replica/cross-shard/empty-shard.ts";
import type { CommandReads } from "./command-reads.ts";
import type { CrossShardOperation, SlotOwners } from "./cross-shard-operation.ts";
import { confirmLeaders } from "./confirm-leaders.ts";
import { bytesOf, type LogPort, SHARD_REMOVED } from "./log-port.ts";
import { limits } from "../../base/limits/limits.ts";

/** After this many failed validations, the read runs as a transaction. */
const ATTEMPTS_MAX = 2;

/** What cross-shard reads need from the node. */
export interface CrossShardReaderHost {
  readonly empty: EmptyShard;
  readonly random: Random;
  readonly clock: Clock;
  /** The maximum number of elements that a command may visit. */
  readonly workMax: number;
  readonly semantics: number;
  /** This node's counters of keyspace hits and misses, and its observer of commands. */
  readonly reading: Pick<ApplyContext, "hits" | "misses" | "observer">;
}

/** A multi-key read as its client sent it. */
export interface CrossShardRead extends CrossShardOperation {
  readonly purpose: ReadPurposeCode;
}

/** The keys of a read that belong to one shard. */
export interface ShardKeys {
  readonly shard: number;
  readonly keys: readonly Uint8Array[];
}

export class CrossShardReader {
  readonly #port: LogPort;
  readonly #host: CrossShardReaderHost;
  readonly #commandReads: CommandReads;
  #scratch: ScratchKeyspace | null = null;
  readonly #writer = new RespWriter(4096, limits.defaultReplyBytesMax);

  constructor(port: LogPort, host: CrossShardReaderHost, commandReads: CommandReads) {
    this.#commandReads = commandReads;
    this.#port = port;
    this.#host = host;
  }

  /**
   * Returns the outcome, or null if the read must run as a transaction: its keys kept changing, a
   * shard could not send them, or it uses undeclared keys.
   *
   * @param map If it is given, the commands are first sent to the shards instead.
   */
  async read(
    read: CrossShardRead,
    groups: readonly ShardKeys[],
    map: SlotOwners | null,
  ): Promise<Outcome | null> {
    if (read.needsQuorum === true) {
      const shards = groups.map(({ shard }) => shard);
      // A transaction may contain reads that report elapsed time, such as XPENDING.
      const failure = await confirmLeaders(this.#port, shards, read.command.id === CommandId.exec);
      if (failure !== null) return failure === SHARD_REMOVED ? null : failure;
    }
    const divided = map && this.#commandReads.divide(read, map);
    const reply = divided ? (await this.#commandReads.run([[divided]], true))?.[0]![0] : undefined;
    if (reply !== undefined) return { outcome: "done", reply, usec: divided!.usec };
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const fetches = groups.map(({ shard, keys }) => this.#fetch(shard, keys, read));
      const found = (await Promise.all(fetches)).filter((keys) => keys !== null);
      if (found.length < groups.length) return null;
      const nowMs = Math.max(...found.map(({ timeMs }) => timeMs));
      const validations = groups.map(({ shard, keys }, at) =>
        this.#validate(shard, keys, found[at]!, nowMs),
      );
      const areValid = await Promise.all(validations);
      if (areValid.every(Boolean)) return this.#run(read, groups, found, nowMs);
    }
    return null;
  }

  async #fetch(
    shard: number,
    keys: readonly Uint8Array[],
    { purpose, budgetCode }: CrossShardRead,
  ): Promise<KeysReadResult | null> {
    const outcome = await this.#port.run(
      shard,
      readKeysCommand,
      readArguments(keys, purpose, null, budgetCode),
    );
    const bytes = bytesOf(outcome);
    const found = bytes === null ? TxnStatus.finished : readKeysReply(bytes);
    return typeof found === "number" ? null : found;
  }

  /**
   * Returns whether a shard's keys are unchanged and also valid at `nowMs`, the latest clock among
   * the shards. They are if none expires by then, or if this shard's clock has reached that time.
   */
  async #validate(
    shard: number,
    keys: readonly Uint8Array[],
    { readPoint, dueMs }: KeysReadResult,
    nowMs: number,
  ): Promise<boolean> {
    const outcome = await this.#port.run(
      shard,
      readKeysCommand,
      readArguments(keys, ReadPurpose.values, readPoint),
    );
    const bytes = bytesOf(outcome);
    const atMs = bytes === null ? null : validatedAtMs(bytes);
    return atMs !== null && (dueMs > nowMs || atMs >= nowMs);
  }

  #run(
    { command, args, database, protocol }: CrossShardRead,
    groups: readonly ShardKeys[],
    found: readonly KeysReadResult[],
    nowMs: number,
  ): DoneOutcome | null {
    const { empty, random, workMax, reading } = this.#host;
    const [seed0, seed1] = empty.hashSeed;
    const startMs = this.#host.clock.monotonicMs();
    this.#scratch ??= new ScratchKeyspace(new ShardKeyspace({ seed0, seed1 }));
    const scratch = this.#scratch;
    let reply: Uint8Array;
    try {
      for (const [index, { keys }] of groups.entries()) {
        scratch.add(namesOf(keys), found[index]!.content);
      }
      scratch.keyspace.nowMs = nowMs;
      const context = new ApplyContext(scratch.keyspace);
      context.seed(random.uint32(), random.uint32());
      context.beginRead(database, nowMs, workMax);
      const missed: [key: Uint8Array, database: number][] = [];
      context.observer =
        reading.observer && missObserver((key) => missed.push([key, context.database]));
      this.#writer.reset(protocol);
      command.apply(context, args, this.#writer);
      const { overflowed } = this.#writer;
      reply = this.#writer.take();
      if (scratch.usesUndeclared || overflowed) return null;
      reading.hits += context.hits;
      reading.misses += context.misses;
      for (const [key, ownDatabase] of missed) {
        context.database = ownDatabase;
        reading.observer!.onMiss(context, viewOf(key), 0, key.length);
      }
    } finally {
      scratch.clear();
    }
    return { outcome: "done", reply, usec: (this.#host.clock.monotonicMs() - startMs) * 1000 };
  }
}

function namesOf(keys: readonly Uint8Array[]): NameRanges {
  const args = argsOfParts(keys);
  const names = new NameRanges(args);
  for (let index = 1; index < args.count; index++)
    names.addKey(args.offset(index), args.length(index));
  return names;
}
