// Tests pipelining connections while leaders are killed, paused, partitioned or transferred. The
// commands of one connection must take effect exactly once, in the order in which they were sent.
import { describe, expect, test } from "vitest";
import { SimCluster } from "./testing/sim-cluster.ts";
import type { SimClient } from "./testing/sim-cluster.ts";

const SEEDS = [1, 2, 3, 4, 5, 6];
const MACHINES = [1, 2, 3];
const ROUNDS = 6;
const SEND_EVERY_MS = 4;
const READ_EVERY = 4;
const TOKEN_CHARACTERS = 6;
/** Every reply arrives within this time, whatever the faults. */
const REPLY_MS_MAX = 12_000;

/** A client that appends numbered tokens to its own key, and reads the key periodically. */
class Streamer {
  readonly key: string;
  readonly machine: number;
  /** The commands that were sent. `reply` is null until the reply arrives. */
  readonly commands: { readonly isRead: boolean; reply: string | null }[] = [];
  readonly #client: SimClient;
  #tokens = 0;

  constructor(key: string, machine: number, client: SimClient) {
    this.key = key;
    this.machine = machine;
    this.#client = client;
  }

  send(): void {
    const isRead = this.commands.length % READ_EVERY === READ_EVERY - 1;
    const command: Streamer["commands"][number] = { isRead, reply: null };
    this.commands.push(command);
    const args = isRead ? ["GET", this.key] : ["APPEND", this.key, token(this.#tokens++)];
    void this.#client.run(...args).then((reply) => (command.reply = reply));
  }

  /**
   * Returns the violations in the replies and the final value. The check stops at the first unknown
   * outcome.
   */
  violations(value: string): string[] {
    let tokens = 0;
    for (const [place, { isRead, reply }] of this.commands.entries()) {
      // The machine was killed or the outcome is uncertain, so the later replies cannot be
      // predicted.
      if (reply === null || reply.startsWith("-")) return [];
      if (!isRead) tokens++;
      const bytes = Number(/\d+/.exec(reply)?.[0] ?? 0);
      const expected = tokens * TOKEN_CHARACTERS;
      if (bytes !== expected) {
        return [`${this.key}: reply ${place} is ${reply.slice(0, 20)}, not ${expected} bytes`];
      }
      if (!isRead && !value.startsWith(token(tokens - 1), expected - TOKEN_CHARACTERS)) {
        return [`${this.key}: ${value.slice(0, expected)} at the end`];
      }
    }
    return [];
  }
}

function token(number: number): string {
  return `${String(number).padStart(TOKEN_CHARACTERS - 1, "0")},`;
}

/** Transfers, pauses, partitions or kills the leader, and then heals the fault. */
async function injectFault(cluster: SimCluster, leader: number, kind: number): Promise<void> {
  const { world } = cluster;
  const { random } = world;
  const host = world.host(`n${leader}`);
  const lengthMs = 100 + (random.uint32() % 2_000);
  if (kind === 0) {
    await world.settle(cluster.machine(leader).node!.handOver(2_000));
  } else if (kind === 1) {
    host.process!.pause();
    await cluster.world.advance(lengthMs);
    host.process!.resume();
  } else if (kind === 2) {
    const others = MACHINES.filter((number) => number !== leader);
    for (const other of others) world.fabric.cut(`n${leader}`, `n${other}`);
    await world.advance(lengthMs);
    world.fabric.healAll();
  } else {
    cluster.kill(leader);
    await world.advance(lengthMs);
    cluster.boot(leader);
    await cluster.until("it is back", () => cluster.machine(leader).node !== null);
  }
}

describe("the commands of one connection", () => {
  test.each(SEEDS)("keep their order across leader changes, seed %i", async (seed) => {
    const cluster = new SimCluster(seed);
    await cluster.form(3, 3);
    const { world } = cluster;
    const all: Streamer[] = [];
    let open: Streamer[] = [];
    const timers = { stopped: false };
    const begin = (machine: number): void => {
      const streamer = new Streamer(`key:${all.length}`, machine, cluster.client(machine));
      all.push(streamer);
      open.push(streamer);
    };
    const beat = (): void => {
      if (timers.stopped) return;
      for (const streamer of open) {
        // While the machine is paused, commands wait in its socket.
        world.host(`n${streamer.machine}`).process!.deliver(() => streamer.send());
      }
      world.schedule(SEND_EVERY_MS, beat);
    };
    for (const machine of MACHINES) begin(machine);
    beat();
    for (let round = 0; round < ROUNDS; round++) {
      const leader = await cluster.untilLeader();
      await world.advance(200 + (world.random.uint32() % 300));
      const kind = world.random.uint32() % 4;
      if (kind === 3) open = open.filter(({ machine }) => machine !== leader);
      await injectFault(cluster, leader, kind);
      if (kind === 3) begin(leader);
    }
    timers.stopped = true;
    await world.advance(REPLY_MS_MAX);
    await cluster.untilConverged();
    const found: string[] = [];
    for (const streamer of all) {
      const reply = await cluster.run(cluster.leader(), "GET", streamer.key);
      found.push(...streamer.violations(reply.slice(reply.indexOf("\n") + 1, -2)));
    }
    expect(found).toEqual([]);
    expect(new Set(cluster.digests()).size).toBe(1);
  });
});
