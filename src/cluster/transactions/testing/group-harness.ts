// A test harness for the cross-shard transactions that log commands. It drives the real `TxnGroups`
// with local, lagging and absent replicas, and compares every reply with `SerialReference`.
import { latin1 } from "../../../base/bytes.ts";
import { invariant, InvariantError } from "../../../base/invariant.ts";
import { slotOfKey } from "../../../base/slot.ts";
import {
  evaluateCommand,
  readTxnRequest,
  requestTxnCommand,
  type TxnRequest,
} from "../../../commands/internal/leader-requests.ts";
import { namedKeys } from "../../../commands/internal/operation-keys.ts";
import { readCommit, readCommitReply } from "../../../commands/internal/txn-commit.ts";
import {
  commitPartsCommand,
  type DecidedRequest,
  decidedRequestsOf,
  decidedTxnOf,
} from "../../../commands/internal/txn-decision.ts";
import { afterTxnHeader, isStatus, TxnStatus } from "../../../commands/internal/txn-format.ts";
import { lockTxnCommand, slotsAddedBy } from "../../../commands/internal/txn-lock.ts";
import { PartResult, runPartCommand } from "../../../commands/internal/txn-part.ts";
import { txnName } from "../../../commands/internal/txn-pending.ts";
import { preparedTxn } from "../../../commands/internal/txn-records.ts";
import { LATEST_SEMANTICS } from "../../../base/features.ts";
import { encodeStep, type TestArgument } from "../../../commands/testing/command-tester.ts";
import { type Clock, type Scheduler, sleep } from "../../../platform/clock.ts";
import type { Threads } from "../../../platform/threads.ts";
import { EmptyShard } from "../../../replica/cross-shard/empty-shard.ts";
import type { EvaluatingReplica } from "../../../replica/cross-shard/evaluator.ts";
import { serveEvaluation } from "../../../replica/cross-shard/serve-evaluation.ts";
import { decodeCall } from "../../../replica/cross-shard/sharded-data.ts";
import { TxnPacer } from "../../../replica/cross-shard/txn-pacer.ts";
import { type Outcome, uncertainFailure } from "../../../replica/outcome.ts";
import { ScriptRunner } from "../../../replica/scripts/script-runner.ts";
import { noServices } from "../../../replica/scripts/script-services.ts";
import { migrateSlots, slot } from "../../../replica/testing/migration-scenario.ts";
import type { Args } from "../../../resp/args.ts";
import { ALL_SLOTS_TXN_LOCK } from "../../../storage/ownership.ts";
import { same } from "../../../storage/testing/same.ts";
import { bulkOf, bytesOf } from "../log-port.ts";
import type { TxnCoordinator } from "../txn-coordinator.ts";
import { TxnGroups } from "../txn-groups.ts";
import { TxnCounts, type TxnHost } from "../txn-host.ts";
import { HarnessTime } from "./harness-time.ts";
import { SerialReference } from "./serial-reference.ts";
import {
  asBulk,
  type InFlightStep,
  isClientCommand,
  isCommit,
  ShardNetwork,
} from "./shard-network.ts";

const RUNS_ONCE = "a request takes effect at most once";

/** A command's name and arguments. */
export type Words = readonly [string, ...TestArgument[]];
/** The replica that a coordinator's node has of another shard. */
export type Placement = "leader" | "follower" | "absent";

/** What a harness needs to run scripts in threads. */
interface RealPlatform {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly threads: Threads;
}

/** A request that has reached a coordinator, and its result on the reference shard. */
interface KnownRequest {
  readonly request: TxnRequest;
  reply: string | null;
  hasChangedData: boolean;
  /** Whether its gateway was told to run it again. */
  isRejected: boolean;
}

export class GroupHarness extends ShardNetwork {
  readonly reference: SerialReference = new SerialReference();
  readonly time: HarnessTime;
  readonly scripts: ScriptRunner;
  readonly groups: Map<TxnCoordinator, TxnGroups> = new Map();
  readonly counts: TxnCounts = new TxnCounts();
  /** For each shard, its placement, and the time by which its leader's clock is behind. */
  readonly placements: Placement[] = ["absent", "absent", "absent"];
  readonly behindMs: number[] = [0, 0, 0];
  /** The percentage of steps that are lost, or whose reply is. */
  lossPercent = 0;
  /** The least time that a step takes. It can take up to 3 ms longer. */
  stepMsMin = 0;
  /** If true, the reference shard skips the requests that commit, so they must have no effect. */
  expectsAborts = false;
  /** The memory that one entry of a shard may need. */
  budgetBytes: number = Infinity;
  /** The number of requests to evaluate commands, and the size of the steps of transactions. */
  evaluations = 0;
  loggedBytes = 0;
  /** The replies of the requests of each committed group. */
  readonly committed: string[][] = [];
  readonly #real: RealPlatform | undefined;
  readonly #empty = new EmptyShard([1, 2]);
  readonly #requests = new Map<string, KnownRequest>();
  readonly #unanswered = new Set<Promise<unknown>>();
  #gateway = this.gateway(1);
  #crashes = 0;
  #failure: Error | null = null;

  constructor(seed: number, real?: RealPlatform) {
    super(seed);
    this.#real = real;
    this.time = new HarnessTime(real?.clock);
    const random = { uint32: () => this.below(2 ** 32), fill: () => {} };
    this.scripts = new ScriptRunner(
      { clock: this.time, random, threads: real?.threads ?? null, scriptServices: noServices },
      () => Infinity,
    );
  }

  /** Makes the next step throw an error from a promise. */
  readonly onFatal = (error: Error): void => {
    this.#failure ??= error;
  };

  get unansweredCount(): number {
    return this.#unanswered.size;
  }

  /** Sends an operation through a gateway. Resolves to its reply, or to its kind of outcome. */
  async send([name, ...words]: Words, database = 0): Promise<string> {
    const sent = this.client(this.#gateway, name, words, database);
    this.#unanswered.add(sent);
    const outcome = await sent;
    this.#unanswered.delete(sent);
    return outcome.outcome === "done" ? latin1(outcome.reply) : outcome.outcome;
  }

  /** Sends writes that reach their coordinator in order, in one event loop iteration. */
  sendTogether(operations: readonly Words[]): Promise<string[]> {
    const replies = operations.map((words) => this.send(words));
    this.deliverAll();
    return Promise.all(replies);
  }

  /** Runs an operation to its end, and returns its reply. */
  async complete(words: Words): Promise<string> {
    const reply = this.send(words);
    await this.settle();
    return reply;
  }

  /** Runs a command immediately in the shard of its first argument, which must not be locked. */
  runLocally(words: Words): string {
    const shard = this.map.shardOf(slot(String(words[1])));
    return latin1(this.apply({ ...decodeCall(encodeStep(words), 2), shard, onReply: null }));
  }

  isLocked(key: string): boolean {
    return this.ownerOf(slot(key)).leader.keyspace.ownership.isLocked(slot(key));
  }

  /** Migrates the slot of a key, unless a lock prevents that. */
  migrate(key: string, shard: number): void {
    const [from, to] = [this.ownerOf(slot(key)), this.shards[shard - 1]!];
    const isTargetLocked = to.leader.keyspace.ownership.lockOf(ALL_SLOTS_TXN_LOCK) !== undefined;
    if (from === to || isTargetLocked || this.isLocked(key)) return;
    from.timeMs = from.leader.timeMs;
    migrateSlots(from, to, [slot(key)]);
  }

  /** Delivers a step or fires timers. Returns false if neither can happen any more. */
  override async step(): Promise<boolean> {
    const { time } = this;
    const isDelivered = (time.idleMs > 0 || this.below(2) === 0) && (await super.step());
    const { idleMs } = time;
    if (!isDelivered && idleMs < Infinity) {
      if (this.#real === undefined) time.skippedMs += idleMs;
      else if (idleMs > 0) await sleep(this.#real.scheduler, 1);
      time.fireDue();
      await new Promise(setImmediate);
    }
    if (this.#failure !== null) throw this.#failure;
    return isDelivered || idleMs < Infinity;
  }

  override crashAll(): void {
    super.crashAll();
    // A step can reach the leader of the previous term, which must not be one that has crashed.
    for (const { shard } of this.shards) this.elect(shard);
    this.#unanswered.clear();
    this.reference.openReads.clear();
    this.#gateway = this.gateway(1 + ++this.#crashes);
  }

  override async settle(): Promise<void> {
    await super.settle();
    invariant(this.#unanswered.size === 0, "every request ends");
    invariant(
      this.shards.every(({ leader }) => !leader.keyspace.ownership.hasLocks),
      "no lock remains",
    );
  }

  /** Throws unless the replicas agree with each other, and the shards with the reference shard. */
  check(): void {
    for (const shard of this.shards) shard.check();
    this.reference.compare(this.shards, this.time.wallMs());
  }

  protected override serve(sent: InFlightStep): Promise<Outcome> {
    const { shard, command, args, onReply } = sent;
    if (onReply === null || this.below(100) >= this.lossPercent) return this.#deliver(sent);
    const fault = this.below(4);
    if (fault < 2) {
      // The reply is lost, and the sender gets that of its retry.
      void this.#deliver(sent);
      return super.run(shard, command, args, sent.database);
    }
    // The sender times out, and the step arrives late or never.
    if (fault === 2) void super.run(shard, command, args, sent.database);
    if (command === commitPartsCommand || isCommit(command)) this.elect(shard);
    return Promise.resolve(uncertainFailure("the step has timed out"));
  }

  #deliver(sent: InFlightStep): Promise<Outcome> {
    this.time.skippedMs += this.stepMsMin + this.below(4);
    const served = sent.command === evaluateCommand ? this.#evaluate(sent) : super.serve(sent);
    return served.catch((error: Error) => {
      this.onFatal(error);
      return uncertainFailure(error.message);
    });
  }

  async #evaluate({ shard, args }: InFlightStep): Promise<Outcome> {
    this.evaluations++;
    // A deposed leader can be missing entries.
    const placement = this.below(100) < this.lossPercent ? "follower" : "leader";
    return asBulk(await serveEvaluation(args, () => this.#replicaOf(shard, placement), null));
  }

  #replicaOf(shard: number, placement: Placement): EvaluatingReplica | null {
    if (placement === "absent") return null;
    const state = this.shards[shard - 1]![placement];
    return { state, isLeader: placement === "leader", budgetBytes: this.budgetBytes };
  }

  protected override async runRequest(
    coordinator: TxnCoordinator,
    request: TxnRequest,
  ): Promise<Outcome> {
    const name = txnName(request.requestId);
    const known = this.#requests.get(name) ?? {
      request,
      reply: null,
      hasChangedData: false,
      isRejected: false,
    };
    this.#requests.set(name, known);
    const runner = request.logsCommands === true ? this.#groupsOf(coordinator) : coordinator;
    const outcome = await runner.runRequest(request);
    if (outcome.outcome !== "done" || this.expectsAborts) return outcome;
    if (!isStatus(outcome.reply)) same(latin1(outcome.reply), known.reply, "a reply");
    return outcome;
  }

  /** Also checks that a gateway runs a request again only if it has had no effect. */
  override async run(...step: Parameters<ShardNetwork["run"]>): Promise<Outcome> {
    const outcome = await super.run(...step);
    const [, command, args] = step;
    const reply = command === requestTxnCommand ? bytesOf(outcome) : null;
    if (reply === null || !isStatus(reply) || reply[0] === TxnStatus.outcomeUnknown) return outcome;
    const known = this.#requests.get(txnName(readTxnRequest(args).requestId))!;
    if (known.hasChangedData) this.onFatal(new InvariantError(RUNS_ONCE));
    known.isRejected = true;
    return outcome;
  }

  #groupsOf(coordinator: TxnCoordinator): TxnGroups {
    const { shard: own, term } = coordinator;
    const ownPlacement = (): Placement => (term === this.termOf(own) ? "leader" : "follower");
    const host: TxnHost = {
      port: this,
      requestIds: this.#gateway.ids,
      scheduler: this.time,
      scripts: this.scripts,
      counts: this.counts,
      pacer: new TxnPacer(this.time, () => true),
      settings: { workMax: Infinity, semantics: LATEST_SEMANTICS },
      empty: this.#empty,
      onFatal: this.onFatal,
      localReplica: (shard) =>
        this.#replicaOf(shard, shard === own ? ownPlacement() : this.placements[shard - 1]!),
      slotOwners: () => this.map,
      mayHaveWaiters: async () => true,
      // A leader notices only the second of its successors.
      isLeading: () => term >= this.termOf(own) - 1,
    };
    if (!this.groups.has(coordinator))
      this.groups.set(coordinator, new TxnGroups(host, coordinator));
    return this.groups.get(coordinator)!;
  }

  protected apply(sent: InFlightStep): Uint8Array {
    const { shard, command, args, database } = sent;
    const one = this.shards[shard - 1]!;
    const requestId = isCommit(command) ? readCommit(args).requestId : null;
    const isNew =
      requestId !== null && one.leader.sessions.isNew(requestId.owner, requestId.number);
    one.timeMs = Math.max(one.leader.timeMs, this.time.wallMs() - this.behindMs[shard - 1]!);
    const text = one.apply(command, args, database);
    const reply = Buffer.from(text, "latin1");
    if (isClientCommand(command)) {
      this.reference.setTime(
        one.timeMs,
        namedKeys(command, args).keys.map((key) => slotOfKey(key)),
      );
      same(text, this.reference.run({ ...sent, protocol: 2 }), `the reply of ${command.name}`);
    } else if (command.flags.includes("write")) this.loggedBytes += args.span;
    if (command === lockTxnCommand && bulkOf(reply)![0] === TxnStatus.done)
      invariant(
        slotsAddedBy(one.leader.keyspace, args)?.length === 0,
        "a granted lock has all its slots",
      );
    if (command === runPartCommand)
      invariant(text !== `:${PartResult.diverged}\r\n`, "a part has its evaluated replies");
    if (command === commitPartsCommand && bulkOf(reply)![0] === TxnStatus.done)
      this.#onGroupCommitted(args);
    const result = isNew ? readCommitReply(bulkOf(reply)!) : null;
    if (result !== null && !isStatus(result.reply)) {
      this.reference.setTime(result.timeMs, []);
      this.#runOnReference({ requestId: requestId!, reply: result.reply });
    }
    return reply;
  }

  #onGroupCommitted(args: Args): void {
    if (this.expectsAborts) return;
    const slots = this.shards.flatMap(({ leader: { keyspace } }) => {
      const prepared = preparedTxn(keyspace, decidedTxnOf(args));
      return prepared === null ? [] : keyspace.ownership.lockOf(prepared.lock)!.slots;
    });
    this.reference.setTime(args.view.getFloat64(afterTxnHeader(args), true), slots);
    // A receipt belongs to no request.
    const requests = decidedRequestsOf(args).filter((it) =>
      this.#requests.has(txnName(it.requestId)),
    );
    this.committed.push(requests.map((decided) => this.#runOnReference(decided)));
  }

  #runOnReference({ requestId, reply: stored }: DecidedRequest): string {
    const known = this.#requests.get(txnName(requestId))!;
    invariant(known.reply === null && !known.isRejected, RUNS_ONCE);
    const { keyspace } = this.reference.shard.leader;
    const [before, call] = [keyspace.digest(), decodeCall(known.request.operation, 2)];
    // The reply of a script pipeline starts with the number of scripts that have run.
    known.reply = this.reference.run(call, parseInt(latin1(stored).slice(1), 10) || Infinity);
    known.hasChangedData = keyspace.digest() !== before;
    if (!isStatus(stored))
      same(latin1(stored), known.reply, `the stored reply of ${call.command.name}`);
    return known.reply;
  }
}
