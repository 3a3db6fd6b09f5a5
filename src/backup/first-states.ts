// Replays shard splits outside a server. The first state of each target is saved in a temporary
// directory until that shard is needed, so the source is replayed once for all of its targets, and
// only one shard stays in memory. See docs/internals/backups.md.
import type { Disk } from "../platform/disk.ts";
import { linkOrCopy, makeDirectories, syncFile } from "../platform/disk-file.ts";
import { EMPTY_CONF } from "../raft/conf-change.ts";
import { SnapshotStore } from "../replica/snapshots/snapshot-store.ts";
import { removeTree } from "./new-node.ts";
import { OfflineShard, openValues, type StateHost } from "./offline-shard.ts";
import type { SharedCopies } from "./shared-copies.ts";

/** The amount of data that a target adopts between checks of the memory usage. */
const STEP_BYTES = 4 * 1024 * 1024;

/** The files that the replays of one restore share, so that none is read or stored twice. */
export interface ReplayFiles {
  readonly copies: SharedCopies;
  readonly firstStates: FirstStates;
}

/** The first states of the targets of splits. Each is identified by its shard and its log index. */
export class FirstStates {
  readonly #host: StateHost;
  readonly #directory: string;
  readonly #hashSeed: readonly [number, number];
  /** The directories of the saved states. */
  readonly #saved = new Set<string>();
  #directories = 0;

  /** @param directory It is created when it is needed, and {@link remove} deletes it. */
  constructor(host: StateHost, directory: string, hashSeed: readonly [number, number]) {
    this.#host = host;
    this.#directory = directory;
    this.#hashSeed = hashSeed;
  }

  has(shard: number, index: number): boolean {
    return this.#saved.has(this.#directoryOf(shard, index));
  }

  /** Returns a new directory for the value log of a source that is replayed only for a split. */
  newValueDirectory(): string {
    return `${this.#directory}/source-${++this.#directories}`;
  }

  /**
   * Saves the first states of `shards`, unless the split takes no effect.
   *
   * @param apply Applies the split's entry, which is the next one, to `source`.
   */
  async split(source: OfflineShard, shards: readonly number[], apply: () => void): Promise<void> {
    const index = source.applier.appliedIndex + 1;
    const targets = new Map<number, OfflineShard>();
    const created: OfflineShard[] = [];
    try {
      for (const shard of shards.filter((each) => !this.has(each, index))) {
        targets.set(shard, await this.#emptyTarget(source, shard, index));
      }
      source.applier.splitTargets = {
        emptyStateOf: (shard) => targets.get(shard)?.applier ?? null,
        onCreated: (shard) => void created.push(targets.get(shard)!),
      };
      apply();
      while (created.length > 0) {
        const target = created.shift()!;
        await this.#save(source, target);
        targets.delete(target.applier.keyspace.ownership.shard);
        await target.close();
      }
    } finally {
      source.applier.splitTargets = null;
      for (const target of targets.values()) await target.close();
    }
  }

  /**
   * Loads a saved state. The caller must close it.
   *
   * @param valueDirectory Receives the state's value log files, unless it already has them.
   */
  async load(shard: number, index: number, valueDirectory: string | null): Promise<OfflineShard> {
    const { disk, scheduler } = this.#host;
    const directory = this.#directoryOf(shard, index);
    if (valueDirectory !== null && (await disk.list(valueDirectory)).length === 0) {
      await linkFiles(disk, `${directory}/values`, valueDirectory);
    }
    const store = new SnapshotStore(disk, scheduler, `${directory}/snapshots`);
    return OfflineShard.open(this.#host, shard, this.#hashSeed, valueDirectory, async (installer) =>
      store.read(await store.find(index), installer),
    );
  }

  /** Deletes all states. */
  async remove(): Promise<void> {
    const { disk } = this.#host;
    if ((await disk.list(this.#directory)).length > 0) await removeTree(disk, this.#directory);
  }

  #directoryOf(shard: number, index: number): string {
    return `${this.#directory}/shard-${shard}-${index}`;
  }

  async #emptyTarget(source: OfflineShard, shard: number, index: number): Promise<OfflineShard> {
    const directory = `${this.#directoryOf(shard, index)}/values`;
    const values =
      source.values && (await openValues(this.#host, directory, source.values.directory));
    return new OfflineShard(this.#host, shard, this.#hashSeed, values);
  }

  async #save(source: OfflineShard, target: OfflineShard): Promise<void> {
    const { applier, values } = target;
    const { split, ownership } = applier.keyspace;
    values?.sharing.borrowWhileAdopting(source.values!.sharing, split.adoption);
    while (split.adoption !== null) {
      split.adoption.step(STEP_BYTES);
      await source.freeMemory();
    }
    await values?.sharing.linkBorrowed();
    const { appliedIndex: index, appliedTerm: term, timeMs, upperBoundMs, hlcMs } = applier;
    const position = { shard: ownership.shard, index, term, timeMs, ceilingMs: upperBoundMs };
    const meta = { ...position, orderMs: hlcMs, conf: EMPTY_CONF, members: "" };
    const directory = this.#directoryOf(ownership.shard, index);
    await target.save(`${directory}/snapshots`, meta);
    this.#saved.add(directory);
  }
}

/** Creates the directory `to`, with a hard link to each file of `from`, or else a copy. */
async function linkFiles(disk: Disk, from: string, to: string): Promise<void> {
  await makeDirectories(disk, to);
  for (const name of await disk.list(from)) {
    const source = await disk.open(`${from}/${name}`, { mode: "read" });
    try {
      const file = await linkOrCopy(disk, source, `${to}/${name}`);
      try {
        await syncFile(file);
      } finally {
        await file.close();
      }
    } finally {
      await source.close();
    }
  }
  await disk.syncDirectory(to);
}
