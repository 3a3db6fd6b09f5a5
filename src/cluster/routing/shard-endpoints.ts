// Finds the endpoint of a shard by its ID: the local replica, or a proxy for its leader.
import type { DataCommand } from "../../commands/command.ts";
import type { Args } from "../../resp/args.ts";
import type { LocalShards } from "../local-shards.ts";
import type { ShardDirectory } from "../transactions/shard-logs.ts";
import { awaitKeys } from "./cold-keys.ts";
import type { RemoteShards } from "./remote-shards.ts";
import type { ShardEndpoint } from "./shard-endpoint.ts";

export class ShardEndpoints implements ShardDirectory {
  readonly #shards: LocalShards;
  readonly #remoteShards: RemoteShards;

  constructor(shards: LocalShards, remoteShards: RemoteShards) {
    this.#shards = shards;
    this.#remoteShards = remoteShards;
  }

  /**
   * Prefetches the offloaded keys that a scan will read, if this node leads the shard. Returns null
   * if there is nothing to wait for. This implements `ShardDirectory.fetchSpan`.
   */
  fetchSpan(
    id: number,
    command: DataCommand,
    database: number,
    args: Args,
  ): Promise<unknown> | null {
    const shard = this.#shards.get(id);
    if (command.spanOf === undefined || shard?.replica.isLeader !== true) return null;
    return awaitKeys(shard, command, database, args);
  }

  /**
   * Returns the endpoint that accepts a shard's operations, or undefined if the shard is unknown.
   */
  endpointOf(id: number): ShardEndpoint | undefined {
    return this.#remoteShards.byId.get(id) ?? this.#shards.get(id);
  }

  /**
   * Whether a former shard has been removed from both the plan and this node, so that no operation
   * for it is still pending here.
   */
  isRemoved(id: number): boolean {
    return (
      id <= this.#shards.plan.lastId &&
      this.endpointOf(id) === undefined &&
      !this.#shards.planned.has(id)
    );
  }

  /** Returns the ID of a shard's leader, or 0 if none is known. */
  leaderOf(id: number): number {
    return this.#remoteShards.byId.get(id)?.leader ?? this.#shards.get(id)?.replica.leader ?? 0;
  }

  /** Whether a step for a shard ends soon, because it has a leader or no longer exists. */
  isResponsive(id: number): boolean {
    return this.leaderOf(id) !== 0 || this.isRemoved(id);
  }
}
