// What the indexes of this node's replicas mean for its health and its readiness.
import { searchEngine } from "../../../cluster/search/loaded-engine.ts";
import { Buffer } from "node:buffer";
import type { KvorumNode } from "../../../cluster/node.ts";
import type { Indexer } from "../../../cluster/search/indexer.ts";
import type { Shard } from "../../../cluster/shard.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import type { FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { IndexHealthService } from "../../core/services.ts";
import type { Session } from "../../core/session.ts";
import { IndexCatalog, type NamedIndex } from "./catalog.ts";

export class IndexHealth implements FeaturePart, IndexHealthService {
  /** Null in a server without a cluster node. */
  node: KvorumNode | null = null;
  readonly #server: RespServer;
  /** The indexes that existed when the node started, until they have been built. */
  #rebuilt: readonly NamedIndex[] | null = null;

  constructor(server: RespServer) {
    this.#server = server;
  }

  onSystemData(): void {
    this.#rebuilt ??= this.#indexes;
  }

  get #indexes(): readonly NamedIndex[] {
    return this.#server.get(IndexCatalog).all;
  }

  #indexersOf(indexes: readonly NamedIndex[]): [Shard, NamedIndex, Indexer][] {
    const found: [Shard, NamedIndex, Indexer][] = [];
    for (const shard of this.node?.shards.values() ?? []) {
      for (const index of indexes) {
        const indexer = shard.indexes.indexerOf(index.definition);
        if (indexer !== undefined) found.push([shard, index, indexer]);
      }
    }
    return found;
  }

  builds(): ReturnType<IndexHealthService["builds"]> {
    const unbuilt = this.#indexersOf(this.#indexes).filter(([, , { isBuilt }]) => !isBuilt);
    const isRebuilding = this.#indexersOf(this.#rebuilt ?? []).some(([, , it]) => !it.isBuilt);
    if (!isRebuilding && this.#rebuilt !== null) this.#rebuilt = [];
    if (unbuilt.length === 0) return null;
    // The indexes of a shard take turns, so one of them stands for all.
    const samples = [...new Map(unbuilt.map(([shard, , indexer]) => [shard, indexer])).values()];
    const percent = Math.floor(100 * Math.min(...samples.map(({ progress }) => progress)));
    const count = new Set(unbuilt.map(([, index]) => index)).size;
    const { heartbeats, sickness } = this.node!;
    const isReady = (id: number): boolean => sickness.canLead(id) && !heartbeats.lacksIndexes(id);
    const hasStandIn = unbuilt.some(([{ replica }]) => replica.conf.voters.some(isReady));
    return { count, percent, isBehind: isRebuilding && hasStandIn };
  }

  failures(): ReturnType<IndexHealthService["failures"]> {
    const shards = new Set<number>();
    let count = 0;
    for (const [{ id, replica }, , { index }] of this.#indexersOf(this.#indexes)) {
      if (!replica.isLeader || index.failures === 0) continue;
      shards.add(id);
      count += index.failures;
    }
    return { count, shards: [...shards] };
  }

  exampleFor({ state }: Session, shards: readonly number[]): string | null {
    const args = argsOf(["KV.INDEXFAILURES", ""]);
    const by = { entry: this.#server.findCommand(args)!, args };
    for (const [{ id }, { name, definition }, { index }] of this.#indexersOf(this.#indexes)) {
      if (!shards.includes(id) || index.failures === 0) continue;
      if (!state.user.mayUsePrefixes(definition.prefixes, by, false)) continue;
      const { key, reason } = index.snapshot().lastFailure!;
      const { shown } = searchEngine();
      const text = `"${shown(key)}" in the index ${shown(name)} (${shown(reason)})`;
      // A key must not end a line of the report, or control a terminal.
      return Buffer.from(text, "latin1")
        .toString()
        .replaceAll(/[\p{C}\p{Z}]/gu, " ");
    }
    return null;
  }
}
