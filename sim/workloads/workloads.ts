// The table of workloads: how each is created, and how often simulated runs draw it.
import type { LimitName } from "../../src/base/limits/limits.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Fleet } from "../cluster/fleet.ts";
import type { ServerKnobs } from "../cluster/server.ts";
import { CostWorkload } from "../equivalence/cost-workload.ts";
import { FULL_MEMORY_BYTES, FullMemoryWorkload } from "../equivalence/full-memory.ts";
import { SearchEquivalenceWorkload } from "../equivalence/search-workload.ts";
import { SimulatedReference } from "../equivalence/simulated-reference.ts";
import {
  type EquivalenceOptions,
  EquivalenceWorkload,
  type Reference,
} from "../equivalence/workload.ts";
import { AllKeysWorkload } from "./all-keys.ts";
import { BackupWorkload } from "./backups.ts";
import { BankWorkload } from "./bank.ts";
import { CacheWorkload } from "./cache.ts";
import { ChangeFeedWorkload } from "./change-feed.ts";
import { ClientCachingWorkload } from "./client-caching.ts";
import { ConnectionSetupWorkload } from "./connection-setup.ts";
import { CounterWorkload } from "./counters.ts";
import { HotKeyWorkload } from "./hot-keys.ts";
import { JobWorkload } from "./jobs.ts";
import { LifetimeWorkload } from "./lifetimes.ts";
import { ListAppendWorkload } from "./lists.ts";
import { LockWorkload } from "./locks.ts";
import { LongReplyWorkload } from "./long-replies.ts";
import { LongWriteWorkload, usesUpBlocks } from "./long-writes.ts";
import { ManyChannelsWorkload } from "./many-channels.ts";
import { ManyTokensWorkload } from "./many-tokens.ts";
import { NotificationWorkload } from "./notifications.ts";
import { ProtocolWorkload } from "./protocol.ts";
import { PubSubWorkload } from "./pubsub.ts";
import { ReadModeWorkload } from "./read-modes.ts";
import { RestrictedUserWorkload } from "./restricted-users.ts";
import { RollbackWorkload } from "./rollback.ts";
import { ScanWorkload } from "./scans.ts";
import { ScriptErrorWorkload } from "./script-errors.ts";
import { ScriptHostWorkload } from "./script-host.ts";
import { SearchWorkload } from "./search.ts";
import { SessionWorkload } from "./sessions.ts";
import { SharedStateWorkload } from "./shared-state.ts";
import { ShortConnectionWorkload } from "./short-connections.ts";
import { StandbyWorkload } from "./standby.ts";
import { StoredScriptWorkload } from "./stored-scripts.ts";
import { StringWorkload } from "./strings.ts";
import { TokenQueryWorkload } from "./token-queries.ts";
import { TokenWorkload } from "./tokens.ts";
import { TransactionWorkload } from "./transactions.ts";
import { ValueWorkload } from "./values.ts";
import type { Workload } from "./workload.ts";

/** The properties of a run that its workloads depend on. */
export interface WorkloadSetup {
  /** The generator for choices such as the number of keys. */
  readonly random: SimRandom;
  /** The maximum clock skew of any node. */
  readonly skewMs: number;
  /** The fraction of large values in the scan workload. */
  readonly largeFraction: number;
  /** Whether keys with a TTL may be evicted, in which case no workload relies on them. */
  readonly evicts: boolean;
  /** Whether the run has no other workload. */
  readonly isOnly: boolean;
  /** Whether the run has the workload "long write". */
  readonly hasLongWrites?: boolean;
  /** The cluster of a simulated run. It is absent with real processes. */
  readonly fleet?: Fleet;
  /** The command budget of a simulated run. */
  readonly commands?: number;
  /** Whether the cluster is known to keep a single shard. */
  readonly hasOneShard?: boolean;
}

/** One workload. */
export interface WorkloadRow {
  readonly name: string;
  /** The probabilities with which a long and a short run draw it. */
  readonly long: number;
  readonly short: number;
  /** It exceeds the server's limits. Of the long runs, only those that exceed limits draw it. */
  readonly exceedsLimits?: true;
  /** If set, only runs with (true) or without (false) eviction draw it. */
  readonly evicts?: boolean;
  /** Only runs with resharding draw it. */
  readonly needsShards?: true;
  /** Kinds of faults that are added to a run with this workload, unless it has a single kind. */
  readonly faults?: readonly string[];
  /** Limits that runs with this workload lower more often. */
  readonly limits?: readonly LimitName[];
  /** It holds with `connection-order shard`, because it does not rely on the order across keys. */
  readonly allowsShardOrder?: true;
  /** The limits that are always lowered in a run with this workload. */
  readonly requiredLimits?: readonly LimitName[];
  /** The limits that are never lowered in a run with this workload. */
  readonly keptLimits?: readonly LimitName[];
  /** If set, a run that draws it has these server settings and no other workload. */
  readonly aloneWith?: Partial<ServerKnobs>;
  create(setup: WorkloadSetup): Workload;
}

function stringWorkload({ random, skewMs }: WorkloadSetup, expiring: boolean): Workload {
  const keys = expiring ? random.between(6, 14) : random.between(3, 10);
  return new StringWorkload({ name: expiring ? "expiring" : "string", keys, expiring, skewMs });
}

function fillingOf({ hasLongWrites }: WorkloadSetup): () => boolean {
  return () => hasLongWrites === true && usesUpBlocks();
}

/** Returns the reference and the options of a workload that compares replies. */
function comparisonOf(setup: WorkloadSetup): [Reference, EquivalenceOptions] {
  const options = { commandsMax: 3 * setup.commands!, isFilledByOthers: fillingOf(setup) };
  return [new SimulatedReference(setup.fleet!.world, setup.fleet), options];
}

/** These are in every long run that they suit, and also run against real processes. */
const STANDARD: readonly Omit<WorkloadRow, "long">[] = [
  { name: "string", short: 0.1, create: (setup) => stringWorkload(setup, false) },
  { name: "expiring", short: 0.1, evicts: false, create: (setup) => stringWorkload(setup, true) },
  { name: "cache", short: 1, evicts: true, create: () => new CacheWorkload() },
  {
    name: "list",
    short: 0.15,
    create: ({ random }) => new ListAppendWorkload(random.between(1, 4)),
  },
  { name: "bank", short: 0.1, create: ({ random }) => new BankWorkload(random.between(2, 6)) },
  {
    name: "counter",
    allowsShardOrder: true,
    short: 0.4,
    create: ({ random }) => new CounterWorkload(random.between(1, 3)),
  },
  {
    name: "session",
    short: 0.15,
    create: ({ random }) => new SessionWorkload(random.between(1, 5)),
  },
  {
    name: "scan",
    short: 0.05,
    create: ({ evicts, largeFraction }) => new ScanWorkload(evicts ? 0 : largeFraction),
  },
  { name: "value", short: 0.1, create: () => new ValueWorkload() },
  { name: "token", short: 0.1, create: () => new TokenWorkload() },
  { name: "users and settings", short: 0.05, create: () => new SharedStateWorkload() },
  { name: "pubsub", short: 0.05, create: () => new PubSubWorkload() },
  { name: "lock", short: 0.05, create: ({ evicts }) => new LockWorkload(evicts) },
  { name: "client cache", short: 0.05, create: () => new ClientCachingWorkload() },
];

const EXCEEDING = { long: 0.35, short: 0.02, exceedsLimits: true } as const;

/**
 * All workloads, in the order in which they are prepared. The change feed comes first, so that its
 * readers start before any key is written. It and the backups are checked in phases that short runs
 * do not have.
 */
export const WORKLOADS: readonly WorkloadRow[] = [
  {
    name: "change feed",
    long: 0.2,
    short: 0,
    create: ({ random, isOnly }) => new ChangeFeedWorkload(random, isOnly),
  },
  ...STANDARD.map((row) => ({ ...row, long: 1 })),
  { name: "script error", long: 0.3, short: 0.05, create: () => new ScriptErrorWorkload() },
  { name: "rollback", long: 0.3, short: 0.05, create: () => new RollbackWorkload() },
  {
    name: "equivalence",
    long: 0.6,
    short: 0.45,
    // Eviction would delete keys that the reference keeps.
    evicts: false,
    faults: ["lost responses"],
    limits: ["pipelineValueBytesMax", "loggedReadsMax", "loggedReplyBytesMax"],
    // Its slots can grow beyond the lowered size, and must still be able to migrate.
    keptLimits: ["slotBytesMax"],
    create: (setup) => new EquivalenceWorkload(...comparisonOf(setup)),
  },
  {
    name: "large requests",
    long: 0.4,
    short: 0.15,
    evicts: false,
    needsShards: true,
    keptLimits: ["slotBytesMax"],
    create: (setup) => new CostWorkload(setup.fleet!, setup.random, setup.isOnly, fillingOf(setup)),
  },
  {
    name: "full memory",
    // The final phases of long runs write more than fits.
    long: 0,
    short: 0.4,
    evicts: true,
    aloneWith: { maxMemoryBytes: FULL_MEMORY_BYTES, maxMemoryPolicy: "noeviction" },
    create: (setup) => new FullMemoryWorkload(...comparisonOf(setup)),
  },
  {
    name: "lifetime",
    long: 0.3,
    short: 0.15,
    evicts: false,
    faults: ["wrong clock", "suspend", "full disk"],
    create: ({ skewMs }) => new LifetimeWorkload(skewMs),
  },
  { name: "job", long: 0.3, short: 0.05, create: ({ skewMs }) => new JobWorkload(skewMs) },
  {
    name: "transaction",
    long: 0.5,
    short: 0.15,
    faults: ["lost coordinator", "slow scripts", "lost responses"],
    limits: ["commitMsMax", "txnStatusQueryMs", "txnFinalizeRetryMs"],
    create: () => new TransactionWorkload(),
  },
  {
    name: "script host",
    long: 0.3,
    short: 0.06,
    faults: ["slow scripts"],
    create: () => new ScriptHostWorkload(),
  },
  {
    name: "standby",
    long: 0.15,
    short: 0.04,
    // Its values cannot be evicted, and would fill the memory before the final writes.
    evicts: false,
    limits: ["changeValueBytesMax", "standbyBatchBytes", "standbyWaitingBytesMax"],
    // A smaller message size lets the primary accept strings above the maximum size of a value. If
    // positions are refreshed faster than a read takes, no empty read can confirm a promotion.
    keptLimits: ["messageBytesMax", "feedIdleRefreshMs"],
    create: () => new StandbyWorkload(),
  },
  {
    name: "read modes",
    long: 0.5,
    short: 0.25,
    allowsShardOrder: true,
    requiredLimits: ["longReadKeys"],
    create: ({ skewMs }) => new ReadModeWorkload(skewMs),
  },
  {
    name: "hot keys",
    long: 0.2,
    short: 0.2,
    allowsShardOrder: true,
    requiredLimits: ["speculativeBytesMax"],
    create: () => new HotKeyWorkload(),
  },
  { name: "restricted users", long: 0.2, short: 0.06, create: () => new RestrictedUserWorkload() },
  { name: "stored scripts", long: 0.2, short: 0.06, create: () => new StoredScriptWorkload() },
  {
    name: "notifications",
    long: 0.2,
    short: 0.06,
    allowsShardOrder: true,
    create: () => new NotificationWorkload(),
  },
  {
    name: "protocol",
    long: 0.2,
    short: 0.1,
    allowsShardOrder: true,
    create: ({ evicts }) => new ProtocolWorkload(evicts),
  },
  {
    name: "connection setup",
    long: 0.3,
    short: 0.25,
    allowsShardOrder: true,
    faults: ["kill", "stop", "restart loop"],
    create: () => new ConnectionSetupWorkload(),
  },
  { name: "backup", long: 0.2, short: 0, create: () => new BackupWorkload() },
  { name: "all keys", ...EXCEEDING, create: () => new AllKeysWorkload() },
  { name: "long reply", ...EXCEEDING, create: () => new LongReplyWorkload() },
  {
    name: "long write",
    ...EXCEEDING,
    faults: ["low bandwidth"],
    limits: ["writeMemoryBytesMax", "bulkQueueBytesMax"],
    create: () => new LongWriteWorkload(),
  },
  { name: "many channels", ...EXCEEDING, create: () => new ManyChannelsWorkload() },
  { name: "many tokens", ...EXCEEDING, create: () => new ManyTokensWorkload() },
  { name: "short connection", ...EXCEEDING, create: () => new ShortConnectionWorkload() },
  {
    name: "token queries",
    long: 0.2,
    short: 0.06,
    limits: ["queryTokenPageBytes"],
    create: () => new TokenQueryWorkload(),
  },
  {
    name: "search",
    long: 0.3,
    short: 0.15,
    evicts: false,
    faults: ["search step"],
    create: ({ random, skewMs, hasOneShard }) =>
      new SearchWorkload(random, skewMs, hasOneShard === true),
  },
  {
    name: "search equivalence",
    long: 0.2,
    short: 0.08,
    evicts: false,
    create: ({ fleet }) => new SearchEquivalenceWorkload(fleet!),
  },
];

/** The names of all workloads. */
export const WORKLOAD_NAMES: readonly string[] = WORKLOADS.map(({ name }) => name);

/** Creates the standard workloads. See {@link WorkloadSetup} for the arguments. */
export function generateWorkloads(
  random: SimRandom,
  skewMs: number,
  largeFraction: number,
  evicts: boolean,
): Workload[] {
  const setup = { random, skewMs, largeFraction, evicts, isOnly: false };
  return STANDARD.filter((row) => row.evicts !== !evicts).map((row) => row.create(setup));
}
