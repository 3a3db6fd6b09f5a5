// Generates random writes with every command, on a few keys that often expire.
import type { DataCommand } from "../../../commands/command.ts";
import { appliedCommands } from "../../../commands/internal/applied-commands.ts";
import { VERSION_BYTES, writeVersion } from "../../../commands/internal/evict-keys.ts";
import { encodeOperation, OperationBuffer } from "../../../commands/internal/operation.ts";
import { argsOf, type TestArgument } from "../../../commands/testing/command-tester.ts";
import { DATABASE_COUNT } from "../../../storage/keyspace.ts";
import type { Args } from "../../../resp/args.ts";
import type { ShardTester } from "../../testing/shard-tester.ts";
import { DirectKeyspace, textOf } from "./mirror.ts";

/**
 * Command templates. `$s` is a string key (other letters for other types), and `$k` is any key.
 * `a|b` picks one alternative, and `_` separates the arguments within it.
 */
const REDIS_7_COMMANDS = `
set $s $v, set $k $v |nx|xx |get |$expiry|keepttl, setnx $s $v, getset $s $v, getdel $s
setex $s 1 $v, psetex $s $ms $v, getex $s $expiry|persist, mset $s $v $s $v, msetnx $s $v $s $v
set $s $n px $ms, incr $s, decr $s, incrby $s $n, decrby $s $n, incrbyfloat $s 0.25, append $s $v
setrange $s $n $v, setbit $s $n 0|1, bitfield $s incrby u4 $n 3, bitop and|xor $s $s $s
pfadd $p $v $v, pfmerge $p $p $p, pfdebug todense $p
del $k $k, unlink $k, expire $k 1|0 |nx|gt, pexpire $k $ms, pexpire $k $ms, expireat $k $sec
pexpireat $k $at, persist $k, rename $r $r, renamenx $r $r, copy $r $r |db_1|db_2_db_1 |replace
move $r 0|1, restore $r 0|$ms $payload |replace, sort $l|$t alpha store $l
lpush $l $v $v, rpush $l $v $v $v, lpushx $l $v, rpushx $l $v, lpop $l |$n, rpop $l |$n
lset $l $i $v, linsert $l before|after $v $v, lrem $l $i $v, ltrim $l $i $i
lmove $l $l $end $end, blmove $l $l $end $end 0, rpoplpush $l $l, brpoplpush $l $l 0
blpop $l $l 0, brpop $l $l 0, lmpop 2 $l $l $end |count_2, blmpop 0 2 $l $l $end |count_2
hset $h $f $v $f $n $f $v, hmset $h $f $n, hsetnx $h $f $v, hdel $h $f $f, hincrby $h $f $n
hincrbyfloat $h $f 0.5
sadd $t $v $v $v, sadd $t $f $f, srem $t $v, spop $t |$n, smove $t $t $f, sinterstore $t $t $t
sunionstore $t $t $t, sdiffstore $t $t $t
zadd $z |nx|xx|gt |ch $n $v $n $f, zadd $z 1 $f 1 $f, zadd $z |xx|lt incr 0.1 $f
zincrby $z 1e17|0.3 $f
zrem $z $f, zremrangebyrank $z $i $i, zremrangebyscore $z $n $n, zremrangebylex $z - +
zpopmin $z |$n, zpopmax $z |$n, bzpopmin $z $z 0, bzpopmax $z $z 0, zmpop 2 $z $z min|max |count_2
bzmpop 0 2 $z $z min|max, zrangestore $z $z 0 $i, zunionstore $z 2 $z $t, zinterstore $z 2 $z $z
zdiffstore $z 2 $z $z, geoadd $g 13.$n 52.$n $f, geoadd $g 13 52 a
geosearchstore $z $g fromlonlat 13 52 byradius 50 km
georadius $g 13 52 50 km store $z |storedist_$z
georadiusbymember $g a 50 km store $z
xadd $x * $f $v, xadd $x * $f $v, xadd $x |nomkstream |maxlen_~_5|minid_$id 1-* $f $v
xadd $x 1-* $f $v, xadd $x maxlen 4 * $f $v, xdel $x $id $id, xtrim $x maxlen_$n|minid_~_$id_limit_1
xsetid $x $at-0, xgroup create $x $group 0|$ mkstream, xgroup create $x $group 0 mkstream
xgroup setid $x $group 0|$, xgroup destroy $x other, xgroup createconsumer $x $group $f
xgroup delconsumer $x $group $f, xreadgroup group $group $f count 2 |noack streams $x >
xreadgroup group $group $f streams $x $x >|0 >|0, xreadgroup group $group $f streams $x >|0
xack $x $group $id $id, xclaim $x $group $f 0|100 $id $id |idle_50 |force |justid |lastid_$id
xautoclaim $x $group $f 0|100 0 |count_2 |justid`;

const NEWER_COMMANDS = `
json.set $j . {"a":[1,2,"$v"],"n":$n,"s":"","b":true} |nx, json.merge $j . {"$f":{"n":1},"s":"$v"}
json.mset $j . {"a":[1],"n":1,"s":"","b":true} $j .$f "$v", json.del $j .|.$f, json.forget $j ..n
json.numincrby $j ..n 0.5, json.nummultby $j ..n $n, json.strappend $j .s "$v", json.toggle $j .b
json.clear $j .a|.n, json.arrappend $j .a "$v" $n, json.arrinsert $j .a $i 1, json.arrpop $j .a $i
json.arrtrim $j .a $i $i, json.mset $j .n 1 $j [?(@==1)] 2 $j .x.y 3, json.del $j .*
set $s $v ifeq|ifne $v, msetex 2 $s $v $s $v |nx |$expiry|keepttl, delex $s |ifne_$v
lmovem $l $l $end $end |count_3_obo|count_2_bulk|exactly_2_obo, set one a, delifeq one a
blmovem $l $l $end $end 0 |count_2_obo|exactly_3_bulk
increx $s |byint_2|byfloat_0.5 |$expiry|persist, hgetdel $h $fields
cl.throttle $s 2 3 1 |$n, kv.lock $s ann $ms |counter_$s, kv.lock held ann|ben 1000
kv.renew held ann|ben $ms, kv.unlock held ann|ben
hexpire $h 1|0 |nx|gt $fields, hpexpire $h $ms $fields, hpexpire $h $ms |xx|lt $fields
hexpireat $h $sec|0 $fields, hpexpireat $h $at $fields, hpersist $h $fields
hgetex $h |$expiry|persist $fields, hsetex $h |fnx|fxx |$expiry|keepttl fields 2 $f $n $f $v
saddex $t |mnx|mxx |$expiry|keepttl $members, saddex $t px $ms $members, spersist $t $members
sexpire $t 1|0 |nx|gt $members, spexpire $t $ms $members, sexpireat $t $sec $members
spexpireat $t $at $members, zaddex $z |mnx|mxx |$expiry|keepttl members 2 $n $f $n $f
zaddex $z px $ms members 2 $n $f $n $v, zpersist $z $members, zexpire $z 1|0 |nx|gt $members
zpexpire $z $ms $members, zexpireat $z $sec $members, zpexpireat $z $at $members
hsetex $h px $ms fields 1 $f $n, xdelex $x |delref|acked ids 2 $id $id
xadd $x idmp_$f_$n|idmpauto_$f |maxlen_4 * $f $v, xadd $x delref|acked maxlen $n * $f $v
xtrim $x maxlen_$n|minid_$id delref|acked, xidmprecord $x $f $n $id
xcfgset $x idmp-duration_1|idmp-duration_100|idmp-maxsize_2, xidmpforget $x $id $id
xadd $x |maxlen_2 delay_$n|at_$at * $f $v, xadd $x |idmp_p_$f delay 40 * $f $v, xdel $x $id
xackdel $x $group |delref|acked ids 2 $id $id
xnack $x $group silent|fail|fatal ids 2 $id $id |force |retrycount_2 |delay_$ms|backoff_20_$ms
xnack $x $group fail|fatal ids 2 $id $id |force tries 1|2 deadletter $x |reason_$v
xreadgroup group $group $f count 2 claim 0|100 |tries_2_deadletter_$x |noack streams $x >`;

const RARE = ["flushdb", "flushdb async", "flushall", "swapdb 0|1 1|2|16"];

const linesOf = (text: string): string[] => text.trim().split(/, |\n/u);

/** A command with its arguments. */
export interface MixOperation {
  readonly command: DataCommand;
  readonly args: Args;
}

/** Generates random entries for a shard. */
export class WriteMix {
  readonly #shard: ShardTester;
  #lines: readonly string[];
  readonly #types: string;
  /** The IDs of the stream entries that have been added. */
  readonly #ids: string[] = ["1-0"];
  #random: number;

  /** @param isForRedis7 Omits what Redis 7.0 does not support, such as current stream payloads. */
  constructor(shard: ShardTester, seed: number, isForRedis7 = false) {
    this.#shard = shard;
    this.#random = seed;
    this.#lines = [...linesOf(REDIS_7_COMMANDS), ...(isForRedis7 ? [] : linesOf(NEWER_COMMANDS))];
    this.#types = isForRedis7 ? "slhtz" : "slhtzx";
  }

  /** Keeps only the command templates that match. */
  restrict(pattern: RegExp): this {
    this.#lines = this.#lines.filter((line) => pattern.test(line));
    return this;
  }

  below(limit: number): number {
    this.#random = (Math.imul(this.#random, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#random / 2 ** 32) * limit);
  }

  /** Advances the clock, and returns the operations and the database of the next entry. */
  next(): { operations: MixOperation[]; database: number } {
    this.#shard.timeMs += this.below(8);
    const database = this.below(12) === 0 ? 1 : 0;
    return { operations: this.#operations(database), database };
  }

  #operations(database: number): MixOperation[] {
    const kind = this.below(40);
    const steps = (): Uint8Array[] => [0, 1, 2].map(() => encoded(this.#write(), database));
    const keys = (): string[] => [0, 1, 2, 3, 4].map(() => this.#expand("k"));
    if (kind === 0) return [operation("exec", "", ...steps())];
    if (kind === 1) return [operation("kvorum.effects", "+OK\r\n", "12345678", ...steps())];
    if (kind === 2) return [operation("kvorum.once", `token${this.below(50)}`, steps()[0]!)];
    if (kind === 3) return [this.#evict(database)];
    if (kind === 4) return [operation("kvorum.expire-keys", ...keys())];
    if (kind === 5) return [this.#release()];
    return Array.from({ length: kind < 10 ? 3 : 1 }, () => this.#write());
  }

  /** Collects the ID of a stream entry from a recorded `XADD`. */
  observeChange(command: readonly Uint8Array[] | null): void {
    if (command === null || textOf(command[0]!) !== "XADD") return;
    this.#ids.push(
      command
        .slice(2)
        .map(textOf)
        .find((word) => /^\d+-\d+$/.test(word))!,
    );
  }

  #release(): MixOperation {
    const [untilMs, bytes] = [this.#shard.timeMs, 1 + this.below(5000)];
    return operation("kvorum.release-entries", this.#expand("x"), `${untilMs}`, `${bytes}`);
  }

  /** Returns the entries with which a leader would remove everything that has expired. */
  sweeps(): { operations: MixOperation[]; database: number }[] {
    const keys = new DirectKeyspace(this.#shard.leader.keyspace).keys(0);
    return Array.from({ length: DATABASE_COUNT }, (_, database) => {
      const own = keys.filter((key) => key.database === database);
      return { operations: own.map(({ key }) => operation("kvorum.expire-keys", key)), database };
    }).filter(({ operations }) => operations.length > 0);
  }

  #write(): MixOperation {
    const lines = this.below(400) === 0 ? RARE : this.#lines;
    const words = this.#pick(lines)
      .split(" ")
      .map((word) => this.#pick(word.split("|")))
      .map((word) => (word === "$expiry" ? this.#pick(["px_$ms", "pxat_$at", "ex_1"]) : word))
      .map((word) => (word === "$members" ? "members_2_$f_$f" : word))
      .flatMap((word) => (word === "$fields" ? "fields_2_$f_$f" : word).split("_"))
      .filter((word) => word !== "")
      .map((word) => word.replaceAll(/\$([a-z]+)/gu, (_, name: string) => this.#expand(name)));
    const [name = "", ...rest] = words;
    return operation(name === "xgroup" ? `xgroup|${rest[0]}` : name, ...rest);
  }

  #expand(name: string): string {
    const { timeMs } = this.#shard;
    switch (name) {
      case "k":
        return this.#expand(this.#pick("slhhtzxpj".split("")));
      case "r":
        return this.#expand(this.#pick(this.#types.split("")));
      case "f":
        return this.#pick("abcde".split(""));
      case "v":
        // Long elements turn values into trees.
        return this.#pick("abc12".split("")).repeat(this.below(12) === 0 ? 700 : 1);
      case "n":
        return `${this.below(6)}`;
      case "i":
        return `${this.below(7) - 3}`;
      case "ms":
        return `${1 + this.below(500)}`;
      case "at":
        return `${timeMs - 100 + this.below(600)}`;
      case "sec":
        return `${Math.floor(timeMs / 1000) + this.below(2)}`;
      case "end":
        return this.#pick(["left", "right"]);
      case "group":
        return this.below(6) === 0 ? "other" : "group";
      case "id":
        return this.#pick(this.#ids.slice(-8));
      case "payload":
        return (this.#query(0, "dump", this.#expand("r")) as string | null) ?? "none";
      default:
        return `${name}${this.below(2)}`;
    }
  }

  #evict(database: number): MixOperation {
    const key = this.#expand("k");
    const found = this.#query(database, "kv.record", key) as string[] | null;
    const [index = 0, position = 0] = found?.[2]!.split(".").map(Number) ?? [];
    const version = new DataView(new ArrayBuffer(VERSION_BYTES));
    writeVersion(version, 0, index, position);
    return operation("kvorum.evict-keys", key, new Uint8Array(version.buffer));
  }

  #query(database: number, name: string, key: string): unknown {
    return new DirectKeyspace(this.#shard.leader.keyspace).run(
      this.#shard.timeMs,
      database,
      name,
      key,
    );
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)]!;
  }
}

/** Builds an operation from a command name and its arguments. */
export function operation(name: string, ...words: TestArgument[]): MixOperation {
  return { command: appliedCommands.byName(name)!, args: argsOf(words) };
}

function encoded({ command, args }: MixOperation, database: number): Uint8Array {
  const buffer = new OperationBuffer(256);
  encodeOperation(buffer, command.id, database, 0, args);
  return buffer.share();
}
