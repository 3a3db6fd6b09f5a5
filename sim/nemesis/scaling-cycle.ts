// The nemesis mode `tide`. It grows a real cluster from three nodes to nine and shrinks it again
// with admin commands, while random nodes are killed and restarted.
import { rmSync } from "node:fs";
import { performance } from "node:perf_hooks";
import { setTimeout as pause } from "node:timers/promises";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { shardsIn } from "../../test/support/sharded-mode.ts";
import { kvorumPath, KvorumServer } from "../../test/support/kvorum-server.ts";
import type { Lab } from "../../test/support/lab.ts";
import type { Program } from "../../test/support/program.ts";
import { errorText } from "./report.ts";
import type { NemesisContext } from "./nemesis-context.ts";

const EXTRA_NODES = 6;
const DOUBLE_KILL_CHANCE = 0.3;
export const READY: RegExp = /^kvorum\b.*\bready\b/m;
/** The time between two kills, and the time for which a killed node stays down. */
const GAP_MS = [1_000, 5_000] as const;
const DOWN_MS = [0, 2_000] as const;
/** How long the cluster stays at nine nodes after the new nodes have received replicas. */
const PEAK_MS = [5_000, 15_000] as const;
/** The timeout for each step: joining, receiving replicas, and decommissioning. */
const STEP_MS_MAX = 300_000;
const RETRY_MS = 500;
const SHOWN_CHARACTERS = 2_000;
const SYSTEM_SHARD = 1;

export class ScalingCycle {
  readonly #lab: Lab;
  readonly #context: NemesisContext;
  readonly #random: SimRandom;
  readonly #log: (name: string, what: string) => void;
  /** The added nodes that have not left yet, each with the index that identifies it in the logs. */
  readonly #extraNodes = new Map<KvorumServer, number>();
  readonly #killed = new WeakSet<Program>();
  #isOver = false;

  constructor(
    lab: Lab,
    context: NemesisContext,
    random: SimRandom,
    log: (name: string, what: string) => void,
  ) {
    this.#lab = lab;
    this.#context = context;
    this.#random = random;
    this.#log = log;
  }

  /** @throws Error if a step does not complete in time. */
  async run(): Promise<void> {
    const { nodes } = this.#context.cluster;
    const flags = ["--join", nodes.map(({ peerPort }) => `127.0.0.1:${peerPort}`).join(",")];
    for (let at = 0; at < EXTRA_NODES; at++) {
      const extraNode = await KvorumServer.prepare(this.#lab, { flags });
      this.#extraNodes.set(extraNode, nodes.length + at);
      this.#launch(extraNode);
    }
    const killing = this.#killNodes(this.#random.fork()).catch((error: unknown) => {
      this.#context.reportFinding(`the tide broke: ${errorText(error)}`);
    });
    try {
      const extraNodes = [...this.#extraNodes.keys()];
      const ids = await Promise.all(
        extraNodes.map((extraNode) => retryUntilDone("a node joins", () => idOf(extraNode))),
      );
      this.#log("nine nodes", `${ids.join(" ")} have joined`);
      await this.#reshard(ids);
      this.#log("shared", "they have copies");
      await pause(this.#random.between(...PEAK_MS));
      await Promise.all(extraNodes.map((extraNode, at) => this.#decommission(extraNode, ids[at]!)));
      this.#log("three again", `${ids.join(" ")} have left`);
    } finally {
      this.#isOver = true;
      await killing;
    }
  }

  /**
   * Reshards explicitly so that the new nodes get replicas. A round is too short for the balancer.
   */
  async #reshard(ids: readonly number[]): Promise<void> {
    const { cluster } = this.#context;
    const sendShardCommand = (...args: string[]): ReturnType<typeof cluster.call> =>
      cluster.call(this.#random.between(0, cluster.nodes.length - 1), "KV.SHARD", ...args);
    await retryUntilDone("the cluster is divided", async () => {
      const reply = await sendShardCommand("SPREAD", "4", "COPIES", "3");
      return reply === null || reply.kind === "error" ? null : true;
    });
    await retryUntilDone("most new nodes have copies", async () => {
      const list = await sendShardCommand("LIST");
      const shards = list === null || list.kind === "error" ? [] : shardsIn(list);
      const voters = new Set(
        shards.flatMap((each) => (each.id === SYSTEM_SHARD ? [] : each.voters)),
      );
      return ids.filter((id) => voters.has(id)).length * 2 > ids.length ? true : null;
    });
  }

  async #decommission(extraNode: KvorumServer, id: number): Promise<void> {
    const { cluster } = this.#context;
    await retryUntilDone(`node ${id} leaves`, async () => {
      const port = cluster.ports[this.#random.between(0, cluster.ports.length - 1)]!;
      const args = [kvorumPath, "node", "leave", `${id}`, "--yes", "--port", `${port}`];
      const command = this.#lab.start(process.execPath, args);
      if ((await command.waitForExit(STEP_MS_MAX)).code === 0) return true;
      this.#log("leave again", command.output.trim());
      // The node may have been removed, and the reply lost because the contacted node was killed.
      return (await isMember(this.#context, id)) ? null : true;
    });
    this.#extraNodes.delete(extraNode);
    await this.#kill(extraNode);
    rmSync(extraNode.data, { recursive: true });
  }

  /**
   * Kills nodes until the cycle ends. Each kill waits until the previous victims serve again,
   * because a slow host would otherwise make no progress.
   */
  async #killNodes(random: SimRandom): Promise<void> {
    for (;;) {
      await pause(random.between(...GAP_MS));
      if (this.#isOver) return;
      const indexes = [...this.#context.cluster.others(), ...this.#extraNodes.values()];
      const pickNode = (): number => indexes[random.between(0, indexes.length - 1)]!;
      const victims = new Set(
        random.chance(DOUBLE_KILL_CHANCE) ? [pickNode(), pickNode()] : [pickNode()],
      );
      const downMs = random.between(...DOWN_MS);
      await Promise.all([...victims].map((index) => this.#killAndRestart(index, downMs)));
    }
  }

  async #killAndRestart(index: number, downMs: number): Promise<void> {
    const context = this.#context;
    const extraNode = [...this.#extraNodes].find(([, at]) => at === index)?.[0];
    this.#log("kill", `node at place ${index}`);
    await (extraNode === undefined ? context.kill(index) : this.#kill(extraNode));
    await pause(downMs);
    if (extraNode === undefined) context.start(index);
    else if (this.#extraNodes.has(extraNode)) this.#launch(extraNode);
    const { program } = extraNode ?? context.cluster.nodes[index]!;
    await program.waitFor(READY, STEP_MS_MAX).catch((error: unknown) => {
      // A node that was decommissioned during its restart is killed, and never becomes ready.
      if (!this.#killed.has(program)) throw error;
    });
  }

  async #kill(extraNode: KvorumServer): Promise<void> {
    this.#killed.add(extraNode.program);
    await extraNode.kill();
  }

  #launch(extraNode: KvorumServer): void {
    const [index, program] = [this.#extraNodes.get(extraNode)!, extraNode.launch()];
    this.#context.processes.push({ index, program });
    void this.#watch(index, program);
  }

  async #watch(index: number, program: Program): Promise<void> {
    const ending = await program.exited;
    if (this.#killed.has(program) || this.#isOver) return;
    const tail = program.output.slice(-SHOWN_CHARACTERS);
    this.#context.reportFinding(
      `node ${index} ended by itself, ${JSON.stringify(ending)}:\n${tail}`,
    );
  }
}

/** Returns a node's ID, or null if the node is down or not yet a member. */
export async function idOf(extraNode: KvorumServer): Promise<number | null> {
  const info = await extraNode.with((each) => each.send("INFO", "kvorum")).catch(() => "");
  return Number(/node_id:(\d+)/.exec(info)?.[1] ?? 0) || null;
}

/**
 * Whether a node is a member. True until all three original nodes deny it, because one alone may
 * not have applied the join.
 */
async function isMember({ cluster }: NemesisContext, id: number): Promise<boolean> {
  const infos = await Promise.all(cluster.others().map((index) => cluster.info(index)));
  return infos.some((info) => !info?.has("node_id") || info.has(`member_${id}`));
}

/** Repeats `attempt` until its result is not null. @throws Error after `timeoutMs`. */
export async function retryUntilDone<T>(
  what: string,
  attempt: () => Promise<T | null>,
  timeoutMs: number = STEP_MS_MAX,
): Promise<T> {
  const endMs = performance.now() + timeoutMs;
  while (performance.now() < endMs) {
    const outcome = await attempt();
    if (outcome !== null) return outcome;
    await pause(RETRY_MS);
  }
  throw new Error(`not within ${timeoutMs} ms: ${what}`);
}
