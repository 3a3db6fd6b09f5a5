// Checks that the data commands page in docs/reference matches the command table. To regenerate it,
// run `npx vitest run src/commands/description/reference-page -u`.
import { expect, test } from "vitest";
import { referencePage } from "../testing/reference-page.ts";
import { dataCommands } from "../table.ts";

const INTRODUCTION = `This page lists every command that reads or writes data. For connections,
transactions, scripts and administration, see [Server commands](server-commands.md).

Replies and errors match Redis 7.2. Commands and options that Redis added later follow the newer
versions. Exceptions are noted below and in
[Differences from Redis](redis-differences.md).

The following applies to all commands:

- Keys and values are binary-safe. By default, a command can contain up to 64 MiB. The setting
  \`proto-max-bulk-len\` raises this to at most 512 MiB. See [Limits](limits.md).
- Integers are exact over the full 64-bit range.
- Expiration times are stored as Unix times in milliseconds, up to 2^53 - 1 (the year 287396).
  Redis supports times up to 2^63 - 1. Kvorum accepts those too, and stores them as 2^53 - 1.
- A key expires for all clients in the same millisecond, according to the shard clock. An expired
  key never reappears.

Each entry ends with the product and version that introduced the command, its time complexity, its
flags, its ACL categories, and how it accesses its keys.

This page is generated. To change it, edit the command table (\`src/commands/table.ts\`) or the
notes in \`src/commands/description/reference-page.test.ts\`.`;

const NOTES = new Map<string, string>([
  [
    "append",
    "The value grows in place up to the next multiple of 16 bytes. Beyond that, the whole value " +
      "is copied, which takes time proportional to its length.",
  ],
  ["bitcount", "As in Redis 7.2, invalid arguments are rejected even if the key is missing."],
  [
    "bitfield",
    "The last bit written must be within the first 512 MiB. With OVERFLOW SAT, SET clamps an " +
      "out-of-range value to the nearer bound, whereas Redis 7 clamps -9223372036854775808 to " +
      "the maximum. An offset with `#` that lies beyond 2^32 bits is rejected instead of " +
      "wrapping around modulo 2^64.",
  ],
  ["bitop", "DIFF, DIFF1, ANDOR and ONE work as in Redis 8.2."],
  [
    "dbsize",
    "As in Redis, the count includes keys that have expired but have not been removed yet. In " +
      "Kvorum, reading such a key does not remove it, so the count can briefly be higher than in " +
      "Redis.",
  ],
  [
    "dump",
    "The payload is uncompressed and at most 512 MiB. It normally uses RDB version 10, which " +
      "Redis 7.0 and later accept. A stream needs version 11 (Redis 7.2 or later) if one of its " +
      "consumers has made a request since it last received entries. A hash with field TTLs needs " +
      "the format of Redis 7.4, and a stream with producers or released entries needs that of " +
      "Redis 8.8. FOR REDIS7 always writes a payload that Redis 7.0 and Valkey accept, and omits " +
      "field TTLs and producers. FOR VALKEY9 writes field TTLs in the format of Valkey 9.",
  ],
  [
    "memory|usage",
    "The result includes the key's record and, for a large collection, its pages. Use SAMPLES 0 " +
      "to get an exact result.",
  ],
  [
    "object|encoding",
    "Kvorum stores values differently from Redis. The name is derived from the current number " +
      "and length of the elements, using the rules and default thresholds of Redis 7.2. It does " +
      "not depend on the key's history.",
  ],
  [
    "restore",
    "Accepts RDB versions up to 15, and version 80 (Valkey 9). All value encodings are " +
      "supported, except for arrays and for module types other than JSON. The whole payload is " +
      "validated before anything changes: a duplicate member, a wrong count or trailing bytes " +
      "cause a `Bad data format` error. A payload can contain up to 16777216 elements, and its " +
      "compressed strings can expand to 512 MiB in total.",
  ],
  [
    "sort",
    "If a set is returned unsorted, its members are in Kvorum's storage order, which differs " +
      "from the order in Redis. ALPHA compares bytes. Elements with equal weights keep their " +
      "relative order. At most 16777216 elements can be sorted, and the result is limited to " +
      "16777216 elements and 512 MiB. A string of more than 5119 bytes is not accepted as a " +
      "number.",
  ],
  ["flushdb", "ASYNC and SYNC have the same effect."],
  [
    "mget",
    "A call with more than 8192 keys runs in steps, like KEYS. The same applies to EXISTS and " +
      "TOUCH.",
  ],
  ["flushall", "ASYNC and SYNC have the same effect."],
  ["hincrbyfloat", "Numbers are parsed and calculated as in INCRBYFLOAT."],
  [
    "sexpire",
    "A member is invisible to every command from the millisecond at which it expires. The key " +
      "is deleted when its last member expires. This command follows the documentation of Redis " +
      "8.12 and has not been tested against that server.",
  ],
  [
    "zexpire",
    "This is the sorted set equivalent of SEXPIRE. It is specific to Kvorum, as are ZTTL, " +
      "ZPERSIST, ZADDEX and their variants.",
  ],
  [
    "hexpire",
    "A field is invisible to every command from the millisecond at which it expires. The key is " +
      "deleted when its last field expires. As in Redis 8.4, the arguments after the time can be " +
      "in any order. The same applies to HGETEX and HSETEX.",
  ],
  [
    "hrandfield",
    "With a negative count, the reply is limited to 1048576 fields and 512 MiB. A larger request " +
      "is rejected as out of range. Redis has no such limit.",
  ],
  [
    "hscan",
    "The cursor is a position in the order of the hashed field names, so it stays valid if the " +
      "hash grows or a failover occurs. A field that exists for the whole iteration is returned " +
      "exactly once. A hash with up to 512 fields is returned in one call, in the same order as " +
      "by HGETALL. For a larger hash, COUNT is the number of fields to scan, up to 8192 per call.",
  ],
  [
    "incrbyfloat",
    "Kvorum emulates the 80-bit floating-point arithmetic of Redis on x86-64 with exact " +
      "integers, so the result is the same on every platform. It accepts the same input as " +
      "Redis: decimal or hexadecimal (`0x1p3`) numbers of up to 5119 bytes.",
  ],
  [
    "keys",
    "Bytes in a range such as `[a-z]` are compared as unsigned values. Redis on x86 compares " +
      "them as signed values, so results differ if only one end of the range is above 127. With " +
      "more than 8192 keys, the command runs in steps of a few milliseconds, and other clients " +
      "are served between the steps. The reply still reflects a single point in time. Inside " +
      "MULTI, the command runs without yielding.",
  ],
  [
    "scan",
    "The cursor is a position in the keyspace, not in a hash table, so it stays valid if the " +
      "database grows, a failover occurs or a shard is split. A key that exists for the whole " +
      "iteration is returned exactly once. COUNT is the number of keys to scan, up to 8192 per " +
      "call.",
  ],
  [
    "lcs",
    "The same limit applies as in Redis: for strings of N and M bytes, (N + 1) × (M + 1) × 4 " +
      "must not exceed 512 MiB. Kvorum uses one bit of memory for each pair of bytes.",
  ],
  [
    "set",
    "IFEQ, IFNE, IFDEQ and IFDNE work as in Redis 8.4. They cannot be combined with NX, XX or " +
      "each other. A digest that is not 16 characters long is rejected before the previous value " +
      "is returned.",
  ],
  [
    "pfadd",
    "The stored string has the same bytes as in Redis. See [HyperLogLog " +
      "format](../internals/hyperloglog-format.md). If the command finds that the value is " +
      "corrupt, it adds no elements, whereas Redis keeps those that it has already added.",
  ],
  [
    "pfcount",
    "This command never writes. Redis caches the count of a single key in the value's header, " +
      "whereas Kvorum calculates it each time. If the header already contains a valid count, " +
      "Kvorum uses it.",
  ],
  ["pfselftest", "The test is shorter than the one in Redis, which adds ten million elements."],
  [
    "srandmember",
    "With a negative count, the reply is limited to 1048576 members and 512 MiB, as for " +
      "HRANDFIELD.",
  ],
  [
    "geoadd",
    "Positions are stored as sorted set scores, with the same values as in Redis. Sine and " +
      "cosine are calculated with basic IEEE arithmetic, so that stored distances are identical " +
      "on every replica. Distances may differ from those of Redis in the last digit.",
  ],
  [
    "zadd",
    "A score of -0 is stored as 0. As in Redis 7.2, scores are formatted with the fewest digits " +
      "that represent them exactly, and integers up to 2^62 are written in full.",
  ],
  [
    "zrandmember",
    "With a negative count, the reply is limited to 1048576 members and 512 MiB. A larger " +
      "request is rejected as out of range. Redis builds the reply until it runs out of memory.",
  ],
  ["zscan", "The cursor and COUNT work as in HSCAN. Scores are formatted as by ZSCORE."],
  ["sscan", "The cursor and COUNT work as in HSCAN."],
  [
    "xinfo|stream",
    "Kvorum does not store streams in a radix tree, so two fields are synthetic. " +
      "`radix-tree-keys` is the number of nodes that Redis would fill with 100 entries each, and " +
      "`radix-tree-nodes` is one more than that.",
  ],
  [
    "xreadgroup",
    "Every read by a consumer modifies the stream, even if it returns no entries. WATCH " +
      "detects this, as it does all consumer group activity. With CLAIM, released entries are " +
      "returned first, then the entries that have been idle longest, then new entries. Each " +
      "entry includes its idle time and its number of previous deliveries. TRIES and DEADLETTER " +
      "are specific to Kvorum. See [Queues](../guides/queues.md).",
  ],
  [
    "xadd",
    "DELAY and AT add a delayed message and are specific to Kvorum. See " +
      "[Queues](../guides/queues.md).",
  ],
  ["xidmpforget", "This command is specific to Kvorum. See [Queues](../guides/queues.md)."],
  ["xdelayed", "This command is specific to Kvorum. See [Queues](../guides/queues.md)."],
  [
    "xnack",
    "DELAY, AT, BACKOFF, TRIES, DEADLETTER and REASON are specific to Kvorum. See " +
      "[Queues](../guides/queues.md).",
  ],
  [
    "xpending",
    "This read goes through the Raft log like a write, because it takes the current time from " +
      "its log entry.",
  ],
  ["xinfo|consumers", "This read goes through the Raft log, like XPENDING."],
  [
    "xackdel",
    "The reply contains a status for each ID: -1 if the entry is not pending in the group, 1 if " +
      "it was removed from the stream, or 2 if other groups still need it (with ACKED).",
  ],
  [
    "xdelex",
    "The reply contains a status for each ID: -1 if the stream has no such entry, 1 if the " +
      "entry was deleted, or 2 if a group has it pending or has not read it yet (with ACKED). " +
      "The status can be 2 even if the entry is no longer in the stream.",
  ],
  ["xtrim", "Trimming is exact even with `~`. LIMIT counts entries and defaults to 10000."],
]);

test("the reference page of data commands is up to date", async () => {
  const page = referencePage("Data commands", INTRODUCTION, dataCommands, NOTES);
  expect(page).toContain("SET key value [NX | XX | IFEQ ifeq-value");
  expect(page).toMatch(/## DELIFEQ\n[^#]*Since Valkey 9\.0\.0/);
  expect(page.match(/## XREAD(GROUP)?\n[^#]*no keys/)?.[0]).toBeUndefined();
  await expect(page).toMatchFileSnapshot("../../../docs/reference/data-commands.md");
});
