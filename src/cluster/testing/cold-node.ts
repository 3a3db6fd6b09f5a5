// A simulated single node that keeps all values on disk only. Tests kill it, corrupt its files, and
// then restore them for the next case.
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { slotOf } from "../../base/slot.ts";
import type { SimStorage } from "../../platform/simulated/sim-storage.ts";
import {
  checkDirectory,
  type CheckProgress,
  type CheckReport,
} from "../data-dir/check-directory.ts";
import type { KvorumNode } from "../node.ts";
import type { NodeOptions } from "../node-environment.ts";
import {
  encodePlan,
  PLAN_NAME,
  reshardedPlan,
  SINGLE_SHARD_PLAN,
  withNewShards,
} from "../rebalance/shard-plan.ts";
import { SimCluster } from "./sim-cluster.ts";

const SEED = 7;
const MACHINE = 1;
/** Long enough for the values to be offloaded, and for the WAL to seal its last frame. */
const IDLE_MS = 1_000;
const NODE: Partial<NodeOptions> = { engine: "disk", cacheBytes: 1, segmentBytes: 64 * 1024 };

export class ColdNode {
  readonly cluster: SimCluster = new SimCluster(SEED);
  /** The contents of the files at the last {@link kill}, by path. */
  #files: ReadonlyMap<string, Buffer> = new Map();

  /** Starts the node, and waits until all of its shards are serving. */
  async start(): Promise<void> {
    this.cluster.boot(MACHINE, { node: NODE });
    await this.cluster.untilLeader();
    await this.cluster.until("all shards serve", () =>
      [...this.node.shards.values()].every(({ replica }) => replica.serving),
    );
  }

  /** Migrates half of the slots to a second shard. */
  async splitShard(): Promise<void> {
    const { cluster, node } = this;
    await this.run(
      "kvorum.system-set",
      PLAN_NAME,
      encodePlan(withNewShards(SINGLE_SHARD_PLAN, 1, [1])),
    );
    await cluster.until("a second shard", () => node.shards.get(2)?.replica.serving === true);
    node.policy.mayMigrate = true;
    await cluster.world.settle(node.sharding.change((plan) => reshardedPlan(plan, 2, [1])));
    await cluster.until("both have slots", () => node.router.map.owners.length === 2);
  }

  /** The node. It must be running. */
  get node(): KvorumNode {
    return this.cluster.machine(MACHINE).node!.node;
  }

  run(...args: string[]): Promise<string> {
    return this.cluster.run(MACHINE, ...args);
  }

  /**
   * Reads a string directly from the storage engine.
   *
   * @throws DbError if the value is corrupt. Unlike a client's read, this does not stop the node.
   */
  read(key: string): string {
    const bytes = Buffer.from(key);
    const view = viewOf(bytes);
    const slot = slotOf(view, 0, bytes.length);
    const { keyspace } = this.node.router.map.shardAt(slot)!.replica;
    const ref = keyspace.find(0, view, 0, bytes.length);
    const at = keyspace.valueOffsetOf(ref);
    const value = keyspace.bytesOf(ref).subarray(at, at + keyspace.valueLengthOf(ref));
    return Buffer.from(value).toString();
  }

  /** Writes the strings `key:0`, `key:1` and so on. */
  async fill(keys: number): Promise<void> {
    for (let at = 0; at < keys; at++) await this.run("set", `key:${at}`, valueOf(at));
  }

  /** Waits until all values are offloaded, and saves a snapshot that refers to them. */
  async save(): Promise<void> {
    const { world } = this.cluster;
    await world.advance(IDLE_MS);
    await world.settle(this.node.saveSnapshot());
  }

  /**
   * Lets the node become idle, kills it with `kill -9`, and records its files for {@link
   * restoreFiles}.
   */
  async kill(): Promise<void> {
    await this.cluster.world.advance(IDLE_MS);
    this.cluster.kill(MACHINE);
    const { names } = this.storage;
    this.#files = new Map(names.paths().map((path) => [path, this.storage.contents(path)]));
  }

  get storage(): SimStorage {
    return this.cluster.world.host(`n${MACHINE}`).storage;
  }

  get files(): ReadonlyMap<string, Buffer> {
    return this.#files;
  }

  /** Returns the only path that contains `part`. */
  file(part: string): string {
    const found = [...this.#files.keys()].filter((path) => path.includes(part));
    if (found.length !== 1) throw new Error(`${found.length} files have ${part} in their path`);
    return found[0]!;
  }

  /** Runs `kvorum check` on the data directory. */
  async check(onProgress: CheckProgress = () => {}): Promise<CheckReport> {
    const host = this.cluster.world.host(`n${MACHINE}`);
    const { disk, scheduler } = host.start();
    const report = await this.cluster.world.settle(
      checkDirectory(disk, scheduler, "/data", onProgress),
    );
    host.kill();
    return report;
  }

  /** Kills the node if it is running, and undoes all changes to its files since {@link kill}. */
  restoreFiles(): void {
    this.cluster.kill(MACHINE);
    const { names } = this.storage;
    for (const path of names.paths()) if (!this.#files.has(path)) names.remove(path);
    for (const [path, bytes] of this.#files) {
      if (!names.has(path) || !this.storage.contents(path).equals(bytes)) {
        this.storage.putFile(path, bytes);
      }
    }
  }
}

/**
 * Returns the value that {@link ColdNode.fill} writes for a key number. All have the same length.
 */
export function valueOf(at: number): string {
  return `value ${at} `.padEnd(200, "-");
}
