// The RESP server accepts clients, owns the state that all sessions share, and calls the hooks of
// features. See docs/internals/sessions.md.
import { DbError } from "../../base/errors.ts";
import { MicrosecondClock } from "../../base/microsecond-clock.ts";
import { CommandTable } from "../../commands/table.ts";
import type { DataCommand } from "../../commands/command.ts";
import type { Clock, Scheduler } from "../../platform/clock.ts";
import type { Connection, ConnectionHandler, Listener } from "../../platform/network.ts";
import type { Random } from "../../platform/random.ts";
import type { Args } from "../../resp/args.ts";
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
  PartRegistry,
  type SessionCommand,
} from "./feature.ts";
import { InputBatch } from "./input.ts";
import { SessionList } from "./session-list.ts";
import { CommandEntry } from "./command-entry.ts";
import type { NodeView } from "../node-view.ts";
import { ServerCron } from "./cron.ts";
import type { RespServerOptions, ServerEnvironment, ServerReport } from "./server-options.ts";
import { Session } from "./session.ts";
import { SystemData } from "./system-data.ts";
import { ReplyBatcher, replyBytesMaxOf } from "./output.ts";
import { AccessGate, isRevocable } from "./access-gate.ts";
import { type Services, type StandbyService, NO_USERS, type Users } from "./services.ts";
import type { OtherWorkers } from "./worker-protocol.ts";
import { noteKnownMasters } from "./cluster-masters.ts";

/** The handler of a connection that was rejected because of `maxclients`. It ignores all events. */
const REJECTED_HANDLER: ConnectionHandler = { onData() {}, onDrain() {}, onClose() {} };

/** The sessions of one node, and the state that they share. */
export class RespServer {
  readonly backend: Backend;
  readonly node: NodeView;
  readonly scheduler: Scheduler;
  readonly clock: Clock;
  readonly random: Random;
  readonly report: ServerReport;
  readonly options: RespServerOptions;
  /** The microsecond clock for `TIME`. */
  readonly microseconds: MicrosecondClock = new MicrosecondClock();
  readonly commands: CommandTable<CommandEntry>;
  /** The handlers of the commands that are not data commands, by `CommandEntry.index`. */
  readonly sessionCommands: readonly (SessionCommand | undefined)[];
  readonly replies: ReplyBatcher;
  readonly writer: RespWriter;
  readonly sessions: SessionList<Session> = new SessionList();
  /** See `noteModeProbe`. */
  hasLoggedModeProbe = false;
  /** The users and settings that all nodes share. */
  readonly systemData: SystemData;
  /** Null in a server without a cluster node. */
  readonly access: Readonly<AccessGate> | null;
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
  readonly batch: InputBatch;
  /** The error reply if this node was removed from its cluster. Null while it is a member. */
  removalError: string | null = null;
  /** Set by the standby feature while this cluster is a standby cluster. */
  standby: StandbyService | null = null;
  /** The other worker processes that share this node's port. Null if there are none. */
  workers: OtherWorkers | null = null;
  readonly environment: ServerEnvironment;
  readonly parameters: readonly Parameter[];
  readonly parts: PartRegistry;
  /** The parts that have a name in the registry. */
  readonly services: Services;
  isClosed = false;
  readonly #listeners: Listener[] = [];

  /** Creates a server, and then the parts of its features, which may use all of it. */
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
    this.report = environment.report;
    this.options = options;
    this.replies = new ReplyBatcher(this.scheduler, this);
    this.writer = this.replies.writer;
    const rows = [...dataCommands, ...commandsOf(features)];
    this.commands = new CommandTable(rows.map((row, index) => new CommandEntry(row, index)));
    this.sessionCommands = rows.map((row) => ("run" in row ? row : undefined));
    this.parts = new PartRegistry(features);
    this.services = this.parts.services;
    const { backend, scheduler, identities, gatedNode } = environment;
    this.systemData = new SystemData(backend, identities.allocate("systemData"), (names) => {
      for (const part of this.parts.all) part.onSystemData?.(names);
      this.level.reload();
    });
    const { systemData } = this;
    const onFailure = (cause: unknown) => this.reportFailure("raising the feature level", cause);
    this.level = new ClusterLevel({ ...environment, systemData, onFailure });
    this.access = gatedNode && new AccessGate(this, gatedNode);
    this.batch = new InputBatch(backend, scheduler);
    this.keyObservers = new KeyObservers(backend);
    this.cron = new ServerCron(this.clock);
    this.startedMs = this.clock.monotonicMs();
    this.parameters = parametersOf(features);
    this.parts.createAll(this);
    // Fail instead of ignoring the password and accepting every client.
    if (this.users === NO_USERS && options.password !== "") {
      throw new DbError(
        "BAD_CONFIG",
        "this server does not support authentication. Start it without a password",
      );
    }
  }

  /** The size up to which this node builds a reply. */
  get replyBytesMax(): number {
    return replyBytesMaxOf(this.options.outputBufferBytesMax);
  }

  onLongReply(): void {
    this.backend.announceLongWork();
  }

  /** Returns this server's instance of a feature's part. */
  get<Instance extends FeaturePart>(partClass: PartClass<Instance>): Instance {
    return this.parts.get(partClass);
  }

  get users(): Users {
    return this.services.users;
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
    this.cron.start(this);
  }

  /** Accepts a connection from a listener and returns its handler. */
  handleConnection(connection: Connection, isClusterPort: boolean): ConnectionHandler {
    if (this.users.refuses(connection)) return REJECTED_HANDLER;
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
    this.isClosed = true;
    this.cron.stop();
    for (const part of this.parts.all) part.onServerClosed?.();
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
    if (isClusterPort) noteKnownMasters(session);
    session.state.createdMs = session.state.lastInteractionMs = this.clock.monotonicMs();
    this.sessions.add(session, isShared);
    this.users.assignInitialUser(session);
    for (const part of this.parts.having("onAccepted")) part.onAccepted!(session);
    return session;
  }

  onSessionClosed(session: Session): void {
    this.sessions.remove(session);
    this.environment.identities.clients.disconnect(session, this.clock.monotonicMs());
    for (const part of this.parts.having("onClosed")) part.onClosed!(session);
    this.replies.drop(session);
  }

  /** Called after the node has applied log entries. */
  onApplied(): void {
    this.systemData.refresh();
    if (!this.level.isFinal) this.level.maybeRaise();
    if (this.parts.active.length === 0) return;
    for (const part of this.parts.active) part.onApplied?.();
    this.parts.deliverNotifications();
  }

  onSecond(stalls: ReturnType<NodeView["takeStalls"]>): void {
    this.systemData.refresh();
    // The last member may have been upgraded while the cluster is idle, and applies no entries.
    this.level.maybeRaise();
    for (const part of this.parts.all) part.onSecond?.(stalls);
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
    this.parts.unblockAll(error);
    // Defer this, because a log entry may be in the middle of being applied.
    this.scheduler.soon(() => {
      for (const session of [...this.sessions.values()]) {
        const { isSubscribed, observer, receivesPushes } = session.state;
        // A client that waits for notifications would interpret silence as "no changes".
        if (
          isSubscribed ||
          observer !== null ||
          (receivesPushes && isRevocable(session.state, this.users))
        )
          session.destroy();
      }
    });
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
    for (const part of this.parts.all) part.resetStats?.();
    writer.errors = 0;
    writer.errorsByCode.clear();
    for (const entry of this.commands.all) entry.resetStats();
    this.node.resetStats();
  }

  /** Looks up the command in `args`. If its name is a container, returns the subcommand. */
  findCommand(args: Args): CommandEntry | undefined {
    const named = this.commands.lookup(args.bytes, args.offset(0), args.length(0));
    return named?.isContainer === true ? this.subcommandOf(named, args) : named;
  }

  /** Returns the subcommand that `args` names, or the container if it has no arguments. */
  subcommandOf(group: CommandEntry, args: Args): CommandEntry | undefined {
    if (args.count === 1) return group;
    group.subcommands ??= new CommandTable(
      this.commands.all
        .filter(({ name }) => name.startsWith(`${group.name}|`))
        .map((entry) => ({ name: entry.name.slice(group.name.length + 1), entry })),
    );
    return group.subcommands.lookup(args.bytes, args.offset(1), args.length(1))?.entry;
  }

  /** Logs the failure of a command that was answered before it had finished. */
  reportFailure(command: string, cause: unknown): void {
    const error = cause instanceof Error ? cause.message : String(cause);
    this.report("warn", "command failed after its reply", { command, error });
  }
}
