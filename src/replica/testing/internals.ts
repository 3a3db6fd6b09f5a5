// The one way for tests and the simulator to inspect or disturb the protected parts of a replica.
import type { Replica } from "../replica.ts";

type ReplicaParts = Pick<Replica, keyof Replica> & {
  readonly raft: Replica["raft"];
  readonly applier: Replica["applier"];
  readonly proposer: Replica["proposer"];
  readonly persister: Replica["persister"];
  readonly operations: Replica["operations"];
  readonly hooks: Replica["hooks"];
  readonly lease: Replica["lease"];
  readonly leaseGuard: Replica["leaseGuard"];
  readonly slotGate: Replica["slotGate"];
  readonly splitGate: Replica["splitGate"];
};

/** Returns the replica with its parts visible. It also accepts a replica of an earlier release. */
export function internalsOf(replica: Replica): ReplicaParts;
export function internalsOf(replica: Replica | null | undefined): ReplicaParts | undefined;
export function internalsOf(replica: unknown): unknown {
  return replica;
}
