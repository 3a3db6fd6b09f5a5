// Checks the internal consistency of the storage engines at the end of a run.
import { checkStore } from "../../src/storage/testing/check-store.ts";
import type { Fleet } from "../cluster/fleet.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";

/** Verifies all records and pages on every running node. */
export function checkEngines(fleet: Fleet, onViolation: (text: string) => void): void {
  for (const { name, server } of fleet.serving) {
    for (const { id, replica } of server!.cluster.node.shards.values()) {
      try {
        const { store } = internalsOf(replica).applier.keyspace;
        // The target of a split already counts the keys that it has yet to adopt.
        store.adoption?.step(Infinity);
        checkStore(store);
      } catch (error) {
        onViolation(
          `${name}, shard ${id}: ${error instanceof Error ? error.message : String(error)}`,
        );
      }
    }
  }
}
