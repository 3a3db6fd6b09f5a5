// The layout of a record, which stores one key and its value in the arena. See the diagram in
// docs/internals/keyspace.md.
import { RecordType } from "../keyspace.ts";

/** The bits of a record's first word that contain its type. */
export const TYPE_MASK = 0x07;
/**
 * Marks a record whose value is only in the value log. Its location field then has the real type.
 * JSON uses the same number. See {@link isColdRecord}.
 */
export const TYPE_COLD = 7;

/**
 * Returns whether a record is cold, which means that its value is only in the value log, given its
 * first two words. A JSON document always has value bytes, and a cold record has none.
 */
export function isColdRecord(head: number, valueLength: number): boolean {
  return (head & TYPE_MASK) === TYPE_COLD && valueLength === 0;
}
/**
 * Marks a hash, set or sorted set with expiring elements. Such a record always has a time field,
 * because it is in the expiration index.
 */
export const FLAG_EXPIRING_ELEMENTS = 0x08;
/**
 * The same bit on a stream, where it means that the stream has delayed entries and is in its
 * database's timetable. Such a record need not have a time field.
 *
 * @alias
 */
export const FLAG_DELAYED: number = FLAG_EXPIRING_ELEMENTS;
/** The kind is the type together with that flag. A record keeps its kind when it is recreated. */
export const KIND_MASK = 0x0f;
/** The kind of a stream with delayed entries. */
export const DELAYED_STREAM_KIND: number = RecordType.stream | FLAG_DELAYED;
/** The record has a time field, with its expiration time and two links for the expiration index. */
export const FLAG_TIME = 0x10;
/** The key length does not fit into the first word, and is in a separate field. */
export const FLAG_LONG_KEY = 0x20;
/**
 * The same bit with a short key, where it means that the key is at the end of an area of
 * `KEY_AREA_BYTES`. Another key can then take the record without moving the value.
 *
 * @alias
 */
export const FLAG_KEY_AREA: number = FLAG_LONG_KEY;
export const KEY_AREA_BYTES = 128;
/** A string of at least this length gets a key area, unless it has a location field. */
export const KEY_AREA_VALUE_MIN = 16_384;
/** The record has left its table, and is retained only for a snapshot or a long read. */
export const FLAG_BEFORE_IMAGE = 0x40;
/** The value is the root of a tree. See collections/tree-roots.ts. */
export const FLAG_TREE = 0x80;
/** On a dead record (type 0), means that the record is in a free list. */
export const FLAG_LISTED = 0x10;

/** The record has a field for the location of its value in the value log. */
export const FLAG_LOCATION = 0x4000;
/** The record was read or written since the last scan for data to offload. */
export const FLAG_USED = 0x8000;

export const DATABASE_SHIFT = 8;
export const DATABASE_MASK = 0x3f;
/** The number of internal database IDs. */
export const DATABASE_IDS: number = DATABASE_MASK + 1;
export const KEY_LENGTH_SHIFT = 16;
/** As the key length in the first word, means that the real length is in a separate field. */
export const LONG_KEY_ESCAPE = 0xffff;

/** The size of the header, and of each optional field after it. */
export const HEADER_BYTES = 16;
export const FIELD_BYTES = 16;

/** The word offsets in the header. */
export const WORD_VALUE_LENGTH = 1;
export const WORD_VERSION_LOW = 2;
/** Bits 0 to 15 are the upper bits of the version's index, and bits 16 to 31 are its position. */
export const WORD_VERSION_HIGH = 3;
/** A version position after all operations of a log entry. */
export const POSITION_MAX = 0xffff;
/** The word offsets of the time field, which directly follows the header. */
export const WORD_EXPIRY_LOW = 4;
export const WORD_EXPIRY_HIGH = 5;
export const WORD_NEXT = 6;
export const WORD_PREVIOUS = 7;

/** The word offsets in a dead record: its size, and its neighbors if it is in a free list. */
export const WORD_DEAD_UNITS = 1;
export const WORD_FREE_NEXT = 2;
export const WORD_FREE_PREVIOUS = 3;

/** References below this value are not records. They identify the lists of the expiration index. */
export const RESERVED_UNITS = 2048;

/** Records with more units than this (256 KiB) get a dedicated buffer. */
export const SHARED_UNITS_MAX = 16384;
/**
 * Replaces `SHARED_UNITS_MAX` when the keyspace is running out of addresses, because each dedicated
 * buffer uses up one stripe number (see segments.ts).
 */
export const CROWDED_UNITS_MAX: number = 65536 - RESERVED_UNITS;
/**
 * Records of at least this many units always have a time field, so setting a TTL never moves them.
 */
export const TIMED_UNITS_MIN = 4096;

export const TWO_32 = 0x1_0000_0000;

/**
 * A shorter value is stored in the entry of its hash table leaf, so one read loads key and value.
 */
export const LOGGED_BYTES_MIN = 128;
