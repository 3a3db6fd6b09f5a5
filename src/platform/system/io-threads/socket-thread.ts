// The code that runs in an I/O thread. It owns sockets on behalf of the main thread, carries out
// that thread's commands, and forwards socket events to it.
import { setImmediate, setInterval } from "node:timers";
import { invariant } from "../../../base/invariant.ts";
import type { Connection, ConnectionHandler, Listener } from "../../network.ts";
import { NodeNetwork } from "../node-network.ts";
import { Credentials } from "../tls-credentials.ts";
import { Channel, CHANNEL_BYTES, type ChannelListener, jsonOf } from "./channel.ts";
import {
  type IoEndpoint,
  IoEvent,
  serializeError,
  type IoNetworkOptions,
  IoCommand,
  type IoTlsOptions,
  unpackTls,
} from "./messages.ts";
import type { RingRecord } from "./ring.ts";

/** How often the send progress of connections with slow peers is polled. */
const POLL_MS = 100;

/** Connects one socket to the channel, and tracks what the main thread has requested for it. */
class Bridge implements ConnectionHandler {
  readonly connection: Connection;
  /** The number of bytes that the main thread has passed for sending, modulo 2^32. */
  submittedBytes = 0;
  reportsDrained = false;
  /**
   * Whether the main thread has paused reading. `#isThrottled` means that this thread has paused
   * reading because the channel is full.
   */
  #isPaused = false;
  #isThrottled = false;
  readonly #thread: SocketThread;
  readonly #id: number;

  constructor(thread: SocketThread, id: number, connection: Connection) {
    this.#thread = thread;
    this.#id = id;
    this.connection = connection;
  }

  onData(bytes: Uint8Array, _: DataView, length: number): void {
    this.#thread.channel.send(IoEvent.data, this.#id, bytes, length);
    if (!this.#thread.channel.isFull || this.#isThrottled) return;
    this.#isThrottled = true;
    this.connection.pause();
    this.#thread.throttle(this);
  }

  pause(): void {
    this.#isPaused = true;
    this.connection.pause();
  }

  resume(): void {
    this.#isPaused = false;
    if (!this.#isThrottled) this.connection.resume();
  }

  /** Resumes reading now that the channel has space, unless the main thread has paused it. */
  unthrottle(): void {
    this.#isThrottled = false;
    if (!this.#isPaused) this.connection.resume();
  }

  onDrain(): void {
    this.#thread.publishProgress(this.#id, this);
  }

  /** Leaves the connection half open, because the main thread decides when to end it. */
  onEnd(): void {
    this.#thread.channel.signal(IoEvent.ended, this.#id);
  }

  onClose(error: Error | null): void {
    this.#thread.closed(this.#id, error);
  }
}

export class SocketThread implements ChannelListener {
  readonly channel: Channel;
  /**
   * For each connection, the bytes that the kernel has accepted, modulo 2^32. The main thread reads
   * these counters.
   */
  readonly #sentBytes: Int32Array;
  readonly #networks: NodeNetwork[] = [];
  readonly #credentials: (Credentials | null)[] = [];
  /** The listeners, keyed by the ID of their `listen` request. */
  readonly #listeners = new Map<number, Listener>();
  readonly #bridges: (Bridge | null)[] = [];
  readonly #free: number[] = [];
  /** The connections that have bytes which the kernel has not accepted yet. */
  readonly #slow = new Map<number, Bridge>();
  /** The connections that are not read until the channel has space again. */
  #throttled: Bridge[] = [];

  constructor(memory: SharedArrayBuffer) {
    this.#sentBytes = new Int32Array(memory, CHANNEL_BYTES);
    this.channel = new Channel(memory, false, this, {
      whenSent: setImmediate,
      later: setImmediate,
    });
    // This timer also keeps the thread alive while it has no sockets. Waiting on the channel does
    // not.
    setInterval(() => {
      for (const [id, bridge] of this.#slow) this.publishProgress(id, bridge);
    }, POLL_MS);
  }

  onRecord(record: RingRecord): void {
    const { at, bytes, id, kind, length } = record;
    if (kind === IoCommand.write) this.#write(id, bytes, at, length);
    else if (kind < IoCommand.open) this.#handleCommand(kind, id);
    else this.#handleRequest(kind, id, jsonOf(record) as IoNetworkOptions & IoEndpoint);
  }

  #write(id: number, bytes: Uint8Array, at: number, length: number): void {
    const bridge = this.#bridges[id];
    if (bridge === null || bridge === undefined) return;
    const { connection } = bridge;
    const part = bytes.subarray(at, at + length);
    const taken = connection.writeNow(part, length);
    // The rest is copied, because the ring's memory will be reused.
    if (taken < length) connection.write(part.slice(taken));
    bridge.submittedBytes = (bridge.submittedBytes + length) | 0;
    this.publishProgress(id, bridge);
  }

  /**
   * Publishes how many of a connection's bytes the kernel has accepted. Once it has accepted all,
   * sends `drained` if the main thread has requested that.
   */
  publishProgress(id: number, bridge: Bridge): void {
    const { bufferedBytes } = bridge.connection;
    Atomics.store(this.#sentBytes, id, (bridge.submittedBytes - bufferedBytes) | 0);
    if (bufferedBytes > 0) {
      this.#slow.set(id, bridge);
      return;
    }
    if (this.#slow.size > 0) this.#slow.delete(id);
    if (!bridge.reportsDrained) return;
    bridge.reportsDrained = false;
    this.channel.signal(IoEvent.drained, id);
  }

  #handleCommand(kind: number, id: number): void {
    if (kind === IoCommand.forget) {
      this.#free.push(id);
      return;
    }
    const bridge = this.#bridges[id];
    if (bridge === null || bridge === undefined) return;
    const { connection } = bridge;
    if (kind === IoCommand.pause) bridge.pause();
    else if (kind === IoCommand.resume) bridge.resume();
    else if (kind === IoCommand.end) connection.end();
    else if (kind === IoCommand.destroy) connection.destroy();
    else {
      invariant(kind === IoCommand.notifyDrained, "a connection command has a known kind");
      bridge.reportsDrained = true;
      this.publishProgress(id, bridge);
    }
  }

  #handleRequest(kind: number, requestId: number, payload: IoNetworkOptions & IoEndpoint): void {
    if (kind === IoCommand.open) this.#open(requestId, payload);
    else if (kind === IoCommand.listen)
      void this.#respond(requestId, this.#listen(requestId, payload));
    else if (kind === IoCommand.connect)
      void this.#respond(requestId, this.#connect(requestId, payload));
    else {
      invariant(kind === IoCommand.stop, "a request has a known kind");
      void this.#respond(requestId, this.#stop(payload.port));
    }
  }

  /** Creates a network, or replaces the certificates of an existing one. */
  #open(
    number: number,
    { sparedShare: reservedShare, sharesPorts, ipv6Only, tls }: IoNetworkOptions,
  ): void {
    if (this.#networks[number] !== undefined) {
      this.#credentials[number]!.replace(unpackTls(tls!.options));
      return;
    }
    const credentials = tls === null ? null : new Credentials(unpackTls(tls.options));
    this.#credentials[number] = credentials;
    this.#networks[number] = new NodeNetwork({
      reservedShare,
      sharesPorts,
      ipv6Only,
      tls: credentials === null ? undefined : { ...(tls as IoTlsOptions), credentials },
      onAcceptError: (error) =>
        this.channel.sendJson(IoEvent.acceptFailed, number, serializeError(error)),
    });
  }

  async #respond(requestId: number, work: Promise<number>): Promise<void> {
    try {
      this.channel.sendJson(IoEvent.response, requestId, { port: await work });
    } catch (error) {
      this.channel.sendJson(IoEvent.response, requestId, { failure: serializeError(error) });
    }
  }

  async #listen(requestId: number, { network, host, port }: IoEndpoint): Promise<number> {
    const accept = (connection: Connection): Bridge => this.#register(requestId, connection);
    const listener = await this.#networks[network]!.listen(host, port, accept);
    this.#listeners.set(requestId, listener);
    return listener.port;
  }

  async #stop(requestId: number): Promise<number> {
    await this.#listeners.get(requestId)!.close();
    this.#listeners.delete(requestId);
    return 0;
  }

  async #connect(
    requestId: number,
    { network, host, port, timeoutMs }: IoEndpoint,
  ): Promise<number> {
    const accept = (connection: Connection): Bridge => this.#register(requestId, connection);
    await this.#networks[network]!.connect(host, port, timeoutMs!, accept);
    return 0;
  }

  #register(requestId: number, connection: Connection): Bridge {
    const id = this.#free.pop() ?? this.#bridges.length;
    const bridge = new Bridge(this, id, connection);
    this.#bridges[id] = bridge;
    Atomics.store(this.#sentBytes, id, 0);
    const { remote, local, provedName = "" } = connection;
    this.channel.sendJson(IoEvent.opened, id, { remote, local, provedName, requestId });
    return bridge;
  }

  closed(id: number, error: Error | null): void {
    this.#bridges[id] = null;
    this.#slow.delete(id);
    this.channel.sendJson(IoEvent.closed, id, error === null ? null : serializeError(error));
  }

  /** Registers a paused connection to be resumed when the channel has space. */
  throttle(bridge: Bridge): void {
    this.#throttled.push(bridge);
  }

  onSpace(): void {
    const throttled = this.#throttled;
    this.#throttled = [];
    for (const bridge of throttled) bridge.unthrottle();
  }
}
