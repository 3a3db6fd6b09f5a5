// The launcher for clusters of `kvorum server` processes, which tests, benchmarks and the nemesis
// share. Servers are addressed by their index in `nodes`, which is not their node ID. The `Lab`
// kills the processes and removes their files, even if this process is killed.
import { rm } from "node:fs/promises";
import { setTimeout as pause } from "node:timers/promises";
import { parseInfo } from "../../bench/servers/resp-control.ts";
import {
  freeServerPorts,
  type KvorumOptions,
  kvorumPath,
  KvorumServer,
  type NodeLocation,
  READY,
} from "./kvorum-server.ts";
import type { Lab } from "./lab.ts";
import { PeerNetwork } from "./peer-network.ts";
import type { ExitStatus, Program } from "./program.ts";
import type { Reply } from "./reply.ts";
import { encode, RespConnection } from "./resp-connection.ts";
import { defaultShards, ensureShards, type ListedShard, shardsIn } from "./sharded-mode.ts";

const REPLICATION_FACTOR = 3;
const POLL_MS = 20;
/** The default timeout for a cluster to recover. Tests assert their own tighter bounds. */
const WAIT_MS_MAX = 30_000;
/** The timeout for waits whose duration depends on the data or on the load of the host. */
const SLOW_WAIT_MS_MAX = 30 * 60_000;
const REPLY_MS_MAX = 1_000;
const SHOWN_FIELDS = /^(node_id|role|leader_id|term|voters|members_online|(last|applied)_index)$/;
const SHOWN_LINES = 7;
const SHOWN_CHARACTERS = 2_000;

/** The fields of a section of `INFO`. */
export type NodeInfo = ReadonlyMap<string, string>;

/** The options of {@link ProcessCluster.start}. */
export interface ClusterOptions extends Pick<
  KvorumOptions,
  "fsync" | "http" | "workers" | "command" | "shards" | "asInstalled" | "nodeOptions"
> {
  /** The initial number of servers. The default is three. */
  readonly nodes?: number;
  /**
   * With "bootstrap", the default, the servers start together with `--bootstrap-expect`. With
   * "join", the first server starts alone, and the others join it.
   */
  readonly formation?: "bootstrap" | "join";
  /** Whether the servers get a `--cluster-port` flag. By default, they do if they bootstrap. */
  readonly hasClusterPort?: boolean;
  /** Whether the traffic between servers passes through {@link ProcessCluster.network}. */
  readonly hasProxies?: boolean;
  /** Extra server flags, or a function that returns them for a server's index. */
  readonly flags?: readonly string[] | ((index: number) => readonly string[]);
  /** Returns the command under which a server runs. It is called at every start. */
  readonly wrapper?: (index: number) => readonly string[];
  /** Returns a server's data directory. By default, it is in the lab's directory. */
  readonly data?: (index: number) => string;
  /** Called when a process exits, with a description if the launcher did not end it. */
  readonly onExit?: (program: Program, unexpected: string | null) => void;
}

/** A node, with the index of the server that runs it. */
export interface Member extends NodeLocation {
  readonly nodeIndex: number;
}

type ServerState = "running" | "paused" | "stopped" | "removed";

/** The servers of a cluster on this host. */
export class ProcessCluster {
  /** All servers, including removed ones, so that indexes never change. */
  readonly nodes: KvorumServer[] = [];
  /** Every process that was started, with the index of its server. */
  readonly processes: { readonly index: number; readonly program: Program }[] = [];
  /** Injects network faults, if the cluster has proxies. */
  readonly network: PeerNetwork = new PeerNetwork();
  /** The `kvorum` executable with which servers start. It can be that of any release. */
  command: string;
  /** The Node.js options with which servers start. */
  nodeOptions: readonly string[];
  readonly #lab: Lab;
  readonly #options: ClusterOptions;
  readonly #states: ServerState[] = [];
  readonly #expectedExits = new WeakSet<Program>();
  /** The last node ID that each server reported. */
  readonly #ids: number[] = [];
  #unexpectedExit: string | null = null;
  #isFormed = false;

  constructor(lab: Lab, options: ClusterOptions = {}) {
    this.#lab = lab;
    this.#options = options;
    this.command = options.command ?? kvorumPath;
    this.nodeOptions = options.nodeOptions ?? [];
    lab.onClose(() => this.network.close());
  }

  /** Creates a cluster and calls {@link form}. */
  static async start(lab: Lab, options: ClusterOptions = {}): Promise<ProcessCluster> {
    const cluster = new ProcessCluster(lab, options);
    await cluster.form();
    return cluster;
  }

  /** Starts the initial servers, waits until all are voters, and creates the shards. */
  async form(): Promise<void> {
    const { nodes = 3, formation, workers, command } = this.#options;
    const { shards = command === undefined ? defaultShards : 1 } = this.#options;
    for (const port of await freeServerPorts(nodes, workers))
      await this.#startProxy(this.#create(port));
    if (formation === "join") await this.restart(0);
    const waiting = this.others().filter((index) => !this.isUp(index));
    await Promise.all(waiting.map((index) => this.restart(index)));
    const haveVoted = async (): Promise<boolean> =>
      (await this.field(await this.leader(), "voters")) === `${nodes}`;
    // A single node is a voter once it is ready. Polling it would add to its measured startup cost.
    const isSingle = this.members().length === 1;
    if (formation === "join") await this.untilHealthy();
    else if (!isSingle) await this.until("all nodes are voters", haveVoted, SLOW_WAIT_MS_MAX);
    this.#isFormed = true;
    await ensureShards(this.ports[0]!, shards);
    if (formation === "join" && shards > 1) await this.#untilReplicated();
    if (this.#options.hasProxies === true) await this.refreshIds();
  }

  /** The client ports of the servers that have not been removed. */
  get ports(): number[] {
    return this.others().map((index) => this.nodes[index]!.port);
  }

  /** The process IDs of the servers that have not been removed. */
  get pids(): number[] {
    return this.others().map((index) => this.nodes[index]!.program.pid);
  }

  /** Returns the indexes of the servers that have not been removed, except the given ones. */
  others(...except: number[]): number[] {
    return [...this.nodes.keys()].filter(
      (index) => this.#states[index] !== "removed" && !except.includes(index),
    );
  }

  /** Returns the nodes of these servers: one per server, or one per worker. */
  members(indexes: readonly number[] = this.others()): Member[] {
    return indexes.flatMap((nodeIndex) =>
      this.nodes[nodeIndex]!.localNodes.map(({ port, data }) => ({ port, data, nodeIndex })),
    );
  }

  /** Whether a server has a process, which may be paused or still starting. */
  isUp(index: number): boolean {
    return this.#states[index] === "running" || this.#states[index] === "paused";
  }

  // ---- processes

  /** Starts a new server that joins the cluster, without waiting for it. Returns its index. */
  async add(): Promise<number> {
    const [port] = await freeServerPorts(1, this.#options.workers);
    const index = this.#create(port!);
    this.launch(index);
    await this.#startProxy(index);
    return index;
  }

  /** Starts a server on its data directory, without waiting for it to be ready. */
  launch(index: number): Program {
    const program = this.nodes[index]!.launch({
      command: this.command,
      nodeOptions: this.nodeOptions,
      asInstalled: this.#options.asInstalled ?? false,
      wrapper: this.#options.wrapper?.(index) ?? [],
      flags: this.#flagsOf(index),
    });
    this.#states[index] = "running";
    this.processes.push({ index, program });
    void program.exited.then((status) => this.#onExit(index, program, status));
    return program;
  }

  /** Starts a server on its data directory, and waits until it is ready. */
  async restart(index: number, timeoutMs?: number): Promise<void> {
    await this.launch(index).waitFor(READY, timeoutMs);
  }

  /** Kills a server with SIGKILL. */
  async kill(index: number): Promise<void> {
    await this.#end(index).kill();
  }

  /** Stops a server with SIGTERM and waits for it to exit. @throws Error unless it exits with 0. */
  async stop(index: number): Promise<void> {
    const status = await this.#end(index).terminate();
    if (status.code !== 0) throw new Error(`node ${index} exited with ${JSON.stringify(status)}`);
  }

  /** Pauses a server with SIGSTOP. Its sockets stay open, but it does not read them. */
  pause(index: number): void {
    if (this.isUp(index)) this.#states[index] = "paused";
    this.nodes[index]!.program.signal("SIGSTOP");
  }

  /** Resumes a paused server with SIGCONT. */
  resume(index: number): void {
    if (this.isUp(index)) this.#states[index] = "running";
    this.nodes[index]!.program.signal("SIGCONT");
  }

  /** Deletes the data of a server that is down. */
  async wipe(index: number): Promise<void> {
    await rm(this.nodes[index]!.data, { recursive: true, force: true });
  }

  /** Kills a server permanently and deletes its data. This does not end its membership. */
  async remove(index: number): Promise<void> {
    const program = this.#end(index);
    this.#states[index] = "removed";
    await program.kill();
    await this.wipe(index);
  }

  /** Kills all servers. */
  async killAll(): Promise<void> {
    const up = this.others().filter((index) => this.isUp(index));
    await Promise.all(up.map((index) => this.kill(index)));
  }

  /** Sets whether it is expected that the current process of a server exits by itself. */
  expectExit(index: number, isExpected: boolean): void {
    this.#expectedExits[isExpected ? "add" : "delete"](this.nodes[index]!.program);
  }

  /** @throws Error with the end of its log if a process has exited unexpectedly. */
  expectNoExits(): void {
    if (this.#unexpectedExit !== null) throw new Error(this.#unexpectedExit);
  }

  /** Starts `kvorum node decommission` for a node ID, against the server at `index`. */
  decommission(id: number, index: number): Program {
    const flags = ["--yes", "--port", `${this.nodes[index]!.port}`];
    const args = [this.command, "node", "decommission", `${id}`, ...flags];
    return this.#lab.start(process.execPath, args);
  }

  // ---- requests

  /** The base URL of a server's HTTP API. */
  url(index: number): string {
    return `http://127.0.0.1:${this.nodes[index]!.httpPort}`;
  }

  connect(index: number): Promise<RespConnection> {
    return this.nodes[index]!.connect();
  }

  /** Sends one command on a new connection, and returns the reply formatted as text. */
  send(index: number, ...words: string[]): Promise<string> {
    return this.nodes[index]!.with((connection) => connection.send(...words));
  }

  /** Sends one command. Returns null if the server is down or does not reply within a second. */
  call(index: number, ...words: string[]): Promise<Reply | null> {
    return this.#call(index, this.nodes[index]!.port, words, REPLY_MS_MAX);
  }

  /** Returns `INFO kvorum` of a node, or of a server's first node. See {@link call}. */
  async info(node: number | Member, timeoutMs: number = REPLY_MS_MAX): Promise<NodeInfo | null> {
    const { nodeIndex, port } = typeof node === "number" ? this.members([node])[0]! : node;
    const reply = await this.#call(nodeIndex, port, ["INFO", "kvorum"], timeoutMs);
    return reply === null ? null : parseInfo(reply.text);
  }

  /** Returns a field of `INFO kvorum`, or an empty string if the server is down. */
  async field(index: number, name: string): Promise<string> {
    return (await this.info(index, SLOW_WAIT_MS_MAX))?.get(name) ?? "";
  }

  /** Returns the shards as a server sees them. The list is empty if it cannot report them. */
  async shards(index: number): Promise<ListedShard[]> {
    const list = await this.call(index, "KV.SHARD", "LIST");
    return list === null ? [] : shardsIn(list);
  }

  /** Returns the last known node ID of each server, or 0, and passes the IDs to the proxies. */
  async refreshIds(): Promise<readonly number[]> {
    const infos = await Promise.all(this.nodes.map((_, index) => this.info(index)));
    for (const [index, info] of infos.entries()) {
      this.#ids[index] = Number(info?.get("node_id") ?? 0) || (this.#ids[index] ?? 0);
    }
    this.network.setNodeIds(this.#ids);
    return this.#ids;
  }

  /** Returns the index of a server that holds a leader lease now, or null. */
  async findLeaseholder(...except: number[]): Promise<number | null> {
    const indexes = this.others(...except);
    const infos = await Promise.all(indexes.map((index) => this.info(index)));
    const hasLease = (info: NodeInfo | null): boolean =>
      info?.get("role") === "leader" && Number(info.get("lease_ms")) > 0;
    return indexes[infos.findIndex(hasLease)] ?? null;
  }

  // ---- waiting

  /** Waits until a server that is not in `except` is the leader, and returns its index. */
  leader(...except: number[]): Promise<number> {
    const find = async (): Promise<number | null> => {
      for (const index of this.others(...except)) {
        if ((await this.field(index, "role")) === "leader") return index;
      }
      return null;
    };
    return this.until("there is a leader", find, SLOW_WAIT_MS_MAX);
  }

  /** Like {@link leader}, but the leader must also hold a lease. */
  leaseholder(...except: number[]): Promise<number> {
    return this.until("a leader holds a lease", () => this.findLeaseholder(...except));
  }

  /** Waits until the system shard has a leader, and returns the other servers' client ports. */
  followerPorts(): Promise<number[]> {
    // The role alone is not enough, because it is "leader" on a node that leads any shard.
    const isLeader = (info: NodeInfo | null): boolean =>
      info?.get("role") === "leader" && info.get("leader_id") === info.get("node_id");
    return this.until("the system shard has a leader", async () => {
      const infos = await Promise.all(this.others().map((index) => this.info(index)));
      return infos.some(isLeader) && this.ports.filter((_, at) => !isLeader(infos[at] ?? null));
    });
  }

  /** Waits until all nodes are online, each server has a voter, and all agree on the leader. */
  async untilHealthy(): Promise<void> {
    await this.until("all nodes are online and agree on the leader", async () => {
      const infos = await Promise.all(this.members().map((member) => this.info(member)));
      const [leader = "0", term] = ["leader_id", "term"].map((name) => infos[0]?.get(name));
      const voters = `${this.others().length}`;
      const wanted = { leader_id: leader, term, voters, members_online: `${infos.length}` };
      const agrees = (info: NodeInfo | null): boolean =>
        Object.entries(wanted).every(([name, value]) => info?.get(name) === value);
      return leader !== "0" && infos.every(agrees);
    });
  }

  /** Waits until a server has applied everything that the leader has committed. */
  async untilCaughtUp(index: number): Promise<void> {
    const isCaughtUp = async (): Promise<boolean> => {
      const wanted = Number(await this.field(await this.leader(), "commit_index"));
      return wanted > 0 && Number(await this.field(index, "applied_index")) >= wanted;
    };
    await this.until(`node ${index} catches up`, isCaughtUp, SLOW_WAIT_MS_MAX);
  }

  /** Waits until all servers have applied the same entries. There must be no concurrent writes. */
  async untilConverged(): Promise<void> {
    await this.until("all nodes have applied the same entries", async () => {
      const infos = await Promise.all(this.others().map((index) => this.info(index)));
      const all = infos.flatMap((info) => [info?.get("applied_index"), info?.get("last_index")]);
      return all[0] !== undefined && all.every((index) => index === all[0]);
    });
  }

  /**
   * Polls until the result is neither null nor false, and returns it.
   *
   * @throws Error with the state and the last log lines of each server after `timeoutMs`.
   */
  async until<T>(
    what: string | (() => string),
    poll: () => Promise<T | null | false>,
    timeoutMs: number = WAIT_MS_MAX,
    everyMs: number = POLL_MS,
  ): Promise<T> {
    for (const endMs = performance.now() + timeoutMs; ; await pause(everyMs)) {
      const result = await poll();
      if (result !== null && result !== false) return result;
      if (this.#lab.isClosed) throw new Error("the lab was closed");
      if (performance.now() < endMs) continue;
      const states = await Promise.all(this.others().map((index) => this.#describe(index)));
      const text = typeof what === "string" ? what : what();
      throw new Error(`not within ${timeoutMs} ms: ${text}\n${states.join("\n")}`);
    }
  }

  async #untilReplicated(): Promise<void> {
    const wanted = Math.min(this.nodes.length, REPLICATION_FACTOR);
    await this.until(`each shard has ${wanted} voters`, async () => {
      const shards = await this.shards(0);
      return shards.length > 0 && shards.every(({ voters }) => voters.length >= wanted);
    });
  }

  async #describe(index: number): Promise<string> {
    const fields = [...((await this.info(index)) ?? [])].filter(([key]) => SHOWN_FIELDS.test(key));
    const state = fields.map((field) => field.join(":")).join(" ") || "does not respond";
    const logged = this.nodes[index]!.program.output.trimEnd().split("\n").slice(-SHOWN_LINES);
    return [`node ${index} ${state}`, ...logged].join("\n");
  }

  #create(port: number): number {
    const { fsync = "always", http = false, workers = 1, command, data } = this.#options;
    const own = { ...(command && { command }), ...(data && { data: data(this.nodes.length) }) };
    const node = new KvorumServer(this.#lab, { fsync, http, workers, ...own }, port);
    const index = this.nodes.push(node) - 1;
    this.#states[index] = "stopped";
    return index;
  }

  async #startProxy(index: number): Promise<void> {
    const { peerPort } = this.nodes[index]!;
    if (this.#options.hasProxies === true) await this.network.listen(index, peerPort);
  }

  #flagsOf(index: number): string[] {
    const { nodes = 3, formation = "bootstrap", workers = 1, flags: given = [] } = this.#options;
    const { hasClusterPort = formation === "bootstrap", hasProxies = false } = this.#options;
    const flags = [...(typeof given === "function" ? given(index) : given)];
    // Once the cluster has formed, any server that loses its data can find the others.
    const seeds = this.others().slice(0, formation === "join" && !this.#isFormed ? 1 : nodes);
    if (seeds.some((seed) => seed !== index)) {
      flags.push("--join", seeds.map((at) => `127.0.0.1:${this.nodes[at]!.peerPort}`).join(","));
    }
    if (formation === "bootstrap" && nodes > 1 && index < nodes) {
      flags.push("--bootstrap-expect", `${nodes}`);
    }
    if (hasClusterPort) flags.push("--cluster-port", `${this.nodes[index]!.clusterPort}`);
    if (hasProxies) flags.push("--announce", this.network.hostOf(index));
    // Workers of different servers need different host labels and a common secret.
    if (workers > 1 && nodes > 1) {
      flags.push("--host-label", `host-${index}`, "--cluster-secret", "secret");
    }
    return flags;
  }

  /** Records that the launcher is about to end a server's process, and returns the process. */
  #end(index: number): Program {
    if (this.isUp(index)) this.#states[index] = "stopped";
    this.expectExit(index, true);
    return this.nodes[index]!.program;
  }

  #onExit(index: number, program: Program, status: ExitStatus): void {
    if (this.isUp(index) && this.nodes[index]!.program === program) this.#states[index] = "stopped";
    const isExpected = this.#expectedExits.has(program) || this.#lab.isClosed;
    const tail = program.output.slice(-SHOWN_CHARACTERS);
    const text = `node ${index} exited unexpectedly, ${JSON.stringify(status)}:\n${tail}`;
    if (!isExpected) this.#unexpectedExit ??= text;
    this.#options.onExit?.(program, isExpected ? null : text);
  }

  async #call(index: number, port: number, words: string[], ms: number): Promise<Reply | null> {
    if (this.#states[index] !== "running") return null;
    let connection: RespConnection | null = null;
    try {
      connection = await RespConnection.open(port);
      connection.write(encode(words));
      return await connection.read(ms);
    } catch {
      // The node is down or still starting. The caller retries.
      return null;
    } finally {
      connection?.close();
    }
  }
}
