// The sending side of slot migrations for each local replica, created on first use.
import type { Replica } from "../../../replica/replica.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { ShardEndpoints } from "../../routing/shard-endpoints.ts";
import type { SlotMap } from "../../routing/slot-map.ts";
import type { ShardLogs } from "../../transactions/shard-logs.ts";
import { MigrationSource } from "./migration-source.ts";

export class MigrationSources {
  readonly #shards: LocalShards;
  readonly #endpoints: ShardEndpoints;
  readonly #slotMap: SlotMap;
  readonly #logs: ShardLogs;
  readonly #sources = new Map<Replica, MigrationSource>();

  constructor(shards: LocalShards, endpoints: ShardEndpoints, slotMap: SlotMap, logs: ShardLogs) {
    this.#shards = shards;
    this.#endpoints = endpoints;
    this.#slotMap = slotMap;
    this.#logs = logs;
  }

  get isEmpty(): boolean {
    return this.#sources.size === 0;
  }

  of(replica: Replica): MigrationSource {
    const known = this.#sources.get(replica);
    if (known !== undefined) return known;
    const shard = replica.options.shard;
    const source = new MigrationSource(shard, replica, this.#logs, {
      isSendingSnapshot: () => this.#shards.get(shard)?.transfers.sender.isReading === true,
      isClosed: () => {
        const local = this.#shards.get(shard);
        return local?.replica !== replica || local.values?.isClosed === true;
      },
      isResponsive: (id) => this.#endpoints.isResponsive(id),
      ownerOf: (slot) => this.#slotMap.ownerOf(slot),
    });
    this.#sources.set(replica, source);
    return source;
  }

  /** Forgets the replicas that have left this node. */
  prune(): void {
    for (const replica of this.#sources.keys()) {
      if (this.#shards.get(replica.options.shard)?.replica !== replica)
        this.#sources.delete(replica);
    }
  }
}
