// Detects a node that runs on a copy of a live node's data directory, such as a backup that is
// being tested. Two processes with one node ID could vote twice and lose writes, so a node whose
// address has changed first queries its old address.
import { DbError } from "../../base/errors.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import type { Identity } from "../data-dir/identity.ts";
import { type ClusterMemberList, type MemberAddress, memberOf } from "./member-list.ts";

/** If the old address does not answer in this time, the node assumes that it has moved. */
const OLD_ADDRESS_MS_MAX = 2_000;

/** Identifies one run of a node. */
export interface NodeRunIdentity extends Pick<Identity, "clusterId" | "nodeId"> {
  readonly address: MemberAddress;
  readonly incarnation: number;
}

/**
 * Throws if this node is still running at the address that the member list has for it. A copy with
 * a different cluster secret gets no reply, but it cannot affect the cluster either.
 *
 * @param transport Must not have a node ID yet, because a node rejects peers with its own ID.
 * @throws DbError `ORIGINAL_RUNS`.
 */
export async function requireNoDuplicate(
  transport: PeerTransport,
  list: ClusterMemberList,
  { clusterId, nodeId, address, incarnation }: NodeRunIdentity,
): Promise<void> {
  const old = memberOf(list, nodeId);
  // A copy of a single-node cluster is harmless, because it has no peers to contact.
  if (old === undefined || old.peerPort === 0 || list.members.length === 1) return;
  const { host, peerPort } = old;
  if (host === address.host && peerPort === address.peerPort) return;
  const request = { kind: "statusRequest", withShards: false, address: undefined } as const;
  const reply = await transport
    .call(host, peerPort, request, OLD_ADDRESS_MS_MAX)
    .catch((error: unknown) => {
      if (!(error instanceof DbError)) throw error;
      // A node of an older release does not tell its ID, but it has this cluster's secret.
      if (error.facts["refusal"] === "version") throw originalRuns(nodeId, old);
      // No node of this cluster is at the old address, which is expected after a real move.
      return null;
    });
  if (reply?.kind !== "statusReply") return;
  // The old address may be an alias of the new one, so that this process has answered itself.
  if (reply.incarnation === incarnation) return;
  if (reply.clusterId === clusterId && reply.nodeId === nodeId) throw originalRuns(nodeId, old);
}

function originalRuns(nodeId: number, { host, peerPort }: MemberAddress): DbError {
  return new DbError(
    "ORIGINAL_RUNS",
    `this data directory is a copy of node ${nodeId}, which is still running at ` +
      `${host}:${peerPort}. To test a backup while its cluster is running, start all restored ` +
      "nodes with a different --cluster-secret. To move the node, stop the original first",
  );
}
