// A test harness that runs cross-shard transactions on shards without Raft, and compares them with
// a single reference shard. It loses replies, duplicates and delays steps, changes leaders, crashes
// gateways and migrates slots.
import { invariant } from "../../../base/invariant.ts";
import { viewOf } from "../../../base/bytes.ts";
import { SLOT_COUNT, slotOf } from "../../../base/slot.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { appliedCommands } from "../../../commands/internal/applied-commands.ts";
import {
  commitTxnCommand,
  readCommit,
  readCommitReply,
} from "../../../commands/internal/txn-commit.ts";
import { preparedTxns, committedTxns } from "../../../commands/internal/txn-records.ts";
import {
  flagsFrom,
  isCoordinatorDriven,
  isStatus,
  readTxnHeader,
} from "../../../commands/internal/txn-format.ts";
import { prepareTxnCommand, readStatusQuery } from "../../../commands/internal/txn-steps.ts";
import { type NamedKeys, namedKeys } from "../../../commands/internal/operation-keys.ts";
import { decodeOperation, operationCommandId } from "../../../commands/internal/operation.ts";
import {
  argsOf,
  encodeWatchList,
  type WatchedKey,
  type TestArgument,
} from "../../../commands/testing/command-tester.ts";
import type { Keyspace } from "../../../storage/keyspace.ts";
import { unscripted } from "../../../commands/internal/script.ts";
import { same } from "../../../storage/testing/same.ts";
import { ShardTester } from "../../../replica/testing/shard-tester.ts";
import { migrateSlots } from "../../../replica/testing/migration-scenario.ts";
import { Args } from "../../../resp/args.ts";
import { bulkOf, type LogPort } from "../log-port.ts";
import { type CrossShardOutcome, TxnGateway } from "../txn-gateway.ts";
import type { SlotOwners } from "../cross-shard-operation.ts";
import {
  checkBeforePropose,
  comesFromOtherShard,
} from "../../../commands/internal/proposal-checks.ts";
import {
  queryStatusCommand,
  readTxnRequest,
  requestTxnCommand,
} from "../../../commands/internal/leader-requests.ts";
import { type Outcome, uncertainFailure } from "../../../replica/outcome.ts";
import { LATEST_SEMANTICS } from "../../../commands/semantics.ts";
import { EmptyShard } from "../../../replica/cross-shard/empty-shard.ts";
import { TxnCoordinator } from "../txn-coordinator.ts";
import { TxnRecovery, TxnFinalizer } from "../txn-finalizer.ts";

const RECOVERY_ROUNDS_MAX = 100;
const MOVED = Buffer.from("-MOVED\r\n");

/** A step that is in flight to a shard. */
interface InFlightStep {
  readonly shard: number;
  readonly command: DataCommand;
  readonly args: Args;
  readonly database: number;
  /** Null if no caller waits for the reply, as for a duplicate. */
  onReply: ((outcome: Outcome) => void) | null;
}

export class TxnHarness implements LogPort {
  readonly shards: readonly ShardTester[];
  readonly reference: ShardTester = new ShardTester(1);
  /** The percentage of steps that are delivered again later. */
  duplicatePercent = 0;
  /** The exclusive upper bound on the milliseconds between two steps. */
  stepMsMax = 50;
  /** The number of committed cross-shard operations, by command name. */
  readonly committed: Map<string, number> = new Map();
  /** Maps each list of watched keys to the equivalent list for the reference shard. */
  readonly #referenceWatched = new Map<string, Uint8Array>();
  #random: number;
  #sent: InFlightStep[] = [];
  readonly #isLegacy: boolean;
  /** All leaders that each shard has had, with the current one last. */
  readonly #coordinators = new Map<number, TxnCoordinator[]>();
  #finalizer = new TxnFinalizer(this);

  /** @param isLegacy Use the legacy protocol from below feature level 8. */
  constructor(seed: number, isLegacy = false, count = 3) {
    this.#isLegacy = isLegacy;
    this.#random = seed;
    this.shards = Array.from({ length: count }, (_, at) => new ShardTester(at + 1, at * 300));
    // All slots start in the system shard, and are distributed in blocks of 64.
    for (let shard = 1; shard < count; shard++) {
      const slots = Array.from({ length: SLOT_COUNT }, (_, slot) => slot).filter(
        (slot) => (slot >> 6) % count === shard,
      );
      migrateSlots(this.shards[0]!, this.shards[shard]!, slots);
    }
    for (const { shard } of this.shards) this.elect(shard);
  }

  /**
   * Gives a shard a new leader. The previous leader continues the transactions that it has started.
   */
  elect(shard: number): void {
    const coordinators = this.#coordinators.get(shard) ?? [];
    const one = this.shards[shard - 1]!;
    const replica = {
      get applier() {
        return one.leader;
      },
      clock: { acceptedMsMax: Infinity },
    };
    this.#coordinators.set(shard, [
      ...coordinators,
      new TxnCoordinator(shard, coordinators.length + 1, replica, this, this.#finalizer),
    ]);
    // The previous leader does not learn the outcome of some commits that it has proposed.
    for (const sent of this.#isLegacy ? [] : this.#sent) {
      if (sent.shard !== shard || !isCommit(sent.command) || this.below(2) === 0) continue;
      sent.onReply?.(uncertainFailure("leadership was lost"));
      sent.onReply = null;
    }
  }

  below(limit: number): number {
    this.#random = (Math.imul(this.#random, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#random / 2 ** 32) * limit);
  }

  /** A slot map that is always up to date. */
  readonly map: SlotOwners = {
    shardOf: (slot: number): number => {
      const owner = this.shards.find(({ leader }) => leader.keyspace.ownership.has(slot));
      return owner?.shard ?? 1;
    },
    shards: [1, 2, 3],
    version: 0,
  };

  gateway(identity: number): TxnGateway {
    const random = { uint32: () => this.below(2 ** 32), fill: () => {} };
    const reading = { hits: 0, misses: 0, observer: null };
    const clock = { monotonicMs: () => 0, wallMs: () => 0 };
    const reads = {
      empty: new EmptyShard([1, 2]),
      semantics: LATEST_SEMANTICS,
      random,
      clock,
      workMax: Infinity,
      reading,
    };
    const level = { supports: (feature: string) => !this.#isLegacy && feature !== "commandTxns" };
    return new TxnGateway(this, this.#finalizer, identity, reads, level);
  }

  async read(
    shard: number,
    command: DataCommand,
    args: Args,
    database: number,
  ): Promise<Uint8Array> {
    const answer = await this.run(shard, command, args, database);
    invariant(answer.outcome === "done", "a read always gets a reply");
    return answer.reply;
  }

  run(shard: number, command: DataCommand, args: Args, database = 0): Promise<Outcome> {
    return new Promise((onReply) => {
      this.#sent.push({ shard, command, args: args.copy(), database, onReply });
    });
  }

  /** Runs a client's operation through a gateway. */
  client(
    gateway: TxnGateway,
    name: string,
    words: readonly TestArgument[],
    database = 0,
  ): Promise<CrossShardOutcome> {
    const command = appliedCommands.byName(name);
    invariant(command !== undefined, `the command ${name} exists`);
    const args = argsOf(words);
    return gateway.run({ command, args, database, protocol: 2 }, this.map);
  }

  /** Delivers a random step that is not blocked by a lock. Returns false if there is none. */
  async step(): Promise<boolean> {
    const ready = this.#sent.filter((sent) => !this.#isBlocked(sent));
    const next = ready[this.below(ready.length)];
    if (next === undefined) return false;
    const { onReply } = next;
    const isRepeated = this.below(100) < this.duplicatePercent;
    // The duplicate may arrive before the reply is received, or long after.
    if (isRepeated) this.#sent.push({ ...next, onReply: null });
    this.#sent.splice(this.#sent.indexOf(next), 1);
    void this.#serve(next).then((outcome) => onReply?.(outcome));
    await new Promise(setImmediate);
    return true;
  }

  /** Delivers steps until all remaining ones are blocked. */
  async drain(): Promise<void> {
    while (await this.step());
  }

  /**
   * Simulates a crash of all nodes. Each step in flight is lost, or arrives but its reply is lost.
   */
  crashAll(): void {
    this.#sent = this.#sent.filter(() => this.below(2) === 0);
    for (const sent of this.#sent) sent.onReply = null;
    this.#finalizer = new TxnFinalizer(this);
    for (const { shard } of this.shards) this.elect(shard);
  }

  /** Runs the recovery timer as if all transaction records were overdue. */
  runRecovery(): void {
    const recovery = new TxnRecovery(this.#finalizer);
    const led = this.shards.map(({ shard, leader }) => ({
      id: shard,
      keyspace: leader.keyspace,
      term: this.#coordinators.get(shard)!.length,
    }));
    for (const nowMs of [0, 10_000]) recovery.scan(led, nowMs);
  }

  /** Runs steps and recovery until no transaction is open. */
  async settle(): Promise<void> {
    // An operation that was just started has not sent its first step yet.
    await new Promise(setImmediate);
    await this.drain();
    let rounds = 0;
    while (this.#sent.length > 0 || this.#hasOpenTxns) {
      const count = this.#sent.length;
      invariant(rounds++ < RECOVERY_ROUNDS_MAX, "every transaction ends");
      this.runRecovery();
      invariant(this.#sent.length > count, "no step waits forever");
      await this.drain();
      void this.#finalizer.cleanUp();
      await this.drain();
    }
  }

  get #hasOpenTxns(): boolean {
    return this.shards.some(({ leader: { keyspace } }) => {
      return preparedTxns(keyspace).length + committedTxns(keyspace).length > 0;
    });
  }

  #isBlocked({ shard, command, args }: InFlightStep): boolean {
    if (command !== prepareTxnCommand && !isCommit(command) && !isClientCommand(command)) {
      return false;
    }
    const { keyspace, sessions } = this.shards[shard - 1]!.leader;
    const { ownership } = keyspace;
    if (!isClientCommand(command)) {
      const txn = isCommit(command) ? readCommit(args).requestId : readTxnHeader(args, 5);
      const { owner: gateway, number } = txn;
      if (!isCoordinatorDriven(txn) && !sessions.isNew(gateway, number)) return false;
      const isOut = preparedTxns(keyspace).some(
        (given) => given.owner === gateway && given.number === number,
      );
      if (isOut) return false;
      const { allSlots, noWait } = flagsFrom(args.bytesAt(1)[isCommit(command) ? 24 : 28]!);
      if (noWait && !isCommit(command)) return false;
      if (allSlots && ownership.hasLocks) return true;
    }
    return namedKeys(command, args).keys.some((key) =>
      ownership.isLocked(slotOf(viewOf(key), 0, key.length)),
    );
  }

  #serve(sent: InFlightStep): Promise<Outcome> {
    const { shard, command, args } = sent;
    const coordinators = this.#coordinators.get(shard)!;
    // Sometimes the step reaches a deposed leader that is unaware of its successor.
    const leaderState =
      (this.below(8) === 0 ? coordinators.at(-2) : undefined) ?? coordinators.at(-1)!;
    if (command === requestTxnCommand) {
      const deciding = leaderState.runRequest(readTxnRequest(args));
      return deciding.then((end) => (end.outcome === "done" ? asBulk(end.reply) : end));
    }
    if (command === queryStatusCommand) {
      const { txn, participant } = readStatusQuery(args);
      return Promise.resolve(asBulk(leaderState.answerStatusQuery(txn, participant)));
    }
    const leader = { term: coordinators.length, latestMs: Infinity };
    if (comesFromOtherShard(command.id)) checkBeforePropose(command.id, args, leader);
    return Promise.resolve({ outcome: "done", reply: this.#apply(sent) });
  }

  #apply({ shard, command, args, database }: InFlightStep): Uint8Array {
    const one = this.shards[shard - 1]!;
    const { ownership } = one.leader.keyspace;
    const isHere = ({ keys }: NamedKeys): boolean =>
      keys.every((key) => ownership.has(slotOf(viewOf(key), 0, key.length)));
    if (isClientCommand(command) && !isHere(namedKeys(command, args))) return MOVED;
    this.reference.timeMs += this.below(this.stepMsMax);
    one.timeMs = this.reference.timeMs;
    one.seed = this.reference.seed;
    const txn = isCommit(command) ? readCommit(args).requestId : null;
    const isNew = txn === null || one.leader.sessions.isNew(txn.owner, txn.number);
    const reply = one.apply(command, args, database);
    if (isClientCommand(command)) {
      // One shard's part of a read of all keys cannot be compared with the reference shard.
      if (namedKeys(command, args).keys.length === 0) return Buffer.from(reply, "latin1");
      same(reply, this.reference.apply(command, args, database), `reply of ${command.name}`);
    } else if (isCommit(command) && isNew) this.#compare(args, Buffer.from(reply, "latin1"));
    return Buffer.from(reply, "latin1");
  }

  /** Applies a committed operation to the reference shard too, and compares the replies. */
  #compare(args: Args, reply: Uint8Array): void {
    const result = readCommitReply(bulkOf(reply)!);
    const text = Buffer.from(result.reply).toString("latin1");
    if (isStatus(result.reply)) return;
    const at = args.offset(args.count - 1);
    const inner = new Args();
    decodeOperation(args.bytes, args.view, at, inner);
    const command = appliedCommands.byId(operationCommandId(args.view, at))!;
    const twin = this.#referenceWatched.get(Buffer.from(inner.bytesAt(1)).toString("latin1"));
    const words = Array.from({ length: inner.count - 1 }, (_, place) => inner.bytesAt(place + 1));
    const own = twin === undefined ? inner : argsOf([twin, ...words.slice(1)]);
    const expected = this.reference.apply(command, own, args.bytes[at + 6]);
    same(text, expected, `reply of ${command.name}`);
    this.committed.set(command.name, (this.committed.get(command.name) ?? 0) + 1);
  }

  /** Watches those of the keys that are not locked. Returns the list for a cross-shard `EXEC`. */
  watch(names: readonly string[]): Uint8Array {
    const keys = names.map((name) => Buffer.from(name));
    const open = keys.filter((key) => {
      const slot = slotOf(viewOf(key), 0, key.length);
      return !this.#ownerOf(slot).leader.keyspace.ownership.isLocked(slot);
    });
    const listOf = (shardOf: (slot: number) => ShardTester): Uint8Array => {
      const watched = open.map((key) => {
        const slot = slotOf(viewOf(key), 0, key.length);
        return watchedIn(shardOf(slot).leader.keyspace, key);
      });
      return encodeWatchList(watched);
    };
    const list = listOf((slot) => this.#ownerOf(slot));
    const text = Buffer.from(list).toString("latin1");
    if (open.length > 0)
      this.#referenceWatched.set(
        text,
        listOf(() => this.reference),
      );
    return list;
  }

  #ownerOf(slot: number): ShardTester {
    return this.shards[this.map.shardOf(slot) - 1]!;
  }

  /** Migrates a few unlocked slots between two random shards. */
  migrateSlots(): void {
    const from = this.shards[this.below(this.shards.length)]!;
    const to = this.shards[this.below(this.shards.length)]!;
    const { ownership } = from.leader.keyspace;
    const slots = Array.from({ length: 5 }, () => slotOf(viewOf(Buffer.from(this.key())), 0, 2));
    const open = slots.filter((slot) => ownership.has(slot) && !ownership.isLocked(slot));
    // A shard imports no slots while a transaction has locked all of its own.
    if (from === to || open.length === 0 || to.leader.keyspace.ownership.hasLocks) return;
    from.timeMs = to.timeMs = this.reference.timeMs;
    migrateSlots(from, to, open);
  }

  key(): string {
    return `${"slhtzx"[this.below(6)]!}${this.below(8)}`;
  }

  /** Throws unless the combined data of the shards equals that of the reference shard. */
  check(): void {
    const lanes = [...this.shards, this.reference].map((shard) => {
      shard.check();
      const digest = shard.leader.keyspace.digest();
      return digest.match(/.{8}/gu)!.map((lane) => parseInt(lane, 16));
    });
    const reference = lanes.pop()!;
    const together = reference.map((_, place) => {
      return lanes.reduce((sum, lane) => (sum + lane[place]!) >>> 0, 0);
    });
    same(together.join(" "), reference.join(" "), "what all shards have together");
  }
}

function asBulk(bytes: Uint8Array | null): Outcome {
  const parts = bytes === null ? ["$-1"] : [`$${bytes.length}\r\n`, bytes];
  return {
    outcome: "done",
    reply: Buffer.concat([...parts, "\r\n"].map((part) => Buffer.from(part))),
  };
}

function watchedIn(keyspace: Keyspace, key: Uint8Array): WatchedKey {
  const ref = keyspace.peek(0, viewOf(key), 0, key.length);
  const present = ref !== 0;
  const index = present ? keyspace.versionIndexOf(ref) : keyspace.writeVersion;
  const position = present ? keyspace.versionPositionOf(ref) : 0;
  return { database: 0, key, present, index, position };
}

function isCommit(command: DataCommand): boolean {
  return unscripted(command.id) === commitTxnCommand.id;
}

function isClientCommand({ name }: DataCommand): boolean {
  return !name.startsWith("kvorum.");
}
