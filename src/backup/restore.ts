// Makes the data directories of a new cluster out of one time of a backup.
import { DbError } from "../base/errors.ts";
import { newClusterId } from "../cluster/directory/identity.ts";
import type { Engine } from "../cluster/node-environment.ts";
import { decodePlan, PLAN_NAME } from "../cluster/sharding/shard-plan.ts";
import { readSystemValue } from "../commands/log/system.ts";
import { DATABASE_COUNT } from "../keyspace/keyspace.ts";
import { FIRST_SHARD } from "../keyspace/ownership.ts";
import type { Random } from "../platform/random.ts";
import { EMPTY_CONF } from "../raft/conf-change.ts";
import type { Applier } from "../replica/apply/applier.ts";
import type { SnapshotMeta } from "../replica/snapshots/snapshot-file.ts";
import { SnapshotStore } from "../replica/snapshots/snapshot-store.ts";
import { SnapshotStream } from "../replica/snapshots/snapshot-stream.ts";
import { PROTOCOL_VERSION } from "../transport/handshake-format.ts";
import { requireRoom } from "./fetch-base.ts";
import type { BackupFolder } from "./folder.ts";
import { bytesOf, filesOfBase, type Moment } from "./moment.ts";
import { beginNode, copyFiles, endNode, fillFolder, metaFor, writeNode } from "./new-node.ts";
import { renew } from "./renewal.ts";
import { Replay, type ReplayHost } from "./replay.ts";
import {
  filesOfRecipe,
  momentReaching,
  newestMoment,
  noSuchTime,
  type Recipe,
  recipeOf,
} from "./timeline.ts";

/** What a restore stands on. */
export interface RestoreHost extends Omit<ReplayHost, "onRead"> {
  readonly random: Random;
  /** Told how much of the backup is read, from 0 to 1. */
  readonly onProgress?: (done: number) => void;
  /** Gets each shard before it is saved, and the time at which its keys are as they were. */
  readonly onShard?: (applier: Applier, nowMs: number) => void;
}

/** What is wanted. */
export interface RestoreWish {
  readonly directory: string;
  /** Order time; null: the newest moment. */
  readonly atMs: number | null;
  /** With more than one, each has a folder in the directory. */
  readonly nodes: number;
  /** Keys get the time that they had left then. */
  readonly movesExpiries: boolean;
}

/** What has been made. */
export interface Restored {
  readonly timeMs: number;
  readonly clusterId: string;
  readonly engine: Engine;
  readonly shards: number;
  /** Those that were on their way between shards count twice. */
  readonly keys: number;
  readonly directories: readonly string[];
}

/**
 * How the shards of a moment are made for a time; some may not have been there then.
 *
 * @throws DbError `NO_MOMENT`, `BACKUP_NEWER`, `BACKUP_DAMAGED`.
 */
export async function recipesFor(
  folder: BackupFolder,
  atMs: number | null,
): Promise<{ timeMs: number; moment: Moment; recipes: ReadonlyMap<number, Recipe> }> {
  const moment = await (atMs === null ? newestMoment(folder) : momentReaching(folder, atMs));
  if (moment.level > PROTOCOL_VERSION) {
    throw new DbError(
      "BACKUP_NEWER",
      "this backup is of a later release: restore it with that one",
    );
  }
  const timeMs = atMs ?? moment.timeMs;
  const recipes = new Map<number, Recipe>();
  for (const { shard } of moment.shards) {
    const recipe = await recipeOf(folder, moment, shard, timeMs);
    if (recipe !== null) recipes.set(shard, recipe);
  }
  if (!recipes.has(FIRST_SHARD)) throw await noSuchTime(folder, timeMs);
  return { timeMs, moment, recipes };
}

/**
 * Restores into a folder that is empty or missing, and is empty again when that fails.
 *
 * @throws DbError `NOT_EMPTY`, `NO_ROOM`, and as {@link recipesFor}.
 */
export async function restore(
  host: RestoreHost,
  folder: BackupFolder,
  { directory, atMs, nodes, movesExpiries }: RestoreWish,
): Promise<Restored> {
  const { disk, clock, random } = host;
  const { timeMs, moment, recipes } = await recipesFor(folder, atMs);
  const voters = Array.from({ length: nodes }, (_, at) => at + 1);
  const directories = nodes === 1 ? [directory] : voters.map((id) => `${directory}/node-${id}`);
  const bases = [...recipes.values()].map(({ base }) => base);
  const engine: Engine = bases.some(({ values }) => values !== null) ? "disk" : "memory";
  const clusterId = newClusterId(random);
  return fillFolder(disk, directory, async () => {
    await requireRoom({ disk, directory }, nodes * bytesOf(bases.flatMap(filesOfBase)));
    if (nodes > 1) for (const each of directories) await beginNode(disk, each);
    const laterMs = movesExpiries ? clock.wallMs() - timeMs : 0;
    const job = { folder, recipes, timeMs, engine, voters, laterMs, directory: directories[0]! };
    const { snapshots, keys } = await restoreShards(host, job);
    for (const [at, each] of directories.entries()) {
      for (const { shard } of at === 0 ? [] : snapshots) {
        for (const kind of engine === "disk" ? ["snapshots", "values"] : ["snapshots"]) {
          await copyFiles(
            disk,
            `${job.directory}/${kind}/shard-${shard}`,
            `${each}/${kind}/shard-${shard}`,
          );
        }
      }
      // Leaves on disk stand where this seed has put them.
      const identity = {
        clusterId,
        nodeId: at + 1,
        hashSeed: moment.hashSeed,
        firstVoters: voters,
      };
      await writeNode(host, each, { identity, engine }, snapshots);
    }
    if (nodes > 1) for (const each of directories) await endNode(disk, each);
    return { timeMs, clusterId, engine, shards: snapshots.length, keys, directories };
  });
}

interface Job {
  readonly folder: BackupFolder;
  readonly recipes: ReadonlyMap<number, Recipe>;
  readonly timeMs: number;
  readonly engine: Engine;
  readonly voters: readonly number[];
  readonly laterMs: number;
  /** Of the first node. */
  readonly directory: string;
}

/** One after the other: memory is needed for one shard. The first says which others there were. */
async function restoreShards(
  host: RestoreHost,
  job: Job,
): Promise<{ readonly snapshots: SnapshotMeta[]; readonly keys: number }> {
  const { folder, recipes, timeMs, engine, voters, laterMs, directory } = job;
  const files = [...recipes.values()].flatMap(filesOfRecipe);
  const allBytes = bytesOf(files);
  let [readBytes, keys] = [0, 0];
  const onRead = (bytes: number): void => host.onProgress?.((readBytes += bytes) / allBytes);
  const snapshots: SnapshotMeta[] = [];
  const wanted = [FIRST_SHARD];
  for (const shard of wanted) {
    const recipe = recipes.get(shard);
    if (recipe === undefined) throw await noSuchTime(folder, timeMs);
    const values = engine === "disk" ? `${directory}/values/shard-${shard}` : null;
    const replay = await Replay.of({ ...host, onRead }, folder, recipe, values);
    try {
      await replay.applyUpTo(timeMs);
      const { keyspace } = replay.applier;
      if (shard === FIRST_SHARD) {
        const { shards } = decodePlan(readSystemValue(keyspace, PLAN_NAME));
        wanted.push(...shards.slice(1).map(({ id }) => id));
      }
      await renew(replay, { nowMs: host.clock.wallMs(), voters, laterMs });
      host.onShard?.(replay.applier, timeMs + laterMs);
      for (let database = 0; database < DATABASE_COUNT; database++) keys += keyspace.size(database);
      snapshots.push(await save(host, replay, job, shard));
    } finally {
      await replay.close();
    }
  }
  return { snapshots, keys };
}

async function save(
  { disk, scheduler }: RestoreHost,
  { applier, values }: Replay,
  { directory, voters }: Job,
  shard: number,
): Promise<SnapshotMeta> {
  const { appliedIndex: index, appliedTerm, timeMs, ceilingMs } = applier;
  const term = Math.max(1, appliedTerm);
  const meta = metaFor(
    { shard, index, term, timeMs, ceilingMs, conf: EMPTY_CONF, members: "" },
    voters,
  );
  const store = new SnapshotStore(disk, scheduler, `${directory}/snapshots/shard-${shard}`);
  await store.open();
  const unused = values?.unused() ?? [];
  const stream = new SnapshotStream(applier, meta, values !== null, values !== null);
  await store.save(stream, async () => values?.sync());
  await values?.remove(unused);
  return meta;
}
