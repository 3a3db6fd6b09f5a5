// Compares keyspace notifications with those of a real redis-server, command by command.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { defaultNodes, defaultShards } from "../support/sharded-mode.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { isInstalled, newerPeer, RedisServer } from "../support/redis-server.ts";
import { show } from "../support/reply.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { counts } from "../support/scale.ts";

/**
 * The client publishes to this channel after each command. All earlier notifications belong to that
 * command.
 */
const END = "__keyevent@end";
/**
 * In a cluster, the key-miss notification of a read that ran on another node arrives slightly after
 * the reply.
 */
const LATE_MS = defaultNodes > 1 ? 50 : 0;

/**
 * Command sequences that start from empty databases. Two consecutive spaces denote an empty
 * argument.
 */
const SCRIPTS = {
  strings: `
    SET a 1
    SET a 1
    SET a 2 EX 100
    SET a 2 GET NX
    SET a 3 GET
    SET b 3 GET NX
    SET b 3 KEEPTTL
    SETNX a 1
    SETNX c 1
    SETEX a 10 x
    PSETEX a 10000 x
    GETSET a y
    GETSET d y
    GETDEL d
    GETDEL d
    GETEX a EX 100
    GETEX a PERSIST
    GETEX a PERSIST
    GETEX a PXAT 5
    GETEX a EX 5
    MSET a 1 b 2 a 3
    MSETNX a 1 zz 2
    MSETNX n1 1 n2 2
    INCR a
    INCRBY a 0
    INCRBY a 3
    DECR a
    DECRBY a 3
    INCR new1
    INCRBYFLOAT a 1.5
    APPEND a x
    APPEND ax x
    APPEND ax 
    SETRANGE ax 5 hey
    SETRANGE ax 5 
    SETRANGE nax 5 hey
    INCR ax
    GET nokey
    MGET nokey a nokey2
    STRLEN nokey
    EXISTS nokey
    TTL nokey
    TYPE nokey
    DEL a b nokey
    DEL n1 n1
    UNLINK n2 c
  `,
  "bitmaps and HyperLogLogs": `
    SETBIT s 7 1
    SETBIT s 7 1
    SET k2 abc
    BITOP AND d s k2
    BITOP AND d s nokey
    BITOP AND d nokey nokey
    BITOP AND d nokey nokey
    BITFIELD s SET u8 0 5 SET u8 8 5
    BITFIELD s GET u8 0
    BITFIELD s SET u8 0 5
    BITFIELD newb GET u8 0
    BITFIELD newb INCRBY u8 0 1 OVERFLOW FAIL INCRBY u8 0 300
    PFADD h a
    PFADD h a
    PFADD h b
    PFADD h2
    PFMERGE h3 h h2
    PFMERGE h3 h h2
    PFCOUNT h h2
    PFCOUNT h
    PFCOUNT h
  `,
  "generic key commands": `
    SET a 1
    EXPIRE a 100
    EXPIRE a 50 GT
    EXPIRE nokey 50
    PEXPIRE a 100000
    EXPIREAT a 99999999999
    PEXPIREAT a 99999999999999
    PERSIST a
    PERSIST a
    EXPIRE a -1
    SET a 1
    PEXPIREAT a 1
    SET a 1
    RENAME a b
    SET a 2
    RENAME a b
    RENAME b b
    RENAMENX b c
    SET b 1
    RENAMENX b c
    RENAMENX b b
    COPY b d
    COPY b d
    COPY b d REPLACE
    COPY b d DB 3
    MOVE b 2
    SET b 1
    MOVE b 2
    TOUCH b
    SWAPDB 0 1
    SWAPDB 0 1
    RPUSH l 3 1 2
    SORT l STORE ls
    SORT l STORE ls
    SORT nokey STORE ls
    SORT nokey STORE ls
  `,
  lists: `
    RPUSH l a b c d e a b
    LPUSH l x
    LPUSHX l y
    RPUSHX l y
    LPUSHX no y
    RPUSHX no y
    LPOP l
    RPOP l
    LPOP l 2
    LPOP l 0
    LPOP no
    LPOP no 2
    LSET l 0 q
    LSET l 0 q
    LINSERT l BEFORE q z
    LINSERT l BEFORE nothere z
    LINSERT no BEFORE q z
    LREM l 1 z
    LREM l 1 zzz
    LTRIM l 0 -1
    LTRIM l 0 2
    LTRIM l 5 2
    LTRIM l 5 2
    RPUSH l a b c d e f g h i j
    LMOVE l m LEFT RIGHT
    LMOVE l m RIGHT LEFT
    LMOVE l l LEFT RIGHT
    LMOVE l l LEFT LEFT
    RPOPLPUSH l m
    RPOPLPUSH l l
    BRPOPLPUSH l m 1
    BLMOVE l m LEFT LEFT 1
    LMPOP 2 no l LEFT
    LMPOP 2 no l RIGHT COUNT 2
    BLMPOP 1 2 no l RIGHT COUNT 1
    BLPOP no l 1
    BRPOP no l m 1
    BRPOP no m 1
    DEL l
    RPUSH l a
    RPOPLPUSH l l
    RPOPLPUSH l r
    RPOP r
    RPUSH l a
    LMPOP 1 l LEFT
    RPUSH l a
    BLPOP l 0
    RPUSH l a
    LREM l 0 a
  `,
  hashes: `
    HSET h a 1
    HSET h a 1
    HSET h a 2 b 3
    HMSET h c 3
    HSETNX h a 1
    HSETNX h n 1
    HINCRBY h a 1
    HINCRBY h a 0
    HINCRBY h z 1
    HINCRBYFLOAT h a 1.5
    HGET h nofield
    HGET no x
    HGETALL no
    HDEL h a b nothing
    HDEL h nothing
    HDEL h c n z
    HDEL h c
    HINCRBY h2 a 1
    HINCRBYFLOAT h3 a 1
  `,
  sets: `
    SADD s a b c d e
    SADD s a
    SREM s zz
    SREM s a
    SPOP s
    SPOP s 2
    SPOP s 0
    SPOP no
    SPOP s 10
    SPOP s 10
    SADD s a b c
    SADD t a
    SMOVE s t a
    SMOVE s t b
    SMOVE s t nothing
    SMOVE s s c
    SMOVE s u c
    SADD {t}s a b
    SADD {t}d a b
    SMOVE {t}s {t}d a
    SMOVE {t}s {t}d b
    SADD x 1 2 3
    SADD y 2 3 4
    SINTERSTORE d x y
    SINTERSTORE d x y
    SUNIONSTORE d x y
    SDIFFSTORE d x y
    SDIFFSTORE d x x
    SDIFFSTORE d x x
    SUNIONSTORE x x y
    SREM t a b
    SREM x 1 2 3 4
    SCARD no
    SMEMBERS no
    SINTER no y
  `,
  "sorted sets and geospatial indexes": `
    ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h
    ZADD z 1 a
    ZADD z 2 a
    ZADD z NX 2 a
    ZADD z XX 2 zz
    ZADD z INCR 2 a
    ZADD z INCR 0 a
    ZINCRBY z 1 a
    ZINCRBY z 0 a
    ZINCRBY znew 0 a
    ZADD znew2 XX 0 a
    ZREM z a
    ZREM z a
    ZPOPMIN z
    ZPOPMAX z 2
    ZPOPMAX z 0
    ZPOPMAX no
    ZMPOP 2 no z MIN
    BZPOPMIN no z 1
    BZPOPMAX no z 1
    BZMPOP 1 2 no z MAX
    ZPOPMIN z 10
    ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h
    ZREMRANGEBYRANK z 0 0
    ZREMRANGEBYRANK z 100 200
    ZREMRANGEBYSCORE z 2 2
    ZREMRANGEBYLEX z [c [c
    ZREMRANGEBYSCORE z 0 100
    ZADD z 1 a 2 b
    ZADD y 1 a 2 c
    ZUNIONSTORE d 2 z y
    ZUNIONSTORE d 2 z y
    ZINTERSTORE d 2 z y
    ZDIFFSTORE d 2 z y
    ZDIFFSTORE d 2 z z
    ZDIFFSTORE d 2 z z
    ZRANGESTORE d z 0 -1
    ZRANGESTORE d z 0 -1
    ZRANGESTORE d z 10 -1
    ZRANGESTORE d z 10 -1
    ZREM z a b
    ZSCORE no a
    GEOADD g 13.36 38.11 P 15.08 37.5 C
    GEOADD g 13.36 38.11 P
    GEOADD g 13.4 38.11 P
    GEOSEARCHSTORE gs g FROMMEMBER P BYRADIUS 500 km
    GEOSEARCHSTORE gs g FROMMEMBER P BYRADIUS 500 km
    GEOSEARCHSTORE gs g FROMLONLAT 0 0 BYRADIUS 1 m
    GEOSEARCHSTORE gs g FROMLONLAT 0 0 BYRADIUS 1 m
    GEORADIUS g 15 37 200 km STORE gr
    GEORADIUS g 15 37 200 km STOREDIST gr
    GEORADIUS g 0 0 1 m STORE gr
    GEORADIUSBYMEMBER g P 200 km STORE gr
    GEORADIUSBYMEMBER g P 200 km
  `,
  streams: `
    XADD x 1-1 a 1
    XADD x 2-1 a 1
    XADD x 3-1 a 1
    XADD x MAXLEN 2 4-1 a 1
    XADD x MAXLEN 20 5-1 a 1
    XADD x NOMKSTREAM 5-2 a 1
    XADD xno NOMKSTREAM 5-2 a 1
    XDEL x 5-1
    XDEL x 5-1
    XTRIM x MAXLEN 2
    XTRIM x MAXLEN 2
    XSETID x 9-1
    XGROUP CREATE x g 0
    XGROUP CREATE x g 0
    XGROUP CREATE xx g 0 MKSTREAM
    XGROUP SETID x g 0
    XGROUP CREATECONSUMER x g c
    XGROUP CREATECONSUMER x g c
    XREADGROUP GROUP g c2 COUNT 1 STREAMS x >
    XREADGROUP GROUP g c2 COUNT 1 STREAMS x >
    XREADGROUP GROUP g c2 COUNT 1 STREAMS x >
    XREADGROUP GROUP g c33 COUNT 1 STREAMS x 0
    XCLAIM x g c4 0 4-1
    XCLAIM x g c4 0 4-1 FORCE
    XAUTOCLAIM x g c6 0 0
    XACK x g 4-1
    XGROUP DELCONSUMER x g c
    XGROUP DELCONSUMER x g c
    XGROUP DESTROY x g
    XGROUP DESTROY x g
    XTRIM x MAXLEN 0
    DEL x xx
  `,
  "FLUSHDB and FLUSHALL": `
    SET a 1
    FLUSHDB
    SET a 1
    FLUSHALL
  `,
} as const;

/** Command sequences that require Redis 8.8. */
const NEWER_SCRIPTS = {
  "overwritten values": `
    RPUSH l a
    SET l 1
    RPUSH m a
    MSET m 1 {m}q 1 {m}q 2 m 2
    SET q 1
    MSETEX 2 m 1 r 1
    INCREX m BYFLOAT 1
    RPUSH k 1
    RENAME q k
    RPUSH n 1
    COPY n k REPLACE
    COPY n k REPLACE
    BITOP NOT k m
    SADD s 1
    SUNIONSTORE k s
    ZUNIONSTORE k 1 k
    ZRANGESTORE s k 0 -1
    SORT n STORE s
  `,
  "expiring hash fields": `
    HSETEX h EX 100 FIELDS 3 a 1 a 2 b 1
    HSETEX h FIELDS 2 c 1 d 1 EX 100
    HSETEX h EXAT 1 FIELDS 3 a 1 x 2 x 3
    HGETEX h FIELDS 2 b b PERSIST
    HSETEX h EXAT 1 FIELDS 3 b 1 c 1 d 1
    HSET a|b  1 1:a,b 2
    HDEL a|b  1:a,b
  `,
} as const;

/**
 * In these templates, `a|b` picks one alternative and `_` separates its arguments. Times are in the
 * past or far in the future.
 */
const NAMES = "FIELDS_2_a_b|FIELDS_1_c|FIELDS_3_a_a_d|FIELDS_4_b_c_d_b|FIELDS_2_a";
const PAIRS = "a_1|b_x_c_2|d_1_a_2_d_3|a";
const FIELD_LINES = [
  `HSET|HMSET h|h|h|string ${PAIRS}`,
  "HSETNX|HINCRBY|HINCRBYFLOAT h a|b|c|d 1",
  "HDEL h a|b_c|d_d_a",
  `HEXPIREAT h|h|h|string 4000000000|4000000001|1|x ||NX|XX|GT|LT ${NAMES}`,
  `HPEXPIREAT h 4000000000000|4000000000500|1 ||NX|XX|GT|LT ${NAMES}`,
  `HEXPIRE|HPEXPIRE h 0 ||NX|XX|GT|LT ${NAMES}`,
  `HPERSIST|HPERSIST|HGETDEL h ${NAMES}`,
  `HGETEX h |PERSIST|EXAT_4000000000|EXAT_1 ${NAMES}`,
  "HSETEX h ||FNX|FXX |KEEPTTL|EXAT_4000000001 FIELDS_1_a_1|FIELDS_3_b_1_c_2_b_3",
  "SET string 1",
];
const SHARD_COUNTS = [...new Set([defaultShards, 4])];
const COMMANDS = counts.differentialEventCommands;

/**
 * A connection that sends commands to one server, and a second connection that subscribes to its
 * notifications.
 */
class ObservedServer {
  readonly client: RespConnection;
  readonly subscriber: RespConnection;

  private constructor(client: RespConnection, subscriber: RespConnection) {
    this.client = client;
    this.subscriber = subscriber;
  }

  static async open(
    server: { connect(): Promise<RespConnection> },
    classes = "AKEnm",
  ): Promise<ObservedServer> {
    const side = new ObservedServer(await server.connect(), await server.connect());
    await side.client.call("CONFIG", "SET", "notify-keyspace-events", classes);
    await side.subscriber.call("PSUBSCRIBE", "__*key*");
    return side;
  }

  /** Runs a command and returns the notifications that it caused. */
  async eventsOf(args: readonly string[]): Promise<string> {
    await this.client.call(...args);
    if (LATE_MS > 0) await pause(LATE_MS);
    await this.client.call("PUBLISH", END, "");
    const heard: string[] = [];
    for (;;) {
      const [, , channel, data] = (await this.subscriber.read()).items;
      if (channel!.text === END) return heard.join("\n");
      heard.push(`${show(channel!)} ${show(data!)}`);
    }
  }
}

/**
 * Runs a command sequence on both servers, starting from empty databases. Returns the commands
 * whose notifications differ.
 */
async function differences(
  ours: ObservedServer,
  theirs: ObservedServer,
  script: string,
): Promise<object[]> {
  const found: object[] = [];
  for (const side of [ours, theirs]) await side.client.call("FLUSHALL");
  for (const line of script.split("\n").slice(1, -1)) {
    const args = line.slice(4).split(" ");
    const [mine, other] = [await ours.eventsOf(args), await theirs.eventsOf(args)];
    if (mine !== other) found.push({ line, mine, other });
  }
  return found;
}

const withRedis = describe.skipIf(!isInstalled("redis-server")).each(SHARD_COUNTS);

withRedis("keyspace notifications match Redis (shards: %i)", (shards) => {
  let lab: Lab;
  let ours: ObservedServer;
  let theirs: ObservedServer;

  beforeAll(async () => {
    lab = new Lab();
    ours = await ObservedServer.open(await KvorumServer.start(lab, { shards }));
    theirs = await ObservedServer.open(await RedisServer.start(lab));
  });

  afterAll(async () => {
    await lab.close();
  });

  test.each(Object.entries(SCRIPTS))("for %s", async (_name, script) => {
    expect(await differences(ours, theirs, script)).toEqual([]);
  });

  test("for a transaction and for RESTORE", async () => {
    for (const side of [ours, theirs]) {
      await side.client.call("FLUSHALL");
      await side.client.call("SET", "a", "1");
    }
    const { text } = await theirs.client.call("DUMP", "a");
    const bytes = Buffer.from(text, "latin1");
    const words = [
      ["RESTORE", "b", "0", bytes],
      ["RESTORE", "b", "0", bytes, "REPLACE"],
      ["RESTORE", "b", "1", bytes, "REPLACE", "ABSTTL"],
      ["MULTI"],
      ["INCR", "n"],
      ["INCR", "n"],
      ["SADD", "s", "x"],
      ["SADD", "s", "x"],
      ["LPUSH", "n", "x"],
      ["DEL", "n"],
      ["EXEC"],
    ];
    const hear = async (side: ObservedServer): Promise<string> => {
      await side.client.pipeline(words);
      return side.eventsOf(["PING"]);
    };
    expect(await hear(ours)).toBe(await hear(theirs));
  });

  test("for a script, without duplicates", async () => {
    const script = "redis.call('set', KEYS[1], 1) redis.call('incr', KEYS[1]) return 'done'";
    for (const side of [ours, theirs]) await side.client.call("FLUSHALL");
    const args = ["EVAL", script, "1", "a"];
    const [mine, other] = [await ours.eventsOf(args), await theirs.eventsOf(args)];
    expect(mine).toContain("incrby");
    expect(mine).toBe(other);
  });
});

const newer = newerPeer("redis-server");
const withNewer = describe.skipIf(newer === null).each(SHARD_COUNTS);

withNewer("subkey and overwrite notifications match Redis 8.8 (shards: %i)", (shards) => {
  const classes = "AKEnocSTIV";
  let lab: Lab;
  let ours: ObservedServer;
  let theirs: ObservedServer;

  beforeAll(async () => {
    lab = new Lab();
    ours = await ObservedServer.open(await KvorumServer.start(lab, { shards }), classes);
    theirs = await ObservedServer.open(await RedisServer.start(lab, [], newer!), classes);
  });

  afterAll(async () => {
    await lab.close();
  });

  test.each(Object.entries({ ...SCRIPTS, ...NEWER_SCRIPTS }))("for %s", async (_name, script) => {
    expect(await differences(ours, theirs, script)).toEqual([]);
  });

  test("for random commands on hash fields", async () => {
    const random = new SimRandom(1);
    const pick = (items: readonly string[]): string => items[random.between(0, items.length - 1)]!;
    const lines = Array.from({ length: COMMANDS }, () => {
      const words = pick(FIELD_LINES)
        .split(" ")
        .flatMap((word) => pick(word.split("|")).split("_"));
      return `    ${words.filter((word) => word !== "").join(" ")}\n`;
    });
    expect(await differences(ours, theirs, `\n${lines.join("")}`)).toEqual([]);
  });

  test("for a key with a line break, and for RESTORE", async () => {
    await theirs.client.call("SET", "dumped", "1");
    const payload = Buffer.from((await theirs.client.call("DUMP", "dumped")).text, "latin1");
    await theirs.eventsOf(["PING"]);
    const hear = async (side: ObservedServer): Promise<string> => {
      await side.client.call("HSET", "a\nb", "f", "1");
      await side.client.call("RESTORE", "a\nb", "0", payload, "REPLACE");
      return side.eventsOf(["PING"]);
    };
    const mine = await hear(ours);
    expect(mine).toContain("type_changed");
    expect(mine).toBe(await hear(theirs));
  });

  test("for fields that reach their expiry time", async () => {
    const hear = async (side: ObservedServer): Promise<string> => {
      let heard = await side.eventsOf(["HSETEX", "timed", "PX", "200", "FIELDS", "1", "a", "1"]);
      while (!heard.includes(":del")) {
        await pause(20);
        heard += await side.eventsOf(["PING"]);
      }
      return heard.replaceAll("\n", "");
    };
    const [mine, other] = await Promise.all([hear(ours), hear(theirs)]);
    expect(mine).toContain("hexpired|1:a");
    expect(mine).toBe(other);
  });
});
