// Tests deep pipelines through followers while the leader is killed, paused or partitioned. The
// number of operations in flight stays bounded, and every command succeeds exactly once and in
// order.
import { describe, expect, test } from "vitest";
import type { NodeOptions } from "./node-environment.ts";
import { SimCluster } from "./testing/sim-cluster.ts";
import { seedsFrom } from "../../test/support/scale.ts";

const NODE: Partial<NodeOptions> = { sync: "always" };
const CLIENTS = 6;
const COMMANDS = 6_000;
/**
 * One of three nodes' share of the operations in flight, and the minimum that each session gets
 * regardless of the others.
 */
const NODE_MAX = 16_384;
const SESSION_MIN = 16;

/** Sends commands like a session, which pauses at the node's limit of operations in flight. */
class Sender {
  readonly replies: string[] = [];
  readonly #cluster: SimCluster;
  readonly #number: number;
  readonly #client;
  readonly #key: string;
  #issued = 0;
  #paused = false;

  constructor(cluster: SimCluster, number: number, key: string) {
    this.#cluster = cluster;
    this.#number = number;
    this.#client = cluster.client(number);
    this.#key = key;
  }

  get open(): number {
    return this.#issued - this.replies.length;
  }

  get done(): boolean {
    return this.replies.length === COMMANDS;
  }

  send(): void {
    while (!this.#paused && this.#issued < COMMANDS) {
      this.#issued++;
      void this.#client.run("incr", this.#key).then((reply) => {
        this.replies.push(reply);
        if (this.open <= this.#openMax() / 2) this.#paused = false;
        this.send();
        return reply;
      });
      if (this.open >= this.#openMax()) this.#paused = true;
    }
  }

  #openMax(): number {
    return this.#cluster.machine(this.#number).node?.node.router.openMax ?? 0;
  }
}

type Fault = "none" | "kill" | "pause" | "cut";

async function flood(seed: number, fault: Fault): Promise<{ wrong: string[]; most: number }> {
  const cluster = new SimCluster(seed);
  await cluster.form(3, 3, NODE);
  await cluster.untilConverged();
  const { world } = cluster;
  const leader = cluster.leader();
  const followers = [1, 2, 3].filter((number) => number !== leader);
  const senders = Array.from(
    { length: CLIENTS },
    (_, at) => new Sender(cluster, followers[at % 2]!, `key:${at}`),
  );
  let most = 0;
  const watch = (): void => {
    for (const side of [0, 1]) {
      const open = senders.filter((_, at) => at % 2 === side).map((sender) => sender.open);
      most = Math.max(
        most,
        open.reduce((sum, each) => sum + each, 0),
      );
    }
  };
  for (const sender of senders) sender.send();
  const host = world.host(`n${leader}`);
  await world.runUntil(() => {
    watch();
    return senders[0]!.replies.length > 200 + (world.random.uint32() % 1_000);
  });
  if (fault === "kill") cluster.kill(leader);
  if (fault === "pause") host.process!.pause();
  if (fault === "cut") for (const each of followers) world.fabric.cut(`n${leader}`, `n${each}`);
  await world.advance(300 + (world.random.uint32() % 1_500));
  if (fault === "pause") host.process!.resume();
  if (fault === "cut") world.fabric.healAll();
  await cluster.until("all replies", () => {
    watch();
    return senders.every((sender) => sender.done);
  });
  const right = Array.from({ length: COMMANDS }, (_, at) => `:${at + 1}\r\n`).join("");
  const wrong = senders.flatMap(({ replies }, at) =>
    replies.join("") === right ? [] : [`seed ${seed}, client ${at}: ${firstError(replies)}`],
  );
  return { wrong, most };
}

function firstError(replies: readonly string[]): string {
  const at = replies.findIndex((reply, place) => reply !== `:${place + 1}\r\n`);
  return `reply ${at} is ${replies[at]}`;
}

describe("a flood of writes through followers", () => {
  test.each(["none", "kill", "pause", "cut"] as const)(
    "is applied in order and exactly once (fault: %s)",
    async (fault) => {
      for (const seed of seedsFrom(1, fault === "none" ? 1 : 3, 1)) {
        const { wrong, most } = await flood(seed, fault);
        expect(wrong).toEqual([]);
        expect(most).toBeLessThanOrEqual(NODE_MAX + CLIENTS * SESSION_MIN);
      }
    },
  );
});
