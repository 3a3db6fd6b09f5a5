// The plug-in interface of the server. A feature is everything that one directory of `features/`
// adds: commands, parameters, metrics, and stateful *parts* with hooks. The core calls features
// only through these types. See docs/internals/sessions.md.
import { invariant } from "../../base/invariant.ts";
import type { ClusterNode } from "../../cluster/cluster-node.ts";
import type { DataCommand } from "../../commands/command.ts";
import type { Metric } from "../../telemetry/metrics-text.ts";
import type { Args } from "../../resp/args.ts";
import type { Parameter } from "../config/parameter.ts";
import type { NodeView } from "../node-view.ts";
import type { CommandEntry, SessionCommandTraits } from "./command-entry.ts";
import type { RespServer } from "./resp-server.ts";
import { Services } from "./services.ts";
import type { Session } from "./session.ts";
import type { CommandTable } from "../../commands/table.ts";
import type { ConfiguredUser } from "./users.ts";
import type { WorkerUpdate } from "./worker-protocol.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";

/**
 * Rows to insert into a list, keyed by the name of the existing row that they follow. If several
 * features use the same key, their rows appear in the order of the features.
 */
export type InsertAfter<Rows> = Readonly<Record<string, Rows>>;

/** The result of one step in the dispatch of a command. */
export const Dispatch = {
  /**
   * The command has been answered, queued or submitted. The session continues with the next one.
   */
  done: 0,
  /** The session's input is paused, and the command is parsed again when the input resumes. */
  retry: 1,
  /** This step has not handled the command, so dispatch continues with the next step. */
  proceed: 2,
} as const;
export type DispatchResult = (typeof Dispatch)[keyof typeof Dispatch];
/** The results that end the dispatch of a command. */
export type FinalDispatch = typeof Dispatch.done | typeof Dispatch.retry;

/**
 * A command that acts on the connection or the server instead of the data. It runs immediately, on
 * this node.
 */
export interface SessionCommand extends SessionCommandTraits {
  /**
   * Converts the command into a backend operation, or returns an error reply. If it is present, it
   * is used instead of `run`, also in transactions. `isDirect` means that no transaction or
   * idempotency token wraps the operation.
   */
  readonly operation?: (
    session: Session,
    args: Args,
    isDirect?: boolean,
  ) => SessionOperation | string;
  /** Whether the command calls `Session.recordTime` itself if it defers its reply. */
  readonly recordsOwnTime?: boolean;
  /** Runs the command. It must write exactly one reply, unless it calls `deferReply`. */
  readonly run: (session: Session, args: Args, reply: ReplyWriter) => void;
}

/** The data command that a {@link SessionCommand} submits to the backend. */
export interface SessionOperation {
  readonly command: DataCommand;
  readonly args: Args;
  /** Whether the operation changes no data, even though it goes through the Raft log. */
  readonly isReadOnly: boolean;
}

/** The name and value of a field of INFO, without separators. */
export type InfoField = readonly [name: string, value: string | number];

/** The work that each worker does for a command that a client sent to another worker. */
export interface WorkerTask<Result> {
  readonly kind: string;
  readonly run: (server: RespServer, args: Args) => Result;
}

/**
 * The declaration of a feature. It is stateless. State belongs in the feature's parts, which each
 * server instantiates separately.
 */
export interface Feature {
  /** Returns the errors in the users of a configuration, before a server exists. */
  readonly checkUsers?: (
    users: readonly ConfiguredUser[],
    commands: CommandTable<CommandEntry>,
    requirepass: string,
  ) => string[];
  /**
   * The classes of the feature's parts. Look up an instance with `server.get(PartClass)`. A
   * constructor can look up only parts that were created before it.
   */
  readonly parts?: readonly PartClass[];
  /** Those of the parts that other code finds by name, because it may not import their classes. */
  readonly services?: {
    readonly [Name in keyof Services]?: PartClass<FeaturePart & Services[Name]>;
  };
  readonly commands?: readonly (DataCommand | SessionCommand)[];
  /** Subcommands that the feature adds to a container that it does not own, such as CLIENT. */
  readonly commandsAfter?: InsertAfter<readonly SessionCommand[]>;
  /** The parameters that the feature adds to CONFIG. */
  readonly parameters?: readonly Parameter[];
  /**
   * With `--workers`, the tasks that a worker process runs for commands that a client sent to
   * another worker.
   */
  readonly tasks?: readonly WorkerTask<unknown>[];
  readonly infoAfter?: InsertAfter<(server: RespServer) => readonly InfoField[]>;
  readonly metricsAfter?: InsertAfter<readonly Metric<RespServer>[]>;
  /**
   * Returns the error if the session's user may not run the command, or null if the command is
   * allowed. It is not called for unrestricted users.
   */
  readonly checkPermissions?: (
    session: Session,
    entry: CommandEntry,
    args: Args,
    when: PermissionCheckTime,
  ) => string | null;
  /**
   * Whether the feature handles this command, whose key arguments are not real keys, and checks the
   * permissions on the real keys itself.
   */
  readonly checksOwnKeys?: (entry: CommandEntry, args: Args) => boolean;
  /**
   * Gives the feature a chance to handle a command whose entry has `isSpecial` set.
   *
   * @returns `Dispatch.proceed` if this feature does not handle the command.
   */
  readonly runSpecial?: (session: Session, entry: CommandEntry, args: Args) => DispatchResult;
  /** Queues a command inside MULTI. Returns false if it runs immediately, as DISCARD does. */
  readonly enqueue?: (session: Session, entry: CommandEntry, args: Args) => boolean;
  /** Connects the feature to the cluster node that the server belongs to. */
  readonly attach?: (server: RespServer, cluster: ClusterNode) => void;
}

export type PartClass<Instance extends FeaturePart = FeaturePart> = new (
  server: RespServer,
) => Instance;

/** The state of a feature in one server. Its methods are optional hooks that the core calls. */
export interface FeaturePart {
  onAccepted?(session: Session): void;
  /** Called when a client closes its sending side while its input is paused. */
  onInputEnded?(session: Session): void;
  /** Called when the buffered output of a slow client has been sent. */
  onDrained?(session: Session): void;
  /** Called on QUIT. The client may close the connection much later. */
  onQuit?(session: Session): void;
  /** Called on RESET. The part must restore the session's initial state. */
  onReset?(session: Session): void;
  onClosed?(session: Session): void;
  /** Called when the server shuts down. */
  onServerClosed?(): void;
  /** Called when the permissions of the session's user have changed. */
  onPermissionsChanged?(session: Session): void;
  /** Called with the names in the system data (shared by all nodes) whose values have changed. */
  onSystemData?(names: ReadonlySet<string>): void;
  onWorkerUpdate?(update: WorkerUpdate): void;
  /** Called once a second, with the longest stalls of that second. */
  onSecond?(stalls: ReturnType<NodeView["takeStalls"]>): void;
  /**
   * Called for a slow command. The threshold is the lowest of all parts, so it may be below this
   * part's own. See `PartRegistry.setSlowThreshold`.
   */
  onSlow?(client: SlowClient, entry: CommandEntry, usec: number, args: Args): void;
  /** Samples a command that has just run. Returns the number of commands until the next sample. */
  onSample?(session: Session, args: Args): number;
  /** Called on CONFIG RESETSTAT. */
  resetStats?(): void;
  /** Answers all blocked clients with an error, because this node will receive no more data. */
  unblockAll?(error?: string): void;
  /** The number of clients that this part is blocking. */
  readonly blockedCount?: number;
  /** Returns the bytes of memory that this part holds for the session. */
  bytesOf?(session: Session): number;
  /** Returns this part's fields of the session's line in CLIENT LIST. */
  describe?(session: Session): ClientListFields;

  // ---- Frequent hooks, called only while the part is enabled with `PartRegistry.setEnabled`

  /** Called after the node has applied log entries. */
  onApplied?(): void;
  /**
   * Pushes pending notifications about keys to clients. Called after `onApplied`, and before a
   * Pub/Sub message is published.
   */
  deliverNotifications?(): void;
  onBuffersGrew?(bytes: number): void;
  /**
   * Called before an input batch (the input of one session that runs without yielding). Returns
   * true to end the batch after its first command.
   */
  beforeInputBatch?(session: Session): boolean;
  /**
   * Called after a command has passed the permission check. Returns false to delay the command,
   * which is then admitted again when the session resumes, or an error to reject it.
   */
  admit?(session: Session, entry: CommandEntry, args: Args): boolean | string;
  /**
   * Called after a command has passed admission. If the command then has to wait, this hook is
   * called for it again.
   */
  beforeCommand?(session: Session): void;
  /** Called after a command has been run, submitted or rejected. */
  afterCommand?(session: Session, args: Args): void;
  afterInputBatch?(session: Session): void;
}

/** A sampling interval that means "never", but is still a small integer (Smi) for V8. */
const UNSAMPLED_MAX = 2 ** 29;

/** The parts of one server's features. It finds them by class or by service, and calls hooks. */
export class PartRegistry {
  readonly features: readonly Feature[];
  readonly services: Services = new Services();
  /** All parts, in the order of the features. */
  all: readonly FeaturePart[] = [];
  /** The parts that are enabled with `setEnabled`. */
  active: readonly FeaturePart[] = [];
  /** Whether an enabled part has per-command hooks. */
  hasCommandHooks = false;
  /** The number of commands until `onSample` is called next. */
  untilSample = 1;
  /** The run time, in microseconds, from which a command is passed to `onSlow`. */
  slowUsec: number = Infinity;
  /**
   * The `checkPermissions` and `runSpecial` hooks, collected so that dispatch skips features
   * without them.
   */
  readonly permissionChecks: readonly NonNullable<Feature["checkPermissions"]>[];
  readonly specialHandlers: readonly NonNullable<Feature["runSpecial"]>[];
  readonly enqueue: Feature["enqueue"];
  readonly #byClass = new Map<PartClass, FeaturePart>();
  readonly #byHook = new Map<keyof FeaturePart, readonly FeaturePart[]>();
  readonly #slowUsecs = new Map<FeaturePart, number>();

  constructor(features: readonly Feature[]) {
    this.features = features;
    this.permissionChecks = features.flatMap(({ checkPermissions }) => checkPermissions ?? []);
    this.specialHandlers = features.flatMap(({ runSpecial }) => runSpecial ?? []);
    this.enqueue = features.find(({ enqueue }) => enqueue !== undefined)?.enqueue;
  }

  createAll(server: RespServer): void {
    for (const { parts = [], services = {} } of this.features) {
      for (const Part of parts) this.all = [...this.#byClass.set(Part, new Part(server)).values()];
      for (const [name, Part] of Object.entries<PartClass>(services))
        Object.assign(this.services, { [name]: this.get(Part) });
    }
    this.#byHook.clear();
  }

  /** Returns the parts that have a hook. Searching all parts for it is slower than most hooks. */
  having(hook: keyof FeaturePart): readonly FeaturePart[] {
    return this.#byHook.getOrInsertComputed(hook, () => this.all.filter((part) => hook in part));
  }

  get<Instance extends FeaturePart>(partClass: PartClass<Instance>): Instance {
    const part = this.#byClass.get(partClass);
    invariant(part !== undefined, "a requested part belongs to one of the server's features");
    return part as Instance;
  }

  /** Enables or disables a part's frequent hooks. A disabled part adds no cost to commands. */
  setEnabled(part: FeaturePart, isOn: boolean): void {
    const before = this.active;
    if (before.includes(part) === isOn) return;
    const byPosition = (left: FeaturePart, right: FeaturePart): number =>
      this.all.indexOf(left) - this.all.indexOf(right);
    this.active = isOn ? [...before, part].sort(byPosition) : before.filter((it) => it !== part);
    this.hasCommandHooks = this.active.some(
      (each) => each.admit !== undefined || each.beforeCommand !== undefined,
    );
  }

  /** Sets a part's threshold for `onSlow`, in microseconds. Pass `Infinity` for none. */
  setSlowThreshold(part: FeaturePart, usec: number): void {
    this.slowUsec = Math.min(...this.#slowUsecs.set(part, usec).values());
  }

  /** Pushes pending keyspace notifications and invalidations to clients. */
  deliverNotifications(): void {
    for (const part of this.active) part.deliverNotifications?.();
  }

  /** Answers all blocked clients with an error, because this node will receive no more data. */
  unblockAll(error?: string): void {
    for (const part of this.all) part.unblockAll?.(error);
  }

  /** The number of clients that are blocked in a command or paused. */
  get blockedCount(): number {
    return this.having("blockedCount").reduce((sum, part) => sum + part.blockedCount!, 0);
  }

  /** Reports to the enabled parts that a client's buffers have grown by `bytes`. */
  noteBuffersGrew(bytes: number): void {
    for (const part of this.active) part.onBuffersGrew?.(bytes);
  }

  /** Passes the command that has just run to the `onSample` hooks, and resets `untilSample`. */
  sample(session: Session, args: Args): void {
    let count = UNSAMPLED_MAX;
    for (const part of this.having("onSample"))
      count = Math.min(count, part.onSample!(session, args));
    this.untilSample = count;
  }
}

/** The fields that a part adds to CLIENT LIST. The `flags` of all parts are concatenated. */
export interface ClientListFields {
  readonly flags?: string;
  readonly sub?: number;
  readonly psub?: number;
  readonly ssub?: number;
  readonly redir?: number;
}

/** Returns `rows`, with the rows that features add inserted after each one. */
export function withInsertedRows<Row>(
  rows: readonly Row[],
  features: readonly Feature[],
  addedAfter: (row: Row, feature: Feature) => readonly Row[] | undefined,
): Row[] {
  return rows.flatMap((row) => [row, ...features.flatMap((each) => addedAfter(row, each) ?? [])]);
}

/** Returns the commands of all features, in the order in which they are listed. */
export function commandsOf(features: readonly Feature[]): (DataCommand | SessionCommand)[] {
  const rows = features.flatMap(({ commands = [] }) => commands);
  const inserting = features.filter(({ commandsAfter }) => commandsAfter !== undefined);
  return withInsertedRows(rows, inserting, ({ name }, { commandsAfter }) => commandsAfter?.[name]);
}

/** Returns the parameters of all features, sorted by name. */
export function parametersOf(features: readonly Feature[]): Parameter[] {
  const all = features.flatMap(({ parameters = [] }) => parameters);
  return all.toSorted((left, right) => (left.name < right.name ? -1 : 1));
}

/**
 * When permissions are checked:
 * - `comes`: when the command arrives, before it has a sequence number.
 * - `queued`: at EXEC, for a command that was queued in a transaction.
 * - `later`: while this command or another one is running.
 */
export type PermissionCheckTime = "comes" | "queued" | "later";

/** The sender of a slow command. */
export interface SlowClient {
  readonly address: string;
  readonly name: string;
}
