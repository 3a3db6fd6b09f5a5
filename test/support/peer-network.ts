// Injects network faults between nodes on one host. A TCP proxy in front of each node's peer port
// forwards, delays or drops bytes, separately for each direction. A node announces the address of
// its proxy, which listens on the same port number, so this needs 127.0.0.2 and up (Linux).
import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { DelayQueue } from "./delay-queue.ts";

const NODE_HOST = "127.0.0.1";
/** The last byte of the address of the first node's proxy. */
const FIRST_HOST = 2;
/**
 * The offset of the dialer's node ID in its hello. See docs/internals/peer-format.md, "Handshake".
 */
const HELLO_NODE_AT = 16;
const HELLO_PREFIX_BYTES = 24;

/** A proxied connection: the socket from the dialing node, and the socket to the target node. */
interface ProxiedConnection {
  /** The dialer's node ID. It is 0 until the hello arrives, and for a node that has no ID yet. */
  dialer: number;
  hello: Buffer;
  readonly target: number;
  readonly inbound: Socket;
  readonly outbound: Socket;
  /** The sockets from which bytes were dropped. */
  readonly torn: Set<Socket>;
  /** The delayed bytes, by the socket that they came from. */
  readonly delayed: ReadonlyMap<Socket, DelayQueue>;
  /** Whether bytes have passed in both directions. */
  passed: boolean;
}

/** The proxies of one cluster. Nodes are addressed by their index in the cluster. */
export class PeerNetwork {
  /** The total number of bytes that were dropped. */
  droppedBytes = 0;
  readonly #servers: Server[] = [];
  readonly #links = new Set<ProxiedConnection>();
  /** The directions in which all bytes are dropped, as `from>to` pairs of node indexes. */
  readonly #dropped = new Set<string>();
  /** The delay in milliseconds for each `from>to` pair. */
  readonly #delaysMs = new Map<string, number>();
  /** The number of upcoming chunks that are cut in half and followed by a reset. */
  #resets = 0;
  /** Maps node IDs to node indexes. */
  #indexesById: ReadonlyMap<number, number> = new Map();

  /** Returns the address that a node must announce, which is that of its proxy. */
  hostOf(nodeIndex: number): string {
    return `127.0.0.${FIRST_HOST + nodeIndex}`;
  }

  /** Starts the proxy of a node. */
  async listen(nodeIndex: number, port: number): Promise<void> {
    const server = createServer((inbound) => this.#accept(inbound, nodeIndex, port));
    this.#servers.push(server);
    server.listen(port, this.hostOf(nodeIndex));
    await once(server, "listening");
  }

  /** Sets the node IDs, in index order. Drops and delays take effect only after this call. */
  setNodeIds(ids: readonly number[]): void {
    this.#indexesById = new Map(ids.map((id, nodeIndex) => [id, nodeIndex]));
  }

  /**
   * Starts dropping all bytes from `from` to `to`, while connections stay open. The first chunk is
   * cut in half, as a failing router might do.
   */
  drop(from: number, to: number): void {
    this.#dropped.add(`${from}>${to}`);
  }

  /** Starts delaying the bytes from `from` to `to`. */
  delay(from: number, to: number, ms: number): void {
    this.#delaysMs.set(`${from}>${to}`, ms);
  }

  /** For each of the next `count` chunks, delivers half of it and then resets its connection. */
  resetNext(count: number): void {
    this.#resets += count;
  }

  /**
   * Ends all faults. Established connections continue, with a gap where bytes were dropped.
   * Connections that never carried data both ways are reset, because a real network would not have
   * established them.
   */
  heal(): void {
    this.#dropped.clear();
    this.#delaysMs.clear();
    this.#resets = 0;
    for (const { inbound, torn, passed } of this.#links) {
      if (torn.size > 0 && !passed) inbound.resetAndDestroy();
    }
  }

  /** The number of open connections that have lost bytes. */
  get tornLinks(): number {
    return [...this.#links].filter(({ torn }) => torn.size > 0).length;
  }

  /** Closes all proxies and their connections. */
  close(): void {
    for (const server of this.#servers) server.close();
    for (const { inbound, outbound } of this.#links) {
      inbound.destroy();
      outbound.destroy();
    }
  }

  #accept(inbound: Socket, target: number, port: number): void {
    const outbound = connect(port, NODE_HOST);
    const hello = Buffer.alloc(0);
    const delayed = new Map([inbound, outbound].map((from) => [from, new DelayQueue()]));
    const torn = new Set<Socket>();
    const link: ProxiedConnection = {
      dialer: 0,
      hello,
      target,
      inbound,
      outbound,
      torn,
      delayed,
      passed: false,
    };
    this.#links.add(link);
    inbound.setNoDelay(true);
    outbound.setNoDelay(true);
    inbound.on("data", (bytes: Buffer) => {
      if (link.hello.length < HELLO_PREFIX_BYTES) readHello(link, bytes);
      this.#pass(link, inbound, outbound, bytes);
    });
    outbound.on("data", (bytes: Buffer) => this.#pass(link, outbound, inbound, bytes));
    for (const [one, other] of [
      [inbound, outbound],
      [outbound, inbound],
    ] as const) {
      // If one side is reset, the other side must see a reset too.
      one.on("error", () => other.resetAndDestroy());
      one.on("end", () => other.end());
      one.on("close", () => {
        other.destroy();
        this.#links.delete(link);
      });
      one.on("drain", () => other.resume());
    }
  }

  #pass(link: ProxiedConnection, from: Socket, to: Socket, bytes: Buffer): void {
    const dialer = this.#indexesById.get(link.dialer);
    const ends = from === link.inbound ? [dialer, link.target] : [link.target, dialer];
    const pair = ends.join(">");
    let passed = bytes;
    if (this.#dropped.has(pair)) {
      const cutAt = link.torn.has(from) || !link.passed ? 0 : Math.floor(bytes.length / 2);
      passed = bytes.subarray(0, cutAt);
      link.torn.add(from);
      this.droppedBytes += bytes.length - passed.length;
    }
    // The target node only sends in response, so bytes have now passed in both directions.
    else if (from === link.outbound) link.passed = true;
    if (passed.length === 0) return;
    if (this.#resets > 0) {
      this.#resets--;
      to.end(passed.subarray(0, passed.length / 2));
      from.resetAndDestroy();
      return;
    }
    link.delayed.get(from)!.hold(this.#delaysMs.get(pair) ?? 0, () => {
      if (to.writable && !to.write(passed)) from.pause();
    });
  }
}

function readHello(link: ProxiedConnection, bytes: Buffer): void {
  link.hello = Buffer.concat([link.hello, bytes.subarray(0, HELLO_PREFIX_BYTES)]);
  if (link.hello.length < HELLO_PREFIX_BYTES) return;
  link.dialer = Number(link.hello.readBigUInt64LE(HELLO_NODE_AT));
}
