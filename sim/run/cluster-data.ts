// Reads all data of a simulated cluster directly from the leaders of its shards, to compare it with
// a copy.
import { DirectKeyspace } from "../../src/replica/changefeed/testing/mirror.ts";
import { isValueCorruption } from "../../src/storage/disk/value-log.ts";
import type { Fleet } from "../cluster/fleet.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";

/** Returns the data of each shard on its leader. */
export function keyspacesOf({ serving }: Fleet): DirectKeyspace[] {
  return serving
    .flatMap(({ server }) => Array.from(server!.cluster.node.shards.values()))
    .filter(({ replica }) => replica.serving)
    .map(({ replica }) => new DirectKeyspace(internalsOf(replica).applier.keyspace));
}

/** Returns a cluster's live data, or null if it has a corrupt value that is not repaired yet. */
export function dataOf(fleet: Fleet, nowMs: number): Map<string, string> | null {
  try {
    return new Map(keyspacesOf(fleet).flatMap((source) => linesOf(source, nowMs)));
  } catch (error) {
    if (isValueCorruption(error)) return null;
    throw error;
  }
}

/** Returns a name for a key that is unique across databases. */
export function nameOf({ database, key }: { database: number; key: string }): string {
  return `${database} ${key}`;
}

/** Returns the name and a full description of each key that has not expired. */
export function linesOf(data: DirectKeyspace, nowMs: number): [string, string][] {
  const lines = data.describe(nowMs);
  return data.keys(nowMs).map((key, at) => [nameOf(key), lines[at]!]);
}
