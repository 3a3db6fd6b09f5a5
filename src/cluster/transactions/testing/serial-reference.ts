// A single shard that runs each operation at the moment of its commit. That moment is between the
// request and the reply, so shards that agree with it are strictly serializable.
import { latin1 } from "../../../base/bytes.ts";
import { invariant } from "../../../base/invariant.ts";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { CommandId } from "../../../commands/ids.ts";
import { unscripted } from "../../../commands/internal/script.ts";
import { argsOf } from "../../../commands/testing/command-tester.ts";
import {
  type ClientCall,
  decodeCall,
  encodeCall,
} from "../../../replica/cross-shard/sharded-data.ts";
import { ShardTester } from "../../../replica/testing/shard-tester.ts";
import { same } from "../../../storage/testing/same.ts";

export class SerialReference {
  readonly shard: ShardTester = new ShardTester(1);
  /** Maps each list of watched keys to the list with this shard's versions. */
  readonly watchLists: Map<string, Uint8Array> = new Map();
  /** The reads that are in progress without locks, with each reply that they may return. */
  readonly openReads: Map<ClientCall, Set<string>> = new Map();
  readonly #usedAtMs = new Float64Array(SLOT_COUNT);

  constructor() {
    // Nothing reads the follower.
    this.shard.isFollowerLagging = true;
  }

  /** Sets the time of the next operations. Only those on different slots may be out of order. */
  setTime(timeMs: number, slots: readonly number[]): void {
    for (const slot of slots) {
      invariant(timeMs >= this.#usedAtMs[slot]!, "the time of a slot never decreases");
      this.#usedAtMs[slot] = timeMs;
    }
    const { shard } = this;
    shard.timeMs = timeMs;
    shard.leader.restore(shard.index, 1, timeMs, 0);
  }

  /** Runs an operation, or the first `count` scripts of a pipeline, and returns the reply. */
  run(call: ClientCall, count: number = Infinity): string {
    if (call.command.id === CommandId.scriptPipeline) {
      const replies = wordsOf(call)
        .slice(0, count)
        .map((script) => this.run(decodeCall(script, 2)));
      const strings = replies.map((one) => `$${one.length}\r\n${one}\r\n`);
      return `*${replies.length}\r\n${strings.join("")}`;
    }
    const reply = this.#apply(this.#withOwnVersions(call));
    for (const [read, replies] of this.openReads) replies.add(this.#apply(read));
    return reply;
  }

  #apply({ command, args, database }: ClientCall): string {
    return this.shard.apply(command, args, database);
  }

  #withOwnVersions(call: ClientCall): ClientCall {
    const [id, words] = [unscripted(call.command.id), wordsOf(call)];
    if (id === CommandId.exec) words[0] = this.watchLists.get(latin1(words[0]!)) ?? words[0]!;
    if (id === CommandId.stampedOnce)
      words[2] = encodeCall(this.#withOwnVersions(decodeCall(words[2]!, 2)));
    return { ...call, args: argsOf(words) };
  }

  /** Throws unless the shards together have the same keys, values and TTLs at `timeMs`. */
  compare(shards: readonly ShardTester[], timeMs: number): void {
    this.setTime(timeMs, []);
    for (const shard of shards) shard.timeMs = timeMs;
    const [actual, expected] = [shards.flatMap(contentOf).sort(), contentOf(this.shard).sort()];
    for (let at = 0; at < Math.max(actual.length, expected.length); at++)
      same(actual[at], expected[at], "a key");
  }
}

function wordsOf({ args }: ClientCall): Uint8Array[] {
  return Array.from({ length: args.count - 1 }, (_, at) => args.bytesAt(at + 1));
}

function contentOf(shard: ShardTester): string[] {
  return [0, 1].flatMap((database) => {
    const keys = shard.run(database, "keys", "*").match(/^[^*$\r\n].*/gmu) ?? [];
    return keys.map((key) => {
      const facts = ["pexpiretime", "dump"].map((name) => shard.run(database, name, key));
      return [database, key, ...facts].join(" ");
    });
  });
}
