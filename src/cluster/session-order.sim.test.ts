// Tests pipelining connections while leaders are killed, paused, partitioned or transferred. The
// commands of one connection must take effect exactly once, in the order in which they were sent.
import assert from "node:assert/strict";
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
/** The shortest time between faults, during which every machine has a client that sends. */
const CALM_MS_MIN = 200;
const SUCCESSES_MIN = (ROUNDS * CALM_MS_MIN * MACHINES.length) / SEND_EVERY_MS;

interface SentCommand {
  /** The token that the command appends, or null for a read. */
  readonly token: string | null;
  /** Null until the reply arrives. */
  reply: string | null;
  waitedMs: number;
}

/** A client that appends numbered tokens to its own key, and reads the key periodically. */
class Streamer {
  readonly key: string;
  readonly machine: number;
  /** Whether its machine was killed, so that its last commands may have no reply. */
  isKilled = false;
  readonly #commands: SentCommand[] = [];
  readonly #cluster: SimCluster;
  readonly #client: SimClient;

  constructor(key: string, machine: number, cluster: SimCluster) {
    this.key = key;
    this.machine = machine;
    this.#cluster = cluster;
    this.#client = cluster.client(machine);
  }

  send(): void {
    const place = this.#commands.length;
    const token = place % READ_EVERY === READ_EVERY - 1 ? null : tokenOf(place);
    const command: SentCommand = { token, reply: null, waitedMs: 0 };
    this.#commands.push(command);
    const { world } = this.#cluster;
    const sentMs = world.nowMs;
    const args = token === null ? ["GET", this.key] : ["APPEND", this.key, token];
    void this.#client
      .run(...args)
      .then((reply) => Object.assign(command, { reply, waitedMs: world.nowMs - sentMs }));
  }

  /**
   * Checks every command against the key's final value, which also shows whether a write with an
   * unknown outcome has run. Returns the number of successful replies.
   */
  check(finalReply: string): number {
    const final = finalReply.split("\r\n")[1]!;
    let value = "";
    let successes = 0;
    for (const [place, { token, reply, waitedMs }] of this.#commands.entries()) {
      const name = `${this.key}: reply ${place}`;
      assert(reply !== null || this.isKilled, `${name} is missing`);
      assert(waitedMs <= REPLY_MS_MAX, `${name} took ${waitedMs} ms`);
      if (reply === null || reply.startsWith("-UNCERTAIN")) {
        if (token !== null && final.startsWith(token, value.length)) value += token;
      } else if (!reply.startsWith("-")) {
        value += token ?? "";
        const expected = token === null ? bulkOf(value) : `:${value.length}\r\n`;
        assert.equal(
          reply,
          expected,
          `${name} is ${reply.slice(0, 20)}, not ${value.length} bytes`,
        );
        successes++;
      }
    }
    assert.equal(finalReply, bulkOf(value));
    return successes;
  }
}

function bulkOf(value: string): string {
  return value === "" ? "$-1\r\n" : `$${value.length}\r\n${value}\r\n`;
}

function tokenOf(number: number): string {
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
    const timers = { stopped: false };
    const begin = (machine: number): void => {
      all.push(new Streamer(`key:${all.length}`, machine, cluster));
    };
    const beat = (): void => {
      if (timers.stopped) return;
      for (const streamer of all.filter(({ isKilled }) => !isKilled)) {
        // While the machine is paused, commands wait in its socket.
        world.host(`n${streamer.machine}`).process!.deliver(() => streamer.send());
      }
      world.schedule(SEND_EVERY_MS, beat);
    };
    for (const machine of MACHINES) begin(machine);
    beat();
    for (let round = 0; round < ROUNDS; round++) {
      const leader = await cluster.untilLeader();
      await world.advance(CALM_MS_MIN + (world.random.uint32() % 300));
      const kind = world.random.uint32() % 4;
      if (kind === 3) for (const streamer of all) streamer.isKilled ||= streamer.machine === leader;
      await injectFault(cluster, leader, kind);
      if (kind === 3) begin(leader);
    }
    timers.stopped = true;
    await world.advance(REPLY_MS_MAX);
    await cluster.untilConverged();
    let successes = 0;
    for (const streamer of all)
      successes += streamer.check(await cluster.run(cluster.leader(), "GET", streamer.key));
    expect(successes).toBeGreaterThanOrEqual(SUCCESSES_MIN);
    expect(new Set(cluster.digests()).size).toBe(1);
  });
});
