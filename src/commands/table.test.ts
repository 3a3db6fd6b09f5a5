// Tests the lookup of commands by name and ID, and that the IDs in existing Raft logs do not
// change.
import { describe, expect, test } from "vitest";
import { appliedCommands } from "./internal/applied-commands.ts";
import { CommandId } from "./ids.ts";
import { CommandTable, dataCommands } from "./table.ts";

/** A change here breaks every existing Raft log. Add IDs, but never edit or remove them. */
const PINNED_IDS = `
  get=1 set=2 getset=3 getdel=4 getex=5 setnx=6 setex=7 psetex=8 mget=9 mset=10 msetnx=11 incr=12
  decr=13 incrby=14 decrby=15 incrbyfloat=16 append=17 strlen=18 getrange=19 setrange=20 substr=21
  lcs=22 msetex=23 delex=24 digest=25 increx=26 delifeq=27 setbit=41 getbit=42 bitcount=43
  bitpos=44 bitop=45 bitfield=46 bitfieldRo=47 pfadd=61 pfcount=62 pfmerge=63 pfdebug=64
  pfselftest=65 del=101 unlink=102 exists=103 touch=104 type=105 expire=106 pexpire=107
  expireat=108 pexpireat=109 ttl=110 pttl=111 expiretime=112 pexpiretime=113 persist=114
  rename=115 renamenx=116 copy=117 move=118 swapdb=119 keys=120 scan=121 randomkey=122 dbsize=123
  flushdb=124 flushall=125 objectEncoding=126 objectFreq=127 objectIdletime=128 objectRefcount=129
  sort=130 sortRo=131 dump=132 restore=133 memoryUsage=134 xidmpforget=181 exec=201
  watchVersions=202 rawReply=203 expireKeys=204 evictKeys=205 systemSet=206 once=207 record=208
  stampedOnce=209 effects=210 script=211 scriptedExec=212 scriptedOnce=213 lockSlots=214
  importSlots=215 releaseSlots=216 abortMigration=217 unlockSlots=218 prepareTxn=219
  finalizeTxn=220 abortTxn=221 cleanUpTxns=222 commitTxn=223 readKeys=225
  scriptPipeline=226 lookUpReply=227 countKeys=228 endSessions=229 endShard=230 transact=231
  queryTxnStatus=232 exportSlots=233 entryPosition=234 follow=235 readSteps=236 atomicExec=237
  readyIn=240 abandonShards=241 splitShard=242 lockTxn=243 commitParts=244 runPart=245
  evaluate=246 findToken=247 storeToken=248 lastFollowed=252
  exportValues=249 storeValue=250 receiveMember=251 takeDeadLetters=271 addDeadLetters=272
  lockAbove=273 lookUp=274 expireSlots=275 rewindClock=280 search=281 hasToken=282
  expect=283 listKeys=288 holdTxns=289
  lpush=301 rpush=302 lpushx=303 rpushx=304 lpop=305
  rpop=306 llen=307 lrange=308 lindex=309 lset=310 linsert=311 lrem=312 ltrim=313 lpos=314
  lmove=315 rpoplpush=316 lmpop=317 blpop=318 brpop=319 blmove=320 brpoplpush=321 blmpop=322
  lmovem=323 blmovem=324 hset=351 hsetnx=352 hmset=353 hget=354 hmget=355 hgetall=356 hdel=357
  hlen=358 hstrlen=359 hexists=360 hkeys=361 hvals=362 hincrby=363 hincrbyfloat=364 hrandfield=365
  hscan=366 hgetdel=376 hexpire=377 hpexpire=378 hexpireat=379 hpexpireat=380 httl=381 hpttl=382
  hexpiretime=383 hpexpiretime=384 hpersist=385 hgetex=386 hsetex=387 sadd=401 srem=402 smove=403
  sismember=404 smismember=405 scard=406 spop=407 srandmember=408 smembers=409 sinter=410
  sintercard=411 sinterstore=412 sunion=413 sunionstore=414 sdiff=415 sdiffstore=416 sscan=417
  sunioncard=418 sdiffcard=419 sexpire=420 spexpire=421 sexpireat=422 spexpireat=423 sttl=424
  spttl=425 sexpiretime=426 spexpiretime=427 spersist=428 saddex=429 zadd=451 zincrby=452 zrem=453
  zremrangebyrank=454 zremrangebyscore=455 zremrangebylex=456 zcard=457 zcount=458 zlexcount=459
  zscore=460 zmscore=461 zrank=462 zrevrank=463 zrange=464 zrevrange=465 zrangebyscore=466
  zrevrangebyscore=467 zrangebylex=468 zrevrangebylex=469 zrangestore=470 zpopmin=471 zpopmax=472
  zmpop=473 bzpopmin=474 bzpopmax=475 bzmpop=476 zrandmember=477 zscan=478 zunion=479
  zunionstore=480 zinter=481 zinterstore=482 zintercard=483 zdiff=484 zdiffstore=485 zexpire=486
  zpexpire=487 zexpireat=488 zpexpireat=489 zttl=490 zpttl=491 zexpiretime=492 zpexpiretime=493
  zpersist=494 zaddex=495 geoadd=501 geodist=502 geohash=503 geopos=504 geosearch=505
  geosearchstore=506 georadius=507 georadiusRo=508 georadiusbymember=509 georadiusbymemberRo=510
  xadd=551 xlen=552 xrange=553 xrevrange=554 xdel=555 xtrim=556 xread=557 xreadgroup=558 xack=559
  xpending=560 xclaim=561 xautoclaim=562 xsetid=563 xgroupCreate=564 xgroupSetid=565
  xgroupDestroy=566 xgroupCreateconsumer=567 xgroupDelconsumer=568 xinfoStream=569 xinfoGroups=570
  xinfoConsumers=571 xdelex=572 xackdel=573 xnack=574 xdelayed=580 releaseEntries=581 xcfgset=590
  xidmprecord=591 jsonSet=601 jsonGet=602 jsonMget=603 jsonMset=604 jsonMerge=605 jsonDel=606
  jsonForget=607 jsonType=608 jsonNumincrby=609 jsonNummultby=610 jsonArrappend=611
  jsonArrindex=612 jsonArrinsert=613 jsonArrlen=614 jsonArrpop=615 jsonArrtrim=616 jsonObjkeys=617
  jsonObjlen=618 jsonStrappend=619 jsonStrlen=620 jsonToggle=621 jsonClear=622 jsonResp=623
  jsonDebugMemory=624 throttle=641 lock=642 renew=643 unlock=644 fence=645`;

function lookup<T extends { name: string }>(table: CommandTable<T>, text: string): T | undefined {
  const bytes = Buffer.from(`g${text}t`, "latin1");
  return table.lookup(bytes, 1, bytes.length - 2);
}

describe("CommandTable", () => {
  const table = new CommandTable(dataCommands);

  test("finds every data command by its name in any case, and by its ID", () => {
    for (const command of dataCommands) {
      const mixed = command.name.replace(/./g, (letter, at: number) =>
        at % 2 === 0 ? letter.toUpperCase() : letter,
      );
      for (const name of [command.name, command.name.toUpperCase(), mixed]) {
        // A subcommand can be found only through its container.
        expect(lookup(table, name)).toBe(name.includes("|") ? undefined : command);
        expect(table.byName(name)).toBe(command);
      }
      expect(table.byId(command.id)).toBe(command);
    }
    expect(table.all).toEqual(dataCommands);
  });

  test.each([
    "",
    "g",
    "ge",
    "gett",
    "get ",
    "\0get",
    "GE\x54\x20",
    "g\xe5t",
    "ge\u0014",
    "constructor",
    "__proto__",
    "toString",
    "get|x",
    "x".repeat(100_000),
  ])("does not find %j", (name) => {
    expect(lookup(table, name)).toBeUndefined();
    expect(table.byName(name)).toBeUndefined();
  });

  test("does not treat the Kelvin sign as the letter k", () => {
    expect(table.byName("\u212aeys")).toBeUndefined();
  });

  test("finds subcommands only through their container", () => {
    const names = ["client", "client|list", "client|no-evict", "config|get"];
    const tree = new CommandTable(names.map((name) => ({ name })));
    const word = Buffer.from("LIST");
    expect(tree.lookupSubcommand("client", word, 0, 4)?.name).toBe("client|list");
    expect(tree.lookupSubcommand("client", word, 0, 3)).toBeUndefined();
    expect(tree.lookupSubcommand("config", word, 0, 4)).toBeUndefined();
    expect(lookup(tree, "client|list")).toBeUndefined();
    expect(tree.byName("CLIENT|LIST")?.name).toBe("client|list");
  });

  test("rejects a duplicate name or ID", () => {
    expect(() => new CommandTable([{ name: "a" }, { name: "a" }])).toThrow(/named a$/);
    const twice = [
      { name: "a", id: 1 },
      { name: "b", id: 1 },
    ];
    expect(() => new CommandTable(twice)).toThrow(/ID 1$/);
    expect(() => new CommandTable([{ name: "a", id: 65536 }])).toThrow("1 to 65535");
  });

  test("finds each of many similar names", () => {
    const many = Array.from({ length: 3000 }, (_, place) => ({ name: `command${place}` }));
    const large = new CommandTable(many);
    for (const entry of many) expect(lookup(large, entry.name)).toBe(entry);
  });
});

describe("command IDs", () => {
  const ids = appliedCommands.all.map(({ name, id }) => {
    const words = name.replace(/^(kvorum|kv|cl)\./, "");
    return `${words.replaceAll(/[.|_-](.)/g, (_, letter: string) => letter.toUpperCase())}=${id}`;
  });

  test("in CommandId are those of the commands with the same names", () => {
    for (const [name, id] of Object.entries(CommandId)) expect(ids).toContain(`${name}=${id}`);
    expect(appliedCommands.byId(0)).toBeUndefined();
    expect(appliedCommands.byId(65535)).toBeUndefined();
  });

  test("match those in existing logs, and each has a pin", () => {
    expect(ids.toSorted()).toEqual(PINNED_IDS.trim().split(/\s+/).toSorted());
  });
});
