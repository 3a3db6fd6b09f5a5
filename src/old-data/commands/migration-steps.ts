// The last steps of a slot migration that release 0.2.0 has started. See
// docs/internals/slot-migration.md.
import { pack } from "../../base/byte-cursor.ts";
import { invariant } from "../../base/invariant.ts";
import type { DataCommand } from "../../commands/command.ts";
import { internalCommand } from "../../commands/define.ts";
import {
  applying,
  arrivalBytes,
  fieldsOf,
  isAborted,
  readArrivals,
  stepRow,
} from "../../commands/internal/migration-steps.ts";
import { TxnStatus } from "../../commands/internal/txn-format.ts";
import { slotStatusOf } from "../../commands/internal/txn-steps.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { SlotArrival } from "../../storage/ownership.ts";

/**
 * The source's last step, after the target has the slots. It is rejected if
 * the migration is not in progress.
 */
export const releaseSlotsCommand: DataCommand = internalCommand("server", {
  ...stepRow,
  name: "kvorum.release-slots",
  since: "0.2.0",
  arity: 2,
  summary: "Internal: removes migrated slots from the source shard.",
  apply: applying(({ keyspace: { ownership, slotMigrator } }, args) => {
    const move = fieldsOf(args, 1, 8).f64();
    const lock = ownership.lockOf(move);
    if (lock === undefined) return false;
    slotMigrator.dropSlots(lock);
    invariant(
      !lock.slots.some((slot) => ownership.has(slot)),
      "the source no longer owns slots that have migrated",
    );
    return true;
  }),
});

/**
 * The target's abort step. It guarantees that this migration never delivers
 * the slots, and is rejected if it already has.
 */
export const abortMigrationCommand: DataCommand = internalCommand("server", {
  ...stepRow,
  name: "kvorum.abort-migration",
  since: "0.2.0",
  arity: 3,
  summary: "Internal: aborts a slot migration, so that the source shard keeps the slots.",
  apply: applying(({ keyspace }, args) => {
    const { ownership, slotMigrator } = keyspace;
    const arrivals = readArrivals(args);
    if (arrivals.every(({ slot, ownerVersion }) => ownership.versionOf(slot) < ownerVersion)) {
      slotMigrator.abort(arrivals, fieldsOf(args, 1, 4).u32());
    }
    return arrivals.every((arrival) => isAborted(keyspace, arrival));
  }),
});

/**
 * The source's step after the target has aborted. The slots stay with the
 * source.
 */
export const unlockSlotsCommand: DataCommand = internalCommand("server", {
  ...stepRow,
  name: "kvorum.unlock-slots",
  since: "0.2.0",
  arity: 2,
  summary: "Internal: unlocks the slots of an aborted migration.",
  apply: applying(({ keyspace: { ownership, slotMigrator } }, args) => {
    const move = fieldsOf(args, 1, 8).f64();
    const lock = ownership.lockOf(move);
    if (lock === undefined) return false;
    slotMigrator.unlock(lock);
    // Raise the slots' versions, so that an import that is still in flight is older.
    const arrivals = lock.slots.map((slot) => ({
      slot,
      ownerVersion: ownership.versionOf(slot) + 1,
    }));
    slotMigrator.abort(arrivals, ownership.shard);
    invariant(
      slotStatusOf(ownership, lock.slots) === TxnStatus.done,
      "the source owns and serves the slots of an aborted migration",
    );
    return true;
  }),
});

/** Encodes the arguments of {@link abortMigrationCommand} for a migration from the shard `from`. */
export function abortMigrationArguments(from: number, arrivals: readonly SlotArrival[]): Args {
  return argsOfParts([pack((out) => out.u32(from)), arrivalBytes(arrivals)]);
}

/** Encodes the arguments of {@link releaseSlotsCommand} and {@link unlockSlotsCommand}. */
export function migrationArguments(migration: number): Args {
  return argsOfParts([pack((out) => out.f64(migration))]);
}
