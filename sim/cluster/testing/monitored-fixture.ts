// A simulated cluster for tests of alerts and of the balancer. Its nodes have the replication
// factor and capacity of a real server, and report the CPU time that a test assigns to them.
import { assert } from "vitest";
import { DEFAULT_REPLICATION_FACTOR } from "../../../src/cluster/node-environment.ts";
import { serverMetricsText } from "../../../src/server/metrics/metrics.ts";
import type { ProcessView } from "../../../src/server/node-view.ts";
import type { ShardingReport } from "../../../src/server/report/types.ts";
import { reportInHeartbeats } from "../../../src/server/report/state-report.ts";
import { serveNode } from "../../../src/server/serve-node.ts";
import { parseScrape, type Scrape } from "../../../test/telemetry/alert-rules.ts";
import type { Fleet } from "../fleet.ts";
import type { Machine } from "../machine.ts";
import { CURRENT_CODE, type ServerCode, type ServerKnobs } from "../server.ts";
import { ClusterFixture } from "./cluster-fixture.ts";

const MEMORY_BYTES = 2 ** 33;
const STEP_MS = 200;
/** A condition that does not come true within this much simulated time fails the test. */
const WAIT_MS_MAX = 120_000;

/** Scrapes all machines. A machine that is down or paused does not respond. */
export function scrapeFleet({ machines }: Fleet): Scrape {
  return parseScrape(
    machines.map(({ server, host }) =>
      server === null || host.process!.isDeferring ? null : serverMetricsText(server.resp),
    ),
  );
}

export class MonitoredFixture extends ClusterFixture {
  /** The fraction of its time for which a machine's event loop is busy. The default is 0. */
  readonly busy: Map<Machine, number> = new Map();

  static override async of(
    nodes: number,
    knobs: Partial<ServerKnobs> = {},
  ): Promise<MonitoredFixture> {
    const site = new MonitoredFixture({ downAfterMs: 600_000, ...knobs });
    for (let left = nodes; left > 0; left--) {
      const machine = site.fleet.add();
      machine.code = site.#codeOf(machine);
    }
    await site.fleet.form(nodes, false);
    await site.advance(2_000);
    return site;
  }

  /** Starts another node, which joins the cluster as the world advances. */
  join(): Machine {
    const machine = this.fleet.add();
    machine.code = this.#codeOf(machine);
    machine.start();
    return machine;
  }

  /** Starts a separate cluster in the same world. */
  async addSingleNodeCluster(): Promise<MonitoredFixture> {
    const other = new MonitoredFixture(this.knobs, this.world, "m");
    await other.fleet.form(1, false);
    await other.advance(2_000);
    return other;
  }

  #codeOf(machine: Machine): ServerCode {
    const serve: typeof serveNode = (cluster, platform, view, options) => {
      const { capacity, policy } = cluster.node;
      capacity.host = { memoryBytes: MEMORY_BYTES, cores: 2, nodes: 1 };
      policy.replicationFactor = DEFAULT_REPLICATION_FACTOR;
      let [loopBusyMs, lastMs] = [0, this.world.nowMs];
      const process = (): ProcessView => {
        loopBusyMs += (this.world.nowMs - lastMs) * (this.busy.get(machine) ?? 0);
        lastMs = this.world.nowMs;
        return { ...view.process(), loopBusyMs };
      };
      const server = serveNode(cluster, platform, { ...view, process }, options);
      reportInHeartbeats(cluster.node, server);
      return server;
    };
    return { ...CURRENT_CODE, serveNode: serve };
  }

  /** The leader of the system shard. */
  get leader(): Machine {
    return this.fleet.leader!;
  }

  /** The shards as the system shard's leader reports them to operators. */
  get shardingReport(): ShardingReport {
    return this.leader.server!.resp.node.sharding.state();
  }

  /** Runs a command that must succeed. Its arguments are separated by spaces. */
  async command(line: string, machine: Machine = this.leader): Promise<void> {
    const client = this.clientAt(machine);
    const reply = await this.run(client.call(...line.split(" ")));
    client.close();
    assert.notEqual(reply.kind, "error", `${line}: ${JSON.stringify(reply)}`);
  }

  /** Sends commands in one pipeline. Returns how many of them succeeded. */
  async pipeline(commands: readonly string[][], machine: Machine = this.leader): Promise<number> {
    const client = this.clientAt(machine);
    const replies = await this.run(client.callAll(commands));
    client.close();
    return replies.filter(({ kind }) => kind !== "error").length;
  }

  /** Reshards the cluster, and waits until all slots and replicas have arrived. */
  async reshard(count: number, copies?: number): Promise<void> {
    await this.command(`KV.SHARD SPREAD ${count}${copies ? ` COPIES ${copies}` : ""}`);
    await this.waitFor(() => this.isSettled && this.shardingReport.shards.length === count);
  }

  /** Whether every shard has a leader, and no slot or replica is being moved. */
  get isSettled(): boolean {
    if (this.fleet.leader === null) return false;
    const { shards, comingCopies } = this.shardingReport;
    const isMoving = shards.some((shard) => shard.comingSlots > 0 || shard.leaves);
    return comingCopies === 0 && !isMoving && shards.every(({ leaderId }) => leaderId !== 0);
  }

  /** Advances time in steps until a condition is true. `beforeStep` runs before each step. */
  async waitFor(isTrue: () => boolean, beforeStep?: () => Promise<unknown>): Promise<void> {
    const startMs = this.world.nowMs;
    while (!isTrue()) {
      if (this.world.nowMs - startMs > WAIT_MS_MAX) {
        assert.fail(`the condition is false after ${WAIT_MS_MAX} ms: ${this.fleet.describe()}`);
      }
      await beforeStep?.();
      await this.world.advance(STEP_MS);
    }
  }

  /** Returns the first scrape that meets a condition. */
  async scrapeWhen(
    isTrue: (found: Scrape) => boolean,
    beforeStep?: () => Promise<unknown>,
  ): Promise<Scrape> {
    await this.waitFor(() => isTrue(scrapeFleet(this.fleet)), beforeStep);
    return scrapeFleet(this.fleet);
  }
}
