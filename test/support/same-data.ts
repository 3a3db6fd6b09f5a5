// Checks that all nodes have the same data by comparing the snapshots on their disks. Client reads
// cannot show this, because the leader serves all of them.
import { createHash } from "node:crypto";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { RESERVE_FILE } from "../../src/cluster/resources/reserve-file.ts";
import { kvorumPath } from "./kvorum-server.ts";
import { outputOf } from "./output-of.ts";
import { RespConnection } from "./resp-connection.ts";
import type { ProcessCluster, Member, NodeInfo } from "./process-cluster.ts";

/** For one shard, maps each snapshot's file name (its log index) to its checksum and its nodes. */
type SavedStates = Map<string, { readonly sha256: string; readonly indexes: Set<number> }>;

/**
 * Has all nodes save snapshots until each shard has one at the same log index on every node, and
 * compares those byte by byte. This works because a snapshot is a function of the applied entries.
 * There must be no concurrent writes, but entries that only advance the shard clock still arrive as
 * long as any key can expire.
 *
 * @throws Error if the snapshots differ.
 */
export async function expectSameData(cluster: ProcessCluster, timeoutMs?: number): Promise<void> {
  const indexes = cluster.others();
  const members = cluster.members();
  const shards = new Map<string, SavedStates>();
  await cluster.until(
    "all nodes save at the same index of each log",
    async () => {
      await Promise.all(members.map((member) => save(cluster, member, timeoutMs)));
      for (const member of members) {
        const { data, nodeIndex } = member;
        if (!existsSync(join(data, "values"))) compareSnapshots(data, nodeIndex, shards);
        else
          await withConvertedCopy(cluster, member, (copy) =>
            compareSnapshots(copy, nodeIndex, shards),
          );
      }
      return [...shards.values()].every((states) =>
        [...states.values()].some((state) => state.indexes.size === indexes.length),
      );
    },
    timeoutMs,
  );
}

/**
 * Snapshots of the disk engine refer to positions in the node's own value log, so they differ
 * between nodes. After a conversion to the memory engine, they contain the values themselves.
 */
async function withConvertedCopy(
  cluster: ProcessCluster,
  { data, nodeIndex }: Member,
  use: (copy: string) => void,
): Promise<void> {
  const copy = `${data}-converted`;
  // The node must not remove a file during the copy.
  cluster.pause(nodeIndex);
  try {
    const filter = (path: string): boolean =>
      basename(path) !== RESERVE_FILE && !statSync(path).isSocket();
    cpSync(data, copy, { recursive: true, filter });
  } finally {
    cluster.resume(nodeIndex);
  }
  await outputOf(process.execPath, [kvorumPath, "convert", copy, "--engine", "memory"]);
  use(copy);
  rmSync(copy, { recursive: true });
}

/** Makes a node save snapshots that include everything that it has applied so far. */
async function save(cluster: ProcessCluster, member: Member, timeoutMs?: number): Promise<void> {
  let goals: ReadonlyMap<string, number> | null = null;
  // If a snapshot of an earlier state is in progress, BGSAVE is rejected and has to be repeated.
  await cluster.until(
    `node ${member.nodeIndex} has saved a snapshot`,
    async () => {
      const info = await cluster.info(member);
      if (info === null) return false;
      goals ??= indexesIn(info, "applied_index");
      const saved = indexesIn(info, "snapshot_index");
      if ([...goals].every(([shard, index]) => (saved.get(shard) ?? index) >= index)) return true;
      const connection = await RespConnection.open(member.port);
      await connection.send("BGSAVE");
      connection.close();
      return false;
    },
    timeoutMs,
  );
}

/** Reads a log index for each shard. A node with a single shard reports it as a top-level field. */
function indexesIn(info: NodeInfo, name: string): ReadonlyMap<string, number> {
  const shards = [...info].filter(([field]) => field.startsWith("shard_"));
  if (shards.length === 0) return new Map([["shard_1", Number(info.get(name))]]);
  const pattern = new RegExp(`\\b${name}=(\\d+)`);
  return new Map(shards.map(([shard, facts]) => [shard, Number(pattern.exec(facts)?.[1])]));
}

function compareSnapshots(
  directory: string,
  index: number,
  shards: Map<string, SavedStates>,
): void {
  const snapshotDir = join(directory, "snapshots");
  for (const shard of readdirSync(snapshotDir)) {
    const names = readdirSync(join(snapshotDir, shard)).filter((each) => each.endsWith(".snap"));
    const newest = names.toSorted().at(-1);
    if (newest === undefined) continue;
    const bytes = readFileSync(join(snapshotDir, shard, newest));
    const sha256 = createHash("sha256").update(bytes).digest("hex");
    const states: SavedStates = shards.get(shard) ?? new Map();
    shards.set(shard, states);
    const state = states.get(newest) ?? { sha256, indexes: new Set() };
    states.set(newest, state);
    state.indexes.add(index);
    if (state.sha256 !== sha256) {
      throw new Error(`nodes ${[...state.indexes].join(" and ")} differ in ${shard}/${newest}`);
    }
  }
}
