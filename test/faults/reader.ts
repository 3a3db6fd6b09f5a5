// Reads the final values of a fault test from one node.
import type { ProcessCluster } from "../support/process-cluster.ts";

/**
 * Returns a function that reads strings from a node over one connection, with null for a missing
 * key. It retries on CLUSTERDOWN, because a node may take a while to detect that its connection to
 * the leader is dead.
 */
export async function readerAt(
  cluster: ProcessCluster,
  index: number,
): Promise<(key: string) => Promise<string | null>> {
  const connection = await cluster.connect(index);
  return async (key) => {
    const { kind, text } = await cluster.until(`node ${index} serves reads`, async () => {
      const reply = await connection.call("GET", key);
      return reply.kind === "error" && reply.text.startsWith("CLUSTERDOWN") ? null : reply;
    });
    if (kind === "error") throw new Error(`GET ${key}: ${text}`);
    return kind === "null" ? null : text;
  };
}
