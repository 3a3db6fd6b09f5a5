// The rows of the server's command table. Each row precomputes the properties of a command that
// dispatch needs, as plain fields.
import type { ClusterFeature } from "../../base/features.ts";
import { WIDE_ZERO } from "../../base/zero.ts";
import type { CommandDescription, DataCommand, KeyRequirements } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import type { CommandTable } from "../../commands/table.ts";
import { LatencyHistogram, LatencySampler } from "../../telemetry/latency-histogram.ts";
import { isAudited } from "./audit.ts";
import { SETUP_COMMANDS } from "./setup-commands.ts";

/** What the table records of a `SessionCommand`, apart from its description. */
export interface SessionCommandTraits extends CommandDescription {
  /**
   * Whether the command waits until all earlier commands of the session are answered, and delays
   * later ones. Set it for a command that changes the protocol, ends the session or depends on
   * earlier replies. With `localReads`, it waits only if it can then read without an operation.
   */
  readonly barrier?: boolean | "localReads";
  /** Whether the arguments may contain secrets, and must never be shown or logged. */
  readonly hidesArguments?: boolean;
  /** The arguments that are channels or channel patterns, for ACL checks. */
  readonly channels?: ChannelArguments;
  /** Whether the command is rejected inside MULTI. */
  readonly outsideTransactions?: boolean;
  /**
   * Whether the command only groups subcommands, as `client` does for `client|list`. Each
   * subcommand has its own row.
   */
  readonly isContainer?: boolean;
}

/** The range of a command's arguments that are channels. It starts at the first argument. */
export interface ChannelArguments {
  /** The index of the last channel argument, or -1 if all arguments are channels. */
  readonly last: number;
  readonly arePatterns: boolean;
}

/** The number of arguments before the command that KV.ONCE wraps: its name and the token. */
export const ONCE_ARGUMENTS = 2;

const INDEPENDENT_KEYS: ReadonlySet<number> = new Set([
  CommandId.del,
  CommandId.exists,
  CommandId.mget,
  CommandId.mset,
  CommandId.msetnx,
  CommandId.touch,
  CommandId.unlink,
]);

/** One row of the server's command table. */
export class CommandEntry {
  readonly description: CommandDescription;
  /** The row's index in the table. ACL selectors store permissions by this index. */
  readonly index: number;
  readonly data: DataCommand | null;
  /** Whether the command calls a script or function, and so has a `SessionCommand.operation`. */
  readonly isScript: boolean;
  readonly name: string;
  readonly isWrite: boolean;
  /** The feature that the cluster must support before the command may run. */
  readonly requires: ClusterFeature | null;
  /** Whether the command, or one of its options, needs a feature level. */
  readonly dependsOnLevel: boolean;
  /**
   * Whether the command goes through the Raft log: a write, or a read that reports elapsed time.
   */
  readonly isLogged: boolean;
  readonly deniesOutOfMemory: boolean;
  readonly allowsUnauthenticated: boolean;
  readonly notInTransaction: boolean;
  readonly barrier: boolean | "localReads";
  readonly isContainer: boolean;
  /** A container's subcommands by their own names. Null until the first one is looked up. */
  subcommands: CommandTable<{ readonly name: string; readonly entry: CommandEntry }> | null = null;
  /** Whether the command sets the state of its connection. See setup-commands.ts. */
  readonly isSetup: boolean;
  readonly channels: ChannelArguments | null;
  readonly hidesArguments: boolean;
  /**
   * Whether the command takes constant time, so that only a sample of its runs is timed. It is
   * false for all commands while the slow log's threshold is 0.
   */
  isFast: boolean;
  /** The data that the disk engine must load before the command runs, or null if there is none. */
  readonly need: KeyRequirements | null;
  /**
   * Whether the command can be a long-running read, which yields to other clients while it runs.
   */
  readonly mayBeLong: boolean;
  /** Whether this is FLUSHALL or FLUSHDB, which are audited. */
  readonly isFlush: boolean;
  /**
   * Whether dispatch must call `runSpecial` in session.ts, as for scripts, flushes, KV.ONCE and
   * commands that may be long, block or have related keys.
   */
  readonly isSpecial: boolean;
  /** Whether this is a data command that can go to the backend without a session. */
  readonly isPlain: boolean;
  /** Whether the command can have several keys, and does not treat them independently. */
  readonly hasRelatedKeys: boolean;
  /** Whether this is KV.ONCE, which wraps another command after its idempotency token. */
  readonly isOnce: boolean;
  /**
   * Whether the command goes to the backend unchanged, so that it can use the fast path in
   * repeated-commands.ts.
   */
  readonly allowsFastPath: boolean;
  /** The index of the first key argument, or 0 if there is none. */
  readonly firstKey: number;
  /** Whether each run is recorded in the audit log. */
  readonly isAudited: boolean;
  readonly argumentsMin: number;
  readonly argumentsMax: number;
  /** The counters of `INFO commandstats`. */
  calls = 0;
  rejectedCalls = 0;
  failedCalls = 0;
  /** The total run time in microseconds, extrapolated from the timed runs. */
  usec: number = WIDE_ZERO;
  /** The histogram of run times. Null until the first timed run. */
  latency: LatencyHistogram | null = null;

  /** Selects which runs of a fast command are timed. */
  readonly sampling: LatencySampler = new LatencySampler();

  /** Records a run time. A sampled measurement represents several `runs`. */
  recordTime(usec: number, runs: number = 1): void {
    this.usec += usec * runs;
    this.latency ??= new LatencyHistogram();
    this.latency.record(usec, runs);
  }

  /** For CONFIG RESETSTAT. */
  resetStats(): void {
    this.calls = 0;
    this.rejectedCalls = 0;
    this.failedCalls = 0;
    this.usec = 0;
    this.latency = null;
  }

  constructor(command: DataCommand | SessionCommandTraits, index: number) {
    this.description = command;
    this.index = index;
    this.data = "apply" in command ? command : null;
    const session = "apply" in command ? null : command;
    this.name = command.name;
    const flags = new Set(command.flags);
    this.isScript = "operation" in command;
    this.isWrite = flags.has("write") || this.isScript;
    this.requires = this.data?.requires ?? null;
    this.dependsOnLevel = this.requires !== null || this.data?.id === CommandId.scan;
    this.isLogged = this.isWrite || this.data?.reportsElapsedTime === true;
    this.deniesOutOfMemory = flags.has("denyoom");
    this.allowsUnauthenticated = flags.has("no_auth");
    this.notInTransaction = flags.has("no_multi") || session?.outsideTransactions === true;
    this.channels = session?.channels ?? null;
    this.isFast = flags.has("fast");
    const { data } = this;
    const usesKeys = (data !== null || this.isScript) && hasKeys(command);
    const need = {
      id: data?.id,
      keys: command.keys,
      spanOf: data?.spanOf,
      loadDerivedKeys: data?.loadDerivedKeys,
      blind: data?.blind,
    };
    this.need = usesKeys || need.spanOf !== undefined ? need : null;
    this.mayBeLong = this.data?.long !== undefined;
    this.isFlush = /^flush(all|db)$/.test(command.name);
    this.isOnce = data?.id === CommandId.once;
    // XINFO STREAM can refer to the change feed, as XREAD can.
    const mayWait = data?.waits !== undefined || data?.id === CommandId.xinfoStream;
    const runsSingly = this.isFlush || this.isOnce || mayWait || data?.id === CommandId.expect;
    this.hasRelatedKeys = data === null ? this.isScript : hasRelatedKeys(data);
    this.isPlain = data !== null && (!runsSingly || this.mayBeLong);
    this.isSpecial = this.hasRelatedKeys || runsSingly || this.mayBeLong || this.isScript;
    // Subcommands are excluded because their name is an argument, which the fast path does not
    // compare. A command with `memoryNeeded` is excluded because each call needs a memory check.
    this.allowsFastPath =
      data !== null &&
      data.memoryNeeded === undefined &&
      (!runsSingly || this.mayBeLong) &&
      !command.name.includes("|");
    this.barrier = session?.barrier ?? false;
    this.isContainer = session?.isContainer === true;
    this.isSetup = SETUP_COMMANDS.has(command.name);
    this.hidesArguments = session?.hidesArguments === true;
    this.firstKey = command.keys.first;
    this.isAudited = session !== null && isAudited(command);
    this.argumentsMin = Math.abs(command.arity);
    this.argumentsMax = command.arity > 0 ? command.arity : Number.MAX_SAFE_INTEGER;
  }
}

/** Whether a command has key arguments at fixed or counted positions. */
export function hasKeys({ keys }: CommandDescription): boolean {
  return keys.first > 0 || keys.countAt !== undefined;
}

function hasRelatedKeys({ id, keys }: DataCommand): boolean {
  const { first, last, countAt, keyword, namedBy, storeAt } = keys;
  const hasSeveral = last !== first || (countAt ?? keyword ?? namedBy ?? storeAt) !== undefined;
  // SORT_RO derives further keys from its patterns.
  return id === CommandId.sortRo || (hasSeveral && !INDEPENDENT_KEYS.has(id));
}
