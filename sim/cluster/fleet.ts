// The machines of one simulated cluster, with queries about the state of that cluster. Unless a
// comment says otherwise, "leader" and "voters" refer to the system shard (shard 1, which stores
// the cluster's metadata).
import type { ClusterNode } from "../../src/cluster/cluster-node.ts";
import { votersWanted } from "../../src/cluster/membership/membership-rules.ts";
import type { KvorumNode } from "../../src/cluster/node.ts";
import { isPlannedAt } from "../../src/cluster/rebalance/shard-plan.ts";
import { isJoint } from "../../src/raft/conf-change.ts";
import type { ConfState } from "../../src/raft/types.ts";
import { SYSTEM_SHARD } from "../../src/storage/ownership.ts";
import type { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import { type FleetSettings, Machine, type MachineEvents } from "./machine.ts";

/** The time within which machines must form a cluster, before faults and slow disks begin. */
const FORMING_MS = 30_000;
/** The lag, in entries, up to which a replica counts as caught up while writes continue. */
const CAUGHT_UP_LAG_MAX = 50;

/** An observable change of a cluster: there is a new leader, or the leader has different voters. */
export type ClusterChange = "leader" | "voters";

/** A callback for a {@link ClusterChange}. `machine` is the leader. */
export type ClusterChangeListener = (change: ClusterChange, machine: Machine) => void;

/** All machines of a cluster, numbered from 1. */
export class Fleet {
  readonly world: SimWorld;
  readonly machines: Machine[] = [];
  readonly #setting: FleetSettings;
  readonly #events: MachineEvents;
  readonly #prefix: string;

  /** @param prefix The prefix of the machine names. Each cluster in a world needs its own. */
  constructor(
    world: SimWorld,
    setting: FleetSettings,
    events: MachineEvents,
    prefix: string = "n",
  ) {
    this.#prefix = prefix;
    this.world = world;
    this.#setting = setting;
    this.#events = events;
  }

  /** Adds a machine that will join through the existing machines. Does not start it. */
  add(): Machine {
    const number = this.machines.length + 1;
    const host = this.world.host(`${this.#prefix}${number}`);
    const machine = new Machine(number, host, this.#setting, this.#events);
    machine.join = this.machines.map(({ name }) => name);
    this.machines.push(machine);
    return machine;
  }

  get names(): string[] {
    return this.machines.map(({ name }) => name);
  }

  /** The machine that leads the system shard and serves requests, or null if there is none. */
  get leader(): Machine | null {
    return (
      this.machines.find(({ server }) => server?.cluster.node.system.replica.serving === true) ??
      null
    );
  }

  /** The leader's Raft configuration. Null if there is no leader. */
  get conf(): ConfState | null {
    return internalsOf(this.leader?.server?.cluster.node.system.replica)?.raft.conf ?? null;
  }

  get serving(): Machine[] {
    return this.machines.filter(({ server }) => server !== null);
  }

  /**
   * Starts `count` machines and waits until the cluster has all its voters.
   *
   * @param bootstraps Whether the machines bootstrap together (`--bootstrap-expect`). Otherwise the
   *   first one creates the cluster and the others join it.
   * @throws Error if the cluster does not form in time.
   */
  async form(count: number, bootstraps: boolean): Promise<void> {
    while (this.machines.length < count) this.add();
    for (const machine of this.machines) {
      if (bootstraps) {
        machine.bootstrapExpect = count;
        machine.join = this.names.filter((name) => name !== machine.name);
      }
      machine.start();
    }
    const voters = votersWanted(count);
    const formed = await this.world.runUntil(() => this.voters === voters, FORMING_MS);
    if (!formed) throw new Error(`no cluster of ${count} within ${FORMING_MS} ms`);
  }

  /**
   * Starts a machine that is a read replica, and waits until it has caught up.
   *
   * @throws Error if it does not join in time.
   */
  async addReadReplica(): Promise<void> {
    const machine = this.add();
    machine.isReadReplica = true;
    machine.start();
    if (!(await this.world.runUntil(() => this.isCaughtUp(machine), FORMING_MS)))
      throw new Error(`no read replica within ${FORMING_MS} ms`);
  }

  /** The number of voters. It is 0 if there is no leader or the configuration is joint. */
  get voters(): number {
    const { conf } = this;
    return conf === null || isJoint(conf) ? 0 : conf.voters.length;
  }

  /** Whether every voter is a machine with a running server. */
  get allVotersUp(): boolean {
    const { conf } = this;
    if (conf === null) return false;
    const ids = new Set(this.serving.map(({ server }) => server!.cluster.node.identity.nodeId));
    return !isJoint(conf) && conf.voters.every((id) => ids.has(id));
  }

  /**
   * A fingerprint of the connections between the servers, which changes whenever one opens or
   * closes. Null while a connection is missing or a server is starting.
   */
  get linkFingerprint(): string | null {
    const servers = this.machines.flatMap(({ server }) =>
      server === null ? [] : [server.cluster],
    );
    const isLinked = (one: ClusterNode, id: number): boolean =>
      one.node.identity.nodeId === id || (one.transport.isUp(id) && one.transport.isUp(id, "bulk"));
    const areLinked = servers.every((one) =>
      servers.every(({ node }) => isLinked(one, node.identity.nodeId)),
    );
    const isSettled = this.machines.every(({ starting }) => !starting);
    if (!areLinked || !isSettled) return null;
    return this.machines.map(({ starts, linkChanges }) => `${starts}:${linkChanges}`).join(" ");
  }

  /**
   * Whether all machines serve, have exactly their planned replicas, and have applied all entries.
   */
  get isConverged(): boolean {
    const { leader } = this;
    if (leader === null || this.machines.some(({ server }) => server === null)) return false;
    const nodes = this.machines.map(({ server }) => server!.cluster.node);
    return leader.server!.cluster.node.shardSet.plan.shards.every((shard) => {
      const { id } = shard;
      const isHere = ({ identity }: KvorumNode): boolean => isPlannedAt(shard, identity.nodeId);
      if (nodes.some((node) => !isHere(node) && node.shards.has(id))) return false;
      const replicas = nodes.filter(isHere).map(({ shards }) => shards.get(id)?.replica);
      const last = internalsOf(replicas.find((replica) => replica?.serving === true))?.raft
        .lastIndex;
      return (
        last !== undefined &&
        replicas.every((replica) => internalsOf(replica)?.applier.appliedIndex === last)
      );
    });
  }

  /** Whether a machine has all of its planned replicas, and each lags by only a few entries. */
  isCaughtUp({ server }: Machine): boolean {
    const { leader } = this;
    if (leader === null || server === null) return false;
    const { node } = server.cluster;
    return leader.server!.cluster.node.shardSet.plan.shards.every((shard) => {
      if (!isPlannedAt(shard, node.identity.nodeId)) return true;
      const applied = internalsOf(node.shards.get(shard.id)?.replica)?.applier.appliedIndex ?? 0;
      const replicas = this.serving.map(({ server: other }) =>
        other!.cluster.node.shards.get(shard.id),
      );
      const last = Math.max(
        ...replicas.map(
          (shardReplica) => internalsOf(shardReplica?.replica)?.raft.commitIndex ?? 0,
        ),
      );
      return applied > 0 && last - applied <= CAUGHT_UP_LAG_MAX;
    });
  }

  /** Returns the Raft state of each machine, on one line. */
  describe(): string {
    return this.machines
      .map(({ name, server, starting, down }) => {
        if (server === null) return `${name} ${down ? "down" : starting ? "starting" : "lost"}`;
        const { raft, applier } = internalsOf(server.cluster.node.system.replica);
        return [
          `${name} ${raft.role} of ${raft.leader} term ${raft.term}`,
          `log ${raft.firstIndex}..${raft.lastIndex} voters ${raft.conf.voters.join(" ")}`,
          `committed ${raft.commitIndex} applied ${applier.appliedIndex}`,
          ...describeOtherShards(server.cluster.node),
        ].join(" ");
      })
      .join("; ");
  }
}

/** Describes the leader, members and applied index of a node's shards, except the system shard. */
function describeOtherShards({ shards, remoteShards }: KvorumNode): string[] {
  const others = [...shards.values()].filter(({ id }) => id !== SYSTEM_SHARD);
  const here = others.map(({ id, replica }) => {
    const { raft } = internalsOf(replica);
    const { voters, learners } = raft.conf;
    const members = `${voters.join(" ")}/${learners.join(" ")}`;
    return `[${id}: ${raft.role} of ${raft.leader} at ${members}, ${raft.appliedIndex}]`;
  });
  return [
    ...here,
    ...[...remoteShards.byId.values()].map(({ id, leader }) => `[${id}: at ${leader}]`),
  ];
}
