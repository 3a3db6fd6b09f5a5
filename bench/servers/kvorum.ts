// Runs Kvorum for the benchmarks through its command line, as a user would.
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { type ClusterOptions, ProcessCluster } from "../../test/support/process-cluster.ts";
import { filesOpenedSynced } from "../proc.ts";
import { type Child, type Children, until } from "./children.ts";
import { freePort } from "./ports.ts";
import { respondsToPing, existingKeys, findLeaderPort, roleOf } from "./resp-control.ts";
import { RespWriter } from "./resp-writer.ts";
import type {
  FailoverCluster,
  RestartableNode,
  RunningServer,
  ServerKind,
  StartContext,
} from "./server.ts";

const repository = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
/** The launcher script. It needs the output of `npm run build`. */
export const kvorumPath: string = join(repository, "bin", "kvorum");

/** The options with which benchmarks start a `ProcessCluster`: Kvorum's own defaults. */
export const BENCHMARK_CLUSTER: ClusterOptions = {
  asInstalled: true,
  http: true,
  hasClusterPort: false,
  shards: 1,
};

const NODES = 3;
const PEER_PORT_DISTANCE = 10_000;
const HTTP_PORT_DISTANCE = 2_000;
const READY = /\bready\b/i;

/** A Kvorum process and its data directory. It can be restarted with the same arguments. */
export class KvorumProcess implements RestartableNode {
  readonly port: number;
  readonly directory: string;
  readonly #children: Children;
  readonly #command: readonly string[];
  #child: Child | null = null;

  constructor(children: Children, port: number, directory: string, command: readonly string[]) {
    this.#children = children;
    this.port = port;
    this.directory = directory;
    this.#command = command;
    mkdirSync(directory);
  }

  get child(): Child {
    if (this.#child === null) throw new Error("Kvorum was not started");
    return this.#child;
  }

  get roots(): readonly number[] {
    return [this.child.pid];
  }

  start(): void {
    const [program, ...args] = this.#command;
    this.#child = this.#children.start(program!, args);
  }

  async kill(): Promise<void> {
    await this.#children.kill(this.child);
  }

  /** Sends SIGTERM, and SIGKILL after `timeoutMs`. */
  async stop(timeoutMs?: number): Promise<void> {
    await this.#children.stop(this.child, timeoutMs);
  }
}

/**
 * Starts a single Kvorum node with the extra flags `extraFlags`. Does not wait until it is ready.
 */
export async function startKvorumNode(
  context: StartContext,
  fsync: "no" | "everysec" | "always",
  extraFlags: readonly string[] = [],
): Promise<KvorumProcess> {
  const port = await freePort([0, HTTP_PORT_DISTANCE, PEER_PORT_DISTANCE]);
  const directory = join(context.children.directory, `kvorum-${port}`);
  const own = [
    "server",
    "--port",
    String(port),
    "--data",
    directory,
    "--fsync",
    fsync,
    ...extraFlags,
  ];
  const command = standInCommand(context.standIn, port, directory) ?? [kvorumPath, ...own];
  const node = new KvorumProcess(context.children, port, directory, command);
  node.start();
  return node;
}

/** Starts one of the Kvorum configurations and waits until it serves requests. */
export async function startKvorum(kind: ServerKind, context: StartContext): Promise<RunningServer> {
  if (kind === "kvorum-three") return startThree(context);
  const isDurable = kind === "kvorum-durable";
  const node = await startKvorumNode(context, isDurable ? "always" : "no");
  await untilReady(context, node, [node.port]);
  return {
    kind,
    version: kvorumVersion(),
    roots: node.roots,
    leaderPort: async () => node.port,
    problems: async () => (isDurable ? syncProblems(node, 1) : []),
    stop: () => node.stop(),
  };
}

/** Returns the commit of the working tree, with a `+` if there are uncommitted changes. */
export function kvorumVersion(): string {
  const git = (...args: string[]): string =>
    execFileSync("git", ["-C", repository, ...args], { encoding: "utf8" }).trim();
  const isChanged = git("status", "--porcelain", "--untracked-files=no") !== "";
  return git("rev-parse", "--short", "HEAD") + (isChanged ? "+" : "");
}

/** Starts a cluster and waits until all nodes are voters. Kills the nodes if that fails. */
export async function startKvorumCluster(
  children: Children,
  options: ClusterOptions = {},
): Promise<ProcessCluster> {
  const cluster = new ProcessCluster(children.lab, { ...BENCHMARK_CLUSTER, ...options });
  try {
    await cluster.form();
  } catch (error) {
    await cluster.killAll();
    throw error;
  }
  return cluster;
}

/** Starts three Kvorum servers for the failover benchmark, and waits until they have a leader. */
export async function startKvorumFailover(context: StartContext): Promise<FailoverCluster> {
  const cluster = await startKvorumCluster(context.children);
  const { ports } = cluster;
  const leader = async (): Promise<number> => ports.indexOf(await findLeaderPort(ports));
  const isHealthy = async (): Promise<boolean> => {
    const roles = await Promise.all(ports.map(roleOf));
    return roles.filter((role) => role === "master").length === 1;
  };
  return {
    family: "kvorum",
    nodes: ports.map((_, index) => restartableNode(context.children, cluster, index)),
    leader,
    isHealthy,
    writer: (node, timeoutMs) => RespWriter.open(ports[node]!, timeoutMs),
    existing: async (prefix, count) => existingKeys(ports[await leader()]!, prefix, count),
    stop: () => cluster.killAll(),
  };
}

function restartableNode(children: Children, cluster: ProcessCluster, at: number): RestartableNode {
  const server = cluster.nodes[at]!;
  return {
    port: server.port,
    get roots() {
      return [server.program.pid];
    },
    get child(): Child {
      const { program } = server;
      return {
        pid: program.pid,
        exited: program.exited.then(() => undefined),
        log: () => program.output,
        isAlive: () => program.exitStatus === null,
      };
    },
    // The failover time includes the kill, so the node is killed in the same way as an etcd node.
    kill() {
      cluster.expectExit(at, true);
      return children.kill(this.child);
    },
    start: () => void cluster.launch(at),
  };
}

/**
 * Returns the `--stand-in` command with `{port}` and `{dir}` replaced, or null if there is none.
 */
export function standInCommand(
  template: string | null,
  port: number,
  directory: string,
): string[] | null {
  if (template === null) return null;
  const filled = template.replaceAll("{port}", String(port)).replaceAll("{dir}", directory);
  return filled.split(/\s+/);
}

async function startThree(context: StartContext): Promise<RunningServer> {
  const nodes = Array.from({ length: NODES }, (_, node) => node);
  const distances = [0, HTTP_PORT_DISTANCE, PEER_PORT_DISTANCE];
  const port = await freePort(distances.flatMap((by) => nodes.map((node) => node + by)));
  const ports = nodes.map((node) => port + node);
  const directory = join(context.children.directory, `kvorum-${port}`);
  const own = ["dev", "--nodes", String(NODES), "--port", String(port), "--data", directory];
  const command = [kvorumPath, ...own];
  const cluster = new KvorumProcess(context.children, port, directory, command);
  cluster.start();
  await untilReady(context, cluster, ports);
  const hasLeader = async (): Promise<boolean> => (await findLeaderPort(ports)) > 0;
  await until("Kvorum elects a leader", [cluster.child], hasLeader);
  return {
    kind: "kvorum-three",
    version: kvorumVersion(),
    roots: cluster.roots,
    leaderPort: () => findLeaderPort(ports),
    problems: async () => syncProblems(cluster, NODES),
    stop: () => cluster.stop(),
  };
}

async function untilReady(
  context: StartContext,
  node: KvorumProcess,
  ports: readonly number[],
): Promise<void> {
  const hasLoggedReady = (): boolean => context.standIn !== null || READY.test(node.child.log());
  await until("Kvorum becomes ready", [node.child], async () => {
    const replies = await Promise.all(ports.map(respondsToPing));
    return hasLoggedReady() && replies.every(Boolean);
  });
}

/**
 * Checks that the WAL is really synced, without trusting the server's own report: each node must
 * have a file in the data directory open with O_DSYNC. Returns the problems found.
 */
function syncProblems(node: KvorumProcess, nodes: number): string[] {
  const files = new Set(filesOpenedSynced(node.roots, node.directory));
  if (files.size >= nodes) return [];
  return [`Kvorum holds ${files.size} files open with O_DSYNC, ${nodes} at least are expected`];
}
