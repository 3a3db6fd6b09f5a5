// The types that define a command: its description, the function that applies it to the data, and
// the context in which that function runs.
import type { ClusterFeature } from "../base/features.ts";
import type { TxnId } from "./internal/txn-format.ts";
import type { DbError } from "../base/errors.ts";
import type { KeySpan } from "../storage/keyspace.ts";
import type { Keyspace } from "../storage/keyspace-interface.ts";
import type { ScratchKeyspace } from "../storage/slots/scratch-keyspace.ts";
import type { Args } from "../resp/args.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import type { CommandEvents } from "./events.ts";
import type { SystemChanges } from "./internal/system.ts";
import type { CrossShardRule, WriteRules } from "./rules.ts";
import type { ConsumerGroup } from "./streams/consumer-group.ts";
import type { IdList } from "./streams/stream-id.ts";

/**
 * The shard time at which the reads of one input batch (a connection's input that is processed
 * without yielding) evaluate expiration. A replica reuses its instances, so do not use one beyond
 * its batch. This is an object because V8 allocates a number of this size whenever it is passed to
 * a call that is not inlined.
 */
export interface ReadTime {
  readonly unixMs: number;
}

/**
 * Everything that a command may use besides its arguments. Each shard reuses one instance for all
 * commands.
 */
export interface CommandContext {
  readonly keyspace: Keyspace;
  /** The client's selected database, 0 to 15. */
  database: number;
  /**
   * The shard clock in Unix ms, which is the only time that a command may use. A write gets the
   * time of its log entry. A read on the leader gets the leader's own clock, capped at the clock
   * upper bound.
   */
  nowMs: number;
  /**
   * The command's Raft log index and its position in that entry. Both are 0 for a read that is not
   * logged.
   */
  index: number;
  position: number;
  /** The numbers of successful and failed key lookups by reads, for INFO. */
  hits: number;
  misses: number;
  /** The number of evicted keys, for INFO. */
  evicted: number;
  /**
   * The log index of the last change to the system data. Nodes check for updates when it changes.
   */
  systemIndex: number;
  /** Records which names in the system data have changed. Undefined if changes are not tracked. */
  readonly systemChanges?: SystemChanges | undefined;
  /** The number of elements that the command has processed so far, and the limit. See `work.ts`. */
  work: number;
  readonly workMax: number;
  /** Called before work that will make the node unresponsive for a long time. */
  readonly onLongWork?: (() => void) | null;
  /** The command semantics version of the log entry. See `base/features.ts`. */
  readonly semantics: number;
  /** The semantics version that all members support. Present where a replica serves reads. */
  readonly cluster?: { readonly semantics: number } | null;
  /** The shard's state outside its keyspace. Present where log entries are applied. */
  readonly state?: NonKeyspaceState | null;
  /** Present in the reads of a leader that has held back cross-shard transactions. */
  readonly heldTxns?: HeldTxns | null;
  /** Present while a leader runs an operation with scripts, and never while entries are applied. */
  readonly scripts?: ScriptRecorder | null;
  /** Present while the only replica of a shard runs an entry that needs corrupt data. */
  readonly stepFilter?: StepFilter | null;
  /** The scratch keyspace for cross-shard transactions. Present where log entries are applied. */
  readonly scratchKeyspace?: ScratchKeyspace;
  /** The origin of the current write, for the observer. */
  readonly writer?: WriteOrigin;
  /** While a part of a cross-shard transaction runs, the session that `writer` reports, or 0. */
  partWriter?: number;
  /** Present while key events have subscribers. It has no effect on the data. */
  readonly observer?: CommandObserver | null;
  /** Present while a write runs and keyspace notifications are enabled. */
  events?: CommandEvents | null;
  /** Present while the change feed retains changes. It runs each write, through the observer. */
  readonly recorder?: WriteRecorder | null;
  /** Returns the next uniformly distributed 32-bit number. All replicas get the same sequence. */
  random32(): number;
  /** Calls `run` with a separate random sequence, without advancing the current one. */
  withSeeds(seed1: number, seed2: number, run: () => void): void;
}

/** Runs scripts on a leader and records their effects. See docs/internals/scripts.md. */
export interface ScriptRecorder {
  /** Runs an operation that is or contains a script. Returns false if it had no effect. */
  run(commandId: number, context: CommandContext, args: Args, reply: ReplyWriter): boolean;
  /** Runs one command of a transaction with scripts, in the context's selected database. */
  step(command: DataCommand, args: Args, reply: ReplyWriter): void;
}

/**
 * The inputs with which the commands of a cross-shard transaction are both evaluated and applied.
 */
export interface PinnedValues {
  readonly timeMs: number;
  readonly workMax: number;
  readonly semantics: number;
}

/** The part of a shard's state machine that is outside its keyspace. */
export interface NonKeyspaceState {
  /** Advances the shard clock to `timeMs`, unless it is already later. */
  advanceClock(timeMs: number): void;
  /** Sets the shard clock back to `timeMs`, unless it is already earlier. */
  rewindClock(timeMs: number): void;
  /** Calls `run` with these values in place of those of the entry. */
  runPinned(pinned: PinnedValues, run: () => void): void;
  /**
   * The latest hybrid logical timestamp of an entry, in Unix ms. It is 0 if no entry has had one.
   */
  readonly hlcMs: number;
  readonly sessions: StoredReplies;
  /** Gives slots to new shards. The caller has checked that the split is possible. */
  split(split: ShardSplit): void;
}

/** A split of one shard, the source, as its Raft log entry describes it. */
export interface ShardSplit {
  /** The new ownership version of the slots. See `slotVersionOf`. */
  readonly version: number;
  /** The voters of the source, which become the initial voters of each target. */
  readonly voters: readonly number[];
  /** The new shards, each with its slots in ascending order. */
  readonly targets: readonly { readonly shard: number; readonly slots: readonly number[] }[];
}

/** The stored replies of operations that may be retried, by session ID and sequence number. */
export interface StoredReplies {
  /** Adds the encoded replies of writes that ran in another shard. */
  merge(bytes: Uint8Array): void;
  /**
   * Returns the stored reply to an operation: null if the operation is new, or an empty array if
   * its reply has been discarded.
   *
   * @param acknowledged The session's operations below this sequence number will not be retried.
   */
  replyTo(
    session: number,
    sequence: number,
    acknowledged: number,
    nowMs: number,
  ): Uint8Array | null;
  store(session: number, sequence: number, reply: Uint8Array): void;
  /**
   * Discards replies that will not be requested again.
   *
   * @param ended The first and last ID of each range of sessions that have ended.
   * @param acknowledged Session IDs, each with the sequence number below which the session has
   *   received all replies.
   */
  discard(
    ended: readonly (readonly [number, number])[],
    acknowledged: readonly (readonly [number, number])[],
    nowMs: number,
  ): void;
  /** Like `replyTo`, but changes nothing. */
  peekReply(session: number, sequence: number): Uint8Array | null;
}

/** Identifies the session that requested a write. */
export interface WriteOrigin {
  /**
   * The session ID that is used for retried writes. It is 0 if there is none or it is unknown here.
   */
  readonly session: number;
  /** The write's sequence number in that session. Null if this node does not send the reply. */
  readonly sequence: number | null;
}

/** Observes what commands do to keys. Call it through `applyObserved` and `recordMiss`. */
export interface CommandObserver {
  /** Runs a command that may write, and inspects its keys before and after. */
  run(command: DataCommand, context: CommandContext, args: Args, reply: ReplyWriter): void;
  /** Called when a command tries to read a key that does not exist. */
  onMiss(context: CommandContext, view: DataView, offset: number, length: number): void;
  /**
   * Called when a snapshot has replaced all data.
   *
   * @param index The index of the snapshot's last entry, or 0 if this node no longer has a replica.
   */
  onReplaced(index: number): void;
}

/**
 * Records changes to keys for the change feed. Commands report the effects that the recorder could
 * not infer from the key afterward.
 */
export interface WriteRecorder extends Pick<CommandObserver, "run"> {
  /** Called before a randomly chosen member is removed from the set in argument 1. */
  onRandomPop(args: Args, bytes: Uint8Array, view: DataView, offset: number, length: number): void;
  /**
   * Called after a consumer has read from a group or claimed entries. The call moves the cursor of
   * the open stream.
   */
  onGroupDelivery(args: Args, delivery: GroupDelivery): void;
  /**
   * Called after entries of the stream in argument 1 were released back to the group in argument 2.
   * `group` must be open.
   */
  onEntriesReleased(args: Args, group: ConsumerGroup, ids: IdList): void;
  /**
   * Called after a deletion from the stream in argument 1 that takes consumer groups into account.
   *
   * @param acknowledged For each group, the entries that are no longer pending.
   */
  onEntriesDeleted(args: Args, ids: IdList, acknowledged: Iterable<GroupIds>): void;
  /**
   * Applies the changes of a cross-shard transaction through `keyspace.txnKeys.applyChanges`.
   *
   * @param isCoordinator True on the coordinator shard. Only the coordinator records flushed and
   *   swapped databases, so that they are reported once.
   */
  applyTxnChanges(context: CommandContext, changes: Uint8Array, isCoordinator: boolean): void;
  /**
   * Called when a cross-shard transaction commits, before any of its changes are applied.
   *
   * @param outcomes The participants' changes, encoded by `packOutcomes`.
   */
  onCommit(context: CommandContext, txn: TxnId, outcomes: Uint8Array): void;
  /** Calls `apply`, which applies one participant's changes, as values or as commands. */
  runPart<Result>(context: CommandContext, txn: TxnId, apply: () => Result): Result;
}

/** The IDs of some stream entries, with the name of their consumer group. */
export interface GroupIds {
  readonly name: Uint8Array;
  readonly ids: IdList;
}

/** The effect of XREADGROUP, XCLAIM or XAUTOCLAIM on a consumer group of one stream. */
export interface GroupDelivery {
  /** The open group, in its state after the command. */
  readonly group: ConsumerGroup;
  /**
   * The argument indexes of the key and of the group name. The consumer name follows the group
   * name.
   */
  readonly keyIndex: number;
  readonly groupIndex: number;
  readonly isNewConsumer: boolean;
  /** Whether the group's last delivered ID has changed. */
  readonly lastIdChanged: boolean;
  /**
   * The IDs from `deliveredFrom` up to, but not including, `deliveredEnd` are pending for the
   * consumer if they are in the stream.
   */
  readonly delivered: IdList;
  readonly deliveredFrom: number;
  readonly deliveredEnd: number;
  /** The IDs that are no longer pending because the stream does not contain them. */
  readonly dropped: IdList | null;
}

/** A command flag, named as in the reply of Redis's `COMMAND`. */
export type CommandFlag =
  | "write"
  | "readonly"
  | "denyoom"
  | "admin"
  | "pubsub"
  | "noscript"
  | "blocking"
  | "loading"
  | "stale"
  | "fast"
  | "no_auth"
  | "no_multi"
  | "movablekeys"
  | "allow_busy";

/**
 * Specifies which arguments are keys. A negative `last` counts from the end. `first`, `last` and
 * `step` are all 0 if no key has a fixed position.
 */
export interface KeySpecification {
  readonly first: number;
  readonly last: number;
  readonly step: number;
  /**
   * The index of an argument that gives the number of keys after it (`LMPOP numkeys key ...`).
   * These are in addition to the keys at fixed positions.
   */
  readonly countAt?: number;
  /** The number of arguments from one counted key to the next. The default is 1. */
  readonly countStep?: number;
  /**
   * A keyword, and the argument index at which the search for it starts. The first half of the
   * arguments after it are keys (`XREAD STREAMS key ... id ...`).
   */
  readonly keyword?: { readonly word: string; readonly from: number };
  /**
   * Keywords that are each followed by one key (`GEORADIUS ... STORE key`), and the argument index
   * at which the search for them starts. These are in addition to the keys at fixed positions.
   */
  readonly namedBy?: { readonly words: readonly string[]; readonly from: number };
  /**
   * Returns the argument index of the destination key, or 0 if there is none. It is for commands
   * that must parse their options to find that key (`SORT`, `DEADLETTER`).
   *
   * @param from The index of the second argument after the command name.
   */
  readonly storeAt?: (args: Args, from: number) => number;
}

/** The metadata that every command has, whether or not it is a data command. */
export interface CommandDescription {
  /** The name in lowercase, as in Redis. A subcommand has the form `client|list`. */
  readonly name: string;
  /** The number of arguments, including the name. A negative arity is a minimum. */
  readonly arity: number;
  readonly flags: readonly CommandFlag[];
  readonly keys: KeySpecification;
  /**
   * How the keys are accessed, as flags of `COMMAND`'s key specifications, such as `RO access`.
   * There is one entry for all keys, or one per key if their number is fixed. The last entry
   * applies to counted keys, and the last entries apply to the keywords of `namedBy`.
   */
  readonly keyAccess?: readonly string[] | undefined;
  /**
   * Like `keyAccess`, for keys that SORT derives from values. Their positions are not known in
   * advance.
   */
  readonly derivedKeyAccess?: readonly string[] | undefined;
  /**
   * The hints that `COMMAND` returns to clients and proxies, such as `request_policy:multi_shard`.
   */
  readonly tips?: readonly string[] | undefined;
  /**
   * The documentation group, such as string, generic, transactions, connection, server or cluster.
   */
  readonly group: string;
  /** ACL categories, without `@`, in addition to those that follow from the flags and the group. */
  readonly categories?: readonly string[] | undefined;
  readonly summary: string;
  /**
   * The arguments after the name, in the notation of `syntax.ts`: `key [NX|XX] [EX
   * seconds:integer]`. `COMMAND DOCS` and the reference pages are generated from it.
   */
  readonly syntax?: string | undefined;
  /** The version of Redis that introduced it, or of Kvorum (0.x) for Kvorum's own commands. */
  readonly since: string;
  readonly complexity: string;
}

/**
 * A running read that is split into steps. It sees the data as of its start, regardless of
 * concurrent writes.
 */
export interface LongRead {
  /**
   * Does a few milliseconds of work and writes elements to `reply`. Returns false after the last
   * step.
   */
  step(reply: ReplyWriter): boolean;
  /** Loads from disk what the next step needs. Returns null if there is nothing to wait for. */
  prepare?(): Promise<void> | null;
  /**
   * Writes the part of the reply that precedes the elements, or the whole reply. Called after the
   * last step.
   */
  head(reply: ReplyWriter): void;
  /** Releases the pinned state. This is always the last call. */
  release(): void;
}

/** The holds with which reads of all shards keep cross-shard transactions off a leader. */
export interface HeldTxns {
  /** Identifies the current period in which no such transaction can change the shard, or is 0. */
  readonly quietPeriod: number;
  /** Ends a hold, if it exists. */
  end(id: number): void;
}

/** Describes how to run a read in steps if it would take too long without yielding. */
export interface LongReadSpec {
  /**
   * Whether the read would take too long. If `isValueLong` is defined, true only means that it
   * might.
   *
   * @param keys The number of keys in the database.
   */
  readonly isLong: (args: Args, keys: number) => boolean;
  /**
   * Whether the read would take too long with the key's value in `keyspace`, which may be stale.
   */
  readonly isValueLong?: (args: Args, keyspace: Keyspace, database: number) => boolean;
  /** Starts the read on the current state. The arguments must not change until it is released. */
  readonly begin: (context: CommandContext, args: Args) => LongRead;
}

/**
 * Describes how a blocking command waits for data. In the Raft log, the command never blocks: it
 * consumes what is available, or replies as it would after a timeout. The server does the waiting.
 */
export interface BlockingSpec {
  /**
   * Returns the timeout in milliseconds, or `Infinity` for a timeout of 0. Returns -1 if the
   * arguments do not request blocking, or if they are invalid and the command will report that.
   */
  readonly timeoutMs: (args: Args) => number;
  /** Returns the indexes of the first and last key to wait for. The arguments must be valid. */
  readonly keys: (args: Args) => { readonly first: number; readonly last: number };
  /**
   * Whether the command would consume something or fail if it ran now. If so, it must not block.
   */
  readonly isReady: (context: CommandContext, args: Args) => boolean;
  /** Whether a command that is not ready would still change its keys if it ran at `nowMs`. */
  readonly writesBeforeBlocking?: (context: CommandContext, args: Args, nowMs: number) => boolean;
  /**
   * For a command that the passage of time can unblock: the latest shard time, in Unix ms, at which
   * it becomes ready if its keys are not written. The client retries at that time, which may be in
   * the past. `Infinity` means never, or that the key is missing. Requires feature level 10 (see
   * docs/internals/feature-levels.md).
   */
  readonly readyAt?: (context: CommandContext, args: Args) => number;
  /** Whether `readyAt` applies to these arguments. If absent, it applies to all. */
  readonly isTimed?: (args: Args) => boolean;
  /**
   * Whether a later {@link readyAt} postpones the timer immediately. Only for commands with one
   * key. Otherwise the timer fires at the earlier time and costs an attempt, which is cheaper only
   * if few clients wait and the time changes often.
   */
  readonly postponesTimer?: boolean;
  /**
   * Writes the reply that the command gives if no data is available. On that reply, the client
   * keeps waiting.
   */
  readonly replyEmpty: (reply: ReplyWriter) => void;
  /** Whether the wait ends with an error if a key gets another type. Otherwise it continues. */
  readonly endsOnWrongType?: boolean;
  /**
   * The type that the first key must have, for a command with further keys that it does not wait
   * for. While the first key has this type, a WRONGTYPE error concerns the other keys.
   */
  readonly sourceType?: string;
  /**
   * Returns the arguments with those that depend on the current state, such as `$` (the last
   * entry), replaced by concrete values. Called once, when the wait starts.
   *
   * @param contextOf Returns the current data for a key in a slot, valid until the next call. It
   *   returns null if only the leader has the data, and the argument then stays unresolved.
   */
  readonly resolve?: (contextOf: (slot: number) => CommandContext | null, args: Args) => Args;
  /** Uses reads to resolve the arguments that `resolve` has left unresolved. */
  readonly remoteResolver?: ArgumentResolver;
}

/** Resolves arguments that depend on the current state by querying the leaders of their keys. */
export interface ArgumentResolver {
  /** Returns the read that resolves the first unresolved argument, or null if all are resolved. */
  readonly next: (args: Args) => { readonly command: DataCommand; readonly args: Args } | null;
  /** Returns the arguments updated with the reply to that read. Null if the reply is an error. */
  readonly applyReply: (args: Args, reply: Uint8Array) => Args | null;
}

/** Reads and internal operations have only the rules that apply to them. */
type OptionalRules = { readonly [Rule in keyof WriteRules]?: WriteRules[Rule] | undefined };

/**
 * A command that accesses data. A write runs on every replica from the Raft log. A read runs on one
 * replica, which is the leader unless the client's consistency mode allows another.
 *
 * `apply` must depend only on the context, the arguments and the keyspace. It validates everything
 * before its first change, so that a failed command changes nothing. It writes exactly one reply.
 */
export interface DataCommand extends CommandDescription, OptionalRules {
  /** The command's ID in log entries, 1 to 65535. It is never changed or reused. */
  readonly id: number;
  readonly apply: (context: CommandContext, args: Args, reply: ReplyWriter) => void;
  /**
   * The feature that introduced the command, if older releases lack it. The command is
   * rejected until the cluster has that feature, because an unknown ID would stop an older member.
   */
  readonly requires?: ClusterFeature | undefined;
  /**
   * Whether the run time depends on the size of values. If so, the run time is measured even if the
   * arguments are short. "counted" means that this applies only if a count follows the key.
   */
  readonly costsByValue?: boolean | "counted" | undefined;
  /**
   * Returns the memory in bytes that the command needs, if that can far exceed the size of its
   * arguments.
   */
  readonly memoryNeeded?: ((args: Args) => number) | undefined;
  /**
   * Whether the read reports elapsed time. Such a read goes through the Raft log, whose clock never
   * goes back. It therefore gets the current time, and the next write sees the same state.
   */
  readonly reportsElapsedTime?: boolean | undefined;
  /** For a read that can take long: produces the same reply in steps. */
  readonly long?: LongReadSpec | undefined;
  /**
   * For a read that scans keys: returns the range that it scans, or null if the arguments are
   * invalid.
   */
  readonly spanOf?: ((args: Args) => KeySpan | null) | undefined;
  /**
   * For a command whose data refers to further keys: requests those keys, without changing
   * anything.
   */
  readonly loadDerivedKeys?:
    | ((context: CommandContext, args: Args, isInMemory: IsInMemory) => void)
    | undefined;
  /** Required of a client command that can use several keys. */
  readonly crossShard?: CrossShardRule | undefined;
  /** For a blocking command: how it waits for data. */
  readonly waits?: BlockingSpec | undefined;
}

/** Returns whether a key and its value are in memory. If they are not, it requests them. */
export type IsInMemory = (view: DataView, offset: number, length: number) => boolean;

/** Describes what must be in memory for a command to run without waiting for the disk. */
export interface KeyRequirements extends Pick<
  DataCommand,
  "keys" | "spanOf" | "loadDerivedKeys" | "blind"
> {
  /** Absent if the command is not a data command. */
  readonly id?: number | undefined;
}

/** Names the product whose version is in a command's `since`. Redis versions start at 1.0.0. */
export function introducedBy(command: {
  readonly name?: string;
  readonly since: string;
}): "Kvorum" | "Redis" | "Valkey" {
  if (command.name === "delifeq" || command.name === "client|capa") return "Valkey";
  return command.since.startsWith("0.") ? "Kvorum" : "Redis";
}

/** Runs the steps of an entry's operations, except for those that need corrupt data. */
export interface StepFilter {
  /** Whether the operation or step at offset `at` of the entry is skipped. */
  isSkipped(at: number): boolean;
  /** Like `run`, for an operation that is not nested in another. */
  runOperation: StepFilter["run"];
  /** Runs or skips the step at offset `at`. */
  run(
    command: DataCommand,
    context: CommandContext,
    args: Args,
    reply: ReplyWriter,
    at: number,
  ): void;
  /** Called when a cross-shard commit loads a key with a placeholder for its corrupt value. */
  onUnreadable?(key: Uint8Array, error: DbError, isLeafCorrupt: boolean): void;
  /** Adds the keys of skipped steps to the encoded changes for a participant with these keys. */
  addLostKeys?(keys: readonly Uint8Array[], changes: Uint8Array): Uint8Array;
  /**
   * Called before a transaction is aborted because a watched key seems to have changed.
   *
   * @param missingAt The version index at which the key was missing, or null if it existed.
   */
  onWatchedChange?(
    context: CommandContext,
    database: number,
    key: Uint8Array,
    missingAt: number | null,
  ): void;
}
