// A test fixture for backups of a simulated cluster.
import { expect } from "vitest";
import { Backup } from "../../../src/backup/backup.ts";
import { DirectoryStore } from "../../../src/backup/directory-store.ts";
import { BackupDirectory } from "../../../src/backup/backup-directory.ts";
import type { RecoveryPoint } from "../../../src/backup/recovery-point.ts";
import { type RestorablePeriod, restorableTimes } from "../../../src/backup/restorable-times.ts";
import { readWholeFile, replaceFile } from "../../../src/cluster/data-dir/small-file.ts";
import { reshardedPlan } from "../../../src/cluster/rebalance/shard-plan.ts";
import { backupConnector, hasSettledSlots, startRestored } from "../backup-machines.ts";
import type { Machine } from "../machine.ts";
import type { ServerKnobs } from "../server.ts";
import { ClusterFixture } from "./cluster-fixture.ts";

/** A cluster, and a separate machine with a directory for its backups. */
export class BackupFixture extends ClusterFixture {
  shelf: DirectoryStore = new DirectoryStore(this.process.disk, "/backup", null);
  /** The corruption messages that backups have reported. */
  readonly damage: string[] = [];
  #restores = 0;

  static override async of(
    nodes: number,
    knobs: Partial<ServerKnobs> = {},
  ): Promise<BackupFixture> {
    const site = new BackupFixture(knobs);
    await site.fleet.form(nodes, false);
    await site.advance(500);
    return site;
  }

  get nowMs(): number {
    return Math.floor(this.world.clock.wallMs());
  }

  send(...args: string[]): Promise<unknown> {
    return this.sendTo(this.fleet.serving[0]!, ...args);
  }

  /** Writes the keys `k<from>` up to but excluding `k<to>`, with values of 1 KiB. */
  async fill(from: number, to: number, letter: string): Promise<void> {
    for (let at = from; at < to; at++) await this.send("SET", `k${at}`, letter.repeat(1024));
  }

  /** Requests resharding, and does not wait for the slots to migrate. */
  async beginResharding(shards: number): Promise<void> {
    const { sharding, system } = this.fleet.leader!.server!.cluster.node;
    const { voters } = system.replica.conf;
    await this.run(sharding.change((plan) => reshardedPlan(plan, shards, voters)));
  }

  open(isContinuous = false, allowsPartial = false): Promise<Backup> {
    const { clock, scheduler, random } = this.process;
    const connect = backupConnector(this.process, this.fleet.serving.at(-1)!.name, true);
    const onCorruption = ({ message }: Error): void => void this.damage.push(message);
    const options = { isContinuous, allowsPartial, onCorruption, retryTimeoutMs: 5_000 };
    const host = { clock, scheduler, random, connect, ...options };
    return this.run(Backup.open(host, this.shelf));
  }

  async backUp(allowsPartial = false): Promise<RecoveryPoint> {
    const backup = await this.open(false, allowsPartial);
    try {
      return await this.run(backup.take());
    } finally {
      await this.run(backup.close());
    }
  }

  openDirectory(): Promise<BackupDirectory> {
    return this.run(BackupDirectory.open(this.shelf));
  }

  async periods(): Promise<readonly RestorablePeriod[]> {
    return (await this.run(restorableTimes(await this.openDirectory()))).periods;
  }

  async restored(atMs: number | null, laterMs = 0, shiftsExpiries = false): Promise<Machine> {
    const host = this.world.host(`restored${++this.#restores}`);
    host.wallSkewMs = laterMs;
    const wish = { atMs, shiftsExpiries };
    const onEnd = ({ message }: Error): void => expect.fail(message);
    const machine = await this.run(
      startRestored(host, await this.openDirectory(), wish, this.knobs, onEnd),
    );
    await this.until(
      () => machine.server?.resp.systemData.isLoaded === true && hasSettledSlots(machine),
    );
    return machine;
  }

  /** Restores the backup at `atMs` (the latest time if null), and runs a command on the result. */
  async queryRestored(atMs: number | null, ...args: string[]): Promise<unknown> {
    const machine = await this.restored(atMs);
    return this.sendTo(machine, ...args).finally(() => machine.kill());
  }

  async read(name: string): Promise<Buffer> {
    const [directory, file] = this.#split(name);
    return Buffer.from((await this.run(readWholeFile(this.shelf.disk, directory, file)))!);
  }

  /** Replaces a file of the backup, or removes it if `bytes` is null. */
  async write(name: string, bytes: Uint8Array | null): Promise<void> {
    const [directory, file] = this.#split(name);
    const { disk } = this.shelf;
    await this.run(
      bytes === null
        ? disk.remove(`${directory}/${file}`)
        : replaceFile(disk, directory, file, bytes),
    );
  }

  #split(name: string): [directory: string, file: string] {
    const path = `${this.shelf.location}/${name}`;
    return [path.slice(0, path.lastIndexOf("/")), path.slice(path.lastIndexOf("/") + 1)];
  }
}
