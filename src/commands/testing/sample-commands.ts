// Sample data of every type, and at least one call of every data command on it.

const many = (count: number, make: (n: number) => string, separator = " "): string =>
  Array.from({ length: count }, (_, n) => make(n + 1)).join(separator);

/** Returns the commands that create the data. Each collection has about `size` elements. */
export function sampleData(owner: string, size: number): string[] {
  const text = (n: number): string => `${owner}-${n}`.padEnd(120, ".");
  const name = (n: number): string => (n <= 3 ? `m${n}` : text(n));
  const fields = many(size, (n) => `"f${n}":{"n":${n},"t":"${text(n)}","a":[1,2],"b":true}`, ",");
  return `mset a ${text(1)} b ${text(2)} n ${size} w1 ${owner} w2 ${size}
pfadd p ${many(size, name)}
pfadd p2 ${owner}
kv.lock lock me 9000
rpush l ${many(size, name)}
rpush l2 ${many(size, text)}
hset h n 1 ${many(size, (n) => `m${n} ${text(n)}`)}
hpexpire h 9000 fields 1 m2
sadd s ${many(size, name)}
sadd s2 ${many(size, (n) => name(2 * n))}
spexpire s 9000 members 1 m2
sadd ints ${many(size, String)}
zadd z ${many(size, (n) => `${n} ${name(n)}`)}
zadd z2 ${many(size, (n) => `0 ${name(2 * n)}`)}
zpexpire z 9000 members 1 m2
geoadd g ${many(size, (n) => `${n / size} 1 ${name(n)}`)}
json.set j $ {${fields}}
${many(size, (n) => `xadd x ${n} f ${text(n)}\nxadd x2 ${n} f ${text(n)}`, "\n")}
${many(3, (n) => `xadd x delay ${n}000 * f ${text(n)}`, "\n")}
xgroup create x g 0
xgroup create x g2 0
xreadgroup group g c count 9 streams x >
xreadgroup group g ${owner} count 3 streams x >
xdel x 4`.split("\n");
}

/** `A/B` stands for one call with each of these names. */
const CALLS = `
get/strlen/getdel/digest/delex a, mget a b, getrange/substr a 0 9, set a v get, getex a ex 9
getset/setnx/append/delifeq a v, setex/psetex/setrange a 9 v, mset/msetnx new v a w
msetex 2 a v b w nx, lcs a b idx withmatchlen, lcs a b, incr/decr/increx n
incrby/decrby/incrbyfloat n 2, cl.throttle new 5 1 9, kv.lock new me 900, kv.renew lock me 900
kv.unlock lock me, kv.fence lock 1, del/unlink/exists/touch l h, rename/renamenx/copy z new
type/ttl/pttl/expiretime/pexpiretime/persist/kv.record h, move h 5
expire/pexpire/expireat/pexpireat h 9, swapdb 0 1, randomkey/dbsize/pfselftest/flushdb/flushall
keys l*
scan 0 match z* type zset, scan 0
hset/hmset h m1 v new w, hsetnx h new v, hdel/hmget h m1 m2 m9, hget/hstrlen/hexists h m1
hgetall/hkeys/hvals/hlen h, hincrby/hincrbyfloat h n 2, hrandfield h -5 withvalues
hscan h 0 match m1* novalues, hscan h 0, hexpire/hpexpire/hexpireat/hpexpireat h 9 fields 2 m1 m2
hgetdel/httl/hpttl/hexpiretime/hpexpiretime/hpersist h fields 2 m1 m2
hgetex h ex 9 fields 2 m1 m2, hsetex h fxx keepttl fields 2 m1 v m2 w
lpush/rpush/lpushx/rpushx l v w, lpop/rpop/lindex l 9, blpop/brpop new l 0, llen l, lrange l 0 -1
lpos l m2 rank -1 count 2, lpos l m3, lset l 9 v, linsert l after m3 v, lrem l 0 m2, ltrim l 5 -5
lmove l l2 left right, rpoplpush l l2, blmove l l2 right left 0, brpoplpush l l2 0
lmovem l l2 left right count 9 obo, blmovem l l2 right left 0 exactly 9 bulk
lmpop 2 new l left count 9, blmpop 0 2 new l right count 9
sadd/srem/smismember s m1 m2 new, smove s s2 m1, sismember s m1, scard/smembers s, smembers ints
spop/srandmember s 9, sscan ints 0, sscan s 0, saddex s ex 9 members 2 m1 new
sexpire/spexpire/sexpireat/spexpireat s 9 members 2 m1 m2
sttl/spttl/sexpiretime/spexpiretime/spersist s members 2 m1 m2, sinter/sunion/sdiff s s2
sintercard/sunioncard/sdiffcard 2 s s2, sinterstore/sunionstore/sdiffstore new s s2
zadd z gt ch 20 m1 5 new, zincrby z 9 m1, zrem/zmscore z m1 m2, zcard z, zscore/zrank/zrevrank z m3
zremrangebyrank/zremrangebyscore/zcount/zrange/zrevrange/zrangebyscore z 2 15
zremrangebylex/zlexcount/zrangebylex z2 - [m, zrevrangebylex z2 + - limit 2 9
zrevrangebyscore z 15 2 withscores, zrangestore new z 2 15, zpopmin/zpopmax/zrandmember z 9
bzpopmin/bzpopmax new z 0, zmpop 1 z min count 9, bzmpop 0 1 z max count 9, zscan z 0
zexpire/zpexpire/zexpireat/zpexpireat z 9 members 2 m1 m2, zaddex z ex 9 members 2 7 m1 8 new
zttl/zpttl/zexpiretime/zpexpiretime/zpersist z members 2 m1 m2
zunion/zinter/zdiff/zintercard 2 z s2, zunionstore/zinterstore/zdiffstore new 2 z z2
geoadd g 2 2 m1 3 3 new, geodist/geohash/geopos g m1 m2, georadius/georadius_ro g 0 1 90 km asc
geosearch g frommember m1 bybox 90 90 km withdist, georadiusbymember/georadiusbymember_ro g m1 50 km
geosearchstore new g fromlonlat 0 1 byradius 90 km count 9
xadd x delay 500 * f v, xadd x idmp p i maxlen 9 * f v, xadd x * f v, xlen x, xdel x 1 9
xtrim x maxlen 5 delref, xtrim x minid 15 acked, xsetid x2 99, xcfgset x idmp-maxsize 5
xidmprecord x p i 2-0, xidmpforget x 2-0, xdelex x delref ids 2 1 9, xackdel x g ids 2 1 9
xrange/xdelayed x - +, xdelayed x - + maxsize 9, xrevrange x + - count 9, xread streams x x2 5 9
xreadgroup group g c count 9 streams x >, xreadgroup group g c streams x 0
xreadgroup group g d claim 0 streams x >, xgroup create new g 0 mkstream, xgroup setid x g 5
xgroup destroy x g, xgroup createconsumer x g d, xgroup delconsumer x g c, xack x g 1 9
xpending x g, xpending x g idle 5 - + 5 c, xpending x g - + 20, xnack x g fail ids 2 1 9 delay 50
xnack x g fail ids 2 1 9 tries 1 deadletter x2, xclaim x g d 0 1 4 15 force justid retrycount 7
xautoclaim x g d 0 0, xclaim x g d 0 1 4 15, xinfo stream x full, xinfo stream x, xinfo groups x
xinfo consumers x g
json.set/json.merge j $.f9 {"n":0}, json.mset j $.f1.n 0 new $ 1 j $.f9.n 0
json.del/json.forget/json.get/json.type/json.strlen/json.mget j $.*.t
json.get j $[?(@.t=~"-1")].n, json.arrlen/json.clear/json.arrpop j $.*.a
json.objlen/json.objkeys/json.resp j, json.arrindex/json.arrappend j $.*.a 2, json.debug memory j
json.numincrby/json.nummultby j $.*.n 2, json.strappend j $.*.t "v", json.toggle j $.*.b
json.arrinsert/json.arrtrim j $.*.a 1 1
setbit a 9 1, getbit/bitpos a 1, bitcount a, bitop xor new a b n, bitop not new a
bitfield a overflow sat incrby u8 0 200, bitfield_ro a get u8 0, pfadd p v w, pfcount/pfmerge p2 p
pfdebug encoding p, object encoding h, object freq h, object idletime h
object refcount h, dump h, dump x, dump j, dump z, restore h 0 PAYLOAD replace, memory usage a
sort l alpha desc store new, sort_ro ints by w* get w* alpha`;

/** `PAYLOAD` stands for the result of a `DUMP`. Related commands are adjacent. */
export const SAMPLE_CALLS: readonly string[] = CALLS.trim()
  .split(/, |\n/)
  .flatMap((line) => {
    const [names, ...rest] = line.split(" ");
    return names!.split("/").map((name) => [name, ...rest].join(" "));
  });
