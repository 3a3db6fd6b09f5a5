// Tests that the table of replies to forwarded writes stays small, and is bounded if it cannot be
// cleaned up.
import { afterEach, expect, test } from "vitest";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { SimClient, SimCluster } from "../testing/sim-cluster.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

const MACHINES = [1, 2, 3];
const VALUE = "x".repeat(230);
const WRITES = 50;

afterEach(() => changeLimits({}));

/** Three nodes, with short-lived clients that connect to a follower. */
class ShortLivedClients {
  readonly cluster = new SimCluster(1);
  #follower = 0;
  #count = 0;

  async begin(): Promise<this> {
    await this.cluster.form(3, 3);
    this.#follower = MACHINES.find((number) => number !== this.cluster.leader())!;
    return this;
  }

  /** Sends one pipeline from a client that then disconnects. Returns the last reply. */
  async runClient(): Promise<string> {
    const machine = this.cluster.machine(this.#follower);
    const { identities } = machine.node!.node.replicas;
    const client = new SimClient(machine, identities.ofClient(++this.#count));
    const replies = Array.from({ length: WRITES }, () => client.run("GETSET", "key", VALUE));
    const last = (await this.cluster.world.settle(Promise.all(replies))).at(-1)!;
    identities.clients.disconnect({ sessionId: client.sessionId, openOperations: 0 }, 0);
    return last;
  }

  /** The size of the largest reply table. */
  get bytes(): number {
    const nodes = MACHINES.map((number) => this.cluster.machine(number).node!.node);
    return Math.max(
      ...nodes.map(({ system }) => internalsOf(system.replica).applier.sessions.bytes),
    );
  }
}

test("all nodes drop the replies of disconnected clients within seconds", async () => {
  const clients = await new ShortLivedClients().begin();
  for (let count = 0; count < 40; count++) await clients.runClient();
  expect(clients.bytes).toBeGreaterThan(40 * WRITES * VALUE.length);
  await clients.cluster.world.advance(3_000);
  expect(clients.bytes).toBeLessThan(200);
});

test("a full reply table rejects forwarded writes until space is freed", async () => {
  changeLimits({ sessionTableBytesMax: 64 * 1024 });
  const clients = await new ShortLivedClients().begin();
  const replies: string[] = [];
  for (let count = 0; count < 20; count++) replies.push(await clients.runClient());
  expect(replies.at(-1)).toMatch(/^-BUSY too many replies/);
  expect(clients.bytes).toBeLessThan(limits.sessionTableBytesMax + 2 * WRITES * VALUE.length);
  const { cluster } = clients;
  expect(await cluster.run(cluster.leader(), "SET", "key", "own")).toBe("+OK\r\n");
  await cluster.world.advance(3_000);
  expect(await clients.runClient()).toContain(VALUE);
});
