// The division of a long run: keeps changing it, and counts what has really changed.
import { SLOT_COUNT, slotOf } from "../../../src/base/slot.ts";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import type { FaultCluster } from "../../../test/faults/fault-cluster.ts";
import { type ListedShard, shardsIn } from "../../../test/support/divided.ts";
import type { Reply } from "../../../test/support/reply.ts";

const MOVED_SLOTS_MAX = 2_000;
const FIRST_SHARD = 1;

/** Which shard has which slots, as last seen. */
export class Division {
  /** What was seen to happen, not what was asked for. */
  readonly seen = { moves: 0, slots: 0, born: 0, ended: 0 };
  shards: readonly ListedShard[] = [];
  readonly #cluster: FaultCluster;
  readonly #wanted: number;
  /** By slot; 0: not known yet. */
  readonly #owners = new Uint32Array(SLOT_COUNT);

  /** @param wanted There are so many shards, or one more. */
  constructor(cluster: FaultCluster, wanted: number) {
    this.#cluster = cluster;
    this.#wanted = wanted;
  }

  /** Whether these keys were in several shards at the last look. */
  spans(keys: readonly string[]): boolean {
    const owners = keys.map((key) => {
      const { buffer, byteOffset, length } = Buffer.from(key, "latin1");
      return this.#owners[slotOf(new DataView(buffer), byteOffset, length)];
    });
    return new Set(owners).size > 1;
  }

  /** Believes what two nodes or more say, and none denies: a single one may be behind. */
  async look(): Promise<boolean> {
    const asking = this.#cluster.others().map((at) => this.#cluster.ask(at, "KV.SHARD", "LIST"));
    const lists = (await Promise.all(asking)).flatMap((list) =>
      list === null || shardsIn(list).length === 0 ? [] : [list],
    );
    const views = new Set(lists.map((list) => JSON.stringify(rangesIn(list))));
    if (lists.length < 2 || views.size > 1) return false;
    this.#takeShards(shardsIn(lists[0]!));
    this.#takeSlots(rangesIn(lists[0]!));
    return true;
  }

  /** Asks any node for a change; says what came of it. A refusal is no finding. */
  async change(random: SimRandom): Promise<string> {
    const words = this.#drawChange(random);
    const place = random.between(0, this.#cluster.nodes.length - 1);
    for (const at of [place, ...this.#cluster.others(place)]) {
      if ((await this.#cluster.ask(at, "PING")) === null) continue;
      const reply = await this.#cluster.ask(at, "KV.SHARD", ...words);
      return `${words.join(" ")}: ${reply?.text ?? "no answer"}`;
    }
    return `${words.join(" ")}: nobody to ask`;
  }

  #drawChange(random: SimRandom): string[] {
    const anyOf = (shards: readonly ListedShard[]): string =>
      `${shards[random.between(0, shards.length - 1)]!.id}`;
    if (random.chance(0.5)) {
      const first = random.between(0, SLOT_COUNT - 1);
      const last = Math.min(SLOT_COUNT - 1, first + random.between(0, MOVED_SLOTS_MAX));
      return ["MOVE", anyOf(this.shards), `${first}-${last}`];
    }
    // Unlike ADD this gives the new shard its share of the slots.
    if (this.shards.length <= this.#wanted) return ["SPREAD", `${this.#wanted + 1}`];
    const leaving = this.shards.filter(({ id }) => id !== FIRST_SHARD);
    return ["REMOVE", anyOf(leaving)];
  }

  #takeShards(shards: readonly ListedShard[]): void {
    const stayed = shards.filter(({ id }) => this.shards.some((old) => old.id === id)).length;
    if (this.shards.length > 0) this.seen.born += shards.length - stayed;
    this.seen.ended += this.shards.length - stayed;
    this.shards = shards;
  }

  /** A move is what went from one shard to another between two looks. */
  #takeSlots(ranges: readonly Ranges[]): void {
    const moves = new Set<string>();
    for (const [id, text] of ranges) {
      for (const [, first, last = first] of text.matchAll(/(\d+)(?:-(\d+))?/g)) {
        for (let slot = Number(first); slot <= Number(last); slot++) {
          const before = this.#owners[slot];
          this.#owners[slot] = id;
          if (before === 0 || before === id) continue;
          this.seen.slots++;
          moves.add(`${before}>${id}`);
        }
      }
    }
    this.seen.moves += moves.size;
  }
}

type Ranges = readonly [id: number, slots: string];

function rangesIn(list: Reply): Ranges[] {
  return (fieldOf(list, "shards")?.items ?? []).map((shard) => [
    Number(fieldOf(shard, "id")?.text),
    fieldOf(shard, "slots")?.text ?? "",
  ]);
}

function fieldOf({ items }: Reply, name: string): Reply | undefined {
  return items[items.findIndex(({ text }, at) => at % 2 === 0 && text === name) + 1];
}
