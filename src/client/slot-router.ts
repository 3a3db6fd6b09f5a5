// Client-side routing for a sharded cluster: sends each command directly to the leader of its key's
// hash slot. This is only an optimization, because any node accepts any command.
import { DbError } from "../base/errors.ts";
import { slotOfKey } from "../base/slot.ts";
import type { Clock } from "../platform/clock.ts";
import type { Command } from "./link.ts";
import { keysIn } from "./command-keys.ts";
import { isBytes, rejectionCodeOf, type ReplyOrError, type Word } from "../resp/values.ts";
import type { HostPort, RemoteConnection } from "./remote-connection.ts";
import { infoFieldsIn } from "../resp/info-fields.ts";

/** How often the topology is refreshed. Refreshes happen only while commands are being sent. */
const REFRESH_MS = 10_000;
/** The shorter refresh delay after a node has redirected or rejected a command. */
const REFRESH_SOON_MS = 500;
/** How long a node is avoided after connecting to it has failed. */
const AVOID_NODE_MS = 10_000;
const MOVED = /^MOVED (\d+) (\S+):(\d+)$/;

/** A parsed MOVED error: the slot, and the node that serves it. */
export interface Redirection {
  readonly slot: number;
  readonly address: HostPort;
}

/** Parses a MOVED error. Returns null for any other value. */
export function redirectionIn(reply: unknown): Redirection | null {
  if (!(reply instanceof DbError) || rejectionCodeOf(reply) !== "MOVED") return null;
  const [, slot, host, port] = MOVED.exec(reply.message) ?? [];
  if (host === undefined) return null;
  return { slot: Number(slot), address: { host, port: Number(port) } };
}

/** The connection to one node. `connection` is null while it is disconnected. */
interface NodeRoute {
  connection: RemoteConnection | null;
  /** The earliest time of the next connection attempt. `Infinity` while one is in progress. */
  notBeforeMs: number;
}

export class SlotRouter {
  /** False while the topology is unknown. */
  hasOneShard = false;
  /** The leader's address for each slot. Null while one node leads all slots. */
  #leaders: HostPort[] | null = null;
  readonly #routes = new Map<string, NodeRoute>();
  readonly #open: (address: HostPort | null) => Promise<RemoteConnection>;
  readonly #close: (connection: RemoteConnection) => void;
  readonly #clock: Clock;
  #refreshAtMs = 0;
  /** True if the user is not permitted to query the topology. */
  #isForbidden = false;

  /**
   * @param open Opens a connection. A null address selects the link's current default node.
   * @param close Closes a connection.
   */
  constructor(
    open: (address: HostPort | null) => Promise<RemoteConnection>,
    close: (connection: RemoteConnection) => void,
    clock: Clock,
  ) {
    this.#open = open;
    this.#close = close;
    this.#clock = clock;
  }

  get isSharded(): boolean {
    return this.#leaders !== null;
  }

  /** Returns the connection to the leader of a command's key, or null to use the default node. */
  connectionFor(command: Command, main: RemoteConnection): RemoteConnection | null {
    this.refreshIfDue(main);
    const key = this.#leaders === null ? undefined : keysIn(command)[0];
    if (key === undefined) return null;
    const address = this.#leaders![slotOfArg(key)];
    return address === undefined ? null : this.#connectionTo(address);
  }

  refreshIfDue(main: RemoteConnection): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#isForbidden || nowMs < this.#refreshAtMs) return;
    this.#refreshAtMs = nowMs + REFRESH_MS;
    void this.#refresh(main);
  }

  /** Records the new leader of a slot after a MOVED error, and schedules a refresh. */
  follow({ slot, address }: Redirection): void {
    if (this.#leaders === null) return;
    this.#leaders[slot] = address;
    this.#refreshAtMs = Math.min(this.#refreshAtMs, this.#clock.monotonicMs() + REFRESH_SOON_MS);
  }

  /** Avoids a node briefly after it has rejected a command with anything other than MOVED. */
  avoid(connection: RemoteConnection, error: DbError): void {
    if (redirectionIn(error) !== null) return;
    const nowMs = this.#clock.monotonicMs();
    this.#refreshAtMs = Math.min(this.#refreshAtMs, nowMs + REFRESH_SOON_MS);
    for (const route of this.#routes.values()) {
      if (route.connection !== connection) continue;
      route.connection = null;
      route.notBeforeMs = nowMs + REFRESH_SOON_MS;
      void connection.quit();
    }
  }

  /** Closes all connections after their pending replies have arrived. */
  async quit(): Promise<void> {
    await Promise.all(this.#connections.map((connection) => connection.quit()));
  }

  get #connections(): RemoteConnection[] {
    return [...this.#routes.values()].flatMap(({ connection }) => connection ?? []);
  }

  #connectionTo(address: HostPort): RemoteConnection | null {
    const name = `${address.host}:${address.port}`;
    const route = this.#routes.get(name) ?? { connection: null, notBeforeMs: 0 };
    this.#routes.set(name, route);
    if (route.connection?.isUsable === true) return route.connection;
    if (this.#clock.monotonicMs() >= route.notBeforeMs) {
      route.notBeforeMs = Infinity;
      void this.#connect(route, address);
    }
    return null;
  }

  /** Connects in the background. Until that is done, commands go to the default node. */
  async #connect(route: NodeRoute, address: HostPort): Promise<void> {
    route.connection = null;
    try {
      const connection = await this.#open(address);
      // A connection that has requested the topology receives MOVED instead of being forwarded.
      await connection.send([["CLUSTER", "SLOTS"]], false);
      route.connection = connection;
      route.notBeforeMs = 0;
    } catch {
      // The address may be reachable only inside the cluster. Other nodes forward its commands.
      route.notBeforeMs = this.#clock.monotonicMs() + AVOID_NODE_MS;
    }
  }

  /**
   * Checks whether the cluster is sharded and, if so, fetches the slot map on another connection.
   */
  async #refresh(main: RemoteConnection): Promise<void> {
    try {
      const [info] = await main.send([["CLUSTER", "INFO"]], false);
      this.#isForbidden = info instanceof DbError && info.code === "NOPERM";
      if (typeof info !== "string") return;
      this.hasOneShard = Number(infoFieldsIn(info).get("cluster_size")) <= 1;
      if (this.hasOneShard) this.#reset();
      else this.#leaders = await this.#readLeaders();
    } catch {
      // The connection broke. The commands that use it report that themselves.
      this.#refreshAtMs = this.#clock.monotonicMs() + REFRESH_SOON_MS;
    }
  }

  async #readLeaders(): Promise<HostPort[] | null> {
    const known = this.#connections.find(({ isUsable }) => isUsable);
    const connection = known ?? (await this.#open(null));
    const [reply] = await connection.send([["CLUSTER", "SLOTS"]], false);
    if (known === undefined) this.#close(connection);
    return leadersIn(reply!);
  }

  #reset(): void {
    this.#leaders = null;
    for (const connection of this.#connections) this.#close(connection);
    this.#routes.clear();
  }
}

/** Converts a reply to CLUSTER SLOTS into the leader of each slot. Null for any other value. */
function leadersIn(reply: ReplyOrError): HostPort[] | null {
  if (!Array.isArray(reply)) return null;
  const leaders: HostPort[] = [];
  for (const [first, last, leader] of reply as [number, number, [string, number] | undefined][]) {
    if (leader === undefined) continue;
    const address = { host: leader[0], port: leader[1] };
    for (let slot = first; slot <= last; slot++) leaders[slot] = address;
  }
  return leaders;
}

function slotOfArg(word: Word): number {
  return slotOfKey(isBytes(word) ? word : Buffer.from(String(word)));
}
