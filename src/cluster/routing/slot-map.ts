// Which shard has which slot, as far as this node's copies know, and the leaders of other shards
// have told. Where two disagree, the one is right that knows of more moves of the slot.
import { SLOT_COUNT } from "../../base/slot.ts";
import { FIRST_SHARD, type SlotOwnership } from "../../keyspace/ownership.ts";
import type { FarShard } from "../placement/far-shard.ts";
import type { Shard } from "../shard.ts";
import type { ShardEntrance } from "./entrance.ts";

export class SlotMap {
  /** The shard that has all slots; null: they are spread over several. */
  only: Shard | null;
  /** Rises with each change. */
  version = 0;
  readonly #shards: ReadonlyMap<number, Shard>;
  readonly #far: ReadonlyMap<number, FarShard>;
  readonly #owners = new Uint32Array(SLOT_COUNT).fill(FIRST_SHARD);
  /** All shards with slots, by number. */
  owners: readonly number[] = [FIRST_SHARD];
  /** By shard: what it knew when the map was made. */
  readonly #known = new Map<number, { readonly of: SlotOwnership; readonly changes: number }>();

  /** @param far Shards that have no copy here, or none that could serve. */
  constructor(shards: ReadonlyMap<number, Shard>, far: ReadonlyMap<number, FarShard>) {
    this.#shards = shards;
    this.#far = far;
    this.only = shards.get(FIRST_SHARD)!;
    for (const shard of shards.values()) this.follow(shard);
  }

  /** A shard has applied something. Returns whether slots are elsewhere now. */
  follow(shard: Shard): boolean {
    const { ownership } = shard.replica.applier.keyspace;
    const { changes } = ownership;
    const known = this.#known.get(shard.id);
    // A snapshot brings an ownership of its own.
    if (known?.of === ownership && known.changes === changes) return false;
    this.#known.set(shard.id, { of: ownership, changes });
    // A new shard knows of no moves: all slots are where they were.
    if (known !== undefined || changes > 0) this.make();
    return true;
  }

  /** Where operations for a slot go; null: that is not known now. */
  entranceAt(slot: number): ShardEntrance | null {
    const id = this.ownerOf(slot);
    const far = this.#far.get(id);
    if (far === undefined) return this.#shards.get(id) ?? null;
    return far.isOpen ? far : null;
  }

  /** The shard that has a slot; null: this node has no copy of it. */
  shardAt(slot: number): Shard | null {
    return this.#shards.get(this.ownerOf(slot)) ?? null;
  }

  /** Its number. */
  ownerOf(slot: number): number {
    return this.#owners[slot]!;
  }

  /** By slot the number of its shard; changes with {@link version}. */
  get table(): Readonly<Uint32Array> {
    return this.#owners;
  }

  /** After news of other shards, too. */
  make(): void {
    const here = [...this.#shards.values()].map(
      ({ replica }) => replica.applier.keyspace.ownership,
    );
    const all = [...here, ...[...this.#far.values()].map(({ ownership }) => ownership)];
    const known = all.filter(({ knowsMoves }) => knowsMoves);
    const owners = this.#owners;
    let isOne = true;
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      let moves = 0;
      owners[slot] = FIRST_SHARD;
      for (const ownership of known) {
        if (ownership.movesOf(slot) <= moves) continue;
        moves = ownership.movesOf(slot);
        owners[slot] = ownership.wentTo(slot);
      }
      isOne &&= owners[slot] === owners[0];
    }
    this.owners = [...new Set(owners)].toSorted((left, right) => left - right);
    this.only = isOne && !this.#far.has(this.ownerOf(0)) ? this.shardAt(0) : null;
    this.version++;
  }
}
