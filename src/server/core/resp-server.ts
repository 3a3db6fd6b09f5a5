// The RESP server accepts clients, owns the state that all sessions share, and calls the hooks of
// features. An *input batch* is the input of one session that is processed without yielding. See
// docs/internals/sessions.md.
import { DbError } from "../../base/errors.ts";
import { invariant } from "../../base/invariant.ts";
import { MicrosecondClock } from "../../base/microsecond-clock.ts";
import { CommandTable } from "../../commands/table.ts";
import type { DataCommand, ReadTime } from "../../commands/command.ts";
import type { Clock, Scheduler } from "../../platform/clock.ts";
import type { Connection, ConnectionHandler, Listener } from "../../platform/network.ts";
import type { Random } from "../../platform/random.ts";
import { Args } from "../../resp/args.ts";
import { CommandParser, defaultLimits } from "../../resp/parser.ts";
import type { RespWriter } from "../../resp/writer.ts";
import type { Parameter } from "../config/parameter.ts";
import { type Backend, KeyObservers } from "./backend.ts";
import { ClusterLevel } from "./cluster-level.ts";
import {
  commandsOf,
  type Feature,
  parametersOf,
  type FeaturePart,
  type PartClass,
} from "./feature.ts";
import { YieldedSessions } from "./input.ts";
import { SessionList } from "./session-list.ts";
import { CommandEntry } from "./command-entry.ts";
import type { NodeView } from "../node-view.ts";
import { ReadAhead } from "./reads.ts";
import { RepeatedCommands } from "./repeated-commands.ts";
import { BACKPRESSURE_CHECK_INTERVAL } from "./reply-order.ts";
import { ServerCron } from "./cron.ts";
import type { RespServerOptions, ServerEnvironment, ServerReport } from "./server-options.ts";
import { Session } from "./session.ts";
import { SystemData } from "./system-data.ts";
import { ReplyBatcher } from "./output.ts";
import type { OtherWorkers } from "./workers.ts";
import { WriteAdmission } from "./admission.ts";
import type {
  AccessService,
  ChangeFeedService,
  StandbyService,
  CrossSlotService,
  HotKeyService,
  FunctionLibraryService,
  Publisher,
  RedisReplicaService,
  Tracing,
} from "./services.ts";
import { NO_USERS, type Users } from "./users.ts";

/** An operation larger than this always triggers a backpressure check. */
const LARGE_OPERATION_BYTES = 16 * 1024;
/** A sampling interval that means "never", but is still a small integer (Smi) for V8. */
const UNSAMPLED_MAX = 2 ** 29;

/** The handler of a connection that was rejected because of `maxclients`. It ignores all events. */
const REJECTED_HANDLER: ConnectionHandler = { onData() {}, onDrain() {}, onClose() {} };

/**
 * The sessions of one node, and the parser, arguments, reply buffer and command table that they
 * share.
 */
export class RespServer {
  readonly backend: Backend;
  readonly node: NodeView;
  readonly scheduler: Scheduler;
  readonly clock: Clock;
  readonly random: Random;
  readonly options: RespServerOptions;
  /** The microsecond clock for `TIME`. */
  readonly microseconds: MicrosecondClock = new MicrosecondClock();
  readonly commands: CommandTable<CommandEntry>;
  readonly parser: CommandParser = new CommandParser(defaultLimits);
  readonly args: Args = new Args();
  readonly replies: ReplyBatcher;
  readonly writer: RespWriter;
  readonly readAhead: ReadAhead = new ReadAhead();
  readonly repeated: RepeatedCommands = new RepeatedCommands();
  readonly sessions: SessionList = new SessionList();
  /** The users and settings that all nodes share. */
  readonly systemData: SystemData;
  /** Null in a server without a cluster node. */
  access: AccessService | null = null;
  readonly level: ClusterLevel;
  readonly keyObservers: KeyObservers;
  readonly cron: ServerCron;
  /** The monotonic time at which the server was created. */
  readonly startedMs: number;
  /** Counters for INFO. `reads` and `writes` count socket reads and writes. */
  readonly stats = {
    connectionsReceived: 0,
    connectionsRejected: 0,
    inputBytes: 0,
    outputBytes: 0,
    reads: 0,
    writes: 0,
  };
  /** The sessions whose input batch has yielded. */
  readonly yieldedSessions: YieldedSessions;
  /**
   * The work done in the current input batch, in approximate microseconds. Each argument counts as
   * one.
   */
  work = 0;
  /**
   * The end time of the previous command if it was a timed read, and otherwise 0. The next timed
   * read uses it as its start time.
   */
  timedUntilMs = 0;
  /** The time of the reads in the current input batch, or null if they may not run immediately. */
  readTime: ReadTime | null = null;
  hasColdValues = false;
  /**
   * Whether the current input batch may need redirections, because another node may be a leader.
   */
  mayRedirect = false;
  readonly writeAdmission: WriteAdmission;
  /** The error reply if this node was removed from its cluster. Null while it is a member. */
  removalError: string | null = null;
  /**
   * Whether CLIENT PAUSE WRITE is in effect. Code that normally submits writes without a session
   * must then use one, so that they are paused too.
   */
  areWritesPaused = false;
  /** The other worker processes that share this node's port. Null if there are none. */
  workers: OtherWorkers | null = null;
  /** The services that features provide. A feature's part assigns itself in its constructor. */
  users: Users = NO_USERS;
  publisher: Publisher | null = null;
  libraries: FunctionLibraryService | null = null;
  tracing: Tracing | null = null;
  keyCounts: HotKeyService | null = null;
  crossSlotUse: CrossSlotService | null = null;
  feed: ChangeFeedService | null = null;
  redisReplicas: RedisReplicaService | null = null;
  /** Null without the standby feature, and while this cluster is not a standby cluster. */
  standby: StandbyService | null = null;
  /** The part that manages the clients in blocking commands. */
  blockedClients: FeaturePart | null = null;
  readonly environment: ServerEnvironment;
  readonly features: readonly Feature[];
  readonly parameters: readonly Parameter[];
  /** The parts (stateful hook objects) of all features, in the order of the features. */
  readonly parts: FeaturePart[] = [];
  /** The parts that are enabled with `setPartEnabled`. */
  activeParts: readonly FeaturePart[] = [];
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
  readonly #partsByClass = new Map<PartClass, FeaturePart>();
  readonly #slowUsecs = new Map<FeaturePart, number>();
  readonly #listeners: Listener[] = [];

  constructor(
    environment: ServerEnvironment,
    options: RespServerOptions,
    dataCommands: readonly DataCommand[],
    features: readonly Feature[],
  ) {
    this.environment = environment;
    this.backend = environment.backend;
    this.node = environment.node;
    this.scheduler = environment.scheduler;
    this.clock = environment.clock;
    this.random = environment.random;
    this.options = options;
    this.replies = new ReplyBatcher(this.scheduler);
    this.writer = this.replies.writer;
    this.commands = new CommandTable(
      [...dataCommands, ...commandsOf(features)].map(
        (command, index) => new CommandEntry(command, index),
      ),
    );
    this.systemData = new SystemData(this.backend, environment.identities.allocate("systemData"));
    this.level = new ClusterLevel(this);
    this.systemData.onChange = (names) => {
      for (const part of this.parts) part.onSystemData?.(names);
      this.level.reload();
    };
    this.writeAdmission = new WriteAdmission(this.backend);
    this.keyObservers = new KeyObservers(this.backend);
    this.cron = new ServerCron(this);
    this.yieldedSessions = new YieldedSessions(this.scheduler);
    this.startedMs = this.clock.monotonicMs();
    this.features = features;
    this.parameters = parametersOf(features);
    this.permissionChecks = features.flatMap(({ checkPermissions }) => checkPermissions ?? []);
    this.specialHandlers = features.flatMap(({ runSpecial }) => runSpecial ?? []);
    for (const Instance of features.flatMap(({ parts = [] }) => parts)) {
      const part = new Instance(this);
      this.parts.push(part);
      this.#partsByClass.set(Instance, part);
    }
    // Fail instead of ignoring the password and accepting every client.
    if (this.users === NO_USERS && options.password !== "") {
      throw new DbError(
        "BAD_CONFIG",
        "this server does not support authentication. Start it without a password",
      );
    }
  }

  /** Returns this server's instance of a feature's part. */
  get<Instance extends FeaturePart>(partClass: PartClass<Instance>): Instance {
    const part = this.#partsByClass.get(partClass);
    invariant(part !== undefined, "a requested part belongs to one of the server's features");
    return part as Instance;
  }

  /** Enables or disables a part's frequent hooks. A disabled part adds no cost to commands. */
  setPartEnabled(part: FeaturePart, isOn: boolean): void {
    const before = this.activeParts;
    if (before.includes(part) === isOn) return;
    this.activeParts = this.parts.filter((each) => (each === part ? isOn : before.includes(each)));
    this.hasCommandHooks = this.activeParts.some(
      (each) => each.admit !== undefined || each.beforeCommand !== undefined,
    );
  }

  /** Sets a part's threshold for `onSlow`, in microseconds. Pass `Infinity` for none. */
  setSlowThreshold(part: FeaturePart, usec: number): void {
    this.slowUsec = Math.min(...this.#slowUsecs.set(part, usec).values());
  }

  /** Returns the Unix time in ms, for times that are shown to users. */
  nowMs(): number {
    return this.clock.wallMs();
  }

  /**
   * Listens on a port, and resolves to the actual port number.
   *
   * @param isClusterPort Whether the port's clients are redirected even if they have not requested
   *   the topology.
   */
  async listen(host: string, port: number, isClusterPort = false): Promise<number> {
    const accept = (connection: Connection): ConnectionHandler =>
      this.handleConnection(connection, isClusterPort);
    const listener = await this.environment.network.listen(host, port, accept);
    this.adopt([listener]);
    return listener.port;
  }

  /** Takes ownership of listeners that pass their connections to {@link handleConnection}. */
  adopt(listeners: readonly Listener[]): void {
    this.#listeners.push(...listeners);
    this.cron.start();
  }

  /** Accepts a connection from a listener and returns its handler. */
  handleConnection(connection: Connection, isClusterPort: boolean): ConnectionHandler {
    const session = this.accept(connection, isClusterPort);
    if (session !== null) session.state.onMainPort = !isClusterPort;
    session?.startMetering();
    return session ?? REJECTED_HANDLER;
  }

  /** Stops accepting connections. Existing connections stay open. */
  async stopListening(): Promise<void> {
    await Promise.all(this.#listeners.splice(0).map((listener) => listener.close()));
  }

  /** Stops accepting connections, and closes all sessions after their output has been sent. */
  async close(): Promise<void> {
    this.cron.stop();
    for (const part of this.parts) part.onServerClosed?.();
    await this.stopListening();
    for (const session of [...this.sessions.values()]) session.connection.end();
  }

  /**
   * Creates a session for a connection. If `maxclients` is reached, sends an error and returns
   * null. An `isShared` session, which serves in-process callers, is exempt from that limit.
   */
  accept(connection: Connection, isClusterPort = false, isShared = false): Session | null {
    this.stats.connectionsReceived++;
    if (!isShared && !this.sessions.ensureCapacity(this.options.clientsMax)) {
      this.stats.connectionsRejected++;
      connection.write(Buffer.from("-ERR max number of clients reached\r\n"));
      connection.end();
      return null;
    }
    const id = this.sessions.newId(this.options.clientIds);
    const session = new Session(this, connection, id, this.environment.identities.ofClient(id));
    session.state.onClusterPort = isClusterPort;
    session.state.createdMs = session.state.lastInteractionMs = this.clock.monotonicMs();
    this.sessions.add(session, isShared);
    this.users.assignInitialUser(session);
    for (const part of this.parts) part.onAccepted?.(session);
    return session;
  }

  onSessionClosed(session: Session): void {
    this.sessions.delete(session.id);
    this.environment.identities.clients.disconnect(session, this.clock.monotonicMs());
    for (const part of this.parts) part.onClosed?.(session);
    this.replies.drop(session);
  }

  /** Called after the node has applied log entries. */
  onApplied(): void {
    this.systemData.refresh();
    this.level.maybeRaise();
    for (const part of this.activeParts) part.onApplied?.();
    this.deliverNotifications();
  }

  /** Pushes pending keyspace notifications and invalidations to clients. */
  deliverNotifications(): void {
    for (const part of this.activeParts) part.deliverNotifications?.();
  }

  /** Answers all blocked clients with an error, because this node will receive no more data. */
  unblockAll(error?: string): void {
    for (const part of this.parts) part.unblockAll?.(error);
  }

  /** The number of clients that are blocked in a command or paused. */
  get blockedCount(): number {
    return this.parts.reduce((sum, { blockedCount = 0 }) => sum + blockedCount, 0);
  }

  /**
   * Sets whether this node was removed from its cluster. A removed node replies immediately with an
   * error, so that clients switch to another node.
   *
   * @param error The error reply, or null if the node is a member.
   */
  setRemoval(error: string | null): void {
    this.removalError = error;
    if (error === null) return;
    this.unblockAll(error);
    // Defer this, because a log entry may be in the middle of being applied.
    this.scheduler.soon(() => {
      for (const session of [...this.sessions.values()]) {
        // A client that waits for notifications would interpret silence as "no changes".
        if (session.state.isSubscribed || session.state.observer !== null) session.destroy();
      }
    });
  }

  // ---- input batches

  /**
   * Returns the time for a session's reads, or null if they may not run locally and immediately.
   */
  #readTimeFor({ state }: Session): ReadTime | null {
    if (state.readConsistency.consistency === "linearizable") return this.backend.leaseReadTime();
    return state.readConsistency.consistency === "quorum" ? null : this.backend.localReadTime();
  }

  /** Records bytes that were read from a client. */
  noteRead(bytes: number): void {
    this.stats.reads++;
    this.stats.inputBytes += bytes;
    this.noteBuffersGrew(bytes);
  }

  /** Reports to the enabled parts that a client's buffers have grown by `bytes`. */
  noteBuffersGrew(bytes: number): void {
    if (this.activeParts.length === 0) return;
    for (const part of this.activeParts) part.onBuffersGrew?.(bytes);
  }

  /** Starts an input batch, and caches the conditions that apply to all its commands. */
  startInputBatch(session: Session): void {
    this.node.wake();
    this.work = 0;
    if (this.hasCommandHooks) {
      for (const part of this.activeParts) {
        if (part.beforeInputBatch?.(session) === true) this.work = Infinity;
      }
    }
    this.timedUntilMs = 0;
    this.systemData.refresh();
    this.access?.startBatch(session);
    this.loadReadOptions(session);
    this.writeAdmission.reset();
    this.replies.writeFor(session);
  }

  /**
   * Derives how a session's reads run from its options. The result is cached for the input batch,
   * so this must be called again if a command changes one of those options.
   */
  loadReadOptions(session: Session): void {
    this.readTime = this.#readTimeFor(session);
    this.hasColdValues = this.readTime !== null && this.backend.hasColdValues;
    this.backend.setNoTouch(session.state.noTouch);
    this.mayRedirect = this.readTime === null || this.backend.isSharded;
  }

  /**
   * Whether the unanswered operations of all sessions exceed the byte limit. To save time, this is
   * checked only for large operations and for a sample of the others.
   *
   * @param commands The number of commands in the operation. The last of them has `sequence`.
   */
  isOverloaded(sequence: number, commands: number, args: Args): boolean {
    if (sequence % BACKPRESSURE_CHECK_INTERVAL >= commands && args.span <= LARGE_OPERATION_BYTES)
      return false;
    const { backend, options } = this;
    return backend.pendingBytes > Math.min(options.pendingBytesMax, backend.pendingBytesMax);
  }

  /** Ends an input batch and queues its replies. */
  finishInputBatch(session: Session): void {
    this.readAhead.reset();
    if (this.hasCommandHooks) for (const part of this.activeParts) part.afterInputBatch?.(session);
    this.replies.endInputBatch(session);
    session.output.endWhenDone();
  }

  // ---- commands

  /** Passes the command that has just run to the `onSample` hooks, and resets `untilSample`. */
  sample(session: Session, args: Args): void {
    let count = UNSAMPLED_MAX;
    for (const part of this.parts) count = Math.min(count, part.onSample?.(session, args) ?? count);
    this.untilSample = count;
  }

  /** Returns the number of commands run since startup or the last reset of statistics. */
  commandsProcessed(): number {
    let calls = 0;
    for (const entry of this.commands.all) calls += entry.calls;
    return calls;
  }

  /** Resets the INFO counters of the server and the node. */
  resetStats(): void {
    const { stats, writer } = this;
    for (const name of Object.keys(stats) as (keyof typeof stats)[]) stats[name] = 0;
    for (const part of this.parts) part.resetStats?.();
    writer.errors = 0;
    writer.errorsByCode.clear();
    for (const entry of this.commands.all) entry.resetStats();
    this.node.resetStats();
  }

  /** Looks up the command in `args`. If its name is a container, returns the subcommand. */
  findCommand(args: Args): CommandEntry | undefined {
    const named = this.commands.lookup(args.bytes, args.offset(0), args.length(0));
    return named?.isContainer === true && args.count > 1 ? this.findSubcommand(named, args) : named;
  }

  /** Looks up the subcommand that is the first argument of a container command. */
  findSubcommand(container: CommandEntry, args: Args): CommandEntry | undefined {
    return this.commands.lookupSubcommand(
      container.name,
      args.bytes,
      args.offset(1),
      args.length(1),
    );
  }

  /** The function that writes to the server log. */
  get report(): ServerReport {
    return this.environment.report;
  }

  /** Logs the failure of a command that was answered before it had finished. */
  reportFailure(command: string, cause: unknown): void {
    const error = cause instanceof Error ? cause.message : String(cause);
    this.report("warn", "command failed after its reply", { command, error });
  }
}
