// Runs a `kvorum server` process for a test. It is started as a user would start it, and can be
// killed and restarted on the same data directory.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../../bench/servers/ports.ts";
import { ensureShards, defaultNodes, defaultShards, untilVoters } from "./sharded-mode.ts";
import { type Lab, repository } from "./lab.ts";
import type { ExitStatus, Program } from "./program.ts";
import { RespConnection, withConnection } from "./resp-connection.ts";

/** The `kvorum` executable. `KVORUM_BIN` lets tests run another build. */
export const kvorumPath: string = process.env["KVORUM_BIN"] ?? join(repository, "bin", "kvorum");

/** The values of `--engine`. In tests, the disk engine offloads every value that is not in use. */
type Engine = "memory" | "disk";
/** The default storage engine for each server and cluster. */
const defaultEngine: Engine = process.env["KVORUM_TEST_ENGINE"] === "disk" ? "disk" : "memory";
const ALL_COLD = new URL("all-cold.mjs", import.meta.url).href;

/** Returns the environment variables that make a node use the given storage engine. */
function environmentFor(engine: Engine = defaultEngine): NodeJS.ProcessEnv {
  if (engine !== "disk") return {};
  return { NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} --import=${ALL_COLD}` };
}

const PEER_PORT_DISTANCE = 10_000;
const HTTP_PORT_DISTANCE = 2_000;
const CLUSTER_PORT_DISTANCE = 5_000;
/** Matches the line with which a server reports that it serves clients. */
export const READY: RegExp = /^kvorum\b.*\bready\b/m;

/** The options for starting a server. */
export interface KvorumOptions {
  readonly fsync?: "always" | "everysec" | "no";
  /** Whether the server also serves HTTP, which doubles the cost of starting it. Off by default. */
  readonly http?: boolean;
  /** Extra flags for `kvorum server`. */
  readonly flags?: readonly string[];
  /** A wrapper command with its arguments, such as strace, under which the server runs. */
  readonly wrapper?: readonly string[];
  /**
   * Runs the executable as a shell script and with the whole environment of this process, as a user
   * would. Benchmarks need this, because the script tunes the allocator and V8.
   */
  readonly asInstalled?: boolean;
  /** Options for Node.js. */
  readonly nodeOptions?: readonly string[];
  /** The `kvorum` executable of another release. */
  readonly command?: string;
  /** An existing data directory. By default, the server gets a new one. */
  readonly data?: string;
  /** The number of shards to create before the test begins. */
  readonly shards?: number;
  /** The total number of nodes. The additional ones are started and join this server. */
  readonly nodes?: number;
  /** The value of `--workers`. Each worker is a node. */
  readonly workers?: number;
  readonly engine?: Engine;
}

/**
 * One node and one shard regardless of KVORUM_TEST_*, for tests of a process, its disk or its
 * stats.
 */
export const SINGLE_NODE: KvorumOptions = { nodes: 1, shards: 1 };

/** The port and data directory of one node of a server. */
export interface NodeLocation {
  readonly port: number;
  readonly data: string;
}

/** Returns ascending client ports for `count` servers, such that all of their ports are free. */
export async function freeServerPorts(count: number, workers = 1): Promise<number[]> {
  const own = Array.from({ length: workers }, (_, at) => [
    workers === 1 ? 0 : 1 + at,
    HTTP_PORT_DISTANCE + at,
    CLUSTER_PORT_DISTANCE + at,
    PEER_PORT_DISTANCE + at,
  ]);
  const starts = Array.from({ length: count }, (_, at) => at * (workers === 1 ? 1 : workers + 1));
  const offsets = starts.flatMap((start) => [0, ...own.flat()].map((offset) => start + offset));
  const first = await freePort([...new Set(offsets)]);
  return starts.map((start) => first + start);
}

/** A server process, which is one node or, with `--workers`, several. */
export class KvorumServer {
  readonly port: number;
  readonly data: string;
  readonly #lab: Lab;
  readonly #options: KvorumOptions;
  #program: Program | null = null;
  #isSharded = false;
  /** The command lines of the nodes that joined this one. They stop and restart with it. */
  readonly #joinedArgs: string[][] = [];
  #joined: Program[] = [];

  constructor(lab: Lab, options: KvorumOptions, port: number) {
    this.#lab = lab;
    this.#options = options;
    this.port = port;
    this.data = options.data ?? lab.freshDirectory("kvorum");
  }

  /** Starts a server on free ports and waits until it is ready. */
  static async start(lab: Lab, options: KvorumOptions = {}): Promise<KvorumServer> {
    const server = await KvorumServer.prepare(lab, options);
    await server.restart();
    return server;
  }

  /** Chooses the ports and the data directory, without starting the server. */
  static async prepare(lab: Lab, options: KvorumOptions = {}): Promise<KvorumServer> {
    if (!existsSync(kvorumPath)) throw new Error(`${kvorumPath} is not there`);
    const [port] = await freeServerPorts(1, options.workers);
    return new KvorumServer(lab, options, port!);
  }

  /** The port to which other nodes connect. */
  get peerPort(): number {
    return this.port + PEER_PORT_DISTANCE;
  }

  get httpPort(): number {
    return this.port + HTTP_PORT_DISTANCE;
  }

  /** The port that is reserved for `--cluster-port`. */
  get clusterPort(): number {
    return this.port + CLUSTER_PORT_DISTANCE;
  }

  /** The nodes of this server: the process itself, or each of its workers. */
  get localNodes(): readonly NodeLocation[] {
    const { port, data } = this;
    const { workers = 1 } = this.#options;
    if (workers === 1) return [{ port, data }];
    return Array.from({ length: workers }, (_, at) => ({
      port: port + 1 + at,
      data: at === 0 ? data : join(data, `worker-${at + 1}`),
    }));
  }

  /** The current process, or the last one if the server is not running. */
  get program(): Program {
    if (this.#program === null) throw new Error("this node was not started");
    return this.#program;
  }

  /** Starts the process without waiting for it to be ready. */
  launch(overrides: KvorumOptions = {}): Program {
    const options = { ...this.#options, ...overrides };
    const { wrapper = [], nodeOptions = [], fsync = "always", http, flags = [] } = options;
    const { command: path = kvorumPath, workers = 1, asInstalled = false } = options;
    const node = [...(asInstalled ? [] : [process.execPath, ...nodeOptions]), path, "server"];
    const addresses = ["--port", String(this.port), "--data", this.data];
    const given = ["--fsync", fsync, "--http", http === true ? "yes" : "no", ...flags];
    if (workers > 1) given.push("--workers", String(workers));
    const [command, ...args] = [...wrapper, ...node, ...addresses, ...given];
    this.#program = this.#lab.start(command!, args, asInstalled ? process.env : this.#environment);
    return this.#program;
  }

  get #environment(): NodeJS.ProcessEnv {
    const { command, data, engine } = this.#options;
    // Existing data already has an engine, and another release may not support the disk engine.
    const isOwn = command === undefined && data === undefined;
    return environmentFor(engine ?? (isOwn ? defaultEngine : "memory"));
  }

  /**
   * Starts the process and waits until it is ready. Unless the `command` option is set, the first
   * call also adds the other nodes and creates the shards.
   */
  async restart(): Promise<void> {
    const program = this.launch();
    await Promise.all([program.waitFor(READY), this.#startJoined()]);
    if (this.#isSharded || this.#options.command !== undefined) return;
    this.#isSharded = true;
    // Tests of authentication need no additional nodes, which would require a cluster secret.
    const isLocked = this.#options.flags?.includes("--requirepass") === true;
    const { shards = defaultShards, nodes = isLocked ? 1 : defaultNodes } = this.#options;
    if (nodes > 1) await this.#addNodes(nodes);
    await ensureShards(this.port, shards);
  }

  async #addNodes(count: number): Promise<void> {
    const { fsync = "always", flags: ownFlags = [] } = this.#options;
    for (let node = 2; node <= count; node++) {
      const port = await freePort([0, CLUSTER_PORT_DISTANCE, PEER_PORT_DISTANCE]);
      const clusterPort = String(port + CLUSTER_PORT_DISTANCE);
      const flags = ownFlags.map((flag, at) =>
        ownFlags[at - 1] === "--cluster-port" ? clusterPort : flag,
      );
      const place = ["--port", String(port), "--data", this.#lab.freshDirectory("kvorum")];
      const given = ["--fsync", fsync, "--http", "no", ...flags];
      const group = ["--join", `127.0.0.1:${this.peerPort}`];
      this.#joinedArgs.push([kvorumPath, "server", ...place, ...group, ...given]);
    }
    await this.#startJoined();
    await untilVoters(this.port, count);
  }

  async #startJoined(): Promise<void> {
    if (this.#joined.length > 0) return;
    this.#joined = this.#joinedArgs.map((args) =>
      this.#lab.start(process.execPath, args, this.#environment),
    );
    await Promise.all(this.#joined.map((program) => program.waitFor(READY)));
  }

  async #stopWithJoined(end: (program: Program) => Promise<ExitStatus>): Promise<ExitStatus> {
    const ending = await end(this.program);
    await Promise.all(this.#joined.splice(0).map(end));
    return ending;
  }

  /** Sends SIGTERM and waits for the process to exit. */
  async stop(): Promise<ExitStatus> {
    return this.#stopWithJoined((program) => program.terminate());
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(): Promise<ExitStatus> {
    return this.#stopWithJoined((program) => program.kill());
  }

  /** Opens a new connection. */
  async connect(): Promise<RespConnection> {
    return RespConnection.open(this.port);
  }

  /** Runs `use` with a new connection, and closes the connection afterward. */
  async with<T>(use: (connection: RespConnection) => Promise<T>): Promise<T> {
    return withConnection(this.port, use);
  }
}
