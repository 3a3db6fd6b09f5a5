// Creates a new cluster from the data directories of stopped nodes.
// See docs/internals/restore-from-data-directories.md.
import { codeOf, DbError } from "../../base/errors.ts";
import { checkDirectory } from "../../cluster/data-dir/check-directory.ts";
import { clusterName } from "../../cluster/names.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { type NewClusterOptions, NewCluster, type ClusterOrigin } from "../new-cluster.ts";
import type { RestoreResult, RestoreHost } from "../restore.ts";
import {
  type DataDirectory,
  readNode,
  type StoppedNode,
  type StoredReplica,
} from "./data-directory.ts";
import { type RestoreLosses, reconcile } from "./reconcile.ts";
import { type ShardSurvey, surveyShard } from "./shard-survey.ts";

/** After one of these errors, the next replica of the shard is tried. */
const CORRUPTION_CODES: ReadonlySet<unknown> = new Set([
  "SNAPSHOT_CORRUPT",
  "SNAPSHOT_MISSING",
  "VALUE_CORRUPT",
]);

/** The platform of a restore from data directories. */
export interface SalvageHost extends RestoreHost {
  /** Rejects with `EBUSY` if a server uses the directory. It must not write there. */
  readonly requireStopped: (directory: DataDirectory) => Promise<void>;
}

/** The replica from which a shard was restored. */
export interface UsedReplica {
  readonly shard: number;
  readonly directory: string;
  readonly node: number;
  readonly lastIndex: number;
  /** The hybrid logical timestamp of its last entry, or 0 if its entries have none. */
  readonly timeMs: number;
}

/** A replica that could not be used, although no newer one was found. */
export interface SkippedReplica {
  readonly shard: number;
  readonly directory: string;
  readonly reason: string;
}

/** The result of a restore from data directories. */
export interface SalvageResult extends RestoreResult {
  readonly losses: RestoreLosses;
  readonly replicas: readonly UsedReplica[];
  readonly skippedReplicas: readonly SkippedReplica[];
  /** What `kvorum check` reports about values that were copied from a value log. */
  readonly corruptValues: readonly string[];
  /** The directories whose write-ahead log has lost its end. */
  readonly truncatedLogs: readonly string[];
}

/** The replicas of each shard, in ascending order of shards and with the newest replica first. */
type Candidates = ReadonlyMap<number, readonly StoredReplica[]>;

interface ReplicaSelection {
  readonly surveys: ShardSurvey[];
  readonly replicas: UsedReplica[];
  readonly skippedReplicas: SkippedReplica[];
}

/**
 * Restores into a directory that is empty or missing, and is empty again after a failure.
 *
 * @throws DbError `EBUSY`, `BAD_CONFIG` for nodes of different clusters, `NOT_EMPTY`, `NO_ROOM`, as
 *   `readNode`, and for corruption in every replica of the system shard.
 */
export async function salvage(
  host: SalvageHost,
  directories: readonly DataDirectory[],
  options: NewClusterOptions,
): Promise<SalvageResult> {
  const nodes: StoppedNode[] = [];
  for (const directory of directories) {
    await host.requireStopped(directory);
    nodes.push(await readNode(host, directory));
    requireSameCluster(nodes[0]!, nodes.at(-1)!);
  }
  const candidates = candidatesOf(nodes);
  const origin = await originOf(nodes, candidates);
  const { created, result } = await NewCluster.create(host, options, origin, async (cluster) => {
    const { surveys, ...selection } = await chooseReplicas(cluster, candidates);
    const timeMs = Math.max(...surveys.map(({ end, clockMs }) => end.hlcMs || clockMs));
    // The only node of a cluster has all shards in one write-ahead log, in causal order.
    const isConsistent = nodes.length === 1 && isOnlyMember(nodes[0]!, surveys[0]!);
    const losses = await reconcile(cluster, surveys, { timeMs, isConsistent });
    // A server that started in the meantime may have replaced the files that were read.
    for (const directory of directories) await host.requireStopped(directory);
    return { timeMs, ...selection, losses };
  });
  // The value log was copied without being read.
  const report =
    created.engine === "disk"
      ? await checkDirectory(host.disk, host.scheduler, created.directories[0]!)
      : null;
  const corruptValues = report?.findings.map(({ message }) => message) ?? [];
  const truncatedLogs = nodes.filter((node) => node.isTruncated).map((node) => node.directory.path);
  return { ...created, ...result, corruptValues, truncatedLogs };
}

function requireSameCluster(first: StoppedNode, other: StoppedNode): void {
  if (first.identity.clusterId === other.identity.clusterId) return;
  const [left, right] = [first, other].map(
    ({ directory, identity }) =>
      `${directory.path} belongs to cluster ${clusterName(identity.clusterId)}`,
  );
  throw new DbError("BAD_CONFIG", `${left}, but ${right}: specify directories of only one cluster`);
}

function isOnlyMember({ identity }: StoppedNode, { members }: ShardSurvey): boolean {
  const ids = members.length > 0 ? members : identity.firstVoters;
  return ids.length === 1 && ids[0] === identity.nodeId;
}

/** Orders replicas as a Raft election does: by the term of the last entry, then by its index. */
function candidatesOf(nodes: readonly StoppedNode[]): Candidates {
  const replicas = nodes
    .flatMap((node) => node.replicas)
    .toSorted(
      (left, right) =>
        left.shard - right.shard ||
        right.lastTerm - left.lastTerm ||
        right.lastIndex - left.lastIndex,
    );
  const candidates = new Map<number, StoredReplica[]>();
  for (const replica of replicas) {
    candidates.set(replica.shard, [...(candidates.get(replica.shard) ?? []), replica]);
  }
  if (candidates.has(SYSTEM_SHARD)) return candidates;
  const paths = nodes.map(({ directory }) => directory.path).join(", ");
  const text = `the system shard has no data in ${paths}: add the directory of another node`;
  throw new DbError("NOT_A_DATA_DIRECTORY", text);
}

async function originOf(
  nodes: readonly StoppedNode[],
  candidates: Candidates,
): Promise<ClusterOrigin> {
  let bytes = 0;
  const counted = new Set<string>();
  for (const [newest] of candidates.values()) bytes += await newest!.bytes(counted);
  return {
    // The disk engine reads the snapshots of both engines.
    engine: nodes.some(({ engine }) => engine === "disk") ? "disk" : "memory",
    hashSeed: nodes[0]!.identity.hashSeed,
    hasCompressed: nodes.some(({ hasCompressed }) => hasCompressed),
    bytes,
  };
}

/**
 * Replays the newest readable replica of each shard, and records its state (see `shard-survey.ts`).
 */
async function chooseReplicas(
  cluster: NewCluster,
  candidates: Candidates,
): Promise<ReplicaSelection> {
  const selection: ReplicaSelection = { surveys: [], replicas: [], skippedReplicas: [] };
  const { surveys, skippedReplicas } = selection;
  const left = new Map(candidates);
  while (left.size > 0) {
    const shard = Math.min(...left.keys());
    const replicas = left.get(shard)!;
    // This pass is the first half of the progress, because `reconcile` replays every shard again.
    cluster.host.onProgress?.(surveys.length / (surveys.length + left.size) / 2);
    left.delete(shard);
    const plan = surveys[0]?.plan;
    if (plan !== undefined && shard <= plan.lastId && plan.shards.every(({ id }) => id !== shard)) {
      const reason = "the shard was merged into others or abandoned";
      skippedReplicas.push({ shard, directory: replicas[0]!.directory.path, reason });
      continue;
    }
    for (const replica of replicas) {
      const { lastIndex, node } = replica;
      const directory = replica.directory.path;
      try {
        const survey = await surveyShard(cluster, replica, surveys);
        surveys.push(survey);
        // The replay has taken the targets' keys from this shard, and no node may have stored them.
        for (const [target, index] of survey.steps.splits) {
          left.set(target, [...(left.get(target) ?? []), replica.targetOf(target, index)]);
        }
        const timeMs = survey.end.hlcMs;
        selection.replicas.push({
          shard,
          directory,
          node: node.identity.nodeId,
          lastIndex,
          timeMs,
        });
        break;
      } catch (error) {
        const isLastSystemReplica = shard === SYSTEM_SHARD && replica === replicas.at(-1);
        if (!CORRUPTION_CODES.has(codeOf(error)) || isLastSystemReplica) throw error;
        skippedReplicas.push({ shard, directory, reason: (error as DbError).message });
        await cluster.discardValues(shard);
      }
    }
  }
  cluster.host.onProgress?.(0.5);
  return selection;
}
