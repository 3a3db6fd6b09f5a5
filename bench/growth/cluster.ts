// A cluster of real processes with keys in it: whole, or with a shard of three copies for each node.
import { viewOf } from "../../src/base/bytes.ts";
import { SLOT_COUNT, slotOf } from "../../src/base/slot.ts";
import { keyOf, valueOf } from "../load/keys.ts";
import type { Reply } from "../load/resp-client.ts";
import { type Children, until } from "../servers/children.ts";
import {
  type KvorumProcess,
  peerAddressOf,
  startKvorumGroup,
  startKvorumNode,
} from "../servers/kvorum.ts";
import { ask, findLeaderPort, withClient } from "../servers/resp-control.ts";
import { burstsOf, type Load, VALUE_BYTES } from "./load.ts";

const KEYS: readonly string[] = Array.from({ length: 30_000 }, (_, at) => keyOf(at));
const FILLED_AT_ONCE = 500;
const FLAGS = ["--balance", "off"];
/** Nodes hand shards over when leaders have been the same for some seconds. */
const SPREAD_MS = 6_000;
const SPREAD_TRIES = 4;

/** A node that leads shards with slots. */
export interface Leader {
  readonly port: number;
  readonly keys: readonly string[];
}

type Fields = ReadonlyMap<Reply, Reply>;

function fieldsOf(reply: Reply | undefined): Fields {
  if (!Array.isArray(reply)) throw new Error(`no list of fields: ${String(reply)}`);
  return new Map(reply.flatMap((name, at) => (at % 2 === 0 ? [[name, reply[at + 1]!]] : [])));
}

export class Cluster {
  readonly ports: readonly number[];
  readonly #nodes: readonly KvorumProcess[];

  private constructor(nodes: readonly KvorumProcess[]) {
    this.#nodes = nodes;
    this.ports = nodes.map(({ port }) => port);
  }

  /** Three nodes form it, and the others join. */
  static async start(children: Children, count: number, isDivided: boolean): Promise<Cluster> {
    const nodes = await startKvorumGroup(children, FLAGS);
    const joining = [...FLAGS, "--join", nodes.map(({ port }) => peerAddressOf(port)).join(",")];
    while (nodes.length < count) {
      nodes.push(await startKvorumNode({ children, standIn: null }, "always", joining));
    }
    const cluster = new Cluster(nodes);
    await cluster.#until("all nodes serve", async () => {
      await Promise.all(cluster.ports.map((port) => ask(port, "SET", KEYS[0]!, "")));
      return true;
    });
    if (isDivided) await cluster.#divide();
    await cluster.#fill();
    return cluster;
  }

  /** Clients that send each command to the node that leads its key, as many at each. */
  async atLeaders(mix: "get" | "set", clients: number): Promise<Load> {
    const groups = (await this.leaders()).map(({ port, keys }) => {
      return { port, clients, bursts: burstsOf(mix, keys, 1, port) };
    });
    return { groups, pipeline: 1, roots: this.#roots };
  }

  /** Clients that send everything to one node, so many at each of these. */
  plain(mix: "get" | "set", ports: readonly number[], clients: number, pipeline: number): Load {
    const groups = ports.map((port) => {
      return { port, clients, bursts: burstsOf(mix, KEYS, pipeline, port) };
    });
    return { groups, pipeline, roots: this.#roots };
  }

  async leaders(): Promise<Leader[]> {
    const ranges = await ask(this.ports[0]!, "CLUSTER", "SLOTS");
    const bySlot = new Uint16Array(SLOT_COUNT);
    for (const [first, last, [, port]] of ranges as [number, number, [string, number]][]) {
      bySlot.fill(port, first, last + 1);
    }
    const portOf = (key: string): number =>
      bySlot[slotOf(viewOf(Buffer.from(key)), 0, key.length)]!;
    return [...new Set(bySlot)].map((port) => {
      return { port, keys: KEYS.filter((key) => portOf(key) === port) };
    });
  }

  async stop(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.kill()));
  }

  get #roots(): readonly number[] {
    return this.#nodes.map(({ child }) => child.pid);
  }

  async #divide(): Promise<void> {
    const count = this.ports.length;
    if (count === 3) await this.#change("SPREAD", "3");
    else {
      await this.#change("SPREAD", `${count + 1}`, "COPIES", "3");
      await this.#emptyFirstShard();
    }
    for (let tries = 0; tries < SPREAD_TRIES; tries++) {
      const endMs = Date.now() + SPREAD_MS;
      const isEven = async (): Promise<boolean> => (await this.leaders()).length === count;
      const isOver = async (): Promise<boolean> => Date.now() > endMs || (await isEven());
      await this.#until("leaders spread", isOver);
      if (await isEven()) return;
      // To the nodes the empty first shard counts as any: its leader gets no other one.
      const first = await findLeaderPort(this.ports);
      const leadsKeys = (await this.leaders()).some(({ port }) => port === first);
      if (!leadsKeys) await ask(first, "FAILOVER");
    }
  }

  /** It has a copy at every node. */
  async #emptyFirstShard(): Promise<void> {
    const [first, ...others] = await this.#shards();
    const slots = String(first!.get("slots"))
      .split(" ")
      .filter((range) => range !== "")
      .flatMap((range) => {
        const [from, to = from] = range.split("-").map(Number);
        return Array.from({ length: to! - from! + 1 }, (_, at) => `${from! + at}`);
      });
    for (const [place, shard] of others.entries()) {
      const endOf = (parts: number): number => Math.floor((slots.length * parts) / others.length);
      const share = slots.slice(endOf(place), endOf(place + 1));
      if (share.length > 0) await this.#change("MOVE", String(shard.get("id")), ...share);
    }
  }

  /** Changes the plan, and waits until no slot is on its way. */
  async #change(...words: string[]): Promise<void> {
    await ask(this.ports[0]!, "KV.SHARD", ...words);
    await this.#until("slots arrive", async () => {
      const shards = await this.#shards();
      const rests = (shard: Fields): boolean =>
        shard.get("coming-slots") === 0 && shard.get("going-slots") === 0;
      return shards.length > 1 && shards.every(rests);
    });
  }

  async #shards(): Promise<Fields[]> {
    const list = fieldsOf(await ask(this.ports[0]!, "KV.SHARD", "LIST"));
    return (list.get("shards") as Reply[]).map(fieldsOf);
  }

  async #fill(): Promise<void> {
    const value = valueOf(VALUE_BYTES, 0);
    for (const { port, keys } of await this.leaders()) {
      await withClient(port, async (client) => {
        for (let from = 0; from < keys.length; from += FILLED_AT_ONCE) {
          const some = keys.slice(from, from + FILLED_AT_ONCE);
          await Promise.all(some.map((key) => client.ask("SET", key, value)));
        }
      });
    }
  }

  #until(what: string, isDone: () => Promise<boolean>): Promise<void> {
    const processes = this.#nodes.map(({ child }) => child);
    return until(what, processes, isDone, { everyMs: 100 });
  }
}
