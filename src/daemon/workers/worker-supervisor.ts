// The supervisor process of `--workers N`. It starts the workers, restarts them if they die, and
// stops them together. Clients connect to one port, and it distributes their connections among the
// workers.
import cluster, { type Worker } from "node:cluster";
import { type NodeLog, openLog } from "../node-log.ts";
import type { ServerConfig } from "../config/server-config.ts";
import { handleSignals } from "../signals.ts";
import { type FromWorker, WorkerQueryRelay, type WorkerLink } from "./worker-queries.ts";
import {
  describeOptionalPorts,
  type StartupMessage,
  notifyParent,
  printReady,
} from "../startup-messages.ts";

/** The configuration that a worker receives at startup. */
export interface WorkerStartConfig {
  readonly config: ServerConfig;
  /** The source of each explicitly set setting, by its CONFIG name. */
  readonly sources: ReadonlyMap<string, string>;
}

/** The range of the exponential backoff before a worker is restarted. */
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 10_000;
/** The backoff is reset for a worker that has served for this long. */
const STABLE_MS = 60_000;
/** Process managers kill a process after 10 s. */
const SHUTDOWN_MS_MAX = 9_000;

/** The state of one worker, which persists across restarts of its process. */
interface WorkerState {
  readonly startConfig: WorkerStartConfig;
  readonly number: number;
  worker: Worker | null;
  /** 0 if the worker has never served. */
  nodeId: number;
  readyMs: number;
  pauseMs: number;
}

/**
 * Requests the configuration from the parent with the message `order`. The parent waits for this
 * request, because a message could be lost before the worker listens.
 */
export function requestWorkerConfig(): Promise<WorkerStartConfig> {
  return new Promise((resolve) => {
    process.once("message", (startConfig) => resolve(startConfig as WorkerStartConfig));
    process.send!("order");
  });
}

/** Supervises one worker process per configuration. */
export class WorkerSupervisor {
  readonly #states: readonly WorkerState[];
  readonly #logger: NodeLog;
  readonly #config: ServerConfig;
  readonly #relay = new WorkerQueryRelay();
  /**
   * The other workers get their configuration only when worker 1 has locked the data directory.
   * Otherwise, two servers that start together could each lock some directories, and both fail.
   */
  #afterLock: (() => void)[] | null = [];
  #isStopping = false;
  #hasAnnouncedReady = false;
  #status = 0;
  readonly #ended = Promise.withResolvers<number>();

  constructor(configs: readonly ServerConfig[], sources: WorkerStartConfig["sources"]) {
    this.#config = configs[0]!;
    this.#logger = openLog(this.#config);
    this.#states = configs.map((config, at) => ({
      startConfig: { config, sources },
      number: at + 1,
      worker: null,
      nodeId: 0,
      readyMs: 0,
      pauseMs: PAUSE_MS_MIN,
    }));
  }

  /** Starts the workers. Resolves with the exit code when all have exited. */
  run(): Promise<number> {
    // Advanced serialization preserves maps and byte arrays.
    // The workers do not inherit the arguments, which may contain a password.
    cluster.setupPrimary({ serialization: "advanced", silent: true, args: ["server"] });
    const requestShutdown = handleSignals(() => this.#stop());
    if (this.#config.stopWithStdin) process.stdin.resume().on("close", requestShutdown);
    for (const state of this.#states) this.#start(state);
    return this.#ended.promise;
  }

  #start(state: WorkerState): void {
    const worker = cluster.fork();
    state.worker = worker;
    state.readyMs = 0;
    // Ignore errors. Sending fails if the worker has just died, which its `exit` event reports.
    const send = (message: object, onSent = (): void => {}): void =>
      void worker.send(message, onSent);
    const link: WorkerLink = { number: state.number, send };
    worker.on("message", (message: FromWorker | StartupMessage | "order") => {
      if (message === "order") this.#admit(state, () => send(state.startConfig));
      else if (state.worker !== worker || message.kind === "member") return;
      else if (message.kind === "locked") this.#onLocked();
      else if (message.kind === "ready") this.#onReady(state, message.nodeId, message.cluster);
      else this.#relay.receive(link, message);
    });
    worker.process.stderr!.pipe(process.stderr, { end: false });
    worker.process.stdout!.pipe(process.stdout, { end: false });
    worker.on("exit", (code, signal) => {
      this.#relay.leave(link);
      this.#onExit(state, code, signal);
    });
  }

  #admit({ number }: WorkerState, sendConfig: () => void): void {
    if (number === 1 || this.#afterLock === null) sendConfig();
    else this.#afterLock.push(sendConfig);
  }

  #onLocked(): void {
    for (const sendConfig of this.#afterLock ?? []) sendConfig();
    this.#afterLock = null;
  }

  #onReady(state: WorkerState, nodeId: number, clusterId: string): void {
    state.nodeId = nodeId;
    state.readyMs = performance.now();
    const nodes = this.#states.map((each) => each.nodeId);
    if (this.#hasAnnouncedReady || nodes.includes(0)) {
      if (this.#hasAnnouncedReady) this.#logger.info({ node: nodeId }, "worker process restarted");
      return;
    }
    this.#hasAnnouncedReady = true;
    notifyParent({ kind: "ready", nodeId, cluster: clusterId });
    const members = `nodes ${nodes.join(", ")} of cluster ${clusterId}`;
    const identity = `${nodes.length} workers: ${members}, ${describeOptionalPorts(this.#config)}`;
    printReady(this.#config, identity);
  }

  #onExit(state: WorkerState, code: number | null, signal: string | null): void {
    state.worker = null;
    const hasServed = state.readyMs > 0;
    if (!this.#isStopping) {
      // SHUTDOWN (exit code 0) applies to all workers. A worker that fails before it has ever
      // served needs an operator, unless a signal killed it.
      if (code === 0 || (state.nodeId === 0 && signal === null)) {
        this.#status = code ?? 1;
        this.#stop();
      } else this.#restart(state, hasServed, signal ?? `exit status ${code}`);
    }
    if (this.#isStopping && this.#states.every(({ worker }) => worker === null)) {
      this.#ended.resolve(this.#status);
    }
  }

  #restart(state: WorkerState, hasServed: boolean, end: string): void {
    const isStable = hasServed && performance.now() - state.readyMs > STABLE_MS;
    if (isStable) state.pauseMs = PAUSE_MS_MIN;
    const { pauseMs, nodeId, number } = state;
    const fields = { worker: number, node: nodeId, end, pauseMs };
    this.#logger.error(fields, "worker process exited: restarting it");
    state.pauseMs = Math.min(PAUSE_MS_MAX, pauseMs * 2);
    setTimeout(() => {
      if (!this.#isStopping) this.#start(state);
    }, pauseMs);
  }

  /** Stops all workers concurrently. A second call kills them without a graceful shutdown. */
  #stop(): void {
    const signal = this.#isStopping ? "SIGKILL" : "SIGTERM";
    const isFirst = !this.#isStopping;
    this.#isStopping = true;
    for (const { worker } of this.#states) worker?.process.kill(signal);
    if (this.#states.every(({ worker }) => worker === null)) this.#ended.resolve(this.#status);
    if (isFirst)
      setTimeout(() => this.#stop(), this.#config.shutdownDelayMs + SHUTDOWN_MS_MAX).unref();
  }
}
