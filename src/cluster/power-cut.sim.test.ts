// Tests that no acknowledged write is lost in power failures at random times under load. Simulated
// disks lose, tear and reorder unsynced writes, whereas `kill -9` alone would prove nothing about
// syncing.
import { describe, expect, test } from "vitest";
import { viewOf } from "../base/bytes.ts";
import { SimRandom } from "../platform/simulated/sim-random.ts";
import type { WalSync } from "../wal/wal-types.ts";
import type { Engine, NodeOptions } from "./node-environment.ts";
import { SimCluster } from "./testing/sim-cluster.ts";
import { counts, seedFor } from "../../test/support/scale.ts";
import { internalsOf } from "../replica/testing/internals.ts";

const CUTS = counts.simulatedPowerCuts;
const CUTS_PER_RUN = 10;
const CLIENTS = 4;
/**
 * The maximum duration of the load before a power failure: a few hundred writes, over several WAL
 * segments.
 */
const LOAD_MS_MAX = 20;

/** Offloads values immediately, and frequently saves snapshots that refer to them. */
const ALL_COLD = { engine: "disk", cacheBytes: 1, snapshotLogBytes: 64 * 1024 } as const;

/** The writes that were acknowledged, and those whose outcome is unknown. */
class History {
  readonly acknowledged = new Map<string, string>();
  readonly unknown = new Map<string, string>();
  #next = 0;

  begin(padding: number): [string, string] {
    const number = this.#next++;
    const pair: [string, string] = [`key:${number}`, `${number}`.padEnd(padding, "x")];
    this.unknown.set(...pair);
    return pair;
  }

  acknowledge(key: string, value: string): void {
    this.acknowledged.set(key, value);
    this.unknown.delete(key);
  }
}

class PowerCutRun {
  readonly cluster: SimCluster;
  readonly #random: SimRandom;
  readonly #nodes: number;
  readonly #node: Partial<NodeOptions>;
  readonly history = new History();
  readonly problems: string[] = [];
  #writing = true;

  constructor(seed: number, nodes: number, sync: WalSync, engine: Engine) {
    const log = { segmentBytes: 64 * 1024, sync };
    this.#node = engine === "disk" ? { ...log, ...ALL_COLD } : log;
    this.cluster = new SimCluster(seed);
    this.#random = new SimRandom(seed ^ 0x5eed);
    this.#nodes = nodes;
  }

  async run(): Promise<void> {
    await this.cluster.form(this.#nodes, this.#nodes, this.#node);
    for (let cut = 0; cut < CUTS_PER_RUN; cut++) {
      this.#writing = true;
      for (let client = 0; client < CLIENTS; client++) void this.#runClient();
      await this.#advance(1 + (this.#random.uint32() % LOAD_MS_MAX));
      const victims = this.#victims();
      for (const victim of victims) this.cluster.powerCut(victim);
      if (victims.length < this.#nodes) await this.#advance(this.#random.uint32() % 1500);
      this.#writing = false;
      for (const victim of victims) this.cluster.boot(victim, { node: this.#node });
      await this.cluster.untilLeader();
      this.#check();
      await this.#untilTrusted();
    }
    await this.cluster.untilConverged();
    if (new Set(this.cluster.digests()).size !== 1) this.#addProblem("replicas differ");
  }

  /** Runs one client, which writes until the round ends or its node goes down. */
  async #runClient(): Promise<void> {
    const connections = this.#all.map((number) => this.cluster.client(number));
    while (this.#writing) {
      const number = 1 + (this.#random.uint32() % this.#nodes);
      if (this.cluster.machine(number).node === null) return;
      const size = this.#random.uint32() % 8 === 0 ? 9000 : 100;
      const [key, value] = this.history.begin(size);
      const reply = await connections[number - 1]!.run("set", key, value);
      if (reply === "+OK\r\n") this.history.acknowledge(key, value);
    }
  }

  get #all(): number[] {
    return Array.from({ length: this.#nodes }, (_, index) => index + 1);
  }

  /**
   * Picks one node or all of them. With relaxed syncing it picks only one, because the failure of
   * several may lose acknowledged writes.
   */
  #victims(): number[] {
    const only = 1 + (this.#random.uint32() % this.#nodes);
    const isOne = this.#random.uint32() % 3 > 0 || this.#node.sync !== "always";
    return isOne ? [only] : this.#all;
  }

  /** Waits until every node has recovered the entries that it lost in the last power failure. */
  async #untilTrusted(): Promise<void> {
    const isTrusted = (number: number): boolean =>
      internalsOf(this.cluster.machine(number).node?.node.system.replica)?.raft.trusted === true;
    await this.cluster.until("trust", () => this.#all.every(isTrusted));
  }

  async #advance(ms: number): Promise<void> {
    await this.cluster.world.runUntil(() => false, ms);
  }

  /** Records lost and partial writes in `problems`. */
  #check(): void {
    for (const [key, value] of this.history.acknowledged) {
      if (this.#read(key) !== value) this.#addProblem(`${key}: acknowledged, and lost`);
    }
    for (const [key, value] of this.history.unknown) {
      const found = this.#read(key);
      if (found !== null && found !== value) this.#addProblem(`${key}: half of a write`);
    }
    this.history.acknowledged.clear();
    this.history.unknown.clear();
  }

  #addProblem(what: string): void {
    this.problems.push(`seed ${this.cluster.world.seed}: ${what}`);
  }

  /** Reads a key from the leader, which has applied all entries of earlier terms. */
  #read(key: string): string | null {
    const { keyspace } = this.cluster.machine(this.cluster.leader()).node!.node.system.replica;
    const bytes = Buffer.from(key);
    const ref = keyspace.find(0, viewOf(bytes), 0, bytes.length);
    if (ref === 0) return null;
    const at = keyspace.valueOffsetOf(ref);
    const value = keyspace.bytesOf(ref).subarray(at, at + keyspace.valueLengthOf(ref));
    return Buffer.from(value).toString("latin1");
  }
}

/** Simulates `cuts` power failures, and returns the problems that were found. */
async function runPowerCuts(
  nodes: number,
  cuts: number,
  sync: WalSync,
  engine: Engine,
): Promise<string[]> {
  const problems: string[] = [];
  for (let seed = 1; seed <= cuts / CUTS_PER_RUN; seed++) {
    const run = new PowerCutRun(seedFor(seed), nodes, sync, engine);
    await run.run();
    problems.push(...run.problems);
  }
  return problems;
}

describe("power failures", () => {
  test.each([
    { nodes: 1, cuts: CUTS / 2, sync: "always", engine: "memory" },
    { nodes: 3, cuts: CUTS / 2, sync: "always", engine: "memory" },
    { nodes: 3, cuts: CUTS / 5, sync: "everysec", engine: "memory" },
    { nodes: 3, cuts: CUTS / 5, sync: "no", engine: "memory" },
    { nodes: 1, cuts: CUTS / 2, sync: "always", engine: "disk" },
    { nodes: 3, cuts: CUTS / 5, sync: "always", engine: "disk" },
  ] as const)(
    "lose no acknowledged write with $nodes nodes, --fsync $sync, --engine $engine, $cuts times",
    async ({ nodes, cuts, sync, engine }) => {
      expect(await runPowerCuts(nodes, cuts, sync, engine)).toEqual([]);
    },
  );
});
