// Observes the nodes of `npm run large`: whether they have caught up, and how much data was
// replicated to each.
import type { ProcessCluster } from "../../test/support/process-cluster.ts";

/** The timeout for a node to start or to catch up. */
export const START_MS_MAX: number = 30 * 60_000;
const POLL_MS = 100;

/**
 * Waits until the leader reports that a node has caught up and, if `mustBeVoter` is set, is a
 * voter. Returns the wait in ms.
 */
export async function untilInSync(
  cluster: ProcessCluster,
  index: number,
  mustBeVoter = true,
): Promise<number> {
  const startedMs = performance.now();
  const isInSync = async (): Promise<boolean> => {
    const id = await cluster.field(index, "node_id");
    const line = await cluster.field(await cluster.leader(), `member_${id}`);
    return line.includes(mustBeVoter ? "voter=1,online=1" : "online=1") && /behind=0/.test(line);
  };
  await cluster.until(`node ${index} catches up`, isInSync, START_MS_MAX, POLL_MS);
  return performance.now() - startedMs;
}

/** Estimates the bytes of Raft log and snapshots that a node has received since it started. */
export async function sentBytesTo(cluster: ProcessCluster, index: number): Promise<number> {
  const bytesOf = async (field: string): Promise<number> =>
    Number(await cluster.field(index, field));
  const snapshots = cluster.nodes[index]!.program.output.split("receiving a snapshot").length - 1;
  return (await bytesOf("log_written_bytes")) + snapshots * (await bytesOf("snapshot_bytes"));
}
