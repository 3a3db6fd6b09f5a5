// The interface through which simulated faults act on a cluster. It also keeps faults within the
// fault model, so that no fault destroys data that the cluster cannot be expected to recover.
import type { LinkDelay } from "../../src/platform/simulated/sim-link.ts";
import { SYSTEM_SHARD } from "../../src/storage/ownership.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import type { Replica } from "../../src/replica/replica.ts";
import type { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import type { ClusterChange, Fleet, ClusterChangeListener } from "../cluster/fleet.ts";
import type { Machine } from "../cluster/machine.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import { FailpointMeter } from "./failpoints.ts";

/** A fault that has been injected, with its description and the function that ends it. */
export interface ActiveFault {
  readonly what: string;
  /** Ends the fault. Null if the fault is instantaneous or ends on its own. */
  readonly undo: (() => void) | null;
}

/** The fault classes. A run enables or disables each class as a whole. */
export const FAULT_CLASSES = ["network", "process", "disk", "clock", "membership"] as const;

/** The name of a fault class. */
export type FaultClass = (typeof FAULT_CLASSES)[number];

/** The definition of one kind of fault. */
export interface FaultKind {
  readonly name: string;
  readonly kind: FaultClass;
  /** The relative probability with which this kind is picked. */
  readonly weight: number;
  /** The minimum and maximum time until the fault is undone. */
  readonly forMs: readonly [number, number];
  /** Injects the fault. Returns null if it is not possible in the current state. */
  begin(context: FaultContext, random: SimRandom): ActiveFault | null;
}

/** The latencies of the network and the disks when no fault is active. */
export interface BaseLatency {
  readonly delayMs: LinkDelay;
  readonly diskMs: { readonly min: number; readonly max: number };
}

/** One voter may lose its files only if there are at least this many voters. */
const VOTERS_MIN = 3;

/** The cluster as simulated faults see it. */
export class FaultContext {
  readonly world: SimWorld;
  readonly fleet: Fleet;
  /** Injects faults into whole messages between nodes. */
  readonly messages: MessageFaults;
  readonly baseLatency: BaseLatency;
  readonly meter: FailpointMeter;
  /** Whether the fault phase is over. If so, a machine is restarted as soon as it has shut down. */
  healed = false;
  /** Whether a combined fault is active. Only one may be, because they would disrupt each other. */
  hasCombinedFault = false;
  /** Whether a zone is down. Only one may be, because there would never be a quorum otherwise. */
  isZoneDown = false;
  readonly #onCorruption: (machine: Machine) => void;
  readonly #onChange = new Set<ClusterChangeListener>();
  /** The machines whose restart was requested while they were still shutting down. */
  readonly #pendingRestarts = new Set<Machine>();

  constructor(
    fleet: Fleet,
    messages: MessageFaults,
    baseLatency: BaseLatency,
    onCorruption: (machine: Machine) => void,
    meter: FailpointMeter = new FailpointMeter(() => fleet.world.running),
  ) {
    this.meter = meter;
    this.world = fleet.world;
    this.fleet = fleet;
    this.messages = messages;
    this.baseLatency = baseLatency;
    this.#onCorruption = onCorruption;
  }

  /**
   * Registers a listener for changes of the leader or voters. Returns a function that removes it.
   */
  whenChanged(listener: ClusterChangeListener): () => void {
    this.#onChange.add(listener);
    return () => this.#onChange.delete(listener);
  }

  /** Notifies the registered listeners of a change. */
  notifyChange(change: ClusterChange, machine: Machine): void {
    for (const listener of this.#onChange) listener(change, machine);
  }

  /** Picks the leader with a probability of 50%, and otherwise any machine. */
  pickMachine(random: SimRandom): Machine {
    const { leader, machines } = this.fleet;
    if (leader !== null && random.chance(0.5)) return leader;
    return machines[random.between(0, machines.length - 1)]!;
  }

  kill(machine: Machine): void {
    machine.kill();
  }

  /**
   * Cuts a machine's power. With a relaxed sync mode (any but `always`) it only kills the process,
   * because such a mode allows a power cut to lose acknowledged writes.
   */
  powerCut(machine: Machine): void {
    if (machine.knobs.sync === "always") machine.powerCut();
    else machine.kill();
  }

  /**
   * Whether disk errors may be injected on a machine. With the sync mode `always`, they always may.
   *
   * With a relaxed sync mode, a disk error loses unsynced data, so other voters must have that
   * data. The error also marks the machine's log as possibly incomplete. All other machines must
   * therefore be running with intact files and complete logs, or no leader could be elected.
   */
  allowsDiskErrors(machine: Machine): boolean {
    if (machine.knobs.sync === "always") return true;
    const { machines, voters } = this.fleet;
    if (voters < VOTERS_MIN || machine.corrupt) return false;
    const others = machines.filter((other) => other !== machine);
    return others.every(({ corrupt: isCorrupt, server }) => {
      const rafts = [...raftsOf(server).values()];
      return !isCorrupt && rafts.length > 0 && rafts.every(({ trusted }) => trusted);
    });
  }

  /** Shuts a server down gracefully, as SIGTERM does. */
  stop(machine: Machine): void {
    this.#pendingRestarts.delete(machine);
    machine.stop(() => {
      // The shutdown may have outlasted its fault or the whole fault phase.
      if (this.#pendingRestarts.delete(machine) || this.healed) this.restart(machine);
    });
  }

  restart(machine: Machine): void {
    if (machine.down) machine.start();
    else this.#pendingRestarts.add(machine);
  }

  /**
   * Picks a machine whose files can be corrupted safely: there are enough voters, no machine is
   * corrupt yet, and all other machines are serving and have persisted every committed entry.
   * Returns null if the picked machine does not qualify.
   */
  pickVictim(random: SimRandom): Machine | null {
    const { machines } = this.fleet;
    const victim = this.pickMachine(random);
    const isWeak =
      machines.some(({ corrupt: isCorrupt }) => isCorrupt) || this.fleet.voters < VOTERS_MIN;
    if (isWeak || victim.down) return null;
    const others = machines.filter((machine) => machine !== victim);
    if (others.some(({ server, host }) => server === null || host.storage.hasPlannedFault))
      return null;
    const shards = new Set(machines.flatMap(({ server }) => Array.from(raftsOf(server).keys())));
    return [...shards].every((shard) => isSafe(shard, victim, others)) ? victim : null;
  }

  /** Deletes all files of a stopped machine. It rejoins the cluster at its next start. */
  wipe(machine: Machine): void {
    machine.host.wipe();
    machine.wasCorrupted = false;
    machine.join = this.fleet.names.filter((name) => name !== machine.name);
    machine.corrupt = true;
    this.#onCorruption(machine);
  }

  /** Marks a machine as corrupt until it has caught up. */
  markCorrupt(machine: Machine): void {
    machine.corrupt = true;
    machine.wasCorrupted = true;
    this.#onCorruption(machine);
  }
}

function raftsOf(server: Machine["server"]): ReadonlyMap<number, Replica["raft"]> {
  const shards = server === null ? [] : [...server.cluster.node.shards.values()];
  return new Map(shards.map(({ id, replica }) => [id, internalsOf(replica).raft]));
}

/** Whether a shard can lose the victim's files without losing data. */
function isSafe(shard: number, victim: Machine, others: readonly Machine[]): boolean {
  const own = raftsOf(victim.server).get(shard);
  const rafts = others.flatMap(({ server }) => raftsOf(server).get(shard) ?? []);
  const committed = Math.max(own?.commitIndex ?? 0, ...rafts.map(({ commitIndex }) => commitIndex));
  if (!rafts.every((raft) => raft.trusted && raft.persistedIndex >= committed)) return false;
  if (shard === SYSTEM_SHARD || own === undefined) return true;
  // The voters of other shards change as replicas move. With only two voters, both are needed.
  const all = [own, ...rafts].map(({ conf }) => conf);
  return all.every(
    ({ voters, votersOutgoing }) => voters.length >= VOTERS_MIN && votersOutgoing.length === 0,
  );
}
