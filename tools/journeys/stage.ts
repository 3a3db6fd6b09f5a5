// A simulated cluster with the default settings, and a client connected to its leader.
import { SLOT_COUNT } from "../../src/base/slot.ts";
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import { spreadPlan } from "../../src/cluster/sharding/shard-plan.ts";
import type { Connection } from "../../src/platform/network.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import { encodeCommand } from "../../src/resp/command-encoder.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { Fleet } from "../../sim/cluster/fleet.ts";
import { CLIENT_PORT } from "../../sim/cluster/server.ts";
import { drawPlan } from "../../sim/run/plan.ts";

/** A command, and the cluster that it is sent to. */
export interface Journey {
  readonly name: string;
  readonly nodes: number;
  readonly shards: number;
  readonly command: readonly string[];
}

const CONNECT_MS = 1_000;
/** Until a new cluster has nothing left to do. */
const SETTLE_MS = 3_000;
/** What follows the reply belongs to the command: followers apply it, lent keys go back. */
const AFTERMATH_MS = 10;

/** The client runs no code of the product while it asks. */
export class Stage {
  readonly world: SimWorld = new SimWorld(1);
  readonly #request: Buffer;
  #connection: Connection | null = null;
  #reply = "";

  private constructor(command: readonly string[]) {
    this.#request = encodeCommand(command);
  }

  /** The key `a` is there. */
  static async open({ nodes, shards, command }: Journey): Promise<Stage> {
    const stage = new Stage(command);
    const { world } = stage;
    const plain = { onDisk: "none", maxMemoryBytes: 0, turnMs: 0.01 } as const;
    const knobs = { ...drawPlan(1, nodes).knobs, ...defaultNodeOptions, ...plain };
    const nobody = { onLine() {}, onEnding() {}, onGoing() {} };
    const fleet = new Fleet(
      world,
      { knobs, messages: new MessageFaults(new SimRandom(1)) },
      nobody,
    );
    await fleet.form(nodes, false);
    if (shards > 1) await divide(fleet, shards);
    await world.advance(SETTLE_MS);
    await stage.#connect(fleet.leader!.name);
    await stage.#ask(encodeCommand(["SET", "a", "0"]));
    return stage;
  }

  /** Sends the journey's command once. @throws Error when it is refused or not answered. */
  async run(): Promise<void> {
    await this.#ask(this.#request);
    await this.world.advance(AFTERMATH_MS);
  }

  async #connect(host: string): Promise<void> {
    const connecting = this.world.network("client").connect(host, CLIENT_PORT, CONNECT_MS, () => ({
      onData: (bytes, _view, length) => {
        this.#reply += Buffer.from(bytes.subarray(0, length)).toString();
      },
      onDrain() {},
      onClose() {},
    }));
    this.#connection = await this.world.settle(connecting);
  }

  async #ask(request: Buffer): Promise<void> {
    this.#reply = "";
    this.#connection!.write(request);
    const isAnswered = await this.world.runUntil(() => this.#reply.endsWith("\r\n"));
    if (!isAnswered || this.#reply.startsWith("-")) throw new Error(`the reply: "${this.#reply}"`);
  }
}

async function divide(fleet: Fleet, shards: number): Promise<void> {
  const nodes = fleet.machines.map(({ server }) => server!.cluster.node);
  const ids = nodes.map(({ identity }) => identity.nodeId);
  for (const node of nodes) node.sharding.mayMove = true;
  const { sharding } = fleet.leader!.server!.cluster.node;
  await fleet.world.settle(sharding.change((plan) => spreadPlan(plan, shards, ids)));
  const isDivided = await fleet.world.runUntil(() =>
    nodes.every((node) =>
      [...node.shards.values()].every(
        ({ replica }) => replica.applier.keyspace.ownership.count === SLOT_COUNT / shards,
      ),
    ),
  );
  if (!isDivided) throw new Error(`the cluster was not divided into ${shards} shards`);
}
