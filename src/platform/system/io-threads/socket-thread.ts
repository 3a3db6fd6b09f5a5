// Runs in a thread of its own: has sockets there, as the main thread would, and hands on what
// happens on them.
import { setImmediate, setInterval } from "node:timers";
import { invariant } from "../../../base/invariant.ts";
import type { Connection, ConnectionHandler, Listener } from "../../network.ts";
import { NodeNetwork } from "../node-network.ts";
import { Credentials } from "../tls-credentials.ts";
import { Channel, CHANNEL_BYTES, type ChannelListener, valueOf } from "./channel.ts";
import {
  type Endpoint,
  Event,
  failureOf,
  type NetworkFacts,
  Order,
  type TlsFacts,
  unpackTls,
} from "./messages.ts";
import type { RingRecord } from "./ring.ts";

/** How often it is looked what the system has taken of connections whose other side is slow. */
const LOOK_MS = 100;

/** One socket, and what the main thread has asked of it. */
class Bridge implements ConnectionHandler {
  readonly connection: Connection;
  /** Bytes that came for it, modulo 2^32. */
  given = 0;
  tellsDrained = false;
  /** Who wants nothing to be read: the main thread, or this one while that has too much to read. */
  #isPaused = false;
  #isHeld = false;
  readonly #thread: SocketThread;
  readonly #id: number;

  constructor(thread: SocketThread, id: number, connection: Connection) {
    this.#thread = thread;
    this.#id = id;
    this.connection = connection;
  }

  onData(bytes: Uint8Array, _: DataView, length: number): void {
    this.#thread.channel.send(Event.data, this.#id, bytes, length);
    if (!this.#thread.channel.isFull || this.#isHeld) return;
    this.#isHeld = true;
    this.connection.pause();
    this.#thread.hold(this);
  }

  pause(): void {
    this.#isPaused = true;
    this.connection.pause();
  }

  resume(): void {
    this.#isPaused = false;
    if (!this.#isHeld) this.connection.resume();
  }

  /** There is room again. */
  letGo(): void {
    this.#isHeld = false;
    if (!this.#isPaused) this.connection.resume();
  }

  onDrain(): void {
    this.#thread.noteTaken(this.#id, this);
  }

  /** It stays half open: the main thread knows whether it ends now. */
  onEnd(): void {
    this.#thread.channel.signal(Event.ended, this.#id);
  }

  onClose(error: Error | null): void {
    this.#thread.closed(this.#id, error);
  }
}

export class SocketThread implements ChannelListener {
  readonly channel: Channel;
  /** By connection: bytes that the system has taken, modulo 2^32, for the main thread to see. */
  readonly #taken: Int32Array;
  readonly #networks: NodeNetwork[] = [];
  readonly #credentials: (Credentials | null)[] = [];
  /** By the question with which they began. */
  readonly #listeners = new Map<number, Listener>();
  readonly #bridges: (Bridge | null)[] = [];
  readonly #free: number[] = [];
  /** With bytes that the system has not taken. */
  readonly #slow = new Map<number, Bridge>();
  /** Not read from until the main thread has read what there is. */
  #held: Bridge[] = [];

  constructor(memory: SharedArrayBuffer) {
    this.#taken = new Int32Array(memory, CHANNEL_BYTES);
    this.channel = new Channel(memory, false, this, {
      whenSent: setImmediate,
      later: setImmediate,
    });
    // It also keeps the thread alive while it has no socket: waiting for the other side does not.
    setInterval(() => {
      for (const [id, bridge] of this.#slow) this.noteTaken(id, bridge);
    }, LOOK_MS);
  }

  take(record: RingRecord): void {
    const { at, bytes, id, kind, length } = record;
    if (kind === Order.write) this.#write(id, bytes, at, length);
    else if (kind < Order.open) this.#order(kind, id);
    else this.#ask(kind, id, valueOf(record) as NetworkFacts & Endpoint);
  }

  #write(id: number, bytes: Uint8Array, at: number, length: number): void {
    const bridge = this.#bridges[id];
    if (bridge === null || bridge === undefined) return;
    const { connection } = bridge;
    const part = bytes.subarray(at, at + length);
    const taken = connection.writeNow(part, length);
    // The ring's memory is used again.
    if (taken < length) connection.write(part.slice(taken));
    bridge.given = (bridge.given + length) | 0;
    this.noteTaken(id, bridge);
  }

  /** Tells the main thread how much of a connection's bytes the system has. */
  noteTaken(id: number, bridge: Bridge): void {
    const { bufferedBytes } = bridge.connection;
    Atomics.store(this.#taken, id, (bridge.given - bufferedBytes) | 0);
    if (bufferedBytes > 0) {
      this.#slow.set(id, bridge);
      return;
    }
    if (this.#slow.size > 0) this.#slow.delete(id);
    if (!bridge.tellsDrained) return;
    bridge.tellsDrained = false;
    this.channel.signal(Event.drained, id);
  }

  #order(kind: number, id: number): void {
    if (kind === Order.forget) {
      this.#free.push(id);
      return;
    }
    const bridge = this.#bridges[id];
    if (bridge === null || bridge === undefined) return;
    const { connection } = bridge;
    if (kind === Order.pause) bridge.pause();
    else if (kind === Order.resume) bridge.resume();
    else if (kind === Order.end) connection.end();
    else if (kind === Order.destroy) connection.destroy();
    else {
      invariant(kind === Order.tellDrained, "an order is known");
      bridge.tellsDrained = true;
      this.noteTaken(id, bridge);
    }
  }

  #ask(kind: number, question: number, facts: NetworkFacts & Endpoint): void {
    if (kind === Order.open) this.#open(question, facts);
    else if (kind === Order.listen) void this.#answer(question, this.#listen(question, facts));
    else if (kind === Order.connect) void this.#answer(question, this.#connect(question, facts));
    else {
      invariant(kind === Order.stop, "a question is known");
      void this.#answer(question, this.#stop(facts.port));
    }
  }

  /** Makes a network, or gives it other certificates. */
  #open(number: number, { sparedShare, sharesPorts, tls }: NetworkFacts): void {
    if (this.#networks[number] !== undefined) {
      this.#credentials[number]!.replace(unpackTls(tls!.options));
      return;
    }
    const credentials = tls === null ? null : new Credentials(unpackTls(tls.options));
    this.#credentials[number] = credentials;
    this.#networks[number] = new NodeNetwork({
      sparedShare,
      sharesPorts,
      tls: credentials === null ? undefined : { ...(tls as TlsFacts), credentials },
      onAcceptError: (error) => this.channel.tell(Event.acceptFailed, number, failureOf(error)),
    });
  }

  async #answer(question: number, work: Promise<number>): Promise<void> {
    try {
      this.channel.tell(Event.answer, question, { port: await work });
    } catch (error) {
      this.channel.tell(Event.answer, question, { failure: failureOf(error) });
    }
  }

  async #listen(question: number, { network, host, port }: Endpoint): Promise<number> {
    const accept = (connection: Connection): Bridge => this.#take(question, connection);
    const listener = await this.#networks[network]!.listen(host, port, accept);
    this.#listeners.set(question, listener);
    return listener.port;
  }

  async #stop(question: number): Promise<number> {
    await this.#listeners.get(question)!.close();
    this.#listeners.delete(question);
    return 0;
  }

  async #connect(question: number, { network, host, port, timeoutMs }: Endpoint): Promise<number> {
    const accept = (connection: Connection): Bridge => this.#take(question, connection);
    await this.#networks[network]!.connect(host, port, timeoutMs!, accept);
    return 0;
  }

  #take(question: number, connection: Connection): Bridge {
    const id = this.#free.pop() ?? this.#bridges.length;
    const bridge = new Bridge(this, id, connection);
    this.#bridges[id] = bridge;
    Atomics.store(this.#taken, id, 0);
    const { remote, local, provedName = "" } = connection;
    this.channel.tell(Event.opened, id, { remote, local, provedName, question });
    return bridge;
  }

  closed(id: number, error: Error | null): void {
    this.#bridges[id] = null;
    this.#slow.delete(id);
    this.channel.tell(Event.closed, id, error === null ? null : failureOf(error));
  }

  /** Has a connection hear when there is room. */
  hold(bridge: Bridge): void {
    this.#held.push(bridge);
  }

  onRoom(): void {
    const held = this.#held;
    this.#held = [];
    for (const bridge of held) bridge.letGo();
  }
}
