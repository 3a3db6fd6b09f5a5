// The reference of simulated runs: one Kvorum node with one shard in memory. It is not part of the
// fleet, so no fault reaches it, and its clients call it in its own process.
import { newIdentity, saveIdentity } from "../../src/cluster/data-dir/identity.ts";
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import { LocalClient } from "../../src/server/local-client.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import type { Fleet } from "../cluster/fleet.ts";
import {
  DATA_DIRECTORY,
  openServer,
  type RunningServer,
  type ServerKnobs,
} from "../cluster/server.ts";
import type { ReferenceConnection } from "./comparison.ts";
import type { Reference } from "./workload.ts";

const SETTINGS: ServerKnobs = {
  ...defaultNodeOptions,
  sync: "no",
  segmentBytes: 256 * 1024,
  onDisk: "none",
  downAfterMs: 60_000,
  maxMemoryBytes: 0,
  maxMemoryPolicy: "noeviction",
  iterationMs: 0,
};

export class SimulatedReference implements Reference {
  readonly dialect = "kvorum";
  readonly #world: SimWorld;
  readonly #subject: Fleet | undefined;
  readonly #name: string;
  #server: Promise<RunningServer> | null = null;
  /**
   * Pipelines run one at a time, because another client's deletion can abort a transaction that
   * watches a missing key.
   */
  #previous: Promise<unknown> = Promise.resolve();

  /**
   * @param subject The cluster whose hash seed, and thus order of fields, the node adopts.
   * @param name The name of the host. Each reference in a world needs its own.
   */
  constructor(world: SimWorld, subject?: Fleet, name: string = "reference") {
    this.#name = name;
    this.#world = world;
    this.#subject = subject;
  }

  async connect(): Promise<ReferenceConnection> {
    const { resp } = await (this.#server ??= this.#start());
    const client = new LocalClient(resp, { remote: this.#name, user: "default" });
    return {
      send: (commands) => {
        const encoded = commands.map((words) => words.map((word) => Buffer.from(word, "latin1")));
        const replies = this.#previous.then(() => client.callAll(encoded));
        this.#previous = replies;
        return replies;
      },
      close: () => client.close(),
    };
  }

  /** Ends the node's process, whose timers would cost CPU time for the rest of the run. */
  close(): void {
    this.#world.host(this.#name).kill();
  }

  async #start(): Promise<RunningServer> {
    // Only a running machine can tell the hash seed, and a fault may have stopped all of them.
    while (this.#subject?.serving.length === 0) await this.#pause();
    const host = this.#world.host(this.#name);
    host.storage.latencyMs = { min: 0, max: 0 };
    const process = host.start();
    const hashSeed = this.#subject?.serving[0]!.server!.cluster.node.identity.hashSeed ?? [1, 2];
    await process.disk.makeDirectory(DATA_DIRECTORY);
    await saveIdentity(process.disk, DATA_DIRECTORY, { ...newIdentity(process.random), hashSeed });
    const messages = new MessageFaults(new SimRandom(0));
    const alone = { join: [], bootstrapExpect: 0, zone: "" };
    const server = await openServer(host, process, alone, SETTINGS, messages, {
      onLine() {},
      onLink() {},
      onFatal(error) {
        throw error;
      },
    });
    while (!server.cluster.node.system.replica.serving) await this.#pause();
    return server;
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => void this.#world.schedule(1, resolve));
  }
}
