// The RESP port: accepts clients, holds what all sessions share, sends replies once per turn.
import type { LogMessage } from "../../base/log-messages.ts";
import { Microseconds } from "../../base/microseconds.ts";
import { CommandTable } from "../../commands/table.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandDocs } from "../../commands/description/docs.ts";
import { unknownCommand } from "../../commands/errors.ts";
import type { Clock, Scheduler } from "../../platform/clock.ts";
import type { Connection, ConnectionHandler, Listener, Network } from "../../platform/network.ts";
import type { Random } from "../../platform/random.ts";
import type { WriterIdentities } from "../../replica/forwarding/writer-identities.ts";
import { Args } from "../../resp/args.ts";
import { CommandParser, defaultLimits } from "../../resp/parser.ts";
import type { RespWriter } from "../../resp/writer.ts";
import { AccessControl } from "../features/users/access-control.ts";
import type { Backend } from "./backend.ts";
import { type ChannelLinks, Channels } from "../features/channels/channels.ts";
import { ClientMemory } from "../features/client-memory/feature.ts";
import { ClientPause } from "../features/pause/feature.ts";
import { ClusterLevel } from "./cluster-level.ts";
import { CutSessions } from "./input.ts";
import { entryIds, SessionList } from "./sessions.ts";
import { CommandEntry, type SessionCommand } from "./command-entry.ts";
import { LoginGuard } from "../features/users/login-guard.ts";
import { LatencyMonitor } from "../features/latency/latency-monitor.ts";
import { HotKeys } from "../features/hot-keys/hot-keys.ts";
import { Monitors } from "../features/monitor/monitors.ts";
import type { NodeView } from "../node-view.ts";
import { Notifications } from "../features/notifications/feature.ts";
import { ReadAhead } from "./reads.ts";
import { RepeatedCommands } from "./repeated-commands.ts";
import { ASKED_EVERY } from "./reply-order.ts";
import { ServerCron } from "./cron.ts";
import type { RespServerOptions } from "./server-options.ts";
import { Session } from "./session.ts";
import { LibraryStore } from "../features/scripts/library-store.ts";
import { ScriptStore } from "../features/scripts/script-store.ts";
import { SlowLog } from "../features/slow-log/feature.ts";
import { Waiting } from "../features/waiting/waiting.ts";
import { SharedSettings } from "../config/shared-settings.ts";
import { SystemData } from "./system-data.ts";
import type { Tracer } from "../features/tracing/tracer.ts";
import { TurnReplies } from "./output.ts";
import type { OtherWorkers } from "./workers.ts";
import { WriteRefusal } from "./admission.ts";

/** Longer operations count at once towards the bytes that may be open. */
const PENDING_ASKED_BYTES = 16 * 1024;

/** A connection beyond the limit: it is told so and closed, and not listened to. */
const REFUSED: ConnectionHandler = { onData() {}, onDrain() {}, onClose() {} };

/** What the server reports to the node's log. */
export type ServerReport = (
  level: "info" | "warn",
  message: LogMessage,
  facts: Readonly<Record<string, string | number>>,
) => void;

/** What a server works with. */
export interface ServerEnvironment {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly network: Network;
  readonly random: Random;
  readonly backend: Backend;
  readonly node: NodeView;
  readonly report: ServerReport;
  readonly channels: ChannelLinks;
  /** For what the server's sessions and the server itself write. */
  readonly identities: WriterIdentities;
}

/** The sessions of one node and what they share: parser, arguments, reply buffer, command table. */
export class RespServer {
  readonly backend: Backend;
  readonly node: NodeView;
  readonly scheduler: Scheduler;
  readonly clock: Clock;
  readonly random: Random;
  readonly options: RespServerOptions;
  /** For `TIME`. */
  readonly microseconds: Microseconds = new Microseconds();
  readonly commands: CommandTable<CommandEntry>;
  readonly parser: CommandParser = new CommandParser(defaultLimits);
  readonly args: Args = new Args();
  readonly replies: TurnReplies;
  readonly writer: RespWriter;
  readonly readAhead: ReadAhead = new ReadAhead();
  readonly repeated: RepeatedCommands = new RepeatedCommands();
  readonly sessions: SessionList = new SessionList();
  readonly slowLog: SlowLog = new SlowLog(entryIds(this));
  readonly hotKeys: HotKeys = new HotKeys();
  readonly latency: LatencyMonitor = new LatencyMonitor();
  readonly logins: LoginGuard = new LoginGuard();
  /** What all nodes share. */
  readonly systemData: SystemData;
  readonly access: AccessControl;
  readonly sharedSettings: SharedSettings;
  readonly level: ClusterLevel;
  readonly scripts: ScriptStore;
  readonly libraries: LibraryStore;
  readonly pause: ClientPause;
  readonly clientMemory: ClientMemory = new ClientMemory(this);
  /** Clients in blocking commands. */
  readonly waiting: Waiting;
  readonly channels: Channels;
  readonly notifications: Notifications;
  readonly monitors: Monitors = new Monitors(this);
  readonly cron: ServerCron;
  /** Monotonic ms when the server was made. */
  readonly startedMs: number;
  readonly stats: ServerStats = newStats();
  /** Sessions whose burst was cut. */
  readonly cutSessions: CutSessions;
  /** Of the present burst in about microseconds; an argument counts as one. */
  work = 0;
  /** When the timed read just before the present one ended; 0 after anything else. */
  timedUntilMs = 0;
  /** Whether reads may run in the present burst. */
  readableNow = false;
  hasColdValues = false;
  /** Whether another node may lead, so that clients may be redirected, in the present burst. */
  redirectsNow = false;
  readonly writeRefusal: WriteRefusal;
  /** The error of a node that was removed from its cluster; null: it is a member. */
  removal: string | null = null;
  /** Null: this node has its port for itself. */
  workers: OtherWorkers | null = null;
  /** Null: no requests are traced. */
  tracer: Tracer | null = null;
  readonly #environment: ServerEnvironment;
  readonly #listeners: Listener[] = [];
  #commandDocs: CommandDocs | null = null;

  constructor(
    environment: ServerEnvironment,
    options: RespServerOptions,
    commands: readonly (DataCommand | SessionCommand)[],
  ) {
    this.#environment = environment;
    this.backend = environment.backend;
    this.node = environment.node;
    this.scheduler = environment.scheduler;
    this.clock = environment.clock;
    this.random = environment.random;
    this.options = options;
    this.replies = new TurnReplies(this.scheduler);
    this.writer = this.replies.writer;
    this.commands = new CommandTable(
      commands.map((command, place) => new CommandEntry(command, place)),
    );
    const { identities } = environment;
    this.systemData = new SystemData(this.backend, identities.take("systemData"));
    this.access = new AccessControl(this);
    this.sharedSettings = new SharedSettings(this);
    this.level = new ClusterLevel(this);
    this.scripts = new ScriptStore(this);
    this.libraries = new LibraryStore(this);
    this.systemData.onChange = (names) => {
      this.scripts.reload(names);
      this.libraries.reload(names);
      this.access.reload(names);
      this.sharedSettings.reload();
      this.level.reload();
    };
    this.writeRefusal = new WriteRefusal(this.backend);
    this.pause = new ClientPause(this);
    this.waiting = new Waiting(this, [
      identities.take("waitingClientsResp2"),
      identities.take("waitingClientsResp3"),
    ]);
    this.channels = new Channels(this, environment.channels);
    this.notifications = new Notifications(this);
    this.cron = new ServerCron(this);
    this.cutSessions = new CutSessions(this.scheduler);
    this.startedMs = this.clock.monotonicMs();
  }

  /** Unix ms, for what users see. */
  nowMs(): number {
    return this.clock.wallMs();
  }

  /**
   * Opens a port; resolves to the port in use.
   *
   * @param forClusters Its clients follow redirects, whether or not they asked for the topology.
   */
  async listen(host: string, port: number, forClusters = false): Promise<number> {
    const accept = (connection: Connection): ConnectionHandler =>
      this.take(connection, forClusters);
    const listener = await this.#environment.network.listen(host, port, accept);
    this.adopt([listener]);
    return listener.port;
  }

  /** Takes over ports that hand their connections to {@link take}. */
  adopt(listeners: readonly Listener[]): void {
    this.#listeners.push(...listeners);
    this.cron.start();
  }

  /** Who listens to a new connection. */
  take(connection: Connection, forClusters: boolean): ConnectionHandler {
    const session = this.accept(connection, forClusters);
    if (session !== null) session.state.onMainPort = !forClusters;
    return session ?? REFUSED;
  }

  /** Takes no more connections; those there are go on. */
  async stopListening(): Promise<void> {
    await Promise.all(this.#listeners.splice(0).map((listener) => listener.close()));
  }

  /** Stops accepting and closes all sessions after sending what they have. */
  async close(): Promise<void> {
    this.cron.stop();
    await this.stopListening();
    for (const session of [...this.sessions.values()]) session.connection.end();
  }

  /** Makes the session of a new connection; null when it is one too many and was told so. */
  accept(connection: Connection, forClusters = false, isShared = false): Session | null {
    this.stats.connectionsReceived++;
    if (!isShared && !this.sessions.makeRoom(this.options.clientsMax)) {
      this.stats.connectionsRejected++;
      connection.write(Buffer.from("-ERR max number of clients reached\r\n"));
      connection.end();
      return null;
    }
    const id = this.sessions.newId(this.options.clientIds);
    const session = new Session(this, connection, id, this.#environment.identities.ofClient(id));
    this.access.enter(session);
    session.state.onClusterPort = forClusters;
    session.state.createdMs = session.state.lastInteractionMs = this.clock.monotonicMs();
    this.sessions.enter(session, isShared);
    this.pause.onAccepted(session);
    return session;
  }

  onSessionClosed(session: Session): void {
    this.sessions.delete(session.id);
    this.#environment.identities.clients.leave(session, this.clock.monotonicMs());
    this.waiting.onClosed(session);
    this.channels.leave(session);
    this.monitors.remove(session);
    this.notifications.tracking.end(session);
    this.pause.onClosed(session);
    this.replies.drop(session);
  }

  /** The node has applied something. */
  onApplied(): void {
    this.systemData.refresh();
    this.level.maybeRaise();
    this.waiting.onTurn();
    this.notifications.deliver();
  }

  // ---- bursts

  /** Whether reads of a session may run here and now. */
  #readableFor({ state }: Session): boolean {
    if (state.freshness.consistency === "linearizable") return this.backend.readable();
    if (state.freshness.consistency === "quorum") return false;
    this.backend.localContext(state.database); // Sets the time of the reads that follow.
    return true;
  }

  /** A session has got input. */
  noteRead(bytes: number): void {
    this.stats.reads++;
    this.stats.inputBytes += bytes;
    this.clientMemory.grew(bytes);
  }

  /** Input of a session is about to run. */
  startBurst(session: Session): void {
    this.work = this.tracer?.begins(session) === true ? Infinity : 0; // A burst of its own.
    this.timedUntilMs = 0;
    this.systemData.refresh();
    this.readableNow = this.#readableFor(session);
    this.hasColdValues = this.readableNow && this.backend.hasColdValues;
    this.backend.mute(session.state.noTouch);
    this.redirectsNow = !this.readableNow || this.backend.isDivided;
    this.writeRefusal.reset();
    this.replies.writeFor(session);
  }

  /**
   * Too many bytes of operations are open: asked for long ones, and else for few of a session.
   */
  isFull(sequence: number, args: Args): boolean {
    if (sequence % ASKED_EVERY !== 0 && args.span <= PENDING_ASKED_BYTES) return false;
    const { backend, options } = this;
    return backend.pendingBytes > Math.min(options.pendingBytesMax, backend.pendingBytesMax);
  }

  /** Input of a session has run. */
  finishBurst(session: Session): void {
    this.readAhead.forget();
    this.tracer?.ran(session);
    this.replies.endBurst(session);
    session.output.endWhenDone();
  }

  // ---- commands

  /** Commands run since start or the last reset of statistics. */
  commandsProcessed(): number {
    let calls = 0;
    for (const entry of this.commands.all) calls += entry.calls;
    return calls;
  }

  /** What COMMAND tells of all commands; made when it is first asked for. */
  commandDocs(): CommandDocs {
    this.#commandDocs ??= new CommandDocs(this.commands.all.map(({ description }) => description));
    return this.#commandDocs;
  }

  /** Sets the counters behind INFO to zero, here and in the node. */
  resetStats(): void {
    const { stats, writer } = this;
    this.clientMemory.evictedClients = 0;
    Object.assign(stats, newStats());
    this.access.log.resetStats();
    writer.errors = 0;
    writer.errorsByCode.clear();
    for (const entry of this.commands.all) entry.resetStats();
    this.node.resetStats();
  }

  /**
   * Changes the default user's password on this node. Who has logged in stays so; without a
   * password everyone is logged in.
   */
  setPassword(password: string): void {
    this.options.password = password;
    this.access.reload(new Set());
  }

  /** The command that a line names: a subcommand where the name is a container's. */
  findCommand(args: Args): CommandEntry | undefined {
    const named = this.commands.lookup(args.bytes, args.offset(0), args.length(0));
    return named?.isContainer === true && args.count > 1 ? this.findSubcommand(named, args) : named;
  }

  /** The subcommand that the first argument of a container command names. */
  findSubcommand(container: CommandEntry, args: Args): CommandEntry | undefined {
    return this.commands.lookupSubcommand(
      container.name,
      args.bytes,
      args.offset(1),
      args.length(1),
    );
  }

  /** Answers a name that is no command, in Redis's words. */
  failUnknown(session: Session, args: Args): void {
    if (session.state.transaction !== null) session.state.transaction.failed = true;
    if (args.is(0, "POST") || args.is(0, "HOST:")) {
      const facts = { client: session.connection.remote };
      this.report("warn", "cross-protocol request from client", facts);
      session.destroy();
      return;
    }
    session.replyError(unknownCommand(args));
  }

  /** To the node's log. */
  get report(): ServerReport {
    return this.#environment.report;
  }

  reportProtocolError({ connection }: Session, error: string): void {
    const facts = { client: connection.remote, error };
    this.#environment.report("warn", "protocol error from client", facts);
  }

  /** A command that was answered before it was finished has failed. */
  reportFailure(command: string, cause: unknown): void {
    const error = cause instanceof Error ? cause.message : String(cause);
    this.#environment.report("warn", "command failed after its reply", { command, error });
  }

  reportClosed(session: Session, reason: string): void {
    const facts = { client: session.connection.remote, reason };
    this.#environment.report("warn", "client closed", facts);
  }
}

/** Counters of one port. */
export interface ServerStats {
  connectionsReceived: number;
  connectionsRejected: number;
  inputBytes: number;
  outputBytes: number;
  /** Pieces of input and output. */
  reads: number;
  writes: number;
}

/** Nothing yet. */
export function newStats(): ServerStats {
  return {
    connectionsReceived: 0,
    connectionsRejected: 0,
    inputBytes: 0,
    outputBytes: 0,
    reads: 0,
    writes: 0,
  };
}
