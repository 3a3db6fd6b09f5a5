// A `kvorum server` process: started as a user would, killed and started again on its data.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../../bench/servers/ports.ts";
import { divide, nodesWanted, shardsWanted, untilVoters } from "./divided.ts";
import { type Lab, repository } from "./lab.ts";
import type { Ending, Program } from "./program.ts";
import { RespConnection } from "./resp-connection.ts";

/** `KVORUM_BIN` lets tests run another build. */
export const kvorumPath: string = process.env["KVORUM_BIN"] ?? join(repository, "bin", "kvorum");

/** As `--engine` calls them; here the one on disk has no memory for values that are not in use. */
type Engine = "memory" | "disk";
/** The engine of each server and cluster, unless a test asks for another. */
const engineWanted: Engine = process.env["KVORUM_TEST_ENGINE"] === "disk" ? "disk" : "memory";
const ALL_COLD = join(repository, "test", "support", "all-cold.mjs");

/** Environment of nodes that have an engine. */
export function environmentFor(engine: Engine = engineWanted): NodeJS.ProcessEnv {
  if (engine !== "disk") return {};
  return { NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} --import=${ALL_COLD}` };
}

const PEER_PORT_DISTANCE = 10_000;
const HTTP_PORT_DISTANCE = 2_000;
const CLUSTER_PORT_DISTANCE = 5_000;
const READY = /^kvorum\b.*\bready\b/m;

/** How to start a node. */
export interface KvorumOptions {
  readonly fsync?: "always" | "everysec" | "no";
  /** Whether it serves HTTP as well, which doubles what a start costs. By default not. */
  readonly http?: boolean;
  /** More flags. */
  readonly flags?: readonly string[];
  /** A command and its arguments to run the node under, such as strace. */
  readonly under?: readonly string[];
  /** Options for node itself. */
  readonly nodeOptions?: readonly string[];
  /** The command of another release. */
  readonly command?: string;
  /** Existing data; a fresh folder by default. */
  readonly data?: string;
  /** Into how many shards it is divided before the test begins. */
  readonly shards?: number;
  /** How many nodes the cluster has of which this is one. */
  readonly nodes?: number;
  /** `--workers`: so many nodes are this server. */
  readonly workers?: number;
  readonly engine?: Engine;
}

/** For a test of one process, its disk or its counters: never divided, and nobody joins it. */
export const ALONE: KvorumOptions = { nodes: 1, shards: 1 };

/** What one node of a server has for itself. */
export interface OwnPlace {
  readonly port: number;
  readonly data: string;
}

/** One node, or several as one service. */
export class KvorumServer {
  readonly port: number;
  readonly data: string;
  readonly #lab: Lab;
  readonly #options: KvorumOptions;
  #program: Program | null = null;
  #isDivided = false;
  /** The command lines of the nodes that joined this one. They stop and restart with it. */
  readonly #joinedArgs: string[][] = [];
  #joined: Program[] = [];

  private constructor(lab: Lab, options: KvorumOptions, port: number) {
    this.#lab = lab;
    this.#options = options;
    this.port = port;
    this.data = options.data ?? lab.freshFolder("kvorum");
  }

  /** Starts a node on free ports and waits until it is ready. */
  static async start(lab: Lab, options: KvorumOptions = {}): Promise<KvorumServer> {
    const server = await KvorumServer.prepare(lab, options);
    await server.restart();
    return server;
  }

  /** Chooses ports and folder without starting anything. */
  static async prepare(lab: Lab, options: KvorumOptions = {}): Promise<KvorumServer> {
    if (!existsSync(kvorumPath)) throw new Error(`${kvorumPath} is not there`);
    const { workers = 1 } = options;
    const own = Array.from({ length: workers }, (_, at) => [
      ...(workers === 1 ? [] : [1 + at]),
      HTTP_PORT_DISTANCE + at,
      PEER_PORT_DISTANCE + at,
    ]);
    const port = await freePort([0, ...own.flat()]);
    return new KvorumServer(lab, options, port);
  }

  /** Port for other nodes. */
  get peerPort(): number {
    return this.port + PEER_PORT_DISTANCE;
  }

  /** Its nodes: this one alone, or each of its workers. */
  get own(): readonly OwnPlace[] {
    const { port, data } = this;
    const { workers = 1 } = this.#options;
    if (workers === 1) return [{ port, data }];
    return Array.from({ length: workers }, (_, at) => ({
      port: port + 1 + at,
      data: at === 0 ? data : join(data, `worker-${at + 1}`),
    }));
  }

  /** The process that runs now or ran last. */
  get program(): Program {
    if (this.#program === null) throw new Error("this node was not started");
    return this.#program;
  }

  /** Starts the process; returns before it is ready. */
  launch(): Program {
    const { under = [], nodeOptions = [], fsync = "always", http, flags = [] } = this.#options;
    const { command: path = kvorumPath, workers = 1 } = this.#options;
    const node = [process.execPath, ...nodeOptions, path, "server"];
    const addresses = ["--port", String(this.port), "--data", this.data];
    const given = ["--fsync", fsync, "--http", http === true ? "yes" : "no", ...flags];
    if (workers > 1) given.push("--workers", String(workers));
    const [command, ...args] = [...under, ...node, ...addresses, ...given];
    this.#program = this.#lab.start(command!, args, this.#environment);
    return this.#program;
  }

  get #environment(): NodeJS.ProcessEnv {
    const { command, data, engine } = this.#options;
    // Data that are there have an engine, and another release may know of none.
    const isOwn = command === undefined && data === undefined;
    return environmentFor(engine ?? (isOwn ? engineWanted : "memory"));
  }

  /** Starts the process and waits until it is ready. */
  async restart(): Promise<void> {
    const program = this.launch();
    await Promise.all([program.seen(READY), this.#startJoined()]);
    if (this.#isDivided || this.#options.command !== undefined) return;
    this.#isDivided = true;
    // A test of strangers and passwords needs no cluster, whose nodes would want a secret.
    const isLocked = this.#options.flags?.includes("--requirepass") === true;
    const { shards = shardsWanted, nodes = isLocked ? 1 : nodesWanted } = this.#options;
    if (nodes > 1) await this.#addNodes(nodes);
    await divide(this.port, shards);
  }

  async #addNodes(count: number): Promise<void> {
    const { fsync = "always", flags: own = [] } = this.#options;
    for (let node = 2; node <= count; node++) {
      const port = await freePort([0, CLUSTER_PORT_DISTANCE, PEER_PORT_DISTANCE]);
      const clusterPort = String(port + CLUSTER_PORT_DISTANCE);
      const flags = own.map((flag, at) => (own[at - 1] === "--cluster-port" ? clusterPort : flag));
      const place = ["--port", String(port), "--data", this.#lab.freshFolder("kvorum")];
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
    await Promise.all(this.#joined.map((program) => program.seen(READY)));
  }

  async #endWithJoined(end: (program: Program) => Promise<Ending>): Promise<Ending> {
    const ending = await end(this.program);
    await Promise.all(this.#joined.splice(0).map(end));
    return ending;
  }

  /** SIGTERM, and waits for the end. */
  async stop(): Promise<Ending> {
    return this.#endWithJoined((program) => program.terminate());
  }

  /** SIGKILL, and waits for the end. */
  async kill(): Promise<Ending> {
    return this.#endWithJoined((program) => program.kill());
  }

  /** A new connection. */
  async connect(): Promise<RespConnection> {
    return RespConnection.open(this.port);
  }

  /** Runs `use` with a connection of its own. */
  async with<T>(use: (connection: RespConnection) => Promise<T>): Promise<T> {
    const connection = await this.connect();
    try {
      return await use(connection);
    } finally {
      connection.close();
    }
  }
}
