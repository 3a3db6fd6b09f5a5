// Serves the client ports while a node starts. The ports open immediately and reply to most
// commands with `LOADING`, until the server takes over the listeners and their connections. Setup
// commands wait for the server.
import { viewOf } from "../base/bytes.ts";
import { injectedBugs } from "../base/injected-bugs.ts";
import type { Connection, ConnectionHandler, Listener, Network } from "../platform/network.ts";
import { Args } from "../resp/args.ts";
import { LIBRARY_NAME } from "../resp/library-name.ts";
import { CommandParser, INCOMPLETE, unauthenticatedLimits } from "../resp/parser.ts";
import { type LoadingProgress, loadingFields } from "./info/loading.ts";
import type { RespServer } from "./core/resp-server.ts";
import { SETUP_COMMANDS } from "./core/setup-commands.ts";
import { CLUSTER_DISABLED } from "./core/standalone.ts";

/** The amount of buffered input above which a connection is paused. */
const WAITING_BYTES_MAX = 64 * 1024;

/** The error reply to commands before the server exists. */
const LOADING = "LOADING this node is still replaying its log. Retry shortly";
const JOINING = "LOADING this node has no data yet and is waiting to join a cluster";

/** Listens on the client ports until the server exists. */
export class StartupPort {
  readonly parser: CommandParser = new CommandParser(unauthenticatedLimits);
  readonly args: Args = new Args();
  readonly connections: Set<EarlyConnection> = new Set();
  /** True with `cluster-enabled no`. Set it before listening. */
  isStandalone = false;
  readonly #network: Network;
  readonly #info: () => string;
  readonly #readProgress: () => LoadingProgress;
  readonly #listeners: Listener[] = [];
  #server: RespServer | null = null;

  /** @param read Returns the progress of the startup. */
  constructor(network: Network, read: () => LoadingProgress, nowMs: () => number) {
    this.#network = network;
    this.#readProgress = read;
    this.#info = () => {
      const lines = loadingFields(read(), nowMs()).map(([name, value]) => `${name}:${value}`);
      return ["# Persistence", ...lines, ""].join("\r\n");
    };
  }

  /**
   * Listens like `RespServer.listen`, and resolves with the port.
   *
   * @param isClusterPort True for the cluster port, whose clients are redirected with MOVED.
   */
  async listen(host: string, port: number, isClusterPort = false): Promise<number> {
    const accept = (connection: Connection): ConnectionHandler | null => {
      if (this.#server !== null) return this.#server.handleConnection(connection, isClusterPort);
      return new EarlyConnection(this, connection, isClusterPort);
    };
    const listener = await this.#network.listen(host, port, accept);
    this.#listeners.push(listener);
    return listener.port;
  }

  /** Hands all listeners and connections over to the server. */
  handOver(server: RespServer): void {
    this.#server = server;
    server.adopt(this.#listeners);
    for (const early of this.connections) early.handOver(server);
    this.connections.clear();
  }

  /** True if the command in `args` must wait for the server. */
  get mustWait(): boolean {
    const { args } = this;
    if (injectedBugs.setupRejectedWhileLoading) return args.is(0, "HELLO") || args.is(0, "AUTH");
    const isContainer = args.is(0, "CLIENT") && args.count > 1;
    const name = isContainer ? `client|${args.text(1)}` : args.text(0);
    return SETUP_COMMANDS.has(name.toLowerCase()) && !this.endsConnection;
  }

  /**
   * True if the connection ends after the reply to the command in `args`. The Kvorum library is
   * turned away when it identifies itself, so that it tries another node without delay.
   */
  get endsConnection(): boolean {
    const { args } = this;
    const isSetInfo = args.count === 4 && args.is(0, "CLIENT") && args.is(1, "SETINFO");
    return args.is(0, "QUIT") || (isSetInfo && args.text(3) === LIBRARY_NAME);
  }

  /** Returns the encoded reply to the command in `args`. */
  reply(isClusterPort: boolean): string {
    if (this.args.is(0, "QUIT")) return "+OK\r\n";
    if (this.isStandalone && !isClusterPort && this.args.is(0, "CLUSTER"))
      return `-${CLUSTER_DISABLED}\r\n`;
    if (!this.args.is(0, "INFO"))
      return `-${this.#readProgress().totalBytes > 0 ? LOADING : JOINING}\r\n`;
    const text = this.#info();
    return `$${text.length}\r\n${text}\r\n`;
  }
}

/** A connection that was accepted before the server existed. */
class EarlyConnection implements ConnectionHandler {
  readonly #port: StartupPort;
  readonly #connection: Connection;
  readonly #isClusterPort: boolean;
  /** Unprocessed input: an incomplete command, or everything from a deferred command on. */
  #rest: Uint8Array = new Uint8Array(0);
  /** True if all further input is buffered for the server. */
  #isDeferred = false;
  #next: ConnectionHandler | null = null;

  constructor(port: StartupPort, connection: Connection, isClusterPort: boolean) {
    this.#port = port;
    this.#connection = connection;
    this.#isClusterPort = isClusterPort;
    port.connections.add(this);
  }

  /** Hands this connection and its buffered input over to the server. */
  handOver(server: RespServer): void {
    const next = server.handleConnection(this.#connection, this.#isClusterPort);
    const rest = this.#rest;
    this.#next = next;
    if (rest.length > 0) next.onData(rest, viewOf(rest), rest.length);
    if (rest.length > WAITING_BYTES_MAX) this.#connection.resume();
  }

  onData(bytes: Uint8Array, view: DataView, length: number): void {
    if (this.#next !== null) this.#next.onData(bytes, view, length);
    else {
      const all = Buffer.concat([this.#rest, bytes.subarray(0, length)]);
      if (this.#isDeferred) this.#rest = all;
      else this.#replyToAll(all);
      if (this.#rest.length > WAITING_BYTES_MAX) this.#connection.pause();
    }
  }

  onDrain(): void {
    this.#next?.onDrain();
  }

  /** Waiting commands are dropped, because clients that time out would otherwise accumulate. */
  onEnd(): void {
    if (this.#next !== null) this.#next.onEnd?.();
    else this.#end();
  }

  onClose(error: Error | null): void {
    this.#port.connections.delete(this);
    this.#next?.onClose(error);
  }

  #replyToAll(bytes: Uint8Array): void {
    const { parser, args } = this.#port;
    const replies: string[] = [];
    let at = 0;
    let ends = false;
    parser.reset();
    while (at < bytes.length && !ends) {
      args.setMemory(bytes, viewOf(bytes));
      const next = parser.parse(bytes, at, bytes.length, args);
      if (next === INCOMPLETE) break;
      // A command that exceeds this parser's limits may be a SUBSCRIBE with many channels.
      if (next < 0 || (args.count > 0 && this.#port.mustWait)) {
        this.#isDeferred = true;
        break;
      }
      ends = args.count > 0 && this.#port.endsConnection;
      if (args.count > 0) replies.push(this.#port.reply(this.#isClusterPort));
      at = next;
    }
    if (replies.length > 0) this.#connection.write(Buffer.from(replies.join("")));
    if (ends) this.#end();
    else this.#rest = bytes.subarray(at);
  }

  #end(): void {
    // Ignore any further input.
    this.#isDeferred = true;
    this.#port.connections.delete(this);
    this.#connection.end();
  }
}
