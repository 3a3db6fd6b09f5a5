// Accepts the search requests for the shards that this node leads, and limits how many run at once.
import { viewOf } from "../../base/bytes.ts";
import { failpoints } from "../../base/failpoints.ts";
import { limits } from "../../base/limits/limits.ts";
import { decodeOperation } from "../../commands/internal/operation.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaSet } from "../../replica/replica-set.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import { Args } from "../../resp/args.ts";
import type { IndexDefinition } from "../../search/definition.ts";
import type { ApplyWaiters } from "../apply-waiters.ts";
import type { LocalShard, LocalShards } from "../local-shards.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import { loadSearch, searchEngine } from "./loaded-engine.ts";
import type { NodeSearch } from "./node-search.ts";
import { packShardReply, readShardRequest, RETRY } from "./search-format.ts";
import type { ShardReply, ShardRequest } from "./search-format.ts";
import type { ShardSearch } from "./shard-search.ts";

/** There are this many times as many places for short queries as for long ones. */
const SHORT_FACTOR = 4;

const TOO_MANY: ShardReply = {
  status: "failed",
  error: "TRYAGAIN too many search queries are in progress",
};

interface LeaderSearchesDeps {
  readonly environment: NodeEnvironment;
  readonly shards: LocalShards;
  readonly replicas: ReplicaSet;
  readonly applyWaiters: ApplyWaiters;
  readonly search: NodeSearch;
}

/** The queries that may hold a snapshot and documents, and those that wait to become one. */
class Places {
  readonly running = new Set<ShardSearch>();
  readonly queued = new Set<ShardSearch>();
  /** The queued queries that hold back transactions, and therefore go first. */
  readonly urgent = new Set<ShardSearch>();
}

export class LeaderSearches {
  readonly deps: LeaderSearchesDeps;
  isClosed = false;
  /** Long queries have their own places, so that they keep no others waiting. */
  readonly #short = new Places();
  readonly #long = new Places();
  #openCount = 0;
  /** Recent definitions by their JSON, so that repeated queries use the same object. */
  readonly #definitions = new Map<string, IndexDefinition>();

  constructor(deps: LeaderSearchesDeps) {
    this.deps = deps;
  }

  /** Answers `searchCommand`. */
  async onRequest(
    replica: Replica,
    operation: Uint8Array,
    target: ReplyTarget,
    sequence: number,
  ): Promise<void> {
    const args = new Args(4);
    decodeOperation(operation, viewOf(operation), 0, args);
    const isGone = (): boolean => target.isGone?.(sequence) === true;
    const reply = await this.serve(replica.options.shard, readShardRequest(args), isGone);
    const parts = packShardReply(reply);
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    const chunks = [Buffer.from(`$${bytes}\r\n`), ...parts, Buffer.from("\r\n")];
    if (bytes > limits.replyChunkBytes && target.longReply) target.longReply(sequence, chunks);
    else target.rawReply(sequence, Buffer.concat(chunks), true);
    replica.onAnswered();
  }

  /** Runs a request in a local shard. The reply is `retry` if this node does not lead it. */
  async serve(id: number, request: ShardRequest, isGone: () => boolean): Promise<ShardReply> {
    // This always pauses, because the caller may be applying an entry or closing a batch.
    await loadSearch();
    const shard = this.deps.shards.get(id);
    if (shard === undefined) return RETRY;
    if (this.#openCount >= limits.searchesOpenMax) return TOO_MANY;
    this.#openCount++;
    return new Promise((resolve) => {
      const search: ShardSearch = new (searchEngine().ShardSearch)(
        this,
        shard,
        request,
        isGone,
        (reply) => {
          this.#openCount--;
          this.leave(search);
          resolve(reply);
        },
      );
      this.deps.search.slices.run("new", search.turn);
    });
  }

  /** Whether a shard is still on this node, and the node is still running. */
  has(shard: LocalShard): boolean {
    return !this.isClosed && this.deps.shards.get(shard.id) === shard;
  }

  /** Counts a query as running and returns true, or queues it to be woken later. */
  admit(search: ShardSearch, shard: LocalShard): boolean {
    // Views that always overlap would prevent a repair. Waiting is futile if there are other pins.
    const blocksRepair =
      shard.valueMaintenance?.awaitsPins === true &&
      shard.replica.keyspace.pinCount <= this.#short.running.size + this.#long.running.size;
    const { running, queued, urgent } = search.isLong ? this.#long : this.#short;
    const queue = search.holdsTxns ? urgent : queued;
    const taken = running.size + (search.holdsTxns ? 0 : urgent.size);
    const places = limits.searchesRunningMax * (search.isLong ? 1 : SHORT_FACTOR);
    if (taken >= places || blocksRepair) {
      failpoints.reached?.("search.queued");
      queue.add(search);
      return false;
    }
    queue.delete(search);
    running.add(search);
    return true;
  }

  /** Reports that a query has ended, or waits for something else. */
  leave(search: ShardSearch): void {
    const { running, queued, urgent } = search.isLong ? this.#long : this.#short;
    queued.delete(search);
    urgent.delete(search);
    if (!running.delete(search)) return;
    (urgent.size > 0 ? urgent : queued).values().next().value?.wake();
  }

  definitionOf(json: string): IndexDefinition {
    let definition = this.#definitions.get(json);
    if (definition === undefined) {
      if (this.#definitions.size >= 2 * limits.searchIndexesMax) this.#definitions.clear();
      definition = JSON.parse(json) as IndexDefinition;
      this.#definitions.set(json, definition);
    }
    return definition;
  }
}
