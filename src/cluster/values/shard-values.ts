// What a shard does for values that have left memory: asks for them ahead, keeps their files small,
// and has a copy mended whose disk has damaged one.
import type { MemoryKeyspace } from "../../keyspace/memory/memory-keyspace.ts";
import type { ValueFiles } from "../../keyspace/memory/value-log/value-files.ts";
import { fetchAhead } from "../../replica/apply/look-ahead.ts";
import type { KvorumNode } from "../node.ts";
import { StateRepair } from "./state-repair.ts";
import { ValueRewriting } from "./value-rewriting.ts";
import type { Shard } from "../shard.ts";

export class ShardValues {
  readonly #files: ValueFiles;
  readonly #rewriting: ValueRewriting;
  readonly #repair: StateRepair;

  constructor(files: ValueFiles, shard: Shard, node: KvorumNode) {
    const { replica } = shard;
    this.#files = files;
    this.#rewriting = new ValueRewriting(files, shard, node);
    this.#repair = new StateRepair(shard, node.environment);
    replica.persister.onEntries = (entries) => {
      const { keyspace } = replica.applier;
      if (keyspace.hasColdValues) fetchAhead(keyspace.prefetch, entries);
    };
    this.attach(replica.applier.keyspace);
  }

  /** The shard has these data now. */
  attach({ store }: MemoryKeyspace): void {
    store.residency!.reader.onDamaged = (error) => this.#repair.onDamaged(error);
  }

  get isIdle(): boolean {
    return this.#rewriting.isIdle && this.#repair.isIdle;
  }

  /** Entries were applied. */
  afterApply(): void {
    this.#rewriting.afterApply();
  }

  /** With the shard's tick. */
  tick(): void {
    this.#rewriting.look();
    this.#repair.tick();
  }

  /** Nothing is read or written any more. */
  async close(): Promise<void> {
    this.#rewriting.close();
    await this.#files.close();
  }

  /** The same, and all values are gone. */
  async clear(): Promise<void> {
    this.#rewriting.close();
    await this.#files.clear();
  }
}
