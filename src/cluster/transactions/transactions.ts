// Assembles one node's roles in cross-shard transactions: the gateway for its clients, the
// coordinator for the shards that it leads, and the recovery timer. It also serves the requests
// that a leader handles without logging them. See docs/internals/cross-shard-transactions.md.
import { MigrationPauses } from "./migration-pauses.ts";
import { viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import { CommandId } from "../../commands/ids.ts";
import {
  readHoldRequest,
  readSlotRequest,
  readTokenPageRequest,
  readTxnRequest,
} from "../../commands/internal/leader-requests.ts";
import { committedTxns } from "../../commands/internal/txn-records.ts";
import {
  cleanUpArguments,
  cleanUpTxnsCommand,
  readStatusQuery,
} from "../../commands/internal/txn-steps.ts";
import {
  decodeOperation,
  hasOrigin,
  operationCommandId,
} from "../../commands/internal/operation.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { decodeCall } from "../../replica/cross-shard/sharded-data.ts";
import {
  OUTDATED_SENDER,
  notExecuted,
  type Outcome,
  REJECTED_ON_RETRY,
} from "../../replica/outcome.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import { Args } from "../../resp/args.ts";
import { TxnGateway } from "./txn-gateway.ts";
import { TxnHolds } from "./txn-holds.ts";
import type { ApplyWaiters } from "../apply-waiters.ts";
import { TxnCoordinator } from "./txn-coordinator.ts";
import { TxnFinalizer, TxnRecovery } from "./txn-finalizer.ts";
import type { ShardLogs } from "./shard-logs.ts";
import { isStatus, termOf } from "../../commands/internal/txn-format.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { FeatureLevel } from "../feature-level.ts";
import { CommandTxns } from "./command-txns.ts";
import { EmptyShard } from "../../replica/cross-shard/empty-shard.ts";
import type { ReplicaSet } from "../../replica/replica-set.ts";
import type { Identity } from "../data-dir/identity.ts";
import type { LocalShards } from "../local-shards.ts";
import type { MigrationSources } from "../rebalance/migration/migration-sources.ts";
import type { SlotMap } from "../routing/slot-map.ts";
import type { LoadStats } from "../rebalance/planner/load-stats.ts";
import type { LeaderQueries } from "../routing/leader-queries.ts";
import type { LeaderSearches } from "../search/leader-searches.ts";
import type { LogSpace } from "../resources/log-space.ts";

const RECOVERY_SCAN_MS = 250;

interface TransactionsDeps {
  readonly environment: NodeEnvironment;
  readonly logSpace: LogSpace;
  readonly identity: Identity;
  readonly level: FeatureLevel;
  readonly replicas: ReplicaSet;
  readonly shards: LocalShards;
  readonly slotMap: SlotMap;
  readonly logs: ShardLogs;
  readonly migrationSources: MigrationSources;
  readonly loadStats: LoadStats;
  readonly leaderQueries: LeaderQueries;
  readonly searches: LeaderSearches;
  readonly applyWaiters: ApplyWaiters;
}

export class Transactions {
  readonly gateway: TxnGateway;
  readonly migrationPauses: MigrationPauses;
  readonly logs: ShardLogs;
  readonly commands: CommandTxns;
  readonly #deps: TransactionsDeps;
  readonly #finalizer: TxnFinalizer;
  readonly #recovery: TxnRecovery;
  readonly #coordinators = new WeakMap<Replica, TxnCoordinator>();
  readonly #holds = new WeakMap<Replica, TxnHolds>();
  #scannedMs = 0;

  constructor(deps: TransactionsDeps) {
    this.#deps = deps;
    const { environment, replicas, shards } = deps;
    const { identities } = replicas;
    this.logs = deps.logs;
    const reads = {
      empty: new EmptyShard(deps.identity.hashSeed),
      random: environment.random,
      clock: environment.clock,
      get workMax() {
        return replicas.workMax;
      },
      get semantics() {
        return replicas.semantics;
      },
      get reading() {
        return shards.get(SYSTEM_SHARD)!.replica.state.reading;
      },
    };
    const own = identities.allocate("coordinator");
    this.#finalizer = new TxnFinalizer(this.logs, (shard) => {
      this.commands.counts.divergedParts++;
      environment.report(
        "error",
        "a cross-shard transaction had other results than its client received",
        { shard },
      );
    });
    this.gateway = new TxnGateway(this.logs, own, reads, deps.level);
    this.commands = new CommandTxns({ ...deps, txnIds: this.gateway.ids }, this.logs, reads.empty);
    this.migrationPauses = new MigrationPauses(this.logs, reads.clock);
    this.#recovery = new TxnRecovery(this.#finalizer);
  }

  /**
   * Returns a shard's coordinator for the current term, or null if this node does not serve as its
   * leader.
   */
  coordinatorOf(replica: Replica): TxnCoordinator | null {
    if (!replica.serving || !replica.isLeader) return null;
    const { state, options } = replica;
    // The Raft core may have moved to a later term since the last event loop iteration.
    if (state.appliedTerm !== replica.term) return null;
    const known = this.#coordinators.get(replica);
    if (known?.term === replica.term) return known;
    invariant((known?.term ?? 0) < replica.term, "the term never decreases");
    const coordinator = new TxnCoordinator(
      options.shard,
      replica.term,
      replica,
      this.logs,
      this.#finalizer,
      (bytes) => this.#deps.logSpace.reserveParts(replica.conf.voters, bytes),
      () => this.#deps.shards.isSharded && this.#deps.level.supports("orderedFeed"),
    );
    this.#coordinators.set(replica, coordinator);
    return coordinator;
  }

  /** Accepts a request that a shard's leader handles without logging it. */
  onLeaderRequest(
    replica: Replica,
    bytes: Uint8Array,
    target: ReplyTarget,
    sequence: number,
  ): void {
    // Defer the request until after the current event loop iteration, which may have taken it out
    // of a batch.
    Promise.resolve()
      .then(() => this.#serve(replica, bytes, target, sequence))
      .catch(this.#deps.environment.onFatal);
  }

  async #serve(
    replica: Replica,
    bytes: Uint8Array,
    target: ReplyTarget,
    sequence: number,
  ): Promise<void> {
    const [view, args] = [viewOf(bytes), new Args(8)];
    const id = operationCommandId(view, 0);
    if (id === CommandId.search)
      return this.#deps.searches.onRequest(replica, bytes, target, sequence);
    const coordinator = this.coordinatorOf(replica);
    decodeOperation(bytes, view, 0, args);
    if (id === CommandId.holdTxns) {
      const holds = this.#holds.get(replica) ?? new TxnHolds(this.#deps, replica);
      this.#holds.set(replica, holds);
      const isHeld = await holds.serve(readHoldRequest(args));
      target.rawReply(sequence, Buffer.from(`:${Number(isHeld)}\r\n`), true);
      return replica.onAnswered();
    }
    if (coordinator === null) {
      // Leadership was lost, so resubmit the request to be forwarded like any other operation.
      replica.submitEncoded(replica.epoch, true, bytes, view, target, sequence);
      return;
    }
    if (id === CommandId.queryTxnStatus) {
      sendReply(target, sequence, await this.#answerStatusQuery(replica, coordinator, args));
    } else if (id === CommandId.evaluate) {
      sendReply(target, sequence, await this.commands.evaluate(replica, args));
    } else if (id === CommandId.exportSlots) {
      const page = readTokenPageRequest(args);
      if (page !== null) {
        sendReply(target, sequence, this.#deps.migrationSources.of(replica).exportTokenPage(page));
        return;
      }
      const wanted = readSlotRequest(args);
      const allowed = this.migrationPauses.filterRequest(wanted);
      // Do not queue a pause request behind exports, or the pause would expire before it is
      // renewed.
      if (wanted.slots.length === 0) sendReply(target, sequence, new Uint8Array(0));
      else {
        const source = this.#deps.migrationSources.of(replica);
        sendReply(target, sequence, await source.exportSlots(allowed));
      }
    } else {
      invariant(id === CommandId.transact, "any other request to a leader is a transaction");
      const request = readTxnRequest(args);
      let result: Outcome;
      if (request.logsCommands === true)
        result = await this.commands.groupsOf(replica, coordinator).runRequest(request);
      else if (request.isScript) result = OUTDATED_SENDER;
      else if (request.flags.keysOnly)
        result = await this.commands.groupsOf(replica, coordinator).runBlindWrite(request);
      else result = await coordinator.runRequest(request);
      if (result.outcome === "done") {
        sendReply(target, sequence, result.reply);
        const { command, args: sent } = decodeCall(result.timed ?? request.operation, 2);
        const usec = isStatus(result.reply) ? undefined : result.usec;
        if (usec !== undefined)
          target.onTimed?.(command, usec, sent, 0, undefined, request.session);
      } else if (result.outcome === "unknown") target.failReply(sequence, result);
      else {
        // Report a final failure, because another leader would fail too. Only the client's node can
        // determine whether an earlier attempt ran.
        const wasSent = hasOrigin(bytes, 0) && target.isRemote !== true;
        target.failReply(sequence, wasSent ? REJECTED_ON_RETRY : notExecuted(result.error));
      }
    }
    replica.onAnswered();
  }

  async #answerStatusQuery(
    replica: Replica,
    coordinator: TxnCoordinator,
    args: Args,
  ): Promise<Uint8Array | null> {
    const { txn, participant } = readStatusQuery(args);
    if (termOf(txn) <= coordinator.term) return coordinator.answerStatusQuery(txn, participant);
    const { outcome } = await this.logs.run(
      coordinator.shard,
      cleanUpTxnsCommand,
      cleanUpArguments([]),
    );
    return this.coordinatorOf(replica) === coordinator
      ? coordinator.answerStatusQuery(txn, participant, outcome === "done")
      : null;
  }

  /** Returns whether a shard has no locks and no transaction records. */
  isIdle({ replica }: { readonly replica: Replica }): boolean {
    const { keyspace } = replica;
    return !keyspace.ownership.hasLocks && committedTxns(keyspace).length === 0;
  }

  /** Retries steps, requests pauses and runs the recovery timer. Called on every node tick. */
  tick(): void {
    const { environment, replicas, shards } = this.#deps;
    // This is needed even with one shard, because a change of the plan waits for a leader here.
    this.logs.tick();
    this.migrationPauses.tick();
    const nowMs = environment.clock.monotonicMs();
    if (nowMs - this.#scannedMs < RECOVERY_SCAN_MS) return;
    this.#scannedMs = nowMs;
    // Skip the scan with a single shard, unless a late step has left a lock or a record in it.
    if (!shards.isSharded && this.isIdle(shards.get(SYSTEM_SHARD)!)) return;
    void this.#finalizer.cleanUp();
    const led = [...shards].filter(
      ([, { replica }]) => replica.serving && replicas.ticker.isTicked(replica),
    );
    const states = led.map(([id, { replica }]) => ({
      id,
      keyspace: replica.keyspace,
      term: replica.term,
    }));
    this.#recovery.scan(states, nowMs);
  }
}

function sendReply(target: ReplyTarget, sequence: number, bytes: Uint8Array | null): void {
  const reply = target.openReply(sequence);
  if (bytes === null) reply.nil();
  else reply.bulk(bytes, viewOf(bytes), 0, bytes.length);
  target.closeReply(sequence);
}
