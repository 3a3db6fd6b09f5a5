// The view that routing has of a shard with a replica on this node.
import type { LongReads } from "../../replica/reads/long-reads.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ShardEndpoint } from "./shard-endpoint.ts";

/** The disk engine's cache of values, which all shards of a node share. */
interface CacheSpace {
  readonly isFull: boolean;
  /** Resolves when the cache can take this many bytes. Returns null if it already can. */
  waitForSpace(bytes: number): Promise<void> | null;
}

export interface LocalShard extends ShardEndpoint {
  readonly replica: Replica;
  readonly longReads: LongReads;
  /** The upper bound on the staleness of this replica's data, in milliseconds. */
  readonly dataAgeMs: number;
  readonly memory: {
    /** Reads do not count as accesses for eviction while `muted` is set. */
    readonly access: { muted: boolean };
    /** This is null with the memory engine. */
    readonly cache: CacheSpace | null;
    /** The limits that memory pressure puts on operations in flight; see `Backend`. */
    readonly pendingBytesMax: number;
    readonly openMax: number;
  };
  /** The shard's value log. This is null with the memory engine. */
  readonly values: { readonly isClosed: boolean } | null;
}
