// Runs each command both on one keyspace and by its rule on several, and compares the results.
import assert from "node:assert/strict";
import { latin1 } from "../../../../base/bytes.ts";
import { applyObserved, matchesArity } from "../../../../commands/arguments.ts";
import { appliedCommands } from "../../../../commands/internal/applied-commands.ts";
import { eventRanks } from "../../../../commands/internal/event-ranks.ts";
import { usesUndeclaredKeys, visitSlots } from "../../../../commands/internal/operation-keys.ts";
import { LATEST_SEMANTICS } from "../../../../base/features.ts";
import { SimWorld } from "../../../../platform/simulated/sim-world.ts";
import { argsOf, argumentsOf } from "../../../../resp/args-builder.ts";
import { RespWriter } from "../../../../resp/writer.ts";
import { ChangeWriter } from "../../../changefeed/change-format.ts";
import { ChangeRecorder } from "../../../changefeed/change-recorder.ts";
import { DirectKeyspace, takeChanges } from "../../../changefeed/testing/mirror.ts";
import { parseClasses } from "../../../notifications/event-classes.ts";
import { KeyChangeObserver } from "../../../notifications/key-change-observer.ts";
import { KeyEvents } from "../../../notifications/key-events.ts";
import { ShardTester } from "../../../testing/shard-tester.ts";
import { missObserver } from "../../evaluator.ts";
import { type ClientCall, type ShardedData, takeRanks } from "../../sharded-data.ts";
import { errorReply, isError } from "../replies.ts";
import { runCommand, runLoggingMisses } from "../run-command.ts";

const writer = new RespWriter(4096);
const sizeOf = ({ args }: ClientCall): number => Buffer.concat(argumentsOf(args, 1)).length;
const isWrite = ({ command }: ClientCall): boolean => command.flags.includes("write");

/** Parses a command whose arguments are separated by spaces. */
export function callOf(line: string, protocol = 2, database = 0): ClientCall {
  const words = line.split(" ");
  const command =
    appliedCommands.byName(words[0]!) ?? appliedCommands.byName(`${words[0]}|${words[1]}`)!;
  return { command, args: argsOf(words), database, protocol };
}

/** Collects the notifications, invalidations and changes of committed writes. */
class Observations {
  readonly out = new ChangeWriter();
  readonly recorder = new ChangeRecorder(this.out);
  readonly events = new KeyEvents(new SimWorld(1).host("node").start().scheduler, () => {});
  readonly #invalidated = new Set<string>();
  readonly observer = new KeyChangeObserver({
    changed: (key) => void this.#invalidated.add(latin1(key)),
    changedAll: () => void this.#invalidated.add("*"),
  });

  constructor() {
    this.events.classes = parseClasses("AmnocKE")!;
    this.observer.next = this.events;
  }

  take(hasMisses: boolean): { events: string[]; invalidated: string[] } {
    const events = this.events.take().filter(({ name }) => hasMisses || name !== "keymiss");
    const invalidated = [...this.#invalidated].toSorted();
    this.#invalidated.clear();
    return {
      events: events.map((it) => `${it.database} ${latin1(it.key)} ${it.name}`),
      invalidated,
    };
  }
}

export class RuleTester implements ShardedData {
  /** The single shard, which also has the clock. */
  readonly reference: ShardTester = new ShardTester(1);
  readonly hashSeed = [1, 2] as const;
  readonly shardOf: (slot: number) => number;
  workMax: number = 2 ** 20;
  /** The writes of the last command, and the size of all its calls and their replies. */
  writes: { readonly shard: number; readonly call: ClientCall; readonly reply: string }[] = [];
  transferredBytes = 0;
  isAborted = false;
  logsMisses = false;
  lastMissed: Uint8Array[] = [];
  /** What the rules have reported about their own work. */
  work = 0;
  nextRank = 0;
  hasAnnounced = false;
  /** The commands that have succeeded by their rules. */
  readonly divided: Set<string> = new Set();
  onChange: (command: readonly Uint8Array[] | null) => void = () => {};
  readonly #single = new DirectKeyspace(this.reference.leader.keyspace);
  readonly #shards: DirectKeyspace[];
  readonly #mirror = new DirectKeyspace();
  readonly #empty = new DirectKeyspace();
  readonly #observations = new Observations();
  /** The last reply to each command and number of arguments. */
  readonly #similar = new Map<string, Uint8Array>();
  #guesses: (() => boolean) | null = null;
  #direct: ClientCall | null = null;
  #draws = 0;

  constructor(shards: number, shardOf: (slot: number) => number = (slot) => slot % shards) {
    this.#shards = Array.from({ length: shards }, () => new DirectKeyspace());
    this.shardOf = shardOf;
  }

  get pinned(): ShardedData["pinned"] {
    return { timeMs: this.reference.timeMs, workMax: this.workMax, semantics: LATEST_SEMANTICS };
  }

  call(call: ClientCall): Uint8Array {
    const shards = new Set<number>();
    visitSlots(call.command, call.args, (slot) => shards.add(this.shardOf(slot)).size > 0);
    assert(shards.size <= 1 && !usesUndeclaredKeys(call.command, call.args), "one shard per call");
    if (call.isLogged !== true) this.#direct = call;
    return this.callShard([...shards][0] ?? 0, call);
  }

  allShards(): number[] {
    return [...this.#shards.keys()];
  }

  callShard(shard: number, call: ClientCall): Uint8Array {
    const { command, args } = call;
    assert(matchesArity(command.arity, args.count), `the arity of ${command.name}`);
    if (this.isAborted) return errorReply("ERR aborted");
    const shape = `${command.name} ${args.count}`;
    const earlier = this.writes.filter((write) => write.shard === shard).map((write) => write.call);
    const reply =
      this.#guesses?.() === true
        ? (this.#similar.get(shape) ?? this.#evaluate(this.#empty, [call]))
        : this.#evaluate(this.#shards[shard]!, [...earlier, call]);
    if (!command.name.startsWith("kvorum.")) this.#similar.set(shape, reply);
    if (call.isLogged ?? isWrite(call)) {
      const ranks = call.ranks ?? takeRanks(this, 1);
      this.writes.push({ shard, call: { ...call, ranks }, reply: latin1(reply) });
    }
    this.transferredBytes += sizeOf(call) + reply.length;
    return reply;
  }

  savepoint(): number {
    return this.writes.length;
  }

  rollBackTo(savepoint: number): void {
    this.writes.length = savepoint;
  }

  random32(): number {
    return Math.imul(++this.#draws, 0x9e3779b1) >>> 0;
  }

  announceLongWork(): void {
    this.hasAnnounced = true;
  }

  abortAsTooLarge(): void {
    this.isAborted = true;
  }

  /** Runs a command on the shards without committing it. `guesses` selects the guessed replies. */
  probe(call: ClientCall, guesses: (() => boolean) | null = null): Uint8Array {
    [this.writes, this.transferredBytes, this.isAborted, this.#guesses] = [[], 0, false, guesses];
    this.#direct = null;
    return (this.logsMisses ? runLoggingMisses : runCommand)(this, call);
  }

  /** Runs commands, one per line, and returns the last reply. */
  run(lines: string): string {
    return lines
      .split("\n")
      .map((line) => this.compare(callOf(line.trim())))
      .at(-1)!;
  }

  /** Commits a command on both sides, compares all that observers see, and returns the reply. */
  compare(call: ClientCall): string {
    const { command, args } = call;
    const title = [command.name, ...argumentsOf(args, 1).map(latin1)].join(" ").slice(0, 200);
    const seen = this.#observations;
    const { index } = this.reference;
    const expected = {
      title,
      reply: latin1(this.#apply(this.#single, call, seen)),
      ...seen.take(this.logsMisses),
    };
    const expectedChanges = takeChanges(seen.out);
    const reply = this.probe(call);
    for (const write of this.writes) {
      eventRanks.begin(write.call.ranks!);
      seen.events.runPart({ owner: -1, number: index }, this.writes.length, () =>
        assert.equal(
          latin1(this.#apply(this.#shards[write.shard]!, write.call, seen)),
          write.reply,
        ),
      );
    }
    assert.deepEqual({ title, reply: latin1(reply), ...seen.take(this.logsMisses) }, expected);
    const changes = takeChanges(seen.out);
    // Recording a flush or swap only once is the job of the step that runs a part.
    const fed = command.crossShard === "changesDatabases" ? expectedChanges : changes;
    const eventsOf = (all: typeof fed): unknown => [title, new Set(all.map(({ event }) => event))];
    assert.deepEqual(eventsOf(fed), eventsOf(expectedChanges));
    this.#mirror.replay(1, fed);
    for (const change of fed) this.onChange(change.command);
    if (this.#direct === call) return expected.reply;
    if (isError(reply)) assert(!this.writes.some((write) => isWrite(write.call)), title);
    else this.divided.add(command.name);
    for (const write of this.writes) this.#compareKeys(write.shard, write.call, title, index);
    return expected.reply;
  }

  /** Compares all data of the shards, and of the change feed's mirror, with the single shard. */
  compareData(): void {
    const { timeMs } = this.reference;
    const describe = (all: DirectKeyspace[], withTimes: boolean): string[] =>
      all.flatMap((each) => each.describe(timeMs, withTimes)).toSorted();
    assert.deepEqual(describe(this.#shards, true), describe([this.#single], true));
    assert.deepEqual(describe([this.#mirror], false), describe([this.#single], false));
  }

  /** A dump also shows the order of the elements. WATCH depends on the removals after `index`. */
  #compareKeys(
    shard: number,
    { command, args, database }: ClientCall,
    title: string,
    index: number,
  ): void {
    visitSlots(command, args, (slot, at, length) => {
      const key = latin1(args.bytes.subarray(at, at + length));
      const describe = (side: DirectKeyspace): string[] =>
        ["dump", "pexpiretime", "object encoding"].map((name) =>
          latin1(this.#apply(side, callOf(`${name} ${key}`, 2, database))),
        );
      assert.deepEqual([title, describe(this.#shards[shard]!)], [title, describe(this.#single)]);
      const hasRemoval = ({ keyspace }: DirectKeyspace): boolean =>
        keyspace.lastRemovalIndex(slot) > index;
      assert.equal(hasRemoval(this.#shards[shard]!), hasRemoval(this.#single), `removal: ${title}`);
      return true;
    });
  }

  #evaluate(shard: DirectKeyspace, calls: readonly ClientCall[]): Uint8Array {
    shard.keyspace.begin();
    const replies = calls.map((call) => this.#apply(shard, call));
    shard.keyspace.rollback();
    return replies.at(-1)!;
  }

  #apply({ context }: DirectKeyspace, call: ClientCall, seen?: Observations): Uint8Array {
    this.lastMissed = [];
    context.observer = seen?.observer ?? missObserver((key) => this.lastMissed.push(key));
    context.recorder = seen?.recorder ?? null;
    context.index = seen === undefined ? 2 ** 48 - 1 : ++this.reference.index;
    context.beginWrite(call.database);
    context.seed(3, 5);
    writer.reset(call.protocol);
    context.runPinned(this.pinned, () => applyObserved(call.command, context, call.args, writer));
    return writer.take();
  }
}
