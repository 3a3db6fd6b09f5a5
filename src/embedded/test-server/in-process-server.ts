// Implements `TestServer`. It owns what outlasts a restart: the port, the files and the clock.
import { DbError } from "../../base/errors.ts";
import { type HostPlatform, hostPlatformOf } from "../../bootstrap/node-assembly.ts";
import type { NodeConfig } from "../../bootstrap/node-config.ts";
import { MemoryDisk } from "../../platform/system/memory-disk.ts";
import { NodeNetwork } from "../../platform/system/node-network.ts";
import { keepAlive } from "../../platform/system/process-hold.ts";
import { requireTestServerOptions } from "../check-options.ts";
import { HeldPort } from "../held-port.ts";
import { configOf, MEMORY_FILES, removeExpired } from "../node-lifecycle.ts";
import { type InitialSettings, resetState, settingsOf } from "./reset-state.ts";
import { ShiftedTime } from "./shifted-time.ts";
import type { TestServer, TestServerOptions } from "./start.ts";
import { StreamPositions } from "./stream-positions.ts";
import { TestNode } from "./test-node.ts";

const HOST = "127.0.0.1";
/** The start of the year 10000. */
const TIME_MS_MAX = 253_402_300_800_000;

export class InProcessServer implements TestServer {
  readonly url: string;
  readonly host: string = HOST;
  readonly port: number;
  readonly #held: HeldPort;
  readonly #config: NodeConfig;
  readonly #time = new ShiftedTime();
  readonly #positions = new StreamPositions();
  readonly #platform: HostPlatform;
  #node!: TestNode;
  #settings!: InitialSettings;
  /** Settles when the last call has ended. */
  #lastCall: Promise<unknown> = Promise.resolve();
  #closing: Promise<void> | null = null;

  private constructor(held: HeldPort, password: string) {
    const { port } = held;
    const { clock, scheduler } = this.#time;
    const login = password === "" ? "" : `:${encodeURIComponent(password)}@`;
    this.url = `redis://${login}${HOST}:${port}`;
    this.port = port;
    this.#held = held;
    this.#config = configOf("/memory", {
      listen: { port, password, peerPort: 0, standalone: true },
    });
    const files = { disk: new MemoryDisk(), nodeOptions: MEMORY_FILES };
    this.#platform = { ...hostPlatformOf(() => {}), ...files, clock, scheduler };
    // Test suites pass methods as hooks, as in `afterEach(server.reset)`.
    this.reset = this.reset.bind(this);
    this.advance = this.advance.bind(this);
    this.dropConnections = this.dropConnections.bind(this);
    this.restart = this.restart.bind(this);
    this.close = this.close.bind(this);
  }

  static async start(options: TestServerOptions): Promise<TestServer> {
    requireTestServerOptions(options);
    const { port = 0, password = "" } = options;
    const held = await HeldPort.open(new NodeNetwork({ isUnreferenced: true }), HOST, port);
    try {
      const server = new InProcessServer(held, password);
      await keepAlive(server.#openNode());
      server.#settings = settingsOf(server.#node.server);
      return server;
    } catch (error) {
      await held.close();
      throw error;
    }
  }

  reset(): Promise<void> {
    return this.#inOrder(async () => {
      await this.#node.settle();
      this.#time.rewind();
      this.#node.rewindClocks();
      await resetState(this.#node, this.#settings);
      this.#positions.onReset();
    });
  }

  advance(ms: number): Promise<void> {
    return this.#inOrder(async () => {
      const [node, time] = [this.#node, this.#time];
      if (typeof ms !== "number" || !(ms >= 0 && time.clock.wallMs() + ms < TIME_MS_MAX)) {
        const text =
          "advance() takes a number of milliseconds, from 0 up to the end of the year 9999";
        throw new DbError("BAD_CALL", text);
      }
      await node.settle();
      // A shard may have been added since the start.
      node.track(this.#positions);
      for (const stepMs of time.stepsOf(Math.ceil(ms))) {
        time.skip(stepMs);
        node.cluster.node.environment.clock.acceptSystemTime();
        await node.logTime();
        time.fireDue();
        await node.settle();
      }
      await removeExpired(node.cluster);
    });
  }

  dropConnections(): Promise<void> {
    return this.#inOrder(() => this.#node.dropConnections());
  }

  restart(): Promise<void> {
    return this.#inOrder(async () => {
      await this.#closeNode();
      await this.#openNode();
    });
  }

  close(): Promise<void> {
    this.#closing ??= this.#inOrder(async () => {
      await this.#held.close();
      await this.#closeNode();
    });
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #openNode(): Promise<void> {
    this.#node = await TestNode.open(this.#platform, this.#config);
    this.#node.track(this.#positions);
    this.#held.passTo(this.#node.server);
  }

  async #closeNode(): Promise<void> {
    this.#held.passTo(null);
    await this.#node.close();
    this.#time.cancelAll();
  }

  async #inOrder(work: () => Promise<void>): Promise<void> {
    if (this.#closing !== null) throw new DbError("CLOSED", "the test server is closed");
    const done = keepAlive(this.#lastCall.then(work));
    this.#lastCall = Promise.allSettled([done]);
    await done;
  }
}
