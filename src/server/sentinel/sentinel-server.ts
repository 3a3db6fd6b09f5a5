// The Sentinel port of a node, which tells Redis clients the address of the leader. It stores
// nothing and takes no part in elections. See docs/guides/sentinel.md.
import { limits } from "../../base/limits/limits.ts";
import type { ClusterNode } from "../../cluster/cluster-node.ts";
import { TICK_MS } from "../../cluster/node-environment.ts";
import type { Clock, Scheduler, Timer } from "../../platform/clock.ts";
import type { Connection, ConnectionHandler, Listener, Network } from "../../platform/network.ts";
import { Args } from "../../resp/args.ts";
import { CommandParser, defaultLimits } from "../../resp/parser.ts";
import { RespWriter } from "../../resp/writer.ts";
import type { SentinelOptions } from "./command.ts";
import { SentinelConnection, type SentinelHost } from "./connection.ts";
import { SentinelEvents } from "./events.ts";
import { MasterWatch } from "./master-watch.ts";
import { readTopology, type Topology } from "./topology.ts";

/** A node without peers has no failover to report, so it is checked rarely and can rest. */
const SINGLE_NODE_CHECK_MS = 1_000;
const WRITER_BYTES = 16 * 1024;
/** The handler of a connection that was rejected. It ignores all events. */
const REJECTED: ConnectionHandler = { onData() {}, onDrain() {}, onClose() {} };

/** The platform services that a Sentinel needs. */
export interface SentinelPlatform {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly network: Network;
}

/**
 * It closes new connections until it is started and while it is cut off, because some clients ask
 * only the first Sentinel that accepts their handshake.
 */
export class SentinelServer {
  readonly #platform: SentinelPlatform;
  readonly #host: SentinelHost;
  readonly #events: SentinelEvents;
  readonly #listeners: Listener[] = [];
  #watch: MasterWatch | null = null;
  #timer: Timer | null = null;
  #lastClientId = 0;

  constructor(platform: SentinelPlatform, options: SentinelOptions) {
    this.#platform = platform;
    this.#host = {
      options,
      scheduler: platform.scheduler,
      parser: new CommandParser(defaultLimits),
      args: new Args(),
      writer: new RespWriter(WRITER_BYTES),
      connections: new Set(),
      waiting: new Set(),
    };
    this.#events = new SentinelEvents(this.#host.connections, platform.scheduler);
  }

  /** Opens the port on one address. */
  async listen(host: string): Promise<void> {
    const accept = (connection: Connection): ConnectionHandler | null => this.#accept(connection);
    this.#listeners.push(
      await this.#platform.network.listen(host, this.#host.options.port, accept),
    );
  }

  /** Starts to report on a node's cluster, and announces this port to the other nodes. */
  attach(cluster: ClusterNode): void {
    cluster.node.heartbeats.sentinelPort = this.#host.options.mappedPort ?? this.#host.options.port;
    this.start(() => readTopology(cluster));
  }

  /** Starts to report on the topology that `read` returns. */
  start(read: () => Topology): void {
    const { name } = this.#host.options;
    this.#watch = new MasterWatch(name, read, this.#platform.clock, this.#events);
    this.#check(this.#watch);
  }

  /** Publishes any last change, such as a leadership transfer, and closes all connections. */
  async close(): Promise<void> {
    this.#timer?.cancel();
    this.#watch?.refresh();
    this.#events.flush();
    this.#watch = null;
    for (const connection of this.#host.connections) connection.end();
    await Promise.all(this.#listeners.splice(0).map((listener) => listener.close()));
  }

  #accept(connection: Connection): ConnectionHandler | null {
    if (this.#watch === null) return null;
    if (!this.#watch.master.isUp) this.#watch.refresh();
    if (this.#watch.isCutOff) return null;
    if (this.#host.connections.size < limits.sentinelClientsMax) {
      return new SentinelConnection(this.#host, this.#watch, connection, ++this.#lastClientId);
    }
    connection.write(Buffer.from("-ERR max number of clients reached\r\n"));
    connection.end();
    return REJECTED;
  }

  /** Publishes changes, and answers the commands that have waited for an election. */
  #check(watch: MasterWatch): void {
    watch.refresh();
    // A connection may start to wait again, so iterate over a copy.
    const ready = watch.expectsMaster ? [] : [...this.#host.waiting];
    for (const connection of ready) connection.runCommands();
    const isAlone = watch.master.isUp && watch.topology.nodes.length === 1;
    const delayMs = isAlone ? SINGLE_NODE_CHECK_MS : TICK_MS;
    this.#timer = this.#platform.scheduler.after(delayMs, () => this.#check(watch));
  }
}
