// Copies of the values in a shard of which the coordinator has no current replica. Guesses come
// from them if a transaction keeps reading what it has written, and are verified afterward.
import { latin1 } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import type { PinnedValues } from "../../commands/command.ts";
import type { SeededOperation } from "../../commands/internal/txn-part.ts";
import { exportValuesCommand } from "../../commands/internal/value-transfer.ts";
import { visitKeys } from "../../commands/table.ts";
import { argsOf } from "../../resp/args-builder.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { ShardCall } from "./call-graph.ts";
import type { RequestedCall } from "./evaluation-format.ts";
import { type Evaluation, EvaluationStatus } from "./evaluator.ts";
import { Scratch } from "./rules/scratch.ts";
import { ALL_TYPES, fetchedValuesOf, isOmitted } from "./rules/values.ts";
import { decodeCall, encodeCall } from "./sharded-data.ts";

interface Key {
  readonly database: number;
  readonly key: Uint8Array;
}

export class ValueCopies {
  readonly #scratch: Scratch;
  /** The keys whose value or absence has been copied. */
  readonly #copied = new Set<string>();
  /** The sizes of the values that were too large. */
  readonly #omitted = new Map<string, number>();
  #bytes = 0;

  constructor(hashSeed: readonly [number, number]) {
    this.#scratch = new Scratch(hashSeed);
  }

  get keyspace(): ShardKeyspace {
    return this.#scratch.context.keyspace;
  }

  get isEmpty(): boolean {
    return this.#copied.size === 0;
  }

  /** Whether all keys of a call have been copied. */
  covers(call: SeededOperation): boolean {
    const keys = keysOf(call);
    return keys.length > 0 && keys.every((key) => this.#copied.has(nameOf(key)));
  }

  /** Returns the commands that export the keys of some calls, up to a size for each database. */
  exportsFor(calls: readonly ShardCall[], wantedBytes: number): RequestedCall[] {
    const bytesMax = Math.min(wantedBytes, limits.txnPrepareBytesMax - this.#bytes);
    const keys = new Map(calls.flatMap(keysOf).map((key) => [nameOf(key), key]));
    const byDatabase = new Map<number, Uint8Array[]>();
    for (const [name, { database, key }] of keys) {
      if (this.#copied.has(name) || (this.#omitted.get(name) ?? 0) >= bytesMax) continue;
      if (!byDatabase.has(database)) byDatabase.set(database, []);
      byDatabase.get(database)!.push(key);
    }
    return [...byDatabase].map(([database, names]) => {
      const args = argsOf(["", `${ALL_TYPES}`, `${bytesMax}`, ...names]);
      const operation = encodeCall({ command: exportValuesCommand, args, database, protocol: 2 });
      return { operation, seed: 0, isWanted: true };
    });
  }

  /** Stores the results of {@link exportsFor}. Returns whether it has copied any key. */
  load(
    exports: readonly RequestedCall[],
    results: readonly Evaluation[],
    pinned: PinnedValues,
  ): boolean {
    const before = this.#copied.size;
    for (const [nth, { status, reply }] of results.entries()) {
      if (status !== EvaluationStatus.done) break;
      const keys = keysOf(exports[nth]!);
      const names = keys.map(({ key }) => key);
      for (const [at, value] of fetchedValuesOf(reply, names).entries()) {
        const [name, { record }] = [nameOf(keys[at]!), value];
        if (isOmitted(value)) this.#omitted.set(name, value.bytes);
        else this.#copied.add(name);
        if (record === null) continue;
        this.#bytes += record.length;
        this.#scratch.context.runPinned(pinned, () => this.#scratch.load(record));
      }
    }
    return this.#copied.size > before;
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
