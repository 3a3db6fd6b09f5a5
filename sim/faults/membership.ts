// Admin operations that are injected like faults: transferring leadership, saving a snapshot,
// adding a node, and removing a node that then rejoins.
import { isVoter } from "../../src/raft/conf-change.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Machine } from "../cluster/machine.ts";
import type { ActiveFault, FaultKind, FaultContext } from "./fault-context.ts";

const MACHINES_MAX = 5;
const LEADER_TRANSFER_MS = 2_000;
const POLL_EVERY_MS = 50;

/**
 * Ignores the result of an admin operation. A failure is not a finding, because the server reports
 * it.
 */
function ignore(): void {}

/** Makes a leader transfer its leadership to a target of its own choice. */
export function transferLeadership({ server }: Machine): void {
  server?.cluster.handOver(LEADER_TRANSFER_MS).then(ignore, ignore);
}

function beginTransfer(context: FaultContext): ActiveFault | null {
  const { leader } = context.fleet;
  if (leader === null) return null;
  transferLeadership(leader);
  return { what: `${leader.name} transfers leadership`, undo: null };
}

function save(context: FaultContext, random: SimRandom): ActiveFault | null {
  const { server, name } = context.pickMachine(random);
  if (server === null) return null;
  server.cluster.node.saveSnapshot().then(ignore, ignore);
  return { what: `${name} saves a snapshot`, undo: null };
}

function add(context: FaultContext): ActiveFault | null {
  const { fleet } = context;
  if (fleet.machines.length >= MACHINES_MAX || fleet.machines.length < 2) return null;
  const machine = fleet.add();
  machine.start();
  return { what: `${machine.name} joins`, undo: null };
}

/** Removes a machine from the cluster. After the removal, the machine is wiped and rejoins. */
function remove(context: FaultContext, random: SimRandom): ActiveFault | null {
  const { leader } = context.fleet;
  const machine = context.pickVictim(random);
  if (leader === null || machine === null || machine.server === null) return null;
  const id = machine.server.cluster.node.identity.nodeId;
  if (leader.server!.cluster.membership.remove(id) !== null) return null;
  wipeOnceRemoved(context, machine, id);
  return { what: `${machine.name} is removed`, undo: null };
}

function wipeOnceRemoved(context: FaultContext, machine: Machine, id: number): void {
  // Another fault has already wiped the machine.
  if (machine.server !== null && machine.server.cluster.node.identity.nodeId !== id) return;
  const { conf } = context.fleet;
  const isLearner =
    conf?.learners.includes(id) === true || conf?.learnersNext.includes(id) === true;
  if (conf === null || isLearner || isVoter(conf, id)) {
    context.world.schedule(POLL_EVERY_MS, () => wipeOnceRemoved(context, machine, id));
    return;
  }
  if (!machine.down) context.kill(machine);
  context.wipe(machine);
  machine.start();
}

/** The admin operations that are injected as faults. */
export const MEMBERSHIP_FAULTS: readonly FaultKind[] = [
  {
    name: "leadership transfer",
    kind: "membership",
    weight: 5,
    forMs: [0, 0],
    begin: beginTransfer,
  },
  { name: "snapshot", kind: "membership", weight: 6, forMs: [0, 0], begin: save },
  { name: "remove", kind: "membership", weight: 2, forMs: [0, 0], begin: remove },
  { name: "join", kind: "membership", weight: 1, forMs: [0, 0], begin: add },
];
