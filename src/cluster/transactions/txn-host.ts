// What a coordinator needs from its node to run the commands of cross-shard transactions.
import type { Scheduler } from "../../platform/clock.ts";
import type { TxnPacer } from "../../replica/cross-shard/txn-pacer.ts";
import type { LocalData } from "../../replica/cross-shard/txn-run.ts";
import type { ScriptRunner } from "../../replica/scripts/script-runner.ts";
import type { SlotOwners } from "./cross-shard-operation.ts";
import type { LogPort } from "./log-port.ts";
import type { TxnIds } from "./txn-ids.ts";

/** The counters of the transactions that a node has coordinated. */
export class TxnCounts {
  commits = 0;
  /** The attempts that have ended at a lock or a migration, and were repeated. */
  conflicts = 0;
  /** The times that a transaction has locked further slots. */
  extensions = 0;
  /** The attempts that have locked all slots, which pauses the cluster. */
  globalLocks = 0;
  /** The commands that were guessed, evaluated, repeated or sent to other nodes for evaluation. */
  work = 0;
  /** The parts whose replies differed from the evaluated ones. Each is a bug. */
  divergedParts = 0;
}

/** The services for one coordinator shard. */
export interface TxnHost extends LocalData {
  readonly port: LogPort;
  readonly requestIds: TxnIds;
  readonly scheduler: Scheduler;
  /** It also provides the clock and the random numbers. */
  readonly scripts: ScriptRunner;
  readonly counts: TxnCounts;
  readonly pacer: TxnPacer;
  /** The current work limit and semantics version of entries. */
  readonly settings: { readonly workMax: number; readonly semantics: number };
  slotOwners(): SlotOwners;
  /** Whether clients are waiting for locks in any shard, or some leader cannot tell. */
  mayHaveWaiters(): Promise<boolean>;
  /** Whether the node still leads the shard in the coordinator's term. */
  isLeading(): boolean;
  readonly onFatal: (error: Error) => void;
}
