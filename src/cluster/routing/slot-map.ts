// This node's view of which shard owns each hash slot, and the routing of commands by it. It merges
// the local replicas and the status updates of remote shards, and may be stale. If two sources
// disagree, the higher version of the slot wins.
import type { ReplyTarget } from "../../replica/reply-target.ts";
import { NO_SLOT, SLOT_COUNT, slotOf } from "../../base/slot.ts";
import { SYSTEM_SHARD, type MigratedSlots, type SlotOwnership } from "../../storage/ownership.ts";
import type { RemoteShard } from "./remote-shard.ts";
import type { SlotOwners } from "../transactions/cross-shard-operation.ts";
import type { ShardEndpoint } from "./shard-endpoint.ts";
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { usesUndeclaredKeys, visitSlots } from "../../commands/internal/operation-keys.ts";
import type { Args } from "../../resp/args.ts";
import type { LocalShard } from "../local-shards.ts";

export class SlotMap {
  /** The local shard that owns all slots, or null if there is none. */
  only: LocalShard | null = null;
  /** Increases with each update of the map. */
  version = 0;
  /** Called whenever `only` has been set. */
  onOnly: () => void = () => {};
  readonly #shards: ReadonlyMap<number, LocalShard>;
  readonly #remoteShards: ReadonlyMap<number, RemoteShard>;
  readonly #owners = new Uint32Array(SLOT_COUNT).fill(SYSTEM_SHARD);
  /** The version of each slot's latest known migration. */
  readonly #versions = new Uint32Array(SLOT_COUNT);
  /** The cached value of `owners`, or null if it must be recomputed. */
  #ownerList: readonly number[] | null = [SYSTEM_SHARD];
  /** For each local shard, the state of its ownership when it was last merged. */
  readonly #known = new Map<number, { readonly of: SlotOwnership; readonly changes: number }>();

  /** @param remote The shards that have no usable replica on this node. */
  constructor(shards: ReadonlyMap<number, LocalShard>, remote: ReadonlyMap<number, RemoteShard>) {
    this.#shards = shards;
    this.#remoteShards = remote;
  }

  /** Reads the slots of the recovered replicas. Call it once, before anything is routed. */
  load(): void {
    this.only = this.#shards.get(SYSTEM_SHARD)!;
    this.onOnly();
    for (const shard of this.#shards.values()) this.syncWith(shard);
  }

  /**
   * Merges a local shard's ownership after it has applied entries. Returns whether that had
   * changed.
   */
  syncWith(shard: LocalShard): boolean {
    const { ownership } = shard.replica.keyspace;
    const { changes } = ownership;
    const known = this.#known.get(shard.id);
    // Compare the object too, because installing a snapshot replaces it.
    if (known?.of === ownership && known.changes === changes) return false;
    this.#known.set(shard.id, { of: ownership, changes });
    if (known?.of === ownership) this.merge(ownership.migratedSlots);
    // A newly created shard has recorded no migrations, so it needs no rebuild.
    else if (known !== undefined || changes > 0) this.rebuild();
    return true;
  }

  /** The numbers of all shards that own slots, in ascending order. */
  get owners(): readonly number[] {
    this.#ownerList ??= [...new Set(this.#owners)].toSorted((left, right) => left - right);
    return this.#ownerList;
  }

  /** Returns the destination for operations on a slot, or null if it is currently unknown. */
  endpointAt(slot: number): ShardEndpoint | null {
    const id = this.ownerOf(slot);
    const remote = this.#remoteShards.get(id);
    if (remote === undefined) return this.#shards.get(id) ?? null;
    return remote.isRoutable ? remote : null;
  }

  /** Returns the shard that owns a slot, or null if this node has no replica of it. */
  shardAt(slot: number): LocalShard | null {
    return this.#shards.get(this.ownerOf(slot)) ?? null;
  }

  /** Returns the number of the shard that owns a slot. */
  ownerOf(slot: number): number {
    return this.#owners[slot]!;
  }

  /** The version of the slot's latest known migration; see `Ownership.versionOf`. */
  versionOf(slot: number): number {
    return this.#versions[slot]!;
  }

  /** The owner of each slot. It is updated in place whenever {@link version} increases. */
  get table(): Readonly<Uint32Array> {
    return this.#owners;
  }

  /**
   * Rebuilds the map from all sources. This is needed when shards are added or removed, or when the
   * source of a shard's information changes.
   */
  rebuild(): void {
    this.#owners.fill(SYSTEM_SHARD);
    this.#versions.fill(0);
    for (const { replica } of this.#shards.values()) {
      mergeRanges(replica.keyspace.ownership.migratedSlots, this.#owners, this.#versions);
    }
    for (const { status } of this.#remoteShards.values())
      if (status !== null) mergeRanges(status.slots, this.#owners, this.#versions);
    this.#onChanged();
  }

  /** Merges newer information from one shard, without reading the other shards again. */
  merge(moved: MigratedSlots): void {
    mergeRanges(moved, this.#owners, this.#versions);
    this.#onChanged();
  }

  #onChanged(): void {
    const first = this.ownerOf(0);
    const isOne = !this.#remoteShards.has(first) && this.#owners.every((owner) => owner === first);
    this.only = isOne ? this.shardAt(0) : null;
    this.onOnly();
    this.#ownerList = null;
    this.version++;
  }
}

/**
 * The destination of a command: the shard that owns all its keys, `several` if they span shards, or
 * `unknown` while this node cannot locate one of them.
 */
export type CommandRoute = ShardEndpoint | "several" | "unknown";

/** Finds the shard of a command from the slots of all its keys. */
export class RouteResolver {
  readonly map: SlotMap;
  /** The result of `#visit` so far. */
  #found: CommandRoute | null = null;
  readonly #visit = (slot: number): boolean => {
    const route = this.map.endpointAt(slot) ?? "unknown";
    if (this.#found === null || route === "unknown") this.#found = route;
    else if (route !== this.#found) this.#found = "several";
    return this.#found !== "unknown";
  };

  constructor(map: SlotMap) {
    this.map = map;
  }

  /** @param fallback The destination of a command that has no keys. */
  of(command: DataCommand, args: Args, fallback: ShardEndpoint): CommandRoute {
    const slot = slotOfSingleKey(command, args);
    if (slot !== NO_SLOT) return this.map.endpointAt(slot) ?? "unknown";
    if (usesUndeclaredKeys(command, args)) return "several";
    this.#found = null;
    visitSlots(command, args, this.#visit);
    return this.#found ?? fallback;
  }

  /** The same as {@link of}, for a command whose slots are already known. */
  ofSlots(slots: KeySlots, fallback: ShardEndpoint): CommandRoute {
    if (slots === "undeclared") return "several";
    if (typeof slots === "number") {
      return slots === NO_SLOT ? fallback : (this.map.endpointAt(slots) ?? "unknown");
    }
    this.#found = null;
    slots.every(this.#visit);
    return this.#found ?? fallback;
  }

  /** Returns the numbers of all shards that a command involves. */
  shardsOf(command: DataCommand, args: Args, fallback: ShardEndpoint): readonly number[] {
    if (usesUndeclaredKeys(command, args)) return this.map.owners;
    const found = new Set<number>();
    visitSlots(command, args, (slot) => {
      found.add(this.map.ownerOf(slot));
      return true;
    });
    return found.size === 0 ? [fallback.id] : [...found];
  }
}

/**
 * The hash slots of a command's keys: one slot, a list, or `NO_SLOT` if it has no keys. It is
 * `undeclared` if the command uses keys that it does not name, which may be in any shard.
 */
export type KeySlots = number | readonly number[] | "undeclared";

/** Returns the slots of a command's keys, including those of the commands that it contains. */
export function keySlotsOf(command: DataCommand, args: Args): KeySlots {
  const single = slotOfSingleKey(command, args);
  if (single !== NO_SLOT) return single;
  return usesUndeclaredKeys(command, args) ? "undeclared" : collectSlots(command, args);
}

function collectSlots(command: DataCommand, args: Args): KeySlots {
  let found: number | number[] = NO_SLOT;
  visitSlots(command, args, (slot) => {
    if (typeof found !== "number") found.push(slot);
    else found = found === NO_SLOT || found === slot ? slot : [found, slot];
    return true;
  });
  return found;
}

/** Returns the slot of a command that has exactly one key at a fixed position, or `NO_SLOT`. */
function slotOfSingleKey(command: DataCommand, args: Args): number {
  const { first, last } = command.keys;
  if (first <= 0 || last !== first || args.count <= first || !hasFixedKeys(command)) return NO_SLOT;
  return slotOf(args.view, args.offset(first), args.length(first));
}

/** Returns whether all keys are at fixed positions. `SORT_RO` also derives keys from patterns. */
function hasFixedKeys({ keys, id }: DataCommand): boolean {
  if (id === CommandId.sortRo) return false;
  const { countAt, keyword, namedBy, storeAt } = keys;
  return (
    countAt === undefined && keyword === undefined && namedBy === undefined && storeAt === undefined
  );
}

/** Returns the view of a slot map for one cross-shard operation. */
export function slotOwnersOf(
  map: SlotMap,
  { shardScope, hidesKeys = false }: Pick<ReplyTarget, "shardScope" | "hidesKeys"> = {},
): SlotOwners {
  return {
    shardOf: (slot) => map.ownerOf(slot),
    shards: shardScope ?? map.owners,
    isPartial: (shardScope ?? null) !== null,
    hidesKeys,
    get version() {
      return map.version;
    },
  };
}

/** Takes over the owner of each slot whose version in `moved` is newer than the known one. */
export function mergeRanges(moved: MigratedSlots, owners: Uint32Array, known: Uint32Array): void {
  for (let at = 0; at < moved.length; at += 4) {
    const end = moved[at]! + moved[at + 1]!;
    const shard = moved[at + 2]!;
    const version = moved[at + 3]!;
    for (let slot = moved[at]!; slot < end; slot++) {
      if (version <= known[slot]!) continue;
      known[slot] = version;
      owners[slot] = shard;
    }
  }
}
