// The base test fixture: a simulated cluster without faults, and a separate machine for its
// clients.
import { expect } from "vitest";
import { defaultNodeOptions } from "../../../src/cluster/node-environment.ts";
import type { SimProcess } from "../../../src/platform/simulated/sim-process.ts";
import { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import { SimWorld } from "../../../src/platform/simulated/sim-world.ts";
import type { ReplyValue } from "../../../src/resp/reply-reader.ts";
import { LocalClient } from "../../../src/server/local-client.ts";
import { MessageFaults } from "../../../src/transport/testing/message-faults.ts";
import { generatePlan } from "../../run/plan.ts";
import { Fleet } from "../fleet.ts";
import type { Machine, MachineEvents } from "../machine.ts";
import type { ServerKnobs } from "../server.ts";

export type PlainValue = string | number | null | PlainValue[];

export function plain(reply: ReplyValue): PlainValue {
  if ("items" in reply) return reply.items.map(plain);
  if ("bytes" in reply) return reply.bytes.toString();
  return "text" in reply ? reply.text : null;
}

/** Returns a reply as text, with spaces between its items. */
export function textOf(value: ReplyValue): string {
  if ("items" in value) return value.items.map(textOf).join(" ");
  return "bytes" in value ? value.bytes.toString() : "text" in value ? value.text : value.kind;
}

export class ClusterFixture {
  readonly world: SimWorld;
  readonly knobs: ServerKnobs;
  readonly fleet: Fleet;
  readonly process: SimProcess;
  /** The log messages of all servers. */
  readonly lines: string[] = [];
  /** Unless this is set, a server that exits fails the test. */
  allowsExits = false;

  protected constructor(
    knobs: Partial<ServerKnobs>,
    world: SimWorld = new SimWorld(1),
    prefix?: string,
  ) {
    const clientHost = world.host("beside");
    this.world = world;
    this.process = clientHost.process ?? clientHost.start();
    const defaults = { ...defaultNodeOptions, segmentBytes: 256 * 1024, maxMemoryBytes: 0 };
    this.knobs = { ...generatePlan(1, 3).knobs, ...defaults, iterationMs: 0.01, ...knobs };
    const messages = new MessageFaults(new SimRandom(1));
    const events: MachineEvents = {
      onLine: (_machine, _level, message) => void this.lines.push(message),
      onTerminating: () => {},
      onExit: (_machine, { error }) => {
        if (!this.allowsExits) expect.fail(`a server ends: ${error.message}`);
      },
    };
    this.fleet = new Fleet(this.world, { knobs: this.knobs, messages }, events, prefix);
  }

  static async of(nodes: number, knobs: Partial<ServerKnobs> = {}): Promise<ClusterFixture> {
    const site = new ClusterFixture(knobs);
    await site.fleet.form(nodes, false);
    await site.advance(500);
    return site;
  }

  async advance(ms: number): Promise<void> {
    await this.world.runUntil(() => false, ms);
  }

  async until(isDone: () => boolean): Promise<void> {
    if (!(await this.world.runUntil(isDone, 60_000))) throw new Error("not within a minute");
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.world.settle(work, 120_000);
  }

  clientAt({ server }: Machine): LocalClient {
    return new LocalClient(server!.resp, { remote: "test", user: "default" });
  }

  async sendTo(machine: Machine, ...args: string[]): Promise<PlainValue> {
    const client = this.clientAt(machine);
    const reply = plain(await this.run(client.call(...args)));
    client.close();
    return reply;
  }
}
