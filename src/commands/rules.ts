// The rules in a command's row that tell other features how to treat it. They are plain data, so
// that commands do not depend on the layers that implement them.
import type { EventSpec } from "./events.ts";

/** The rules that every write must declare. */
export interface WriteRules {
  readonly events: EventSpec;
  readonly feed: FeedSpec;
  readonly replay: ReplaySpec;
  readonly redisReplica: RedisReplicaSpec;
  /**
   * Whether it replaces or removes values without reading them, so that they may be on disk or
   * corrupt. With "ifPlain", it does so if only an expiration time follows its key and value.
   */
  readonly blind: boolean | "ifPlain";
  /** Empty if the size of the arguments bounds the memory that the command needs. */
  readonly memory: readonly MemoryTrait[];
}

/** The unit and origin of a time argument. */
export interface TimeUnit {
  readonly ms: number;
  readonly isRelative: boolean;
}

/**
 * What a write records in the change feed. See `replica/changefeed/change-rules.ts`. A command that
 * Redis lacks should record its effect, because Redis replicas cannot run the command itself.
 */
export type FeedSpec =
  | { readonly kind: "sameAs"; readonly name: string }
  | { readonly kind: "setsString"; readonly valueAt: number }
  | { readonly kind: "expiresElements"; readonly unit: TimeUnit }
  | NamedFeedSpec;

/** The change feed rules without parameters. */
export type NamedFeedSpec =
  // The command itself. It must have one key, and must not depend on time or randomness.
  | "sameCommand"
  // The whole value of each key that it replaced.
  | "stores"
  // The whole value of each key that it changed in any way.
  | "wholeKeys"
  // The command reports its changes to `context.recorder`.
  | "alreadyRecorded"
  // Keys of any type, and databases.
  | "removes"
  | "renames"
  | "moves"
  | "storesValue"
  | "updatesTtl"
  | "flushesDatabase"
  | "flushesAll"
  | "swaps"
  // Strings and JSON.
  | "setsStrings"
  | "increments"
  | "setsDocuments"
  | "removesFromDocument"
  // Collections.
  | "popsFirst"
  | "movesElement"
  | "movesLastElement"
  | "movesElements"
  | "movesMember"
  | "receivesMember"
  | "setsScores"
  | "getDeleteFields"
  | "incrementsField"
  | "setsElements"
  | "updatesElementTtls"
  // Streams.
  | "addsEntry"
  | "releasesEntries"
  | "trims";

/**
 * How an import rewrites a write from its source. It must defer every expiration time that the
 * write sets. See `import/replay/rewrites.ts`.
 */
export type ReplaySpec =
  | "unchanged"
  | "restores"
  | "trims"
  // An option such as `EX` may follow the counted key-value pairs.
  | "expiryOptionAfterPairs"
  | {
      /** An option such as `EX` may appear at or after argument `optionsAt`. */
      readonly kind: "expiryOption";
      readonly optionsAt: number;
      /** The number of arguments of each field or member, if the command lists any. */
      readonly elementArgs?: number;
    }
  | {
      /** The time follows the key. */
      readonly kind: "expiresKey" | "expiresElements" | "setsExpiring";
      readonly unit: TimeUnit;
    };

/**
 * What a Redis replica gets if the change feed contains the command itself. See
 * `server/features/psync/replication-translator.ts`.
 */
export type RedisReplicaSpec =
  // Redis 7.0 has the command.
  | "send"
  // The replica may lack the command, so it gets a full resync instead.
  | "resync"
  // The command changes only state that the replica does not keep.
  | "omit"
  | "sendAsClaim"
  | "needsFieldTtls"
  | "needsJson";

/** A way in which a command's memory grows with the stored data. See `replica/write-memory/`. */
export type MemoryTrait =
  // It keeps the elements over which it iterates until it ends.
  | "collects"
  // It turns the collected elements into objects, which need more memory than their bytes.
  | "decodes"
  // It reports each element that it collects, with `Keyspace.reportCopy`.
  | "reportsCopies"
  // It can give a key a value that is much larger than its arguments.
  | "stores"
  // It builds a value as large as that of its first key, or of its largest.
  | "copiesFirst"
  | "copiesLargest"
  // It can change any number of pages without returning their elements.
  | "removesMany"
  // The write returns a value, or at most one element for each argument.
  | "returnsValue"
  // The write returns as many elements as the count after its key asks for.
  | "returnsCount"
  // The write has a `COUNT` option, without which it returns few elements, or all.
  | "returnsCountOrFew"
  | "returnsCountOrAll"
  // It pads a string up to the offset after its key, or up to those of its bit fields.
  | "padsToByte"
  | "padsToBit"
  | "padsToFields";

/** How a command runs on keys in several shards. See docs/internals/cross-shard-commands.md. */
export type CrossShardRule = NamedCrossShardRule | GatherRule;

/** The command runs on copies of its sources. A write must change only its first key. */
export interface GatherRule {
  /** The types that a source may have. */
  readonly gathers: readonly ("string" | "set" | "zset")[];
  /** The source that contains all members of the result. Larger sources are then not copied. */
  readonly subsetOf?: "smallest" | "first";
  /** The first key is also a source, so the result modifies its value instead of replacing it. */
  readonly merges?: boolean;
}

/** The cross-shard rules without parameters. */
export type NamedCrossShardRule =
  // The command itself runs on some of its keys.
  | "listsValues"
  | "sumsCounts"
  | "setsAll"
  | "popsFirst"
  | "readsStreams"
  // Data from one key goes to another.
  | "movesElement"
  | "movesLastElement"
  | "movesElements"
  | "movesMember"
  | "releasesEntries"
  | "locks"
  | "renames"
  | "renamesIfFree"
  | "copies"
  | "storesFromSource"
  | "sorts"
  // The command covers all keys.
  | "scansKeys"
  | "listsKeys"
  | "countsKeys"
  | "picksKey"
  | "changesDatabases";
