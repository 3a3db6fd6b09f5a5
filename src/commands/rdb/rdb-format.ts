// The versions, type bytes and encodings of values in the RDB files and DUMP payloads of Redis and
// Valkey. The only supported module type is JSON (see json-payload.ts).
import { RecordType } from "../../storage/keyspace.ts";
import { entrySupports, LATEST_SEMANTICS } from "../../base/features.ts";
import { RDB_CHECKSUM_BYTES } from "./rdb-file-format.ts";

/** The version that DUMP writes if possible, which is the newest that Redis 7.0 reads. */
export const RDB_VERSION_WRITTEN = 10;
/** The version of Redis 7.2, which streams need for the active times of their consumers. */
export const RDB_VERSION_OF_STREAMS = 11;
/** The version of Redis 7.4 and 8.0. */
export const RDB_VERSION_REDIS8 = 12;
/** The newest version that Kvorum writes: that of Redis 8.8, needed for stream producers. */
export const RDB_VERSION_MAX = 14;
/** The newest version that Kvorum reads: that of Redis 8.10, which adds hash templates. */
export const RDB_VERSION_READ_MAX = 15;
/** The version of Valkey 9, which has its own version numbers and its own types from 22 on. */
export const RDB_VERSION_VALKEY = 80;
/** The footer of a payload has two bytes of version and eight bytes of checksum. */
export const FOOTER_BYTES: number = 2 + RDB_CHECKSUM_BYTES;

/**
 * The maximum number of elements in a value. Restoring takes time per element, and a small packed
 * and compressed payload can contain very many.
 */
export const COUNT_MAX: number = 2 ** 24;

/** The type bytes that DUMP writes. */
export const RdbType = { string: 0, set: 2, sortedSet: 5, list: 18 } as const;

/** Hash types without and with field expiration, which Redis reads from 7.4 on. */
export const RdbHashType = { plain: 4, timed: 24, timedOfValkey: 22 } as const;

/**
 * Hashes of Redis 8.10 that share their field names. The values are in a listpack, after a template
 * ID, or are separate strings. A payload contains the names, and a file refers to them by ID.
 */
export const RdbTemplateType = {
  packed: 29,
  packedById: 30,
  strings: 31,
  stringsById: 32,
} as const;

/** How the field names of a template hash are stored. */
export const TemplateNameForm = { listpack: 0, strings: 1 } as const;

/** Whether a type is that of a template hash. Valkey assigns these numbers independently. */
export function isTemplateType(type: number | undefined, version: number): boolean {
  if (type === undefined || version === RDB_VERSION_VALKEY) return false;
  return type >= RdbTemplateType.packed && type <= RdbTemplateType.stringsById;
}

/**
 * Kvorum's types for expiring members. They are far from Redis's numbers, and Redis rejects them.
 */
export const RdbKvorumType = { timedSet: 200, timedSortedSet: 201 } as const;

/** Whether a type is in {@link RdbKvorumType}, which only Kvorum reads. */
export function isKvorumRdbType(type: number | undefined): boolean {
  return type === RdbKvorumType.timedSet || type === RdbKvorumType.timedSortedSet;
}

/**
 * The server that a dump is written for. `redis8` means 7.4 to 8.6. `any` loses no data, but may
 * use types that only Kvorum or the latest Redis reads.
 */
export type DumpTarget = "any" | "redis7" | "redis8" | "valkey9";

/** Stream types, by the Redis release that introduced them. */
export const RdbStreamType = {
  redis5: 15,
  redis7: 19,
  redis72: 21,
  /** Adds the state of idempotent producers. */
  redis86: 26,
  /** Adds pending entries that were released to their group with XNACK. */
  redis88: 27,
} as const;
const STREAM_TYPES = new Set<number | undefined>(Object.values(RdbStreamType));

/** Redis types that have no general support in Kvorum. JSON is the only module type it reads. */
export const RdbForeignType = { module1: 6, module2: 7, array: 28 } as const;
/** The opcode that precedes each value that a module has serialized. */
export const ModuleOpcode = {
  end: 0,
  signed: 1,
  unsigned: 2,
  float: 3,
  double: 4,
  string: 5,
} as const;
const MODULE_LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
const MODULE_LETTERS_IN_NAME = 9;
const MODULE_VERSION_BITS = 10n;

/** A flag of an entry in a stream's listpack. */
export const ENTRY_IS_DELETED = 1;
/** The entry has the same fields as its node, so only its values are stored. */
export const ENTRY_SHARES_FIELDS = 2;

/** Tags in the first byte of a length that select its encoding. */
export const LENGTH_14 = 0x40;
export const LENGTH_32 = 0x80;
export const LENGTH_64 = 0x81;
export const ENCODED = 0xc0;
/** The kinds of specially encoded strings. */
export const ENCODED_INT8 = 0;
export const ENCODED_INT16 = 1;
export const ENCODED_INT32 = 2;
export const ENCODED_LZF = 3;

/** The container kinds of a quicklist node. */
export const NODE_PLAIN = 1;
export const NODE_PACKED = 2;

/** Describes how the elements of a value are encoded in a payload. */
export interface RdbEncoding {
  readonly record: number;
  /** Null if each element is a separate string. */
  readonly packing: "listpack" | "ziplist" | "intset" | "zipmap" | null;
  /** Set if there are several nodes. With `any`, a container kind byte precedes each node. */
  readonly nodes?: "packed" | "any";
  /** How scores are stored: as 8-byte doubles, as length-prefixed text, or as packed elements. */
  readonly score?: "binary" | "text" | "element";
  /**
   * How the expiration time of each element is stored, if at all.
   * - `absolute`: Unix ms, or 0 for none.
   * - `relative`: the earliest time precedes all fields. Outside a listpack, times are relative to
   *   it. 0 means none.
   * - `behind`: eight bytes after the value, or between member and score. -1 means none.
   */
  readonly expiry?: "absolute" | "relative" | "behind";
  /** Whether all field names of a hash precede all its values. */
  readonly isTemplate?: true;
}

const { string, list, set, zset, hash } = RecordType;

/** Encodings by type byte, in Redis's numbering. */
const RDB_ENCODINGS: ReadonlyMap<number, RdbEncoding> = new Map<number, RdbEncoding>([
  [0, { record: string, packing: null }],
  [1, { record: list, packing: null }],
  [2, { record: set, packing: null }],
  [3, { record: zset, packing: null, score: "text" }],
  [4, { record: hash, packing: null }],
  [5, { record: zset, packing: null, score: "binary" }],
  [9, { record: hash, packing: "zipmap" }],
  [10, { record: list, packing: "ziplist" }],
  [11, { record: set, packing: "intset" }],
  [12, { record: zset, packing: "ziplist", score: "element" }],
  [13, { record: hash, packing: "ziplist" }],
  [14, { record: list, packing: "ziplist", nodes: "packed" }],
  [16, { record: hash, packing: "listpack" }],
  [17, { record: zset, packing: "listpack", score: "element" }],
  [18, { record: list, packing: "listpack", nodes: "any" }],
  [20, { record: set, packing: "listpack" }],
  [22, { record: hash, packing: null, expiry: "absolute" }],
  [23, { record: hash, packing: "listpack", expiry: "absolute" }],
  [24, { record: hash, packing: null, expiry: "relative" }],
  [25, { record: hash, packing: "listpack", expiry: "relative" }],
  [RdbTemplateType.packed, { record: hash, packing: "listpack", isTemplate: true }],
  [RdbTemplateType.strings, { record: hash, packing: null, isTemplate: true }],
  [RdbKvorumType.timedSet, { record: set, packing: null, expiry: "behind" }],
  [
    RdbKvorumType.timedSortedSet,
    { record: zset, packing: null, expiry: "behind", score: "binary" },
  ],
]);

const TIMED_BY_VALKEY: RdbEncoding = { record: hash, packing: null, expiry: "behind" };

/**
 * Returns the encoding of a type in an RDB version. Undefined for streams and unsupported types.
 */
export function rdbEncoding(type: number, version: number): RdbEncoding | undefined {
  if (version !== RDB_VERSION_VALKEY || type < RdbHashType.timedOfValkey)
    return RDB_ENCODINGS.get(type);
  return type === RdbHashType.timedOfValkey ? TIMED_BY_VALKEY : undefined;
}

/** Whether a type byte denotes a stream in this RDB version. */
export function isRdbStream(
  type: number | undefined,
  version: number,
  semantics: number = LATEST_SEMANTICS,
): boolean {
  if (!STREAM_TYPES.has(type)) return false;
  if (type! < RdbStreamType.redis86) return true;
  if (version === RDB_VERSION_VALKEY) return false;
  // From `redis8` on, the version is ignored: Redis checks only the type, and migration
  // tools write a constant old version.
  return entrySupports(semantics, "redis8") || version > RDB_VERSION_REDIS8;
}

/** Whether RESTORE accepts payloads of this RDB version. */
export function isRdbVersionSupported(version: number, semantics: number): boolean {
  if (!entrySupports(semantics, "redis8Payloads")) return version <= RDB_VERSION_REDIS8;
  const versionMax = entrySupports(semantics, "redis8") ? RDB_VERSION_READ_MAX : RDB_VERSION_MAX;
  return version <= versionMax || version === RDB_VERSION_VALKEY;
}

/**
 * Returns the name of a type in {@link RdbForeignType}, or null for any other type.
 *
 * @param view The payload, starting at its type byte.
 */
export function foreignTypeOf(view: DataView): string | null {
  const type = view.getUint8(0);
  if (type === RdbForeignType.array) return "array";
  if (type !== RdbForeignType.module1 && type !== RdbForeignType.module2) return null;
  if (view.byteLength < 10 || view.getUint8(1) !== LENGTH_64) return "module";
  let letters = view.getBigUint64(2) >> MODULE_VERSION_BITS;
  let name = "";
  for (; name.length < MODULE_LETTERS_IN_NAME; letters >>= 6n) {
    name = `${MODULE_LETTERS[Number(letters & 63n)]}${name}`;
  }
  return name;
}
