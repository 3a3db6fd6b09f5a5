// Corrupts or wipes the data of one machine. Its server must repair the data, or refuse to start
// with a specific error code.
import { DbError } from "../../src/base/errors.ts";
import { DISCOVERY_MS, POLL_MS } from "../../src/cluster/membership/discovery-times.ts";
import type { CorruptionKind } from "../../src/platform/simulated/disk-corruption.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { Machine } from "../cluster/machine.ts";
import type { ActiveFault, FaultKind, FaultContext } from "./fault-context.ts";

const RETRY_MS = 10;
const KINDS: readonly CorruptionKind[] = [
  "bitFlip",
  "truncation",
  "zeros",
  "swappedSectors",
  "removal",
];

/**
 * Cuts a machine's power and corrupts one of its files. The machine restarts when the fault ends.
 */
function corruptFile(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machine = context.pickVictim(random);
  if (machine === null) return null;
  context.powerCut(machine);
  const kind = KINDS[random.between(0, KINDS.length - 1)]!;
  const done = machine.host.storage.corrupt(random, kind, (path) => !path.endsWith("LOCK"));
  if (done === null)
    return { what: `${machine.name} without power`, undo: () => context.restart(machine) };
  context.markCorrupt(machine);
  const what = `${machine.name} ${done.path}: ${done.text}`;
  return { what, undo: () => context.restart(machine) };
}

/** Deletes all files of a machine, so that it rejoins as a new member. */
function wipe(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machine = context.pickVictim(random);
  if (machine === null) return null;
  context.kill(machine);
  context.wipe(machine);
  return { what: `${machine.name} wiped`, undo: () => context.restart(machine) };
}

/**
 * Deletes all files of a machine that, like the first node of a grown cluster, has no `--join`.
 *
 * If other faults keep all members from reaching it for as long as it listens, it cannot know of
 * them, and creates a cluster. That is outside the fault model, so the machine is wiped again.
 */
function wipeWithoutJoin(context: FaultContext, machine: Machine, clusterId: string): void {
  context.kill(machine);
  context.wipe(machine);
  machine.join = [];
  machine.bootstrapExpect = 0;
  machine.discoveryMs = DISCOVERY_MS;
  machine.onServing = ({ cluster }) => {
    const { atMs, wasPolled } = machine.lastStart;
    const wasUnreachable = !wasPolled && context.world.nowMs - atMs >= POLL_MS;
    if (cluster.node.identity.clusterId === clusterId || !wasUnreachable) return;
    context.kill(machine);
    context.wipe(machine);
    machine.start();
  };
}

/** Wipes a machine as soon as that is safe, which is rare while clients write. */
function emptyFirstNode(context: FaultContext, random: SimRandom): ActiveFault {
  let [machine, isOver]: [Machine | null, boolean] = [null, false];
  const attempt = (): void => {
    if (isOver) return;
    const victim = context.pickVictim(random);
    const clusterId = victim?.server?.cluster.node.identity.clusterId;
    if (victim === null || clusterId === undefined) context.world.schedule(RETRY_MS, attempt);
    else wipeWithoutJoin(context, (machine = victim), clusterId);
  };
  attempt();
  const undo = (): void => {
    isOver = true;
    if (machine !== null) context.restart(machine);
  };
  return { what: "a machine is wiped if that becomes safe, and has no --join", undo };
}

/** It occurs only in the runs whose plan names it. */
export const EMPTIED_NODE_FAULT: FaultKind = {
  name: "emptied first node",
  kind: "disk",
  weight: 6,
  forMs: [300, 2_000],
  begin: emptyFirstNode,
};

/**
 * Tells a replica with the disk engine that a corrupt value has interrupted an entry. It must
 * discard its state and resync. Flipped bits rarely cause this, because most are repaired first.
 */
function failApply(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machine = context.pickVictim(random);
  const node = machine?.server?.cluster.node;
  const isResyncing = context.fleet.serving.some(({ server }) =>
    [...server!.cluster.node.shards.values()].some(
      ({ replica }) => internalsOf(replica).raft.isStateLost,
    ),
  );
  if (machine === null || node === undefined || isResyncing) return null;
  const shards = [...node.shards.values()];
  const { id, replica, valueMaintenance } = shards[random.between(0, shards.length - 1)]!;
  if (valueMaintenance === null) return null;
  machine.host.process!.deliver(() => {
    if (
      internalsOf(replica).hooks.onApplyFailed(
        new DbError("VALUE_CORRUPT", "a simulated corrupt value"),
      )
    )
      node.scheduleIteration(replica);
  });
  return { what: `${machine.name} fails to apply an entry of shard ${id}`, undo: null };
}

/** The faults that corrupt one file, delete all files, or make one replica discard its state. */
export const CORRUPTION_FAULTS: readonly FaultKind[] = [
  { name: "corruption", kind: "disk", weight: 3, forMs: [500, 3_000], begin: corruptFile },
  { name: "wipe", kind: "disk", weight: 1, forMs: [500, 3_000], begin: wipe },
  { name: "failed apply", kind: "disk", weight: 4, forMs: [0, 0], begin: failApply },
];
