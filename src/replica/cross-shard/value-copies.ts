// Copies of a shard's values, on which a transaction evaluates the calls that depend on its own
// writes. Unlike a replica, copies can keep those writes while the transaction waits.
import { latin1 } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import type { PinnedValues } from "../../commands/command.ts";
import type { SeededOperation } from "../../commands/internal/txn-part.ts";
import { exportValuesCommand, storeValueCommand } from "../../commands/internal/value-transfer.ts";
import { visitKeys } from "../../commands/table.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { RequestedCall } from "./evaluation-format.ts";
import { type Evaluation, EvaluationStatus, Evaluator } from "./evaluator.ts";
import { ALL_TYPES, fetchedValuesOf, isOmitted } from "./rules/values.ts";
import { decodeCall, encodeCall } from "./sharded-data.ts";

/** Storing a record can need this many times its size. */
const STORE_FACTOR = 4;

interface Key {
  readonly database: number;
  readonly key: Uint8Array;
}

export class ValueCopies {
  /** The commands that store the copied values in an empty keyspace. */
  readonly stores: SeededOperation[] = [];
  readonly #hashSeed: readonly [number, number];
  /** The keys whose value or absence has been copied. */
  readonly #copied = new Set<string>();
  /** The keys that are still wanted. The size is known if a value was too large. */
  readonly #wanted = new Map<string, Key & { readonly bytes: number }>();
  #bytes = 0;

  constructor(hashSeed: readonly [number, number]) {
    this.#hashSeed = hashSeed;
  }

  get keyCount(): number {
    return this.#copied.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Opens an empty keyspace for {@link stores}. The evaluator need not be closed.
   *
   * @param budgetBytes The memory that the shard's own writes may need.
   */
  open(pinned: PinnedValues, budgetBytes: number): Evaluator {
    const [seed0, seed1] = this.#hashSeed;
    const storedBytesMax = STORE_FACTOR * Math.max(budgetBytes, limits.txnPrepareBytesMax);
    return new Evaluator(new ShardKeyspace({ seed0, seed1 }), pinned, budgetBytes + storedBytesMax);
  }

  /** Whether all keys of a call have been copied. */
  covers(call: SeededOperation): boolean {
    const keys = keysOf(call);
    return keys.length > 0 && keys.every((key) => this.#copied.has(nameOf(key)));
  }

  /**
   * Returns the commands that export the keys of some calls, and those that were too large before.
   *
   * @param wantedBytes The size to export now, for each database.
   * @param totalBytesMax The limit on the size of all copies.
   */
  exportsFor(
    calls: readonly SeededOperation[],
    wantedBytes: number,
    totalBytesMax: number,
  ): RequestedCall[] {
    const bytesMax = Math.floor(Math.min(wantedBytes, totalBytesMax - this.#bytes));
    for (const key of calls.flatMap(keysOf)) {
      const name = nameOf(key);
      if (!this.#copied.has(name) && !this.#wanted.has(name))
        this.#wanted.set(name, { ...key, bytes: 0 });
    }
    const byDatabase = new Map<number, Uint8Array[]>();
    for (const { database, key, bytes } of this.#wanted.values()) {
      if (bytes >= bytesMax) continue;
      if (!byDatabase.has(database)) byDatabase.set(database, []);
      byDatabase.get(database)!.push(key);
    }
    return [...byDatabase].map(([database, names]) => {
      const args = argsOf(["", `${ALL_TYPES}`, `${bytesMax}`, ...names]);
      const operation = encodeCall({ command: exportValuesCommand, args, database, protocol: 2 });
      return { operation, seed: 0, isWanted: true };
    });
  }

  /** Keeps the results of {@link exportsFor}. Returns whether it has copied any key. */
  load(exports: readonly RequestedCall[], results: readonly Evaluation[]): boolean {
    const before = this.#copied.size;
    for (const [nth, { status, reply }] of results.entries()) {
      if (status !== EvaluationStatus.done) break;
      const keys = keysOf(exports[nth]!);
      const names = keys.map(({ key }) => key);
      for (const [at, value] of fetchedValuesOf(reply, names).entries()) {
        const key = keys[at]!;
        if (isOmitted(value)) this.#wanted.set(nameOf(key), { ...key, bytes: value.bytes });
        else this.#add(key, value.record);
      }
    }
    return this.#copied.size > before;
  }

  #add({ database, key }: Key, record: Uint8Array | null): void {
    const name = nameOf({ database, key });
    this.#wanted.delete(name);
    this.#copied.add(name);
    if (record === null) return;
    this.#bytes += record.length;
    const args = argsOf(["", key, "", "", "", record]);
    const operation = encodeCall({ command: storeValueCommand, args, database, protocol: 2 });
    this.stores.push({ operation, seed: 0 });
  }
}

function keysOf({ operation }: Pick<SeededOperation, "operation">): Key[] {
  const { command, args, database } = decodeCall(operation, 2);
  const keys: Key[] = [];
  visitKeys(command.keys, args, (index) => keys.push({ database, key: args.bytesAt(index) }) > 0);
  return keys;
}

function nameOf({ database, key }: Key): string {
  return `${database} ${latin1(key)}`;
}
