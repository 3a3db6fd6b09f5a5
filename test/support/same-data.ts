// Checks that all nodes have the same data by comparing the snapshots on their disks. Client reads
// cannot show this, because the leader serves all of them.
import { createHash } from "node:crypto";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { codeOf } from "../../src/base/errors.ts";
import { RESERVE_FILE } from "../../src/cluster/resources/reserve-file.ts";
import { kvorumPath } from "./kvorum-server.ts";
import { outputOf } from "./output-of.ts";
import { RespConnection } from "./resp-connection.ts";
import type { ProcessCluster, Member, NodeInfo } from "./process-cluster.ts";

/**
 * Has all nodes save snapshots until each shard has one at the same log index on every node, and
 * compares those byte by byte. This works because a snapshot is a function of the applied entries.
 * There must be no concurrent writes, but entries that only advance the shard clock still arrive as
 * long as any key can expire.
 *
 * @throws Error if the snapshots differ.
 */
export async function expectSameData(cluster: ProcessCluster, timeoutMs?: number): Promise<void> {
  const members = cluster.members();
  const compared = new Set<string>();
  let waiting: string[] = [];
  const compareMatching = async (): Promise<boolean> => {
    await Promise.all(members.map((member) => save(cluster, member, timeoutMs)));
    const saved = members.flatMap(({ data }) => newestSnapshots(data));
    const isEverywhere = (path: string): boolean =>
      saved.filter((other) => other === path).length === cluster.others().length;
    const open = (): string[] => saved.filter((path) => !compared.has(dirname(path)));
    const matching = new Set(open().filter(isEverywhere));
    // Copying pauses a node, which can cause elections, so it is done only if it can succeed.
    let checksums = matching.size === 0 ? [] : await checksumsOf(cluster, matching, false);
    const of = (path: string): string[] => checksums.flatMap((byPath) => byPath.get(path) ?? []);
    if ([...matching].some((path) => new Set(of(path)).size > 1)) {
      checksums = await checksumsOf(cluster, matching, true);
    }
    for (const path of matching) {
      const own = of(path);
      if (new Set(own).size > 1) throw new Error(`the nodes differ in ${path}: ${own.join(", ")}`);
      if (own.length === cluster.others().length) compared.add(dirname(path));
    }
    waiting = open();
    return saved.length > 0 && waiting.length === 0;
  };
  const what = (): string => `all nodes save at the same log index: ${waiting.join(" ")}`;
  await cluster.until(what, compareMatching, timeoutMs);
}

function usesDisk(data: string): boolean {
  return existsSync(join(data, "values"));
}

/** Returns the newest snapshot of each shard, as `shard/file`. The file name is its log index. */
function newestSnapshots(data: string): string[] {
  const list = (directory: string): string[] => {
    try {
      return readdirSync(join(data, "snapshots", directory));
    } catch (error) {
      // A node deletes the directory of a shard that has been removed.
      if (codeOf(error) === "ENOENT") return [];
      throw error;
    }
  };
  return list(".").flatMap((shard) => {
    const newest = list(shard)
      .toSorted()
      .findLast((name) => name.endsWith(".snap"));
    return newest === undefined ? [] : [join(shard, newest)];
  });
}

/** Returns, for each node, the checksums of those of the snapshots that are still its newest. */
async function checksumsOf(
  cluster: ProcessCluster,
  paths: ReadonlySet<string>,
  rewrites: boolean,
): Promise<Map<string, string>[]> {
  const checksums = cluster.members().map(async (member) => {
    const isCopied = rewrites || usesDisk(member.data);
    const data = isCopied ? await convertedCopy(cluster, member, rewrites) : member.data;
    const own = newestSnapshots(data).filter((path) => paths.has(path));
    const sha256 = (path: string): string =>
      createHash("sha256")
        .update(readFileSync(join(data, "snapshots", path)))
        .digest("hex");
    const byPath = new Map(own.map((path) => [path, sha256(path)]));
    if (isCopied) rmSync(data, { recursive: true });
    return byPath;
  });
  return Promise.all(checksums);
}

/**
 * Snapshots of the disk engine refer to positions in the node's own value log, so they differ
 * between nodes. After a conversion to the memory engine, they contain the values themselves.
 *
 * @param rewrites Whether to convert to the disk engine and back afterward. A large value may start
 *   a new chunk or not, depending on how it was stored, and a key that expires while a snapshot is
 *   saved is written out of order. This removes both differences.
 */
async function convertedCopy(
  cluster: ProcessCluster,
  { data, nodeIndex }: Member,
  rewrites: boolean,
): Promise<string> {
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
  for (const engine of rewrites ? ["memory", "disk", "memory"] : ["memory"]) {
    await outputOf(process.execPath, [kvorumPath, "convert", copy, "--engine", engine]);
  }
  return copy;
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
