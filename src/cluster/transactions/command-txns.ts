// Connects the transactions that log commands to their node: it gives coordinators the local
// replicas and the slot map, and evaluates commands for other coordinators.
import type { Replica } from "../../replica/replica.ts";
import type { Args } from "../../resp/args.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import { EmptyShard } from "../../replica/cross-shard/empty-shard.ts";
import type { EvaluatingReplica } from "../../replica/cross-shard/evaluator.ts";
import { TxnPacer } from "../../replica/cross-shard/txn-pacer.ts";
import { serveEvaluation } from "../../replica/cross-shard/serve-evaluation.ts";
import { type SlotMap, slotOwnersOf } from "../routing/slot-map.ts";
import type { GroupTxn } from "./group-txn.ts";
import { TxnGroups } from "./txn-groups.ts";
import { TxnCounts, type TxnHost } from "./txn-host.ts";
import type { LogPort } from "./log-port.ts";
import type { TxnCoordinator } from "./txn-coordinator.ts";

/** What these transactions need of their node. */
export interface CommandTxnsOwner {
  readonly environment: NodeEnvironment;
  readonly identity: { readonly hashSeed: readonly [number, number] };
  readonly shards: ReadonlyMap<number, { readonly replica: Replica }>;
  readonly replicas: TxnHost["settings"];
  readonly transactions: { readonly gateway: TxnHost["requestIds"] };
  readonly router: { readonly map: SlotMap };
}

export class CommandTxns {
  readonly counts: TxnCounts = new TxnCounts();
  readonly empty: EmptyShard;
  readonly #node: CommandTxnsOwner;
  readonly #port: LogPort;
  readonly #pacer: TxnPacer;
  /** The latest coordinator of each replica, with its requests. */
  readonly #groups = new WeakMap<Replica, { coordinator: TxnCoordinator; groups: TxnGroups }>();
  #isClosed = false;

  constructor(node: CommandTxnsOwner, port: LogPort) {
    const isOnlyVoter = (): boolean => node.shards.get(SYSTEM_SHARD)!.replica.hasOneVoter;
    this.#node = node;
    this.#port = port;
    this.#pacer = new TxnPacer(node.environment.scheduler, isOnlyVoter);
    this.empty = new EmptyShard(node.identity.hashSeed);
  }

  /** Answers `evaluateCommand` on a shard's leader. */
  evaluate({ options, scripts }: Replica, args: Args): Promise<Uint8Array | null> {
    const rejection = scripts.services.writeRejection(true);
    return serveEvaluation(args, () => this.#localReplica(options.shard), rejection);
  }

  /** Returns the scheduler for the requests of a coordinator. */
  groupsOf(replica: Replica, coordinator: TxnCoordinator): TxnGroups {
    const known = this.#groups.get(replica);
    if (known?.coordinator === coordinator) return known.groups;
    const { environment, replicas, router, shards } = this.#node;
    const host: TxnHost = {
      port: this.#port,
      requestIds: this.#node.transactions.gateway,
      scheduler: environment.scheduler,
      scripts: replica.scripts,
      counts: this.counts,
      pacer: this.#pacer,
      settings: replicas,
      empty: this.empty,
      onFatal: environment.onFatal,
      localReplica: (shard) => this.#localReplica(shard),
      hasMissEvents: () => this.#port.hasMissEvents?.() === true,
      slotOwners: () => slotOwnersOf(router.map),
      isLeading: () =>
        !this.#isClosed &&
        replica.isLeader &&
        replica.term === coordinator.term &&
        shards.get(coordinator.shard)?.replica === replica,
    };
    const groups = new TxnGroups(host, coordinator);
    this.#groups.set(replica, { coordinator, groups });
    return groups;
  }

  #localReplica(shard: number): EvaluatingReplica | null {
    const replica = this.#node.shards.get(shard)?.replica;
    if (replica === undefined || replica.isStateLost || this.#isClosed) return null;
    const { state, isLeader, writeBytesMax } = replica;
    return { state, isLeader, budgetBytes: writeBytesMax };
  }

  /** Returns the transactions of a coordinator shard whose scripts are running in a thread. */
  longScriptsOf(replica: Replica): GroupTxn[] {
    const running = this.#groups.get(replica)?.groups.running;
    return [...(running ?? [])].filter(
      ({ state, scripts }) => state === "running" && scripts.usesThread,
    );
  }

  /** Stops all evaluations and scripts, because the node is shutting down. */
  close(): void {
    this.#isClosed = true;
  }
}
