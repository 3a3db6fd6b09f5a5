// The operations of the breadth benchmark. `A/B` stands for one row with each of these commands,
// and `;` separates the commands of one operation. data.ts has the keys and the upper-case words.
// `@` counts the operations on one copy of the data, and `PAYLOAD` is the `DUMP` of the key.

/** Operations whose cost does not depend on the size of the data. */
export const ON_SMALL_DATA = `
setnx new v, setex/psetex a 90000 v, set a v nx, set a v xx get ex 90, getex a ex 90, strlen a
mget m0 m1 m2 m3 m4 m5 m6 m7 m8 m9, mset a v b v n v short v other v, msetnx new v new2 w
msetex 2 a v b w ex 90, incr/decr/increx n, incrby/decrby n 2, incrbyfloat n 0.5, delex a
lcs short other, lcs short other idx withmatchlen, exists/touch l h, type/ttl/pttl timed
expiretime/pexpiretime/persist timed, expire/pexpire a 90000, expireat a 4000000000
pexpireat a 4000000000000, randomkey/dbsize, object encoding h, object idletime/refcount h
hlen h, hsetnx h new v, llen l, scard s, zcard z, xlen x, getbit a 9, setbit a 9 1
bitfield a overflow sat incrby u8 0 200, bitfield_ro a get u8 0
xdel x 1 9, xack x group 1 9, xsetid x 99999, xcfgset x idmp-maxsize 5, xadd x idmp p i * f v
xidmprecord x p i 2-0, xdelex x delref ids 2 1 9, xackdel x group ids 2 1 9
xgroup create new group 0 mkstream, xgroup setid x group 5, xgroup destroy x group
xgroup createconsumer x group d, xgroup delconsumer x group c, xnack x group fail ids 2 1 9
xclaim x group d 0 1 4 9, xinfo stream/groups x, xinfo consumers x group
ping, echo v, select 0, hello 2, reset, time, role, lastsave, wait 0 0, waitaof 0 0 0, lolwut
auth default secret, acl whoami/users/list/cat/genpass/log, acl getuser default
acl dryrun default get a, client id/info/list/getname/getredir/trackinginfo, client setname app
client setinfo lib-name app, client no-evict/no-touch off, client tracking on; client tracking off
command, command count/list/docs, command info/docs get, command getkeys/getkeysandflags set a v
config get maxmemory, config get *, info, info server/memory/replication/keyspace/everything
move a 1; select 1; del a; select 0, swapdb 2 3, select 2; set a v; flushdb; select 0
client tracking on optin; client caching yes; client tracking off, memory doctor
slowlog len/get, latency latest/histogram, memory stats, module list, multi; discard
multi; set a v; incr n; exec, watch a; unwatch, watch n; get n; multi; set n 1; exec
publish/spublish nobody v, subscribe c; unsubscribe c, psubscribe c*; punsubscribe c*
ssubscribe c; sunsubscribe c, pubsub channels/numpat/shardchannels, pubsub numsub/shardnumsub c
eval/eval_ro <trivial> 0, evalsha/evalsha_ro #trivial 0, script load <trivial>
script exists #trivial, fcall/fcall_ro trivial 0, function list/stats/dump
evalsha #counter 1 n, evalsha #failure 1 l, evalsha #cjson 0, evalsha #cmsgpack 0
evalsha #struct 0, evalsha #bit 0, evalsha #strings 0, evalsha #tables 0, evalsha #sha1 0`;

/** Reads, and writes that can run many times on one copy of the data. They get both sizes. */
export const REPEATABLE = `
get/digest/bitcount a, getrange/substr a 5 -5, set/getset a VALUE, append a v, setrange a 9 v
bitpos a 1, bitcount a 5 -5 bit, bitop and/xor new a b, bitop not new a, keys m1*
scan 0 count COUNT, scan 0 match *9?1* count COUNT, scan 0 type zset count COUNT
hset/hmset h m@ v new@ w, hdel/hget/hstrlen/hexists h m@, hmget h m@ m1@ m9, hgetall/hkeys/hvals h
hincrby/hincrbyfloat h n 2, hrandfield h 5 withvalues, hscan h 0 count COUNT
hscan h 0 match m1* count COUNT, hexpire/hpexpire h 90000 fields 1 m@
hexpireat h 4000000000 fields 1 m@, hpexpireat h 4000000000000 fields 1 m@
hgetdel/httl/hpttl/hexpiretime/hpexpiretime/hpersist ht fields 1 m@, hgetex h ex 90 fields 1 m@
hsetex h ex 90 fields 1 m@ v, lpush/rpush/lpushx/rpushx l v, lpop/rpop l, lpop l 9
blpop/brpop new l 0, lindex l 9, lrange l 0 -1, lpos l m3, lset l 9 v, linsert l after m3 v
lrem l 0 m@, lmove l l2 left right, rpoplpush l l2, blmove l l2 right left 0, brpoplpush l l2 0
lmpop 2 new l left count 9, blmpop 0 2 new l right count 9, sadd s new@, srem/sismember s m@
smismember s m@ m1@ new, smove s s2 m@, smembers s, smembers ints, spop/srandmember s
spop/srandmember s 9, sscan s 0 count COUNT, sinter/sunion/sdiff s s2
sinter/sunion/sdiff ints evens, sintercard 2 s s2, sinterstore/sunionstore/sdiffstore new s s2
zadd z 5@ new@, zadd z gt ch 900 m@, zincrby z 9 m@, zrem/zscore/zrank/zrevrank z m@
zmscore z m@ m1@, zcount z 2 150, zrange/zrevrange z 0 -1, zrange z 0 -1 withscores
zrangebyscore z 2 150, zrevrangebyscore z 150 2 withscores, zlexcount/zrangebylex z2 - [m3
zrevrangebylex z2 + - limit 2 9, zrangestore new z 0 -1, zpopmin/zpopmax z, zrandmember z 9
bzpopmin/bzpopmax new z 0, zmpop 1 z min count 9, bzmpop 0 1 z max count 9, zscan z 0 count COUNT
zunion/zinter/zdiff/zintercard 2 z z2, zunionstore/zinterstore/zdiffstore new 2 z z2
geoadd g 1.@ 1 new@, geodist/geohash/geopos g m1 m2, georadius/georadius_ro g 1 1 150 km asc
geosearch g frommember m1 bybox 90 90 km withdist, georadiusbymember/georadiusbymember_ro g m1 50 km
geosearchstore new g fromlonlat 1 1 byradius 150 km count 9, xadd x * f v
xadd x maxlen COUNT * f v
xrange x - +, xrevrange x + - count 9, xread count 9 streams x 5, xpending x group
xreadgroup group idle c count 9 streams x >, xreadgroup group group c streams x 0
xpending x group - + 20, xautoclaim x group d 0 0 count 9, xinfo stream x full, pfadd p new@
pfcount p, pfadd p new@; pfcount p, pfcount p p2, pfmerge new p p2, dump a, dump l, dump h, dump s
dump z, dump x, memory usage h, sort l alpha desc store new, sort_ro ints
sort_ro l by * get * alpha, evalsha #reply 1 l`;

/** Writes that need a new copy of the data each time. They get both sizes. */
export const CONSUMING = `
getdel/del a, del/unlink h, del z, rename/copy a new, renamenx/copy z new, copy h new
hset new FIELDS, rpush new MEMBERS, sadd new MEMBERS, sadd new INTEGERS, zadd new SCORED
geoadd new PLACES, pfadd new MEMBERS, hdel h MEMBERS, srem s MEMBERS, zrem z MEMBERS, ltrim l 5 9
zremrangebyrank/zremrangebyscore z 2 900, zremrangebylex z2 - [m5, xtrim x maxlen 5
restore a 0 PAYLOAD replace, restore l 0 PAYLOAD replace, restore h 0 PAYLOAD replace
restore s 0 PAYLOAD replace, restore z 0 PAYLOAD replace, restore x 0 PAYLOAD replace`;

const RECORD = "{id=7,name='Ada Lovelace',tags={'a','b','c'},score=12.5,active=true}";

/** The scripts by name. In an operation, `<name>` is the source, and `#name` its digest. */
export const SCRIPTS: Readonly<Record<string, string>> = {
  trivial: "return 1",
  counter: "local n = redis.call('incr', KEYS[1]) redis.call('expire', KEYS[1], 90) return n",
  failure: "return type(redis.pcall('incr', KEYS[1])) .. tostring(pcall(error, 'no'))",
  reply: "return redis.call('lrange', KEYS[1], 0, -1)",
  cjson: `return cjson.decode(cjson.encode(${RECORD})).id`,
  cmsgpack: `return cmsgpack.unpack(cmsgpack.pack(${RECORD})).id`,
  struct: "return (struct.unpack('>I4dc3', struct.pack('>I4dc3', 7, 0.5, 'abc')))",
  bit: "local n = 1 for i = 1, 20 do n = bit.band(bit.bxor(n, bit.lshift(n, 5)), 255) end return n",
  strings: "return string.format('%s:%d', ('a b c d'):gsub('%s', '-')):upper():match('%u.*')",
  tables: `local t = {} for i = 1, 50 do t[i] = i * 37 % 50 end
    table.sort(t) return table.concat(t, ',')`,
  sha1: "return redis.sha1hex('some text')",
};

export const FUNCTIONS = `#!lua name=breadth
redis.register_function{
  function_name='trivial', callback=function() return 1 end, flags={'no-writes'}}`;
