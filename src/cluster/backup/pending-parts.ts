// Runs the parts of committed transactions that a shard had not run at a consistent cut, on a copy
// of their keys. See docs/internals/redis-replicas.md.
import { latin1 } from "../../base/bytes.ts";
import { slotOfKey } from "../../base/slot.ts";
import type { DataCommand } from "../../commands/command.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import {
  commandsIn,
  namedKeys,
  usesUndeclaredKeys,
} from "../../commands/internal/operation-keys.ts";
import { isPart, runPartCommand, runWrites } from "../../commands/internal/txn-part.ts";
import { type PendingTxn, stepOfPart } from "../../commands/internal/txn-pending.ts";
import { fenceKeyOf, systemNamesFor } from "../../commands/locks/fences.ts";
import { Applier } from "../../replica/apply/applier.ts";
import type { Args } from "../../resp/args.ts";
import { DATABASE_COUNT, type Ref } from "../../storage/keyspace.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { tryAgainError } from "./cut.ts";

export class PendingParts {
  readonly #steps: readonly Args[];
  readonly #names: ReadonlySet<string>;

  private constructor(steps: readonly Args[]) {
    this.#steps = steps;
    const named = steps.map((args) => namedKeys(runPartCommand, args));
    const keys = named.flatMap((each) => each.keys);
    // On a standby, these are the numbers by which a part skips the changes that were applied.
    const tokens = named.flatMap((each) => each.tokens).map(({ name }) => name);
    const fences = [...new Set(keys.map(slotOfKey))].map(fenceKeyOf).flatMap(systemNamesFor);
    this.#names = new Set([...keys, ...fences, ...tokens].map(latin1));
  }

  /**
   * Returns null if none of the transactions has a part.
   *
   * @throws DbError `REFUSED` if a part uses keys that it does not declare, as a flush does.
   */
  static among(pending: readonly PendingTxn[]): PendingParts | null {
    const steps = pending
      .filter(({ changes }) => isPart(changes))
      .map(({ prepared, changes }) => stepOfPart(prepared, changes));
    if (steps.some((args) => usesUndeclaredKeys(runPartCommand, args)))
      throw tryAgainError("a transaction that may use any key is in progress");
    return steps.length === 0 ? null : new PendingParts(steps);
  }

  /** Whether a part may use a key with this name, in any database. */
  uses(key: Uint8Array): boolean {
    return this.#names.has(latin1(key));
  }

  /** Which kinds of elements the parts' commands may give a TTL. */
  get expiringElements(): { hasTimedFields: boolean; hasTimedMembers: boolean } {
    const commands = this.#steps
      .flatMap((args) => commandsIn(runPartCommand, args))
      .filter(mayExpireElements);
    return {
      hasTimedFields: commands.some(({ group }) => group === "hash"),
      hasTimedMembers: commands.some(({ group }) => group !== "hash"),
    };
  }

  /**
   * Runs the parts without their keys, which shows the whole values that they store. Their replies
   * are expected to differ.
   */
  preview(empty: ShardKeyspace): ShardKeyspace {
    const { context } = new Applier(empty, appliedCommands);
    for (const args of this.#steps) runWrites(context, args);
    return empty;
  }

  /**
   * Runs the parts on a keyspace that has only their keys, and returns all of its records.
   *
   * @throws DbError `REFUSED` if a part does not have the result that it had in the shard.
   */
  run(keyspace: ShardKeyspace): [database: number, ref: Ref][] {
    const { context } = new Applier(keyspace, appliedCommands);
    if (!this.#steps.every((args) => runWrites(context, args)))
      throw tryAgainError("a cross-shard transaction was in progress");
    const records: [number, Ref][] = [];
    for (let database = 0; database < DATABASE_COUNT; database++) {
      if (keyspace.size(database) > 0)
        keyspace.walk(database, { slot: 0, hash: 0 }, (ref) => records.push([database, ref]) > 0);
    }
    return records;
  }
}

function mayExpireElements({ replay }: DataCommand): boolean {
  if (typeof replay !== "object") return false;
  return replay.kind === "expiresElements" || "elementArgs" in replay;
}
