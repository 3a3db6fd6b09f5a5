// Three real nodes that are killed, stopped, cut off and started again.
import { performance } from "node:perf_hooks";
import { setTimeout as pause } from "node:timers/promises";
import { shardsIn, shardsWanted } from "../support/divided.ts";
import { KvorumServer, type OwnPlace } from "../support/kvorum-server.ts";
import type { Lab } from "../support/lab.ts";
import type { Reply } from "../support/reply.ts";
import { encode, RespConnection } from "../support/resp-connection.ts";
import type { PeerNetwork } from "./peer-network.ts";

/** Workers of several services need the same one. */
const SECRET = ["--cluster-secret", "secret"];

const REPLICATION_FACTOR = 3;
const POLL_MS = 15;
/** For a cluster to be whole, or to have a leader. Bounds that matter are asserted by the tests. */
const WAIT_MS_MAX = 30_000;
const ANSWER_MS_MAX = 1_000;
const SHOWN_FIELDS = [
  "node_id",
  "role",
  "leader_id",
  "term",
  "voters",
  "members_online",
  "last_index",
  "applied_index",
];
const SHOWN_LINES = 7;

/** What a node says of itself in `INFO kvorum`; null when it does not answer. */
export type NodeInfo = ReadonlyMap<string, string>;

/** How to make a cluster. */
export interface FaultClusterOptions {
  readonly nodes?: number;
  readonly fsync?: "always" | "no";
  /** Puts this between the nodes. */
  readonly network?: PeerNetwork;
  /** Options for node itself. */
  readonly nodeOptions?: readonly string[];
  /** By place a command and its arguments to run the node under, read at each of its starts. */
  readonly under?: readonly (readonly string[])[];
  /** Each place has so many nodes, as one service. */
  readonly workers?: number;
}

/** A node, and where it runs. */
export interface Member extends OwnPlace {
  readonly place: number;
}

/** The nodes by place: 0, 1, 2. */
export class FaultCluster {
  readonly nodes: readonly KvorumServer[];
  readonly #lab: Lab;
  /** Places of nodes that run and are not stopped by a signal. */
  readonly #running = new Set<number>();
  readonly #workers: number;
  #guests = 0;

  private constructor(lab: Lab, nodes: readonly KvorumServer[], workers: number) {
    this.#lab = lab;
    this.#workers = workers;
    this.nodes = nodes;
  }

  /** Starts one more node, which joins; it has no place among {@link nodes}. */
  async invite(): Promise<KvorumServer> {
    const join = this.nodes.map(({ peerPort }) => `127.0.0.1:${peerPort}`).join(",");
    const label = `guest-${this.#guests++}`;
    const flags = [
      "--join",
      join,
      ...(this.#workers > 1 ? ["--host-label", label, ...SECRET] : []),
    ];
    const options = { shards: 1, nodes: 1, workers: this.#workers, flags };
    return KvorumServer.start(this.#lab, options);
  }

  /** Starts a cluster and waits until all its nodes vote. */
  static async start(lab: Lab, options: FaultClusterOptions = {}): Promise<FaultCluster> {
    const { nodes: count = 3, fsync = "always", network, nodeOptions = [], under = [] } = options;
    const { workers = 1 } = options;
    const nodes: KvorumServer[] = [];
    const flagsByPlace = Array.from({ length: count }, (): string[] => []);
    for (const [place, flags] of flagsByPlace.entries()) {
      if (place > 0) flags.push("--join", `127.0.0.1:${nodes[0]!.peerPort}`);
      if (network !== undefined) flags.push("--announce", network.hostOf(place));
      if (workers > 1) flags.push("--host-label", `machine-${place}`, ...SECRET);
      const own = { fsync, flags, nodeOptions, workers, under: under[place] ?? [] };
      nodes.push(await KvorumServer.prepare(lab, own));
      await network?.listen(place, nodes[place]!.peerPort);
    }
    const cluster = new FaultCluster(lab, nodes, workers);
    await cluster.startNode(0);
    await Promise.all(nodes.slice(1).map((_, place) => cluster.startNode(place + 1)));
    await cluster.whole();
    if (shardsWanted > 1) await cluster.#untilReplicated();
    network?.name(await cluster.nodeIds());
    // From now on whoever loses its data finds the others, the first one too.
    const addresses = nodes.map(({ peerPort }) => `127.0.0.1:${peerPort}`);
    for (const flags of flagsByPlace) flags.push("--join", addresses.join(","));
    return cluster;
  }

  /** The first node has split its data before the others joined, so each shard starts there. */
  async #untilReplicated(): Promise<void> {
    const wanted = Math.min(this.nodes.length, REPLICATION_FACTOR);
    await this.until(`each shard has ${wanted} voters`, async () => {
      const list = await this.ask(0, "KV.SHARD", "LIST");
      const shards = list === null ? [] : shardsIn(list);
      return shards.length > 0 && shards.every(({ voters }) => voters.length >= wanted);
    });
  }

  get ports(): readonly number[] {
    return this.nodes.map(({ port }) => port);
  }

  /** All nodes of these places: one at each, unless they have workers. */
  members(places: readonly number[] = this.others()): Member[] {
    return places.flatMap((place) =>
      this.nodes[place]!.own.map(({ port, data }) => ({ place, port, data })),
    );
  }

  /** Node ids by place. */
  async nodeIds(): Promise<number[]> {
    const infos = await Promise.all(this.nodes.map((_, place) => this.info(place)));
    return infos.map((info) => Number(info?.get("node_id") ?? 0));
  }

  /** Places other than these. */
  others(...places: number[]): number[] {
    return this.nodes.map((_, place) => place).filter((place) => !places.includes(place));
  }

  /** Starts a node and waits until it is ready. */
  async startNode(place: number): Promise<void> {
    this.#running.add(place);
    await this.nodes[place]!.restart();
  }

  /** SIGKILL. */
  async kill(place: number): Promise<void> {
    this.#running.delete(place);
    await this.nodes[place]!.kill();
  }

  /** SIGTERM, and waits for the end. */
  async stop(place: number): Promise<void> {
    this.#running.delete(place);
    const { code } = await this.nodes[place]!.stop();
    if (code !== 0) throw new Error(`node ${place} ended with ${code}`);
  }

  /** SIGSTOP: its sockets stay open, and nobody reads them. */
  freeze(place: number): void {
    this.#running.delete(place);
    this.nodes[place]!.program.signal("SIGSTOP");
  }

  /** SIGCONT. */
  thaw(place: number): void {
    this.#running.add(place);
    this.nodes[place]!.program.signal("SIGCONT");
  }

  /** `INFO kvorum` of a node; null when it is down or does not answer. */
  async info(place: number): Promise<NodeInfo | null> {
    return this.infoOf(this.members([place])[0]!);
  }

  /** The same, of one of several that run there. */
  async infoOf({ place, port }: Member): Promise<NodeInfo | null> {
    const reply = await this.#askAt(place, port, ["INFO", "kvorum"]);
    if (reply === null) return null;
    const lines = reply.text.split("\r\n").map((line): [string, string] => {
      const colon = line.indexOf(":");
      return [line.slice(0, colon), line.slice(colon + 1)];
    });
    return new Map(lines);
  }

  /** Sends one command to a node; null when it is down or does not answer soon. */
  async ask(place: number, ...words: string[]): Promise<Reply | null> {
    return this.#askAt(place, this.nodes[place]!.port, words);
  }

  async #askAt(place: number, port: number, words: readonly string[]): Promise<Reply | null> {
    if (!this.#running.has(place)) return null;
    let connection: RespConnection | null = null;
    try {
      connection = await RespConnection.open(port);
      connection.write(encode(words));
      return await connection.read(ANSWER_MS_MAX);
    } catch {
      // Down, or on its way: the caller asks again.
      return null;
    } finally {
      connection?.close();
    }
  }

  /** Waits until a node holds a leader's lease, not one of `except`; returns its place. */
  async leader(...except: number[]): Promise<number> {
    let leader = -1;
    await this.until("there is a leader", async () => {
      for (const place of this.others(...except)) {
        const info = await this.info(place);
        if (info?.get("role") === "leader" && Number(info.get("lease_ms")) > 0) leader = place;
      }
      return leader >= 0;
    });
    return leader;
  }

  /** Waits until all nodes vote, follow one leader and have the same log. */
  async whole(): Promise<void> {
    await this.until("all nodes vote and have the same log", async () => {
      const infos = await Promise.all(this.members().map((member) => this.infoOf(member)));
      const same = (field: string): boolean => {
        const values = infos.map((info) => info?.get(field));
        return values[0] !== undefined && values.every((value) => value === values[0]);
      };
      const voters = String(this.nodes.length);
      const online = String(infos.length);
      const all = infos.every(
        (info) => info?.get("voters") === voters && info.get("members_online") === online,
      );
      return all && ["leader_id", "term"].every(same) && infos[0]?.get("leader_id") !== "0";
    });
  }

  /** Waits until all nodes have applied the same entries; nobody may write meanwhile. */
  async equal(): Promise<void> {
    await this.until("all nodes have applied the same", async () => {
      const infos = await Promise.all(this.nodes.map((_, place) => this.info(place)));
      const indexes = infos.flatMap((info) => [
        info?.get("applied_index"),
        info?.get("last_index"),
      ]);
      return indexes[0] !== undefined && indexes.every((index) => index === indexes[0]);
    });
  }

  /** Polls: what other processes have come to cannot be awaited. */
  async until(what: string, isSo: () => Promise<boolean>): Promise<void> {
    const endMs = performance.now() + WAIT_MS_MAX;
    while (!(await isSo())) {
      if (performance.now() > endMs) {
        throw new Error(`not within ${WAIT_MS_MAX} ms: ${what}\n${await this.#describe()}`);
      }
      await pause(POLL_MS);
    }
  }

  /** What each node says of itself and has logged last, for a failure that may not come again. */
  async #describe(): Promise<string> {
    const texts = this.nodes.map(async ({ program }, place) => {
      const info = await this.info(place);
      const fields = SHOWN_FIELDS.map((field) => `${field}:${info?.get(field)}`);
      const logged = program.output.trimEnd().split("\n").slice(-SHOWN_LINES);
      return [`node ${place} ${info === null ? "is silent" : fields.join(" ")}`, ...logged];
    });
    return (await Promise.all(texts)).flat().join("\n");
  }

  /**
   * Reads strings at a node, one connection for all; null: not there. A node may need a while until
   * it has found out that its connection to the leader is dead, and asks for patience.
   */
  async reader(place: number): Promise<(key: string) => Promise<string | null>> {
    const connection = await this.nodes[place]!.connect();
    return async (key) => {
      let reply = await connection.call("GET", key);
      await this.until(`node ${place} reads`, async () => {
        if (reply.kind !== "error" || !reply.text.startsWith("CLUSTERDOWN")) return true;
        reply = await connection.call("GET", key);
        return false;
      });
      if (reply.kind === "error") throw new Error(`GET ${key}: ${reply.text}`);
      return reply.kind === "null" ? null : reply.text;
    };
  }
}
