// Interprets the reply of KV.SHARD LIST: which nodes store which share of the data, and which slots
// have changed shards.
import { SLOT_COUNT } from "../../src/base/slot.ts";
import type { PlainReply } from "../../test/support/reply.ts";

export interface Shard {
  readonly id: number;
  readonly leader: number;
  readonly voters: readonly number[];
  readonly ranges: readonly (readonly [first: number, last: number])[];
  readonly slotCount: number;
  readonly bytes: number;
}

export interface Layout {
  readonly shards: readonly Shard[];
  /** The slots that have yet to change shards, without those that are too large to do so. */
  readonly comingSlots: number;
  readonly comingReplicas: number;
}

/** Parses the reply of KV.SHARD LIST. */
export function parseShards(reply: PlainReply): Shard[] {
  return (fieldsOf(reply).get("shards") as PlainReply[]).map(fieldsOf).map((fields) => ({
    id: fields.get("id") as number,
    leader: fields.get("leader") as number,
    voters: fields.get("voters") as number[],
    ranges: [...(fields.get("slots") as string).matchAll(/(\d+)(?:-(\d+))?/g)].map(
      ([, first, last]) => [Number(first), Number(last ?? first)],
    ),
    slotCount: fields.get("slot-count") as number,
    bytes: fields.get("bytes") as number,
  }));
}

function fieldsOf(reply: PlainReply): Map<PlainReply, PlainReply> {
  const list = reply as PlainReply[];
  return new Map(list.flatMap((name, at) => (at % 2 === 0 ? [[name, list[at + 1]!]] : [])));
}

/** Returns, for each node that votes in a shard with slots, its fraction of the slots or bytes. */
export function sharesOf(shards: readonly Shard[], unit: "slotCount" | "bytes"): number[] {
  const owners = shards.filter(({ slotCount }) => slotCount > 0);
  const total = owners.reduce((sum, shard) => sum + shard[unit], 0);
  const byNode = new Map<number, number>();
  for (const shard of owners) {
    for (const id of shard.voters) byNode.set(id, (byNode.get(id) ?? 0) + shard[unit]);
  }
  return [...byNode.values()].map((amount) => amount / total);
}

/** Returns the shard that owns a slot. */
export function ownerOf(shards: readonly Shard[], slot: number): Shard | undefined {
  return shards.find(({ ranges }) => ranges.some(([first, last]) => first <= slot && slot <= last));
}

/** Counts how often slots change shards in a series of layouts. */
export class OwnerChanges {
  count = 0;
  /** The last known shard of each slot. A slot that is being moved may have none for a while. */
  readonly #owners = new Uint32Array(SLOT_COUNT);

  observe(shards: readonly Shard[]): void {
    const before = this.#owners.slice();
    for (const { id, ranges } of shards) {
      for (const [first, last] of ranges) this.#owners.fill(id, first, last + 1);
    }
    this.count += before.filter((id, slot) => id !== 0 && id !== this.#owners[slot]).length;
  }
}
