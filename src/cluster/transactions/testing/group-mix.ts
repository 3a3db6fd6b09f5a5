// Generates random operations on a few contended keys, and random faults, for `GroupHarness`.
import { latin1 } from "../../../base/bytes.ts";
import { invariant } from "../../../base/invariant.ts";
import { OWNER_BYTES, STAMP_BYTES, STAMP_SLOT_BYTES } from "../../../commands/internal/once.ts";
import { namedKeys } from "../../../commands/internal/operation-keys.ts";
import { isScripted, ScriptFlag } from "../../../commands/internal/script.ts";
import { slotOfKey } from "../../../base/slot.ts";
import {
  encodeStep,
  encodeWatchList,
  type TestArgument,
} from "../../../commands/testing/command-tester.ts";
import { decodeCall } from "../../../replica/cross-shard/sharded-data.ts";
import { slot } from "../../../replica/testing/migration-scenario.ts";
import type { GroupHarness, Words } from "./group-harness.ts";
import { watchedIn } from "./txn-harness.ts";

/** The number of keys of each kind: `n` for counters that never expire, `s`, `l`, `t` and `h`. */
const KEYS = 4;
const UNANSWERED_MAX = 8;
const NEXT = `(redis.call('incr', KEYS[1]) % ${KEYS})`;
/** The keys of each script are a counter and a string, and its argument is the number of a key. */
const SCRIPTS = [
  `return redis.call('append', 's' .. ${NEXT}, ARGV[1])`,
  "return {redis.call('get', 'n' .. ARGV[1]), redis.call('pttl', 's' .. ARGV[1])}",
  "return redis.call('set', KEYS[2], redis.call('get', 'n' .. ARGV[1]) or '', 'px', 90, 'get')",
  `local n = ${NEXT} for i = 1, 3 do n = redis.call('incr', 'n' .. n) % ${KEYS} end return n`,
  `for i = 1, 9 do
     local element = redis.call('lpop', 'l' .. ARGV[1])
     if not element then return i end
     redis.call('hincrby', 'h' .. element % ${KEYS}, 'f', element)
   end`,
  `if ${NEXT} < 2 then redis.call('del', KEYS[2]) redis.call('lpop', KEYS[1]) end return 1`,
  // The reference shard pops another member, so the result must not depend on it.
  `local key = 't' .. ARGV[1]
   redis.call('sadd', key, 1, 2, 3, 4)
   return redis.call('sadd', key, redis.call('spop', key))`,
  `return redis.pcall('lmove', 'l' .. ARGV[1], 'l' .. ${NEXT}, 'left', 'right')`,
  `return redis.call('xadd', 'x' .. ${NEXT}, 'maxlen', 2, '*', 'f', redis.call('time')[1])`,
];
const OF_ALL_KEYS = "return redis.call('set', KEYS[2], #redis.call('keys', '*'), 'get')";

/** Returns the operation that runs a script. */
export function script(source: string, keys: readonly string[], ...rest: TestArgument[]): Words {
  return ["kvorum.script", "", "", source, keys.length, ...keys, ...rest];
}

/** Returns an operation with an idempotency token. It must declare a key. */
export function withToken(token: string, words: Words): Words {
  const operation = encodeStep(words);
  const { command, args } = decodeCall(operation, 2);
  const stamp = Buffer.alloc(STAMP_BYTES + STAMP_SLOT_BYTES, token).fill("ann", 0, OWNER_BYTES);
  stamp[STAMP_BYTES - 1] = 2;
  stamp.writeUInt16LE(slotOfKey(namedKeys(command, args).keys[0]!), STAMP_BYTES);
  const name = isScripted(command.id) ? "kvorum.scripted-once" : "kvorum.stamped-once";
  return [name, `once:${token}`, stamp, operation];
}

/** Watches those of the keys that are not locked. Returns the list for an `EXEC`. */
export function watch(harness: GroupHarness, keys: readonly string[]): Uint8Array {
  const versions = keys
    .filter((key) => !harness.isLocked(key))
    .map((key) => {
      // This gives both shards the same time.
      harness.runLocally(["exists", key]);
      const shards = [harness.ownerOf(slot(key)), harness.reference.shard];
      return shards.map(({ leader }) => watchedIn(leader.keyspace, Buffer.from(key)));
    });
  const [list, twin] = [0, 1].map((at) => encodeWatchList(versions.map((pair) => pair[at]!)));
  harness.reference.watchLists.set(latin1(list!), twin!);
  return list!;
}

export class GroupMix {
  /** The numbers of replies to repeated tokens, and to reads that may run without locks. */
  repeatedTokens = 0;
  reads = 0;
  readonly #harness: GroupHarness;
  readonly #withTokens: Words[] = [];

  constructor(harness: GroupHarness) {
    this.#harness = harness;
    harness.duplicatePercent = 10;
    harness.lossPercent = 4;
  }

  /** Performs random actions, lets all transactions end, and compares the data. */
  async run(actions: number): Promise<void> {
    const harness = this.#harness;
    for (let action = 0; action < actions; action++) {
      const choice = harness.below(100);
      if (action % 25 === 0) harness.cleanUp();
      if (choice < 15 && harness.unansweredCount < UNANSWERED_MAX)
        this.#send().catch(harness.onFatal);
      else if (choice >= 92) this.#injectFault();
      else if (choice >= 77) {
        const words = this.#singleKeyCommand();
        if (!harness.isLocked(String(words[1]))) harness.runLocally(words);
      } else if (!(await harness.step())) harness.runRecovery();
    }
    await harness.settle();
    harness.check();
  }

  #injectFault(): void {
    const harness = this.#harness;
    const [choice, at] = [harness.below(100), harness.below(3)];
    const shard = harness.shards[at]!;
    if (choice < 20) harness.placements[at] = this.#pick(["leader", "follower", "absent"]);
    else if (choice < 35) shard.isFollowerLagging = harness.below(2) === 0;
    else if (choice < 45) shard.catchUp(harness.below(8));
    else if (choice < 55) harness.behindMs[at] = harness.below(150);
    else if (choice < 70) harness.migrate(this.#key("nslth"), at + 1);
    else if (choice < 86) harness.runRecovery();
    else if (choice < 94) harness.elect(at + 1);
    else if (choice < 97) shard.pinOrLoad();
    else if (choice < 99) shard.restart();
    else harness.crashAll();
  }

  async #send(): Promise<void> {
    const harness = this.#harness;
    const choice = harness.below(10);
    if (choice === 0) await this.#read();
    else if (choice === 1) await harness.send(this.#pipeline());
    else if (choice < 4 && this.#withTokens.length > 0) {
      const reply = await harness.send(this.#pick(this.#withTokens.slice(-4)));
      if (reply.endsWith("\n")) this.repeatedTokens++;
    } else if (choice < 6) {
      this.#withTokens.push(withToken(`${this.#withTokens.length}`, this.#operation()));
      await harness.send(this.#withTokens.at(-1)!);
    } else await harness.send(this.#operation());
  }

  async #read(): Promise<void> {
    const { reference } = this.#harness;
    const steps = [
      ["get", "n0"],
      ["mget", "n1", "n2", "n3"],
    ].map((step) => encodeStep(step));
    const words: Words = ["exec", "", ...steps];
    const call = decodeCall(encodeStep(words), 2);
    const possible = new Set([reference.run(call)]);
    reference.openReads.set(call, possible);
    const reply = await this.#harness.send(words);
    if (!reference.openReads.delete(call) || !reply.endsWith("\n")) return;
    this.reads++;
    invariant(possible.has(reply), "a read returns a state that existed while it ran");
  }

  #operation(): Words {
    const choice = this.#harness.below(5);
    if (choice === 0) return this.#multiKeyCommand();
    return choice < 3 ? this.#script() : this.#transaction();
  }

  #transaction(): Words {
    const harness = this.#harness;
    const steps = Array.from({ length: 2 + harness.below(3) }, () => {
      const choice = harness.below(8);
      if (choice === 0) return this.#script();
      return choice < 3 ? this.#multiKeyCommand() : this.#singleKeyCommand();
    });
    if (harness.below(40) === 0)
      steps.splice(1, 0, this.#pick<Words>([["flushdb"], ["swapdb", 0, 1]]));
    const plain = steps.some(([name]) => name === "kvorum.script")
      ? "kvorum.scripted-exec"
      : "exec";
    return [
      harness.below(3) === 0 ? "kvorum.atomic-exec" : plain,
      harness.below(2) === 0 ? "" : watch(harness, [this.#key("ns"), this.#key("slth")]),
      ...steps.map((step) => encodeStep([harness.below(10) === 0 ? 1 : 0, ...step])),
    ];
  }

  #script(source = this.#harness.below(40) === 0 ? OF_ALL_KEYS : this.#pick(SCRIPTS)): Words {
    const [flags, keys] = [this.#pick(["", ScriptFlag.isAtomic]), [this.#key("n"), this.#key("s")]];
    return ["kvorum.script", "", flags, source, 2, ...keys, this.#harness.below(KEYS)];
  }

  /** The first script writes, so that the commit shows how many have run. */
  #pipeline(): Words {
    const scripts = [this.#script(SCRIPTS[0]), this.#script(), this.#script()];
    return ["kvorum.script-pipeline", ...scripts.map((words) => encodeStep(words))];
  }

  #singleKeyCommand(): Words {
    const value = 1 + this.#harness.below(200);
    return this.#pick<Words>([
      ["incr", this.#key("n")],
      ["incrby", this.#key("n"), value],
      ["set", this.#key("s"), value, "px", value],
      ["append", this.#key("s"), value],
      ["get", this.#key("nsl")],
      ["rpush", this.#key("l"), value, value + 1],
      ["sadd", this.#key("t"), value % 8],
      ["hincrby", this.#key("h"), "f", value],
      ["hpexpire", this.#key("h"), value, "fields", 1, "f"],
      ["pexpire", this.#key("slth"), value],
      ["pttl", this.#key("slth")],
      ["del", this.#key("slth")],
    ]);
  }

  #multiKeyCommand(): Words {
    const value = this.#harness.below(8);
    const two = (kinds: string): string[] => [this.#key(kinds), this.#key(kinds)];
    return this.#pick<Words>([
      ["mset", this.#key("n"), value, this.#key("s"), value],
      ["msetnx", this.#key("s"), value, this.#key("s"), value],
      ["del", ...two("slth")],
      ["rename", ...two(this.#pick(["s", "l", "h"]))],
      ["copy", ...two("s"), "replace"],
      ["lmove", this.#key("l"), this.#key("l"), "left", "right"],
      ["lmpop", 2, ...two("ls"), "left"],
      ["smove", ...two("t"), value],
      ["sunionstore", this.#key("t"), ...two("t")],
    ]);
  }

  #key(kinds: string): string {
    return `${kinds[this.#harness.below(kinds.length)]!}${this.#harness.below(KEYS)}`;
  }

  #pick<const Item>(items: readonly Item[]): Item {
    return items[this.#harness.below(items.length)]!;
  }
}
