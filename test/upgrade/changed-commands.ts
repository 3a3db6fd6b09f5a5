// The commands whose meaning has changed between releases. Every release runs all of them for its
// cluster archive, so add a case here whenever a feature gets a semantics version. Archives store
// the commands that they ran, so a change here does not affect the existing ones.
import { joined, payloadOf } from "../../src/commands/testing/payloads.ts";

/**
 * Commands are separated by "; ", and their words by spaces. `@name` is a key of this case, and
 * `<name>` is one of the {@link PAYLOADS}. A release may reject any command.
 */
export interface ChangedCommand {
  readonly setup?: string;
  /** The commands that have changed. They run on their own, and in transactions. */
  readonly run?: string;
  /** Reads that show the effect. Their own replies must be the same in all releases. */
  readonly read?: string;
}

const JSON_MODULE = "07 8145e25238df912c";
/** An empty stream in the format of Redis 8.6, which has the state of producers. */
const NEWER_STREAM = joined("1b 00 00 0000 0000 0000 00 00 4064 4064 00 00 00");
const HELLO = joined("00 05 'hello'");

/** Arguments for `RESTORE`. */
export const PAYLOADS: Readonly<Record<string, Uint8Array>> = {
  rdb14: payloadOf(HELLO, 14),
  rdb15: payloadOf(HELLO, 15),
  valkey: payloadOf(HELLO, 80),
  stream: payloadOf(NEWER_STREAM, 11),
  json: payloadOf(joined(`${JSON_MODULE} 03 05 03'[1]' 00`)),
  jsonWithRest: payloadOf(joined(`${JSON_MODULE} 03 05 03'[1]' 00 00`)),
  cbor: payloadOf(joined(`${JSON_MODULE} 04 05 01 f6 00`)),
};

const numbers = (count: number): string =>
  Array.from({ length: count }, (_, at) => 100 + at).join(" ");
const STREAM = [1, 2, 3, 4, 5, 6].map((id) => `XADD @s ${id}-0 f v`).join("; ");
const GROUP = `${STREAM}; XGROUP CREATE @s g 0`;
const READ_ONE = "XREADGROUP GROUP g c COUNT 1 STREAMS @s >";
const PENDING = `${GROUP}; ${READ_ONE}`;
const ENTRIES = "XRANGE @s - +; XPENDING @s g";
const FUTURE_MS = 4_102_444_800_000;
const LEASE_MS = 1_000_000_000;

function json(document: string, run: string): ChangedCommand {
  return { setup: `JSON.SET @j $ ${document}`, run, read: "JSON.GET @j" };
}

/** The cases, by the feature that has changed them. */
export const CHANGED_COMMANDS: Readonly<Record<string, readonly ChangedCommand[]>> = {
  limitedWork: [
    {
      setup: "ZADD @z 0 b 1 e 2 a 3 c 4 f 5 d",
      run: "ZRANGESTORE @to @z [b [e BYLEX; ZLEXCOUNT @z [c +; ZREMRANGEBYLEX @z [c [e",
      read: "ZRANGE @to 0 -1; ZRANGE @z 0 -1",
    },
  ],
  hashInsertionOrder: [
    { run: "HSET @h f 1 e 2 d 3 c 4 b 5 a 6 z 7 y 8; HKEYS @h", read: "HLEN @h" },
  ],
  redis8Payloads: [
    ...["ZUNIONSTORE", "ZINTERSTORE"].map((name) => ({
      setup: "SET @to keep; ZADD @z 5 a",
      run: `${name} @to 1 @z AGGREGATE COUNT`,
    })),
    { run: "RESTORE @a 0 <rdb14>; RESTORE @b 0 <valkey>" },
    { setup: PENDING, run: "XDELEX @s KEEPREF DELREF IDS 1 1-0", read: ENTRIES },
    { setup: PENDING, run: "XACKDEL @s g KEEPREF DELREF IDS 1 1-0", read: ENTRIES },
  ],
  queuesAndLocks: [
    { run: "HSETEX @h NX FIELDS 1 a 1" },
    { run: "HSETEX @h PXAT 0 FIELDS 1 a 1" },
    {
      setup: "GEOADD @g 13 38 a 15 37 b",
      run: "GEOSEARCHSTORE @to @g BYPOLYGON 4 12 36 16 36 16 39 12 39",
    },
    { run: `XADD @s AT ${FUTURE_MS} * f v` },
    { run: "XADD @s IDMP ann 1 * f v; XADD @s IDMP ann 1 * f v", read: "XLEN @s" },
    { setup: PENDING, run: "XREADGROUP GROUP g d COUNT 1 CLAIM 0 STREAMS @s >", read: ENTRIES },
    { setup: `${PENDING}; XTRIM @s MAXLEN 2`, run: `${READ_ONE}; XINFO GROUPS @s` },
    {
      setup: `${GROUP}; XREADGROUP GROUP g c STREAMS @s >`,
      run: "XREADGROUP GROUP g c BLOCK 1 STREAMS @s >; XINFO CONSUMERS @s g",
    },
    { setup: `${PENDING}; XDEL @s 1-0`, run: "XDELEX @s ACKED IDS 1 1-0", read: ENTRIES },
    {
      setup: `${PENDING}; XCLAIM @s g c 0 1-0 RETRYCOUNT 9223372036854775807`,
      run: "XCLAIM @s g d 0 1-0; XPENDING @s g - + 1",
    },
  ],
  json: [{ run: "RESTORE @j 0 <json>" }],
  redis8: [
    { run: "RESTORE @s 0 <stream>" },
    { setup: "XADD @s 5-1000000 f v", run: "XADD @s 5-1000000 f v" },
    { run: "RESTORE @a 0 <rdb15>; RESTORE @b 0 <cbor>; RESTORE @c 0 <jsonWithRest>" },
    {
      run: "SADD @n 30 4 100 2 -7 55 9; SMEMBERS @n; SORT @n BY nosort STORE @l",
      read: "LRANGE @l 0 -1",
    },
    {
      setup: `RPUSH @l ${numbers(100)}`,
      run: "SORT @l BY @missing* ALPHA STORE @to",
      read: "LRANGE @to 60 -1",
    },
    json('{"a":1}', "JSON.DEL @j $.a"),
    json("[1,2]", "JSON.DEL @j $[-9]"),
    json('[{"s":1},{"s":2},{}]', "JSON.DEL @j $[?(@.s!=1)]"),
    json('["a_cat","b"]', 'JSON.DEL @j $[?(@=~"^[[:alpha:]]+$")]'),
    json('{"r":{"r":1}}', 'JSON.MERGE @j $..r {"s":3}'),
    json("{}", "JSON.MSET @j $.x.y 1 @j $.a 2"),
    json("{}", "JSON.MSET @j $.a 1 @j $.a 2"),
    json('{"a":1}', "JSON.SET @j $..b 1; JSON.GET @j $.a $.a"),
    {
      setup: PENDING,
      run: "XREADGROUP GROUP g d COUNT 1 CLAIM 0 TRIES 1 DEADLETTER @dead STREAMS @s >",
      read: "XRANGE @dead - +",
    },
    {
      setup: `${PENDING}; XADD @s AT ${FUTURE_MS} * f v`,
      run: "XINFO STREAM @s PRODUCERS 10; XDELAYED @s - + MAXSIZE 1000; XADD @s AT -1 * f v",
    },
    { run: "CL.THROTTLE @t 2 7 1000000", read: "GET @t" },
    { setup: "CL.THROTTLE @t 9 10 360000 5", run: "CL.THROTTLE @t 99 10000 360000" },
    {
      setup: `SET @count ${2 ** 52}`,
      run: `KV.LOCK @a ann ${LEASE_MS} COUNTER @count; KV.LOCK @b ann ${LEASE_MS}`,
      read: "GET @a; GET @b",
    },
  ],
  uniformChecks: [
    json("{}", "JSON.SET @j $.a@b 1"),
    json('{"FORMAT":1}', "JSON.GET @j FORMAT"),
    json("{}", "JSON.MSET @j $.a {} @j $.a.b 1"),
    {
      setup: "SET @n 9007199254740994",
      run: "EVAL redis.call('SET',KEYS[2],redis.call('INCR',KEYS[1])) 2 @n @to",
      read: "GET @to",
    },
  ],
  scanWithType: [{ run: "SCAN 0 MATCH none COUNT 100000 WITHTYPE" }],
  scanWithUsage: [{ run: "SCAN 0 MATCH none COUNT 100000 WITHUSAGE" }],
  replacedDestinations: [
    { setup: "SADD @a x; SADD @to y; WATCH @w; SUNIONSTORE @to @a; MULTI; SET @done 1; EXEC" },
  ],
  // The key must expire before EXEC, but must not be removed yet. Some attempts achieve that.
  watchedExpiries: Array.from({ length: 8 }, () => ({
    setup: "WATCH @w; SET @w 1 PX 1; MULTI; SET @done 1; EXEC",
  })),
  ignoredCursors: [
    { setup: "HSET @h a 1; SADD @s a; ZADD @z 1 a", run: "HSCAN @h -1; SSCAN @s -1; ZSCAN @z -1" },
  ],
};
