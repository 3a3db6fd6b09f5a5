// Connects the simulator's workloads to real nodes, for the nemesis and for the fault tests.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { NodeNetwork } from "../../src/platform/system/node-network.ts";
import { nodeScheduler } from "../../src/platform/system/node-scheduler.ts";
import { withDeadline } from "../../test/support/resp-connection.ts";
import { type ClientEnvironment, type SendResult, WorkloadClient } from "../workloads/client.ts";
import type { ClientProcess, OnReply } from "../workloads/connection.ts";

/** Matches the keys and idempotency tokens to which {@link RealClient.prefix} applies. */
const PREFIXED = /^(?:string:|counter:|list:|session:|token \d|counted once$)/;

export type Commands = readonly (readonly string[])[];

/** Returns the real Unix time in ms, from a monotonic clock. */
export function nowMs(): number {
  return performance.timeOrigin + performance.now();
}

export interface ClientOptions {
  /** Returns the ports to which a client may connect. It tries them in turn. */
  readonly ports: () => readonly number[];
  readonly replyTimeoutMs: number;
  /** The time after which `sendUntilOk` throws. */
  readonly stallMs: number;
  /** The index of the port to try first. By default, clients are distributed over the ports. */
  readonly firstPort?: number;
}

/** Creates clients, and reports their pipelines to observers. */
export class Clients {
  readonly observers: ((commands: Commands, result: SendResult) => void)[] = [];
  readonly process: ClientProcess = { network: new NodeNetwork(), scheduler: nodeScheduler };
  isClosed = false;
  readonly #random: SimRandom;
  readonly #defaults: ClientOptions;
  #clients = 0;
  #connections = 0;

  constructor(random: SimRandom, defaults: ClientOptions) {
    this.#random = random;
    this.#defaults = defaults;
  }

  create(overrides: Partial<ClientOptions> = {}): RealClient {
    const options = { ...this.#defaults, ...overrides };
    let next = options.firstPort ?? this.#clients++;
    const environment: ClientEnvironment = {
      process: this.process,
      random: this.#random.fork(),
      servers: () => {
        const ports = options.ports();
        return [{ host: "127.0.0.1", port: ports[next++ % ports.length]! }];
      },
      nowMs,
      nextClientNumber: () => ++this.#connections,
      replyTimeoutMs: options.replyTimeoutMs,
      faultFreeId: () => null,
      onCompleted: (result, { commands }) => {
        for (const observer of this.observers) observer(commands, result);
      },
    };
    return new RealClient(environment, this, options.stallMs);
  }
}

export class RealClient extends WorkloadClient {
  /** Gives a workload a fresh set of keys in a cluster that already has those of another. */
  prefix = "";
  /** Whether the last pipeline got no replies. */
  isLost = false;
  readonly #clients: Clients;
  readonly #stallMs: number;

  constructor(environment: ClientEnvironment, clients: Clients, stallMs: number) {
    super(environment);
    this.#clients = clients;
    this.#stallMs = stallMs;
  }

  /** Never resolves once the clients are closed, which ends every retry loop. */
  override sleep(ms: number): Promise<void> {
    return this.#clients.isClosed ? new Promise(() => {}) : super.sleep(ms);
  }

  override sendUntilOk(...commands: Commands): Promise<SendResult> {
    const what = commands.at(-1)!.slice(0, 3).join(" ").slice(0, 60);
    return this.unlessStalled(what, super.sendUntilOk(...commands));
  }

  /** Rejects if the retries of a request take longer than `stallMs`. */
  unlessStalled<T>(what: string, retries: Promise<T>): Promise<T> {
    return withDeadline(retries, this.#stallMs, `${what} was not served`);
  }

  override async sendWithCallback(
    onReply: OnReply | undefined,
    ...commands: Commands
  ): Promise<SendResult> {
    const prefixed = (word: string): string => (PREFIXED.test(word) ? this.prefix + word : word);
    const own = this.prefix === "" ? commands : commands.map((words) => words.map(prefixed));
    const result = await super.sendWithCallback(onReply, ...own);
    this.isLost = result.replies === null;
    return result;
  }
}
