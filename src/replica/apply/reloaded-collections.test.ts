// Tests consecutive writes to a collection that was loaded from disk into a reused record address.
import { expect, test } from "vitest";
import { slotOfKey } from "../../base/slot.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { cachedOf } from "../../storage/disk/leaf-image.ts";
import { checkStore } from "../../storage/testing/check-store.ts";
import { ColdKeyspace } from "../../storage/testing/cold-keyspace.ts";
import { ShardTester } from "../testing/shard-tester.ts";
import { Applier } from "./applier.ts";

test.each([
  ["xadd", "xlen", (text: string) => ["*", "field", text]],
  ["rpush", "llen", (text: string) => [text]],
  ["hset", "hlen", (text: string) => [text, "1"]],
  ["sadd", "scard", (text: string) => [text]],
  ["zadd", "zcard", (text: string) => ["1", text]],
])("%s does not use the freed tree of an offloaded key", (name, read, wordsOf) => {
  const keyspace = new ColdKeyspace({ seed0: 1, seed1: 2 });
  keyspace.offloadsAutomatically = false;
  keyspace.log.allowsPages = () => false;
  const shard = new ShardTester(1);
  shard.follower = new Applier(keyspace, appliedCommands);
  const command = appliedCommands.byName(name)!;
  // An observer, like the one for keyspace notifications, looks up a key before its command does.
  shard.follower.observe({
    run(each, context, args, reply) {
      for (let lookup = 0; lookup < 2; lookup++)
        context.keyspace.peek(0, args.view, args.offset(1), args.length(1));
      each.apply(context, args, reply);
    },
    onMiss() {},
    onReplaced() {},
  });
  const write = (key: string, texts: string[]): string =>
    shard.applyAll(texts.map((text) => ({ command, args: argsOf(["", key, ...wordsOf(text)]) })));
  const many = Array.from({ length: 200 }, (_, at) => `${at}`.padEnd(100));
  // With one of these lengths, both records have the same size.
  for (let length = 8; length < 200; length += 8) {
    const [small, large] = ["small".padEnd(length), `large ${length}`.padEnd(80)];
    write(small, ["a"]);
    keyspace.offloadAll();
    write(large, many);
    keyspace.offloadAll();
    // An unchanged value can also leave memory together with its leaf.
    if (length % 16 === 0) {
      shard.run(0, read, large);
      const { arena, databases, residency } = keyspace.store;
      const leaf = databases[0]!.roots[slotOfKey(Buffer.from(large))]!;
      residency!.leaves.drop(databases[0]!, leaf, cachedOf(arena, leaf));
    }
    keyspace.cleanStep(1_000);
    write(small, ["b", "c"]);
  }
  checkStore(keyspace.store);
  expect(keyspace.digest()).toBe(shard.leader.keyspace.digest());
});
