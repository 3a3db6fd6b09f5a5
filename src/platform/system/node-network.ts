// TCP through Node, with one read buffer for all sockets: a fresh buffer per read is what makes
// plain 'data' events slow. The plain way is kept as a twin, used where a socket gives no handle.
import * as net from "node:net";
import { setImmediate } from "node:timers";
import { createServer as createTlsServer, TLSSocket } from "node:tls";
import type { Connection, ConnectionHandler, Listener, Network } from "../network.ts";
import { spareDescriptors } from "./descriptors.ts";
import { NodeConnection, type ReadMode } from "./node-connection.ts";
import { noteAccepted } from "./node-scheduler.ts";
import { muteEndOf, refusedClient } from "./tls-failure.ts";
import type { Credentials } from "./tls-credentials.ts";

/** Connections the kernel may hold for us before they are accepted: as many as Linux allows. */
const BACKLOG = 4096;

/** A handshake that takes longer is given up. */
const HANDSHAKE_MS_MAX = 10_000;

/** How connections are encrypted. */
export interface TlsUse {
  readonly credentials: Credentials;
  /**
   * Whoever connects must show a certificate that the authority has signed. Whoever is connected to
   * always must; names in it are not compared, since nodes are known by addresses that change.
   */
  readonly isMutual: boolean;
  /** Connections tell the common name of that certificate. */
  readonly namesUsers?: boolean;
}

/** How to make a {@link NodeNetwork}. */
export interface NodeNetworkOptions {
  /** `shared`: one read buffer for all sockets; `events`: a fresh one per read (the fallback). */
  readonly readMode?: ReadMode;
  /**
   * Told when a connection was not accepted: no descriptors are left, or the handshake of TLS has
   * failed. Accepting goes on.
   */
  readonly onAcceptError?: (error: Error) => void;
  /**
   * How many of the descriptors kept for the node itself accepted connections leave alone: 1, all,
   * for clients; less for peers.
   */
  readonly sparedShare?: number;
  /** A port at which the workers of this machine listen together. */
  readonly sharedPort?: number | undefined;
  /** Others of this process listen at the same ports: the system spreads connections over them. */
  readonly sharesPorts?: boolean;
  /** Encrypts all connections; none are accepted without. */
  readonly tls?: TlsUse | undefined;
}

/** The network of this machine. Names are resolved by the system. */
export class NodeNetwork implements Network {
  readonly muteEnd: (() => string) | undefined;
  readonly #readMode: ReadMode;
  readonly #onAcceptError: (error: Error) => void;
  readonly #tls: TlsUse | undefined;
  readonly #sparedShare: number;
  readonly #sharedPort: number | undefined;
  readonly #sharesPorts: boolean;
  #openConnections = 0;
  readonly #closed = (): void => {
    this.#openConnections--;
  };

  constructor(options: NodeNetworkOptions = {}) {
    this.#tls = options.tls;
    this.muteEnd = muteEndOf(options.tls?.credentials);
    // An encrypted socket has no handle that could read into a buffer of ours.
    this.#readMode = this.#tls === undefined ? (options.readMode ?? "shared") : "events";
    this.#onAcceptError = options.onAcceptError ?? (() => {});
    this.#sharedPort = options.sharedPort;
    this.#sharesPorts = options.sharesPorts ?? false;
    this.#sparedShare = options.sparedShare ?? 1;
  }

  /** Connections that are open now, both ways; the server object of Node no longer knows. */
  get openConnections(): number {
    return this.#openConnections;
  }

  listen(
    host: string,
    port: number,
    accept: (connection: Connection) => ConnectionHandler | null,
  ): Promise<Listener> {
    const take = (raw: net.Socket): void => this.#take(raw, accept);
    const server =
      this.#tls === undefined
        ? net.createServer({ pauseOnConnect: true }, take)
        : this.#makeTlsServer(this.#tls, take);
    spareDescriptors(server, this.#sparedShare);
    server.on("connection", noteAccepted);
    return new Promise((resolve, reject) => {
      server.once("error", reject);
      const exclusive = port !== this.#sharedPort;
      const options = { host, port, backlog: BACKLOG, exclusive, reusePort: this.#sharesPorts };
      server.listen(options, () => {
        server.off("error", reject);
        server.on("error", this.#onAcceptError);
        resolve(listenerOf(server));
      });
    });
  }

  connect(
    host: string,
    port: number,
    timeoutMs: number,
    accept: (connection: Connection) => ConnectionHandler,
  ): Promise<Connection> {
    return new Promise((resolve, reject) => {
      const tls = this.#tls?.credentials.options;
      const connection = NodeConnection.dial(host, port, this.#readMode, tls);
      connection.whenDialled(timeoutMs, (error) => {
        if (error !== null) {
          reject(error);
          return;
        }
        this.#openConnections++;
        connection.start(accept(connection), this.#closed);
        resolve(connection);
      });
    });
  }

  #makeTlsServer({ credentials, isMutual }: TlsUse, take: (raw: net.Socket) => void): net.Server {
    const server = createTlsServer(
      {
        ...credentials.options,
        requestCert: isMutual,
        rejectUnauthorized: isMutual,
        handshakeTimeout: HANDSHAKE_MS_MAX,
      },
      take,
    );
    // An address that was asked for is still known when the connection is gone.
    server.on("connection", (raw: net.Socket) => void raw.remoteAddress);
    server.on("tlsClientError", (error, socket) => {
      const refused = refusedClient(error, socket);
      if (refused !== null) this.#onAcceptError(new Error(refused));
    });
    const unfollow = credentials.follow((options) => server.setSecureContext(options));
    server.once("close", unfollow);
    return server;
  }

  #take(raw: net.Socket, accept: (connection: Connection) => ConnectionHandler | null): void {
    const connection = NodeConnection.adopt(raw, this.#readMode);
    if (connection === null) return;
    if (this.#tls?.namesUsers === true) connection.provedName = provedName(raw);
    const handler = accept(connection);
    if (handler === null) {
      connection.discard();
      return;
    }
    this.#openConnections++;
    connection.start(handler, this.#closed);
  }
}

/** The common name of the certificate that the other side has shown; empty without one. */
export function provedName(socket: net.Socket): string {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return "";
  const { CN: name = "" } = socket.getPeerCertificate().subject;
  return typeof name === "string" ? name : "";
}

function listenerOf(server: net.Server): Listener {
  const address = server.address();
  const port = typeof address === "object" && address !== null ? address.port : 0;

  // The 'close' event waits for sockets whose handles were moved away, so it is not waited for:
  // the port is free as soon as `close` returns.
  const close = (): Promise<void> =>
    new Promise((resolve) => {
      server.close();
      setImmediate(resolve);
    });
  return { port, close };
}
