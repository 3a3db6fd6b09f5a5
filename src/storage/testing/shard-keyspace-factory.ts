// Adapts the memory engine to the conformance suites.
import { invariant } from "../../base/invariant.ts";
import { checkStore } from "./check-store.ts";
import type { KeyspaceFactory } from "./keyspace-factory.ts";
import type { KeyHash } from "../tables/half-sip-hash.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import { SnapshotLoader } from "../snapshots/snapshot-loader.ts";

/** Returns a factory of memory keyspaces. `hash` replaces the hash function that a server uses. */
export function shardKeyspaceFactory(hash?: KeyHash): KeyspaceFactory {
  const options = hash === undefined ? {} : { hash };
  return keyspaceFactoryOf((seed) => new ShardKeyspace({ seed0: seed, seed1: 9, ...options }));
}

/** Returns a factory for any function that creates a `ShardKeyspace`. */
export function keyspaceFactoryOf(makeWith: (seed: number) => ShardKeyspace): KeyspaceFactory {
  const make = (seed = 5): ShardKeyspace => makeWith(seed);
  return {
    make,
    newLoader: (seed) => {
      const keyspace = make(seed);
      const loader = new SnapshotLoader(keyspace);
      return { keyspace, add: (chunk) => loader.add(chunk), finish: () => void loader.finish() };
    },
    check: (keyspace) => {
      invariant(
        keyspace instanceof ShardKeyspace,
        "the suite checks only keyspaces that this factory created",
      );
      checkStore(keyspace.store);
    },
  };
}
