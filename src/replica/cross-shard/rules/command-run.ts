// One run of a command with keys in several shards, with the helpers through which its rule calls
// the shards.
import { slotOfKey } from "../../../base/slot.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { appliedCommands } from "../../../commands/internal/applied-commands.ts";
import { visitKeys } from "../../../commands/table.ts";
import type { Args } from "../../../resp/args.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import { numberAt } from "../../../resp/reply-parts.ts";
import type { ClientCall, ShardedData } from "../sharded-data.ts";
import { errorReply, isError } from "./replies.ts";
import { type Argument, withScratch } from "./scratch.ts";

/** The calls that read keys on behalf of `XREADGROUP` or `SORT`. */
const READS_FOR_CLIENT: ReadonlySet<string> = new Set(["kvorum.take-dead-letters", "sort_ro"]);

/** Ends a rule with an error reply. The command's writes are rolled back. */
export class CommandFailure extends Error {
  readonly reply: Uint8Array;

  constructor(reply: Uint8Array) {
    super("a cross-shard command failed");
    this.reply = reply;
  }
}

/** Returns a reply, or fails the command if it is an error. */
export function checked(reply: Uint8Array): Uint8Array {
  if (isError(reply)) throw new CommandFailure(reply);
  return reply;
}

export class CommandRun implements ClientCall {
  readonly data: ShardedData;
  readonly command: DataCommand;
  readonly args: Args;
  readonly database: number;
  readonly protocol: number;
  /** Receives the missing keys that the command would read on one shard. Null if not wanted. */
  missed: Uint8Array[] | null;
  readonly #start: number;
  #nextRanks: readonly number[] | undefined;

  constructor(
    data: ShardedData,
    { command, args, database, protocol }: ClientCall,
    missed: Uint8Array[] | null = null,
  ) {
    this.missed = missed;
    this.data = data;
    this.command = command;
    this.args = args;
    this.database = database;
    this.protocol = protocol;
    this.#start = data.savepoint();
  }

  get isWrite(): boolean {
    return this.command.flags.includes("write");
  }

  /** Returns the argument indexes of the keys. */
  keyIndexes(): number[] {
    const indexes: number[] = [];
    visitKeys(this.command.keys, this.args, (index) => indexes.push(index) > 0);
    return indexes;
  }

  /** Groups items by the shards of their keys, and keeps their order. */
  byShard<Item>(items: readonly Item[], keyOf: (item: Item) => Uint8Array): Item[][] {
    const groups = new Map<number, Item[]>();
    for (const item of items) {
      const shard = this.data.shardOf(slotOfKey(keyOf(item)));
      const group = groups.get(shard);
      if (group === undefined) groups.set(shard, [item]);
      else group.push(item);
    }
    return [...groups.values()];
  }

  /** Gives the next call these ranks for its events. */
  ranked(ranks: readonly number[] | undefined): this {
    this.#nextRanks = ranks;
    return this;
  }

  /** Builds a call with the client's protocol. */
  callOf(name: string, args: readonly Argument[], database: number = this.database): ClientCall {
    const command = appliedCommands.byName(name)!;
    const ranks = this.#nextRanks;
    this.#nextRanks = undefined;
    return { command, args: argsOf(["", ...args]), database, protocol: this.protocol, ranks };
  }

  /** Runs a command in the shard of its keys. The reply may be an error. */
  tryCall(name: string, args: readonly Argument[], database?: number): Uint8Array {
    const reply = this.data.call(this.callOf(name, args, database));
    if (name === this.command.name || READS_FOR_CLIENT.has(name)) this.keepLastMisses();
    return reply;
  }

  /** Counts the misses of the last call as those of the client's command. */
  keepLastMisses(): void {
    for (const key of this.data.lastMissed ?? []) this.missed?.push(key);
  }

  /** Like {@link tryCall}, but an error fails the client's command. */
  call(name: string, args: readonly Argument[], database?: number): Uint8Array {
    return checked(this.tryCall(name, args, database));
  }

  exists(key: Uint8Array, database?: number): boolean {
    return numberAt(this.call("exists", [key], database)) > 0;
  }

  /** Fails if the arguments are invalid. Otherwise returns the command's reply on no data. */
  validate(): Uint8Array {
    const { command, args } = this;
    return checked(withScratch(this.data, this, (scratch) => scratch.apply({ command, args })));
  }

  /** Drops all writes of this command. */
  rollBack(): void {
    this.data.rollBackTo(this.#start);
  }

  /** Calls `run`, and drops the writes that it makes. */
  dryRun<Result>(run: () => Result): Result {
    const savepoint = this.data.savepoint();
    const result = run();
    this.data.rollBackTo(savepoint);
    return result;
  }

  fail(message: string): never {
    throw new CommandFailure(errorReply(message));
  }

  /** Aborts the whole operation, whose reply replaces this command's. */
  abortAsTooLarge(): never {
    this.data.abortAsTooLarge();
    return this.fail("ERR the values are too large to be copied between shards");
  }
}
