// Compares random calls, both valid and invalid, on several shards with the same calls on one.
import { afterAll, expect, test } from "vitest";
import { counts, seedFor } from "../../../../test/support/scale.ts";
import { latin1 } from "../../../base/bytes.ts";
import { changeLimits } from "../../../base/limits/limits.ts";
import { matchesArity } from "../../../commands/arguments.ts";
import { dataCommands } from "../../../commands/table.ts";
import { sampleData } from "../../../commands/testing/sample-commands.ts";
import { argsOf, argumentsOf } from "../../../resp/args-builder.ts";
import { type MixOperation, WriteMix } from "../../changefeed/testing/write-mix.ts";
import { callOf, RuleTester } from "./testing/rule-tester.ts";

/** The calls that `WriteMix` lacks, in its notation. */
const CALLS = `
mget $s $k $s, exists $k $k $k, touch $k $k, unlink $k $s, lcs $s $s |len|idx, pfcount $p $p
json.mget $j $k $j .|..n, json.mset $j .|.a.b 1|{} $k .|.n 1|{ $j .|[9] {}, bitop or $s $s $s $s
sinter|sunion|sdiff $t $t |$t, sintercard|sunioncard|sdiffcard 2 $t $t |limit_1
sinterstore|sunionstore|sdiffstore $t|$k $t $t |$t, sadd $t $n $n $n |$f_$f, zadd $z 0.1 $n 1e16 $f
zinter|zunion 3 $z $z $t|$z |weights_0.3_-1_inf |aggregate_min withscores, zintercard 2 $z $t
zdiff 3 $z|$t $z $t withscores, zinterstore|zunionstore|zdiffstore $z 3 $z $z $t|$z
sort|sort~ro $l|$t|$z |by_s*|by_h*->a|by_no |get_#_get_s*|get_h*->b |limit_$n_2 |desc |alpha
sort $l|$t|$z |by_s*|by_no |get_s* |desc |alpha store $l, rpush $l $n $n $n, set $s $n
xread |count_2 |maxcount_3 |maxsize_60 streams $x $x $x 0|$|+ 0 0|+, xadd $x * $f $n
xreadgroup group group $f |count_2 |maxcount_2|maxsize_60 |block_5 streams x0 x1 >|0 >|0
xreadgroup group group $f |maxcount_2 claim 0 |tries_2_deadletter_$x streams x1 x0|x1 >|>|0 >
xnack $x group fatal ids 1 1 |force tries 1 deadletter $x
xgroup create $x group 0 mkstream, kv.lock lock$n ann|ben 50 counter $s|counter$n
keys *|s*, dbsize, scan 0|35000000000000 |count_3|count_99 |match_*1 |type_list
smove $t $t $n|$f, rename|renamenx|copy $k $k, geoadd g0 13 52 a, swapdb 1 2`
  .trim()
  .split(/, |\n/u);
const ODD_WORDS = ["", "0", "-1", "3", "x", "store", "streams", "9223372036854775807", "$k", "$k"];

class CallMix extends WriteMix {
  /** Returns client commands, and sometimes changes one of their arguments. */
  calls(): MixOperation[] {
    const line = this.#choose(CALLS)
      .split(" ")
      .flatMap((word) => this.#choose(word.split("|")).split("_"));
    const own = callOf(this.#fill(line.filter(Boolean).join(" ").replace("~", "_")));
    return [...this.next().operations, ...(this.below(2) === 0 ? [own] : [])]
      .filter(({ command }) => dataCommands.includes(command))
      .map((call) => (call.command.crossShard && this.below(5) === 0 ? this.#mutate(call) : call))
      .filter(({ command, args }) => matchesArity(command.arity, args.count));
  }

  #mutate({ command, args }: MixOperation): MixOperation {
    const words = argumentsOf(args, 1).map(latin1);
    const added = this.below(4) === 0 ? [] : [this.#fill(this.#choose(ODD_WORDS))];
    words.splice(this.below(words.length + 1), this.below(4) === 0 ? 0 : 1, ...added);
    return { command, args: argsOf(["", ...words]) };
  }

  #fill(text: string): string {
    return text.replaceAll(/\$([a-z])/gu, (_, letter: string) => {
      if (letter === "n" || letter === "f")
        return this.#choose(letter === "n" ? "012345" : "abcde");
      const isAny = letter === "k";
      return `${isAny ? this.#choose("slhtzxj") : letter}${this.below(3)}`;
    });
  }

  #choose(items: ArrayLike<string>): string {
    return items[this.below(items.length)]!;
  }
}

afterAll(() => changeLimits({}));

test("values of many pages keep their contents, order and TTLs in another shard", () => {
  const tester = new RuleTester(5);
  tester.run(sampleData("ann", 200).join("\n"));
  for (const key of "lhszjx") tester.run(`copy ${key} copy replace\nrename copy new${key}`);
  tester.run("sinterstore a s s2\nzdiffstore b 2 z s2\nzunionstore z 3 z z2 ints");
  expect([...tester.divided]).toEqual(expect.arrayContaining(["copy", "rename", "sinterstore"]));
  tester.compareData();
});

test("each rule has the results of one shard, even after a run with wrong guesses", () => {
  const divided = new Set<string>();
  const unused = (): string[] =>
    dataCommands.flatMap(({ name, crossShard }) => (crossShard && !divided.has(name) ? name : []));
  // Some rules run in only one round of five, so rounds are added until every rule has run.
  const rounds = counts.crossShardRuleRounds;
  for (let round = 0; round < (unused().length > 1 ? 10 * rounds : rounds); round++) {
    changeLimits({ eagerGatherBytesMax: [1, 80, 8192][round % 3]! });
    const seed = seedFor(round);
    const shards = 2 + (round % 4);
    const tester = new RuleTester(
      shards,
      (slot) => (Math.imul(slot + seed, 0x9e3779b1 + 2e6 * round) >>> 16) % shards,
    );
    const mix = new CallMix(tester.reference, seed);
    tester.onChange = (command) => mix.observeChange(command);
    for (let step = 1; step <= 600; step++) {
      for (const operation of mix.calls()) {
        const call = {
          ...operation,
          database: mix.below(12) === 0 ? 1 : 0,
          protocol: 2 + mix.below(2),
        };
        tester.logsMisses = step % 4 !== 0;
        if (call.command.crossShard) tester.probe(call, () => mix.below(2) === 0);
        tester.compare(call);
      }
      if (step % 100 === 0) tester.compareData();
    }
    for (const name of tester.divided) divided.add(name);
  }
  expect(unused()).toEqual(["randomkey"]);
}, 600_000);
