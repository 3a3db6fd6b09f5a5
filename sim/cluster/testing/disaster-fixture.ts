// A test fixture for restoring new clusters from the disks of a failed simulated cluster.
import { expect } from "vitest";
import { type NewClusterOptions, NewCluster } from "../../../src/backup/new-cluster.ts";
import type { RestoreResult, RestoreHost } from "../../../src/backup/restore.ts";
import { type DataDirectory, StoredReplica } from "../../../src/backup/salvage/data-directory.ts";
import { type RestoreLosses, reconcile } from "../../../src/backup/salvage/reconcile.ts";
import { salvage, type SalvageResult } from "../../../src/backup/salvage/salvage.ts";
import { type ShardSurvey, surveyShard } from "../../../src/backup/salvage/shard-survey.ts";
import { crc32 } from "../../../src/base/checksum.ts";
import { slotOfKey } from "../../../src/base/slot.ts";
import { loadStoredIdentity } from "../../../src/cluster/data-dir/identity.ts";
import { WalRecovery } from "../../../src/cluster/data-dir/wal-recovery.ts";
import {
  plannedOwners,
  type SlotRange,
  reshardedPlan,
  withSlotsAt,
} from "../../../src/cluster/rebalance/shard-plan.ts";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import { SimWorld } from "../../../src/platform/simulated/sim-world.ts";
import { MessageFaults } from "../../../src/transport/testing/message-faults.ts";
import { findLog } from "../../../src/wal/recovery.ts";
import { replay } from "../../../src/wal/replay.ts";
import { hasSettledSlots } from "../backup-machines.ts";
import { Machine } from "../machine.ts";
import { DATA_DIRECTORY, type ServerKnobs } from "../server.ts";
import { type PlainValue, ClusterFixture } from "./cluster-fixture.ts";

/** A running restored node, and the losses that the restore reported. */
export interface RestoredNode {
  readonly machine: Machine;
  readonly losses: RestoreLosses;
}

/** Whether the slot of a key is in one of the ranges. */
export function isKeyInRanges(ranges: readonly SlotRange[], key: string): boolean {
  const slot = slotOfKey(Buffer.from(key));
  return ranges.some(([first, last]) => slot >= first && slot <= last);
}

/** The names and checksums of all files of a machine. */
export function fingerprintOf({ host: { storage } }: Machine): string[] {
  return storage.names.paths().map((path) => {
    const bytes = storage.contents(path);
    return `${path} ${crc32(bytes, 0, bytes.length)}`;
  });
}

export class DisasterFixture extends ClusterFixture {
  clusterId = "";
  #restores = 0;

  static async start(
    seed: number,
    nodes: number,
    knobs: Partial<ServerKnobs> = {},
  ): Promise<DisasterFixture> {
    const site = new DisasterFixture(knobs, new SimWorld(seed));
    await site.fleet.form(nodes, false);
    await site.advance(500);
    site.clusterId = site.fleet.leader!.server!.cluster.node.identity.clusterId;
    return site;
  }

  send(...args: string[]): Promise<PlainValue> {
    return this.sendTo(this.fleet.leader!, ...args);
  }

  async beginResharding(shards: number, machine: Machine = this.fleet.leader!): Promise<void> {
    const { sharding, system } = machine.server!.cluster.node;
    const { voters } = system.replica.conf;
    await this.run(sharding.change((plan) => reshardedPlan(plan, shards, voters)));
  }

  async reshard(shards: number, machine: Machine = this.fleet.leader!): Promise<void> {
    await this.beginResharding(shards, machine);
    await this.#untilAsPlanned(machine);
  }

  async moveSlots(shard: number, range: SlotRange): Promise<void> {
    const leader = this.fleet.leader!;
    const { sharding } = leader.server!.cluster.node;
    await this.run(sharding.change((plan) => withSlotsAt(plan, shard, [range])!));
    await this.#untilAsPlanned(leader);
  }

  /** Restores from the disks of some machines, and starts the result. */
  async salvage(machines: readonly Machine[]): Promise<SalvageResult & RestoredNode> {
    const readers = machines.filter(({ down }) => down);
    for (const { host } of readers) host.start();
    const directories = machines.map(({ host }) => ({
      disk: host.process!.disk,
      path: DATA_DIRECTORY,
    }));
    try {
      return await this.startFrom((host, wish) =>
        salvage({ ...host, requireStopped }, directories, wish),
      );
    } finally {
      for (const { host } of readers) host.kill();
    }
  }

  /**
   * Restores each shard from a random stopped node, with its log truncated at a random index. Such
   * replicas are further apart than any fault would leave them within a short run.
   */
  async salvageAtRandom(random: SimRandom): Promise<RestoredNode> {
    const { machines } = this.fleet;
    const directories = machines.map(({ host }) => ({
      disk: host.start().disk,
      path: DATA_DIRECTORY,
    }));
    const salvaged = await this.startFrom(async (host, wish) => {
      const replicas = await randomReplicas(host, directories, random);
      const origin = {
        engine: "memory",
        hashSeed: replicas[0]!.node.identity.hashSeed,
        bytes: 0,
      } as const;
      const timeMs = host.clock.wallMs();
      const { created, result } = await NewCluster.create(host, wish, origin, async (cluster) => {
        const surveys: ShardSurvey[] = [];
        for (const replica of replicas) surveys.push(await surveyShard(cluster, replica, surveys));
        return reconcile(cluster, surveys, { timeMs, isConsistent: false });
      });
      return { ...created, timeMs, losses: result };
    });
    for (const { host } of machines) host.kill();
    return salvaged;
  }

  /** Restores on a new machine, which then loses power and starts a server. */
  async startFrom<T extends RestoreResult>(
    restore: (host: RestoreHost, wish: NewClusterOptions) => Promise<T>,
  ): Promise<T & { readonly machine: Machine }> {
    const host = this.world.host(`restored${++this.#restores}`);
    const { disk, clock, scheduler, random } = host.start();
    const wish = { directory: DATA_DIRECTORY, nodes: 1, shiftsExpiries: false };
    const restored = await this.run(
      restore({ disk, clock, scheduler, random, cacheBytes: 1 }, wish),
    );
    host.powerCut();
    const knobs = { ...this.knobs, onDisk: restored.engine === "disk" ? "all" : "none" } as const;
    const machine = new Machine(
      0,
      host,
      { knobs, messages: new MessageFaults(host.random) },
      {
        onLine: () => {},
        onTerminating: () => {},
        onExit: (_machine, { error }) => expect.fail(error.stack),
      },
    );
    machine.start();
    await this.until(() => machine.server?.resp.systemData.isLoaded === true);
    return { ...restored, machine };
  }

  async #untilAsPlanned(machine: Machine): Promise<void> {
    const { shardSet, router } = machine.server!.cluster.node;
    for (let waitedMs = 0; ; waitedMs += 100) {
      await this.advance(100);
      const isAsPlanned = plannedOwners(shardSet.plan).every(
        (id, slot) => router.map.ownerOf(slot) === id,
      );
      if (isAsPlanned && hasSettledSlots(machine)) return;
      if (waitedMs > 60_000) throw new Error("the slots did not migrate within a minute");
    }
  }
}

async function randomReplicas(
  host: RestoreHost,
  directories: readonly DataDirectory[],
  random: SimRandom,
): Promise<StoredReplica[]> {
  const byShard = new Map<number, StoredReplica[]>();
  for (const directory of directories) {
    const node = (await loadStoredIdentity(directory.disk, DATA_DIRECTORY))!;
    const recovery = new WalRecovery();
    await replay(await findLog(directory.disk, `${DATA_DIRECTORY}/log`), recovery, () => null);
    for (const [shard, recovered] of recovery.shards) {
      const { entries, hardState } = recovered;
      const cut = random.between(0, 1) * random.between(0, entries.length >> 1);
      entries.length -= cut;
      const commit = Math.min(
        hardState.commit,
        (entries.at(-1)?.index ?? 0) - random.between(0, 3),
      );
      recovered.hardState = { ...hardState, commit };
      const replica = new StoredReplica(host, directory, node, shard, recovered);
      byShard.set(shard, [...(byShard.get(shard) ?? []), replica]);
    }
  }
  const chosen = [...byShard.values()].map((all) => all[random.between(0, all.length - 1)]!);
  return chosen.toSorted((left, right) => left.shard - right.shard);
}

/** Throws if a server holds the directory's lock. A simulated lock leaves no file behind. */
async function requireStopped({ disk, path }: DataDirectory): Promise<void> {
  await (await disk.lock(path)).release();
}
