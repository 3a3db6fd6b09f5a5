// The main thread's side of I/O threads: a pool of threads that own the sockets, and
// implementations of `Network` that use the pool.
import { silentCloseExplainer } from "../tls-failure.ts";
import { Buffer } from "node:buffer";
import { clearInterval, setImmediate, setInterval } from "node:timers";
import { copyBytes, viewOf } from "../../../base/bytes.ts";
import { invariant } from "../../../base/invariant.ts";
import type { Connection, ConnectionHandler, Listener, Network } from "../../network.ts";
import type { Thread, Threads } from "../../threads.ts";
import { NodeNetwork, type NodeNetworkOptions } from "../node-network.ts";
import { Channel, CHANNEL_BYTES, type ChannelListener, SHARED_BYTES, jsonOf } from "./channel.ts";
import {
  type IoResponse,
  type IoEndpoint,
  deserializeError,
  IoEvent,
  type SerializedError,
  type IoNetworkOptions,
  type OpenedConnection,
  IoCommand,
  packTls,
} from "./messages.ts";
import { RECORD_BYTES_MAX, RECORD_ID_MAX, type RingRecord } from "./ring.ts";
import { ThreadConnection } from "./thread-connection.ts";

/** The interval of a timer that exists only to keep the process alive. */
const KEEP_ALIVE_MS: number = 2 ** 30;

/** Returns the handler for a new connection, or null to reject it. */
type AcceptHandler = (connection: Connection) => ConnectionHandler | null;

/** A request that was sent to an I/O thread. */
interface PendingIoRequest {
  readonly accept: AcceptHandler;
  readonly done: (response: IoResponse) => void;
}

// One buffer is enough, because records are delivered one at a time and handlers copy what they
// keep.
const readBuffer = Buffer.allocUnsafeSlow(RECORD_BYTES_MAX);
const readView = viewOf(readBuffer);

/** The main thread's handle to one I/O thread. */
class SocketThreadHandle implements ChannelListener {
  readonly channel: Channel;
  onAcceptError: (network: number, error: Error) => void = () => {};
  /** Called with 1 when a connection opens, and with -1 when it closes. */
  readonly #count: (change: number) => void;
  readonly #sentBytes: Int32Array;
  readonly #connections: (ThreadConnection | null)[] = [];
  readonly #requests = new Map<number, PendingIoRequest>();
  readonly #thread: Thread;
  #lastRequestId: number;

  constructor(
    threads: Threads,
    count: (change: number) => void,
    onFailed: (error: Error) => void,
    lastRequestId: number,
  ) {
    this.#lastRequestId = lastRequestId;
    this.#count = count;
    const memory = new SharedArrayBuffer(SHARED_BYTES);
    this.#sentBytes = new Int32Array(memory, CHANNEL_BYTES);
    const timing = { whenSent: queueMicrotask, later: setImmediate };
    this.channel = new Channel(memory, true, this, timing);
    this.#thread = threads.start(memory, { onKnock() {}, onFailed });
    this.channel.start();
  }

  /** Sends a request. Returns its ID and a promise of the response. */
  request(
    kind: number,
    payload: IoEndpoint,
    accept: AcceptHandler,
  ): { number: number; response: Promise<IoResponse> } {
    const number = this.#nextRequestId();
    const response = new Promise<IoResponse>((resolve, reject) => {
      const done = (given: IoResponse): void => {
        if (given.failure === undefined) resolve(given);
        else reject(deserializeError(given.failure));
      };
      this.#requests.set(number, { accept, done });
    });
    this.channel.sendJson(kind, number, payload);
    return { number, response };
  }

  /** Returns an unused ID that fits in a ring record. */
  #nextRequestId(): number {
    do this.#lastRequestId = (this.#lastRequestId % RECORD_ID_MAX) + 1;
    while (this.#requests.has(this.#lastRequestId));
    return this.#lastRequestId;
  }

  /** Closes the listener that the request `listenId` has started. */
  async stop(listenId: number, endpoint: IoEndpoint): Promise<void> {
    // Reject further connections, but reserve the ID for as long as the thread may send it.
    this.#requests.set(listenId, { ...this.#requests.get(listenId)!, accept: () => null });
    const payload = { ...endpoint, port: listenId };
    const { number, response } = this.request(IoCommand.stop, payload, () => null);
    try {
      await response;
    } finally {
      this.forget(number);
    }
  }

  get requestCount(): number {
    return this.#requests.size;
  }

  forget(requestId: number): void {
    this.#requests.delete(requestId);
  }

  end(): void {
    this.#thread.end();
  }

  onRecord(record: RingRecord): void {
    const { at, bytes, id, kind, length, view } = record;
    if (kind === IoEvent.data) {
      copyBytes(bytes, view, at, readBuffer, readView, 0, length);
      this.#connections[id]?.onData(readBuffer, readView, length);
    } else if (kind === IoEvent.drained) this.#connections[id]?.onDrained();
    else if (kind === IoEvent.ended) this.#connections[id]?.onEnded();
    else this.#handleEvent(kind, id, jsonOf(record));
  }

  onSpace(): void {}

  #handleEvent(kind: number, id: number, payload: unknown): void {
    if (kind === IoEvent.opened) this.#open(id, payload as OpenedConnection);
    else if (kind === IoEvent.closed) this.#close(id, payload as SerializedError | null);
    else if (kind === IoEvent.response) this.#requests.get(id)!.done(payload as IoResponse);
    else {
      invariant(kind === IoEvent.acceptFailed, "an event has a known kind");
      this.onAcceptError(id, deserializeError(payload as SerializedError));
    }
  }

  #open(id: number, opened: OpenedConnection): void {
    const connection = new ThreadConnection(this.channel, this.#sentBytes, id, opened);
    this.#connections[id] = connection;
    this.#count(1);
    // If the listener has been closed, the connection is rejected.
    const handler = this.#requests.get(opened.requestId)?.accept(connection) ?? null;
    if (handler === null) connection.destroy();
    else connection.start(handler);
  }

  #close(id: number, failure: SerializedError | null): void {
    const connection = this.#connections[id]!;
    this.#connections[id] = null;
    this.#count(-1);
    this.channel.signal(IoCommand.forget, id);
    connection.onClosed(failure);
  }
}

export class SocketThreads {
  readonly #threads: readonly SocketThreadHandle[];
  readonly #networks: NodeNetworkOptions[] = [];
  #nextThread = 0;
  /** The number of open connections, listeners and connection attempts. */
  #openHandles = 0;
  #keepAlive: NodeJS.Timeout | undefined;

  /**
   * @param threads Starts threads that run `run.ts`, the entry point of an I/O thread.
   * @param onFailed Called if a thread exits unexpectedly. Its connections are lost, so the node
   *   cannot continue.
   * @param lastRequestId The ID after which request IDs start. Only tests set it.
   */
  constructor(
    count: number,
    threads: Threads,
    onFailed: (error: Error) => void,
    lastRequestId = 0,
  ) {
    const countHandles = (change: number): void => this.#countHandles(change);
    this.#threads = Array.from(
      { length: count },
      () => new SocketThreadHandle(threads, countHandles, onFailed, lastRequestId),
    );
    for (const thread of this.#threads) {
      thread.onAcceptError = (network, error) => this.#networks[network]!.onAcceptError?.(error);
    }
  }

  /** The number of request IDs in use. A listener keeps its IDs until it is closed. */
  get requestCount(): number {
    return this.#threads.reduce((sum, thread) => sum + thread.requestCount, 0);
  }

  /**
   * Returns a network whose sockets are in these threads. Every thread listens on each of its
   * ports.
   */
  open(options: NodeNetworkOptions): Network {
    const number = this.#networks.push(options) - 1;
    const { reservedShare = 1, ipv6Only = false, tls } = options;
    const broadcast = (packed: Record<string, string> | null): void => {
      const payload: IoNetworkOptions = {
        sparedShare: reservedShare,
        ipv6Only,
        sharesPorts: this.#threads.length > 1,
        tls:
          packed === null
            ? null
            : { options: packed, isMutual: tls!.isMutual, namesUsers: tls!.namesUsers ?? false },
      };
      for (const { channel } of this.#threads) channel.sendJson(IoCommand.open, number, payload);
    };
    if (tls === undefined) broadcast(null);
    else tls.credentials.subscribe((now) => broadcast(packTls(now)));
    return {
      muteEnd: silentCloseExplainer(tls?.credentials),
      listen: (host, port, accept) => this.#listen(number, host, port, accept),
      connect: (host, port, timeoutMs, accept) =>
        this.#connect({ network: number, host, port, timeoutMs }, accept),
    };
  }

  /** Makes all threads listen on a port. The port is free again once all of them have stopped. */
  async #listen(
    network: number,
    host: string,
    port: number,
    accept: AcceptHandler,
  ): Promise<Listener> {
    const isShared = this.#threads.length > 1;
    // Check that the port is free. With port sharing, the kernel would let the threads bind
    // alongside another program of the same user.
    const { ipv6Only = false } = this.#networks[network]!;
    const probe = isShared
      ? await new NodeNetwork({ ipv6Only }).listen(host, port, () => null)
      : null;
    await probe?.close();
    this.#countHandles(1);
    const endpoint = { network, host, port: probe?.port ?? port };
    const requests = this.#threads.map((thread) => ({
      thread,
      ...thread.request(IoCommand.listen, endpoint, accept),
    }));
    const responses = await Promise.allSettled(requests.map(({ response }) => response));
    const stop = async (): Promise<void> => {
      const open = requests.filter((_, place) => responses[place]!.status === "fulfilled");
      await Promise.all(open.map(({ thread, number }) => thread.stop(number, endpoint)));
      for (const { thread, number } of requests) thread.forget(number);
      this.#countHandles(-1);
    };
    const failed = responses.find((response) => response.status === "rejected");
    if (failed !== undefined) {
      await stop();
      throw failed.reason;
    }
    const [first] = responses as PromiseFulfilledResult<IoResponse>[];
    return { port: first!.value.port!, close: stop };
  }

  async #connect(
    endpoint: IoEndpoint,
    accept: (connection: Connection) => ConnectionHandler,
  ): Promise<Connection> {
    const thread = this.#threads[this.#nextThread++ % this.#threads.length]!;
    let made: Connection | undefined;
    const onConnected = (connection: Connection): ConnectionHandler => {
      made = connection;
      return accept(connection);
    };
    this.#countHandles(1);
    const { number, response } = thread.request(IoCommand.connect, endpoint, onConnected);
    try {
      await response;
    } finally {
      thread.forget(number);
      this.#countHandles(-1);
    }
    return made!;
  }

  /**
   * Keeps the process alive while there are connections or listeners, because the threads alone do
   * not.
   */
  #countHandles(change: number): void {
    const before = this.#openHandles;
    this.#openHandles += change;
    if (before === 0) this.#keepAlive = setInterval(() => {}, KEEP_ALIVE_MS);
    else if (this.#openHandles === 0) clearInterval(this.#keepAlive);
  }

  /** Terminates the threads, which closes all of their connections. */
  close(): void {
    for (const thread of this.#threads) thread.end();
    clearInterval(this.#keepAlive);
  }
}
