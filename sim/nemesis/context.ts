// The state that the faults and workloads of one nemesis run share.
import { setTimeout as pause } from "node:timers/promises";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { Lab } from "../../test/support/lab.ts";
import { ProcessCluster } from "../../test/support/process-cluster.ts";
import { Clients } from "./clients.ts";
import { CLOCK_FAULTS, FakeClocks, findFaketime } from "./faults/clocks.ts";
import type { NodeSelection } from "./faults/fault.ts";
import type { Settings } from "./options.ts";
import type { Profile } from "./profiles.ts";
import { Report } from "./report.ts";

const REPLY_TIMEOUTS_MS = [1_000, 2_000, 5_000] as const;

/** A workload or a checker. The run calls these methods in this order, and each for all tasks. */
export interface Task {
  /** Writes the initial data, before any fault. */
  prepare?(): Promise<void>;
  /** Runs until {@link NemesisContext.isStopping}, and completes the operations in flight. */
  run?(): Promise<void>;
  /** Reads from the healed cluster. */
  verify?(): Promise<void>;
  /** Performs the checks that need no cluster, after its nodes have been killed. */
  analyze?(): void | Promise<void>;
}

export class NemesisContext {
  readonly settings: Settings;
  readonly random: SimRandom;
  readonly report: Report = new Report();
  readonly lab: Lab = new Lab("disk");
  readonly cluster: ProcessCluster;
  readonly clients: Clients;
  /** Null if there are no clock faults. */
  readonly clocks: FakeClocks | null = null;
  /** Called before a node gets a fault, with the time for which the fault may delay replies. */
  readonly beforeFault: ((index: number, forMs: number) => void | Promise<void>)[] = [];
  /** The node that is in a long outage and gets no new connections, or null. */
  outage: number | null = null;
  /** The time until which nodes may reject writes because a disk is full or was full recently. */
  diskFullUntilMs = 0;
  readonly #reserved = new Set<number>();
  readonly #stopping = new AbortController();

  constructor(profile: Profile, settings: Settings) {
    this.settings = settings;
    this.random = new SimRandom(settings.seed);
    if (profile.faults.includes(CLOCK_FAULTS)) {
      const library = findFaketime();
      if (library === null) this.report.announce("SKIPPED: clock faults need libfaketime");
      else this.clocks = new FakeClocks(library, this.lab.freshDirectory("clocks"));
    }
    this.cluster = new ProcessCluster(this.lab, {
      formation: "join",
      shards: settings.shards,
      workers: settings.workers,
      wrapper: (index) => this.clocks?.commandPrefixes[index] ?? [],
      ...profile.cluster(settings),
      onExit: ({ pid }, unexpected) => {
        this.clocks?.cleanUp(pid);
        if (unexpected !== null) this.report.finding(unexpected);
      },
    });
    const { cluster } = this;
    this.clients = new Clients(this.random.fork(), {
      ports: () => cluster.others(this.outage ?? -1).map((index) => cluster.nodes[index]!.port),
      replyTimeoutMs: this.random.pick(REPLY_TIMEOUTS_MS),
      stallMs: profile.stallMs,
    });
  }

  /** Whether the workloads must stop. */
  get isStopping(): boolean {
    return this.#stopping.signal.aborted;
  }

  stop(): void {
    this.#stopping.abort();
  }

  /** Waits for `ms`. Returns false, possibly earlier, if the workloads must stop. */
  wait(ms: number): Promise<boolean> {
    return pause(ms, true, { signal: this.#stopping.signal }).catch(() => false);
  }

  /**
   * Reserves nodes for a fault, and returns their indexes. The list is empty for `none`, or if
   * another fault has reserved a chosen node. For `one`, it chooses the leader half of the time.
   */
  async reserve(which: NodeSelection, random: SimRandom): Promise<readonly number[]> {
    const { cluster } = this;
    if (which === "none") return [];
    let indexes = [random.pick(cluster.others())];
    if (which === "free") indexes = cluster.others(...this.#reserved);
    else if (which === "two") indexes.push(random.pick(cluster.others(...indexes)));
    else if (which === "leader" || random.chance(0.5)) {
      indexes = [(await cluster.findLeaseholder()) ?? indexes[0]!];
    }
    if (indexes.some((index) => this.#reserved.has(index))) return [];
    for (const index of indexes) this.#reserved.add(index);
    return indexes;
  }

  release(indexes: readonly number[]): void {
    for (const index of indexes) this.#reserved.delete(index);
  }

  /** Starts those of the nodes that are down and have not been removed, without waiting. */
  start(indexes: readonly number[]): void {
    const { cluster } = this;
    for (const index of cluster.others()) {
      if (indexes.includes(index) && !cluster.isUp(index) && !this.lab.isClosed) {
        cluster.launch(index);
      }
    }
  }

  /** Undoes all process, network and clock faults. */
  heal(): void {
    this.cluster.network.heal();
    this.clocks?.reset();
    for (const index of this.cluster.others()) this.cluster.resume(index);
    this.start(this.cluster.others());
  }
}
