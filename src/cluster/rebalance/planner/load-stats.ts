// Collects the load statistics that the balancer uses. Each busy node sends its statistics to all
// others, so that any node can compute the balancer's recommendation.
import { SLOT_COUNT } from "../../../base/slot.ts";
import type { KeyUse, NodeCapacity } from "../../../transport/generated/messages.ts";
import type { NodeLoad } from "../../../transport/peer-message.ts";
import {
  type CommandCosts,
  isForwardingCheap,
  type NodeLoadStats,
  type SlotDemand,
} from "./load-recommendations.ts";
import type { ShardSize } from "./size-recommendations.ts";
import { addRates, SlotLoads, type SlotRates } from "./slot-loads.ts";
import type { Identity } from "../../data-dir/identity.ts";
import type { Heartbeats } from "../../heartbeats.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import { isSplitting } from "../../routing/shard-status.ts";
import { KeyUseStats, sumOfKeyUses } from "../colocation/key-use-stats.ts";
import type { PeerTransport } from "../../../transport/peer-transport.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { MemberDirectory } from "../../membership/member-directory.ts";
import type { Capacity } from "../../resources/capacity.ts";
import type { RemoteShards } from "../../routing/remote-shards.ts";
import type { SlotMap } from "../../routing/slot-map.ts";
import type { MigrationSources } from "../migration/migration-sources.ts";

const SECOND_MS = 1_000;
/** The interval at which a node sends its statistics. */
const SEND_MS = 2_000;
/** Statistics older than this are ignored. */
const FRESH_MS = 10_000;
/** The window over which utilization is measured. Shorter spikes should not cause rebalancing. */
const BUSY_WINDOW_MS = 10_000;
/** A node below this utilization usually sends nothing, and other nodes treat it as idle. */
const SEND_PERMILLE_MIN = 50;

const IDLE: CommandCosts = { busyPermille: 0, runPermille: 0, commands: 0, clientBytes: 0 };

type Totals = Readonly<Record<"atMs" | "busyMs" | "runMs" | "bytes", number>>;

interface ReceivedLoad {
  readonly atMs: number;
  readonly costs: CommandCosts;
  readonly isMapped: boolean;
  readonly rates: SlotRates;
  readonly keyUse: KeyUse | undefined;
}

interface LoadStatsDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly transport: PeerTransport;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly capacity: Capacity;
  readonly heartbeats: Heartbeats;
  readonly remoteShards: RemoteShards;
  readonly slotMap: SlotMap;
  readonly migrationSources: MigrationSources;
}

export class LoadStats {
  /** The load from this node's clients, regardless of which node runs their commands. */
  readonly loads: SlotLoads = new SlotLoads();
  readonly keyUse: KeyUseStats;
  /**
   * Returns the total busy time of the event loop. The default returns 0, and is replaced where the
   * time can be measured.
   */
  loopBusyMs: () => number = () => 0;
  /** Returns the run time of reads and scripts, and the clients' bytes. The server replaces it. */
  clientTotals: () => Pick<Totals, "runMs" | "bytes"> = () => ({ runMs: 0, bytes: 0 });
  /**
   * Returns the host of a node. The default treats each node as its own host, and is replaced where
   * the addresses are available.
   */
  hostOf: (id: number) => string = (id) => `${id}`;
  busyPermille = 0;
  #runPermille = 0;
  #clientBytes = 0;
  readonly #deps: LoadStatsDeps;
  readonly #received = new Map<number, ReceivedLoad>();
  #secondAtMs = 0;
  #sentAtMs = 0;
  /** Samples of the totals, of which the oldest is about `BUSY_WINDOW_MS` old. */
  readonly #samples: Totals[] = [];

  constructor(deps: LoadStatsDeps) {
    this.#deps = deps;
    this.keyUse = new KeyUseStats(deps.slotMap);
  }

  /** Samples the load each second and sends it periodically. Called on every node tick. */
  tick(): void {
    const nowMs = this.#deps.environment.clock.monotonicMs();
    if (nowMs - this.#secondAtMs < SECOND_MS) return;
    this.#secondAtMs = nowMs;
    this.loads.tick();
    this.keyUse.tick();
    this.#measure(nowMs);
    if (nowMs - this.#sentAtMs < SEND_MS) return;
    this.#sentAtMs = nowMs;
    this.#broadcast();
  }

  #measure(atMs: number): void {
    const last = { atMs, busyMs: this.loopBusyMs(), ...this.clientTotals() };
    const samples = this.#samples;
    samples.push(last);
    while (samples.length > 2 && atMs - samples[1]!.atMs >= BUSY_WINDOW_MS) samples.shift();
    const [first] = samples;
    if (first === undefined || first.atMs === atMs) return;
    // A total falls when an operator resets the statistics.
    const perSecond = (name: keyof Totals): number =>
      Math.round((Math.max(0, last[name] - first[name]) / (atMs - first.atMs)) * 1000);
    this.busyPermille = Math.min(1000, perSecond("busyMs"));
    this.#runPermille = Math.min(this.busyPermille, perSecond("runMs"));
    this.#clientBytes = perSecond("bytes");
  }

  get #costs(): CommandCosts {
    const { busyPermille, loads } = this;
    const [runPermille, clientBytes] = [this.#runPermille, this.#clientBytes];
    return { busyPermille, runPermille, clientBytes, commands: loads.commands };
  }

  /** Whether this node's commands cost much more to run than to forward. */
  get hasCostlyCommands(): boolean {
    return isForwardingCheap(this.#costs);
  }

  #broadcast(): void {
    const { identity, transport, members } = this.#deps;
    const keyUse = this.keyUse.report();
    if (this.busyPermille < SEND_PERMILLE_MIN && !this.#isOfInterest(keyUse)) return;
    const others = members.ids().filter((id) => id !== identity.nodeId && transport.isUp(id));
    if (others.length === 0) return;
    const { commands, crossSlotCommands, slots } = this.loads.rates();
    const message: NodeLoad = {
      kind: "nodeLoad",
      ...this.#costs,
      commands: Math.round(commands),
      crossSlotCommands: Math.round(crossSlotCommands),
      slots: [...slots]
        .toSorted((left, right) => right[1] - left[1])
        .flatMap(([slot, rate]) => [slot, Math.round(rate)]),
      isMapped: this.loads.isMapped,
      keyUse,
    };
    for (const id of others) transport.send(id, message);
  }

  /** While any operations cross shards, all others are needed to compute their share. */
  #isOfInterest({ operations, crossShardOperations, pairs, gatherFailure }: KeyUse): boolean {
    if (crossShardOperations > 0 || pairs.length > 0 || gatherFailure !== "") return true;
    return operations > 0 && this.clusterKeyUse().crossShardOperations > 0;
  }

  /** Returns how the clients of all nodes use keys together. See {@link KeyUseStats.report}. */
  clusterKeyUse(forecasts = true): KeyUse {
    const received = this.#deps.members.ids().flatMap((id) => this.#recentLoadOf(id)?.keyUse ?? []);
    return sumOfKeyUses([this.keyUse.report(forecasts), ...received]);
  }

  onLoad(from: number, load: NodeLoad): void {
    const { busyPermille, runPermille, clientBytes, commands } = load;
    const { crossSlotCommands, slots, isMapped, keyUse } = load;
    const rates = new Map<number, number>();
    for (let at = 0; at + 1 < slots.length; at += 2) {
      if (slots[at]! < SLOT_COUNT) rates.set(slots[at]!, slots[at + 1]!);
    }
    const atMs = this.#deps.environment.clock.monotonicMs();
    this.#received.set(from, {
      atMs,
      costs: { busyPermille, runPermille, clientBytes, commands },
      isMapped,
      keyUse,
      rates: { commands, crossSlotCommands, slots: rates },
    });
  }

  /** Returns the statistics of the members that are up. */
  nodes(): readonly NodeLoadStats[] {
    const { nodeId } = this.#deps.identity;
    const up = this.#deps.members
      .ids()
      .filter((id) => id === nodeId || this.#deps.transport.versionOf(id) !== 0);
    return up.map((id) => this.#statsOf(id));
  }

  #statsOf(id: number): NodeLoadStats {
    const node = { id, host: this.hostOf(id), cores: this.capacityOf(id)?.cores ?? 0 };
    if (id === this.#deps.identity.nodeId)
      return { ...node, ...this.#costs, isMapped: this.loads.isMapped };
    const received = this.#recentLoadOf(id);
    return { ...node, ...(received?.costs ?? IDLE), isMapped: received?.isMapped ?? false };
  }

  /** Returns the capacity of a member, or undefined if it has not reported it recently. */
  capacityOf(id: number): NodeCapacity | undefined {
    const { identity, capacity, heartbeats } = this.#deps;
    return id === identity.nodeId ? capacity.estimate : heartbeats.capacityOf(id);
  }

  /** Returns the size of a shard, from its leader's status update or from the local replica. */
  sizeOf(id: number): ShardSize & { readonly isSplitting: boolean } {
    const { shards, remoteShards, migrationSources } = this.#deps;
    const status = remoteShards.byId.get(id)?.status;
    if (status) return status;
    const shard = shards.get(id);
    if (shard === undefined)
      return { bytes: 0, addressedPermille: 0, largeSlots: [], isSplitting: false };
    const { storedBytes: bytes, addressedPermille } = shard.memory;
    return {
      bytes,
      addressedPermille,
      largeSlots: migrationSources.of(shard.replica).oversizedSlots,
      isSplitting: isSplitting(shard.replica),
    };
  }

  /** Returns a shard's leader, or 0 if it is unknown, and the nodes that have its replicas. */
  groupOf(id: number): { readonly leader: number; readonly members: readonly number[] } {
    const { shards, remoteShards } = this.#deps;
    const status = remoteShards.byId.get(id)?.status;
    if (status) return { leader: status.leader, members: [...status.voters, ...status.learners] };
    const replica = shards.get(id)?.replica;
    return { leader: replica?.leader ?? 0, members: replica ? [...replica.members()] : [] };
  }

  /** Returns the combined load from the clients of all nodes. */
  demand(): SlotDemand {
    const loads = new Float64Array(SLOT_COUNT);
    let [commands, crossSlotCommands] = [0, 0];
    const received = this.#deps.members.ids().flatMap((id) => this.#recentLoadOf(id)?.rates ?? []);
    for (const rates of [this.loads.rates(), ...received]) {
      addRates(loads, rates);
      commands += rates.commands;
      crossSlotCommands += rates.crossSlotCommands;
    }
    const crossSlotPermille =
      commands === 0 ? 0 : Math.round((crossSlotCommands / commands) * 1000);
    return { loads, crossSlotPermille };
  }

  #recentLoadOf(id: number): ReceivedLoad | null {
    const received = this.#received.get(id);
    const nowMs = this.#deps.environment.clock.monotonicMs();
    return received !== undefined && nowMs - received.atMs <= FRESH_MS ? received : null;
  }
}
