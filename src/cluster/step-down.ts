// Transfers leadership away from a node that should not lead: either its clock is off, which would
// make keys expire at the wrong time, or its disk is full. The log field `heir`, whose name is
// fixed, is the transfer target.
import type { KvorumNode } from "./node.ts";

/** Transfers each shard that this node leads to another active voter, if there is one. */
export function stepDownForClock(node: KvorumNode, offsetMs: number): void {
  const { environment, identity, shards } = node;
  for (const { replica } of shards.values()) {
    if (!replica.isLeader) continue;
    const active = replica.conf.voters.filter(
      (id) => id !== identity.nodeId && replica.progressOf(id)?.active === true,
    );
    const transferTarget = active.find((id) => !node.sickness.isUnfit(id)) ?? active[0];
    const fields = { offsetMs: Math.round(offsetMs), heir: transferTarget ?? 0 };
    environment.report("error", "clock offset too large: transferring leadership", fields);
    if (transferTarget === undefined) continue;
    node.scheduleIteration();
    replica.transferLeadership(transferTarget, "clock");
  }
}

/**
 * Transfers each shard that this node leads if the other voters with disk space form a quorum.
 * Otherwise, another leader could not commit writes either.
 */
export function stepDownForDisk(node: KvorumNode): void {
  const { environment, identity, shards, heartbeats } = node;
  const isBetter = (id: number): boolean =>
    heartbeats.canLead(id) && (node.isLogFull || !heartbeats.isDiskFull(id));
  for (const { id, replica } of shards.values()) {
    if (!replica.isLeader) continue;
    const { voters } = replica.conf;
    const candidates = voters.filter((each) => each !== identity.nodeId && isBetter(each));
    if (candidates.length <= voters.length / 2) continue;
    const fields = { shard: id, heir: candidates[0]! };
    environment.report("warn", "disk full: transferring leadership", fields);
    node.scheduleIteration();
    replica.transferLeadership(candidates[0]!, "diskFull");
  }
}
