// `kvorum dev`: runs a cluster on this host, for development and for trying out failures. The nodes
// are child processes, which it monitors and stops but never restarts.
import { type Command, Option } from "commander";
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { shellQuote } from "../base/shell-quote.ts";
import { IDENTITY_FILE } from "../cluster/data-dir/identity.ts";
import { votersWanted } from "../cluster/membership/membership-rules.ts";
import { numberParser } from "./arguments.ts";
import { readRunningStatus } from "./cluster/cluster-status.ts";
import { HTTP_PORT_OFFSET, derivedPort, PEER_PORT_OFFSET } from "../bootstrap/node-config.ts";
import { handleSignals } from "../daemon/signals.ts";
import { withAddress } from "../client/resp-client.ts";
import { NodeDisk } from "../platform/system/node-disk.ts";
import type { StartupMessage } from "../daemon/startup-messages.ts";

const EXAMPLES = `
Examples:
  kvorum dev             three nodes on ports 7000 to 7002, with temporary data
  kvorum dev --nodes 5 --port 7100 --data ./cluster

To try a failover, kill a node by its printed pid and run kvorum status -p 7001.
The command that restarts the node is printed when the node exits.

Each node also answers as a Sentinel, on its port + 7000.

With --data, the data is kept. Use the same number of nodes when you start the
cluster again.`;

const MAIN = fileURLToPath(new URL("../../bin/kvorum", import.meta.url));
/** The distance between the client port of a node and its Sentinel port. */
const SENTINEL_PORT_OFFSET = 7_000;
const POLL_MS = 100;
/** How long nodes may take to shut down before they are killed. */
const STOP_MS_MAX = 10_000;
/** The number of log lines that are shown when a node exits with an error. */
const TAIL_LINES = 8;

/** Settings of a development cluster. */
interface DevOptions {
  readonly nodes: number;
  readonly port: number;
  readonly data?: string;
  readonly fsync: string;
  readonly logs: boolean;
}

interface DevNode {
  readonly port: number;
  readonly directory: string;
  readonly child: ChildProcess;
  readonly tail: string[];
  alive: boolean;
  /** Whether the node has become a cluster member and has therefore received its ID. */
  hasId: boolean;
  /** Whether the node has reported that it is serving, including HTTP. */
  hasReportedReady: boolean;
}

/** A cluster of child processes. */
class DevCluster {
  readonly #options: DevOptions;
  readonly #directory: string;
  readonly #nodes: DevNode[] = [];
  #stopping = false;
  readonly #exitCode = Promise.withResolvers<number>();

  constructor(options: DevOptions) {
    this.#options = options;
    this.#directory =
      options.data === undefined
        ? mkdtempSync(join(tmpdir(), "kvorum-dev-"))
        : resolve(options.data);
  }

  /** Runs until a signal arrives or no node is left. Resolves with the exit code. */
  async run(): Promise<number> {
    const ended = this.#exitCode.promise;
    handleSignals(() => this.#stop());
    mkdirSync(this.#directory, { recursive: true });
    // Otherwise, two clusters that start together could each run some of the nodes.
    const lock = await new NodeDisk().lock(this.#directory);
    const ready = this.#startAll()
      .then(() => this.#whenReady())
      .then((isReady) => this.#printReady(isReady));
    const code = await Promise.race([ended, ready.then(() => ended)]);
    await lock.release();
    if (this.#options.data === undefined) rmSync(this.#directory, { recursive: true, force: true });
    return code;
  }

  /**
   * Starts all nodes that have data at once, because they need each other for a quorum. New nodes
   * start one at a time, because IDs are assigned in join order and should match the ports and
   * directories: node 1 has the first port and the directory `node-1`.
   */
  async #startAll(): Promise<void> {
    const numbers = Array.from({ length: this.#options.nodes }, (_, at) => at + 1);
    const known = numbers.filter((number) =>
      existsSync(join(this.#directoryOf(number), IDENTITY_FILE)),
    );
    if (this.#stopping) return;
    for (const number of known) this.#start(number, true);
    for (const number of numbers) {
      if (known.includes(number) || this.#stopping) continue;
      const startsCluster = known.length === 0 && number === 1;
      const node = this.#start(number, !startsCluster);
      // The node that creates the cluster always gets ID 1, so there is no need to wait for it.
      if (startsCluster) continue;
      while (!node.hasId && node.alive) await pause(POLL_MS);
    }
  }

  #directoryOf(number: number): string {
    return join(this.#directory, `node-${number}`);
  }

  #start(number: number, joins: boolean): DevNode {
    const { nodes, port: firstPort, fsync } = this.#options;
    const directory = this.#directoryOf(number);
    const port = firstPort + number - 1;
    const args = ["server", "--port", String(port), "--fsync", fsync, "--stop-with-stdin", "yes"];
    args.push("--data", directory, "--log-format", process.stdout.isTTY ? "text" : "json");
    args.push("--sentinel-port", String(sentinelPortOf(port)));
    if (joins && nodes > 1) {
      const peers = Array.from({ length: nodes }, (_, at) => {
        return `127.0.0.1:${derivedPort(firstPort + at, PEER_PORT_OFFSET)}`;
      });
      args.push("--join", peers.join(","));
    }
    // Each node has its own process group, so Ctrl-C reaches only this process, which then shuts
    // the nodes down. If this process is killed, the nodes stop because their standard input
    // closes.
    const child = spawn(process.execPath, [MAIN, ...args], {
      stdio: ["pipe", "pipe", "pipe", "ipc"],
      detached: true,
    });
    const state = { alive: true, hasId: false, hasReportedReady: false };
    const node: DevNode = { port, directory, child, tail: [], ...state };
    this.#nodes.push(node);
    this.#captureOutput(node);
    child.on("message", ({ kind }: StartupMessage) => {
      node.hasId = true;
      node.hasReportedReady ||= kind === "ready";
    });
    child.on("exit", (code, signal) => this.#onExit(node, code, signal));
    return node;
  }

  /** Keeps the last lines of a node's output, and prints every line if `--logs` is set. */
  #captureOutput(node: DevNode): void {
    for (const stream of [node.child.stdout!, node.child.stderr!]) {
      createInterface({ input: stream }).on("line", (line) => {
        if (this.#options.logs) process.stdout.write(`[${node.port}] ${line}\n`);
        node.tail.push(line);
        if (node.tail.length > TAIL_LINES) node.tail.shift();
      });
    }
  }

  #onExit(node: DevNode, code: number | null, signal: NodeJS.Signals | null): void {
    node.alive = false;
    const left = this.#nodes.filter((each) => each.alive).length;
    if (!this.#stopping) this.#reportExit(node, code, signal, left);
    if (left === 0) this.#exitCode.resolve(this.#stopping ? 0 : 1);
  }

  #reportExit(node: DevNode, code: number | null, signal: string | null, left: number): void {
    const how = signal === null ? `exited with code ${code}` : `was killed by ${signal}`;
    const needed = Math.floor(votersWanted(this.#options.nodes) / 2) + 1;
    const rest =
      left >= needed
        ? `${left} of ${this.#options.nodes} nodes are still running`
        : `${left} of ${this.#options.nodes} nodes are left, too few for a quorum`;
    process.stdout.write(`kvorum dev: the node on port ${node.port} ${how}; ${rest}\n`);
    // Use the full path, because `kvorum` is not on the PATH in a clone of the repository.
    const data = shellQuote(node.directory);
    const ports = `--port ${node.port} --sentinel-port ${sentinelPortOf(node.port)}`;
    const sync = this.#options.fsync === "always" ? "" : ` --fsync ${this.#options.fsync}`;
    const again = `${shellQuote(MAIN)} server ${ports}${sync} --data ${data}`;
    process.stdout.write(`  to restart it, run this in another terminal: ${again}\n`);
    if (signal === null && code !== 0) {
      for (const line of node.tail) process.stdout.write(`  [${node.port}] ${line}\n`);
    }
  }

  #stop(): void {
    if (this.#stopping) return this.#signalAll("SIGKILL");
    this.#stopping = true;
    this.#signalAll("SIGTERM");
    if (this.#nodes.every((node) => !node.alive)) this.#exitCode.resolve(0);
    setTimeout(() => this.#signalAll("SIGKILL"), STOP_MS_MAX).unref();
  }

  #signalAll(signal: NodeJS.Signals): void {
    for (const node of this.#nodes) if (node.alive) node.child.kill(signal);
  }

  /**
   * Resolves with true once all nodes are serving and the cluster has all its voters. Resolves with
   * false if a node exits or shutdown begins first.
   */
  async #whenReady(): Promise<boolean> {
    for (;;) {
      if (this.#stopping || this.#nodes.some((node) => !node.alive)) return false;
      const states = await Promise.all(this.#nodes.map((node) => this.#isReady(node)));
      if (states.every(Boolean)) return true;
      await pause(POLL_MS);
    }
  }

  async #isReady(node: DevNode): Promise<boolean> {
    if (!node.hasReportedReady) return false;
    const address = { host: "127.0.0.1", port: node.port, password: "", user: "", tls: null };
    try {
      const { leaderId, voters } = await withAddress(address, readRunningStatus);
      return leaderId !== 0 && voters === votersWanted(this.#options.nodes);
    } catch {
      // The node is not reachable yet. The caller polls again, and `#onExit` reports a crash.
      return false;
    }
  }

  #printReady(isReady: boolean): void {
    if (!isReady) return;
    const inOrder = this.#nodes.toSorted((left, right) => left.port - right.port);
    const ports = inOrder.map(({ port, child }) => `127.0.0.1:${port} (pid ${child.pid})`);
    const kept =
      this.#options.data === undefined ? "data is deleted on exit" : `data in ${this.#directory}`;
    process.stdout.write(`kvorum dev ready: ${ports.join(", ")}; ${kept}\n`);
    const urls = inOrder.map(
      ({ port }) => `http://127.0.0.1:${derivedPort(port, HTTP_PORT_OFFSET)}/`,
    );
    process.stdout.write(`dashboard: ${urls.join(" or ")}\n`);
    const sentinels = inOrder.map(({ port }) => `127.0.0.1:${sentinelPortOf(port)}`).join(", ");
    // The nodes inherit this process's environment.
    const name = process.env["KVORUM_SENTINEL_NAME"] || "mymaster";
    process.stdout.write(`sentinels: ${sentinels} (master name ${name})\n`);
  }
}

function sentinelPortOf(port: number): number {
  return derivedPort(port, SENTINEL_PORT_OFFSET);
}

/** Adds `kvorum dev` to the program. */
export function addDevCommand(program: Command): void {
  program
    .command("dev")
    .summary("run a local cluster for development")
    .description(
      "Starts each node as a separate process, on consecutive ports, and stops the nodes on " +
        "exit. Prints a line that contains `ready` when all nodes are serving and all voters " +
        "have joined.",
    )
    .option("--nodes <n>", "number of nodes, 1 to 9", readNodes, 3)
    .option("--port <port>", "client port of the first node", readFirstPort, 7000)
    .option("--data <dir>", "directory in which to keep the data (default: a temporary directory)")
    .addOption(
      new Option("--fsync <when>", "when to sync writes to disk, as for kvorum server")
        .choices(["always", "everysec", "no"])
        .default("always"),
    )
    .option("--logs", "print the server logs of the nodes", false)
    .addHelpText("after", EXAMPLES)
    .action(async (flags: DevOptions) => {
      process.exitCode = await new DevCluster(flags).run();
    });
}

const readNodes = numberParser("Expected a number from 1 to 9.", /^[1-9]$/);
const readFirstPort = numberParser("Expected a port number from 1 to 65500.", /^\d+$/, 1, 65_500);
