// Operations that waited too long: answered with what is certain about them, and forgotten.
import { limits } from "../../base/limits/limits.ts";
import { type Raft, Role } from "../../raft/types.ts";
import type { Batch } from "./batch.ts";
import type { Forwarder } from "../forwarding/forwarder.ts";
import type { Operations } from "./operations.ts";
import type { SlotGate } from "./slot-gate.ts";
import { patienceMs } from "../outcome.ts";

/** The replica at which they wait. */
export interface WaitingReplica {
  readonly raft: Raft;
  /** This node leads and answers. */
  readonly serving: boolean;
  readonly operations: Operations;
  readonly slots: SlotGate;
}

/**
 * Gives up what waited too long, of one replica.
 *
 * @returns Whether replies were written.
 */
export function dropStale(
  nowMs: number,
  { raft, serving, operations, slots }: WaitingReplica,
  forwarder: Forwarder,
): boolean {
  const isLeader = raft.role === Role.leader;
  const leaderlessMs = raft.isAlone ? limits.aloneMsMax : patienceMs("leader");
  let failed = forwarder.tick(
    nowMs,
    raft.leader !== 0,
    raft.isAlone ? limits.aloneMsMax : undefined,
  );
  failed = slots.dropStale(nowMs) || failed;
  if (raft.leader === 0 || (isLeader && !serving)) {
    failed = operations.failOpen(nowMs - leaderlessMs) || failed;
  }
  if (!isLeader) {
    const isLost = (batch: Batch): boolean => nowMs - batch.sinceMs > patienceMs("majority");
    failed = operations.failProposed(isLost) || failed;
  }
  return failed;
}
